//! The data files of a world with streams: they lag behind memory, a crash leaves only them, and a node
//! that starts from them asks its peers whether it may join. [`Inquiry`] decides that.
//!
//! A round of questions and the step that follows from it happen at one moment. Real answers may be
//! a second old.

use super::streams::DataStep;
use crate::check::explore::StepKind;
use crate::check::scenario::{DataFiles, FaultKind};
use crate::check::world::World;
use crate::check::world::shell::{by_ip, position_of};
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::data::{Data, File, Files, Link, Writes};
use crate::check::world::store::edit::Next;
use crate::check::world::store::successors::Events;
use crate::shard::admission::{Admission, Objection};
use crate::shard::{
    Answer, Contact, Event, FilePlace, Inquiry, InquiryEvent, Lineage, Origin, Outcome, Own, Request, Seed,
    Service, file_report,
};
use crate::state::Saved;
use crate::types::address::Flags;
use crate::types::files::{FileReport, Progress};
use crate::types::id::{NODE_ID_LEN, NodeId};

impl World {
    /// Finds the steps in which the files of a running node catch up with its memory, and in which its
    /// peers hear of that.
    pub(crate) fn file_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let data = self.data(s, node);
        let Some(files) = &data.files else { return };
        let saves = match self.stream_spec().files {
            _ if matches!(data.link, Link::Loads(..)) => None,
            DataFiles::AppendOnly => files.is_rewriting.then_some(StepKind::Fair),
            DataFiles::Snapshot => Some(StepKind::Neither),
            DataFiles::None => None,
        };
        if let Some(kind) = saves {
            let mut next = s.next();
            self.save(&mut next, node);
            steps.add(DataStep::Saves.at(node), kind, &mut next);
        }
        if files.durable != files.written {
            let mut next = s.next();
            self.change_files(&mut next, node, |files| files.durable = files.written.clone());
            steps.add(DataStep::Syncs.at(node), StepKind::Fair, &mut next);
        }
        let mut next = s.next();
        if self.report_files(&mut next, node) {
            steps.add(DataStep::ReportsFiles.at(node), StepKind::Fair, &mut next);
        }
    }

    pub(crate) fn change_files(&self, s: &mut Rest, node: usize, change: impl FnOnce(&mut Files)) {
        if self.data(s, node).files.is_some() {
            self.change_data(s, node, |data| data.files.as_deref_mut().map(change));
        }
    }

    /// Returns a file with the current data of a node.
    pub(crate) fn current_file(&self, s: &Rest, node: usize) -> File {
        let Data { lineage, stream, writes, .. } = self.data(s, node);
        let place = match self.stream_spec().files {
            DataFiles::Snapshot => lineage.snapshot_place(stream),
            DataFiles::AppendOnly => {
                let mark =
                    lineage.mark(stream).and_then(|(id, offset)| Origin::parse(&Origin::mark(id, offset)));
                FilePlace::Mark(mark.unwrap_or_default())
            }
            DataFiles::None => {
                return File {
                    writes: 0,
                    place: FilePlace::Mark(Origin::Unknown),
                    progress: Progress::default(),
                };
            }
        };
        File { writes: *writes, place, progress: lineage.progress(stream) }
    }

    /// Replaces the files of a node by a durable one with its current data.
    fn save(&self, s: &mut Rest, node: usize) {
        let file = self.current_file(s, node);
        self.change_files(s, node, |files| {
            (files.written, files.durable, files.is_rewriting) = (file.clone(), file, false);
        });
    }

    /// Adds writes to the append-only file of a node, and a mark of their place.
    pub(crate) fn append_to_file(&self, s: &mut Rest, node: usize, writes: Writes) {
        let appends =
            |files: &&Files| self.stream_spec().files == DataFiles::AppendOnly && !files.is_rewriting;
        let Some(files) = self.data(s, node).files.as_deref().filter(appends) else { return };
        let file = File { writes: files.written.writes | writes, ..self.current_file(s, node) };
        let durable =
            if self.may_strike(s, node, &[FaultKind::Power]) { &files.durable } else { &file }.clone();
        self.change_files(s, node, |files| (files.written, files.durable) = (file, durable));
    }

    /// Lets a replica keep the dump that it has loaded as its snapshot, or begin to rewrite its
    /// append-only file.
    pub(crate) fn keep_dump(&self, s: &mut Rest, node: usize) {
        match self.stream_spec().files {
            DataFiles::AppendOnly => self.change_files(s, node, |files| files.is_rewriting = true),
            DataFiles::Snapshot | DataFiles::None => self.save(s, node),
        }
    }

    /// Gives the report of a node about its files to all peers that it reaches. Returns whether one of
    /// them did not have it.
    pub(crate) fn report_files(&self, s: &mut Rest, node: usize) -> bool {
        let asks = |node: usize| self.contents.configs[node].rules.start_asks_peers;
        let Some(files) = self.data(s, node).files.as_ref().filter(|_| asks(node)) else { return false };
        let (written, durable) = (files.written.progress, files.durable.progress);
        let log = (self.stream_spec().files == DataFiles::AppendOnly).then_some((written, durable));
        let report = file_report(written, log, files.boot);
        let knows = self.contents.facts(s.nodes[node].state).knows;
        let hears = |&peer: &usize| {
            knows >> peer & 1 == 1 && asks(peer) && s.runs(peer) && self.open_both(s, node, peer)
        };
        let peers: Vec<usize> = (0..self.shape.nodes).filter(hears).collect();
        let is_news = peers.iter().any(|&peer| files.reports[peer] != report);
        if is_news {
            self.change_files(s, node, |files| peers.iter().for_each(|&peer| files.reports[peer] = report));
        }
        // A client can see this with CLUSTER FILES.
        if !peers.is_empty() && self.stream_spec().files != DataFiles::None {
            let before = self.shards(s).confirmed;
            self.confirm(s, node, files.durable.writes);
            return is_news || self.shards(s).confirmed != before;
        }
        is_news
    }

    /// Returns whether a budget is left for a fault of one of these kinds at a node.
    pub(crate) fn may_strike(&self, s: &Rest, node: usize, kinds: &[FaultKind]) -> bool {
        let mut budgets = self.accounts.iter().zip(s.budgets);
        budgets.any(|(it, left)| left > 0 && kinds.contains(&it.kind) && it.nodes >> node & 1 == 1)
    }

    /// Removes the files from which no start can follow, so that they make no further states.
    pub(crate) fn forget_unread_files(&self, s: &mut Rest) {
        for node in 0..self.shape.nodes {
            let starts = match s.nodes[node].life {
                Life::Down | Life::Absent => true,
                Life::Up | Life::Paused => {
                    self.may_strike(s, node, &[FaultKind::Crash, FaultKind::Power, FaultKind::Absence])
                }
                Life::Dead => false,
            };
            if !starts {
                self.change_data(s, node, |data| data.files = None);
            } else if !self.may_strike(s, node, &[FaultKind::Power]) {
                self.change_files(s, node, |files| files.durable = files.written.clone());
            }
        }
    }

    /// Returns the lineage of a process that has just begun.
    pub(crate) fn new_lineage(&self, node: usize, seed: Seed) -> Lineage {
        Lineage::new(seed).with_mutation(self.contents.configs[node].mutation)
    }

    /// Ends the process of a node. Its data becomes what the next process loads.
    pub(crate) fn lose_memory(&self, s: &mut Rest, node: usize, is_power_failure: bool) {
        self.disconnect_replicas(s, node);
        let (old, is_dead) = (self.data(s, node), s.nodes[node].life == Life::Dead);
        let mut new =
            Data::new(self.new_lineage(node, if is_dead { Seed::new(1, 0) } else { self.seed(s, node) }));
        if let Some(mut files) = old.files.clone().filter(|_| !is_dead) {
            if is_power_failure {
                (files.written, files.boot) = (files.durable.clone(), files.boot + 1);
            }
            if let Some(backup) = files.backup.take() {
                (files.written, files.durable) = (backup.clone(), backup);
            }
            files.is_rewriting = false;
            let saved = self.contents.saved.get(s.nodes[node].saved);
            let me = saved.nodes.iter().find(|it| it.id == saved.me && it.flags.any(Flags::REPLICA));
            new.master = me.and_then(|me| position_of(&me.master?));
            (new.ids, new.set_aside, new.writes) = (old.ids + 1, old.set_aside, files.written.writes);
            let follows = new.master.map(|_| Event::Follows);
            for event in follows.into_iter().chain([Event::Loaded(files.written.place.clone())]) {
                new.lineage.step(&mut new.stream, event);
            }
            new.files = Some(files);
        }
        self.change_data(s, node, |data| *data = new);
        self.note_loaded(s, node);
        self.forget_unread_files(s);
    }

    /// Lets the reports of a node that has not joined promise what it has loaded.
    fn note_loaded(&self, s: &mut Rest, node: usize) {
        let loaded = self.own(s, node, false).loaded.unwrap_or_default();
        self.change_files(s, node, |files| {
            files.written.progress = loaded;
            files.durable.progress = files.durable.progress.min(loaded);
        });
    }

    pub(crate) fn has_keys(&self, s: &Rest, node: usize) -> bool {
        let writes = self.data(s, node).writes;
        (0..self.shape.keys).any(|key| self.shards(s).value(writes, key) != Label::None)
    }

    /// Finds the steps of a node that starts, before it joins. Returns whether it joins now: `next` has its
    /// keys and its new history then.
    pub(crate) fn joins_with_files(&self, next: &mut Next, node: usize, steps: &mut Events<'_>) -> bool {
        let s = steps.from;
        let (inquiry, admission) = self.inquire(s, node);
        match admission {
            Admission::Join => {
                self.join(next, node);
                self.refresh_keys(next, node);
                return true;
            }
            Admission::Copy(name) => {
                let Some((address, answer)) = inquiry.answer_of(name) else { return false };
                if let Some(replica) = by_ip(address).filter(|&at| self.copy(next, node, at.into(), answer)) {
                    steps.add(DataStep::Copies(replica).at(node), StepKind::Fair, next);
                }
            }
            Admission::Wait(_) => {
                // A manual failover ends earlier, and so does a pause that is shorter than the node timeout.
                let takes_over =
                    |n: usize| s.runs(n) && self.contents.facts(s.nodes[n].state).state.is_taking_over();
                let may_pass =
                    !self.scenario.options.pauses_below_timeout && !(0..self.shape.nodes).any(takes_over);
                let rules = &self.contents.configs[node].rules;
                if may_pass && inquiry.decide(rules, &self.own(s, node, true)).admission != admission {
                    self.change_data(next, node, |data| data.is_late = true);
                    steps.add(DataStep::IsLate.at(node), StepKind::Fair, next);
                }
            }
        }
        false
    }

    pub(crate) fn join(&self, s: &mut Rest, node: usize) {
        let has_keys = self.has_keys(s, node);
        self.change_data(s, node, |data| data.is_late = false);
        self.drive(s, node, Event::Named(signer(node)));
        self.drive_with_seed(s, node, |seed| Event::Joins { has_keys, seed });
    }

    /// Lets a master that has not joined copy its replica. Returns false if one of them refuses. An
    /// unfinished copy leaves both as they were, so the copy is one step.
    fn copy(&self, s: &mut Rest, node: usize, replica: usize, answer: &Answer) -> bool {
        let data = self.data(s, replica);
        let (id, offset) = data.lineage.request(data.stream.offset);
        let service = answer.wait().serve(Request::Psync(id.as_bytes(), offset.to_string().as_bytes()));
        let connects = data.master == Some(node as u8) && data.link == Link::Down && service == Service::Run;
        if !connects || self.drive(s, replica, Event::Continues(None)) == Outcome::Refused {
            return false;
        }
        self.drive(s, replica, Event::LinkUp);
        if self.data(s, replica).lineage.sync_refusal().is_some() {
            return false;
        }
        let dump = self.serve(s, replica);
        self.change_data(s, replica, |data| data.is_too_old = false);
        self.link_down(s, replica);
        self.drive(s, node, Event::DataDropped);
        self.take_dump(s, node, &dump);
        // The dump becomes its snapshot. An append-only file is rewritten afterwards.
        self.save(s, node);
        self.drive_with_seed(s, node, |seed| Event::CopiedReplica { origin: answer.origin(), seed });
        if self.stream_spec().files == DataFiles::AppendOnly {
            self.save(s, node);
        }
        self.note_loaded(s, node);
        true
    }

    /// Lets a node that starts ask its peers, and returns their answers with its decision.
    pub(crate) fn inquire(&self, s: &Rest, node: usize) -> (Inquiry, Admission) {
        let rules = &self.contents.configs[node].rules;
        let own = self.own(s, node, self.data(s, node).is_late);
        let mut inquiry = Inquiry::new(with_signers(self.contents.saved.get(s.nodes[node].saved)));
        let round = |inquiry: &mut Inquiry, is_alone: bool| {
            let mut addresses = inquiry.step(rules, InquiryEvent::Round);
            while !addresses.is_empty() {
                let contact = |address| {
                    let peer = by_ip(&address).map(usize::from).filter(|&peer| peer < self.shape.nodes);
                    (address, peer.map_or(Contact::Down, |peer| self.contact(s, node, peer, is_alone)))
                };
                addresses =
                    inquiry.step(rules, InquiryEvent::Contacts(addresses.into_iter().map(contact).collect()));
            }
            inquiry.decide(rules, &own).admission
        };
        let mut admission = round(&mut inquiry, false);
        if admission == Admission::Wait(Objection::NoWitness) {
            inquiry.step(rules, InquiryEvent::WaitedAlone { is_called: false });
            admission = round(&mut inquiry, true);
        }
        (inquiry, admission)
    }

    fn own(&self, s: &Rest, node: usize, is_late: bool) -> Own {
        let (data, has_keys) = (self.data(s, node), self.has_keys(s, node));
        let log_has_writes = self.stream_spec().files == DataFiles::AppendOnly && data.writes != 0;
        let loaded = data.lineage.loaded_progress(has_keys, log_has_writes);
        Own::new(data.lineage.origin(has_keys), loaded, data.files.as_ref().map_or(0, |it| it.boot), is_late)
    }

    /// Returns how the questions of a node to a peer end. If the node waits alone, so do the other masters
    /// that start, and they answer from their `nodes.conf`.
    fn contact(&self, s: &Rest, node: usize, peer: usize, is_alone: bool) -> Contact {
        let data = self.data(s, peer);
        let facts = self.contents.facts(s.nodes[peer].state);
        let view = match s.nodes[peer].life {
            _ if !self.open_both(s, node, peer) => return Contact::OutOfReach,
            Life::Down if is_alone && peer != node && data.master.is_none() => s.nodes[peer].saved,
            Life::Down | Life::Absent | Life::Dead => return Contact::Down,
            _ if !s.runs(peer) => return Contact::Silent,
            Life::Up | Life::Paused => self.contents.saved_of(facts),
        };
        let is_loading = matches!(data.link, Link::Loads(..));
        let reports = self.data(s, node).files.as_ref().map(|files| &files.reports);
        Contact::Answered(Box::new(Answer {
            view: (!is_loading).then(|| with_signers(self.contents.saved.get(view))),
            data: data.lineage.replica_data(data.stream.offset, self.has_keys(s, peer)).map(Into::into),
            stream: (data.lineage.history().id().to_owned(), data.stream.offset),
            report: reports.map_or(FileReport::default(), |reports| reports[peer]),
            is_taking_over: s.runs(peer) && facts.state.is_taking_over(),
            is_loading,
            ..Answer::default()
        }))
    }
}

/// Returns the name with which a node signs its histories. A signature has the first digits of a name, and
/// the names on the bus of a world differ only in their last digit.
fn signer(node: usize) -> NodeId {
    NodeId::parse(&[b'0' + node as u8; NODE_ID_LEN]).expect("forty digits")
}

/// Returns a table of nodes with the names of [`signer`], which have the same order.
fn with_signers(saved: &Saved) -> Saved {
    let rename = |id: &mut NodeId| *id = position_of(id).map_or(*id, |node| signer(node.into()));
    let mut saved = saved.clone();
    rename(&mut saved.me);
    for node in &mut saved.nodes {
        rename(&mut node.id);
        node.master.iter_mut().for_each(rename);
    }
    saved
}
