//! A node may get any inputs in any order. It does not panic, its table stays consistent, and its
//! digest stays right.

use quickcheck::{Arbitrary, Gen};
use slotproof_model::{
    Address, Body, Command, Config, Dice, Effect, Effects, Epoch, Flags, GossipEntry, Header, Heartbeat,
    Input, Keyspace, Link, Message, NodeId, NodeState, Receipt, Rules, SetSlot, Slot, SlotList, SlotSet,
    Timer,
};

use crate::seeded::quickcheck;

const SLOTS: u16 = 4;

/// A keyspace that has keys in odd slots.
struct Odd;

impl Keyspace for Odd {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        (slot.index() % 2) as u64
    }

    fn total_keys(&self) -> u64 {
        2
    }
}

#[derive(Clone, Debug)]
struct Any(Input);

fn id(g: &mut Gen) -> NodeId {
    // There are few names, so that inputs often concern one node. Name 0 is the node itself, and
    // one name is a placeholder.
    match *g.choose(&[0, 1, 2, 3, 4, 5, 9]).unwrap() {
        9 => NodeId::parse(format!("{}{}", "h".repeat(36), "0000").as_bytes()).unwrap(),
        n => NodeId::from_seed(n),
    }
}

fn epoch(g: &mut Gen) -> Epoch {
    Epoch(*g.choose(&[0, 0, 1, 2, 3, u64::MAX]).unwrap())
}

fn slots(g: &mut Gen) -> SlotSet {
    SlotSet::from_words([u64::arbitrary(g) % 16].into())
}

fn slot(g: &mut Gen) -> Slot {
    Slot::new(*g.choose(&[0, 1, 2, 3, 4, 16383]).unwrap())
}

fn address(g: &mut Gen) -> Address {
    let ip = *g.choose(&["", "10.0.0.1", "10.0.0.2"]).unwrap();
    Address { ip: ip.into(), port: *g.choose(&[0, 7000]).unwrap(), pport: 0, cport: 17000 }
}

fn dice(g: &mut Gen) -> Dice {
    if bool::arbitrary(g) { Dice::Least } else { Dice::Roll(u128::arbitrary(g)) }
}

fn message(g: &mut Gen) -> Message {
    let master = bool::arbitrary(g).then(|| id(g)).filter(|_| bool::arbitrary(g));
    let header = Header {
        sender: id(g),
        current_epoch: epoch(g),
        config_epoch: epoch(g),
        offset: 0,
        slots: slots(g),
        master,
        address: address(g),
        flags: Flags(u16::arbitrary(g)),
        state_ok: bool::arbitrary(g),
        paused: false,
        force_ack: false,
    };
    let gossip = (0..u8::arbitrary(g) % 4)
        .map(|_| GossipEntry {
            node: id(g),
            address: address(g),
            flags: Flags(u16::arbitrary(g)),
            ping_sent: 0,
            pong_received: 1,
        })
        .collect();
    let kind = *g.choose(&[Heartbeat::Ping, Heartbeat::Pong, Heartbeat::Meet]).unwrap();
    let body = match u8::arbitrary(g) % 8 {
        0 => Body::Fail(id(g)),
        1 | 2 => Body::Update { node: id(g), config_epoch: epoch(g), slots: slots(g) },
        3 => Body::AuthRequest,
        _ => Body::Heartbeat { kind, gossip, hostname: bool::arbitrary(g).then(|| "host".into()) },
    };
    Message { header, body }
}

fn node(g: &mut Gen) -> Result<NodeId, Box<str>> {
    if u8::arbitrary(g).is_multiple_of(8) { Err("nobody".into()) } else { Ok(id(g)) }
}

fn command(g: &mut Gen) -> Command {
    let list =
        |g: &mut Gen| SlotList { slots: (0..u8::arbitrary(g) % 3).map(|_| slot(g)).collect(), then: None };
    match u8::arbitrary(g) % 12 {
        0 => Command::Meet { ip: "10.0.0.2".into(), port: 7000, cport: i64::arbitrary(g) },
        1 | 2 => Command::AddSlots(list(g)),
        3 => Command::DelSlots(list(g)),
        4 => Command::Forget(node(g)),
        5 => Command::Replicate(node(g)),
        6 => Command::BumpEpoch,
        7 => Command::SetConfigEpoch(i64::arbitrary(g)),
        8 => Command::Reset { hard: bool::arbitrary(g) },
        _ => {
            let n = node(g);
            let action = match u8::arbitrary(g) % 4 {
                0 => SetSlot::Migrating(n),
                1 => SetSlot::Importing(n),
                2 => SetSlot::Stable,
                _ => SetSlot::Node(n),
            };
            let slots = (0..=u8::arbitrary(g) % 3).map(|_| slot(g)).collect();
            Command::SetSlot { slots, action }
        }
    }
}

impl Arbitrary for Any {
    fn arbitrary(g: &mut Gen) -> Self {
        Self(match u8::arbitrary(g) % 8 {
            0 => Input::LinkUp { peer: id(g), dice: dice(g) },
            1 => Input::HeartbeatDue { to: id(g), dice: dice(g) },
            2 => Input::Timer(match u8::arbitrary(g) % 6 {
                0 => Timer::HandshakeExpires(id(g)),
                1 => Timer::ReportExpires { subject: id(g), reporter: id(g) },
                2 => Timer::BlacklistExpires(id(g)),
                3 => Timer::StartupDelay,
                4 => Timer::RejoinDelay,
                _ => Timer::PongOverdue(id(g)),
            }),
            3 | 4 => Input::Command { command: command(g), dice: dice(g) },
            _ => {
                let link = match u8::arbitrary(g) % 3 {
                    0 => Link::Outbound(id(g)),
                    1 => Link::Inbound(Some(id(g))),
                    _ => Link::Inbound(None),
                };
                let receipt = Receipt {
                    from_ip: "10.0.0.2".into(),
                    local_ip: "10.0.0.1".into(),
                    fail_expired: bool::arbitrary(g),
                    import_is_old: bool::arbitrary(g),
                    name_is_in_use: bool::arbitrary(g),
                    pong_news: vec![true, false],
                };
                Input::Receive { link, message: Box::new(message(g)), receipt, dice: dice(g) }
            }
        })
    }
}

/// Checks what must hold for a node's table after any input.
fn sane(state: &NodeState) {
    let ids: Vec<NodeId> = state.peers().iter().map(|p| p.id).collect();
    assert!(ids.is_sorted() && ids.contains(&state.me()), "sorted, and I am in it");
    for p in state.peers() {
        assert_eq!(p.slots.len(), usize::from(p.slot_count));
        assert!(!(p.is_master() && p.is_replica()) || p.id != state.me(), "I have one role");
        assert!(p.master != Some(p.id), "nobody follows itself");
        assert!(p.slots.iter().all(|s| state.owner(s).map(|o| o.id) == Some(p.id)), "the two tables agree");
        assert_eq!(p.flags.any(Flags::MYSELF), p.id == state.me());
    }
    let owned = (0..SLOTS).filter(|&s| state.owner(Slot::new(s)).is_some()).count();
    let mine = |slot: &Slot| state.owner(*slot).is_some_and(|p| p.id == state.me());
    assert!(state.recent_imports().keys().all(mine), "what I keep from its source is mine");
    assert_eq!(owned, state.peers().iter().map(|p| usize::from(p.slot_count)).sum::<usize>());
}

/// Checks that `Persist` comes first and only once, and that only commands have a reply, each of
/// them one.
fn orderly(input: &Input, out: &Effects) {
    let persists: Vec<usize> = out
        .0
        .iter()
        .enumerate()
        .filter(|(_, e)| matches!(e, Effect::Persist { .. }))
        .map(|(i, _)| i)
        .collect();
    assert!(persists.is_empty() || persists == [0], "{persists:?}");
    assert_eq!(out.reply().is_some(), matches!(input, Input::Command { .. }));
}

/// Checks that a step does not lower the config epoch of the node itself. Only a new name has a new
/// epoch, and SET-CONFIG-EPOCH needs the epoch 0.
fn epoch_does_not_go_back(before: &NodeState, after: &NodeState, input: &Input) {
    let (old, new) = (before.myself().config_epoch, after.myself().config_epoch);
    let is_reset = matches!(input, Input::Command { command: Command::Reset { hard: true }, .. });
    assert!(is_reset || old <= new, "{old} becomes {new} by {input:?}");
}

/// Checks that inputs, effects and states can be written to a trace and read again. A state keeps
/// its digest.
#[cfg(feature = "serde")]
fn written_and_read(state: &mut NodeState, input: &Input, out: &Effects) {
    fn again<T: serde::Serialize + serde::de::DeserializeOwned>(value: &T) -> T {
        let bytes = postcard::to_vec(value).expect("written");
        postcard::from_bytes(&bytes).expect("read")
    }
    assert_eq!(again(input), *input);
    assert_eq!(again(&out.0), out.0);
    let mut read = again(state);
    assert_eq!(read, *state);
    assert_eq!(read.digest(), state.digest());
}

fn a_run_of_anything(inputs: Vec<Any>) -> bool {
    [Rules::redis_7_0(), Rules::hardened()].into_iter().for_each(|rules| a_run_by(rules, inputs.clone()));
    true
}

fn a_run_by(rules: Rules, inputs: Vec<Any>) {
    let config = Config { slots: SLOTS, rules, ..Config::default() };
    let mut state = NodeState::new(NodeId::from_seed(0), &config);
    let start = std::iter::once(Any(Input::Start));
    for Any(input) in start.chain(inputs) {
        let mut out = Effects::new();
        let mut again = state.clone();
        let mut follower = state.clone();
        let mut out_again = Effects::new();
        state.step(&config, input.clone(), &Odd, &mut out);
        again.step(&config, input.clone(), &Odd, &mut out_again);
        assert_eq!((&state, &out), (&again, &out_again), "a step is a function");
        epoch_does_not_go_back(&follower, &state, &input);
        follower.clone_from(&state);
        assert_eq!(follower, state, "a copy in place is a copy");
        sane(&follower);
        sane(&state);
        let me = state.myself();
        assert!(!(rules.replicas_refuse_slots && me.is_replica()) || me.slots.is_empty(), "{input:?}");
        orderly(&input, &out);
        #[cfg(feature = "serde")]
        written_and_read(&mut state, &input, &out);
        let kept = state.digest();
        let restored = NodeState::from_saved(&state.saved(), &config);
        sane(&restored);
        assert_eq!(restored.me(), state.me());
        assert_eq!(again.digest(), kept);
        let _ = state.route_table(&config);
    }
}

/// The disk of a node is full from time to time. At no moment has the node promised anything that
/// its nodes.conf does not contain: no greater epoch of its own, no later vote, no slot. It does
/// not tell other nodes so either.
fn a_run_with_a_full_disk(inputs: Vec<Any>, full: Vec<bool>) -> bool {
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let config = Config { slots: SLOTS, rules, ..Config::default() };
        let mut state = NodeState::new(NodeId::from_seed(0), &config);
        // A node that can't save its start does not start.
        state.step(&config, Input::Start, &Odd, &mut Effects::new());
        let mut file = state.clone();
        for (n, Any(input)) in inputs.iter().enumerate() {
            let fails = full.get(n % full.len().max(1)).copied().unwrap_or(false);
            let mut out = Effects::new();
            state.step_and_save(&config, input.clone(), &Odd, &mut out, |after, _| {
                if fails {
                    return Err("the disk is full".into());
                }
                file = after.clone();
                Ok(())
            });
            sane(&state);
            orderly(input, &out);
            let (mine, saved) = (state.myself(), file.myself());
            assert_eq!(state.me(), file.me());
            assert!(mine.config_epoch <= saved.config_epoch, "{input:?}: {mine:?}, saved {saved:?}");
            assert!(state.last_vote_epoch() <= file.last_vote_epoch());
            assert_eq!(mine.slots.iter_beyond(&saved.slots).next(), None, "{input:?}");
            for effect in &out.0 {
                if let Effect::Send { message, .. } = effect
                    && message.header.master.is_none()
                {
                    assert!(message.header.config_epoch <= saved.config_epoch, "{input:?}: {message:?}");
                }
            }
        }
    }
    true
}

#[test]
fn a_node_promises_nothing_that_is_not_saved() {
    let run = a_run_with_a_full_disk as fn(Vec<Any>, Vec<bool>) -> bool;
    quickcheck(2_000, 200, run);
}

#[test]
#[ignore = "slow"]
fn nothing_that_comes_in_breaks_a_node() {
    quickcheck(300, 200, a_run_of_anything as fn(Vec<Any>) -> bool);
}

#[test]
#[ignore = "long: 50 s"]
fn nothing_breaks_a_node_in_many_runs() {
    quickcheck(2_000, 200, a_run_of_anything as fn(Vec<Any>) -> bool);
}

/// An UPDATE gives the node a config epoch above its current epoch. Then the node has to take a new
/// epoch, because another master has the same one.
#[test]
fn a_collision_does_not_lower_an_epoch_that_an_update_has_raised() {
    let config = Config { slots: SLOTS, ..Config::default() };
    let mut names = [1, 2].map(NodeId::from_seed);
    names.sort();
    let [mut node, peer] = names.map(|name| NodeState::new(name, &config));
    let mut saved = node.saved();
    saved.nodes.extend(peer.saved().nodes);
    node = NodeState::from_saved(&saved, &config);
    let header = Header {
        sender: peer.me(),
        current_epoch: Epoch(3),
        config_epoch: Epoch(9),
        offset: 0,
        slots: SlotSet::new(SLOTS),
        master: None,
        address: Address::default(),
        flags: Flags::MASTER,
        state_ok: true,
        paused: false,
        force_ack: false,
    };
    let update = Body::Update { node: node.me(), config_epoch: Epoch(9), slots: SlotSet::new(SLOTS) };
    let ping = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
    for (body, epoch) in [(update, 9), (ping, 10)] {
        let message = Box::new(Message { header: header.clone(), body });
        let receipt = Receipt::default();
        let input = Input::Receive { link: Link::Inbound(None), message, receipt, dice: Dice::Least };
        node.step(&config, input, &Odd, &mut Effects::new());
        assert_eq!(node.myself().config_epoch, Epoch(epoch));
    }
}
