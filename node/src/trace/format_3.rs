//! Reads the records of format 3, which release e9cefd9 writes, into the types of the current format.
//!
//! Postcard stores neither names nor lengths of structs. So each type whose layout has changed is
//! declared here as it was, with its fields and variants in their order. Messages and node tables
//! have kept their layout. Timers and delays have only gained variants at their end.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use slotproof_model as model;
use slotproof_model::{
    Address, Delay, Dice, Election, EndpointType, Epoch, Link, ManualFailover, Message, NodeId, Peer, Rejoin,
    Reply, SetSlot, Slot, SlotList, SlotSet, Stamp, Timer, To, Todo,
};

use super::{Answer, Decoded, malformed};

/// Reads the first record.
pub(super) fn beginning(bytes: &[u8]) -> Decoded<super::Beginning> {
    let (version, wall_us, node_timeout_ms, config, state): (u32, u64, u64, Config, State) =
        postcard::from_bytes(bytes)?;
    Ok(super::Beginning { version, wall_us, node_timeout_ms, config: config.into(), state: state.checked()? })
}

/// Reads any later record.
pub(super) fn record(bytes: &[u8]) -> Decoded<super::Record> {
    let (at_us, event): (u64, Event) = postcard::from_bytes(bytes)?;
    Ok(super::Record { at_us, what: event.converted()? })
}

#[derive(Deserialize)]
struct Config {
    rules: Rules,
    slots: u16,
    announce: Address,
    hostname: Option<Box<str>>,
    require_full_coverage: bool,
    allow_replica_migration: bool,
    replica_no_failover: bool,
    allow_reads_when_down: bool,
    allow_pubsubshard_when_down: bool,
    endpoint: EndpointType,
    split_before_sleep: bool,
}

impl From<Config> for model::Config {
    #[allow(clippy::needless_update, reason = "the fields of `Config` depend on a feature")]
    fn from(old: Config) -> Self {
        Self {
            rules: old.rules.into(),
            slots: old.slots,
            announce: old.announce,
            hostname: old.hostname,
            require_full_coverage: old.require_full_coverage,
            allow_replica_migration: old.allow_replica_migration,
            replica_no_failover: old.replica_no_failover,
            allow_reads_when_down: old.allow_reads_when_down,
            allow_pubsubshard_when_down: old.allow_pubsubshard_when_down,
            endpoint: old.endpoint,
            split_before_sleep: old.split_before_sleep,
            ..Self::default()
        }
    }
}

#[derive(Deserialize)]
struct Rules {
    not_claiming: bool,
    del_slot_clears_not_claiming: bool,
    importing_ignores_claims: bool,
    demotion_unbinds_slots: bool,
    replica_header_raises_epoch: bool,
    update_answers_replicas: bool,
    slotless_masters_report: bool,
    single_voter_fails_at_once: bool,
    gossip_excludes_receiver: bool,
    gossip_ignores_myself: bool,
    meet_once: bool,
    setslot_last_slot_follows: bool,
    follow_if_all_slots_came: bool,
    follow_masters_master: bool,
    setslot_bumps_only_if_importing: bool,
    target_outbids_source: bool,
    setslot_fsyncs: bool,
    migrating_tryagain: bool,
    forget_tolerates_blacklisted: bool,
    reset_clears_blacklist: bool,
    size_starts_at_one: bool,
    _meet_errors_say_tcp: bool,
    link_names_sender: bool,
    unanswered_ping_needs_silence: bool,
    _persist_first: bool,
}

impl From<Rules> for model::Rules {
    /// Where format 3 has no switch, its nodes followed Redis 7.0, also under the hardened rules.
    fn from(old: Rules) -> Self {
        Self {
            not_claiming: old.not_claiming,
            del_slot_clears_not_claiming: old.del_slot_clears_not_claiming,
            importing_ignores_claims: old.importing_ignores_claims,
            demotion_unbinds_slots: old.demotion_unbinds_slots,
            replica_header_raises_epoch: old.replica_header_raises_epoch,
            update_answers_replicas: old.update_answers_replicas,
            slotless_masters_report: old.slotless_masters_report,
            single_voter_fails_at_once: old.single_voter_fails_at_once,
            gossip_excludes_receiver: old.gossip_excludes_receiver,
            gossip_ignores_myself: old.gossip_ignores_myself,
            meet_once: old.meet_once,
            setslot_last_slot_follows: old.setslot_last_slot_follows,
            follow_if_all_slots_came: old.follow_if_all_slots_came,
            follow_masters_master: old.follow_masters_master,
            setslot_bumps_only_if_importing: old.setslot_bumps_only_if_importing,
            target_outbids_source: old.target_outbids_source,
            setslot_fsyncs: old.setslot_fsyncs,
            migrating_tryagain: old.migrating_tryagain,
            forget_tolerates_blacklisted: old.forget_tolerates_blacklisted,
            reset_clears_blacklist: old.reset_clears_blacklist,
            size_starts_at_one: old.size_starts_at_one,
            link_names_sender: old.link_names_sender,
            unanswered_ping_needs_silence: old.unanswered_ping_needs_silence,
            ..Self::redis_7_0()
        }
    }
}

#[derive(Deserialize)]
struct State {
    /// The node's name, its current epoch, the epoch of its last vote, the cluster state, the number
    /// of masters with slots, the node table, the owners of slots, and the slots that are not claimed.
    tables: (NodeId, Epoch, Epoch, bool, u32, Vec<Peer>, Vec<u16>, SlotSet),
    /// The slots that are migrating, importing, and recently imported.
    open: [BTreeMap<Slot, NodeId>; 3],
    blacklist: BTreeSet<NodeId>,
    /// Whether the node has started, whether it waits after its start or after a time in the
    /// minority, and the work that it has put off.
    phase: (bool, bool, Rejoin, Todo),
}

impl State {
    /// Writes the state in the layout of format 15 and reads it back. Only this reader can make a
    /// `NodeState` of its parts, and it checks them.
    fn checked(self) -> Decoded<model::NodeState> {
        let former_owners = BTreeMap::<Slot, NodeId>::new();
        let (voted_about, voted_for) = (BTreeSet::<NodeId>::new(), None::<NodeId>);
        let (outdated, master_reports) = (false, false);
        let (false_offsets, orphan) = (BTreeMap::<NodeId, u64>::new(), None::<NodeId>);
        let format_15 = (
            (self.tables, self.open, former_owners, self.blacklist),
            (Election::default(), voted_about, voted_for, outdated, master_reports, false_offsets),
            (ManualFailover::None, orphan, self.phase),
        );
        let bytes = postcard::to_vec(&format_15).map_err(malformed)?;
        model::NodeState::deserialize_format::<_, 15>(&mut postcard::Deserializer::from_bytes(&bytes))
    }
}

#[derive(Deserialize)]
enum Event {
    Step { input: Input, answers: Vec<Answer>, effects: Vec<u8>, digest: u64 },
    Sent { link: u64, frame: u64, stamps: Vec<(u32, u32)> },
    Unsent,
    Received { link: u64, from: NodeId, frame: u64 },
    Written,
    Synced,
    Dropped { slot: Slot, keys: u64 },
    Migrated { slot: Slot, keys: u64 },
    Restored { slot: Slot },
    Config(Config),
    NodeTimeout(u64),
    End,
    Unwritten,
}

impl Event {
    fn converted(self) -> Decoded<super::Event> {
        use super::Event as New;
        Ok(match self {
            Self::Step { input, answers, effects, digest } => {
                let effects: Vec<Effect> = postcard::from_bytes(&effects)?;
                let effects: Vec<model::Effect> = effects.into_iter().map(Into::into).collect();
                let effects = postcard::to_vec(&effects).map_err(malformed)?;
                New::Step { input: input.into(), answers, unsaved: None, effects, digest }
            }
            Self::Sent { link, frame, stamps } => New::Sent { link, frame, stamps },
            Self::Unsent | Self::Unwritten => New::Unsent,
            Self::Received { link, from, frame } => New::Received { link, from, frame },
            Self::Written => New::Written,
            Self::Synced => New::Synced,
            Self::Dropped { slot, keys } => New::Dropped { slot, keys },
            Self::Migrated { slot, keys } => New::Migrated { slot, keys },
            Self::Restored { slot } => New::Restored { slot },
            Self::Config(config) => New::Config(Box::new(config.into())),
            Self::NodeTimeout(ms) => New::NodeTimeout(ms),
            Self::End => New::End,
        })
    }
}

#[derive(Deserialize)]
enum Input {
    Start,
    Receive { link: Link, message: Box<Message>, receipt: Receipt, dice: Dice },
    LinkUp { peer: NodeId, dice: Dice },
    HeartbeatDue { to: NodeId, dice: Dice },
    Timer(Timer),
    Command { command: Command, dice: Dice },
    Reconfigured,
    BeforeSleep,
    Publish { sharded: bool, channel: Box<[u8]>, message: Box<[u8]> },
}

impl From<Input> for model::Input {
    fn from(old: Input) -> Self {
        match old {
            Input::Start => Self::Start,
            Input::Receive { link, message, receipt, dice } => {
                Self::Receive { link, message, receipt: receipt.into(), dice }
            }
            Input::LinkUp { peer, dice } => Self::LinkUp { peer, dice },
            Input::HeartbeatDue { to, dice } => Self::HeartbeatDue { to, dice },
            Input::Timer(timer) => Self::Timer(timer),
            Input::Command { command, dice } => Self::Command { command: command.into(), dice },
            Input::Reconfigured => Self::Reconfigured,
            Input::BeforeSleep => Self::BeforeSleep,
            Input::Publish { sharded, channel, message } => Self::Publish { sharded, channel, message },
        }
    }
}

#[derive(Deserialize)]
struct Receipt {
    from_ip: Box<str>,
    local_ip: Box<str>,
    fail_expired: bool,
    import_is_old: bool,
    pong_news: Vec<bool>,
}

impl From<Receipt> for model::Receipt {
    fn from(Receipt { from_ip, local_ip, fail_expired, import_is_old, pong_news }: Receipt) -> Self {
        Self { from_ip, local_ip, fail_expired, import_is_old, pong_news, name_is_in_use: false }
    }
}

#[derive(Deserialize)]
enum Command {
    Meet { ip: Box<str>, port: i64, cport: i64 },
    AddSlots(SlotList),
    DelSlots(SlotList),
    FlushSlots,
    SetSlot { slot: Slot, action: SetSlot },
    BadSetSlot(Box<str>),
    Forget(Result<NodeId, Box<str>>),
    Replicate(Result<NodeId, Box<str>>),
    BumpEpoch,
    SetConfigEpoch(i64),
    Reset { hard: bool },
    SaveConfig,
}

impl From<Command> for model::Command {
    fn from(old: Command) -> Self {
        match old {
            Command::Meet { ip, port, cport } => Self::Meet { ip, port, cport },
            Command::AddSlots(slots) => Self::AddSlots(slots),
            Command::DelSlots(slots) => Self::DelSlots(slots),
            Command::FlushSlots => Self::FlushSlots,
            Command::SetSlot { slot, action } => Self::SetSlot { slots: vec![slot], action },
            Command::BadSetSlot(text) => Self::BadSetSlot(text),
            Command::Forget(node) => Self::Forget(node),
            Command::Replicate(node) => Self::Replicate(node),
            Command::BumpEpoch => Self::BumpEpoch,
            Command::SetConfigEpoch(epoch) => Self::SetConfigEpoch(epoch),
            Command::Reset { hard } => Self::Reset { hard },
            Command::SaveConfig => Self::SaveConfig,
        }
    }
}

#[derive(Deserialize)]
enum Effect {
    Persist { fsync: bool },
    Send { to: To, message: Box<Message> },
    Disconnect(NodeId),
    TieInbound(NodeId),
    Rename { from: NodeId, to: NodeId },
    Removed(NodeId),
    Arm { timer: Timer, delay: Delay },
    Cancel(Timer),
    Stamp { node: NodeId, stamp: Stamp },
    DropKeys(Slot),
    FlushAll,
    Replicate(Option<NodeId>),
    RoutesChanged,
    StateChanged { ok: bool },
    Deliver { sharded: bool, channel: Box<[u8]>, message: Box<[u8]> },
    Reply(Reply),
}

impl From<Effect> for model::Effect {
    fn from(old: Effect) -> Self {
        match old {
            Effect::Persist { fsync } => Self::Persist { fsync },
            Effect::Send { to, message } => Self::Send { to, message },
            Effect::Disconnect(node) => Self::Disconnect(node),
            Effect::TieInbound(node) => Self::TieInbound(node),
            Effect::Rename { from, to } => Self::Rename { from, to },
            Effect::Removed(node) => Self::Removed(node),
            Effect::Arm { timer, delay } => Self::Arm { timer, delay },
            Effect::Cancel(timer) => Self::Cancel(timer),
            Effect::Stamp { node, stamp } => Self::Stamp { node, stamp },
            Effect::DropKeys(slot) => Self::DropKeys(slot),
            Effect::FlushAll => Self::FlushAll,
            Effect::Replicate(master) => Self::Replicate(master),
            Effect::RoutesChanged => Self::RoutesChanged,
            Effect::StateChanged { ok } => Self::StateChanged { ok },
            Effect::Deliver { sharded, channel, message } => Self::Deliver { sharded, channel, message },
            Effect::Reply(reply) => Self::Reply(reply),
        }
    }
}
