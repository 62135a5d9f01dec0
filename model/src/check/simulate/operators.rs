//! Operators: the scripts of a world, and the script of a rebalance, which comes from [`crate::recipe`].
//! An operator reaches each node that runs, and waits for one that does not.

use super::data::Report;
use super::random::Random;
use super::run::{Event, Run, Step};
use super::settings::{MILLI, Micros, Settings, SimulationError};
use super::setup::Setup;
use crate::check::questions::Condition;
use crate::check::scenario::{OperatorSpec, Refusal, Scenario, ScriptStep};
use crate::check::world::node_id;
use crate::effect::Reply;
use crate::input::{Dice, Input};
use crate::migrate::{AfterReply, Transfer};
use crate::migration::{Export, JobCommand, JobInput};
use crate::protocol::command::{Command, Failover, SetSlot};
use crate::recipe::{self, Epochs, SlotMove, Wait};
use crate::route::{RequestKind, Route};
use crate::types::slot::{Slot, SlotSet};

/// How many slots a rebalance opens at once, and how many keys they may have.
const GROUP: (usize, u64) = (64, 10_000);
/// How many keys one MIGRATE of a rebalance sends.
const BATCH_KEYS: u64 = 1_000;
/// The longest time between two looks of an operator that waits.
const LONGEST_POLL: Micros = 50 * MILLI;

#[derive(Clone, Debug)]
pub(super) enum Action {
    Command(usize, Input),
    Job(usize, JobCommand),
    Move {
        from: usize,
        to: usize,
        slot: Slot,
        replace: bool,
    },
    Until(Condition),
    /// Waits until a connected replica of this master has its stream.
    Replicated(usize),
    /// Waits until the claim of the second node would win against that of the first.
    ClaimWins(usize, usize),
    /// Waits until the job between two nodes has ended, and both see the second as the owner of a slot.
    Moved(usize, usize, Slot),
    /// The script is over.
    End,
}

#[derive(Clone, Debug)]
pub(super) struct Line {
    action: Action,
    refusal: Refusal,
    text: String,
}

/// An operator with all its scripts, one behind the other.
#[derive(Clone, Debug, Default)]
pub(super) struct Operator {
    lines: Vec<Line>,
    /// Where it may go on after its death. `None` is the line at which it has died.
    resumes: Vec<Option<usize>>,
    /// Where the scripts of `recover` begin.
    recoveries: Vec<usize>,
    /// The longest time that it thinks before a line.
    thinks: Micros,
    /// Whether the shrinker has taken it out of the plan.
    pub(super) is_absent: bool,
}

impl Operator {
    pub(super) fn of_world(
        scenario: &Scenario,
        spec: &OperatorSpec,
        window: Micros,
    ) -> Result<Self, SimulationError> {
        let mut operator = Self { thinks: 2 * window / (spec.script.len() as u64 + 1), ..Self::default() };
        let mut entries = Vec::new();
        for script in [&spec.script].into_iter().chain(&spec.resume).chain(&spec.recover) {
            entries.push(operator.lines.len());
            for (step, text) in scenario.script(script)?.into_iter().zip(script) {
                let is_job = step.is_job_command();
                let (action, refusal) = match step {
                    ScriptStep::Command { at, text, refusal, .. } if is_job => {
                        (Action::Job(at, scenario.job_command(&text, node_id)?), refusal)
                    }
                    ScriptStep::Command { at, input, refusal, .. } => (Action::Command(at, input), refusal),
                    ScriptStep::Wait(condition) => (Action::Until(condition), Refusal::Stops),
                    ScriptStep::Move { from, to, slot, replace, refusal } => {
                        (Action::Move { from, to, slot: Slot::new(slot), replace }, refusal)
                    }
                };
                operator.lines.push(Line { action, refusal, text: text.clone() });
            }
            operator.add(Action::End, String::new());
        }
        operator.recoveries = entries.split_off(1 + spec.resume.len());
        operator.resumes =
            entries[1..].iter().copied().map(Some).chain(spec.goes_on.then_some(None)).collect();
        Ok(operator)
    }

    fn add(&mut self, action: Action, text: String) {
        self.lines.push(Line { action, refusal: Refusal::Stops, text });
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
    operator.add(Action::End, String::new());
    (operator, moved)
}

fn add_job(operator: &mut Operator, setup: &Setup, (from, to): (usize, usize), slots: &[Slot]) {
    let (mut set, target) = (SlotSet::new(setup.slots()), &setup.members[to]);
    for slot in slots {
        set.insert(*slot);
    }
    let text = format!("{} -> {}: MOVE {set:?} ATOMIC", setup.members[from].name, target.name);
    let start = match target.config.rules.imports_slots {
        true => Action::Job(to, JobCommand::Import(set)),
        false => Action::Job(from, JobCommand::MigrateSlots(vec![Export::new(set, target.id)])),
    };
    operator.add(Action::ClaimWins(from, to), String::new());
    operator.add(start, text);
    operator.add(Action::Moved(from, to, slots[0]), String::new());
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
                operator.add(Action::Command(position(at), input), format!("{at}: {words}"));
            }
            recipe::Step::MoveKeys { .. } | recipe::Step::GatherKeys { .. } => {
                for &slot in slots {
                    operator.add(Action::Move { from, to, slot, replace: false }, String::new());
                }
            }
            recipe::Step::Wait(Wait::Replica(master)) => {
                operator.add(Action::Replicated(position(master)), String::new())
            }
            recipe::Step::Wait(Wait::Epochs { .. }) => {
                operator.add(Action::ClaimWins(from, to), String::new())
            }
            recipe::Step::Wait(_) => unreachable!("a move has no other wait"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Works,
    /// A command was refused.
    Stopped,
    /// It has died, and will return.
    Dead,
    Gone,
    Done,
}

/// How far an operator has come.
pub(super) struct Progress {
    pub(super) phase: Phase,
    line: usize,
    /// The offset that the replicas of a master need before the line goes on.
    mark: Option<u64>,
    /// The source and the target of a MIGRATE whose reply waits, and its key.
    transfer: Option<(usize, usize, usize)>,
    /// When it has last completed a line.
    pub(super) moved_at: Micros,
    /// Whether it waits for something that it can't bring about.
    pub(super) is_waiting: bool,
    random: Random,
}

/// What has become of a line at one look.
enum Turn {
    /// It is done, after this time.
    Done(Micros),
    /// A part of it is done.
    GoesOn(Micros),
    Waits,
    Refused(String),
}

impl Run<'_> {
    pub(super) fn begin_operators(&mut self) {
        for (number, operator) in self.plan.operators.iter().enumerate() {
            let mut random = Random::new(self.plan.seed, (2 << 32) + number as u64);
            let moved_at = self.plan.begin + random.below(operator.thinks);
            let phase = if operator.is_absent { Phase::Gone } else { Phase::Works };
            self.operators.push(Progress {
                phase,
                line: 0,
                mark: None,
                transfer: None,
                moved_at,
                is_waiting: false,
                random,
            });
            self.later(moved_at, Event::Operator(number));
        }
    }

    pub(super) fn operator_dies(&mut self, number: usize, returns: bool) {
        let progress = &mut self.operators[number];
        if progress.phase == Phase::Works {
            progress.phase = if returns { Phase::Dead } else { Phase::Gone };
        }
    }

    pub(super) fn operator_returns(&mut self, number: usize) {
        let progress = &mut self.operators[number];
        if progress.phase == Phase::Dead {
            let entry = progress.random.pick(&self.plan.operators[number].resumes);
            progress.phase = if entry.is_some() { Phase::Works } else { Phase::Gone };
            (progress.line, progress.mark) = (entry.flatten().unwrap_or(progress.line), None);
            self.tell_cause(|_| format!("operator {} returns", number + 1));
        }
    }

    /// Whether a node executes a MIGRATE, which blocks its clients.
    pub(super) fn is_migrating_a_key(&self, at: usize) -> bool {
        self.operators.iter().any(|it| it.transfer.is_some_and(|(from, ..)| from == at))
    }

    pub(super) fn operate(&mut self, number: usize) {
        let operator = &self.plan.operators[number];
        let Progress { phase, line, transfer, .. } = self.operators[number];
        if transfer.is_none() {
            if self.setup.world.is_some() {
                self.build_routes();
            }
            match phase {
                Phase::Gone | Phase::Done => return,
                Phase::Dead => return self.later(LONGEST_POLL, Event::Operator(number)),
                Phase::Works | Phase::Stopped => {}
            }
            let entries = operator.recoveries.iter().copied().filter(|entry| *entry > line);
            let holds =
                |entry: &usize| matches!(&operator.lines[*entry].action, Action::Until(it) if self.is_so(it));
            if let Some(entry) = entries.into_iter().find(holds) {
                let progress = &mut self.operators[number];
                (progress.phase, progress.line, progress.mark) = (Phase::Works, entry, None);
            } else if phase == Phase::Stopped {
                return self.later(LONGEST_POLL, Event::Operator(number));
            }
        }
        let line = &operator.lines[self.operators[number].line];
        let turn = self.take_turn(number, line);
        let (now, round_trip) = (self.now, 2 * self.settings.zone_delay_us);
        let (is_done, time) = match (&turn, line.refusal) {
            (Turn::Done(time), _) => (true, Some(*time)),
            (Turn::GoesOn(time), _) => (false, Some(*time)),
            (Turn::Waits, _) | (Turn::Refused(_), Refusal::Waits) => (false, None),
            (Turn::Refused(why), refusal) => {
                self.tell_cause(|_| format!("operator {}: `{}` is refused: {why}", number + 1, line.text));
                self.operators[number].phase =
                    if refusal == Refusal::Stops { Phase::Stopped } else { Phase::Works };
                (refusal == Refusal::Tolerated, Some(round_trip))
            }
        };
        let progress = &mut self.operators[number];
        progress.is_waiting = time.is_none();
        let mut wait =
            time.unwrap_or((now.saturating_sub(progress.moved_at) / 20).clamp(MILLI / 2, LONGEST_POLL));
        if is_done {
            wait += progress.random.below(operator.thinks);
            (progress.line, progress.mark, progress.moved_at) = (progress.line + 1, None, now + wait);
            self.judge.note_work(now, time.unwrap_or(0));
        }
        self.later(wait, Event::Operator(number));
    }

    fn take_turn(&mut self, number: usize, line: &Line) -> Turn {
        let round_trip = 2 * self.settings.zone_delay_us;
        let is_over = match &line.action {
            Action::Command(at, _) | Action::Job(at, _) if !self.nodes[*at].runs() => false,
            Action::Command(at, input) => return self.command(number, *at, input.clone(), &line.text),
            Action::Job(at, command) => {
                let dice = self.nodes[*at].random.dice();
                return self.order(
                    number,
                    *at,
                    Step::Job(JobInput::Command { command: command.clone(), dice }),
                    &line.text,
                );
            }
            &Action::Move { from, to, slot, replace } => {
                return self.move_keys(number, (from, to), slot, replace);
            }
            Action::Until(condition) => self.is_so(condition),
            &Action::Replicated(at) => {
                let mark = *self.operators[number].mark.get_or_insert(self.nodes[at].data.offset());
                self.all_have(at, mark)
            }
            &Action::ClaimWins(from, to) => {
                let (source, target) = (&self.nodes[from].core, &self.nodes[to].core);
                let [from, to] = [source, target].map(|core| core.myself().config_epoch.0);
                Epochs::new(from, to, target.current_epoch().0).claim_wins()
            }
            &Action::Moved(from, to, slot) => {
                let target = self.nodes[to].core.me();
                let cores = [from, to].map(|at| &self.nodes[at].core);
                cores
                    .iter()
                    .all(|it| it.jobs().is_empty() && it.owner(slot).is_some_and(|owner| owner.id == target))
            }
            Action::End => {
                self.operators[number].phase = Phase::Done;
                self.meter.finished_at = Some(self.now);
                return Turn::GoesOn(0);
            }
        };
        if is_over { Turn::Done(round_trip) } else { Turn::Waits }
    }

    /// Sends a CLUSTER command. The replicas of the node hear of some commands first.
    fn command(&mut self, number: usize, at: usize, mut input: Input, text: &str) -> Turn {
        let is_linked = self.is_linked(at);
        let node = &mut self.nodes[at];
        let (mut told, rules) = (None, node.config.rules);
        if let Input::Command { command, dice } = &mut input {
            *dice = node.random.dice();
            if let Command::Failover(Failover::Agreed { connected }) = command {
                *connected = is_linked;
            }
            told = node.core.own_slots_before(command, &rules).map(|slots| Report::Slots(slots.into()));
        }
        if rules.setslot_is_replicated
            && matches!(input, Input::Command { command: Command::SetSlot { .. }, .. })
        {
            let mut out = crate::Effects::new();
            node.core.clone().step(&node.config, input.clone(), &node.data, &mut out);
            told = (out.reply() == Some(&Reply::Ok) && node.core.is_master())
                .then(|| Report::Command(input.clone()));
        }
        if let Some(told) = told {
            if self.operators[number].mark.is_none() {
                if self.nodes[at].holds_writes() {
                    return Turn::Waits;
                }
                self.propagate(at, told);
            }
            let mark = *self.operators[number].mark.get_or_insert(self.nodes[at].data.offset());
            if !if rules.setslot_is_replicated {
                self.all_have(at, mark)
            } else {
                self.is_confirmed(at, mark)
            } {
                return Turn::Waits;
            }
        }
        self.order(number, at, Step::Bus(input), text)
    }

    fn order(&mut self, number: usize, at: usize, step: Step, text: &str) -> Turn {
        let told = self.chronicle.len();
        self.tell_cause(|_| format!("operator {}: {text}", number + 1));
        if let Some(Reply::Error(why)) = self.step(at, step, None) {
            self.chronicle.truncate(told);
            return Turn::Refused(why.into());
        }
        Turn::Done(2 * self.settings.zone_delay_us + self.nodes[at].busy_until.saturating_sub(self.now))
    }

    /// Moves the next key of a slot that the run follows. The time for all other keys passes at the end.
    fn move_keys(&mut self, number: usize, (from, to): (usize, usize), slot: Slot, replace: bool) -> Turn {
        let round_trip = 2 * self.settings.zone_delay_us;
        if let Some((.., key)) = self.operators[number].transfer {
            return self.end_migrate(number, (from, to), key);
        }
        if !self.nodes[from].runs() || self.nodes[from].holds_writes() {
            return Turn::Waits;
        }
        let Some((&key, &value)) = self.nodes[from].data.keys.iter().find(|(_, value)| value.slot == slot)
        else {
            // Each batch takes GETKEYSINSLOT, MIGRATE, RESTORE, and the wait for a replica if there is one.
            let (keys, trips) = (self.unfollowed_keys(1), 3 + u64::from(!self.is_confirmed(to, u64::MAX)));
            return Turn::Done(
                self.settings.copy_time(keys) + (keys.div_ceil(BATCH_KEYS) * trips).max(1) * round_trip,
            );
        };
        let write = RequestKind { write: true, ..RequestKind::default() };
        let at_source = self.route(from, key, RequestKind { migrate: true, ..write });
        if at_source != Route::Serve {
            return Turn::Refused(self.nodes[from].routes().error_text(at_source, false).unwrap_or_default());
        }
        if !self.nodes[to].runs()
            || self.nodes[to].holds_writes()
            || self.is_cut(from, to)
            || self.is_cut(to, from)
        {
            return Turn::Waits;
        }
        let at_target = self.route(to, key, RequestKind { asking: true, ..write });
        let is_busy = !replace && self.nodes[to].data.keys.contains_key(&key);
        let busy = is_busy.then(|| "BUSYKEY Target key name already exists.".to_owned());
        if let Some(error) = self.nodes[to].routes().error_text(at_target, false).or(busy) {
            self.read_reply(from, key, Err(&error));
            return Turn::Refused(error);
        }
        self.tell_cause(|run| {
            format!("{} sends {} to {} by MIGRATE", run.name(from), run.plan.keys[key].name, run.name(to))
        });
        self.write(to, key, Some(value));
        let progress = &mut self.operators[number];
        (progress.transfer, progress.mark) = (Some((from, to, key)), Some(self.nodes[to].data.offset()));
        Turn::GoesOn(round_trip)
    }

    fn end_migrate(&mut self, number: usize, (from, to): (usize, usize), key: usize) -> Turn {
        let is_broken =
            [from, to].iter().any(|at| self.nodes[*at].life.has_ended() || !self.nodes[*at].core.is_master());
        let mark = self.operators[number].mark.unwrap_or(0);
        let is_over = is_broken || self.nodes[from].runs() && self.is_confirmed(to, mark);
        if !is_over {
            return Turn::Waits;
        }
        self.operators[number].transfer = None;
        if is_broken || self.loses_reply(from, to) {
            return Turn::Refused("IOERR error or timeout reading to target instance".into());
        }
        self.read_reply(from, key, Ok(()));
        let has_left = !self.nodes[from].data.keys.contains_key(&key);
        if has_left { Turn::GoesOn(0) } else { Turn::Done(0) }
    }

    /// Lets the source of a MIGRATE handle the reply of the target.
    fn read_reply(&mut self, from: usize, key: usize, reply: Result<(), &str>) {
        let mut transfer = Transfer::new(1, false, false).with_mutation(self.nodes[from].config.mutation);
        transfer.requests(false);
        if let AfterReply::Delete(_) = transfer.on_reply(reply) {
            self.write(from, key, None);
        }
    }
}
