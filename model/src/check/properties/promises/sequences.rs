//! A part of S43: probes of several inputs. The first ones lead a node into a state that only a lying peer, a
//! mistyped command or a change of the rules can make. The last step is judged.

use super::observed::{master, others};
use super::probes::{Sender, heartbeat};
use super::{Kept, Observed, commands, need, roles, setslot};
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::input::{Dice, Input};
use crate::message::{Body, Heartbeat};
use crate::protocol::extensions::Extensions;
use crate::state::{NodeState, Peer};
use crate::types::id::{Epoch, NodeId};
use crate::types::shard_id::ShardId;
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SetSlot, SlotList};

/// Says what a node would do wrong, and after which inputs. No node of the world has the name `stranger`.
pub(crate) fn first_failure(state: &NodeState, config: &Config, stranger: NodeId) -> Option<String> {
    if !state.jobs().is_empty() || !state.handovers().is_empty() {
        return None;
    }
    let owner = others(state).find(|p| p.is_voting() && !p.no_address())?;
    let trial = Trial { state, config, owner, slot: owner.slots.iter().next()? };
    let results = [
        (trial.epoch_from_the_future(), "an UPDATE with an epoch above the current one"),
        (trial.import_from_itself(), "an import from itself"),
        (trial.slot_of_a_replica(), "ADDSLOTS under other rules"),
        (trial.changing_shard_id(stranger), "a change of a master's shard id"),
    ];
    results.into_iter().find_map(|(result, first)| Some(format!("{} after {first}", result.err()?)))
}

/// A node, and another master with one of its slots.
struct Trial<'a> {
    state: &'a NodeState,
    config: &'a Config,
    owner: &'a Peer,
    slot: Slot,
}

fn command(command: Command) -> Input {
    Input::Command { command, dice: Dice::Least }
}

fn after(state: &NodeState, config: &Config, input: Input) -> (NodeState, Effects) {
    let (mut new, mut effects) = (state.clone(), Effects::new());
    new.scratch.is_from_master = false;
    new.step(config, input, &NoKeys, &mut effects);
    (new, effects)
}

impl Trial<'_> {
    fn judge(&self, old: &NodeState, input: &Input, clause: fn(&Observed<'_>) -> Kept) -> Kept {
        let (new, effects) = after(old, self.config, input.clone());
        clause(&Observed {
            config: self.config,
            old,
            input,
            new: &new,
            effects: &effects.0,
            keys: &NoKeys,
            is_unsaved: false,
            votes_leave_early: false,
            is_from_master: false,
        })
    }

    fn set_slot(&self, action: SetSlot) -> Input {
        command(Command::SetSlot { slots: vec![self.slot], action })
    }

    fn epoch_from_the_future(&self) -> Kept {
        let config_epoch = Epoch(self.state.current_epoch().0.saturating_add(2));
        let update = Body::Update { node: self.owner.id, config_epoch, slots: self.owner.slots.clone() };
        let (mut told, _) =
            after(self.state, self.config, Sender::new(self.state, self.owner).sends(update, |_| {}));
        let Some(master) = master(self.state) else {
            return self.judge(&told, &self.set_slot(SetSlot::Node(Ok(told.me()))), setslot::results);
        };
        // The replica may have been reset since it had another master.
        told.has_left_master = self.config.rules.reset_nodes_rejoin;
        let ping = Sender::new(&told, master).sends(heartbeat(Heartbeat::Ping, Vec::new()), |_| {});
        self.judge(&told, &ping, roles::promotion)
    }

    fn import_from_itself(&self) -> Kept {
        let (open, _) =
            after(self.state, self.config, self.set_slot(SetSlot::Importing(Ok(self.state.me()))));
        self.judge(&open, &command(Command::Reset { hard: false }), commands::results)
    }

    fn slot_of_a_replica(&self) -> Kept {
        if !self.config.rules.replicas_refuse_slots || master(self.state).is_none() {
            return Ok(());
        }
        let mut lenient = self.config.clone();
        lenient.rules.replicas_refuse_slots = false;
        let list = SlotList { slots: vec![self.slot], then: None };
        let (freed, _) = after(self.state, &lenient, command(Command::DelSlots(list.clone())));
        let (taken, _) = after(&freed, &lenient, command(Command::AddSlots(list)));
        let (started, _) = after(&taken, self.config, Input::Start);
        need(started.is_master() || started.myself().slot_count == 0, "starts as a replica with a slot")
    }

    fn changing_shard_id(&self, stranger: NodeId) -> Kept {
        if !self.config.rules.shard_ids {
            return Ok(());
        }
        let announces = |shard| {
            let entries =
                Extensions { shard: Some(shard), forgotten: Default::default() }.entries().collect();
            Sender::new(self.state, self.owner).sends(heartbeat(Heartbeat::Ping, entries), |_| {})
        };
        let (mut told, _) = after(self.state, self.config, announces(ShardId::first(stranger, stranger)));
        self.judge(&told, &announces(ShardId::first(self.owner.id, told.me())), roles::shard_ids)?;
        // This is what a start does with the ids in nodes.conf.
        told.give_replicas_their_masters_shard();
        let mut replicas = told.peers().iter().filter(|p| p.master == Some(self.owner.id));
        need(
            replicas.all(|p| roles::share_shard(&told, p.id, self.owner.id)),
            "starts with a replica outside the shard of its master",
        )
    }
}
