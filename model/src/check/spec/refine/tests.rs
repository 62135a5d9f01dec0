//! The refinement uses two views of the job. No condition of a node may fall between them.

use crate::check::spec::language::{Action, Spec};
use crate::check::spec::part::{BALLOTS, JOB, NODES};

fn in_view<'a>(view: &'a Spec, action: &Action) -> Option<&'a Action> {
    view.actions.iter().find(|it| it.name == action.name)
}

#[test]
fn only_the_conditions_about_epochs_are_in_no_view() {
    let mut left = Vec::new();
    for action in &JOB.whole.actions {
        let views = [&*BALLOTS.spec, &**NODES].map(|view| in_view(view, action));
        let is_checked =
            |text: &String| views.iter().flatten().flat_map(|it| &it.required).any(|it| it.1 == *text);
        left.extend(action.required.iter().filter(|it| !is_checked(&it.1)).map(|it| it.1.as_str()));
    }
    // `check_epochs` compares these numbers.
    assert_eq!(left, ["all x: knows(n, x) -> not e < x", "some x: told(x) and x < e"]);
}

#[test]
fn an_event_ties_the_two_halves_of_each_action_that_is_in_both_views() {
    let shared = NODES.actions.iter().filter(|action| in_view(&BALLOTS.spec, action).is_some());
    let events: Vec<_> = shared.map(|action| action.event.as_deref()).collect();
    assert_eq!(events, ["offer", "majority_to_stay", "majority_to_move"].map(Some));
}
