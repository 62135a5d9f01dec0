//! Compares the jobs of real nodes with those of the world: their states, how they have ended, the
//! pause, and what is under way on each connection and replication stream.

use slotproof_model::ManualFailover;
use slotproof_model::check::world::{Deed, JobDeed, WorldState};
use slotproof_model::migration::JobEffect;

use super::gate::Gate;
use super::pipe::Side;
use super::status::Shown;
use super::wire::Said;
use crate::lab::replay::Trouble;
use crate::lab::replay::player::Player;
use crate::lab::replay::stage::{LONG_PATIENCE, PATIENCE};
use crate::lab::replay::time::Pace;

impl Player<'_> {
    /// Waits until the jobs show the state after a step.
    pub(super) fn look_at_jobs(&self, gate: &Gate, n: usize) -> Result<(), Trouble> {
        let waits = matches!(self.jobs.deed(n), Some(JobDeed::PauseEnds { .. } | JobDeed::Retries { .. }))
            || matches!(self.deeds[n], Deed::Timer { .. });
        let mut pace = Pace::up_to(if waits { LONG_PATIENCE } else { PATIENCE * 2 });
        let state = self.states[n + 1];
        loop {
            let mut all = Vec::new();
            for node in (0..self.stage.ids.len()).filter(|&node| self.stage.answers(state, node)) {
                self.compare_jobs(n, node, &mut all)?;
                self.compare_pause(state, node, &mut all)?;
            }
            self.compare_streams(gate, state, &mut all);
            (0..self.stage.ids.len()).for_each(|node| self.compare_link(gate, state, node, &mut all));
            if all.is_empty() {
                return Ok(());
            }
            if !pace.pause() {
                return Err(Trouble::Differs(all.join("; ")));
            }
        }
    }

    fn compare_jobs(&self, n: usize, node: usize, all: &mut Vec<String>) -> Result<(), Trouble> {
        let (stage, name) = (&self.stage, self.name(node));
        let shown = match stage.shown_jobs(node) {
            Ok(shown) => shown,
            Err(e) => {
                all.push(format!("{name} does not show its jobs: {e}"));
                return Ok(());
            }
        };
        let retries = stage.rules(node).is_some_and(|rules| rules.imports_slots);
        let (over, open): (Vec<_>, Vec<_>) = shown.iter().partition(|(job, _)| match job.state.as_str() {
            "failed" => !retries,
            state => matches!(state, "success" | "completed" | "cancelled" | "canceled"),
        });
        let mut found: Vec<Shown> = open.iter().map(|(job, _)| job.clone()).collect();
        let jobs = stage.world.jobs(self.states[n + 1], node);
        let mut expected: Vec<Shown> = jobs.iter().map(|job| Shown::of(job, job.stage.name())).collect();
        found.sort();
        expected.sort();
        if found != expected {
            let why = shown.first().filter(|(_, why)| !why.is_empty()).map(|(_, why)| format!(" ({why})"));
            let (found, expected) = (self.described(&found), self.described(&expected));
            all.push(format!("{name} has {found}{}, and not {expected}", why.unwrap_or_default()));
        }
        // A node that loads data forgets the jobs that have ended.
        if matches!(self.jobs.deed(n), Some(JobDeed::Syncs { .. }))
            || matches!(self.deeds[n], Deed::Starts { .. })
        {
            return Ok(());
        }
        for (_, effect) in self.jobs.effects[n].iter().filter(|(at, _)| *at == node) {
            let JobEffect::Ended { job, end, .. } = effect else { continue };
            let ended = Shown::of(job, end.name(job.stage));
            let last =
                over.iter().find(|(it, _)| (&it.slots, it.is_import) == (&ended.slots, ended.is_import));
            if !(retries && ended.state == "failed") && last.is_none_or(|(it, _)| it.state != ended.state) {
                let found: Vec<Shown> = last.iter().map(|(job, _)| job.clone()).collect();
                let (found, expected) = (self.described(&found), self.described(&[ended]));
                all.push(format!("{name} has ended {found}, and not {expected}"));
            }
        }
        Ok(())
    }

    fn compare_pause(&self, state: &WorldState, node: usize, all: &mut Vec<String>) -> Result<(), Trouble> {
        let world = self.stage.world;
        let pauses = world.pauses_writes(state, node);
        // A manual failover has a pause of its own, and a replica refuses writers before it blocks them.
        let known = &world.node_states(state)[node].0;
        let is_comparable = known.myself().is_master() && known.manual_failover() == ManualFailover::None;
        if is_comparable && self.stage.rules(node).is_some() && self.stage.blocks_writer(node)? != pauses {
            let what = if pauses { "does not block" } else { "blocks" };
            all.push(format!("{} {what} a client that writes", self.name(node)));
        }
        Ok(())
    }

    fn compare_streams(&self, gate: &Gate, state: &WorldState, all: &mut Vec<String>) {
        for (connection, stream) in &self.jobs.streams {
            for (side, from, to, items) in [
                (Side::Opener, connection.acceptor, connection.opener, &connection.to_opener),
                (Side::Acceptor, connection.opener, connection.acceptor, &connection.to_acceptor),
            ] {
                if connection.is_closed[side as usize] {
                    continue;
                }
                let (from_name, to_name) = (self.name(from), self.name(to));
                if gate.is_closed_by(*stream, side) && self.stage.answers(state, to) {
                    all.push(format!("{to_name} has closed a job's connection to {from_name}"));
                }
                let expected = in_order(items.iter().map(|item| self.stage.said_of_item(item)).collect());
                let found = in_order(gate.under_way(*stream, side));
                if found != expected {
                    let (found, expected) = (listed(&found), listed(&expected));
                    all.push(format!("{from_name} has sent {found} to {to_name}, and not {expected}"));
                }
            }
        }
    }

    fn compare_link(&self, gate: &Gate, state: &WorldState, replica: usize, all: &mut Vec<String>) {
        let Some((master, entries)) = self.stage.world.unread_entries(state, replica) else { return };
        let (name, master_name) = (self.name(replica), self.name(master));
        let expected: Vec<Said> = entries.iter().map(|entry| self.stage.said_of_entry(entry)).collect();
        let Some((_, mut found)) = gate.unread(replica).filter(|(real, _)| *real == master) else {
            return all.push(format!("{name} is not connected to {master_name}"));
        };
        // Redis also trims slots that have no keys, and the world has no entry for that. Such a trim
        // passes as soon as it is the next entry.
        if found.first() == Some(&Said::Trims) && expected.first() != Some(&Said::Trims) {
            let _ = gate.repeat(replica, &Said::Trims);
            return all.push(format!("{name} has not executed a trim of {master_name}"));
        }
        let mut next = 0;
        found.retain(|said| {
            let is_known = *said != Said::Trims || expected.get(next) == Some(said);
            next += usize::from(is_known);
            is_known
        });
        let (found, expected) = (in_order(found), in_order(expected));
        if found != expected {
            let (found, expected) = (listed(&found), listed(&expected));
            all.push(format!("{master_name} has sent {found} to its replica {name}, and not {expected}"));
        }
    }

    fn described(&self, jobs: &[Shown]) -> String {
        let described = |job: &Shown| {
            let peer = self.stage.ids.iter().position(|id| Some(id.as_str()) == job.peer.as_deref());
            let (what, way) = if job.is_import { ("import", "from") } else { ("export", "to") };
            let peer = peer.map_or(String::new(), |peer| format!(" {way} {}", self.name(peer)));
            format!("an {what} of {:?}{peer} in the state {}", job.slots, job.state)
        };
        if jobs.is_empty() {
            "no job".into()
        } else {
            jobs.iter().map(described).collect::<Vec<_>>().join(" and ")
        }
    }
}

/// Sorts neighbouring changes by their keys. Those of one key keep their order.
fn in_order(mut all: Vec<Said>) -> Vec<Said> {
    for run in all.split_mut(|said| said.key().is_none()) {
        run.sort_by(|a, b| a.key().cmp(&b.key()));
    }
    all
}

pub(super) fn listed(all: &[Said]) -> String {
    if all.is_empty() { "nothing".into() } else { format!("{all:?}") }
}
