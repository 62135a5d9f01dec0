//! Follows each copy of a linearizable world through a step: it notes when the data is lost, and compares the step
//! with `views.spec`.

use super::gate::GateStep;
use crate::check::environment::methods::*;
use crate::check::scenario::DataFiles;
use crate::check::spec::Holdings;
use crate::check::world::state::{Label, Rest};
use crate::check::world::store::data::Writes;
use crate::check::world::store::gates::is_prefix;
use crate::check::world::{Move, World};
use crate::state::NodeState;
use crate::views::{self, View};

impl World {
    /// Handles that a step has changed a node which runs afterwards.
    pub(super) fn follow_copy(&self, from: &Rest, next: &mut Rest, node: usize, what: Move) {
        let has_lost_name = self.core(from, node).has_named_copy() && !self.core(next, node).has_named_copy();
        match self.compare_with_spec(from, next, node, what, has_lost_name) {
            Ok(has_lost_data) if has_lost_name || has_lost_data => {
                self.change_keeper(next, node, |keeper| keeper.losses += 1);
            }
            Ok(_) => {}
            Err(why) => self.change_gates(next, |gates| {
                (gates.proof, gates.wrongs.unrefined) = (None, Some((node as u8, why)));
            }),
        }
    }

    /// Judges the step in which a node is the first to know that its shard goes on after a loss. Clients must then see
    /// the data of the heir, whatever they saw before.
    pub(super) fn follow_loss(&self, from: &Rest, next: &mut Rest, node: usize) {
        let core = self.core(next, node);
        let Some(view) = core.shard_view().filter(|it| views::follows_loss(it.stamp())) else { return };
        let Some(before) =
            self.latest_view(from, self.core(from, node)).filter(|it| it.stamp() < view.stamp())
        else {
            return;
        };
        let Some(heir) = self.node_named(next, &view.master.node).filter(|_| view.stamp().number as u32 == 1)
        else {
            return;
        };
        let has_slot = |&key: &usize| self.core(next, heir).copy_has(self.slot_of(next, key));
        let keys = Vec::from_iter((0..self.shape.keys).filter(has_slot));
        let has_copy = |mate: usize| before.members().any(|it| it == self.core(next, mate).own_copy());
        let has_more = |mate: usize| {
            let (its, seen) = (self.core(next, mate), |node, key| self.value(next, node, key).seen);
            let lacks = |&key: &usize| {
                !is_prefix(seen(mate, key) & self.gates(next).answered[key].0, seen(heir, key))
            };
            let is_comparable = !its.has_unknown_remains() || !before.names(view.master.node);
            before.names(its.me())
                && next.runs(mate)
                && next.runs(heir)
                && is_comparable
                && keys.iter().any(lacks)
        };
        let blame = |has: &dyn Fn(usize) -> bool, what: &str| {
            self.mates(node).find(|mate| has(*mate)).map(|mate| format!("{} {what}", self.name(mate as u8)))
        };
        let why = blame(&has_copy, "may still have its copy")
            .or_else(|| blame(&has_more, "has more answered writes"))
            .or_else(|| (core.accepted_losses() == 0).then(|| "nothing is reported".into()));
        self.change_gates(next, |gates| {
            gates.wrongs.loss = gates.wrongs.loss.take().or(why.map(|it| (heir as u8, it)))
        });
        for key in keys {
            let value = self.value(next, heir, key);
            self.change_gates(next, |gates| gates.answered[key] = (value.seen, value.label != Label::None));
            self.age_values(next, key, value.seen);
        }
    }

    /// Returns the latest view that any node knows of the shard of this one.
    pub(crate) fn latest_view<'a>(&'a self, s: &'a Rest, core: &NodeState) -> Option<&'a View> {
        let shard = core.shard_view()?.stamp().shard;
        let views = (0..self.shape.nodes).filter_map(|node| self.core(s, node).shard_view());
        views.filter(|view| view.stamp().shard == shard).max_by_key(|view| view.stamp())
    }

    /// Returns the nodes that have begun in the shard of this one.
    pub(crate) fn mates(&self, node: usize) -> impl Iterator<Item = usize> {
        (0..self.shape.nodes).filter(move |&it| self.scenario.shard_of(it) == self.scenario.shard_of(node))
    }

    /// Takes the actions that explain the step of a node. Returns whether its copy has ended in them.
    fn compare_with_spec(
        &self,
        from: &Rest,
        next: &mut Rest,
        node: usize,
        what: Move,
        has_lost_name: bool,
    ) -> Result<bool, String> {
        let Some((spec, number)) = self.view_spec.as_ref().zip(self.gates(next).proof) else {
            return Ok(false);
        };
        let mut proof = self.gate_store.proofs.get(number).clone();
        let ([before, core], name) =
            ([from, next].map(|s| self.core(s, node)), self.name_of_data(next, node));
        let (data, mut actor) = (self.holdings(next, node), spec.actor(&mut proof, node, name));
        actor.votes([before, core], matches!(self.view_input_of(what), Some(views::Input::Stand(..))))?;
        if from.nodes[node].life.has_ended() {
            actor.restarts()?;
        }
        let is_lost = has_lost_name || actor.has_more_than(data.in_memory, self.stream_spec().writes.into());
        if is_lost {
            actor = spec.actor(&mut proof, node, name + self.shape.nodes as u64);
            actor.begins_copy()?;
        }
        if actor.is_in_shard(core) {
            let request = self.next_request(from);
            if self.keeper(next, node).held.last().is_some_and(|it| it.request == request) {
                actor.handles("execute", core, usize::from(request - 1))?;
            }
            actor.holds(core, &data)?;
            if let Move::Gate { step: GateStep::Answers(request), node: at } = what
                && usize::from(at) == node
            {
                actor.handles("reply", core, usize::from(request - 1))?;
            }
        }
        if proof != *self.gate_store.proofs.get(number) {
            self.change_gates(next, |gates| gates.proof = Some(self.gate_store.proofs.id(proof)));
        }
        Ok(is_lost)
    }

    fn holdings(&self, s: &Rest, node: usize) -> Holdings {
        let (data, writes) = (self.data(s, node), &self.shards(s).writes);
        let requests = |set: Writes| {
            let chosen = writes.iter().enumerate().filter(|(number, _)| set >> number & 1 == 1);
            chosen.fold(0, |all, (_, write)| all | 1 << write.request) >> 1
        };
        let confirmed = self.keeper(s, node).confirmer.confirmation().map_or(0, |it| {
            let later = data.entries_after(it.offset as u64);
            later.map_or(0, |later| later.iter().fold(data.keys, |keys, entry| keys & !entry.writes()))
        });
        let filed = requests(self.kept_with_name(s, node));
        Holdings { in_memory: requests(data.keys), filed, confirmed: requests(confirmed) }
    }

    /// Returns the writes that the copy of a running node keeps for as long as it has its name.
    pub(crate) fn kept_with_name(&self, s: &Rest, node: usize) -> Writes {
        let (core, data) = (self.core(s, node), self.data(s, node));
        let files = data.files.as_ref().filter(|_| self.stream_spec().files == DataFiles::AppendOnly);
        match files {
            _ if data.lineage.is_emptied() => 0,
            None if core.is_volatile() => data.keys,
            Some(files) if !files.is_rewriting && core.has_boot_id() => files.written.keys,
            Some(files) if !files.is_rewriting => files.durable.keys,
            _ => 0,
        }
    }
}
