//! The script of a rebalance, which comes from [`crate::recipe`], and the waits between its lines.

use super::operators::Operator;
use super::run::Run;
use super::settings::Settings;
use super::setup::Setup;
use crate::check::random::Random;
use crate::check::scenario::{MoveKind, Refusal, ScriptStep};
use crate::input::{Dice, Input};
use crate::migration::{Export, JobCommand, JobInput};
use crate::recipe::{self, Epochs, SlotMove, Wait};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, SetSlot};

/// How many slots a rebalance opens at once, and how many keys they may have.
const GROUP: (usize, u64) = (64, 10_000);

/// A wait of a recipe. The conditions of worlds can name only a few nodes, and no offsets.
#[derive(Clone, Copy, Debug)]
pub(super) enum Gate {
    /// The connected replicas of this master have its stream.
    Replicated(usize),
    /// The claim of the second node would win against that of the first.
    ClaimWins(usize, usize),
    /// The job between two nodes has ended, and both see the second as the owner of a slot.
    Moved(usize, usize, Slot),
}

impl Operator {
    fn sends(&mut self, at: usize, input: Input, text: String) {
        self.scripts.lines.push(Some(ScriptStep::Command { at, input, text, refusal: Refusal::Stops }));
    }

    fn awaits(&mut self, gate: Gate) {
        self.gates.push((self.scripts.lines.len(), gate));
    }
}

/// Returns the operator of a rebalance, and the slots that it moves. One random master takes from each
/// other master what a new master would take from it.
pub(super) fn rebalance(
    setup: &Setup,
    settings: &Settings,
    is_atomic: bool,
    random: &mut Random,
) -> (Operator, Vec<Slot>) {
    let (owners, members) = (setup.owners(), &setup.members);
    let (to, mut operator, mut moved) = (owners[random.index(owners.len())], Operator::default(), Vec::new());
    let keys_in_slot = settings.keys / u64::from(setup.slots());
    let group = (GROUP.1 / keys_in_slot.max(1)).clamp(1, GROUP.0 as u64) as usize;
    let mut owed = 0;
    for &from in owners.iter().filter(|from| **from != to) {
        let own = &members[from].own().slots;
        owed += own.len();
        let count = (owed.div_ceil(owners.len() + 1) - moved.len()).min(own.len() - 1);
        let slots: Vec<Slot> = own.iter().take(count).collect();
        if is_atomic && !slots.is_empty() {
            add_job(&mut operator, setup, (from, to), &slots);
        }
        for slots in slots.chunks(group).filter(|_| !is_atomic) {
            add_moves(&mut operator, setup, (from, to), slots);
        }
        moved.extend(slots);
    }
    operator.scripts.lines.push(None);
    (operator, moved)
}

fn add_job(operator: &mut Operator, setup: &Setup, (from, to): (usize, usize), slots: &[Slot]) {
    let (mut set, target) = (SlotSet::new(setup.slots()), &setup.members[to]);
    for slot in slots {
        set.insert(*slot);
    }
    let text = format!("MOVE {set:?} ATOMIC, from {} to {}", setup.members[from].name, target.name);
    let (at, start) = match target.config.rules.imports_slots {
        true => (to, JobCommand::Import(set)),
        false => (from, JobCommand::MigrateSlots(vec![Export::new(set, target.id)])),
    };
    operator.awaits(Gate::ClaimWins(from, to));
    operator.sends(at, Input::Job(JobInput::Command { command: start, dice: Dice::Least }), text);
    operator.awaits(Gate::Moved(from, to, slots[0]));
}

/// Adds the recipe of a move for a group of slots. The other masters hear of it on the bus.
fn add_moves(operator: &mut Operator, setup: &Setup, (from, to): (usize, usize), slots: &[Slot]) {
    let (source, target) = (&setup.members[from], &setup.members[to]);
    let position = |id| if id == source.id { from } else { to };
    let bounds = format!("{} {}", slots[0], slots[slots.len() - 1]);
    for step in SlotMove::new(source.id, target.id).steps() {
        match step {
            recipe::Step::Send { at, command, .. } => {
                let action = match command {
                    recipe::Command::Importing(node) => SetSlot::Importing(Ok(node)),
                    recipe::Command::Migrating(node) => SetSlot::Migrating(Ok(node)),
                    recipe::Command::Node(node) => SetSlot::Node(Ok(node)),
                    _ => unreachable!("a move has no other command"),
                };
                let input = Input::Command {
                    command: Command::SetSlot { slots: slots.to_vec(), action },
                    dice: Dice::Least,
                };
                let words = command.text_for_ranges(&bounds, &ToString::to_string);
                operator.sends(position(at), input, words);
            }
            recipe::Step::MoveKeys { .. } | recipe::Step::GatherKeys { .. } => {
                let line = |slot| ScriptStep::Move {
                    from,
                    to,
                    slot,
                    replace: false,
                    kind: MoveKind::Plain,
                    refusal: Refusal::Stops,
                };
                operator.scripts.lines.extend(slots.iter().map(|slot| Some(line((*slot).into()))));
            }
            recipe::Step::Wait(Wait::Replica(master)) => operator.awaits(Gate::Replicated(position(master))),
            recipe::Step::Wait(Wait::Epochs { .. }) => operator.awaits(Gate::ClaimWins(from, to)),
            recipe::Step::Wait(_)
            | recipe::Step::MoveKeysWithJournal { .. }
            | recipe::Step::DeleteOldCopies { .. } => {
                unreachable!("only a guarded move has these steps")
            }
        }
    }
}

impl Run<'_> {
    pub(super) fn has_passed(&mut self, operator: usize, gate: Gate) -> bool {
        match gate {
            Gate::Replicated(at) => {
                let mark = *self.operators[operator].mark.get_or_insert(self.nodes[at].data.offset());
                self.all_have(at, mark)
            }
            Gate::ClaimWins(from, to) => {
                let [source, target] = [from, to].map(|at| self.nodes[at].core.myself().config_epoch.0);
                Epochs::new(source, target, self.nodes[to].core.current_epoch().0).claim_wins()
            }
            Gate::Moved(from, to, slot) => [from, to].iter().all(|at| {
                let (core, target) = (&self.nodes[*at].core, self.nodes[to].core.me());
                core.jobs().is_empty() && core.owner(slot).is_some_and(|owner| owner.id == target)
            }),
        }
    }
}
