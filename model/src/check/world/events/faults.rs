//! The steps in which something goes wrong: crashes, pauses, cuts and lost connections. Budgets
//! limit them.

use crate::check::environment::methods::*;
use crate::check::environment::replication::start::Exit;
use crate::check::explore::StepKind;
use crate::check::scenario::{Account, FaultKind, Incident, link_bit};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::state::{Disk, Life, OperatorPhase, Rest, Stage};
use crate::check::world::store::edit::{Bound, Next, Only, Removal};
use crate::check::world::store::reads::Reading;
use crate::check::world::{Doing, Move, World};
use crate::shard::admission::Admission;

/// The step in which a fault that lasts for a while is over: the second one in its row.
pub(crate) const OVER: u8 = 1;

impl World {
    pub(crate) fn faults_of_nodes(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in steps.nodes.clone() {
            match s.nodes[node].life {
                Life::Up => {
                    for kind in [FaultKind::Crash, FaultKind::Power, FaultKind::Absence, FaultKind::Death] {
                        let is_long = matches!(kind, FaultKind::Absence | FaultKind::Death);
                        let payers = self.payers_at(s, kind, node);
                        for budget in payers.filter(|_| !is_long || self.may_stay_away(s, node)) {
                            self.crash(
                                self.pay(s, budget),
                                node,
                                kind,
                                (Move::Fault(kind.at(node)), StepKind::Fault),
                                steps,
                            );
                        }
                    }
                    self.cut_files(s, node, steps);
                    let room = s.nodes[node].disk == Disk::Free;
                    for mut next in self.spend_on_node(s, FaultKind::FullDisk, node).filter(|_| room) {
                        next.nodes[node].disk = Disk::Full;
                        steps.add(Move::Fault(FaultKind::FullDisk.at(node)), StepKind::Fault, &mut next);
                    }
                    for mut next in self.spend_on_node(s, FaultKind::Pause, node) {
                        next.nodes[node].life = Life::Paused;
                        let doing = (Move::Fault(FaultKind::Pause.at(node)), StepKind::Fault);
                        self.finish_step(next, &[node], &[], doing, steps);
                    }
                }
                Life::Paused => {
                    let mut next = s.next();
                    next.nodes[node].life = Life::Up;
                    if !self.scenario.options.known_failures {
                        next.nodes[node].suspectable_after_pause = self.others(node) & self.suspectable;
                    }
                    self.wake(&mut next, node);
                    steps.add(Move::Fault(FaultKind::Pause.at(node).then(OVER)), StepKind::Fair, &mut next);
                }
                Life::Down | Life::Absent => self.restart(s, node, steps),
                Life::Dead | Life::Stopped => {}
            }
            self.room_again(s, node, steps);
            self.cuts(s, node, steps);
        }
    }

    pub(crate) fn other_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        self.link_cuts(s, steps);
        self.group_faults(s, steps);
        self.resets(s, steps);
        if self.shape.has_traffic() {
            self.job_faults(s, steps);
            self.stream_faults(s, steps);
            self.call_faults(s, steps);
            self.early_ballots(s, steps);
        }
        self.taken_addresses(s, steps);
        self.time_limits(s, steps);
    }

    /// Returns the node that handles an input in the step of a fault, with that input. Properties of
    /// steps judge this node.
    pub(crate) fn input_of_fault(&self, s: &Rest, incident: Incident) -> Option<(usize, In)> {
        match incident.kind {
            FaultKind::TakenAddress => self.pong_of_new_node(incident),
            _ => self.input_at_time_limit(s, incident),
        }
    }

    /// Returns the world with a fault at a node paid for, once for each budget that can pay.
    pub(crate) fn spend_on_node(&self, s: &Rest, kind: FaultKind, node: usize) -> impl Iterator<Item = Next> {
        self.payers_at(s, kind, node).map(move |n| self.pay(s, n))
    }

    pub(crate) fn can_spend_on_node(&self, s: &Rest, kind: FaultKind, node: usize) -> bool {
        self.payers_at(s, kind, node).next().is_some()
    }

    fn payers_at(&self, s: &Rest, kind: FaultKind, node: usize) -> impl Iterator<Item = usize> {
        self.payers(s, move |a| a.kind == kind && a.nodes >> node & 1 == 1)
    }

    /// Returns the world with a fault on a link paid for, once for each budget that can pay.
    pub(crate) fn spend_on_link(
        &self,
        s: &Rest,
        kind: FaultKind,
        from: usize,
        to: usize,
    ) -> impl Iterator<Item = Next> {
        let payers = self.payers(s, move |a| a.kind == kind && a.links & link_bit(from, to) != 0);
        payers.map(move |n| self.pay(s, n))
    }

    /// Returns the budgets of this kind that are not used up.
    fn payers(&self, s: &Rest, pays: impl Fn(&Account) -> bool) -> impl Iterator<Item = usize> {
        let left = self.accounts.iter().zip(&s.budgets).enumerate();
        left.filter(move |(_, (account, left))| **left > 0 && pays(account)).map(|(n, _)| n)
    }

    /// Returns the world in which this budget has paid for one fault.
    pub(super) fn pay(&self, s: &Rest, budget: usize) -> Next {
        let mut next = s.next();
        next.spent = Some(budget as u8);
        next.budgets[budget] -= 1;
        self.close_budgets(&mut next);
        next
    }

    /// Empties the budgets when a run has had all faults that the option `most_faults` allows.
    pub(crate) fn close_budgets(&self, s: &mut Rest) {
        let Some(most) = self.scenario.options.most_faults else { return };
        let counts =
            |&n: &usize| !self.accounts[n].kind.is_limit() && self.accounts[n].kind != FaultKind::LostReply;
        let counted = || (0..self.accounts.len()).filter(counts);
        let spent: u32 = counted().map(|n| u32::from(self.full_budgets[n] - s.budgets[n])).sum();
        if spent >= most.into() {
            counted().for_each(|n| s.budgets[n] = 0);
        }
    }

    fn others(&self, node: usize) -> u8 {
        ((1u16 << self.shape.nodes) - 1) as u8 & !(1 << node)
    }

    /// Ends the process of a node. All links to it are emptied. On each link from it, any number of
    /// the first messages may still arrive.
    pub(crate) fn crash(
        &self,
        mut base: Next,
        node: usize,
        kind: FaultKind,
        doing: Doing,
        steps: &mut Events<'_>,
    ) {
        if steps.is_unwanted(doing) {
            return;
        }
        if matches!(doing.0, Move::Process { .. }) {
            base.nodes[node].life = Life::Stopped;
        }
        self.end_process(&mut base, node, kind, steps.from);
        self.finish_crash(base, &[node], doing, steps);
    }

    fn cut_files(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let is_shared = || {
            let core = self.core(s, node);
            core.shard_view().is_some_and(|view| view.members().count() > 1) && !core.is_choosing_view()
        };
        for is_torn in [false, true] {
            for mut next in self.spend_on_node(s, FaultKind::CutFile, node).filter(|_| is_torn || is_shared())
            {
                self.change_keeper(&mut next, node, |keeper| keeper.is_cut = is_torn);
                let what = Move::Fault(FaultKind::CutFile.at(node).then(is_torn.into()));
                self.crash(next, node, FaultKind::CutFile, (what, StepKind::Fault), steps);
            }
        }
    }

    /// Applies the end of a node's process to the world. `from` is the world before the step.
    pub(super) fn end_process(&self, base: &mut Next, node: usize, kind: FaultKind, from: &Rest) {
        let for_good = kind == FaultKind::Death;
        let cell = &mut base.nodes[node];
        cell.life = match kind {
            FaultKind::Death => Life::Dead,
            FaultKind::Absence => Life::Absent,
            _ if cell.life == Life::Stopped => Life::Stopped,
            _ => Life::Down,
        };
        cell.suspectable_after_pause = 0;
        if for_good && !self.scenario.options.keep_views_of_dead {
            cell.state = self.contents.without_view(node, cell.state);
        }
        // What could not be saved is lost. Nothing reads the disk of a node that never starts
        // again.
        cell.disk = if for_good || cell.disk == Disk::Free { Disk::Free } else { Disk::Full };
        base.forget_pings(node);
        base.departed().for_each(|it| it.note_end(node));
        self.drop_waiting_setslots(base, node);
        let cell = &mut base.nodes[node];
        self.contents.watch.note(from.nodes[node].state, Reading::All);
        if kind == FaultKind::Power {
            cell.saved = cell.synced;
        } else {
            // Durable data matters only if a power failure can still strike the node.
            let strikes = |a: &Account| a.kind.at_each_node() == FaultKind::Power && a.nodes >> node & 1 == 1;
            let mut budgets = self.accounts.iter().zip(from.budgets);
            let fears_power = budgets.any(|(a, left)| left > 0 && strikes(a));
            cell.synced = if fears_power { cell.synced } else { cell.saved };
        }
        let exit = match kind {
            FaultKind::Death => Exit::Death,
            FaultKind::Power => Exit::PowerFailure,
            FaultKind::CutFile => Exit::Cut { is_torn: self.keeper(base, node).is_cut },
            _ => Exit::Crash,
        };
        self.lose_connections(base, node);
        self.lose_calls(base, None, node);
        self.lose_memory(base, node, exit);
        self.forget_unread_files(base);
        base.remove(Removal::Crash(node as u8));
        let rest = &mut base.rest;
        rest.transfers.retain(|t| {
            if usize::from(t.from) == node {
                if let Some(who) = t.operator.take() {
                    rest.operators[usize::from(who)].phase = OperatorPhase::Works;
                }
                let is_under_way = matches!(t.stage, Stage::Sent | Stage::Orphaned);
                t.stage = Stage::Orphaned;
                return is_under_way;
            }
            let is_open = t.unconfirmed || matches!(t.stage, Stage::Sent | Stage::Orphaned);
            let lost = usize::from(t.to) == node && is_open;
            if lost && let Some(who) = t.operator {
                rest.operators[usize::from(who)].phase = OperatorPhase::Works;
            }
            !lost
        });
    }

    /// Adds the step in which the processes of these nodes have ended.
    pub(super) fn finish_crash(&self, base: Next, nodes: &[usize], doing: Doing, steps: &mut Events<'_>) {
        if base.stray_requests() > self.scenario.options.stray_capacity.into() {
            return steps.cut(doing.0, doing.1, Bound::AbandonedRequests, &base);
        }
        self.finish_step(base, nodes, &[], doing, steps);
    }

    /// Starts a node again from its `nodes.conf`, with the data on its disk.
    pub(crate) fn restart(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let Some(mut next) = self.time_to_restart(s, node) else { return };
        if self.shape.streams {
            if self.joins_with_files(&mut next, node, steps) {
                self.start(next, node, steps);
            }
            return;
        }
        if self.load_keys(s, &mut next, node) {
            self.start(next, node, steps);
        }
    }

    /// Returns the world in which a node has loaded its keys, and has not checked them against its slots.
    pub(crate) fn before_start(&self, s: &Rest, node: usize) -> Rest {
        let mut loaded = s.clone();
        if self.shape.streams {
            self.join(&mut loaded, node);
        } else {
            self.load_keys(s, &mut loaded, node);
        }
        loaded
    }

    /// Gives a starting node its keys, in a world without streams. Returns false if it stays out.
    fn load_keys(&self, s: &Rest, next: &mut Rest, node: usize) -> bool {
        match self.admission(s, node) {
            Admission::Join => {}
            // If the copy is not finished, the node is as it was. So the copy is part of this step.
            Admission::Copy(replica) => {
                let is_it = |&peer: &usize| self.contents.facts(s.nodes[peer].state).state.me() == replica;
                let Some(replica) = (0..self.shape.nodes).find(is_it) else { return false };
                next.keys[..self.shape.keys].iter_mut().for_each(|key| key.disk[node] = key.memory[replica]);
            }
            Admission::Wait(_) => return false,
        }
        for key in &mut next.keys[..self.shape.keys] {
            key.memory[node] = key.disk[node];
        }
        true
    }

    /// Lets a node join that has its keys in memory.
    fn start(&self, mut next: Next, node: usize, steps: &mut Events<'_>) {
        next.nodes[node].life = Life::Up;
        self.forget_unread_files(&mut next);
        next.nodes[node].state = self.starting_content(steps.from, node);
        self.replicas_await_sync(&mut next, node);
        self.change_keeper(&mut next, node, |keeper| keeper.is_cut = false);
        let outcome = self.contents.step(next.actor(node), In::Restart(next.nodes[node].saved));
        if outcome.unsaved {
            // The node refuses to start, because it cannot save its state.
            return;
        }
        // The node leaves no old header behind, because it was down before the step.
        self.apply(next, node, outcome, (Move::Restart { node: node as u8 }, StepKind::Fair), steps);
    }

    /// Returns whether a node is down because it refuses to join. If nothing else happens, only an
    /// operator can change that.
    pub(crate) fn stays_out(&self, s: &Rest, node: usize) -> bool {
        s.nodes[node].life == Life::Down && matches!(self.admission(s, node), Admission::Wait(_))
    }

    /// Returns what a node that is down would do at a start.
    fn admission(&self, s: &Rest, node: usize) -> Admission {
        // An inquiry copies tables, which a node without questions does not need.
        match self.config(s, node).rules.start_asks_peers.then(|| self.inquire(s, node).1) {
            Some(admission) if !self.joins_at_once(s, node, &admission) => admission,
            _ => Admission::Join,
        }
    }

    /// Gives a full disk room again. A running node that has failed to save its state saves it now.
    fn room_again(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let old = s.nodes[node];
        if old.disk == Disk::Free || !s.runs(node) && !matches!(old.life, Life::Down | Life::Absent) {
            return;
        }
        let mut next = s.next();
        let cell = &mut next.nodes[node];
        cell.disk = Disk::Free;
        // Valkey does not repeat a save that has failed.
        if old.disk == Disk::Behind && self.shape.disks && !self.contents.best_effort_saves[node] {
            cell.saved = self.contents.saved_of(self.contents.facts(old.state));
            cell.synced = cell.saved;
        }
        steps.add(Move::Fault(FaultKind::FullDisk.at(node).then(OVER)), StepKind::Fair, &mut next);
    }

    fn cuts(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let bit = 1 << node;
        for out in [true, false] {
            let cut = if out { s.cut_out } else { s.cut_in } & bit != 0;
            let kind = if out { FaultKind::CutOut } else { FaultKind::CutIn };
            if cut {
                let mut next = s.next();
                *field(&mut next, out) ^= bit;
                steps.add(Move::Fault(kind.at(node).then(OVER)), StepKind::Fair, &mut next);
                continue;
            }
            for mut next in self.spend_on_node(s, kind, node) {
                *field(&mut next, out) ^= bit;
                let actors: Vec<usize> = (0..self.shape.nodes).collect();
                let doing = (Move::Fault(kind.at(node)), StepKind::Fault);
                self.finish_step(next, &actors, &[], doing, steps);
            }
        }
    }

    /// Cuts single links, and heals them again.
    fn link_cuts(&self, s: &Rest, steps: &mut Events<'_>) {
        if !self.shape.link_cuts {
            return;
        }
        for from in 0..self.shape.nodes {
            for to in (0..self.shape.nodes).filter(|&to| to != from) {
                let (bit, cut) = (link_bit(from, to), FaultKind::LinkCut.on(from, to));
                if s.cut_links & bit != 0 {
                    let mut next = s.next();
                    next.cut_links ^= bit;
                    steps.add(Move::Fault(cut.then(OVER)), StepKind::Fair, &mut next);
                    continue;
                }
                for mut next in self.spend_on_link(s, FaultKind::LinkCut, from, to) {
                    next.cut_links |= bit;
                    let doing = (Move::Fault(cut), StepKind::Fault);
                    self.finish_step(next, &[from, to], &[], doing, steps);
                }
            }
        }
    }

    /// Breaks connections. The messages on them are lost, in both directions.
    fn resets(&self, s: &Rest, steps: &mut Events<'_>) {
        for from in 0..self.shape.nodes {
            for to in (0..self.shape.nodes).filter(|&to| to != from) {
                let both = self.connection(from, to);
                for mut next in self.spend_on_link(s, FaultKind::Reset, from, to) {
                    self.lose_calls(&mut next, Some(from), to);
                    if next.traffic == s.traffic {
                        next.only(Only::EitherBusy(both));
                    }
                    both.into_iter().for_each(|l| next.remove(Removal::Behind(l, 0)));
                    next.set_ping_lost(from, to, false);
                    let what = Move::Fault(FaultKind::Reset.on(from, to));
                    steps.add(what, StepKind::Fault, &mut next);
                }
            }
        }
    }
}

fn field(s: &mut Rest, out: bool) -> &mut u8 {
    if out { &mut s.cut_out } else { &mut s.cut_in }
}
