//! The data of a server: requests and their replies, streams, files and restarts.

use super::cores::{Given, SLOT, Shared};
use super::shell::Run;
use super::state::{Entry, Held, Item, Node, is_prefix, value_of};
use super::steps::Loss;
use super::worlds::Syncs;
use crate::input::{Input, Timer};
use crate::migration::{Handover, JobInput};
use crate::shard::commit::{CommitPoint, LeastReplicas, Requirement};
use crate::views::{self, Confirmer, Files, View, Watch};

impl Run<'_> {
    pub(super) fn append(&mut self, n: usize, entry: Entry) {
        self.s.node(n).stream.push(entry);
        self.pass_on(n);
    }

    /// Lets the gate of a master advance, and a replica acknowledge what is new.
    pub(super) fn pass_on(&mut self, n: usize) {
        let node = self.s.node(n);
        let (log, group, offset) = (node.log(self.setting.world.syncs), node.last_group(), node.offset());
        node.gate.advance(&log, LeastReplicas { count: 0, max_lag_s: 0 });
        if let Some(master) = node.reads
            && node.confirmer.advance(&node.gate, &log, group, offset)
        {
            node.acks.extend(node.confirmer.confirmation().map(|it| (master, it)));
        }
        self.refine_data(n);
    }

    /// Executes a request, and holds its reply.
    pub(super) fn request(&mut self, n: usize, request: u8, is_write: bool) {
        self.refine_request(n, request);
        let (floor, node) = (self.s.longest, self.s.node(n));
        match is_write {
            true => node.stream.push(Entry::Write(request)),
            false => node.unmarked |= 1 << request,
        }
        let needs = Requirement { mark: node.gate.next_mark(is_write), is_write, ..Requirement::default() };
        let result = node.value();
        node.held.push(Held { request, needs, result, floor });
        let exports =
            node.core.jobs().iter().filter(|it| is_write && it.forwards_writes() && it.slots.contains(SLOT));
        for job in exports.map(|job| job.name).collect::<Vec<_>>() {
            self.send_on_job(n, job, Item::Put(result));
        }
        self.pass_on(n);
    }

    /// A sole member asks nobody. The specification has each read in the stream, so there it does.
    pub(super) fn write_mark(&mut self, n: usize) {
        let (is_compared, node) = (self.setting.refinement.is_some(), self.s.node(n));
        let (before, group, reads) = (node.offset(), node.last_group(), core::mem::take(&mut node.unmarked));
        if node.gate.has_other_members() || is_compared {
            node.stream.push(Entry::Mark(if is_compared { reads } else { 0 }));
        }
        node.gate.write_mark(before, group);
        self.pass_on(n);
    }

    /// Returns the first reply of a node that may leave.
    pub(super) fn free_reply(&self, node: &Node) -> Option<usize> {
        let point = CommitPoint::new(&node.log(self.setting.world.syncs), node.gate.passed(), false);
        node.held.iter().position(|held| point.meets(&held.needs))
    }

    pub(super) fn answer(&mut self, n: usize, at: usize) {
        let (Held { request, result, floor, .. }, longest) = (self.s.node(n).held.remove(at), self.s.longest);
        if !is_prefix(floor, result) {
            self.s.fail("a reply lacks a write that was answered before its request");
        } else if !is_prefix(longest, result) && !is_prefix(result, longest) {
            self.s.fail("no order of the writes explains two replies");
        }
        self.s.longest = longest.max(result);
        self.refine_reply(n, request);
    }

    pub(super) fn delete_key(&mut self, n: usize) {
        if self.s.nodes[n].value() == 0 {
            return;
        }
        if !self.s.nodes[n].core.is_master() {
            self.s.fail("a replica deletes the key without its master");
        }
        self.append(n, Entry::Put(0));
    }

    pub(super) fn write_file(&mut self, n: usize) {
        let node = self.s.node(n);
        node.written = node.last_group();
        if core::mem::take(&mut node.is_rewriting) || node.syncs_each_write(self.setting.world.syncs) {
            node.synced = node.written;
        }
        self.pass_on(n);
    }

    /// Gives a node an input of its watch, after the fsync that this may need.
    pub(super) fn give_from_watch(&mut self, n: usize, input: views::Input) {
        let node = &self.s.nodes[n];
        if Watch::syncs_before(&input, &node.core, &self.facts(node, &[])) {
            let node = self.s.node(n);
            (node.written, node.synced) = (node.last_group(), node.last_group());
            self.give_view(n, views::Input::Boot(None));
        }
        self.give_view(n, input);
    }

    /// Returns the master that would feed a replica, and whether its stream could continue.
    pub(super) fn source_of(&self, n: usize) -> Option<(usize, bool)> {
        let node = &self.s.nodes[n];
        let m = self.position(node.core.myself().master?).filter(|m| self.s.nodes[*m].core.is_master())?;
        let master = &self.s.nodes[m];
        Some((m, master.history == node.history && master.stream.starts_with(&node.stream)))
    }

    pub(super) fn may_feed(&self, master: usize, n: usize, is_full: bool) -> bool {
        let config = &self.setting.cores.config;
        self.s.nodes[master].core.may_feed(config, Some(self.setting.ids[n]), is_full)
            && (!is_full || self.s.nodes[n].core.may_load_dump(config))
    }

    pub(super) fn read_stream_of(&mut self, n: usize, master: usize) {
        self.close_streams(n);
        self.s.node(n).reads = Some(master);
        self.give_input(master, Input::ReplicaJoined);
        self.pass_on(n);
    }

    pub(super) fn load_dump(&mut self, n: usize, master: usize) {
        self.close_streams(n);
        // The loss of the name and that of the data are one action of the specification.
        let (losses, proof) = (self.s.nodes[n].losses, self.s.proof.take());
        self.give_view(n, views::Input::DumpArrives);
        self.s.proof = proof;
        if self.s.nodes[n].gate.must_keep_data() {
            return self.s.fail("a node that may load a dump keeps the name of its copy");
        }
        let Node { stream, history, core, .. } = &*self.s.nodes[master].clone();
        let node = self.s.node(n);
        (node.stream, node.history) = (stream.clone(), *history);
        (node.written, node.synced, node.is_rewriting, node.losses) = (0, 0, node.has_file, losses);
        self.lose_data(n);
        self.give_job(n, JobInput::Loaded(core.job_notices()));
        self.read_stream_of(n, master);
    }

    pub(super) fn lose_data(&mut self, n: usize) {
        self.s.node(n).losses += 1;
        self.refine_loss(n);
    }

    pub(super) fn receive(&mut self, n: usize, master: usize) {
        let entry = self.s.nodes[master].stream[self.s.nodes[n].stream.len()].clone();
        if let Entry::Notice(notice) = &entry {
            self.give_job(n, JobInput::FromMaster((**notice).clone()));
        }
        self.append(n, entry);
    }

    /// Closes the stream that a node reads, and those that it feeds. Their acknowledgements can still arrive.
    pub(super) fn close_streams(&mut self, n: usize) {
        for reader in 0..self.s.nodes.len() {
            if let Some(master) = self.s.nodes[reader].reads.filter(|master| [reader, *master].contains(&n)) {
                let node = self.s.node(reader);
                (node.reads, node.confirmer) = (None, Confirmer::default());
                self.s.node(master).gate.forget(self.setting.ids[reader]);
            }
        }
    }

    /// Ends the process of a node. What it has sent can still arrive.
    pub(super) fn end_process(&mut self, n: usize) {
        self.close_streams(n);
        for (job, _) in self.s.nodes[n].connections.clone() {
            self.close_job(n, job);
        }
        for other in 0..self.s.nodes.len() {
            if self.s.nodes[other].acks.iter().any(|(to, _)| *to == n) {
                self.s.node(other).acks.retain(|(to, _)| *to != n);
            }
        }
        let node = self.s.node(n);
        (node.gate, node.held, node.tickets, node.unmarked, node.serves) = Default::default();
    }

    /// Restarts a node from its files. No stream continues after that.
    pub(super) fn restart(&mut self, n: usize, loss: Loss) {
        self.end_process(n);
        let used = self.s.used;
        let (history, name) = (used.crashes + used.power_failures + used.cuts, self.s.name_of_data(n));
        let node = self.s.node(n);
        let groups = if loss == Loss::None { node.written } else { node.synced };
        let (losses, is_whole) = (node.losses, groups >= node.kept() && !node.is_rewriting);
        node.stream = node.stream_of(groups).to_vec();
        (node.written, node.synced, node.is_rewriting) = (node.last_group(), node.last_group(), false);
        (node.history, node.boot) = (history, node.boot + u32::from(loss == Loss::Power));
        let loaded = views::Input::Loaded { reach: Some(node.reach()), is_cut: loss == Loss::Torn };
        let (files, mut imports) = (Files { copy: name, boot: node.boot, are_old: false }, Vec::new());
        for entry in &node.stream {
            if let Entry::Notice(notice) = entry {
                (**notice).clone().load_into(&mut imports);
            }
        }
        let (before, proof) = (node.core.clone(), self.s.proof.take());
        self.give(n, &Shared::new(Given::Restart), None);
        self.give_view(n, loaded);
        self.give_view(n, views::Input::Started(files));
        let has_lost =
            !is_whole && matches!(loss, Loss::None | Loss::Power) || self.s.nodes[n].losses > losses;
        (self.s.proof, self.s.node(n).losses) = (proof, losses);
        self.refine_core(n, &before, &Given::Restart);
        match has_lost {
            true => self.lose_data(n),
            false => self.refine_restart(n),
        }
        self.give_job(n, JobInput::Loaded(imports));
        self.start(n);
    }

    pub(super) fn start(&mut self, n: usize) {
        self.give_input(n, Input::Start);
        self.give_input(n, Input::Timer(Timer::StartupDelay));
        // Without the bus a node would never hear that its peers have the setting.
        for other in (0..self.s.nodes.len()).filter(|other| *other != n && !self.has_bus).collect::<Vec<_>>()
        {
            let status = views::Status { is_wanted: true, ..Default::default() };
            let call = views::Call::Status { status, asks: false };
            self.give_view(n, views::Input::Called(self.setting.ids[other], call));
        }
    }

    /// Judges what no reply has shown yet.
    pub(super) fn judge_copies(&mut self) {
        let nodes = &self.s.nodes;
        let views = || nodes.iter().filter_map(|node| node.core.shard_view());
        let latest = |node: &Node| {
            let shard = node.core.shard_view().map(|view| view.stamp().shard);
            views().filter(|it| Some(it.stamp().shard) == shard).max_by_key(|it| it.stamp())
        };
        // Without the setting, a master gives the name up by itself.
        let masters_sync = self.setting.world.syncs == Syncs::Masters && nodes[0].core.wants_views();
        let has_master = |view: &View| nodes.iter().any(|it| it.core.own_copy() == view.master);
        let lacks_write = |node: &Node| {
            latest(node).is_some_and(|view| view.members().any(|member| member == node.core.own_copy()))
                && !(node.core.is_unproven() && self.s.used.cuts > 0)
                && node.core.copy_has(SLOT)
                && !node.core.handovers().iter().any(Handover::is_open)
                && !is_prefix(self.s.longest, value_of(node.stream_of(node.kept())))
        };
        let shows_old_data = |node: &Node| {
            let is_latest =
                |own: views::Stamp| views().all(|it| it.stamp().shard != own.shard || it.stamp() <= own);
            !node.core.is_master()
                && !is_prefix(self.s.longest, node.value())
                && !node.gate.hides_data(node.reads.is_some())
                && node.gate.has_view()
                && node.core.copy_has(SLOT)
                && !node.core.handovers().iter().any(Handover::is_open)
                && node.core.shard_view().is_some_and(|view| is_latest(view.stamp()))
        };
        let has_view = nodes.iter().any(|node| node.core.shard_view().is_some() && node.core.copy_has(SLOT));
        if nodes.iter().any(|node| lacks_write(node)) {
            self.s.fail("the files of a member that has the slot lack an answered write");
        } else if nodes.iter().any(|node| shows_old_data(node)) {
            self.s.fail("a replica that knows the latest view shows data that lacks an answered write");
        } else if masters_sync && !latest(&nodes[0]).is_none_or(has_master) {
            self.s.fail("a master that syncs each write has lost the name of its copy");
        } else if has_view
            && nodes
                .iter()
                .any(|node| node.serves && node.core.wants_views() && node.core.shard_view().is_none())
        {
            self.s.fail("a node serves the slot by the ordinary rules, although the slot has a view");
        }
    }
}
