//! Writes a specification in the language of Ivy, which derives and checks the obligations itself.
//!
//! Ivy has one name space and many reserved words, and its variables are capitals. So all other
//! names get prefixes.

use std::collections::BTreeSet;

use super::finite::applied;
use super::language::{Action, Formula, Kind, Quantifier, Relation, Spec, Update};
use crate::compact::Gather;

/// The prefix of a relation that holds a new value while later updates still read the old one.
const NEXT: &str = "next_";

/// Writes the formulas of one action, or those outside all actions.
#[derive(Clone, Copy)]
struct Scope<'a> {
    spec: &'a Spec,
    parameters: &'a [usize],
}

impl Spec {
    pub(super) fn ivy(&self, name: &str) -> String {
        let scope = Scope { spec: self, parameters: &[] };
        let mut head = vec![
            "#lang ivy1.7".to_owned(),
            format!(
                "# `slotproof prove --write` has generated this file from {name}.spec, which has the comments."
            ),
            format!("# Check it with `ivy_check {name}.ivy`."),
        ];
        head.extend(self.assumptions.iter().map(|words| format!("# Assumed: {words}.")));
        let mut blocks = vec![head.join("\n"), scope.sorts(), scope.symbols(), scope.start()];
        blocks.extend(
            self.actions.iter().map(|it| Scope { spec: self, parameters: &it.parameters }.action(it)),
        );
        for invariant in &self.invariants {
            let formula = scope.formula(&invariant.formula);
            blocks.push(match &invariant.words {
                Some(words) => {
                    format!("# Theorem: {words}.\ninvariant [theorem_{}] {formula}", invariant.name)
                }
                None => format!("invariant [lemma_{}] {formula}", invariant.name),
            });
        }
        blocks.join("\n\n") + "\n"
    }
}

impl Scope<'_> {
    fn sorts(self) -> String {
        let mut lines = Vec::new();
        for (at, sort) in self.spec.sorts.iter().enumerate() {
            let name = self.sort(at);
            lines.push(format!("type {name}"));
            if sort.is_ordered {
                let less = self.less(at);
                lines.extend([
                    format!("relation {less}(X:{name}, Y:{name})"),
                    format!("axiom ~{less}(X, X)"),
                    format!("axiom ({less}(X, Y) & {less}(Y, Z)) -> {less}(X, Z)"),
                    format!("axiom {less}(X, Y) | X = Y | {less}(Y, X)"),
                ]);
            }
            if at == 0 {
                lines.extend([
                    "type majority".into(),
                    format!("relation is_in(X:{name}, Q:majority)"),
                    "axiom forall P, Q. exists X. is_in(X, P) & is_in(X, Q)".into(),
                ]);
            }
        }
        lines.join("\n")
    }

    fn symbols(self) -> String {
        let spec = self.spec;
        let constants = (0..spec.names.len()).filter(|name| spec.names[*name].is_constant);
        let mut lines: Vec<String> =
            constants.map(|name| format!("individual {}", self.typed(name))).collect();
        lines.extend(spec.relations.iter().map(|it| format!("relation {}", self.signature(it))));
        let steps = spec.actions.iter().map(|action| &action.updates).chain([&spec.initially]);
        let buffered: BTreeSet<usize> = steps.flat_map(|updates| read_later(updates)).into_set();
        lines.extend(
            buffered.iter().map(|at| format!("relation {NEXT}{}", self.signature(&spec.relations[*at]))),
        );
        lines.extend(spec.axioms.iter().map(|it| format!("axiom {}", self.formula(it))));
        lines.join("\n")
    }

    fn start(self) -> String {
        let changing = self.spec.relations.iter().filter(|it| it.kind != Kind::Given);
        let cleared = changing.map(|it| format!("{} := false", self.signature(it)));
        block("after init", cleared.chain(self.assignments(&self.spec.initially)))
    }

    fn action(self, action: &Action) -> String {
        let head = applied(&action.name, action.parameters.iter().map(|name| self.typed(*name)));
        let required = action.required.iter().map(|(it, _)| format!("require {}", self.formula(it)));
        let assumed = action.assumed.iter().map(|it| format!("assume {}", self.formula(it)));
        block(
            &format!("export action do_{head} ="),
            required.chain(assumed).chain(self.assignments(&action.updates)),
        )
    }

    /// Ivy assigns in order, but each update must read the state before the step.
    fn assignments(self, updates: &[Update]) -> Vec<String> {
        let buffered = read_later(updates);
        let mut first = Vec::new();
        let mut last = Vec::new();
        for update in updates {
            let place = self.atom(update.relation, &update.arguments);
            let value = self.formula(&update.value);
            if buffered.contains(&update.relation) {
                first.push(format!("{NEXT}{place} := {value}"));
                last.push(format!("{place} := {NEXT}{place}"));
            } else {
                first.push(format!("{place} := {value}"));
            }
        }
        [first, last].concat()
    }

    fn formula(self, formula: &Formula) -> String {
        let joined = |all: &[Formula], sign| {
            format!("({})", all.iter().map(|it| self.formula(it)).collect::<Vec<_>>().join(sign))
        };
        match formula {
            Formula::Holds(relation, arguments) => self.atom(*relation, arguments),
            Formula::Equal(a, b) => format!("({} = {})", self.name(*a), self.name(*b)),
            Formula::Less(a, b) => {
                format!("{}({}, {})", self.less(self.spec.names[*a].sort), self.name(*a), self.name(*b))
            }
            Formula::Not(inner) => format!("~{}", self.formula(inner)),
            Formula::And(all) if all.is_empty() => "true".into(),
            Formula::And(all) => joined(all, " & "),
            Formula::Or(all) => match all.as_slice() {
                [] => "false".into(),
                [Formula::Not(premise), then] => {
                    format!("({} -> {})", self.formula(premise), self.formula(then))
                }
                _ => joined(all, " | "),
            },
            Formula::For(quantifier, name, inner) => self.quantified(*quantifier, *name, inner),
        }
    }

    fn quantified(self, quantifier: Quantifier, name: usize, inner: &Formula) -> String {
        // The variable hides a parameter with its name.
        let parameters: Vec<usize> = self.parameters.iter().copied().filter(|it| *it != name).collect();
        let scope = Scope { spec: self.spec, parameters: &parameters };
        let variable = scope.typed(name);
        let inner = scope.formula(inner);
        match quantifier {
            Quantifier::All => format!("(forall {variable}. {inner})"),
            Quantifier::Some => format!("(exists {variable}. {inner})"),
            Quantifier::Most => {
                format!(
                    "(exists Most:majority. forall {variable}. (is_in({}, Most) -> {inner}))",
                    scope.name(name)
                )
            }
        }
    }

    fn atom(self, relation: usize, arguments: &[usize]) -> String {
        applied(&with_kind(&self.spec.relations[relation]), arguments.iter().map(|name| self.name(*name)))
    }

    fn signature(self, relation: &Relation) -> String {
        let places = relation.sorts.iter().enumerate();
        applied(&with_kind(relation), places.map(|(at, sort)| format!("X{at}:{}", self.sort(*sort))))
    }

    fn typed(self, name: usize) -> String {
        format!("{}:{}", self.name(name), self.sort(self.spec.names[name].sort))
    }

    fn name(self, at: usize) -> String {
        match &self.spec.names[at] {
            name if name.is_constant => format!("the_{}", name.text),
            name if self.parameters.contains(&at) => name.text.clone(),
            name => name.text.to_uppercase(),
        }
    }

    fn sort(self, at: usize) -> String {
        format!("t_{}", self.spec.sorts[at].name.to_lowercase())
    }

    fn less(self, sort: usize) -> String {
        format!("less_{}", self.spec.sorts[sort].name.to_lowercase())
    }
}

fn with_kind(relation: &Relation) -> String {
    let kind = match relation.kind {
        Kind::Given => "given",
        Kind::State => "state",
        Kind::Hidden => "hidden",
        Kind::Fact => "fact",
    };
    format!("{kind}_{}", relation.name)
}

/// Returns the relations that one of these updates changes and a later one reads.
fn read_later(updates: &[Update]) -> Vec<usize> {
    let is_read = |at: &usize| updates[at + 1..].iter().any(|later| later.value.reads(updates[*at].relation));
    (0..updates.len()).filter(is_read).map(|at| updates[at].relation).collect()
}

fn block(head: &str, statements: impl Iterator<Item = String>) -> String {
    format!("{head} {{\n    {}\n}}", statements.collect::<Vec<_>>().join(";\n    "))
}
