//! Writes the steps of a repair as lines of a shell script.

use std::collections::BTreeMap;

use slotproof_model::recipe::{Command, Refusal, Step, Trouble, Wait};
use slotproof_model::{NodeId, SlotSet};

use crate::admin::Result;
use crate::admin::client::{Access, Tls};
use crate::admin::manager::Survey;
use crate::admin::manager::shell::{quote, quote_twice};
use crate::admin::observe::route::Route;

/// Runs the `redis-cli` that follows with the password as its standard input. In an argument, all users of
/// the machine could read it.
const WITH_PASSWORD: &str = r#"sh -c 'printf %s "$REDISCLI_AUTH" | "$@"' sh "#;
/// The argument that `redis-cli -X` replaces by its standard input.
const PASSWORD: &str = "PASSWORD-FROM-INPUT";

/// Returns the beginning of a shell command that sends a request to the node at `host:port`.
pub(super) fn redis_cli(address: &str, access: &Access) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let tls: String =
        access.tls.iter().flat_map(Tls::arguments).map(|word| format!(" {}", quote(&word))).collect();
    let user = access.user.as_ref().map_or(String::new(), |user| format!(" --user {}", quote(user)));
    format!("redis-cli -e -h {} -p {}{tls}{user}", quote(host), quote(port))
}

/// The condition of [`Wait::Epochs`]. An empty variable ends the shell.
const CLAIM_WINS: &str =
    r#"[ $((${current:?} >= ${source:?} && (${target:?} != source || target == 0))) = 1 ]"#;

/// The steps of one repair, for a shell.
pub(super) struct ShellScript<'a> {
    survey: &'a Survey,
    steps: Vec<Step>,
    /// The host and the port that MIGRATE names, for each source and target.
    routes: BTreeMap<(NodeId, NodeId), Route>,
}

impl<'a> ShellScript<'a> {
    /// Leaves out the steps whose refusal the tool expects in this state, because a script ends at each error.
    ///
    /// # Errors
    /// When a node does not answer, or a target has no port that its source can use.
    pub(super) fn new(survey: &'a mut Survey, trouble: &Trouble, steps: &[Step]) -> Result<Self> {
        let mut routes = BTreeMap::new();
        for (from, to) in steps.iter().filter_map(Step::keys) {
            let with_tls = survey.peer(&from)?.migrates_with_tls()?;
            routes.insert((from, to), survey.peer(&to)?.route(with_tls)?);
        }
        let is_needed = |step: &Step| match step {
            Step::Send { at, tolerated: Some(Refusal::AlreadyOwner), .. } => !trouble.owners.contains(at),
            Step::Send { at, tolerated: Some(Refusal::NotOwner), .. }
            | Step::Wait(Wait::Epochs { from: at, .. }) => trouble.owners.contains(at),
            _ => true,
        };
        Ok(Self { survey, steps: steps.iter().copied().filter(is_needed).collect(), routes })
    }

    /// Returns the lines for all these slots. They have a shell of their own, which ends at the first error:
    /// a slot that gets its new owner too early loses the keys that have not moved.
    pub(super) fn lines(&self, slots: &SlotSet) -> Vec<String> {
        let lines = match self.routes.is_empty() {
            true => self.steps.iter().flat_map(|step| self.for_all(step, slots)).collect(),
            false => self.slot_by_slot(&self.steps, slots),
        };
        enclosed("(", lines, ")")
    }

    /// Returns the lines of a step of a repair in which no key moves. It has nothing to wait for.
    fn for_all(&self, step: &Step, slots: &SlotSet) -> Vec<String> {
        match step {
            Step::Send { at, command: command @ (Command::Add | Command::Bump), .. } => {
                let bounds = Vec::from_iter(slots.ranges().map(|(first, last)| format!("{first} {last}")));
                let words = command.text_for_ranges(&bounds.join(" "), &NodeId::to_string);
                vec![format!("{} cluster {words} || exit", self.at(at))]
            }
            Step::Send { .. } => self.slot_by_slot(&[*step], slots),
            _ => Vec::new(),
        }
    }

    /// Returns the lines that do these steps for one slot after the other.
    fn slot_by_slot(&self, steps: &[Step], slots: &SlotSet) -> Vec<String> {
        let lines = |slot: &str| Vec::from_iter(steps.iter().flat_map(|step| self.step(step, slot)));
        if let (1, Some(slot)) = (slots.len(), slots.iter().next()) {
            return lines(&slot.to_string());
        }
        let list = Vec::from_iter(
            slots.ranges().map(|(a, b)| if a == b { a.to_string() } else { format!("$(seq {a} {b})") }),
        );
        enclosed(&format!("for slot in {}; do", list.join(" ")), lines("$slot"), "done")
    }

    fn step(&self, step: &Step, slot: &str) -> Vec<String> {
        let read = |name: &str, at: &NodeId, field: &str| {
            format!(r"{name}=$({} cluster info | sed -n 's/^cluster_{field}:\([0-9]*\).*/\1/p')", self.at(at))
        };
        match (step, step.keys()) {
            (_, Some((from, to))) => self.move_keys(from, to, slot),
            (Step::Send { at, command, .. }, _) => {
                vec![format!("{} cluster {} || exit", self.at(at), command.text(slot, &NodeId::to_string))]
            }
            (Step::Wait(Wait::Epochs { from, to }), _) => {
                let epochs = [
                    read("source", from, "my_epoch"),
                    read("target", to, "my_epoch"),
                    read("current", to, "current_epoch"),
                ];
                enclosed("until", epochs.into_iter().chain([CLAIM_WINS.into()]).collect(), "do sleep 1; done")
            }
            // If the cluster stays down, the next MIGRATE ends the script.
            (Step::Wait(Wait::Up(at)), _) => {
                vec![format!(
                    "for try in 1 2 3 4 5; do {} cluster info | grep -q state:ok && break; sleep 1; done",
                    self.at(at)
                )]
            }
            // No world of a repair has replicas, so no verdict rests on the waits for them.
            _ => Vec::new(),
        }
    }

    fn move_keys(&self, from: NodeId, to: NodeId, slot: &str) -> Vec<String> {
        let access = &self.survey.access;
        let login = match (&access.user, &access.password) {
            (_, None) => String::new(),
            (None, Some(_)) => format!(" auth {PASSWORD}"),
            (Some(user), Some(_)) => format!(" auth2 {} {PASSWORD}", quote_twice(user)),
        };
        let at = self.at(&from);
        let migrates = match access.password {
            Some(_) => format!("{WITH_PASSWORD}{at} -X {PASSWORD}"),
            None => at.clone(),
        };
        let (host, port) = self.routes.get(&(from, to)).cloned().unwrap_or_default();
        let target = format!("{} {port}", quote_twice(&host));
        // The names of keys pass the shell in quotes, so they may contain any bytes.
        vec![
            format!(r#"until [ "$({at} cluster countkeysinslot {slot})" = 0 ]; do"#),
            format!("    {at} --no-raw cluster getkeysinslot {slot} 100 | sed -n 's/^ *[0-9]*) //p' |"),
            format!(
                r#"        xargs -d '\n' {migrates} --quoted-input migrate {target} '""' 0 60000{login} keys || exit"#
            ),
            "done".into(),
        ]
    }

    fn at(&self, node: &NodeId) -> String {
        redis_cli(&self.survey.called(node), &self.survey.access)
    }
}

fn enclosed(first: &str, lines: Vec<String>, last: &str) -> Vec<String> {
    let inner = lines.iter().map(|line| format!("    {line}"));
    [first.into()].into_iter().chain(inner).chain([last.into()]).collect()
}

#[cfg(test)]
mod tests {
    use slotproof_model::recipe::Epochs;

    use super::*;

    #[test]
    fn a_script_waits_for_the_epochs_that_the_recipe_waits_for() {
        let holds = |values: String| {
            let script = format!("{values}; {CLAIM_WINS}");
            std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell").status.success()
        };
        for [source, target, current] in (0..27).map(|n| [n / 9, n / 3 % 3, n % 3]) {
            let values = format!("source={source} target={target} current={current}");
            assert_eq!(holds(values), Epochs::new(source, target, current).claim_wins());
        }
        assert!(!holds("source= target=1 current=1".into()));
    }
}
