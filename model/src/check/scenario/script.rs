//! Reads the scripts of operators. All lines are checked when the scenario is read, so a typing
//! error does not look like a refusal by a node.

use super::jobs::JOB_COMMANDS;
use super::linearizable::CONFIG;
use super::{Scenario, ScenarioError, address_of, nearest, node_id};
use crate::check::questions::Condition;
use crate::input::{Dice, Input};
use crate::migration::JobInput;
use crate::types::id::NodeId;
use crate::vocabulary::command::{Command, CommandError, SetSlot, SlotList};

/// One step of a script.
///
/// - `B: SETSLOT 0 IMPORTING A` sends a CLUSTER command to a node. Names of nodes stand for their
///   names in the protocol. A refusal stops the operator. With `B?: ...` the operator goes on after
///   a refusal. With `B~: ...` it tries again until the command is accepted.
/// - `A: PUBLISH` makes a client publish a message, which goes to all nodes.
/// - `A: CONFIG SET cluster-linearizable no` turns that directive off at A, and `yes` turns it on.
/// - `A: STOP` ends the process of A as a crash does, and A stays down. `A: START` lets it start again
///   from its files. The operator does not wait for that: add `wait A.up`.
/// - `A: SHUTDOWN` is a STOP that waits for the replicas, and saves the data. `A: START NEW-ADDRESS` is a START
///   after which nothing answers at the address that the peers know.
/// - `wait C.sees(A).epoch >= 4` waits until the condition holds. It is written like a condition of
///   `[[reach]]`.
/// - `settle CONDITION` is a `wait` that also waits until no message is under way.
/// - `A -> B: MOVE 0` and `A -> B: MOVE 0 REPLACE` repeat GETKEYSINSLOT and MIGRATE until A has no
///   key in the slot. With `A -> B~: MOVE 0` the operator tries again after a refusal.
/// - `A -> B: MOVE 0 JOURNAL` keeps each key until the replicas of B have it, and restores it at a successor.
/// - `R -> B: DROP 0` deletes the old copies at R of keys that have moved to B. With
///   FORCE it deletes each copy that it has tracked. It is read as a `Move`, with FORCE in `replace`.
/// - `A: MIGRATESLOTS SLOTSRANGE 0 1 NODE B` and `A: CANCELSLOTMIGRATIONS` start and cancel Valkey's
///   atomic migration. `B: MIGRATION IMPORT 0 1` and `B: MIGRATION CANCEL ALL` do so for Redis's. The
///   operator does not wait for the end of the job.
/// - `A -> B: MOVE 0 1 ATOMIC` moves the slots 0 and 1 with the atomic migration that the rules of
///   the nodes have, and `A -> B: CANCEL` cancels it. Both are refused if the rules have none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ScriptStep {
    /// A CLUSTER command or PUBLISH.
    Command {
        /// The position of the node that gets the command.
        at: usize,
        /// The input that the node receives.
        input: Input,
        /// The command as the script has it.
        text: String,
        /// What the operator does if the node refuses the command.
        refusal: Refusal,
    },
    /// STOP, SHUTDOWN or START of the node at this position.
    Process { at: usize, command: ProcessCommand },
    /// Waits until a condition holds. With `settles`, no message may be under way either.
    Wait { condition: Condition, settles: bool },
    /// Moves the keys of a slot.
    Move {
        /// The position of the source.
        from: usize,
        /// The position of the target.
        to: usize,
        /// The slot whose keys are moved.
        slot: u16,
        /// Whether MIGRATE has the option REPLACE.
        replace: bool,
        kind: MoveKind,
        /// What the operator does if the source or the target refuses.
        refusal: Refusal,
    },
}

/// What a line with two nodes does to the keys of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MoveKind {
    Plain,
    /// The operator keeps each key until the replicas of the target have it.
    Journal,
    /// The operator deletes old copies of keys that have moved.
    Drop,
}

/// What a script does to the process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ProcessCommand {
    Stop,
    Start,
    Shutdown,
    StartAtNewAddress,
}

/// The words of each such command.
const PROCESS_COMMANDS: [(&str, ProcessCommand); 4] = [
    (STOP, ProcessCommand::Stop),
    (SHUTDOWN, ProcessCommand::Shutdown),
    (START, ProcessCommand::Start),
    ("START NEW-ADDRESS", ProcessCommand::StartAtNewAddress),
];

impl ProcessCommand {
    /// Whether it is the other command, or a special form of it.
    pub(crate) fn is(self, other: Self) -> bool {
        self == other
            || matches!((self, other), (Self::Shutdown, Self::Stop) | (Self::StartAtNewAddress, Self::Start))
    }
}

impl ScriptStep {
    /// Whether the step is a `Move` of this kind.
    pub(crate) fn moves(&self, wanted: MoveKind) -> bool {
        matches!(self, Self::Move { kind, .. } if *kind == wanted)
    }

    /// Returns the words that stand before the text of a command.
    pub(crate) fn family(input: &Input) -> &'static str {
        if matches!(input, Input::Publish { .. } | Input::Job(JobInput::View(_))) { "" } else { "CLUSTER " }
    }

    pub(crate) fn settles(&self) -> bool {
        matches!(self, Self::Wait { settles: true, .. })
    }

    /// Whether the step is CLUSTER FORGET.
    pub(super) fn forgets(&self) -> bool {
        matches!(self, Self::Command { input: Input::Command { command: Command::Forget(_), .. }, .. })
    }

    /// Whether the step is CLUSTER REPLICATE with a node.
    pub(super) fn replicates(&self) -> bool {
        matches!(self, Self::Command { input: Input::Command { command: Command::Replicate(Ok(_)), .. }, .. })
    }
}

/// What an operator does if a node refuses a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The operator stops.
    Stops,
    /// The operator goes on with the next step.
    Tolerated,
    /// The operator tries again until the node accepts the command.
    Waits,
}

/// The commands that a script may give, each with its form.
const COMMANDS: [(&str, &str); 20] = [
    ("SETSLOT", SETSLOT),
    (
        "SETSLOTSRANGE",
        "SETSLOTSRANGE FIRST LAST..., and then IMPORTING, MIGRATING, NODE or STABLE as in SETSLOT",
    ),
    ("ADDSLOTS", "ADDSLOTS SLOT..."),
    ("DELSLOTS", "DELSLOTS SLOT..."),
    ("ADDSLOTSRANGE", "ADDSLOTSRANGE FIRST LAST..."),
    ("DELSLOTSRANGE", "DELSLOTSRANGE FIRST LAST..."),
    ("FLUSHSLOTS", "FLUSHSLOTS"),
    ("MEET", "MEET NODE"),
    ("FORGET", "FORGET NODE"),
    ("REPLICATE", "REPLICATE NODE or REPLICATE NO ONE"),
    ("BUMPEPOCH", "BUMPEPOCH"),
    ("SET-CONFIG-EPOCH", "SET-CONFIG-EPOCH EPOCH"),
    ("RESET", "RESET, RESET HARD or RESET SOFT"),
    ("SAVECONFIG", "SAVECONFIG"),
    ("FAILOVER", "FAILOVER [FORCE|TAKEOVER]"),
    (PUBLISH, PUBLISH),
    ("CONFIG", CONFIG),
    (STOP, STOP),
    (SHUTDOWN, SHUTDOWN),
    (START, "START or START NEW-ADDRESS"),
];

const STOP: &str = "STOP";
const SHUTDOWN: &str = "SHUTDOWN";
const START: &str = "START";

/// The command without its arguments: the channel and the text of a message make no difference to
/// the protocol.
const PUBLISH: &str = "PUBLISH";

const SETSLOT: &str =
    "SETSLOT SLOT IMPORTING NODE, SETSLOT SLOT MIGRATING NODE, SETSLOT SLOT NODE NODE or SETSLOT SLOT STABLE";

const MOVE: &str = "`A -> B: MOVE 0` or `A -> B: MOVE 0 REPLACE`";

const ATOMIC: &str = "`A -> B: MOVE 0 ATOMIC` or `A -> B: CANCEL`";

const SETTLE: &str = "settle ";

fn is_journal(word: &str) -> bool {
    word.eq_ignore_ascii_case("JOURNAL")
}

fn is_drop(word: &str) -> bool {
    word.eq_ignore_ascii_case("DROP")
}

impl Scenario {
    /// Reads the lines of a script.
    pub(crate) fn script(&self, lines: &[String]) -> Result<Vec<ScriptStep>, ScenarioError> {
        let located =
            |line: &String, ScenarioError(why)| ScenarioError(format!("script line {line:?}: {why}"));
        lines.iter().map(|line| self.script_step(line).map_err(|e| located(line, e))).collect()
    }

    /// Returns the condition of a line with `wait` or `settle`.
    pub(super) fn awaited<'a>(&self, line: &'a str) -> Option<&'a str> {
        line.trim().strip_prefix("wait ").or_else(|| self.settled(line))
    }

    fn settled<'a>(&self, line: &'a str) -> Option<&'a str> {
        line.trim().strip_prefix(SETTLE).filter(|_| self.position(SETTLE.trim()).is_err())
    }

    /// Whether a script has a line with `settle`.
    pub(crate) fn settles(&self) -> bool {
        self.all_lines().any(|line| self.settled(line).is_some())
    }

    /// Returns the nodes to which some script gives this command, as bits.
    pub(crate) fn nodes_told_to(&self, command: ProcessCommand) -> u8 {
        self.all_steps().fold(0, |bits, step| match step {
            ScriptStep::Process { at, command: given } if given.is(command) => bits | 1 << at,
            _ => bits,
        })
    }

    /// Whether a script lets a node start at a new address.
    pub(crate) fn changes_addresses(&self) -> bool {
        self.nodes_told_to(ProcessCommand::StartAtNewAddress) != 0
    }

    /// Whether a fault or a script may end the process of a node.
    pub(crate) fn ends_nodes(&self) -> bool {
        self.given_faults().any(|kind| kind.row().end.is_some())
            || self.nodes_told_to(ProcessCommand::Stop) != 0
    }

    /// Refuses a START that could never do anything, or that a sample would misjudge.
    pub(super) fn check_starts(&self) -> Result<(), ScenarioError> {
        if self.options.schedules > 0 && self.changes_addresses() {
            let why = "gossip of an old address can keep a schedule busy for ever";
            return Err(ScenarioError(format!("`START NEW-ADDRESS` wants no `schedules`, because {why}")));
        }
        let idle = self.nodes_told_to(ProcessCommand::Start) & !self.nodes_told_to(ProcessCommand::Stop);
        match self.nodes.get(idle.trailing_zeros() as usize).map(|node| &node.name) {
            Some(name) => Err(ScenarioError(format!(
                "`{name}: START` wants a line `{name}: STOP` or `{name}: SHUTDOWN`, which it undoes"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn all_lines(&self) -> impl Iterator<Item = &String> {
        self.operators
            .iter()
            .flat_map(|o| [&o.script].into_iter().chain(&o.resume).chain(&o.recover))
            .flatten()
    }

    fn script_step(&self, line: &str) -> Result<ScriptStep, ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        if let Some(condition) = self.awaited(line) {
            let condition = Condition::read(self, condition.trim())?;
            condition.is_sound_in(self)?;
            return Ok(ScriptStep::Wait { condition, settles: self.settled(line).is_some() });
        }
        let Some((to, what)) = line.split_once(':') else {
            return wrong(format!(
                "it reads `NODE: COMMAND`, as in `B: SETSLOT 0 IMPORTING A`, or {MOVE}, or `wait CONDITION`"
            ));
        };
        let what = match what.trim().split_once(' ') {
            Some((first, command)) if first.eq_ignore_ascii_case("CLUSTER") => command.trim_start(),
            _ => what.trim(),
        };
        let words: Vec<&str> = what.split_whitespace().collect();
        let to = to.trim();
        let (name, refusal) = match (to.strip_suffix('?'), to.strip_suffix('~')) {
            (Some(name), _) => (name, Refusal::Tolerated),
            (_, Some(name)) => (name, Refusal::Waits),
            _ => (to, Refusal::Stops),
        };
        if let Some((from, to)) = name.split_once("->") {
            return self.move_step(from.trim(), to.trim(), refusal, &words);
        }
        if name.eq_ignore_ascii_case("wait") && self.position(name).is_err() {
            return wrong("it reads `wait CONDITION`, without a colon".into());
        }
        let at = self.position(name)?;
        let Some(word) = words.first().map(|w| w.to_ascii_uppercase()) else {
            return wrong(format!("there is no command behind {to:?}"));
        };
        if ["MOVE", "MIGRATE"].contains(&word.as_str()) {
            return wrong(format!("keys move from one node to another: it reads {MOVE}"));
        }
        if ["GET", "SET", "DEL"].contains(&word.as_str()) {
            return wrong(format!(
                "there is no command {word:?}: clients write and delete keys, so add `clients = 1`"
            ));
        }
        if word == "RESTART" {
            return wrong(format!(
                "there is no command {word:?}: write `{name}: STOP`, and then `{name}: START`"
            ));
        }
        if JOB_COMMANDS.iter().any(|(name, _)| *name == word) {
            return self.job_step(at, what, refusal);
        }
        let Some((_, form)) = COMMANDS.iter().find(|(name, _)| *name == word) else {
            let names: Vec<&str> = COMMANDS.iter().chain(&JOB_COMMANDS).map(|(name, _)| *name).collect();
            return wrong(format!(
                "there is no command {word:?}{}; there are {}",
                nearest(&word, names.iter().copied()),
                names.join(", ")
            ));
        };
        if [STOP, SHUTDOWN, START].contains(&word.as_str()) {
            let text = words.join(" ").to_ascii_uppercase();
            let Some(&(_, command)) = PROCESS_COMMANDS.iter().find(|(words, _)| *words == text) else {
                let end = if word == START { "" } else { ", without arguments" };
                return wrong(format!("it reads {form}{end}"));
            };
            return Ok(ScriptStep::Process { at, command });
        }
        if word == "CONFIG" {
            return self.setting_step(at, &words, refusal);
        }
        let text = what.to_string();
        if word == PUBLISH {
            if words.len() > 1 {
                return wrong(format!("it reads {form}, without a channel"));
            }
            let input = Input::Publish { sharded: false, channel: [].into(), message: [].into() };
            return Ok(ScriptStep::Command { at, input, text, refusal });
        }
        if words.join(" ").eq_ignore_ascii_case("REPLICATE NO ONE") {
            let input = Input::Command { command: Command::ReplicateNoOne, dice: Dice::Least };
            return Ok(ScriptStep::Command { at, input, text, refusal });
        }
        let args = self.arguments(&word, &words)?;
        let args: Vec<&[u8]> = args.iter().map(String::as_bytes).collect();
        let command = Command::parse(&args).map_err(|e| match e {
            CommandError::Text(text) => ScenarioError(format!("{text}; it reads {form}")),
            CommandError::Unknown | CommandError::Arity(_) => ScenarioError(format!("it reads {form}")),
        })?;
        self.well_formed(at, &command)?;
        let input = Input::Command { command, dice: Dice::Least };
        Ok(ScriptStep::Command { at, input, text, refusal })
    }

    fn move_step(
        &self,
        from: &str,
        to: &str,
        refusal: Refusal,
        words: &[&str],
    ) -> Result<ScriptStep, ScenarioError> {
        if from.ends_with(['~', '?']) {
            return Err(ScenarioError("`~` and `?` stand before the colon, as in `A -> B~: MOVE 0`".into()));
        }
        let (from, to) = (self.position(from)?, self.position(to)?);
        if let Some(step) = self.portable_job_step((from, to), words, refusal) {
            return step;
        }
        let (words, kind) = match words.split_last() {
            Some((last, _)) if is_journal(last) && self.streams.is_some() => {
                return Err(ScenarioError("JOURNAL is for worlds without [streams]".into()));
            }
            Some((last, words @ [first, ..])) if is_journal(last) && !is_drop(first) => {
                (words, MoveKind::Journal)
            }
            _ if words.first().is_some_and(|word| is_drop(word)) => (words, MoveKind::Drop),
            _ => (words, MoveKind::Plain),
        };
        let (slot, replace) = match words {
            [word, rest @ ..] if is_drop(word) => match rest {
                _ if self.streams.is_some() => {
                    return Err(ScenarioError("DROP is for worlds without [streams]".into()));
                }
                [slot] => (slot, false),
                [slot, last] if last.eq_ignore_ascii_case("FORCE") => (slot, true),
                _ => return Err(ScenarioError("it reads `R -> B: DROP 0` or `R -> B: DROP 0 FORCE`".into())),
            },
            [word, slot] if word.eq_ignore_ascii_case("MOVE") => (slot, false),
            [word, slot, last]
                if word.eq_ignore_ascii_case("MOVE") && last.eq_ignore_ascii_case("REPLACE") =>
            {
                (slot, true)
            }
            _ => return Err(ScenarioError(format!("it reads {MOVE}; an atomic migration reads {ATOMIC}"))),
        };
        let slot =
            slot.parse().map_err(|_| ScenarioError(format!("{slot:?} is no slot; it reads {MOVE}")))?;
        self.slot(slot)?;
        if from == to {
            return Err(ScenarioError("it moves keys from a node to itself".into()));
        }
        Ok(ScriptStep::Move { from, to, slot, replace, kind, refusal })
    }

    /// Returns the words of a command as a node reads them. Names of nodes are replaced by their
    /// names in the protocol, or by their addresses.
    fn arguments(&self, command: &str, words: &[&str]) -> Result<Vec<String>, ScenarioError> {
        let mut args = Vec::new();
        for (n, word) in words.iter().enumerate() {
            let names_node = match command {
                "SETSLOT" => n == 3,
                "SETSLOTSRANGE" => n + 1 == words.len() && !word.eq_ignore_ascii_case("STABLE"),
                "MEET" | "FORGET" | "REPLICATE" => n == 1,
                _ => false,
            };
            if !names_node {
                args.push((*word).to_string());
            } else if command == "MEET" {
                let (ip, port) = address_of(self.position(word)?);
                args.extend([ip, port.to_string()]);
            } else {
                args.push(self.id_of(word)?.to_string());
            }
        }
        Ok(args)
    }

    /// Returns the name that a node of this world has in the protocol.
    pub(super) fn id_of(&self, name: &str) -> Result<NodeId, ScenarioError> {
        self.position(name).map(node_id)
    }

    /// Refuses a command whose arguments are wrong. [`Command::parse`] accepts some of these,
    /// because a node refuses them only when it executes the command, or not at all. `at` is the
    /// position of the node that gets the command.
    fn well_formed(&self, at: usize, command: &Command) -> Result<(), ScenarioError> {
        let named = |node: &Result<NodeId, Box<str>>| {
            node.as_ref().map(drop).map_err(|name| ScenarioError(format!("no node {name:?}")))
        };
        match command {
            Command::BadSetSlot(_) => Err(ScenarioError(format!("it reads {SETSLOT}"))),
            Command::SetSlot { slots, action } => {
                slots.iter().try_for_each(|slot| self.slot((*slot).into()))?;
                let is_itself =
                    |node: &Result<NodeId, Box<str>>| node.as_ref().is_ok_and(|id| *id == node_id(at));
                match action {
                    SetSlot::Migrating(node) | SetSlot::Importing(node) if is_itself(node) => {
                        let why = "it names the node itself: IMPORTING is followed by the source, and MIGRATING by the target";
                        Err(ScenarioError(why.into()))
                    }
                    SetSlot::Migrating(node) | SetSlot::Importing(node) | SetSlot::Node(node) => named(node),
                    SetSlot::Stable => Ok(()),
                }
            }
            Command::Forget(node) | Command::Replicate(node) => named(node),
            Command::AddSlots(SlotList { slots, then }) | Command::DelSlots(SlotList { slots, then }) => {
                match then {
                    Some(why) => Err(ScenarioError(why.to_string())),
                    None => slots.iter().try_for_each(|slot| self.slot((*slot).into())),
                }
            }
            _ => Ok(()),
        }
    }
}
