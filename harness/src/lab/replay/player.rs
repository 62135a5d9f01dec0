//! Makes the steps of a story happen with real nodes. After each step it checks whether the nodes
//! behave like the model.

use std::time::Instant;

use slotproof_model::check::explore::Path;
use slotproof_model::check::world::{Deed, Letter, Step, World, WorldState};
use slotproof_model::{NodeId, Saved, Slot, Timer};

use super::bus::kind_name;
use super::courier::Courier;
use super::frame::Frame;
use super::jobs::Jobs;
use super::reading::{comparable, parse, without_open_slots_of_replica};
use super::replicas::SetSlot;
use super::server::Servers;
use super::stage::{LONG_PATIENCE, LONG_VALIDITY, PATIENCE, Stage, VALIDITY_FACTOR};
use super::{Trouble, time};
use crate::admin::resp::Value;

/// A story that is being replayed.
pub(super) struct Player<'a> {
    pub(super) stage: Stage<'a>,
    pub(super) states: Vec<&'a WorldState>,
    pub(super) steps: Vec<Step>,
    pub(super) deeds: Vec<Deed>,
    /// Heartbeats that were sent to arrive later, each with its letter (its description in the story)
    /// and the number of its contents.
    pub(super) parked: Vec<((Letter, u32), Frame)>,
    pub(super) couriers: Vec<Courier>,
    pub(super) waiting: Vec<SetSlot>,
    pub(super) jobs: Jobs,
    /// All contents of each node's nodes.conf so far, each with the step after which it was read.
    pub(super) files: Vec<Vec<(usize, Saved, String)>>,
    /// For each node, whether a power failure has ended it.
    pub(super) unplugged: Vec<bool>,
    /// When each step so far began.
    pub(super) begun: Vec<Instant>,
    /// The number of changes by clients so far.
    pub(super) writes: usize,
    /// The replicas whose connections to their masters are cut.
    pub(super) cut_off: Vec<usize>,
    /// For each node, since when it has had failure reports.
    pub(super) reports_since: Vec<Option<Instant>>,
}

impl<'a> Player<'a> {
    /// Starts the nodes in the first state of a story.
    pub(super) fn start_nodes(
        world: &'a World,
        path: &'a Path<World>,
        servers: &Servers,
    ) -> Result<Self, Trouble> {
        let states: Vec<&WorldState> =
            std::iter::once(&path.start).chain(path.steps.iter().map(|step| &step.state)).collect();
        let deeds: Vec<Deed> =
            path.steps.iter().zip(&states).map(|(step, from)| world.deed(from, &step.action)).collect();
        let nodes = world.scenario().nodes.len();
        let mut player = Self {
            stage: Stage::start(world, &path.start, &deeds, servers)?,
            jobs: Jobs::of(world, path, &states),
            states,
            steps: path.actions(),
            deeds,
            parked: Vec::new(),
            couriers: Vec::new(),
            waiting: Vec::new(),
            files: vec![Vec::new(); nodes],
            unplugged: vec![false; nodes],
            begun: Vec::new(),
            writes: 0,
            cut_off: Vec::new(),
            reports_since: vec![None; nodes],
        };
        player.remember_files(0);
        Ok(player)
    }

    /// Makes the step at this position happen.
    pub(super) fn play(&mut self, n: usize) -> Result<(), Trouble> {
        self.begun.push(Instant::now());
        if n == 0 && self.stage.data.is_none() {
            self.leave_replicas_behind()?;
        }
        self.write_old_heartbeats(n)?;
        if self.stage.data.is_none() {
            self.cut_streams(n)?;
            self.note_early_values(n);
        }
        time::note_reports(self, n);
        time::holds_back(self, n)?;
        let deed = self.deeds[n].clone();
        let hurried = time::forgives(self, n)?;
        time::allow_prompt_election(self, n)?;
        let ends = |node: usize| self.stage.has_ended(self.states[n + 1], node);
        let is_fatal = matches!(&deed, Deed::Hears { to, .. } if ends(*to)) || self.jobs.abort(n).is_some();
        match self.act(n, &deed) {
            // The node may end before it answers. The look at the nodes below shows whether it has ended.
            Err(Trouble::Differs(_)) if is_fatal => {}
            done => done?,
        }
        self.stage.follow_addresses(self.states[n], self.states[n + 1]);
        self.follow_jobs(n)?;
        self.excuse_lost_writes(n)?;
        time::after_new_plans(self, n)?;
        // Steps that follow by themselves may have happened already.
        let later = (n + 1..self.deeds.len()).take_while(|&next| self.follows(next)).count();
        let is_eager = self.is_eager(n + 1);
        self.connect_to_new_peers(n)?;
        self.expect_messages(n, later, is_eager)?;
        time::goes_on(self, n, &deed)?;
        let waits = matches!(deed, Deed::Copies { .. } | Deed::Timer { .. } | Deed::HasAllData { .. });
        let patience = if waits { LONG_PATIENCE } else { PATIENCE };
        self.stage.look(&self.states[n + 1..=n + 1 + later + usize::from(is_eager)], patience)?;
        hurried.map(|node| time::ends_haste(self, n, node)).transpose()?;
        self.remember_files(n + 1);
        time::after_promotion(self, n)?;
        if self.deeds.get(n + 1).is_some() && later == 0 && !is_eager && !self.stage.world.has_jobs() {
            self.stage.keep_replicas_in_step(self.states[n + 1], &self.waiting)?;
        }
        // A message that the story does not have may have come late, and must not pass for a later one.
        if later == 0 && !is_eager {
            self.expect_messages(n, later, is_eager)?;
        }
        self.mend_streams(n)
    }

    /// Prepares a node that is about to crash, if it starts as a replica whose data is outdated. The
    /// real node then judges the age of its data. If its master fails before the replica has reached it,
    /// the real replica must not reach it either.
    fn prepare_restart(&mut self, n: usize, node: usize) -> Result<(), Trouble> {
        let starts = |deed: &Deed| matches!(deed, Deed::Starts { node: at, .. } if *at == node);
        let Some(start) = (n..self.deeds.len()).find(|&at| starts(&self.deeds[at])) else { return Ok(()) };
        if !self.is_outdated(start + 1, node) {
            return Ok(());
        }
        self.stage.cluster.nodes[node].set(VALIDITY_FACTOR, LONG_VALIDITY)?;
        let end = self.deeds.len();
        let stays_alone = (start + 1..=end).all(|at| self.is_outdated(at, node))
            && !self.deeds[start..].contains(&Deed::Copies { node })
            && self.master_of(end, node).is_some_and(|it| self.stage.world.is_down(self.states[end], it));
        if stays_alone {
            self.stage.cluster.nodes[node].set("masterauth", "none")?;
        }
        Ok(())
    }

    /// Whether a node is a replica whose data is too old for an election, in a state of the story.
    pub(super) fn is_outdated(&self, at: usize, node: usize) -> bool {
        let state = &self.stage.world.node_states(self.states[at])[node].0;
        state.is_outdated() && state.myself().is_replica()
    }

    /// Returns the master that a node follows in a state of the story.
    pub(super) fn master_of(&self, at: usize, node: usize) -> Option<usize> {
        self.stage.master_of(self.states[at], node)
    }

    /// Whether a step happens by itself, so that it may come early.
    fn follows(&self, n: usize) -> bool {
        match self.deeds[n] {
            Deed::Copies { .. } => self.stage.data.is_none(),
            _ if self.stage.world.data_deed(&self.steps[n]).is_some() => false,
            Deed::HasAllData { .. } | Deed::Nothing => self.jobs.deed(n).is_none(),
            _ => false,
        }
    }

    /// Whether this step is a heartbeat that a candidate receives directly after its election
    /// delay. In the model the candidate may act only then, but a real one may act at once.
    fn is_eager(&self, n: usize) -> bool {
        let Some(Deed::Hears { to, .. }) = self.deeds.get(n) else { return false };
        self.deeds[n - 1] == Deed::Timer { node: *to, timer: Timer::ElectionDelay }
    }

    /// Whether the cluster is down for a node that has marked the owner of a slot FAIL.
    fn lacks_coverage(&self, n: usize, node: usize) -> bool {
        let state = &self.stage.world.node_states(self.states[n])[node].0;
        let has_failed = |slot| state.owner(Slot::new(slot)).is_some_and(|it| it.is_fail());
        !state.state_ok() && (0..state.slot_count()).any(has_failed)
    }

    pub(super) fn name(&self, node: usize) -> &str {
        &self.stage.world.scenario().nodes[node].name
    }

    fn act(&mut self, n: usize, deed: &Deed) -> Result<(), Trouble> {
        if self.act_for_jobs(n)? {
            return Ok(());
        }
        match deed {
            // Real nodes do not require full coverage, because only the slots of the world have owners.
            Deed::Migrates { from: at, .. } | Deed::Restores { to: at, .. }
                if self.lacks_coverage(n, *at) =>
            {
                let why = "the nodes of a replay do not refuse MIGRATE because the owner of another slot has failed";
                return Err(Trouble::Impossible(why.into()));
            }
            Deed::Hears { from, to, reply, gossip } => {
                let message = self.heartbeat(n, *from, *to, *reply, gossip)?;
                if *reply {
                    self.stage.bus.answer(*to, *from, &message)?;
                } else {
                    self.stage.bus.deliver(*from, *to, &message)?;
                }
            }
            Deed::Receives { letter, gossip, stays } => {
                if kind_name(letter.kind) == "auth-req" {
                    time::votes(self, n, letter.to)?;
                }
                self.before_stop(n, letter.to)?;
                self.receive(n, letter, gossip, *stays)?;
            }
            Deed::Loses { from, to, reply, keep } => self.stage.bus.lose(*from, *to, *reply, *keep),
            Deed::Timer { node, timer } => time::passes(self, n, *node, *timer)?,
            Deed::Suspects { node, peer } => time::suspects(self, n, *node, *peer)?,
            Deed::Command { at, text, refused } => self.command(*at, text, refused.as_deref())?,
            Deed::Migrates { from, to, key, replace, is_refused } => {
                let ends = (*from, *to, *key);
                let is_answered = !self.deeds[n..].iter().any(|deed| {
                    matches!(deed, Deed::BreaksOff { from, to, key, timed_out: true } if (*from, *to, *key) == ends)
                });
                let source = &self.stage.cluster.nodes[*from];
                let name = &self.stage.keys[*key];
                match (Courier::send(source, ends, name, *replace, is_answered)?, is_refused) {
                    (Ok(courier), false) => self.couriers.push(courier),
                    (Err(Value::Error(_)), true) => {}
                    (Ok(_), true) => return Err(Trouble::Differs("the source was to refuse MIGRATE".into())),
                    (Err(answer), _) => {
                        return Err(Trouble::Differs(format!("the source answered MIGRATE with {answer:?}")));
                    }
                }
            }
            Deed::Restores { from, to, key, is_late } => {
                let at = self.courier((*from, *to, *key), *is_late)?;
                self.couriers[at].restore(&self.stage.cluster.nodes[*to])?;
                if *is_late {
                    self.couriers.remove(at);
                }
            }
            Deed::Answered { from, to, key } => {
                let at = self.courier((*from, *to, *key), false)?;
                self.couriers.remove(at).answer()?;
            }
            Deed::BreaksOff { from, to, key, timed_out } => {
                let at = self.courier((*from, *to, *key), false)?;
                let courier = &mut self.couriers[at];
                if *timed_out {
                    courier.gives_up()?;
                } else {
                    let first = courier.breaks()?;
                    self.couriers.extend(first);
                }
            }
            Deed::Changes { at, key, writes, asking } => self.change(n, *at, *key, *writes, *asking)?,
            Deed::SentOn { at, key, asking, to: Some(to) } => self.sent_on(*at, *key, *asking, *to)?,
            Deed::Crashes { node, power, .. } => {
                // A node that shuts down saves its data.
                self.act_on_data(n)?;
                self.prepare_restart(n, *node)?;
                self.stage.cluster.nodes[*node].kill();
                self.stage.bus.ended(*node, &self.stage.world.letters(self.states[n + 1]));
                self.drop_waiting(*node);
                self.stage.lose_data(*node, *power)?;
                self.couriers.retain_mut(|courier| courier.survives(*node));
                self.unplugged[*node] = *power;
            }
            Deed::Starts { node, saved } => {
                self.start(n, *node, saved)?;
                self.stage.connects(self.states[n + 1], *node)?;
                self.stage.greet(self.states[n + 1], *node);
                time::plans_early(self, n, *node)?;
            }
            Deed::Disk { node, full: true } => self.stage.cluster.nodes[*node].fill_disk()?,
            Deed::Disk { node, full: false } if self.stage.world.is_down(self.states[n], *node) => {}
            Deed::Disk { node, full: false } => self.stage.cluster.nodes[*node].free_disk()?,
            Deed::Pause { node, goes_on: false } => self.stage.cluster.nodes[*node].pause()?,
            Deed::Pause { node, goes_on: true } => self.stage.cluster.nodes[*node].resume()?,
            Deed::Breaks { from, to } if self.stage.world.is_down(self.states[n], *from) => {
                self.stage.bus.break_line(*from, *to);
            }
            Deed::Breaks { from, to } => time::reconnects(self, n, *from, *to)?,
            Deed::LosesPing { from, to } => self.stage.bus.lose_ping(*from, *to),
            Deed::WrongName { node, peer, .. } => self.hears_wrong_name(*node, *peer)?,
            Deed::ToldFail { node, subject } => {
                // One that does not run may have sent it before.
                let mut tellers = self.others(n, *node).into_iter().chain(0..self.stage.ids.len());
                let teller = tellers.find(|other| other != subject && other != node);
                let teller = teller.ok_or_else(|| Trouble::Impossible("there is no third node".into()))?;
                if self.master_of(n, *node).is_some() && self.master_of(n + 1, *node).is_none() {
                    // The replica takes over without an election, by votes that it still has.
                    time::allow_failover(self, *node)?;
                }
                self.stage.bus.fail(*node, *subject, teller)?;
            }
            Deed::Connects { node, to } => self.connect(n, *node, *to)?,
            Deed::Copies { node } if self.stage.data.is_none() => self.copy_in_full(n, *node)?,
            Deed::HasAllData { node } | Deed::Copies { node } => self.copies(n, *node)?,
            Deed::Nothing => self.act_on_data(n)?,
            Deed::SentOn { to: None, .. } => {}
        }
        Ok(())
    }

    fn courier(&self, ends: (usize, usize, usize), is_late: bool) -> Result<usize, Trouble> {
        let is_it = |c: &Courier| (c.from, c.to, c.key) == ends && c.is_late == is_late;
        let at = self.couriers.iter().position(is_it);
        at.ok_or_else(|| Trouble::Differs("no request of such a MIGRATE is under way".into()))
    }

    /// Records the contents of each nodes.conf, if the story contains a power failure. After it, a
    /// node may start with an old file.
    fn remember_files(&mut self, step: usize) {
        if !self.deeds.iter().any(|deed| matches!(deed, Deed::Crashes { power: true, .. })) {
            return;
        }
        let slots = self.stage.world.scenario().slots;
        for node in 0..self.files.len() {
            let text = std::fs::read_to_string(self.stage.file(node)).unwrap_or_default();
            if let Ok(saved) = parse(&text, slots) {
                self.files[node].push((step, without_open_slots_of_replica(saved), text));
            }
        }
    }

    /// Starts a node again. After a power failure, its nodes.conf has the contents that were last
    /// forced to disk. A node for which the world describes an older file starts from the file of
    /// the model. `n` is the position of the step, or the length of the story for a start after it.
    pub(super) fn start(&mut self, n: usize, node: usize, saved: &Saved) -> Result<(), Trouble> {
        if std::mem::take(&mut self.unplugged[node]) {
            let wanted = comparable(saved.clone(), self.stage.world.scenario().slots);
            let wanted = without_open_slots_of_replica(wanted);
            let found = self.files[node].iter().rev().find(|(_, known, _)| *known == wanted);
            let Some((_, _, text)) = found else {
                let why = format!("{} never had the nodes.conf with which it is to start", self.name(node));
                return Err(Trouble::Differs(why));
            };
            std::fs::write(self.stage.file(node), text)?;
        } else if self.stage.world.scenario().nodes[node].disk.is_some() {
            let shard_of =
                |peer: &NodeId| self.stage.world.saved_shard_of(self.states[n], node, peer).to_string();
            self.stage.replace_file(node, saved, &shard_of)?;
        }
        self.stage.launch(self.states[self.deeds.len().min(n + 1)], node)
    }

    /// Returns the final view of each node, line by line, with the names of the story.
    pub(super) fn views(&self) -> Vec<(String, String)> {
        let mut all = Vec::new();
        for (n, node) in self.stage.cluster.nodes.iter().enumerate() {
            if !self.stage.answers(self.states[self.begun.len()], n) {
                continue;
            }
            let view = node.ask("CLUSTER NODES").ok().and_then(|view| view.text()).unwrap_or_default();
            for line in view.lines() {
                // The address is left out, because it differs in each replay.
                let line: Vec<&str> =
                    line.split(' ').enumerate().filter(|(n, _)| *n != 1).map(|(_, word)| word).collect();
                let ids = self.stage.ids.iter().enumerate();
                let line = ids.fold(line.join(" "), |text, (n, id)| text.replace(id.as_str(), self.name(n)));
                all.push((self.name(n).to_string(), line));
            }
        }
        all
    }

    /// Returns the other nodes that run in a state.
    pub(super) fn others(&self, n: usize, node: usize) -> Vec<usize> {
        let runs = |other: &usize| *other != node && self.stage.world.is_up(self.states[n], *other);
        (0..self.stage.ids.len()).filter(runs).collect()
    }
}
