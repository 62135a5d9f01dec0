//! Gives the first state of a world its streams and files. The nodes get there as real ones do: each
//! replica synchronizes with its empty master, and the master writes the keys.

use crate::check::environment::methods::*;
use crate::check::environment::replication::start::Exit;
use crate::check::environment::replication::{File, Files};
use crate::check::scenario::{DataFiles, ScenarioError, node_id};
use crate::check::world::World;
use crate::check::world::shell::In;
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::data::{Data, Labels};
use crate::compact::sort_by_key;
use crate::protocol::election::Stage;
use crate::shard::{Lineage, Seed};
use crate::state::NodeState;

impl World {
    /// Connects the replicas of a first state. Without histories, only those that have the data of their master.
    pub(super) fn begin_replication(&self, s: &mut Rest) -> Result<(), ScenarioError> {
        let writes =
            self.scenario.streams.as_ref().map_or(self.scenario.options.migration_writes, |it| it.writes);
        self.change_traffic(s, |traffic| traffic.writes_left = writes);
        if self.shape.streams {
            self.begin_streams(s)?;
        }
        for node in (0..self.shape.nodes).filter(|_| !self.shape.streams) {
            let is_equal = |&master: &usize| s.keys.iter().all(|key| key.memory[node] == key.memory[master]);
            let master = self.source_of_data(s, node).map(usize::from).filter(is_equal);
            if let Some(master) = master.filter(|_| s.nodes[node].life == Life::Up) {
                self.open_feed(s, node, master, Vec::new());
            }
        }
        for (n, spec) in self.scenario.keys.iter().enumerate().filter(|_| self.excuses && self.shape.jobs) {
            let nodes = self.scenario.nodes.iter().zip(s.keys[n].memory);
            let replicas = nodes.filter(|(node, _)| node.replica_of.as_ref() == Some(&spec.at));
            let copies: Vec<Label> = replicas.map(|(_, copy)| copy).collect();
            s.keys[n].confirmed |= !copies.is_empty() && copies.iter().all(|copy| *copy == Label::Latest);
        }
        Ok(())
    }

    /// Builds the data of a first state. It reads which keys exist, and replaces their copies.
    fn begin_streams(&self, s: &mut Rest) -> Result<(), ScenarioError> {
        let all = 0..self.shape.nodes;
        let cells = s.nodes;
        // No core hears of the steps that lead to the start.
        s.nodes.iter_mut().for_each(|cell| cell.life = Life::Paused);
        let new = |node: usize| {
            Data::new(
                Lineage::new(Seed::new(1, node as u128)).with_mutation(self.contents.configs[node].mutation),
            )
        };
        self.set_shards(s, all.clone().map(new).collect());
        for key in &mut s.keys {
            key.memory.fill(Label::None);
            key.disk.fill(Label::None);
        }
        let mut order: Vec<usize> = all.clone().collect();
        sort_by_key(&mut order, |&node| self.scenario.depth_of(node));
        order.iter().for_each(|&node| self.first_sync(s, node, self.scenario.master_of(node)));
        let old_files = self.write_first_keys(s, &order)?;
        s.nodes = cells;
        for node in all.clone() {
            self.change_data(s, node, |data| data.has_joined = false);
            self.first_files(s, node, old_files[node].clone());
        }
        for node in all.clone().filter(|&node| cells[node].life == Life::Dead) {
            self.lose_memory(s, node, Exit::Death);
        }
        self.forget_unread_files(s);
        for node in all.clone() {
            self.report_and_confirm(s, node);
        }
        order.iter().for_each(|&node| self.first_offsets(s, node));
        self.change_shards(s, |all| all.clock = all.clock.filter(|_| !self.stream_spec().clocks_set_back));
        match self.shards(s).is_beyond {
            true => Err(ScenarioError("`offset_capacity` is too small for the keys at the start".into())),
            false => Ok(()),
        }
    }

    /// Lets the masters write the keys. A replica stops before the first write that it lacks (`old_at`).
    /// Returns the files that stop before such a write (`unsaved_at`).
    fn write_first_keys(
        &self,
        s: &mut Rest,
        order: &[usize],
    ) -> Result<Vec<Option<File<Labels>>>, ScenarioError> {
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
        sort_by_key(&mut writes, |&(_, k, label)| {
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
                    None if lacks(&keys[k].unsaved_at) => {
                        files[node] = Some((k, self.current_file(s, node, Vec::new())))
                    }
                    Some((first, _)) if !lacks(&keys[k].unsaved_at) && !lacks(&keys[k].old_at) => {
                        return Err(wrong(*first));
                    }
                    _ => {}
                }
                let above = self.scenario.master_of(node).and_then(|source| stopped[source]);
                match stopped[node].or(above) {
                    _ if node == master => self.put(s, node, k, label),
                    first if lacks(&keys[k].old_at) => stopped[node] = first.or(Some(k)),
                    Some(first) => return Err(wrong(first)),
                    None => drop(self.repeat_and_confirm(s, node)),
                }
            }
            let is_confirmed = keys[k].confirmed && label == Label::Latest;
            let last = self.shards(s).last_write(self.data(s, master).keys, k).filter(|_| is_confirmed);
            self.confirm(s, master, last.map_or(0, |number| 1 << number));
        }
        Ok(files.into_iter().map(|file| file.map(|(_, file)| file)).collect())
    }

    fn first_files(&self, s: &mut Rest, node: usize, old: Option<File<Labels>>) {
        let current = self.current_file(s, node, Vec::new());
        let (backup, old) = match self.scenario.nodes[node].old_backup {
            true => (Some(old.unwrap_or_else(|| current.clone())), None),
            false => (None, old),
        };
        let is_rewriting = old.is_some() && self.stream_spec().files == DataFiles::AppendOnly;
        let files = Files { is_rewriting, backup, ..Files::new(old.unwrap_or(current), self.shape.nodes) };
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
