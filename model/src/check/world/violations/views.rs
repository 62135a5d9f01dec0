//! The properties of a linearizable world. No loss is excused.

use crate::check::environment::clients::WRITE;
use crate::check::environment::methods::*;
use crate::check::properties::Violation;
use crate::check::scenario::{DataFiles, FaultKind};
use crate::check::world::World;
use crate::check::world::state::{Life, Op, Rest};
use crate::check::world::store::data::Writes;
use crate::check::world::store::gates::{Seen, is_prefix};
use crate::migration::Handover;
use crate::route::Route;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;
use crate::views::{Setting, Stop, View};

/// What a complaint about L13 ends with if only the world forbids the next ballot.
const OUT_OF_BALLOTS: &str = " (this world allows no further ballot: `ballots` is spent)";

impl World {
    /// S21 for a linearizable world, whose reads are steps: one order of the writes explains all replies.
    pub(crate) fn wrong_reply(&self, s: &Rest) -> Violation {
        let (node, reply, longest) = self.gates(s).wrongs.reply?;
        let what = format!("{} answers {}", self.name(node), self.tell_request(&reply));
        Some(match is_prefix(reply.floor, reply.result) {
            false if reply.op != Op::Read => format!(
                "{what}, which ran on data that lacks {}, although that was answered before",
                self.tell_value(reply.floor)
            ),
            false => format!(
                "{what} with {}, although {} was answered before that request",
                self.tell_value(reply.result),
                self.tell_value(reply.floor)
            ),
            true => format!(
                "{what} with {}, and no order of the writes explains that beside {}",
                self.tell_value(reply.result),
                self.tell_value(longest)
            ),
        })
    }

    /// S44 MembersKeepAnswered: each member of the latest view has each answered write of its slots in its files,
    /// and so has each replica that knows this view and shows data.
    pub(super) fn s44_members_keep_answered(&self, s: &Rest) -> Violation {
        self.living(s).find_map(|node| {
            let (core, name) = (self.core(s, node), self.name(node as u8));
            let latest = self.latest_view(s, core)?;
            let is_member = latest.members().any(|member| member == core.own_copy());
            let is_filed = self.stream_spec().files == DataFiles::AppendOnly;
            let kept = if is_filed { self.kept_with_name(s, node) } else { self.data(s, node).keys };
            // A copy that may have been cut leads no ballot before it has compared its files.
            let is_trusted = !(core.is_unproven() && self.has_struck(s, FaultKind::CutFile));
            if let Some(lost) = self.lacked(s, core, kept).filter(|_| is_member && is_trusted) {
                return Some(format!("the files of the member {name} lack an answered write: {lost}"));
            }
            let lost = self.lacked(s, core, self.data(s, node).keys).filter(|_| !core.is_master() && self.shows_data(s, node))?;
            Some(format!("the replica {name} knows the latest view, and shows data that lacks an answered write: {lost}"))
        })
    }

    /// Describes the answered writes of a key that these writes lack, if the copy of this core has its slot.
    fn lacked(&self, s: &Rest, core: &NodeState, writes: Writes) -> Option<String> {
        let is_moving = core.handovers().iter().any(Handover::is_open);
        (0..self.shape.keys).filter(|&key| !is_moving && core.copy_has(self.slot_of(s, key))).find_map(
            |key| {
                let (all, answered) = (self.shards(s), self.gates(s).answered[key].0);
                let seen: Seen = all.last_write(writes, key).map_or(0, |number| all.writes[number].seen);
                (!is_prefix(answered, seen)).then(|| {
                    format!(
                        "{} has {}, and not {}",
                        self.key(key as u8),
                        self.tell_value(seen),
                        self.tell_value(answered)
                    )
                })
            },
        )
    }

    /// Whether a replica answers reads. A world has no clock, so its lease lasts until a later view is chosen.
    /// A restarted member confirms nothing, and so gets no lease.
    pub(crate) fn shows_data(&self, s: &Rest, node: usize) -> bool {
        let core = self.core(s, node);
        !self.keeper(s, node).gate.hides_data(self.online(s, node).is_some())
            && !core.is_unproven()
            && self.latest_view(s, core) == core.shard_view()
    }

    /// S45 ViewsDecide: a node saves its views with an fsync, no node serves a slot by the ordinary rules while
    /// another has a view for it, a master that syncs each write keeps the name of its copy, and a shard accepts a
    /// loss only without a member, with the best data, and with a report.
    pub(super) fn s45_views_decide(&self, s: &Rest) -> Violation {
        if let Some(node) = self.gates(s).wrongs.unsaved {
            return Some(format!("{} has changed its views without an fsync", self.name(node)));
        }
        if let Some((node, why)) = &self.gates(s).wrongs.loss {
            return Some(format!("{} goes on after a loss, although {why}", self.name(*node)));
        }
        let cores = || (0..self.shape.nodes).map(|node| self.core(s, node));
        let is_live = |view: &View| !cores().any(|core| core.has_ended(view.stamp().shard));
        let has_view =
            |slot: Slot| cores().any(|core| core.shard_view().is_some_and(is_live) && core.copy_has(slot));
        let masters_sync =
            self.appendfsync(s).is_none() && self.scenario.nodes.iter().all(|it| !it.old_backup);
        self.living(s).filter(|&node| self.core(s, node).wants_views()).find_map(|node| {
            let (core, name) = (self.core(s, node), self.name(node as u8));
            let Some(view) = self.latest_view(s, core) else {
                let slot = self.slots().find(|slot| self.serves_slot(s, node, *slot) && has_view(*slot))?;
                return Some(format!(
                    "{name} serves slot {slot} by the ordinary rules, although the slot has a view"
                ));
            };
            (masters_sync && view.master.node == core.me() && view.master != core.own_copy())
                .then(|| format!("the master {name} syncs each write, and has lost the name of its copy"))
        })
    }

    /// S46 RefinesViews: each step of the first node's shard is a sequence of actions of `views.spec`.
    pub(super) fn s46_refines_views(&self, s: &Rest) -> Violation {
        let (node, why) = self.gates(s).wrongs.unrefined.as_ref()?;
        Some(format!("the specification of the views does not allow this at {}: {why}", self.name(*node)))
    }

    /// L13 ShardsRecover: each running node is ready, and knows the master of each slot, which answers. The only
    /// excuse is a shard that has stopped for a true reason, and says so. Without the setting no view is left,
    /// and with `auto` none beside a replica without it.
    pub(super) fn l13_shards_recover(&self, s: &Rest) -> Violation {
        let running = Vec::from_iter((0..self.shape.nodes).filter(|&node| s.nodes[node].life == Life::Up));
        let found = match running.iter().filter(|&&node| self.core(s, node).wants_views()).count() {
            0 => running.iter().find_map(|&node| {
                let (core, name) = (self.core(s, node), self.name(node as u8));
                (core.shard_view().is_some() || core.has_named_copy())
                    .then(|| format!("{name} does not return to the ordinary rules without the setting"))
            }),
            count if count == running.len() => self.unrecovered(s, &running),
            _ => running.iter().find_map(|&node| {
                let (core, name) = (self.core(s, node), self.name(node as u8));
                let master = self.node_named(s, &core.myself().master?).filter(|it| running.contains(it))?;
                let keeps_views =
                    |it: &NodeState| it.view_setting() == Setting::Auto && it.led_shard().is_some();
                (!core.wants_views() && keeps_views(self.core(s, master))).then(|| {
                    format!("{name} lacks the setting, and no election could let it replace its master")
                })
            }),
        };
        found.map(|text| if self.lacks_ballot(s) { text + OUT_OF_BALLOTS } else { text })
    }

    fn unrecovered(&self, s: &Rest, running: &[usize]) -> Violation {
        let is_stopped =
            |node: usize| self.mates(node).all(|it| !running.contains(&it) || self.has_excuse(s, it));
        let owners = (0..self.shape.nodes).filter(|&node| !self.scenario.nodes[node].slots.is_empty());
        let (lost, others): (Vec<usize>, Vec<usize>) = owners.partition(|&node| is_stopped(node));
        let needs_all = || running.iter().any(|&node| self.scenario.requires_full_coverage(node));
        if lost.len() >= others.len() || !lost.is_empty() && needs_all() {
            return None;
        }
        // A master adds no replica before there are three voters.
        let is_ready = |&node: &usize| {
            let core = self.core(s, node);
            let has_only_running = |view: &View| view.members().all(|it| self.is_up_by_name(s, &it.node));
            core.is_ready(true) && core.shard_view().is_some_and(has_only_running)
                || running.len() < 3 && !core.is_master()
                || self.has_excuse(s, node)
        };
        if let Some(&node) = running.iter().find(|node| !is_ready(node)) {
            return Some(format!("{} does not recover: it is not ready in its shard", self.name(node as u8)));
        }
        let is_held = |slot: &Slot| {
            let moves = |it: &Handover| it.is_open() && it.terms().slots.contains(*slot);
            let mut stopped = (0..self.shape.nodes).filter(|&it| is_stopped(it)).map(|it| self.core(s, it));
            stopped.any(|core| core.copy_has(*slot) || core.handovers().iter().any(moves))
        };
        let has_owner = |slot: &Slot| running.iter().any(|&node| self.core(s, node).owner(*slot).is_some());
        self.slots().filter(|slot| has_owner(slot) && !is_held(slot)).find_map(|slot| {
            let answers = |&&node: &&usize| self.serves_slot(s, node, slot) && self.gate_is_open(s, node);
            let Some(&master) = running.iter().find(answers) else {
                return Some(format!("slot {slot} does not recover: no node answers a request for it"));
            };
            let id = self.core(s, master).me();
            let node =
                running.iter().find(|&&it| self.core(s, it).owner(slot).is_none_or(|it| it.id != id))?;
            let [node, master] = [*node, master].map(|it| self.name(it as u8));
            Some(format!("slot {slot} does not recover: {node} does not know that {master} serves it"))
        })
    }

    /// Whether the latest view of a node's shard cannot be replaced, and the node says so.
    fn has_excuse(&self, s: &Rest, node: usize) -> bool {
        let core = self.core(s, node);
        let Some(view) = core.shard_view() else { return false };
        let is_up = |id: &NodeId| self.is_up_by_name(s, id);
        let copies =
            || view.members().filter(|it| (0..self.shape.nodes).any(|n| self.core(s, n).own_copy() == *it));
        let awaits_failed = |it: usize| {
            s.runs(it) && matches!(self.core(s, it).stop(), Some(Stop::Unproven(id)) if !is_up(&id))
        };
        let may_lose_copies = self.stream_spec().files != DataFiles::AppendOnly
            || self.scenario.nodes.iter().any(|it| it.old_backup)
            || [FaultKind::Power, FaultKind::CutFile].into_iter().any(|kind| self.has_struck(s, kind));
        // With `auto` the loss needs each member, and a ballot. Newer files than a backup may come back.
        let may_stay_lost = self.mates(node).any(|it| self.core(s, it).view_setting() != Setting::Auto)
            || view.members().any(|it| !is_up(&it.node))
            || !view.is_quorum(is_up)
            || self.scenario.nodes.iter().any(|it| it.old_backup);
        self.mates(node).any(awaits_failed)
            || match core.stop() {
                Some(Stop::NoMember(_)) => copies().count() == 0 && may_lose_copies && may_stay_lost,
                Some(Stop::MemberDown(_)) => {
                    let (running, down): (Vec<_>, Vec<_>) = view.members().partition(|it| is_up(&it.node));
                    copies().all(|it| !is_up(&it.node))
                        && !down.is_empty()
                        && (running.is_empty() || may_lose_copies)
                }
                Some(Stop::NoQuorum) => !view.is_quorum(is_up),
                _ => false,
            }
    }

    fn has_struck(&self, s: &Rest, kind: FaultKind) -> bool {
        let mut budgets = self.accounts.iter().zip(s.budgets.iter().zip(&self.full_budgets));
        budgets.any(|(account, (left, full))| account.kind.at_each_node() == kind && left < full)
    }

    fn serves_slot(&self, s: &Rest, node: usize, slot: Slot) -> bool {
        !self.holds_writes(s, node)
            && self.routes(s, node).route(WRITE, [slot], |it| *it, |_| true) == Route::Serve
    }

    fn is_up_by_name(&self, s: &Rest, id: &NodeId) -> bool {
        self.node_named(s, id).is_some_and(|node| s.nodes[node].life == Life::Up)
    }

    fn living<'a>(&self, s: &'a Rest) -> impl Iterator<Item = usize> + 'a {
        (0..self.shape.nodes).filter(|&node| !s.nodes[node].life.has_ended())
    }

    fn slots(&self) -> impl Iterator<Item = Slot> {
        (0..self.scenario.slots).map(Slot::new)
    }
}
