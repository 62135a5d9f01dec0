//! The proof obligations of a specification, as SMT-LIB. The sorts are uninterpreted, so the answers
//! hold for any number of their elements.

use super::language::{Action, Formula, Kind, Quantifier, Spec, Update};

/// One question for a solver.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Obligation {
    /// The action that it is about, or `initially`.
    pub action: String,
    /// If true, it asks whether the action is possible, and the answer must be `sat`. Otherwise it asks
    /// for a step that breaks the invariant, and the answer must be `unsat`.
    pub is_satisfiable: bool,
    /// The whole file.
    pub text: String,
    /// The constants that say, in a model of a broken step, which parts of the invariant it breaks.
    pub witnesses: Vec<String>,
}

/// The prefixes of the relations before and after a step.
const NOW: &str = "now";
const NEXT: &str = "next";

impl Spec {
    pub(super) fn obligations(&self) -> Vec<Obligation> {
        let start = Action { name: "initially".into(), updates: self.initially.clone(), ..Action::default() };
        let steps = self.actions.iter().map(|action| (action, false));
        let both = |(action, is_start)| {
            [false, true].map(|is_satisfiable| self.obligation(action, is_start, is_satisfiable))
        };
        [(&start, true)].into_iter().chain(steps).flat_map(both).collect()
    }

    fn obligation(&self, action: &Action, is_start: bool, is_satisfiable: bool) -> Obligation {
        let claim = if is_satisfiable {
            "is possible. Expected: sat"
        } else {
            "keeps the invariant. Expected: unsat"
        };
        let mut lines = vec![format!("; `{}` {claim}", action.name), "(set-logic UF)".into()];
        self.declare(action, is_start, &mut lines);
        let assert = |formula| format!("(assert {})", self.smt(formula, NOW));
        lines.extend(self.axioms.iter().map(assert));
        for invariant in self.invariants.iter().filter(|_| !is_start) {
            lines.extend([format!("; {}", invariant.name), assert(&invariant.formula)]);
        }
        lines.push("; the step".into());
        lines.extend(action.conditions().map(assert));
        let mut witnesses = Vec::new();
        if !is_satisfiable {
            lines.extend((0..self.relations.len()).map(|relation| self.after(relation, &action.updates)));
            for invariant in &self.invariants {
                let (name, holds) =
                    (format!("breaks.{}", invariant.name), self.smt(&invariant.formula, NEXT));
                lines.push(format!("(declare-const {name} Bool)\n(assert (=> {name} (not {holds})))"));
                witnesses.push(name);
            }
            lines.push(format!("(assert {})", joined("or", witnesses.clone())));
        }
        lines.push("(check-sat)\n".into());
        Obligation { action: action.name.clone(), is_satisfiable, text: lines.join("\n"), witnesses }
    }

    fn declare(&self, action: &Action, is_start: bool, lines: &mut Vec<String>) {
        for sort in &self.sorts {
            let name = &sort.name;
            lines.push(format!("(declare-sort {name} 0)"));
            lines.extend(sort.is_ordered.then(|| {
                format!(
                    "(declare-fun less.{name} ({name} {name}) Bool)\n\
                     (assert (forall ((x {name})) (not (less.{name} x x))))\n\
                     (assert (forall ((x {name}) (y {name})) (or (less.{name} x y) (= x y) (less.{name} y x))))\n\
                     (assert (forall ((x {name}) (y {name}) (z {name})) \
                     (=> (and (less.{name} x y) (less.{name} y z)) (less.{name} x z))))"
                )
            }));
        }
        lines.extend(self.sorts.first().map(|sort| {
            format!(
                "; Any two majorities have an element in common.\n\
                 (declare-sort Majority 0)\n(declare-fun is.in ({0} Majority) Bool)\n\
                 (assert (forall ((p Majority) (q Majority)) (exists ((x {0})) (and (is.in x p) (is.in x q)))))",
                sort.name
            )
        }));
        let fixed =
            self.names.iter().enumerate().filter(|(at, it)| it.is_constant || action.parameters.contains(at));
        lines
            .extend(fixed.map(|(_, it)| format!("(declare-const {} {})", it.text, self.sorts[it.sort].name)));
        for (at, relation) in self.relations.iter().enumerate() {
            let sorts: Vec<&str> = relation.sorts.iter().map(|sort| &*self.sorts[*sort].name).collect();
            lines.push(match is_start && relation.kind != Kind::Given {
                true => self.define(at, NOW, "false"),
                false => format!("(declare-fun {NOW}.{} ({}) Bool)", relation.name, sorts.join(" ")),
            });
        }
    }

    /// Defines a relation as it is after these updates.
    fn after(&self, relation: usize, updates: &[Update]) -> String {
        let places = (0..self.relations[relation].sorts.len()).map(|at| format!("x{at}"));
        let old = self.applied(relation, NOW, places.collect());
        let Some(update) = updates.iter().find(|update| update.relation == relation) else {
            return self.define(relation, NEXT, &old);
        };
        let (mut new, mut is_meant) = (self.smt(&update.value, NOW), Vec::new());
        for (at, argument) in update.arguments.iter().enumerate() {
            let name = &self.names[*argument].text;
            match update.each.contains(argument) {
                true => new = format!("(let (({name} x{at})) {new})"),
                false => is_meant.push(format!("(= x{at} {name})")),
            }
        }
        self.define(relation, NEXT, &format!("(ite {} {new} {old})", joined("and", is_meant)))
    }

    fn define(&self, relation: usize, when: &str, body: &str) -> String {
        let relation = &self.relations[relation];
        let place = |(at, sort): (usize, &usize)| format!("(x{at} {})", self.sorts[*sort].name);
        let places: Vec<String> = relation.sorts.iter().enumerate().map(place).collect();
        format!("(define-fun {when}.{} ({}) Bool {body})", relation.name, places.join(" "))
    }

    fn applied(&self, relation: usize, when: &str, arguments: Vec<String>) -> String {
        let name = format!("{when}.{}", self.relations[relation].name);
        if arguments.is_empty() { name } else { format!("({name} {})", arguments.join(" ")) }
    }

    fn smt(&self, formula: &Formula, when: &str) -> String {
        let name = |at: &usize| self.names[*at].text.clone();
        let sort = |at: &usize| &self.sorts[self.names[*at].sort].name;
        let each = |all: &[Formula]| all.iter().map(|it| self.smt(it, when)).collect();
        match formula {
            Formula::Holds(relation, arguments) => {
                self.applied(*relation, when, arguments.iter().map(name).collect())
            }
            Formula::Equal(a, b) => format!("(= {} {})", name(a), name(b)),
            Formula::Less(a, b) => format!("(less.{} {} {})", sort(a), name(a), name(b)),
            Formula::Not(inner) => format!("(not {})", self.smt(inner, when)),
            Formula::And(all) => joined("and", each(all)),
            Formula::Or(all) => joined("or", each(all)),
            Formula::For(quantifier, at, inner) => {
                let (x, sort, inner) = (name(at), sort(at), self.smt(inner, when));
                match quantifier {
                    Quantifier::All => format!("(forall (({x} {sort})) {inner})"),
                    Quantifier::Some => format!("(exists (({x} {sort})) {inner})"),
                    Quantifier::Most => format!(
                        "(exists ((q.{x} Majority)) (forall (({x} {sort})) (=> (is.in {x} q.{x}) {inner})))"
                    ),
                }
            }
        }
    }
}

fn joined(word: &str, mut parts: Vec<String>) -> String {
    match parts.len() {
        0 => (word == "and").to_string(),
        1 => parts.remove(0),
        _ => format!("({word} {})", parts.join(" ")),
    }
}
