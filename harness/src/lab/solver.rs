//! Gives the obligations of the hand-over's proof to an SMT solver.

use std::io;
use std::time::Duration;

use slotproof_model::check::spec::{Obligation, Part};

use super::tools::run;

/// The time for one obligation. z3 needs a few seconds for the hardest one, and the rest is for a
/// loaded machine.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);

/// A program that reads an SMT-LIB file, with the arguments that stand before the name of the file.
#[derive(Clone, Debug)]
pub struct Solver {
    program: String,
    arguments: Vec<String>,
}

impl Solver {
    /// Tries a command such as `z3` on an empty question.
    ///
    /// # Errors
    /// If the program is missing, or does not answer like a solver.
    pub fn new(command: &str) -> io::Result<Self> {
        let mut words = command.split_whitespace().map(String::from);
        let solver = Self { program: words.next().unwrap_or_default(), arguments: words.collect() };
        match solver.ask("(set-logic UF)\n(check-sat)\n")?.as_str() {
            "sat" => Ok(solver),
            _ => Err(io::Error::other(format!("`{command}` does not answer like an SMT solver"))),
        }
    }

    /// Proves a part by induction, and returns the number of obligations.
    ///
    /// # Errors
    /// The first obligation without its expected answer. "unknown" is a failure too.
    pub fn prove(&self, part: &Part) -> Result<usize, String> {
        let all = part.obligations();
        for obligation in &all {
            let action = &obligation.action;
            match (
                self.ask(&obligation.text).map_err(|e| format!("`{action}`: {e}"))?.as_str(),
                obligation.is_satisfiable,
            ) {
                ("sat", true) | ("unsat", false) => {}
                ("unsat", true) => return Err(format!("`{action}` is never possible")),
                ("sat", false) => return Err(format!("`{action}` breaks {}", self.broken_by(obligation))),
                (other, _) => return Err(format!("`{action}` is not proved: the solver says {other:?}")),
            }
        }
        Ok(all.len())
    }

    /// Names a part of the invariant that an action breaks.
    fn broken_by(&self, obligation: &Obligation) -> String {
        let Obligation { text, witnesses, .. } = obligation;
        let question =
            format!("(set-option :produce-models true)\n{text}(get-value ({}))\n", witnesses.join(" "));
        let values = self.ask(&question).unwrap_or_default();
        let broken = witnesses.iter().find(|name| values.contains(&format!("({name} true)")));
        broken
            .and_then(|name| name.split_once('.'))
            .map_or("the invariant".into(), |(_, name)| format!("`{name}`"))
    }

    /// Returns all that the solver prints. So an error beside an answer is no answer.
    fn ask(&self, question: &str) -> io::Result<String> {
        let file = tempfile::Builder::new().suffix(".smt2").tempfile()?;
        std::fs::write(&file, question)?;
        let arguments: Vec<&std::ffi::OsStr> =
            self.arguments.iter().map(AsRef::as_ref).chain([file.path().as_os_str()]).collect();
        Ok(run(&self.program, &arguments, "", ANSWER_TIMEOUT)?.stdout.trim().into())
    }
}
