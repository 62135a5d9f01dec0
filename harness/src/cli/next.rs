//! The command that an operator runs after a plan or a refusal. It repeats the options of this run, without a
//! password.

use std::sync::LazyLock;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory};
use slotproof::admin::manager::{WayOn, quote};
use slotproof::admin::planner::{Harm, Report, Tool};

use super::entry;

/// The options that are never repeated. With `--no-plan` slots may move in another way than the planned one.
const LEFT_OUT: [&str; 6] = ["password", "no_plan", "simulate", "file", "server", "worlds"];

/// The name of the planned change, and its options as they were typed.
static GIVEN: LazyLock<Option<(String, ArgMatches)>> = LazyLock::new(|| {
    let mut all = crate::Cli::command().try_get_matches_from(entry::arguments().ok()?).ok()?;
    all.remove_subcommand()?.1.remove_subcommand()
});

/// Whether the option with this name of a field is on the command line, and not just a default.
pub(super) fn is_given(id: &str) -> bool {
    GIVEN.as_ref().is_some_and(|(_, given)| {
        given.ids().any(|it| it == id) && given.value_source(id) == Some(ValueSource::CommandLine)
    })
}

/// A plan that was made.
pub(super) struct Planned<'a> {
    pub(super) report: &'a Report,
    /// The arguments of the planned command that are not among the given options.
    pub(super) words: Vec<String>,
    pub(super) by: Tool,
    pub(super) time: Duration,
}

impl Planned<'_> {
    /// Returns the last line of the answer.
    pub(super) fn next(&self) -> String {
        let (report, answer) = (self.report, &self.report.answer);
        let longer = longer(self.time);
        let (when, tool, more): (_, _, &[&str]) = match (answer.safe, report.is_complete()) {
            _ if !report.cannot_tell.is_empty() => (", on the live cluster", "plan", &[]),
            (true, true) if self.by != Tool::Slotproof => {
                return format!("Next: make the change with {}.", answer.by);
            }
            // The command tries a crash, and could refuse because of it.
            (true, true) if answer.faults.crashes == 0 => {
                (", if you accept what a crash can do", "cluster", &["--accept-crashes"])
            }
            (true, true) => ("", "cluster", &[]),
            (true, false) if report.needs_more_time() => ("", "plan", &["--max-time", &longer]),
            // The command would refuse because of that search.
            _ if report.needs_more_time()
                && answer.trials.iter().any(|it| it.fault.is_empty() && !it.complete) =>
            {
                ("", "plan", &["--max-time", &longer])
            }
            (true, false) => (", for all that is not known", "plan", &["--verbose"]),
            (false, _)
                if report.unchecked.is_empty()
                    && answer.without_faults < Harm::Unreachable
                    && self.by == Tool::Slotproof =>
            {
                let when = match report.risks.removable.is_empty() {
                    true => ", if you accept the risks",
                    false => ", after the commands of part 1, if you accept the other risks",
                };
                (when, "cluster", if report.needs_accept_crashes { &["--accept-crashes"] } else { &[] })
            }
            (false, _) => (", for the steps to each loss", "plan", &["--verbose"]),
        };
        line(when, tool, &self.words, more)
    }
}

/// Returns the last line of a refused change with these arguments, whose plan had this time.
pub(super) fn after_refusal(way: WayOn, words: &[String], time: Duration) -> String {
    // A plan cannot repeat the answers to the questions of a reshard.
    let has_asked = GIVEN.as_ref().is_some_and(|(change, _)| change == "reshard")
        && !is_given("ranges")
        && !["from", "to", "slots"].into_iter().all(is_given);
    match way {
        WayOn::MoreTime => line("", "cluster", words, &["--plan-time", &longer(time)]),
        WayOn::AcceptCrashes => line(", if you accept the risks", "cluster", words, &["--accept-crashes"]),
        WayOn::ReadPlan => {
            line(", for the whole plan", if has_asked { "cluster" } else { "plan" }, words, &["--verbose"])
        }
        _ => line(", when the cause is removed", "cluster", words, &[]),
    }
}

fn longer(time: Duration) -> String {
    format!("{}s", time.as_secs().saturating_mul(5).max(60))
}

/// Returns a [`command`] under its heading.
pub(super) fn line(when: &str, tool: &str, words: &[String], more: &[&str]) -> String {
    format!("Next{when}:\n  {}", command(tool, words, more).unwrap_or_default())
}

/// Returns the change as a subcommand of `tool`, with these arguments and each given option that it takes.
/// `more` is a further option with its value.
fn command(tool: &str, words: &[String], more: &[&str]) -> Option<String> {
    let (all, (change, given)) = (crate::Cli::command(), GIVEN.as_ref()?);
    let parent = all.find_subcommand(tool)?;
    let own = Vec::from_iter(parent.find_subcommand(change)?.get_arguments());
    let inherited = parent.get_arguments().filter(|it| own.iter().all(|own| own.get_id() != it.get_id()));
    let mut words = [["slotproof", tool, change].map(String::from).to_vec(), words.to_vec()].concat();
    for option in own.iter().copied().chain(inherited) {
        let Some(name) = option.get_long().map(|name| format!("--{name}")) else { continue };
        let id = option.get_id().as_str();
        if more.first() == Some(&name.as_str()) {
            words.extend(more.iter().map(ToString::to_string));
        } else if is_given(id) && !LEFT_OUT.contains(&id) {
            words.push(name);
            let values = given.get_raw(id).filter(|_| option.get_action().takes_values());
            let values =
                Vec::from_iter(values.into_iter().flatten().map(|it| it.to_string_lossy().into_owned()));
            match option.get_value_delimiter() {
                Some(delimiter) => words.push(values.join(&delimiter.to_string())),
                None => words.extend(values),
            }
        }
    }
    Some(Vec::from_iter(words.iter().map(|word| quote(word))).join(" "))
}
