//! The steps of a replica in a world with streams: it connects, continues the stream or takes a dump,
//! repeats entries, and loses its connection. A replica takes each step at any moment, so it may be
//! behind or stall without a fault.

use super::streams::DataStep;
use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::shell::In;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::data::{Data, Dump, Entry, Link};
use crate::check::world::store::edit::Next;
use crate::check::world::store::successors::Events;
use crate::check::world::{Doing, Move, World};
use crate::shard::{Event, Outcome};

impl World {
    /// Finds the next step of a running replica.
    pub(crate) fn link_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        // What a node has sent still arrives while it is paused, or waits for a MIGRATE.
        let flows = |source: u8| self.open_both(s, node, source.into());
        match &self.data(s, node).link {
            Link::Down => self.connects(s, node, steps),
            Link::Receives(source, dump) if flows(*source) => {
                self.drops_data(s, node, (*source, dump), steps)
            }
            Link::Loads(source, dump) => self.loads_dump(s, node, (*source, dump), steps),
            Link::Up(source) if flows(*source) => self.repeats(s, node, steps),
            Link::Receives(..) | Link::Up(_) => {}
        }
    }

    /// Lets a replica connect and send PSYNC. There is no step if one of the two nodes refuses.
    fn connects(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let replica = self.data(s, node);
        if replica.master.is_none() || replica.master != self.contents.facts(s.nodes[node].state).replica_of {
            return;
        }
        let Some(at) = self.source_of_data(s, node) else { return };
        let (source, mut next) = (usize::from(at), s.next());
        if !self.open_both(s, node, source) || self.data(s, source).lineage.sync_refusal().is_some() {
            return;
        }
        let continues = may_continue(replica, self.data(s, source));
        let dump = self.serve(&mut next, source);
        let step = if continues {
            if self.drive(&mut next, node, Event::Continues(Some(dump.id))) == Outcome::Refused {
                return;
            }
            self.link_up(&mut next, node, Some(at));
            DataStep::Continues(at)
        } else {
            self.drive(&mut next, node, Event::DumpBegins(dump.id.clone()));
            self.change_data(&mut next, node, |data| data.link = Link::Receives(at, Box::new(dump)));
            DataStep::BeginsDump(at)
        };
        self.change_data(&mut next, source, |data| data.has_joined = true);
        self.tell_core(&mut next, source);
        self.append_to_file(&mut next, source, 0);
        self.end_data_step(next, node, (step.at(node), StepKind::Fair), steps);
    }

    /// Lets a node accept a replica, and returns the dump that it would send.
    pub(crate) fn serve(&self, s: &mut Rest, source: usize) -> Dump {
        self.drive_with_seed(s, source, |seed| Event::Serves { with_stream: true, seed });
        let Data { lineage, stream, writes, .. } = self.data(s, source);
        let id = lineage.history().id().to_owned();
        Dump { id, offset: stream.offset, writes: *writes, start: lineage.start().cloned() }
    }

    fn drops_data(&self, s: &Rest, node: usize, (source, dump): (u8, &Dump), steps: &mut Events<'_>) {
        let (data, mut next) = (self.data(s, node), s.next());
        let saves = |start| data.lineage.saves_before_dump(data.stream.offset, self.has_keys(s, node), start);
        let set_aside = if dump.start.as_ref().is_some_and(saves) { data.writes } else { data.set_aside };
        self.drive(&mut next, node, Event::DataDropped);
        self.change_data(&mut next, node, |data| {
            (data.writes, data.set_aside) = (0, set_aside);
            data.link = Link::Loads(Some(source), Box::new(dump.clone()));
        });
        self.refresh_keys(&mut next, node);
        self.end_data_step(next, node, (DataStep::DropsData.at(node), StepKind::Fair), steps);
    }

    fn loads_dump(&self, s: &Rest, node: usize, (source, dump): (Option<u8>, &Dump), steps: &mut Events<'_>) {
        let mut next = s.next();
        self.take_dump(&mut next, node, dump);
        self.refresh_keys(&mut next, node);
        self.link_up(&mut next, node, source);
        self.keep_dump(&mut next, node);
        self.end_data_step(next, node, (DataStep::LoadsDump.at(node), StepKind::Fair), steps);
    }

    pub(crate) fn take_dump(&self, s: &mut Rest, node: usize, dump: &Dump) {
        self.drive(s, node, Event::DumpLoaded { id: dump.id.clone(), offset: dump.offset });
        self.change_data(s, node, |data| data.writes = dump.writes);
    }

    /// Lets a replica begin to repeat the stream. Without a source it finds its connection closed.
    fn link_up(&self, s: &mut Rest, node: usize, source: Option<u8>) {
        self.drive(s, node, Event::LinkUp);
        self.change_data(s, node, |data| {
            (data.link, data.is_too_old) = (source.map_or(Link::Down, Link::Up), false)
        });
        if source.is_none() {
            self.drive(s, node, Event::LinkDown);
            return;
        }
        self.tried.property_tested("S17");
        self.acknowledge(s, node);
    }

    /// Returns the entries that a connected replica has not repeated yet. `None` means that it is not
    /// connected, or that its source does not have its offset.
    pub(crate) fn entries_ahead(&self, s: &Rest, node: usize) -> Option<&[Entry]> {
        let data = self.data(s, node);
        let Link::Up(source) = data.link else { return None };
        self.data(s, source.into()).entries_after(data.stream.offset)
    }

    fn repeats(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let Some(&entry) = self.entries_ahead(s, node).and_then(<[Entry]>::first) else { return };
        let (mut next, doing) = (s.next(), (DataStep::Repeats.at(node), StepKind::Fair));
        self.tried.property_tested("S17");
        self.repeat(&mut next, node, entry);
        match entry {
            Entry::Slots(report) => self.take_step(next, node, In::MasterSlots(report), doing, steps),
            Entry::Write(_) => self.end_data_step(next, node, doing, steps),
        }
    }

    /// Adds an entry to the data and to the stream of a replica. Its core gets a report from the caller.
    pub(crate) fn repeat(&self, s: &mut Rest, node: usize, entry: Entry) {
        self.extend_stream(s, node, entry);
        if let Entry::Write(_) = entry {
            let end = self.data(s, node).stream.offset;
            self.drive(s, node, Event::Repeats(end));
            self.change_data(s, node, |data| data.writes |= entry.writes());
            self.refresh_keys(s, node);
            self.append_to_file(s, node, entry.writes());
            self.acknowledge(s, node);
        }
    }

    /// Confirms the writes that a replica has of its source, as WAIT does.
    fn acknowledge(&self, s: &mut Rest, node: usize) {
        let data = self.data(s, node);
        if let Some(source) = data.link.source() {
            let writes = data.writes & self.data(s, source).writes;
            self.confirm(s, source, writes);
        }
    }

    /// Returns whether a replica is connected, and no cut holds its stream up.
    pub(crate) fn stream_flows(&self, s: &Rest, node: usize) -> bool {
        matches!(self.data(s, node).link, Link::Up(source) if self.open_both(s, node, source.into()))
    }

    /// Returns whether the offset that a replica has acknowledged to a master is past each entry about a
    /// key.
    pub(crate) fn has_acknowledged_key(&self, s: &Rest, master: usize, replica: usize, key: usize) -> bool {
        self.has_acknowledged(s, master, replica, |entry| {
            self.shards(s).last_write(entry.writes(), key).is_some()
        })
    }

    /// Returns whether the offset that a replica has acknowledged to a master is past this announcement.
    pub(crate) fn has_acknowledged_slots(&self, s: &Rest, master: usize, replica: usize, told: In) -> bool {
        self.data(s, master).announcement.map(In::MasterSlots) == Some(told)
            && self.has_acknowledged(s, master, replica, |entry| matches!(entry, Entry::Slots(_)))
    }

    fn has_acknowledged(
        &self,
        s: &Rest,
        master: usize,
        replica: usize,
        counts: impl Fn(Entry) -> bool,
    ) -> bool {
        self.data(s, replica).link.source() == Some(master)
            && self.entries_ahead(s, replica).is_some_and(|unread| !unread.iter().copied().any(counts))
    }

    pub(crate) fn disconnect_replicas(&self, s: &mut Rest, source: usize) {
        for node in 0..self.shape.nodes {
            if self.data(s, node).link.source() == Some(source) {
                self.link_down(s, node);
            }
        }
    }

    pub(crate) fn link_down(&self, s: &mut Rest, node: usize) {
        let link = match &self.data(s, node).link {
            Link::Loads(_, dump) => Link::Loads(None, dump.clone()),
            _ => {
                self.drive(s, node, Event::LinkDown);
                Link::Down
            }
        };
        self.change_data(s, node, |data| data.link = link);
        self.tell_core(s, node);
    }

    /// Finds the steps in which a connection ends or a backlog overflows.
    pub(crate) fn stream_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in 0..self.shape.nodes {
            self.overflows(s, node, steps);
            let Some(source) = self.data(s, node).link.source() else { continue };
            let is_paused = [node, source].iter().any(|&end| s.nodes[end].life == Life::Paused);
            let is_silent = is_paused || !self.open_both(s, node, source);
            let late = (is_silent && !self.scenario.options.pauses_below_timeout)
                .then(|| (s.next(), (DataStep::TimesOut.at(node), StepKind::Neither)));
            let lost = (Move::Fault(FaultKind::StreamLoss.on(node, source)), StepKind::Fault);
            let paid = self.spend_on_link(s, FaultKind::StreamLoss, node, source).map(|next| (next, lost));
            for (mut next, doing) in paid.chain(late) {
                self.link_down(&mut next, node);
                self.end_data_step(next, node, doing, steps);
            }
        }
    }

    /// Drops the entries of a backlog that no connected replica needs. This is a step only if another
    /// replica cannot continue afterwards.
    fn overflows(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let others = || (0..self.shape.nodes).map(|other| self.data(s, other));
        let needs = |replica: &Data| match &replica.link {
            Link::Receives(_, dump) | Link::Loads(_, dump) => dump.offset,
            Link::Down | Link::Up(_) => replica.stream.offset,
        };
        for mut next in self.spend_on_node(s, FaultKind::BacklogOverflow, node).filter(|_| s.runs(node)) {
            let before = self.data(s, node);
            let needed = others().filter(|it| it.link.source() == Some(node)).map(needs).min();
            let start = needed.unwrap_or(before.stream.offset);
            let Some(kept) = before.entries_after(start) else { return };
            self.change_data(&mut next, node, |data| {
                data.stream.backlog_start = data.stream.backlog_start.and(Some(start));
                data.backlog = kept.to_vec();
            });
            let mut replicas = others().filter(|it| it.master.map(usize::from) == Some(node));
            if replicas.any(|it| may_continue(it, before) && !may_continue(it, self.data(&next, node))) {
                steps.add(Move::Fault(FaultKind::BacklogOverflow.at(node)), StepKind::Fault, &mut next);
            }
        }
    }

    /// Ends a step that has changed the data of a node, and with it perhaps its header.
    fn end_data_step(&self, mut next: Next, node: usize, doing: Doing, steps: &mut Events<'_>) {
        self.tell_core(&mut next, node);
        self.finish_step(next, &[node], &[], doing, steps);
    }
}

/// Returns whether a source answers the PSYNC of a replica with CONTINUE.
fn may_continue(replica: &Data, source: &Data) -> bool {
    let (id, offset) = replica.lineage.request(replica.stream.offset);
    source.lineage.continuation(&source.stream, id.as_bytes(), offset).is_ok()
}
