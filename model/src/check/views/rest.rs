//! Whether a cluster serves again when the faults end. Here the real [`Watch`] decides who stands.

use super::cores::SLOT;
use super::shell::Run;
use super::state::{Content, Node, Stall, is_prefix};
use super::steps::Step;
use super::worlds::Syncs;
use crate::input::{Input, Timer};
use crate::migration::{Handover, JobInput};
use crate::pace::{CRON_MS, Millis};
use crate::types::id::NodeId;
use crate::views::{self, Facts, Feed, Stop, View, Watch};

const NODE_TIMEOUT_MS: Millis = 1000;
/// The cluster must be at rest after this number of crons, and at most this many steps follow one.
const MOST_CRONS: u64 = 300;
const MOST_STEPS: usize = 5000;
/// Heartbeats and repeated calls leave once in this number of crons.
const PERIOD: u64 = 5;
/// The number of the last read.
const PROBE: u8 = 13;

impl Run<'_> {
    /// Ends all faults and loses all that is on the bus. Then `failed` fails permanently, and time passes.
    ///
    /// The slot must be served again, and each replica must become a member. The only excuse is a view without a
    /// member or a quorum that runs, after a failure or a power failure, or a restarted member
    /// that can't compare its files with a failed one. Then a node must say so.
    /// Returns whether it has needed none.
    pub(super) fn rest(&mut self, failed: Option<usize>) -> bool {
        (self.s.proof, self.has_bus) = (None, true);
        self.s.stalls.retain(|(_, stall)| *stall == Stall::Process);
        self.s.letters.retain(|letter| matches!(letter.content, Content::Job(..)));
        failed.into_iter().for_each(|n| self.stall(n, Stall::Process));
        self.let_time_pass(
            |run| run.has_recovered() || run.has_stopped_rightly(),
            "the cluster does not recover",
        );
        !self.has_stopped_rightly() && (0..self.s.nodes.len()).all(|n| !self.has_excuse(n))
    }

    /// Lets time pass until all masters together are a quorum of the first shard, if there are several.
    pub(super) fn await_weights(&mut self) {
        let has_weights = |run: &mut Self| {
            let core = &run.s.nodes[0].core;
            let is_master = |id: &NodeId| core.peer(id).is_some_and(|it| it.is_voting());
            run.setting.ids.iter().filter(|id| is_master(id)).count() < 2
                || core.shard_view().is_some_and(|view| view.is_quorum(is_master))
        };
        if !has_weights(self) {
            self.let_time_pass(has_weights, "all masters together are no quorum");
        }
    }

    /// Turns the setting off at all nodes of a cluster at rest. Each must return to the ordinary rules.
    pub(super) fn switch_off(&mut self) {
        (0..self.s.nodes.len()).for_each(|n| self.give_view(n, views::Input::Wanted(false)));
        let is_off = |run: &mut Self| {
            let (nodes, longest) = (&run.s.nodes, run.s.longest);
            nodes.iter().all(|it| it.core.shard_view().is_none() && !it.core.has_named_copy())
                && nodes.iter().any(|it| it.serves && is_prefix(longest, it.value()))
        };
        self.let_time_pass(is_off, "the cluster does not return to the ordinary rules without the setting");
    }

    fn let_time_pass(&mut self, is_done: impl Fn(&mut Self) -> bool, failure: &str) {
        let mut watches = vec![Watch::default(); self.s.nodes.len()];
        for cron in 0..MOST_CRONS {
            self.finish_steps();
            if self.s.wrong.is_some() || cron > 0 && is_done(self) {
                return;
            }
            for n in (0..self.s.nodes.len()).filter(|n| self.s.runs(*n)).collect::<Vec<_>>() {
                self.look(n, &mut watches[n], cron);
            }
        }
        self.s.fail(failure);
    }

    pub(super) fn finish_steps(&mut self) {
        for _ in 0..MOST_STEPS {
            let Some(step) = self.due_reply().or_else(|| self.due_steps().into_iter().next().map(|it| it.1))
            else {
                return;
            };
            self.take(step);
        }
        self.s.fail("the nodes never fall silent");
    }

    fn look(&mut self, n: usize, watch: &mut Watch, cron: u64) {
        if cron.is_multiple_of(PERIOD) {
            for failed in (0..self.s.nodes.len()).filter(|it| !self.s.runs(*it)).collect::<Vec<_>>() {
                self.give_input(n, Input::Timer(Timer::PongOverdue(self.setting.ids[failed])));
            }
            self.send_heartbeats(n);
            self.give_input(n, Input::Timer(Timer::RejoinDelay));
            self.give_job(n, JobInput::Repeat);
        }
        // One node after the other loses its patience with a hand-over.
        if cron % (PERIOD * self.s.nodes.len() as u64) == PERIOD * n as u64 + 1 {
            for job in self.s.nodes[n].core.recorded_jobs() {
                self.give_job(n, JobInput::Overdue(job));
            }
        }
        let node = self.s.nodes[n].clone();
        let readers = self.s.nodes.iter().filter(|it| it.reads == Some(n));
        let feeds =
            Vec::from_iter(readers.map(|it| Feed { node: it.core.me(), is_online: true, silent_ms: 0 }));
        let (now, random) = (NODE_TIMEOUT_MS + cron * CRON_MS, 1000 + 157 * n as u64);
        let facts = Facts { now, random, ..self.facts(&node, &feeds) };
        for input in watch.look(&node.core, &self.setting.cores.config, &facts) {
            self.give_from_watch(n, input);
        }
    }

    /// Returns what the shell of a node knows, except for the time.
    pub(super) fn facts<'a>(&self, node: &'a Node, feeds: &'a [Feed]) -> Facts<'a> {
        let syncs = self.setting.world.syncs;
        Facts {
            now: 0,
            node_timeout_ms: NODE_TIMEOUT_MS,
            random: 0,
            boot: node.boot,
            log: (node.log(syncs), node.last_group()),
            syncs_each_write: node.syncs_each_write(syncs),
            syncs_as_master: syncs != Syncs::None,
            reach: node.reach(),
            is_saved: true,
            lacks_write: false,
            is_replaced: false,
            offset: node.offset(),
            has_confirmed_all: true,
            gate: &node.gate,
            feeds,
        }
    }

    /// Whether each running node is ready or has an excuse, each knows the master, and that answers a read.
    fn has_recovered(&mut self) -> bool {
        let running = || (0..self.s.nodes.len()).filter(|n| self.s.runs(*n));
        let is_alone = self.s.nodes.len() - self.s.stalls.len() < 3;
        let is_ready = |n: usize| {
            let core = &self.s.nodes[n].core;
            let has_only_running = |view: &View| view.members().all(|it| self.runs(it.node));
            core.is_ready(true) && core.shard_view().is_some_and(has_only_running)
                || is_alone && !core.is_master()
                || self.has_excuse(n)
        };
        let Some(master) = running().find(|n| self.s.nodes[*n].serves).filter(|_| running().all(is_ready))
        else {
            return false;
        };
        let leads_there =
            |n: usize| self.s.nodes[n].core.owner(SLOT).is_some_and(|it| it.id == self.setting.ids[master]);
        if !running().all(leads_there) {
            return false;
        }
        let mut probed = self.clone();
        probed.request(master, PROBE, false);
        probed.finish_steps();
        self.s.wrong = probed.s.wrong.take();
        probed.s.nodes[master].held.is_empty() && probed.s.nodes[master].serves
    }

    fn runs(&self, id: NodeId) -> bool {
        self.position(id).is_some_and(|n| self.s.runs(n))
    }

    /// Whether the latest view of a node's shard cannot be replaced, and the node says so.
    fn has_excuse(&self, n: usize) -> bool {
        let (core, s) = (&self.s.nodes[n].core, &self.s);
        let Some(view) = core.shard_view() else { return false };
        let copies = || view.members().filter(|it| s.nodes.iter().any(|node| node.core.own_copy() == *it));
        let awaits_failed = |it: &usize| {
            s.runs(*it) && matches!(s.nodes[*it].core.stop(), Some(Stop::Unproven(id)) if !self.runs(id))
        };
        match core.stop() {
            _ if (0..s.nodes.len())
                .filter(|it| self.setting.world.are_mates(n, *it))
                .any(|it| awaits_failed(&it)) =>
            {
                true
            }
            Some(Stop::NoMember(_)) => copies().count() == 0 && s.used.power_failures > 0,
            Some(Stop::MemberDown(_)) => copies().all(|it| !self.runs(it.node)) && !s.stalls.is_empty(),
            Some(Stop::NoQuorum) => !view.is_quorum(|id| self.runs(*id)),
            _ => false,
        }
    }

    /// Whether a shard has stopped with an excuse, and has the slot, may get it, or is needed for a majority.
    fn has_stopped_rightly(&self) -> bool {
        let all = || 0..self.s.nodes.len();
        let is_stopped = |n: &usize| {
            let mut shard = all().filter(|it| self.setting.world.are_mates(*n, *it));
            shard.all(|it| !self.s.runs(it) || self.has_excuse(it))
        };
        let cores = |nodes: Vec<usize>| nodes.into_iter().map(|n| &self.s.nodes[n].core);
        let stopped = Vec::from_iter(all().filter(is_stopped));
        let shards = all().filter(|n| self.setting.world.first_slots(*n).next().is_some());
        let (lost, others): (Vec<usize>, _) = shards.partition(|n| stopped.contains(n));
        lost.len() >= others.len()
            || cores(stopped)
                .any(|core| core.copy_has(SLOT) || core.handovers().iter().any(Handover::is_open))
    }

    /// Returns the step of a story that ends the faults.
    pub(super) fn words_of_rest(&self, failed: Option<usize>) -> String {
        let failure = failed.map(|n| format!(", {}", self.words(&Step::Stall(n, Stall::Process))));
        format!("the faults end{}, and time passes", failure.unwrap_or_default())
    }
}
