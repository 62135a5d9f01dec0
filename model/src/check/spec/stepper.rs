//! Takes the actions of a specification one by one, as the caller names them.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::finite::{Bits, Finite};
use super::part::Part;

/// A specification with a fixed number of elements in each sort.
pub(in crate::check) struct Stepper {
    finite: Finite,
    was_taken: Vec<AtomicBool>,
}

impl Stepper {
    pub(in crate::check) fn new(part: &Part, sizes: &[usize]) -> Self {
        let was_taken = part.whole.actions.iter().map(|_| AtomicBool::default()).collect();
        Self { finite: Finite::new(&part.whole, sizes, &[]), was_taken }
    }

    pub(in crate::check) fn nothing(&self) -> Bits {
        self.finite.nothing()
    }

    /// Makes something true that the specification takes as given.
    pub(in crate::check) fn give(&self, state: &mut Bits, relation: &str, arguments: &[usize]) {
        state.set(self.finite.bit(relation, arguments), true);
    }

    pub(in crate::check) fn is(&self, state: &Bits, relation: &str, arguments: &[usize]) -> bool {
        state.get(self.finite.bit(relation, arguments))
    }

    pub(in crate::check) fn initially(&self, given: &Bits) -> Bits {
        self.finite.apply(&self.finite.spec.initially, given, self.finite.constants)
    }

    /// Takes an action with these first arguments, and any others that meet its conditions.
    pub(in crate::check) fn take(
        &self,
        state: &Bits,
        name: &str,
        arguments: &[usize],
    ) -> Result<Bits, String> {
        let (finite, mut values, mut found) = (&self.finite, self.finite.constants, None);
        let at =
            finite.spec.actions.iter().position(|it| it.name == name).ok_or("there is no such action")?;
        let action = &finite.spec.actions[at];
        for (name, value) in action.parameters.iter().zip(arguments) {
            if *value >= finite.sizes[finite.spec.names[*name].sort].into() {
                return Err(format!("`{}` needs more elements than the world has", action.name));
            }
            values[*name] = *value as u16;
        }
        let mut most = 0;
        finite.each(&action.parameters[arguments.len()..], &mut values, &mut |values| {
            if found.is_none() {
                most =
                    most.max(action.conditions().take_while(|it| finite.holds(it, state, *values)).count());
                found = (most == action.conditions().count()).then_some(*values);
            }
        });
        let values = found.ok_or_else(|| match action.required.get(most) {
            Some((_, text)) => format!("`{name}` requires `{text}`"),
            None => format!("an assumption of `{name}` is false"),
        })?;
        self.was_taken[at].store(true, Relaxed);
        Ok(finite.apply(&action.updates, state, values))
    }

    /// Returns the names of the actions that have been taken.
    pub(in crate::check) fn taken_actions(&self) -> Vec<String> {
        let taken = self.finite.spec.actions.iter().zip(&self.was_taken).filter(|(_, it)| it.load(Relaxed));
        taken.map(|(action, _)| action.name.clone()).collect()
    }
}
