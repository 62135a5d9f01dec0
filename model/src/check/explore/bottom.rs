//! Finds the bottom strongly connected components of the fair graph. These are the sets of states
//! that no fair step leaves, in which each state can reach each other one.
//!
//! The graph itself is not stored, because it would take more memory than the states. Only one fair
//! step of each state is stored, which is enough for nearly all states. A state without a fair step
//! is a bottom. A state that reaches a known bottom is not part of another one. The other steps are
//! computed again only where the stored steps form a cycle.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use super::bits::Bits;
use super::table::Mix;

/// This number of stored steps is followed before a search for a cycle begins.
const FEW_STEPS: usize = 16;
/// Another sweep follows if the last one has finished more than one of this number of states.
const WORTH_A_SWEEP: usize = 256;

/// Calls `visit` with the states of each bottom, in no special order. `onward` returns the target
/// of one fair step of a state to another state, or `None` if there is none. `targets` returns the
/// targets of all such steps.
pub(super) fn for_each_bottom(
    states: usize,
    onward: impl Fn(u32) -> Option<u32>,
    mut targets: impl FnMut(u32) -> Vec<u32>,
    mut visit: impl FnMut(&[u32]),
) {
    // The states that belong to a bottom that was found, or reach one.
    let mut finished = Bits::default();
    // Most steps lead to states that were found later, so the states are visited backwards.
    for state in (0..states as u32).rev() {
        match onward(state) {
            None => visit(&[state]),
            Some(target) if finished.contains(target) => {}
            Some(_) => continue,
        }
        finished.insert(state);
    }
    // Further sweeps read the stored steps in their order, which is quick even if they are on the disk.
    let mut sweep = |state: &u32| {
        let is_new = !finished.contains(*state) && onward(*state).is_some_and(|to| finished.contains(to));
        if is_new {
            finished.insert(*state);
        }
        is_new
    };
    let all = 0..states as u32;
    while all.clone().chain(all.clone().rev()).filter(&mut sweep).count() > states / WORTH_A_SWEEP {}
    for root in all {
        // Most of the others reach a finished state by a few stored steps, and need no search.
        let mut ahead = root;
        for _ in 0..FEW_STEPS {
            if finished.contains(ahead) {
                break;
            }
            ahead = onward(ahead).unwrap_or(ahead);
        }
        if finished.contains(ahead) {
            finished.insert(root);
        } else {
            visit_from(root, &mut finished, &onward, &mut targets, &mut visit);
        }
    }
}

/// A visited state to which the search may return.
struct Call {
    state: u32,
    /// The position of the state on the stack.
    at: u32,
    /// The earliest position on the stack that the state is known to reach.
    low: u32,
    follows: Follows,
}

/// The targets of a state that are still to be followed.
enum Follows {
    /// The target of the stored step comes first.
    Onward,
    /// The targets of the other steps come next. They are not computed yet.
    Others,
    These(Vec<u32>),
}

/// Runs Tarjan's algorithm without recursion, from a state with a fair step. It ends at the first
/// complete component, which is a bottom, or at the first state that is finished. Every visited
/// state can reach that place.
fn visit_from(
    root: u32,
    finished: &mut Bits,
    onward: impl Fn(u32) -> Option<u32>,
    mut targets: impl FnMut(u32) -> Vec<u32>,
    mut visit: impl FnMut(&[u32]),
) {
    let mut stack = Vec::new();
    // The position of each state on the stack.
    let mut places: HashMap<u32, u32, BuildHasherDefault<Mix>> = HashMap::default();
    let mut calls: Vec<Call> = Vec::new();
    let mut entered = Some(root);
    loop {
        if let Some(state) = entered.take() {
            let at = stack.len() as u32;
            places.insert(state, at);
            stack.push(state);
            calls.push(Call { state, at, low: at, follows: Follows::Onward });
        }
        let Some(call) = calls.last_mut() else { break };
        let target = match &mut call.follows {
            Follows::Onward => {
                call.follows = Follows::Others;
                onward(call.state)
            }
            Follows::Others => {
                call.follows = Follows::These(targets(call.state));
                continue;
            }
            Follows::These(targets) => targets.pop(),
        };
        match target.map(|target| (target, places.get(&target))) {
            Some((target, _)) if finished.contains(target) => break,
            Some((target, None)) => entered = Some(target),
            Some((_, Some(&at))) => call.low = call.low.min(at),
            None => {
                let (at, low) = (call.at, call.low);
                if low == at {
                    visit(&stack[at as usize..]);
                    break;
                }
                calls.pop();
                if let Some(caller) = calls.last_mut() {
                    caller.low = caller.low.min(low);
                }
            }
        }
    }
    for state in stack {
        finished.insert(state);
    }
}
