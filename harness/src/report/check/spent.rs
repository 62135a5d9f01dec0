//! Names violations that only the spent budget `more_elections` causes. A real replica would ask for
//! votes again, so such a violation is no fault of the protocol.

use slotproof_model::check::explore::Report;
use slotproof_model::check::world::World;

use super::Checked;

/// What the complaint about such a violation ends with.
const SPENT: &str = " (only because the budget `more_elections` is spent)";

/// Adds a sentence to the verdict for each property and question whose run ends well with one more
/// election.
pub(super) fn name_violations(checked: &mut Checked, world: &World, report: &Report<World>) {
    let is_due = |name: &str| {
        let found = world.telling_counterexample(report, name);
        found.is_some_and(|found| world.is_due_to_spent_elections(name, found))
    };
    let mut results = Vec::new();
    for property in checked.properties.iter_mut().filter(|property| is_due(&property.name)) {
        results.push(format!("{} is violated", property.name));
        // The complaint about L4 names the budget already.
        if let Some(complaint) = property.complaint.as_mut().filter(|_| property.name != "L4") {
            complaint.push_str(SPENT);
        }
    }
    let questions = checked.questions.iter().filter(|question| is_due(&question.name));
    results.extend(questions.map(|question| format!("`{}` happens", question.name)));
    let others = if report.complete() { ", and so does one in every other such run" } else { "" };
    checked.beyond_bounds.extend(results.into_iter().map(|result| {
        format!(
            "a further election. {result} only because the budget `more_elections` is spent. A replica waits \
             for its next election at the end{others}. With one more the run can end well, so raise the budget"
        )
    }));
}
