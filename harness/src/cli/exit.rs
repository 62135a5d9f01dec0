//! The exit statuses, and what each means for each command. The help and
//! `docs/reference/exit-statuses.md` are written from these tables.

use std::process::ExitCode;

use Exit::{Failure, InDoubt, Interrupted, Mistake, Success};

/// How a command has ended. Scripts compare the numbers, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    Success = 0,
    /// The command has failed, or has found what it looks for.
    Failure = 1,
    /// The command could not begin. The parser of arguments ends with this number too.
    Mistake = 2,
    /// Neither success nor failure is certain.
    InDoubt = 3,
    /// The number that shells report for a program that Ctrl-C has ended.
    Interrupted = 130,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// The statuses with which a command can end, each with its meaning.
pub(super) type Statuses = &'static [(Exit, &'static str)];

const WRONG_ARGUMENTS: (Exit, &str) = (Mistake, "wrong arguments");

pub(super) const DEMO: Statuses = &[
    (Success, "each part has the expected result"),
    (Failure, "a part has another result, or could not run"),
    WRONG_ARGUMENTS,
];

pub(super) const EXPLAIN: Statuses = &[
    (Success, "each word was explained, or found in a text"),
    (Mistake, "wrong arguments, or an unknown word"),
];

pub(super) const AUDIT: Statuses = &[
    (Success, "no finding has the severity of --fail-on or a higher one"),
    (Failure, "such a finding was made"),
    (Mistake, "wrong arguments, a file cannot be read, or the node does not answer"),
];

pub(super) const PLAN: Statuses = &[
    (Success, "safe: clients find every key that they have written"),
    (Failure, "not safe: the answer says which of the risks you can remove"),
    (Mistake, "wrong arguments, the change is not possible, or a node does not answer"),
    (
        InDoubt,
        "nothing was found, but a search was cut off, a node has refused a check, the theorem of the \
         hand-over does not apply, or only saved views were read",
    ),
];

pub(super) const PLAN_FIX: Statuses = &[
    (Success, "the cluster needs no repair, or --yes has repaired it"),
    (Failure, "the cluster needs a repair, and nothing was sent"),
    (Mistake, "wrong arguments, a node does not answer, or the repair could not be planned or finished"),
    (InDoubt, "no repair is left, but data may be missing, or --yes could not make a check"),
];

pub(super) const CLUSTER: Statuses = &[
    (Success, "the command is complete, and no master has lost data during a change"),
    (Failure, "the command was refused, has failed, or has found a problem"),
    WRONG_ARGUMENTS,
    (
        InDoubt,
        "the change is complete, but data may be missing, or a check could not be made: the message says which",
    ),
    (Interrupted, "stopped by Ctrl-C"),
];

pub(super) const CHECK: Statuses = &[
    (Success, "all results are those that the worlds expect"),
    (
        Failure,
        "a result is not, or a search has reached a bound of its world; with --switch: a world may be worse",
    ),
    (Mistake, "wrong arguments, or a mistake in a file; other files are explored anyway"),
    (
        InDoubt,
        "a limit or Ctrl-C ended a search, and nothing unexpected was found until then; with --switch: a \
         world was sampled, cut off or is in doubt",
    ),
    (Interrupted, "stopped at once by a second Ctrl-C"),
];

pub(super) const EXPLORE: Statuses = &[(
    Mistake,
    "wrong arguments, a mistake in the world, or the port is in use; otherwise it runs until Ctrl-C",
)];

pub(super) const SIMULATE: Statuses = &[
    (Success, "no property was violated, except those that the world expects to be"),
    (Failure, "a property was violated"),
    (Mistake, "wrong arguments, a limit was reached, or a cluster does not answer"),
];

pub(super) const PROVE: Statuses = &[
    (Success, "each check that ran has passed"),
    (Failure, "a check has failed"),
    (Mistake, "wrong arguments, the solver cannot run, or a file cannot be written"),
];

pub(super) const REPLAY: Statuses = &[
    (Success, "the model, and the real nodes if they were asked, do what the file says"),
    (Failure, "they do not"),
    (Mistake, "wrong arguments, or a mistake in a file"),
];

pub(super) const CONFORM: Statuses = &[
    (Success, "the nodes did what the model does, and no property was violated"),
    (Failure, "a step differs from the model, or a property was violated"),
    (Mistake, "wrong arguments, or no trace can be opened"),
];

pub(super) const TORTURE: Statuses = &[
    (Success, "no round has found a violation"),
    (Failure, "a round has found one, or could not run"),
    WRONG_ARGUMENTS,
];

pub(super) const TORTURE_COMMANDS: Statuses = &[
    (Success, "no run has failed"),
    (Failure, "a run has failed"),
    (Mistake, "wrong arguments, or a server does not start"),
    (InDoubt, "no run has failed, but one has no result, or no fault has struck"),
];

pub(super) const TORTURE_MOVERS: Statuses = &[
    (Success, "each round has a result, which may be a loss"),
    (Failure, "a round has no result, or a server does not start"),
    WRONG_ARGUMENTS,
];

pub(super) const BENCH: Statuses =
    &[(Success, "all was measured"), (Failure, "a measurement could not be made"), WRONG_ARGUMENTS];

pub(super) const NODE: Statuses = &[
    (
        Success,
        "the server was shut down, or has gone into the background with daemonize yes. Only its log then says whether it has started",
    ),
    (Failure, "a mistake in the configuration, or the server could not start"),
];

pub(super) const COMPLETIONS: Statuses = &[(Success, "the script was printed"), WRONG_ARGUMENTS];

pub(super) const MAN: Statuses =
    &[(Success, "the pages were written"), (Failure, "a page cannot be written"), WRONG_ARGUMENTS];
