//! Gives the first state of a world its streams and files. The nodes get there as real ones do: each
//! replica synchronizes with its empty master, and the master writes the keys.

use crate::check::scenario::{DataFiles, ScenarioError};
use crate::check::world::World;
use crate::check::world::shell::{In, node_id};
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::data::{Data, Entry, File, Files, Link};
use crate::protocol::election::Stage;
use crate::shard::{Event, Seed};
use crate::state::NodeState;
use crate::types::files::FileReport;

impl World {
    /// Builds the data of a first state. It reads which keys exist, and replaces their copies.
    pub(super) fn begin_streams(&self, s: &mut Rest) -> Result<(), ScenarioError> {
        let all = 0..self.shape.nodes;
        let cells = s.nodes;
        // No core hears of the steps that lead to the start.
        s.nodes.iter_mut().for_each(|cell| cell.life = Life::Paused);
        let new = |node: usize| Data::new(self.new_lineage(node, Seed::new(1, node as u128)));
        self.set_shards(s, all.clone().map(new).collect());
        for key in &mut s.keys {
            key.memory.fill(Label::None);
            key.disk.fill(Label::None);
        }
        let mut order: Vec<usize> = all.clone().collect();
        order.sort_by_key(|&node| self.scenario.depth_of(node));
        order.iter().for_each(|&node| self.first_sync(s, node));
        let old_files = self.write_first_keys(s, &order)?;
        s.nodes = cells;
        for node in all.clone() {
            self.change_data(s, node, |data| data.has_joined = false);
            self.first_files(s, node, old_files[node].clone());
        }
        for node in all.clone().filter(|&node| cells[node].life == Life::Dead) {
            self.lose_memory(s, node, false);
        }
        self.forget_unread_files(s);
        for node in all.clone() {
            self.report_files(s, node);
        }
        order.iter().for_each(|&node| self.first_offsets(s, node));
        let spec = self.stream_spec();
        self.change_shards(s, |all| {
            all.requests_left = spec.writes;
            all.clock = all.clock.filter(|_| !spec.clocks_set_back);
        });
        match self.shards(s).is_beyond {
            true => Err(ScenarioError("`offset_capacity` is too small for the keys at the start".into())),
            false => Ok(()),
        }
    }

    fn first_sync(&self, s: &mut Rest, node: usize) {
        let Some(master) = self.scenario.master_of(node) else { return self.join(s, node) };
        self.change_data(s, node, |data| data.master = Some(master as u8));
        self.drive(s, node, Event::Follows);
        self.join(s, node);
        let dump = self.serve(s, master);
        self.take_dump(s, node, &dump);
        self.drive(s, node, Event::LinkUp);
        self.change_data(s, node, |data| data.link = Link::Up(master as u8));
    }

    /// Lets the masters write the keys. A replica stops before the first write that it lacks (`old_at`).
    /// Returns the files that stop before such a write (`unsaved_at`).
    fn write_first_keys(&self, s: &mut Rest, order: &[usize]) -> Result<Vec<Option<File>>, ScenarioError> {
        let (nodes, keys) = (&self.scenario.nodes, &self.scenario.keys);
        let root = |node: usize| std::iter::successors(Some(node), |&n| self.scenario.master_of(n)).last();
        // Each write has its master, its key, and whether it is the last one of the key.
        let mut writes = Vec::new();
        for master in order.iter().copied().filter(|&node| root(node) == Some(node)) {
            for (k, key) in keys.iter().enumerate() {
                let is_old = |node: usize| key.old_at.contains(&nodes[node].name);
                let has_old = order.iter().any(|&node| root(node) == Some(master) && is_old(node));
                writes.extend(has_old.then_some((master, k, Label::Old)));
                if s.keys[k].written && key.at == nodes[master].name {
                    writes.push((master, k, Label::Latest));
                } else if has_old && !is_old(master) {
                    writes.push((master, k, Label::None));
                }
            }
        }
        writes.sort_by_key(|&(_, k, label)| {
            (label != Label::Old, keys[k].old_at.len() + keys[k].unsaved_at.len())
        });
        let (mut files, mut stopped) = (vec![None; nodes.len()], vec![None; nodes.len()]);
        for (master, k, label) in writes {
            for node in order.iter().copied().filter(|&node| root(node) == Some(master)) {
                let lacks = |names: &[String]| label != Label::Old && names.contains(&nodes[node].name);
                let wrong = |first: usize| {
                    let (node, first, then) = (&nodes[node].name, &keys[first].name, &keys[k].name);
                    let why = "a stream has one order of writes";
                    ScenarioError(format!(
                        "`streams`: {node:?} can't lack {first:?} and have {then:?}, because {why}"
                    ))
                };
                match &files[node] {
                    None if lacks(&keys[k].unsaved_at) => files[node] = Some((k, self.current_file(s, node))),
                    Some((first, _)) if !lacks(&keys[k].unsaved_at) && !lacks(&keys[k].old_at) => {
                        return Err(wrong(*first));
                    }
                    _ => {}
                }
                let above = self.scenario.master_of(node).and_then(|source| stopped[source]);
                match stopped[node].or(above) {
                    _ if node == master => self.write(s, node, k, label),
                    first if lacks(&keys[k].old_at) => stopped[node] = first.or(Some(k)),
                    Some(first) => return Err(wrong(first)),
                    None => self.first_repeat(s, node),
                }
            }
            let is_confirmed = keys[k].confirmed && label == Label::Latest;
            let last = self.shards(s).last_write(self.data(s, master).writes, k).filter(|_| is_confirmed);
            self.confirm(s, master, last.map_or(0, |number| 1 << number));
        }
        Ok(files.into_iter().map(|file| file.map(|(_, file)| file)).collect())
    }

    fn first_repeat(&self, s: &mut Rest, node: usize) {
        let entry: Option<Entry> = self.entries_ahead(s, node).and_then(<[Entry]>::first).copied();
        entry.into_iter().for_each(|entry| self.repeat(s, node, entry));
    }

    fn first_files(&self, s: &mut Rest, node: usize, old: Option<File>) {
        let current = self.current_file(s, node);
        let (backup, old) = match self.scenario.nodes[node].old_backup {
            true => (Some(old.unwrap_or_else(|| current.clone())), None),
            false => (None, old),
        };
        let is_rewriting = old.is_some() && self.stream_spec().files == DataFiles::AppendOnly;
        let (written, reports) = (old.unwrap_or(current), vec![FileReport::default(); self.shape.nodes]);
        let files = Files { durable: written.clone(), written, is_rewriting, backup, boot: 1, reports };
        self.change_data(s, node, |data| data.files = Some(Box::new(files)));
    }

    /// Gives the core of a node the offsets of its shard, and the report that its master has sent when it
    /// connected. A replica that is `outdated` has lost its connection long ago.
    fn first_offsets(&self, s: &mut Rest, node: usize) {
        if self.scenario.nodes[node].outdated {
            self.change_data(s, node, |data| data.is_too_old = true);
            self.link_down(s, node);
        }
        let mut core = NodeState::clone(&self.contents.facts(s.nodes[node].state).state);
        for peer in (0..self.shape.nodes).filter(|&peer| s.nodes[peer].life == Life::Up) {
            let data = self.data(s, peer);
            core.peer_mut(&node_id(peer))
                .into_iter()
                .for_each(|it| it.offset = data.lineage.announced_offset(data.stream.offset));
        }
        // Its rank is computed again, with these offsets.
        if core.election.stage == Stage::Delayed {
            core.election.stage = Stage::None;
        }
        s.nodes[node].state = self.contents.intern(core);
        s.nodes[node].state = self.contents.step(s.actor(node), In::BeforeSleep).to;
        self.tell_core(s, node);
    }
}
