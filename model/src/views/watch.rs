//! When a node leads a ballot, resigns, or names its copy. The shell passes its clock in.
//!
//! Only progress depends on this file. The rules are safe if any member stands at any time.

use std::collections::BTreeMap;

use super::gate::Gate;
use super::view::MAX_MEMBERS;
use crate::config::Config;
use crate::input::view::Input;
use crate::pace::{CRON_MS, Millis};
use crate::paxos::patience_ms;
use crate::shard::durability::Log;
use crate::state::views::{Record, Views};
use crate::state::{ManualFailover, NodeState};
use crate::types::files::Progress;
use crate::types::id::NodeId;
use crate::vocabulary::job::Stage;
use crate::vocabulary::view::{Member, Stamp, View};
use crate::vocabulary::view_call::{Plan, Resignation};

/// An idle replica acknowledges once in this time.
const BETWEEN_ACKS_MS: Millis = 1000;
/// A master drops a member after this time at most, so that the ballot ends before held replies get errors.
const LONGEST_LAG_MS: Millis = 600;
/// How long a ballot waits for the copies that it is to add. Clients wait meanwhile.
const CATCH_UP_MS: Millis = 250;
/// A replica that has been a member for this long is added again at once after its next failure.
const STEADY_MS: Millis = 60_000;
/// The wait before a replica is added again doubles this often.
const MOST_DOUBLINGS: u32 = 4;

/// The connection of a node that reads the stream of this master.
#[derive(Clone, Copy, Debug)]
pub struct Feed {
    /// The name that it has given.
    pub node: NodeId,
    /// False while it waits for a dump or takes one.
    pub is_online: bool,
    /// The time since it was last heard.
    pub silent_ms: Millis,
}

/// What the shell knows at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The clock.
    pub now: Millis,
    /// `cluster-node-timeout`.
    pub node_timeout_ms: Millis,
    /// New random bits.
    pub random: u64,
    /// The boot id of the machine, or 0.
    pub boot: u32,
    /// The append-only file, and the group of its last write.
    pub log: (Log, u64),
    /// Whether each write has its fsync before it counts as written.
    pub syncs_each_write: bool,
    /// Whether that would be so if the node were a master.
    pub syncs_as_master: bool,
    /// How far the data in memory goes.
    pub reach: Progress,
    /// Whether nodes.conf has the state of the core.
    pub is_saved: bool,
    /// Whether this replica could not apply a write.
    pub lacks_write: bool,
    /// Whether a dump is replacing the data, or has dropped it.
    pub is_replaced: bool,
    /// Whether it has `cluster-start-asks-peers no`, and so takes old files on purpose.
    pub takes_old_files: bool,
    /// The offset of the stream. At a master it has all writes.
    pub offset: i64,
    /// Whether this replica has confirmed all that it has got.
    pub has_confirmed_all: bool,
    /// Whether the shard has a [split](crate::split::Splits::open_slot), and so must not take its last view.
    pub has_open_split: bool,
    /// The gate.
    pub gate: &'a Gate,
    /// The readers of the stream.
    pub feeds: &'a [Feed],
    /// The peers that have answered, and run another server.
    pub foreign: &'a [NodeId],
}

/// Something that a master awaits, and since when.
#[derive(Clone, Copy, Debug, Default)]
struct Awaited<T>(T, Millis);

/// The clocks of a node's views.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    last_look: Millis,
    last_tended: Millis,
    /// My view and my promise, since when they are the same, and a random delay for that ballot.
    seen: (Stamp, u64),
    since: Millis,
    jitter: u64,
    /// Since when I have had a reason to stand that needs a delay.
    reason_since: Option<Millis>,
    /// Since when a manual failover has been ready.
    asked_since: Option<Millis>,
    /// The offset that each member has to confirm.
    members: BTreeMap<NodeId, Awaited<Option<i64>>>,
    /// The group that my own file has to take.
    own_file: Option<Awaited<u64>>,
    /// The offset of my stream at the cron before the last, and at the last.
    offsets: [Awaited<i64>; 2],
    /// For each replica that I have tried to add: how often in a row, and when it last was or became a member.
    attempts: BTreeMap<NodeId, (u32, Millis, Millis)>,
}

impl Watch {
    /// Whether the copy of a node needs a name now. The shell stores one beside the file, if there is a file,
    /// and gives [`Input::Named`].
    pub fn needs_name(core: &NodeState, facts: &Facts<'_>) -> bool {
        let log = &facts.log.0;
        let is_filed = !log.is_on || log.is_whole() && log.before_dump.is_none();
        core.wants_views() && !core.has_named_copy() && is_filed && !facts.is_replaced
    }

    /// Whether the shell has to make all writes durable before this input, and to give `Input::Boot(None)` if that
    /// succeeds. So the master of each view keeps its name through a power failure, also in its first moment.
    pub fn syncs_before(input: &Input, core: &NodeState, facts: &Facts<'_>) -> bool {
        let has_boot_id = |views: &Views| views.boot.is_some() && !mistake!(views, StandsWithBootId);
        matches!(input, Input::Stand(..))
            && facts.syncs_as_master
            && facts.log.0.is_whole()
            && !core.is_master()
            && core.views.as_deref().is_some_and(has_boot_id)
    }

    /// Returns the boot id that nodes.conf needs, if it has another one.
    pub(crate) fn boot_change(core: &NodeState, facts: &Facts<'_>) -> Option<Input> {
        // A member that has promised confirms nothing, and may be about to become the master.
        let may_be_master = core.leads_view() || core.is_member() && core.is_choosing_view();
        boot_change(core.views.as_deref()?, facts.syncs_as_master && may_be_master, facts)
    }

    /// Returns for how long a master holds messages before it closes their connections.
    pub fn longest_hold_ms(node_timeout_ms: Millis) -> Millis {
        node_timeout_ms + 2 * patience_ms(0, node_timeout_ms)
    }

    /// Returns the length of a [lease](crate::shard::commit::ReadLease). The rest of the time for which a master
    /// waits for that member allows for the cron that invalidates its clients' caches, and for the clocks' rates.
    pub fn lease_ms(node_timeout_ms: Millis) -> Millis {
        Self::longest_lag_ms(node_timeout_ms) * 3 / 4
    }

    /// Returns how long a member may leave a mark unconfirmed.
    pub fn longest_lag_ms(node_timeout_ms: Millis) -> Millis {
        patience_ms(0, node_timeout_ms).min(node_timeout_ms).min(LONGEST_LAG_MS)
    }

    /// Whether the shell has to look again at each acknowledgement or message, and not only at its cron.
    pub fn is_urgent(core: &NodeState) -> bool {
        let adds = core
            .views
            .as_ref()
            .and_then(|views| views.standing.as_ref())
            .is_some_and(|it| !it.plan.adds.is_empty());
        adds || core.is_member() && core.manual == ManualFailover::Ready
    }

    /// Returns the inputs that are due. The shell asks at each cron, and after each call.
    pub fn look(&mut self, core: &NodeState, config: &Config, facts: &Facts<'_>) -> Vec<Input> {
        let Some(views) = core.views.as_deref() else { return Vec::new() };
        let mut inputs = Vec::from_iter(Self::boot_change(core, facts));
        inputs.extend(core.owes_report().then_some(Input::Reaches(facts.reach)));
        inputs.extend((facts.takes_old_files && core.awaits_files()).then_some(Input::KeepsFiles));
        let seen = views.own().map_or_else(Default::default, |record| (record.view.stamp, record.promised));
        // After a standstill of my own, the answers of others are still in their sockets.
        let has_stood_still =
            facts.now.saturating_sub(core::mem::replace(&mut self.last_look, facts.now)) > 4 * CRON_MS;
        if core::mem::replace(&mut self.seen, seen) != seen || has_stood_still {
            (self.since, self.jitter, self.reason_since, self.own_file) =
                (facts.now, facts.random, None, None);
            self.members.clear();
        }
        if let Some(record) = views.own().filter(|_| core.is_member()) {
            match core.leads_view() {
                true => self.look_as_master(core, views, record, config, facts, &mut inputs),
                false => inputs.extend(self.reason_of_replica(core, record, config, facts)),
            }
        }
        if let Some((heir, record)) = core.best_offer(facts.reach, facts.foreign).zip(views.own()) {
            let is_free = record.promised == 0 || self.is_overdue(record, facts);
            inputs
                .extend((is_free && may_win(core, &record.view, facts)).then_some(Input::AcceptsLoss(heir)));
        }
        let pause = if core.has_open_calls() { CRON_MS / 2 } else { BETWEEN_ACKS_MS };
        if core.speaks_of_views() && facts.now.saturating_sub(self.last_tended) >= pause {
            self.last_tended = facts.now;
            inputs.insert(0, Input::Tend(facts.random));
        }
        inputs
    }

    /// Whether the ballot that I have promised has had its time.
    fn is_overdue(&self, record: &Record, facts: &Facts<'_>) -> bool {
        let patience = patience_ms(record.promised, facts.node_timeout_ms);
        facts.now - self.since > patience / 2 + self.jitter % (patience / 2 + 1)
    }

    /// Whether a reason has lasted for this time.
    fn has_lasted(&mut self, has_reason: bool, time: Millis, now: Millis) -> bool {
        self.reason_since = has_reason.then(|| self.reason_since.unwrap_or(now));
        self.reason_since.is_some_and(|since| now - since >= time)
    }

    fn reason_of_replica(
        &mut self,
        core: &NodeState,
        record: &Record,
        config: &Config,
        facts: &Facts<'_>,
    ) -> Option<Input> {
        let view = &record.view;
        // A master that hears nothing never ends its ballot, and its calls keep it from looking dead.
        let is_stuck = record.promised > 0 && facts.now - self.since > facts.node_timeout_ms / 2;
        let is_gone = |id: &NodeId| {
            !core.reaches(id) || core.has_resigned(id, view.stamp) || is_stuck && *id == view.master.node
        };
        let is_asked = core.manual == ManualFailover::Ready;
        // The replica with most data goes first, because the others can continue its stream.
        let offset = |id: NodeId| (core.peer(&id).map_or(0, |peer| peer.offset), core::cmp::Reverse(id));
        let rank =
            view.replicas.iter().filter(|it| !is_gone(&it.node) && offset(it.node) > offset(core.me)).count();
        let delay = if is_asked { 0 } else { rank as u64 * member_patience(facts) / 2 };
        // The replies that wait for this replica leave before a manual failover deposes their master.
        self.asked_since = is_asked.then(|| self.asked_since.unwrap_or(facts.now));
        let has_waited = |since| facts.has_confirmed_all || facts.now - since >= CRON_MS / 2;
        // Files that have had their fsync need no comparison, so they wait for it only for a while.
        let gives_way = facts.now - self.since <= facts.node_timeout_ms
            && core.members_ahead().any(|id| core.reaches(&id));
        let has_reason = self.asked_since.is_some_and(has_waited)
            || is_gone(&view.master.node) && !config.replica_no_failover && !gives_way;
        let is_due = self.has_lasted(has_reason, delay, facts.now);
        let is_free = record.lead.is_none() && (record.promised == 0 || self.is_overdue(record, facts));
        let drops =
            view.members().map(|member| member.node).filter(|id| *id != core.me && is_gone(id)).collect();
        (is_due && is_free && may_win(core, view, facts) && !facts.lacks_write)
            .then_some(Input::Stand(Plan { drops, ..Plan::default() }, facts.offset))
    }

    fn look_as_master(
        &mut self,
        core: &NodeState,
        views: &Views,
        record: &Record,
        config: &Config,
        facts: &Facts<'_>,
        inputs: &mut Vec<Input>,
    ) {
        let (view, now) = (&record.view, facts.now);
        if now - self.offsets[1].1 >= CRON_MS / 2 {
            self.offsets = [self.offsets[1], Awaited(facts.offset, now)];
        }
        inputs.extend(self.watch_own_files(views, facts));
        if record.lead.is_some() {
            let Some(standing) = views.standing.as_ref().filter(|it| !it.plan.adds.is_empty()) else {
                return;
            };
            let confirmed = standing.plan.adds.iter().filter_map(|id| newcomer(facts.gate, view, *id));
            inputs.extend(
                confirmed
                    .filter(|(_, offset)| *offset >= standing.fence || mistake!(views, AddsLaggingCopy))
                    .map(|(it, offset)| Input::CaughtUp(it, offset)),
            );
            return inputs.extend((now - self.since > CATCH_UP_MS).then_some(Input::Impatient));
        }
        let mut plan = Plan { is_last: ends_views(core, views, config, facts), ..Plan::default() };
        let has_resigned = |member: &Member| {
            core.peer(&member.node).is_none() || core.has_resigned(&member.node, view.stamp)
        };
        let is_due = if views.resignation.is_some() && !plan.is_last {
            // A restarted master can feed no replica without a dump, so it goes on alone if none takes over.
            plan.drops = view.replicas.iter().map(|member| member.node).collect();
            let stays_behind = |it: &Member| {
                has_resigned(it)
                    || core.never_stands(&it.node)
                    || core.has_shorter_files(&it.node, view.stamp)
            };
            let is_late = now - self.since > facts.node_timeout_ms || view.replicas.iter().all(stays_behind);
            // A sole member needs no successor for its RESET.
            let resets = core.resetting.contains(&core.me) && view.replicas.iter().all(stays_behind);
            views.resignation == Some(Resignation::Restarted) && is_late || resets
        } else {
            plan.drops = view
                .replicas
                .iter()
                .filter(|it| self.is_late(it, facts) | has_resigned(it))
                .map(|it| it.node)
                .collect();
            plan.adds = self.newcomers(core, view, facts);
            let has_reason = plan.is_last || !plan.drops.is_empty() || !plan.adds.is_empty();
            if record.promised > 0 {
                self.is_overdue(record, facts)
            } else {
                self.wants_voters(core, view, facts) || has_reason
            }
        };
        if is_due && may_win(core, view, facts) {
            for id in &plan.adds {
                let tries = self
                    .attempts
                    .get(id)
                    .filter(|(_, added, last)| last - added < STEADY_MS)
                    .map_or(0, |it| it.0);
                self.attempts.insert(*id, (tries + 1, now, now));
            }
            inputs.push(Input::Stand(plan, facts.offset));
        }
    }

    /// Resigns while my own files keep the gate shut. A disk that hangs reports no error.
    fn watch_own_files(&mut self, views: &Views, facts: &Facts<'_>) -> Option<Input> {
        // A node that confirms from memory waits for no file.
        let (log, last_group) = match views.boot == Some(0) && has_no_file(&facts.log.0) {
            true => (Log { is_listed: true, may_lack_writes: false, written: u64::MAX, ..facts.log.0 }, 0),
            false => facts.log,
        };
        let is_sound = log.is_whole() && facts.is_saved;
        self.own_file.take_if(|Awaited(group, _)| is_sound && log.written >= *group);
        if self.own_file.is_none() && !(is_sound && log.written >= last_group) {
            let has_resigned = views.resignation == Some(Resignation::Files) && !is_sound;
            self.own_file = Some(Awaited(last_group, if has_resigned { 0 } else { facts.now }));
        }
        let limit = member_patience(facts).max(facts.node_timeout_ms / 2);
        match (self.own_file.is_some_and(|Awaited(_, since)| facts.now - since > limit), views.resignation) {
            (true, None) => Some(Input::Resigns(Some(Resignation::Files))),
            (false, Some(Resignation::Files)) => Some(Input::Resigns(None)),
            _ => None,
        }
    }

    /// Whether a member needs a dump, or has left a mark unconfirmed for too long.
    fn is_late(&mut self, member: &Member, facts: &Facts<'_>) -> bool {
        let feed = facts.feeds.iter().rfind(|feed| feed.node == member.node);
        self.attempts.entry(member.node).and_modify(|(_, _, last)| *last = facts.now);
        let latest = Awaited(facts.gate.awaited_offset(), facts.now);
        let awaited = self.members.entry(member.node).or_insert(latest);
        let confirmed = facts.gate.confirmed_by(member);
        if feed.is_some_and(|it| it.silent_ms < BETWEEN_ACKS_MS + CRON_MS)
            && confirmed.is_some()
            && confirmed >= awaited.0
        {
            *awaited = latest;
        }
        feed.is_some_and(|feed| !feed.is_online)
            || facts.now - awaited.1 > Self::longest_lag_ms(facts.node_timeout_ms)
    }

    /// Returns the replicas that are ready to become members. One that I suspect would depose me, and one that
    /// has failed again and again waits longer each time. So views do not flap.
    fn newcomers(&mut self, core: &NodeState, view: &View, facts: &Facts<'_>) -> Vec<NodeId> {
        self.attempts.retain(|id, (_, _, last)| core.peer(id).is_some() && facts.now - *last < STEADY_MS);
        let has_waited = |id: &NodeId| {
            self.attempts.get(id).is_none_or(|(tries, added, last)| {
                let doublings = tries.saturating_sub(2).min(MOST_DOUBLINGS);
                *tries < 2
                    || last - added >= STEADY_MS
                    || facts.now - last >= member_patience(facts) << doublings
            })
        };
        let is_ready = |(member, offset): &(Member, i64)| {
            let follows = core.peer(&member.node).is_some_and(|peer| peer.master == Some(core.me));
            let is_fit = follows && core.reaches(&member.node) && core.has_setting(&member.node);
            is_fit
                && *offset >= self.offsets[0].0
                && (has_waited(&member.node) || core.successor() == Some(member.node))
                && !core.is_leaving(&member.node)
        };
        let feeds = facts.feeds.iter().filter(|it| it.is_online && it.silent_ms < BETWEEN_ACKS_MS + CRON_MS);
        let outside =
            feeds.filter(|it| !view.names(it.node)).filter_map(|it| newcomer(facts.gate, view, it.node));
        let mut added: Vec<Member> = outside.filter(is_ready).map(|(member, _)| member).collect();
        added.sort();
        added.dedup();
        added.truncate(MAX_MEMBERS - 1 - view.replicas.len());
        // A successor would stand before it has confirmed the replies that are held now.
        let holds_replies = core.successor().is_some() && facts.gate.awaited_offset().is_some();
        if added.is_empty() || is_moving_slots(core) || holds_replies {
            return Vec::new();
        }
        let next = core.with_voters(View { replicas: [&view.replicas[..], &added].concat(), ..view.clone() });
        let has_voters = !next.replicas.is_empty() && next.is_quorum(|id| core.reaches(id));
        added.into_iter().filter(|_| has_voters).map(|member| member.node).collect()
    }

    /// Whether nodes have come, have gone or have stayed FAIL, or the masters have changed.
    fn wants_voters(&mut self, core: &NodeState, view: &View, facts: &Facts<'_>) -> bool {
        let next = core.with_voters(view.clone());
        let is_better = next != *view && !is_moving_slots(core) && next.is_quorum(|id| core.reaches(id));
        let has_lost_voter =
            view.voters.iter().any(|id| core.peer(id).is_none() || core.resetting.contains(id));
        let delay = match view.voters.iter().any(|id| core.has_failed(id) && !next.voters.contains(id)) {
            _ if has_lost_voter => 0,
            true => facts.node_timeout_ms,
            false => 2 * CRON_MS,
        };
        self.has_lasted(is_better, delay, facts.now)
    }
}

/// How long a master waits for a member.
fn member_patience(facts: &Facts<'_>) -> Millis {
    patience_ms(0, facts.node_timeout_ms).min(facts.node_timeout_ms)
}

/// A promise stops the shard until the next view, so no node gives one for a ballot that it cannot win.
fn may_win(core: &NodeState, view: &View, facts: &Facts<'_>) -> bool {
    facts.is_saved && view.is_quorum(|id| core.reaches(id)) && !core.awaits_comparison()
}

/// Whether the append-only file is off, or has been turned on and waits for its first rewrite.
pub(super) fn has_no_file(log: &Log) -> bool {
    !log.is_on || !log.is_listed && !log.may_lack_writes
}

/// Returns the copy of a node that reads my stream, and the offset that it has confirmed.
fn newcomer(gate: &Gate, view: &View, node: NodeId) -> Option<(Member, i64)> {
    let confirmation = gate.confirmation_of(&node).filter(|it| it.view.shard == view.stamp.shard)?;
    Some((Member { node, copy: confirmation.copy }, confirmation.offset))
}

/// Whether a hand-over has its record, or is about to open it. A ballot would make it fail.
fn is_moving_slots(core: &NodeState) -> bool {
    !core.gives_full_copies() || core.jobs().iter().any(|job| job.stage == Stage::WaitingForPaused)
}

/// Whether a master wants its last view: no node has the setting, it gives the guarantee up, or it has no slot and
/// is about to leave.
fn ends_views(core: &NodeState, views: &Views, config: &Config, facts: &Facts<'_>) -> bool {
    let leaves = views.resignation == Some(Resignation::Leaves)
        || views.next_master.is_some() && config.allow_replica_migration;
    let is_off = |id: &NodeId| {
        core.status_of(id).map_or(core.view_of(*id).is_none(), |it| !it.is_wanted) || !core.reaches(id)
    };
    let is_unwanted =
        !views.is_wanted && (core.state_ok || core.peers.len() == 1) && core.others().iter().all(is_off);
    // A master that has resigned may lack what its successor has.
    let gives_up = views.resignation.is_none() && core.gives_views_up(facts.foreign);
    (is_unwanted || gives_up || leaves && core.myself().slot_count == 0)
        && !facts.has_open_split
        && core.jobs().is_empty()
        && core.gives_full_copies()
}

fn boot_change(views: &Views, will_sync: bool, facts: &Facts<'_>) -> Option<Input> {
    let log = &facts.log.0;
    let needed = match views.boot {
        _ if views.copy == 0 => None,
        _ if !log.is_on => Some(0),
        // The system may have dropped what the failed fsync was to write.
        Some(_) if log.may_lack_writes => Some(0),
        _ if !facts.syncs_each_write && !will_sync && log.is_whole() => Some(facts.boot),
        _ if log.durable() >= Some(log.written) => None,
        boot => boot,
    };
    (needed != views.boot).then_some(Input::Boot(needed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_fsync_saves_a_boot_id_that_matches_nothing() {
        let (views, gate) = (Views { copy: 1, boot: Some(7), ..Views::default() }, &Gate::default());
        let change = |may_lack_writes| {
            let log = Log { is_on: true, is_listed: true, may_lack_writes, written: 1, ..Log::default() };
            let facts = Facts {
                now: 0,
                node_timeout_ms: 1000,
                random: 0,
                boot: 7,
                log: (log, 1),
                syncs_each_write: false,
                syncs_as_master: false,
                reach: Progress::default(),
                is_saved: true,
                lacks_write: false,
                is_replaced: false,
                takes_old_files: false,
                offset: 0,
                has_confirmed_all: true,
                has_open_split: false,
                gate,
                feeds: &[],
                foreign: &[],
            };
            boot_change(&views, false, &facts)
        };
        assert_eq!([change(false), change(true)], [None, Some(Input::Boot(Some(0)))]);
    }
}
