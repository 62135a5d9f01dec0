//! The replication streams of a world with jobs. Each replica has a queue of the entries that its
//! master has written, so it can be behind by any number of them, and it executes them in order.
//!
//! A replica that connects always takes a full copy. A partial resynchronisation ends with equal data.
//! The unread entries are lost when either process ends, and when the replica leaves its master.

use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::World;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::shell::In;
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::successors::Events;
use crate::check::world::store::traffic::{Entry, Feed, Item};
use crate::migration::JobInput;
use crate::types::slot::Slot;

/// A step of a replica's stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FeedStep {
    /// The replica executes the next entry.
    Repeats,
    /// It connects to this master, and takes a full copy.
    Syncs(u8),
    /// Its connection breaks.
    Breaks,
}

impl World {
    /// Connects each replica that has the data of its running master in an initial state.
    pub(crate) fn begin_feeds(&self, s: &mut Rest) {
        let feed = |node: usize| {
            let master = self.source_of_data(s, node).filter(|_| s.nodes[node].life == Life::Up)?;
            let is_equal = s.keys.iter().all(|key| key.memory[node] == key.memory[usize::from(master)]);
            is_equal.then_some(Feed { master, unread: Vec::new() })
        };
        let feeds = std::array::from_fn(|node| (node < self.shape.nodes).then(|| feed(node)).flatten());
        self.change_traffic(s, |traffic| {
            (traffic.feeds, traffic.writes_left) = (feeds, self.scenario.options.migration_writes);
        });
        for (n, spec) in self.scenario.keys.iter().enumerate().filter(|_| self.excuses) {
            let nodes = self.scenario.nodes.iter().zip(s.keys[n].memory);
            let replicas = nodes.filter(|(node, _)| node.replica_of.as_ref() == Some(&spec.at));
            let copies: Vec<Label> = replicas.map(|(_, copy)| copy).collect();
            s.keys[n].confirmed |= !copies.is_empty() && copies.iter().all(|copy| *copy == Label::Latest);
        }
    }

    /// Finds the steps in which a running replica connects, or executes an entry.
    pub(crate) fn feed_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let step = |step| JobStep::Feed { replica: node as u8, step };
        let Some(feed) = &self.traffic(s).feeds[node] else {
            // A replica gives no copy while it has no connection to its own master.
            let has_data = |it: usize| {
                self.contents.facts(s.nodes[it].state).replica_of.is_none()
                    || self.traffic(s).feeds[it].is_some()
            };
            let gives_copies = |it: usize| self.contents.facts(s.nodes[it].state).state.gives_full_copies();
            let is_ready = |&it: &u8| {
                has_data(it.into()) && gives_copies(it.into()) && self.open_both(s, node, it.into())
            };
            let Some(master) = self.source_of_data(s, node).filter(is_ready) else {
                return self.catches_up_without_feed(s, node, steps);
            };
            let mut next = s.next();
            self.copy_keys(&mut next, node, master.into());
            if self.contents.configs[node].rules.setslot_is_replicated {
                let open_slots = In::FullSync(self.contents.own_slots_of(s.nodes[usize::from(master)].state));
                let outcome = self.contents.step(next.actor(node), open_slots);
                self.land(&mut next, node, outcome);
            }
            self.change_traffic(&mut next, |traffic| {
                traffic.disconnect_replicas(node);
                traffic.feeds[node] = Some(Feed { master, unread: Vec::new() });
            });
            return self.take_job_step(next, step(FeedStep::Syncs(master)), StepKind::Fair, steps);
        };
        let Some(entry) = feed.unread.first() else {
            self.copies_data(s, node, steps);
            return self.catches_up(s, node, steps);
        };
        if self.open_both(s, node, feed.master.into()) {
            let mut next = s.next();
            self.repeat_entry(&mut next, node, feed.master.into(), entry);
            self.take_job_step(next, step(FeedStep::Repeats), StepKind::Fair, steps);
        }
    }

    /// Lets a replica notice that it has all data of a master that has ended since.
    fn catches_up_without_feed(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let master = self.contents.facts(s.nodes[node].state).replica_of;
        if master.is_some_and(|master| s.nodes[usize::from(master)].life.has_ended()) {
            self.catches_up(s, node, steps);
        }
    }

    /// Executes the next entry at a replica, which passes it on to replicas of its own.
    fn repeat_entry(&self, s: &mut Rest, node: usize, master: usize, entry: &Entry) {
        self.change_traffic(s, |traffic| traffic.feeds[node].as_mut().map(|feed| feed.unread.remove(0)));
        let passed_on = match *entry {
            Entry::Key { key, label, is_last } => {
                self.set_copy(s, node, key.into(), label);
                let lacks = |feed: &Feed| usize::from(feed.master) == master && feed.unread.contains(entry);
                s.keys[usize::from(key)].confirmed |=
                    is_last && !self.traffic(s).feeds.iter().flatten().any(lacks);
                Entry::Key { key, label, is_last: false }
            }
            Entry::Trim(ref slots) => return self.trim(s, node, slots),
            Entry::Notice(_) => entry.clone(),
        };
        self.change_traffic(s, |traffic| traffic.propagate(node, &passed_on));
    }

    /// Finds the steps in which the connection of a replica breaks.
    pub(crate) fn feed_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for (node, feed) in self.traffic(s).feeds.iter().enumerate() {
            let Some(feed) = feed else { continue };
            for mut next in self.spend_on_link(s, FaultKind::StreamLoss, node, feed.master.into()) {
                self.change_traffic(&mut next, |traffic| traffic.feeds[node] = None);
                let step = JobStep::Feed { replica: node as u8, step: FeedStep::Breaks };
                self.take_job_step(next, step, StepKind::Fault, steps);
            }
        }
    }

    /// Returns what the jobs of a replica hear in a step of its stream.
    pub(crate) fn input_of_feed(&self, s: &Rest, node: usize, step: FeedStep) -> Option<JobInput> {
        match step {
            FeedStep::Repeats => match self.traffic(s).feeds[node].as_ref()?.unread.first()? {
                Entry::Notice(notice) => Some(JobInput::FromMaster(notice.clone())),
                Entry::Key { .. } | Entry::Trim(_) => None,
            },
            FeedStep::Syncs(master) => Some(JobInput::Loaded(
                self.contents.facts(s.nodes[usize::from(master)].state).state.job_notices(),
            )),
            FeedStep::Breaks => None,
        }
    }

    /// Pays for a write or deletion of a client. If it counts as acknowledged, all values of the key
    /// that are under way become old.
    pub(crate) fn pay_for_write(&self, s: &mut Rest, key: usize, counts: bool) {
        self.change_traffic(s, |traffic| {
            traffic.writes_left -= 1;
            if counts {
                traffic.relabel(key, |label| if label == Label::None { label } else { Label::Old });
            }
        });
    }

    /// Sends a change of a key to the replicas of a master, and to the jobs that export its slot. The
    /// master has not changed the key yet. `is_acknowledged` says that a client relies on the change.
    pub(crate) fn propagate_change(
        &self,
        s: &mut Rest,
        node: usize,
        key: usize,
        label: Label,
        is_acknowledged: bool,
    ) {
        if label == Label::None && s.keys[key].memory[node] == Label::None {
            return;
        }
        let entry = Entry::Key { key: key as u8, label, is_last: is_acknowledged && self.excuses };
        self.change_traffic(s, |traffic| traffic.propagate(node, &entry));
        let slot = Slot::new(self.scenario.keys[key].slot);
        for job in
            self.jobs_at(s, node).iter().filter(|job| job.forwards_writes() && job.slots.contains(slot))
        {
            self.send_on_job(s, node, job.name, Item::Key { key: key as u8, label });
        }
    }
}
