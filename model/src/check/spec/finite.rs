//! A specification with a fixed number of elements in each sort. Its state is a row of bits.

use std::sync::Arc;

use super::language::{Formula, MOST_NAMES, Quantifier, Spec, Update};

/// The element for which each variable and constant stands.
pub(super) type Values = [u16; MOST_NAMES];

/// A state of a specification: one bit for each relation and each choice of its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Bits(pub(super) Box<[u64]>);

impl Bits {
    pub(super) fn get(&self, at: usize) -> bool {
        self.0[at / 64] >> (at % 64) & 1 == 1
    }

    pub(super) fn set(&mut self, at: usize, value: bool) {
        self.0[at / 64] = self.0[at / 64] & !(1 << (at % 64)) | u64::from(value) << (at % 64);
    }

    pub(super) fn with(&self, other: &Self, join: impl Fn(u64, u64) -> u64) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(a, b)| join(*a, *b)).collect())
    }

    pub(super) fn ones(&self) -> impl Iterator<Item = usize> {
        let words = (0..self.0.len()).filter(|word| self.0[*word] != 0);
        words.flat_map(|word| word * 64..(word + 1) * 64).filter(|at| self.get(*at))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Finite {
    pub(super) spec: Arc<Spec>,
    pub(super) sizes: Vec<u16>,
    /// The values of the constants.
    pub(super) constants: Values,
    /// The first bit of each relation, and the number of all bits.
    pub(super) starts: Vec<usize>,
}

impl Finite {
    /// A constant that is not listed is the first element of its sort.
    pub(super) fn new(spec: &Arc<Spec>, sizes: &[usize], constants: &[(&str, usize)]) -> Self {
        let mut starts = Vec::with_capacity(spec.relations.len() + 1);
        starts.push(0);
        for (at, relation) in spec.relations.iter().enumerate() {
            starts.push(starts[at] + relation.sorts.iter().map(|sort| sizes[*sort]).product::<usize>());
        }
        let mut values = Values::default();
        for (value, name) in values.iter_mut().zip(&spec.names) {
            *value = constants.iter().find(|(text, _)| *text == name.text).map_or(0, |(_, it)| *it as u16);
        }
        Self {
            spec: spec.clone(),
            sizes: sizes.iter().map(|it| *it as u16).collect(),
            constants: values,
            starts,
        }
    }

    pub(super) fn nothing(&self) -> Bits {
        Bits(vec![0; self.starts[self.spec.relations.len()].div_ceil(64)].into())
    }

    /// Returns the bit of a relation of this specification.
    pub(super) fn bit(&self, name: &str, arguments: &[usize]) -> usize {
        // The first letter saves most calls of `memcmp`.
        let is_meant = |it: &str| it.as_bytes().first() == name.as_bytes().first() && it == name;
        let relation = self.spec.relations.iter().position(|it| is_meant(&it.name)).expect("a relation");
        self.place(relation, arguments.iter().copied())
    }

    fn place(&self, relation: usize, arguments: impl Iterator<Item = usize>) -> usize {
        let sorts = self.spec.relations[relation].sorts.iter();
        self.starts[relation]
            + sorts.zip(arguments).fold(0, |at, (sort, it)| at * usize::from(self.sizes[*sort]) + it)
    }

    /// Returns the relation of a bit, and its arguments.
    pub(super) fn meaning(&self, bit: usize) -> (usize, Vec<usize>) {
        let relation = self.starts.partition_point(|start| *start <= bit) - 1;
        let (mut rest, mut arguments) = (bit - self.starts[relation], Vec::new());
        for size in
            self.spec.relations[relation].sorts.iter().rev().map(|sort| usize::from(self.sizes[*sort]))
        {
            arguments.insert(0, rest % size);
            rest /= size;
        }
        (relation, arguments)
    }

    /// Calls `visit` with each choice of values for these variables.
    pub(super) fn each(&self, names: &[usize], values: &mut Values, visit: &mut dyn FnMut(&mut Values)) {
        let Some((&first, rest)) = names.split_first() else { return visit(values) };
        for value in 0..self.sizes[self.spec.names[first].sort] {
            values[first] = value;
            self.each(rest, values, visit);
        }
    }

    pub(super) fn holds(&self, formula: &Formula, state: &Bits, mut values: Values) -> bool {
        self.evaluate(formula, (state, state), &mut values)
    }

    /// Evaluates a formula. A relation is read from the first state, and below a negation from the second.
    /// So with what is possible and what is certain, false means that the formula cannot hold.
    pub(super) fn evaluate(&self, formula: &Formula, states: (&Bits, &Bits), values: &mut Values) -> bool {
        match formula {
            Formula::Holds(relation, arguments) => {
                states.0.get(self.place(*relation, arguments.iter().map(|it| values[*it].into())))
            }
            Formula::Equal(a, b) => values[*a] == values[*b],
            Formula::Less(a, b) => values[*a] < values[*b],
            Formula::Not(inner) => !self.evaluate(inner, (states.1, states.0), values),
            Formula::And(all) => all.iter().all(|it| self.evaluate(it, states, values)),
            Formula::Or(all) => all.iter().any(|it| self.evaluate(it, states, values)),
            Formula::For(quantifier, name, inner) => {
                let (size, outer) = (self.sizes[self.spec.names[*name].sort], values[*name]);
                let mut results = (0..size).map(|value| {
                    values[*name] = value;
                    self.evaluate(inner, states, values)
                });
                let result = match quantifier {
                    Quantifier::All => results.all(|it| it),
                    Quantifier::Some => results.any(|it| it),
                    Quantifier::Most => results.filter(|it| *it).count() > usize::from(size / 2),
                };
                values[*name] = outer;
                result
            }
        }
    }

    pub(super) fn apply(&self, updates: &[Update], state: &Bits, values: Values) -> Bits {
        self.update(updates, (state, state), values)
    }

    /// Applies updates to the first state. They read both states, like [`Self::evaluate`].
    pub(super) fn update(&self, updates: &[Update], states: (&Bits, &Bits), mut values: Values) -> Bits {
        let mut next = states.0.clone();
        for update in updates {
            self.each(&update.each, &mut values, &mut |values| {
                let at = self.place(update.relation, update.arguments.iter().map(|it| values[*it].into()));
                next.set(at, self.evaluate(&update.value, states, values));
            });
        }
        next
    }
}

/// Returns `name(a, b)`, or only the name.
pub(super) fn applied(name: &str, arguments: impl Iterator<Item = String>) -> String {
    let arguments: Vec<String> = arguments.collect();
    if arguments.is_empty() { name.into() } else { format!("{name}({})", arguments.join(", ")) }
}
