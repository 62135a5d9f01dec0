//! Searches for actions of one node that explain its step. It knows nothing of the hand-over.

use std::cell::RefCell;
use std::collections::HashSet;

use crate::check::spec::Map;
use crate::check::spec::finite::{Bits, Finite, Values, applied};
use crate::check::spec::language::{Action, Kind};

/// How many answers a thread remembers.
const MOST_ANSWERS: usize = 1 << 16;

/// A step in the terms of a specification.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) me: usize,
    /// What is given, the state of the node, and the facts that it knows or receives.
    pub(super) before: Bits,
    /// Its new state, and the facts that it remembers or sends.
    pub(super) after: Bits,
    /// The events that actions may use, and those that one action must use.
    pub(super) may: Vec<&'static str>,
    pub(super) must: Vec<&'static str>,
}

#[derive(Clone)]
pub(super) struct Answer {
    /// The state after a shortest explanation, and its actions as bits.
    pub(super) explained: Option<(Bits, u64)>,
    /// False if no state with the invariant has this node with these facts.
    pub(super) is_possible: bool,
}

/// What some actions lead to: a state, the events of `must` that they have used, and those actions.
type Reached = (Bits, u8, u64);

thread_local! {
    /// Many steps are equal in the terms of a specification. The sizes also tell the parts apart.
    static ANSWERS: RefCell<Map<(Vec<u16>, Question), Answer>> = RefCell::default();
}

impl Question {
    pub(super) fn answer(&self, finite: &Finite) -> Answer {
        ANSWERS.with_borrow_mut(|answers| {
            if answers.len() == MOST_ANSWERS {
                answers.clear();
            }
            let answer = answers.entry((finite.sizes.clone(), self.clone())).or_insert_with(|| {
                let explained = self.search(finite).ok().map(|(state, _, actions)| (state, actions));
                let end = explained.as_ref().map_or(&self.before, |(state, _)| state);
                Answer {
                    is_possible: self.is_possible(finite, &self.before) && self.is_possible(finite, end),
                    explained,
                }
            });
            answer.clone()
        })
    }

    /// Returns the end of an explanation, or all that the actions of the node can reach.
    fn search(&self, finite: &Finite) -> Result<Reached, Vec<Reached>> {
        let [own, facts, hidden] =
            [Kind::State, Kind::Fact, Kind::Hidden].map(|kind| self.bits_of(finite, kind));
        let compared = facts.with(&self.after, |a, b| a & b).with(&own, |a, b| a | b);
        let steps: Vec<_> =
            self.steps(finite).into_iter().filter(|(_, action, _)| self.has_event(action)).collect();
        let (mut all, mut seen, mut next) = (vec![(self.before.clone(), 0, 0)], HashSet::new(), 0);
        while let Some((state, events, actions)) = all.get(next).cloned() {
            let differs =
                state.with(&self.after, |a, b| a ^ b).with(&compared, |a, b| a & b) != finite.nothing();
            if !differs && events == (1 << self.must.len()) - 1 {
                return Ok((state, events, actions));
            }
            for (at, action, values) in &steps {
                if action.required.iter().all(|(formula, _)| finite.holds(formula, &state, *values)) {
                    let state = finite.apply(&action.updates, &state, *values).with(&hidden, |a, b| a & !b);
                    let used = self.must.iter().position(|event| Some(*event) == action.event.as_deref());
                    let events = events | used.map_or(0, |at| 1 << at);
                    if seen.insert((state.clone(), events)) {
                        all.push((state, events, actions | 1 << at));
                    }
                }
            }
            next += 1;
        }
        Err(all)
    }

    /// Returns the actions of the node, each with its position and with each choice of its parameters.
    fn steps<'f>(&self, finite: &'f Finite) -> Vec<(usize, &'f Action, Values)> {
        let mut steps = Vec::new();
        for (at, action) in finite.spec.actions.iter().enumerate().filter(|(_, it)| it.is_of_node) {
            let mut values = finite.constants;
            values[action.parameters[0]] = self.me as u16;
            finite
                .each(&action.parameters[1..], &mut values, &mut |values| steps.push((at, action, *values)));
        }
        steps
    }

    fn has_event(&self, action: &Action) -> bool {
        action.event.as_deref().is_none_or(|event| self.may.contains(&event) || self.must.contains(&event))
    }

    /// Returns the bits of a kind of relation. Of the state, they are only those of the node.
    fn bits_of(&self, finite: &Finite, kind: Kind) -> Bits {
        let mut bits = finite.nothing();
        for (at, _) in finite.spec.relations.iter().enumerate().filter(|(_, it)| it.kind == kind) {
            let all = finite.starts[at]..finite.starts[at + 1];
            let share = all.len() / usize::from(finite.sizes[0]);
            let (skipped, taken) =
                if kind == Kind::State { (self.me * share, share) } else { (0, all.len()) };
            all.skip(skipped).take(taken).for_each(|bit| bits.set(bit, true));
        }
        bits
    }

    fn is_possible(&self, finite: &Finite, certain: &Bits) -> bool {
        let exact = self.bits_of(finite, Kind::State).with(&self.bits_of(finite, Kind::Given), |a, b| a | b);
        let possible = certain.with(&exact, |certain, exact| certain | !exact);
        finite
            .spec
            .invariants
            .iter()
            .all(|it| finite.evaluate(&it.formula, (&possible, certain), &mut { finite.constants }))
    }

    /// Says why no actions explain the step. `element` names an element of a sort.
    pub(super) fn complaint(&self, finite: &Finite, element: &dyn Fn(usize, usize) -> String) -> String {
        let (all, me) = (self.search(finite).err().unwrap_or_default(), element(0, self.me));
        let atom = |bit| {
            let (relation, arguments) = finite.meaning(bit);
            let relation = &finite.spec.relations[relation];
            applied(&relation.name, relation.sorts.iter().zip(arguments).map(|(sort, it)| element(*sort, it)))
        };
        let own = self.bits_of(finite, Kind::State);
        let state =
            |bits: &Bits| own.ones().filter(|bit| bits.get(*bit)).map(atom).collect::<Vec<_>>().join(", ");
        let is_missed = |bit: &usize| all.iter().all(|(it, ..)| it.get(*bit) != self.after.get(*bit));
        let missed = self.after.with(&own, |a, b| a | b).ones().find(is_missed);
        let unused = (0..self.must.len()).find(|at| all.iter().all(|(_, events, _)| events >> at & 1 == 0));
        let unused = unused.map(|at| self.must[at]).filter(|_| missed.is_none());
        let news = || {
            self.after
                .ones()
                .filter(|it| !own.get(*it) && !self.before.get(*it))
                .map(atom)
                .collect::<Vec<_>>()
        };
        // Actions explain all of the step but this one change.
        let is_extra = |bit: &usize| {
            let compared = self.after.with(&own, |a, b| a | b);
            let agrees =
                |end: &Bits| compared.ones().all(|it| (end.get(it) == self.after.get(it)) != (it == *bit));
            self.before.get(*bit) != self.after.get(*bit) && all.iter().any(|(end, ..)| agrees(end))
        };
        let extra = own.ones().find(is_extra).filter(|_| self.must.is_empty());
        let mut lines = vec![match (missed, unused, extra) {
            (Some(bit), ..) if own.get(bit) => {
                format!("{me} makes `{}` {}, which no action allows.", atom(bit), self.after.get(bit))
            }
            (Some(bit), ..) => format!("{me} relies on `{}`, which it cannot know.", atom(bit)),
            (.., Some(bit)) => {
                format!(
                    "{me} makes `{}` {}, which does not fit the rest of its step.",
                    atom(bit),
                    self.after.get(bit)
                )
            }
            (_, Some(event), _) => format!("{me} does what no action allows: `{event}`."),
            _ if news().is_empty() && self.must.is_empty() => {
                format!("No actions lead {me} to its new state.")
            }
            _ if news().is_empty() => {
                format!("No actions lead {me} to its new state with the events [{}].", self.must.join(", "))
            }
            _ => format!("{me} relies on [{}], but its saved state does not back that.", news().join(", ")),
        }];
        for (_, action, values) in self.steps(finite) {
            let changes =
                |bit| finite.apply(&action.updates, &self.before, values).get(bit) != self.before.get(bit);
            if missed.is_some_and(changes) || unused.is_some() && unused == action.event.as_deref() {
                let unmet = action
                    .required
                    .iter()
                    .find(|(it, _)| !all.iter().any(|(state, ..)| finite.holds(it, state, values)));
                let event = action
                    .event
                    .as_ref()
                    .filter(|_| !self.has_event(action))
                    .map(|it| format!("the event `{it}`"));
                lines.extend(
                    unmet
                        .map(|(_, text)| text.clone())
                        .or(event)
                        .map(|need| format!("`{}` needs {need}", action.name)),
                );
            }
        }
        lines.dedup();
        lines.push(format!("Its state was [{}], and is [{}].", state(&self.before), state(&self.after)));
        lines.join("\n")
    }
}
