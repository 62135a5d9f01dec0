//! The end of a process leaves only its files. A node that starts from them asks its peers whether it may
//! join, and [`Inquiry`] decides that.
//!
//! A round of questions and what follows from it happen at one moment. Real answers may be a second old.

use super::sync::Syncing;
use super::{Data, imports_of};
use crate::check::environment::host::{Host, Keys, Process};
use crate::check::scenario::DataFiles;
use crate::shard::admission::Admission;
use crate::shard::durability::{Log, Promise};
use crate::shard::{
    Answer, Contact, Event, Inquiry, InquiryEvent, Lineage, Origin, Outcome, Own, ReplicaData, Request, Seed,
    Service, journal,
};
use crate::state::Saved;
use crate::types::address::Flags;
use crate::types::files::{FileReport, Progress};
use crate::types::id::{NODE_ID_LEN, NodeId};
use crate::types::slot::Slot;

/// How a process ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Crash,
    PowerFailure,
    /// The files lose the writes without fsync, and the machine runs on. A torn file ends within a write.
    Cut {
        is_torn: bool,
    },
    Death,
}

impl<K: Keys, H: Host<K>> Starting<K> for H {}

pub(crate) trait Starting<K: Keys>: Syncing<K> {
    /// Lets a node join before a run begins. A replica synchronises with its master, which has joined.
    fn first_sync(&self, s: &mut Self::State, node: usize, master: Option<usize>) {
        self.follow(s, node, master);
        self.join(s, node);
        if let Some(master) = master {
            let dump = self.serve(s, master);
            self.take_dump(s, node, &dump);
            self.open_feed(s, node, master, Vec::new());
            self.link_up(s, node);
        }
    }

    /// Handles that the process of a node has ended. Its data becomes what the next process loads.
    fn lose_memory(&self, s: &mut Self::State, node: usize, exit: Exit) {
        self.disconnect_replicas(s, node);
        self.close_feed(s, node);
        if !self.has_histories(s) {
            return;
        }
        let seed = if exit == Exit::Death { Seed::new(1, 0) } else { self.seed(s, node) };
        let old = self.data(s, node);
        let mut new = Data::new(Lineage::new(seed).with_mutation(self.config(s, node).mutation));
        if let Some(mut files) = old.files.clone().filter(|_| exit != Exit::Death) {
            let is_listed = self.kind_of_files(s) == DataFiles::AppendOnly && !files.is_rewriting;
            let is_behind = files.durable != files.written;
            let log = Log { is_listed, written: u64::from(is_behind), ..Log::default() };
            // A real boot number is not 0.
            let promise = Promise::of(&log, self.syncs_each_write(s, node), files.boot + 1);
            if exit != Exit::Crash {
                files.written = files.durable.clone();
                files.boot += u32::from(exit == Exit::PowerFailure);
            }
            if let Some(backup) = files.backup.take() {
                (files.written, files.durable) = (backup.clone(), backup);
            }
            (files.is_rewriting, files.barriers, files.buffered) = (false, Vec::new(), None);
            // The groups of the next process go on from those that it loads.
            files.groups = files.written.group;
            files.journals.retain(|it| it.is_durable);
            let saved = self.table(s, node);
            let me = saved.nodes.iter().find(|it| it.id == saved.me && it.flags.any(Flags::REPLICA));
            new.master = me.and_then(|me| self.node_named(s, &me.master?));
            (new.ids, new.set_aside) = (old.ids + 1, old.set_aside.clone());
            (new.keys, new.imports) = (files.written.keys.clone(), files.written.imports.clone());
            let follows = new.master.map(|_| Event::Follows);
            for event in follows.into_iter().chain([Event::Loaded(files.written.place.clone())]) {
                new.lineage.step(&mut new.stream, event);
            }
            let has_all_writes =
                !old.awaits_replicas && promise.holds(files.boot + 1, exit == Exit::Cut { is_torn: true });
            new.awaits_replicas =
                self.config(s, node).rules.start_asks_peers && new.lineage.awaits_replicas(has_all_writes);
            new.files = Some(files);
        }
        self.change_data(s, node, |data| *data = new);
        self.load_journals(s, node);
        self.note_loaded(s, node);
    }

    /// Adds the journals that its data lacks to a node that has not joined.
    fn load_journals(&self, s: &mut Self::State, node: usize) {
        let (data, has_keys) = (self.data(s, node), self.has_keys(s, node));
        let Some(files) = data.files.as_ref().filter(|it| !it.journals.is_empty()) else { return };
        let (journals, origin, imports) =
            (files.journals.clone(), data.lineage.origin(has_keys), data.imports.clone());
        for (job, slots) in self.core(s, node).journalled_imports() {
            if let Some((keys, end)) =
                journals.iter().find(|it| it.job == job).and_then(|it| it.whole.clone())
                && journal::is_lacking(job, Some(end), &origin, &imports)
            {
                self.drive_with_seed(s, node, |seed| Event::LoadsJournal { has_keys, end, seed });
                let keys = self.with_slots_of(s, &self.data(s, node).keys, &keys, &slots);
                self.change_data(s, node, |data| {
                    data.keys = keys;
                    journal::reopen(job, &slots, &mut data.imports);
                });
            }
        }
    }

    /// Lets the reports of a node that has not joined promise what it has loaded.
    fn note_loaded(&self, s: &mut Self::State, node: usize) {
        let loaded = self.own(s, node, false).loaded.unwrap_or_default();
        self.change_files(s, node, |files| {
            files.written.progress = loaded;
            files.durable.progress = files.durable.progress.min(loaded);
        });
    }

    /// Tells a node that may join how far the streams of its replicas go.
    fn meet_replicas(&self, s: &mut Self::State, node: usize, inquiry: &Inquiry) {
        for event in inquiry.replicas() {
            self.drive(s, node, event);
        }
    }

    /// Lets a node join with the keys that it has loaded. The host gives [`Data::imports`] to the core.
    fn join(&self, s: &mut Self::State, node: usize) {
        let has_keys = self.has_keys(s, node);
        self.change_data(s, node, |data| {
            (data.is_late, data.awaits_replicas, data.imports) = (false, false, Vec::new())
        });
        self.drive(s, node, Event::Named(signer(self.core(s, node).me())));
        self.drive_with_seed(s, node, |seed| Event::Joins { has_keys, seed });
        self.show_keys(s, node);
    }

    /// Executes [`Admission::Copy`], and returns the replica. `None` means that one of the two refuses. An
    /// unfinished copy leaves both as they were, so the copy is one step.
    fn copy_replica(
        &self,
        s: &mut Self::State,
        node: usize,
        inquiry: &Inquiry,
        name: NodeId,
    ) -> Option<usize> {
        let (address, answer) = inquiry.answer_of(name)?;
        let replica = self.node_at(s, address)?;
        let data = self.data(s, replica);
        let (id, offset) = data.lineage.request(data.stream.offset);
        let service = answer.wait().serve(Request::Psync(id.as_bytes(), offset.to_string().as_bytes()));
        let is_idle = self.source(s, replica).is_none() && data.dump.is_none();
        let connects = data.master == Some(node) && is_idle && service == Service::Run;
        if !connects || self.drive(s, replica, Event::Continues(None)) == Outcome::Refused {
            return None;
        }
        self.link_up(s, replica);
        let dump = self.accepts(s, replica, node, true).then(|| self.serve(s, replica));
        self.link_down(s, replica);
        let dump = dump?;
        self.drive(s, node, Event::DataDropped);
        self.take_dump(s, node, &dump);
        // The dump becomes its snapshot. An append-only file is rewritten afterwards.
        self.save(s, node, dump.notices.clone());
        self.drive_with_seed(s, node, |seed| Event::CopiedReplica { origin: answer.origin(), seed });
        if self.kind_of_files(s) == DataFiles::AppendOnly {
            self.save(s, node, dump.notices.clone());
        }
        self.change_data(s, node, |data| data.imports = imports_of(dump.notices));
        self.load_journals(s, node);
        self.note_loaded(s, node);
        Some(replica)
    }

    /// Lets a node that starts ask its peers, and returns their answers with its decision.
    fn inquire(&self, s: &Self::State, node: usize) -> (Inquiry, Admission) {
        let rules = &self.config(s, node).rules;
        let own = self.own(s, node, self.has_histories(s) && self.data(s, node).is_late);
        let mut inquiry = Inquiry::new(self.signed_table(s, node));
        if self.has_histories(s) && self.data(s, node).awaits_replicas {
            inquiry.step(rules, InquiryEvent::MayLackWrites);
        }
        let round = |inquiry: &mut Inquiry, is_alone: bool| {
            let mut addresses = inquiry.step(rules, InquiryEvent::Round);
            while !addresses.is_empty() {
                let contact = |address| {
                    let peer = self.node_at(s, &address);
                    (address, peer.map_or(Contact::Down, |peer| self.contact(s, node, peer, is_alone)))
                };
                addresses =
                    inquiry.step(rules, InquiryEvent::Contacts(addresses.into_iter().map(contact).collect()));
            }
            inquiry.decide(rules, &own).admission
        };
        let mut admission = round(&mut inquiry, false);
        if matches!(&admission, Admission::Wait(why) if why.awaits_start()) {
            // Masters that start answer each other, so they never all wait. Without histories they do not
            // answer, and only one with a backup waits.
            let is_called = !self.has_histories(s) && self.lost_by_backup(s, node).is_none();
            inquiry.step(rules, InquiryEvent::WaitedAlone { is_called });
            admission = round(&mut inquiry, true);
        }
        (inquiry, admission)
    }

    /// Returns whether a value is at a node that claims its slot, or at one from which clients will get it: the
    /// target of an ASK, or a replica that replaces the owner or that the owner copies at its start.
    fn owner_keeps(
        &self,
        s: &Self::State,
        slot: Slot,
        lives: &dyn Fn(usize) -> bool,
        has_it: &dyn Fn(usize) -> bool,
    ) -> bool {
        let nodes = || 0..self.node_count(s);
        nodes().filter(|&owner| self.core(s, owner).myself().slots.contains(slot)).any(|owner| {
            let (core, has_ended) =
                (self.core(s, owner), matches!(self.process(s, owner), Process::Starts | Process::Ended));
            let copies = has_ended && self.has_histories(s) && self.config(s, owner).rules.start_asks_peers;
            nodes().filter(|&node| lives(node) && has_it(node)).map(|node| self.core(s, node).myself()).any(
                |holder| {
                    holder.id == core.me()
                        || lives(owner) && core.migrating().get(&slot) == Some(&holder.id)
                        || (copies || !lives(owner))
                            && holder.is_replica()
                            && holder.master == Some(core.me())
                },
            )
        })
    }

    fn own(&self, s: &Self::State, node: usize, is_late: bool) -> Own {
        if !self.has_histories(s) {
            let origin = Origin::At { id: String::new(), offset: ahead(0).offset };
            return Own::new(origin, Some(ahead(0)), 0, is_late);
        }
        let (data, has_keys) = (self.data(s, node), self.has_keys(s, node));
        let log_has_writes =
            self.kind_of_files(s) == DataFiles::AppendOnly && data.keys != K::Image::default();
        let loaded = data.lineage.loaded_progress(has_keys, log_has_writes);
        Own::new(data.lineage.origin(has_keys), loaded, data.files.as_ref().map_or(0, |it| it.boot), is_late)
    }

    /// Returns how the questions of a node to a peer end. If the node waits alone, so do the other masters
    /// that start, and they answer from their `nodes.conf`.
    fn contact(&self, s: &Self::State, node: usize, peer: usize, is_alone: bool) -> Contact {
        let (process, has_histories) = (self.process(s, peer), self.has_histories(s));
        match process {
            // Without histories, the time to wait for a peer behind a cut is over at once.
            _ if !self.is_open(s, node, peer) => {
                return if has_histories { Contact::OutOfReach } else { Contact::Down };
            }
            Process::Runs => {}
            Process::Starts
                if has_histories && is_alone && peer != node && self.data(s, peer).master.is_none() => {}
            Process::Starts | Process::Ended => return Contact::Down,
            Process::Silent => return Contact::Silent,
        }
        let told = self.answer_about_data(s, node, peer);
        Contact::Answered(Box::new(Answer {
            view: (!told.is_loading).then(|| self.signed_table(s, peer)),
            is_taking_over: process == Process::Runs && self.core(s, peer).is_taking_over(),
            ..told
        }))
    }

    fn answer_about_data(&self, s: &Self::State, node: usize, peer: usize) -> Answer {
        if !self.has_histories(s) {
            let offset = ahead(self.keys_ahead(s, node, peer)).offset;
            let durable = ahead(self.lost_by_backup(s, node).unwrap_or(0));
            let report = Some(FileReport { written: durable, durable, boot: 0 });
            return Answer {
                data: Some(ReplicaData { id: "", offset, second: None, has_keys: true }.into()),
                report: report.filter(|_| self.config(s, peer).rules.start_asks_peers).unwrap_or_default(),
                ..Answer::default()
            };
        }
        let (data, files) = (self.data(s, peer), self.data(s, node).files.as_ref());
        Answer {
            data: data.lineage.replica_data(data.stream.offset, self.has_keys(s, peer)).map(Into::into),
            stream: (data.lineage.history().id().to_owned(), data.stream.offset),
            report: files.map_or(FileReport::default(), |files| files.reports[peer]),
            is_loading: data.is_loading(),
            ..Answer::default()
        }
    }

    /// Returns the table of a node. With histories it has the names of [`signer`], which have the same order.
    fn signed_table(&self, s: &Self::State, node: usize) -> Saved {
        let mut saved = self.table(s, node);
        if self.has_histories(s) {
            saved.me = signer(saved.me);
            for node in &mut saved.nodes {
                (node.id, node.master) = (signer(node.id), node.master.map(signer));
            }
        }
        saved
    }
}

/// Without histories, data goes as far as it has keys that the disk of the starting node lacks. The offset 0
/// would stand for a node without files.
fn ahead(keys: usize) -> Progress {
    Progress { history: 0, offset: 1 + keys as u64 }
}

/// Returns the name with which a node signs its histories. A signature has the first digits of a name, and
/// the names on the bus of a world differ only in their last digit.
fn signer(id: NodeId) -> NodeId {
    match id.as_str().parse() {
        Ok(digit @ 0..10u8) => NodeId::parse(&[b'0' + digit; NODE_ID_LEN]).expect("forty digits"),
        _ => id,
    }
}
