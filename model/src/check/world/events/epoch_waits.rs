//! Holds a command while its receiver asks other masters for their epochs
//! ([`NodeState::masters_to_ask_before`](crate::NodeState::masters_to_ask_before)).
//!
//! A world waits for less than a node does, so it has all runs of the node. It awaits only the greatest
//! epoch, as that was when the operator came to the command. Any message may bring it. The wait ends
//! as soon as its master may not answer in time, where a node waits for the node timeout.

use crate::check::environment::methods::*;
use crate::check::scenario::{ScriptStep, node_id};
use crate::check::world::World;
use crate::check::world::shell::position_of;
use crate::check::world::state::{AwaitedEpoch, OperatorPhase, Rest};
use crate::config::Config;
use crate::input::Input;
use crate::types::id::Epoch;
use crate::vocabulary::command::{Command, SetSlot};

/// Whether a step of a script can have to wait for epochs.
pub(crate) fn may_ask_epochs(step: &ScriptStep, configs: &[Config]) -> bool {
    let ScriptStep::Command { at, input: Input::Command { command, .. }, .. } = step else { return false };
    configs[*at].rules.new_owners_ask_epochs
        && matches!(command, Command::SetSlot { action: SetSlot::Node(_), .. })
}

impl World {
    /// Begins the wait of each operator that has come to another line since the state `before`, and
    /// ends the waits that are over.
    pub(crate) fn tend_epoch_waits(&self, before: Option<&Rest>, s: &mut Rest) {
        for who in 0..self.shape.operators {
            let place = |s: &Rest| (s.operators[who].phase, s.operators[who].at);
            let is_new = before.is_none_or(|before| place(before) != place(s));
            s.operators[who].awaited = match s.operators[who].awaited {
                _ if is_new => {
                    self.unknown_epochs(s, who).into_iter().max_by_key(|(it, _)| it.epoch).map(|it| it.0)
                }
                Some(awaited) => {
                    let is_unknown = |(now, recorded): &(AwaitedEpoch, Epoch)| {
                        now.of == awaited.of && recorded.0 < awaited.epoch.into()
                    };
                    self.unknown_epochs(s, who).iter().any(is_unknown).then_some(awaited)
                }
                None => None,
            };
        }
    }

    /// Returns the epochs that the receiver of an operator's next command would learn by asking now,
    /// each with the one that it has recorded. Those below its own epoch cannot take a slot from it.
    fn unknown_epochs(&self, s: &Rest, who: usize) -> Vec<(AwaitedEpoch, Epoch)> {
        let operator = &s.operators[who];
        let line = &self.scripts[who].lines[usize::from(operator.at)];
        let Some(ScriptStep::Command { at, input: Input::Command { command, .. }, .. }) = line else {
            return Vec::new();
        };
        if operator.phase != OperatorPhase::Works {
            return Vec::new();
        }
        let core = self.core(s, *at);
        let asked = core.masters_to_ask_before(command, &self.config(s, *at).rules);
        let unknown = |of: u8| {
            let master = usize::from(of);
            if master >= self.shape.nodes || !self.answers_in_time(s, master, *at) {
                return None;
            }
            let epoch = self.core(s, master).myself().config_epoch;
            let recorded = core.peer(&node_id(master))?.config_epoch;
            let awaited = AwaitedEpoch { of, epoch: epoch.0.try_into().ok()? };
            (epoch > recorded && epoch >= core.myself().config_epoch).then_some((awaited, recorded))
        };
        asked.iter().filter_map(position_of).filter_map(unknown).collect()
    }
}
