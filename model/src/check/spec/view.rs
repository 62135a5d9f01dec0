//! A view of a specification: the same text without each line about some relations.
//!
//! An action keeps only some of its conditions, so each of its steps is also a step of the view.

use super::language::{Action, Formula, Invariant, Relation, Spec, Update};

/// What a view keeps.
#[derive(Debug)]
pub(super) struct View {
    pub(super) keeps: fn(&Relation) -> bool,
    /// An action that the view leaves out. The view says nothing of the time after that action.
    pub(super) ends_before: Option<&'static str>,
}

/// The position of each relation in the view, if it has one.
struct Positions(Vec<Option<usize>>);

impl View {
    /// Returns this view of a specification.
    ///
    /// # Errors
    /// If a relation of the view is computed from one that it leaves out.
    pub(super) fn of(&self, spec: &Spec) -> Result<Spec, String> {
        let relations: Vec<Relation> = spec.relations.iter().filter(|it| (self.keeps)(it)).cloned().collect();
        let position = |old: &Relation| relations.iter().position(|new| new.name == old.name);
        let positions = Positions(spec.relations.iter().map(position).collect());
        let depends = |name: &str| format!("`{name}` computes a relation of a view from one outside it");
        let mut actions = Vec::new();
        for action in spec.actions.iter().filter(|it| Some(it.name.as_str()) != self.ends_before) {
            let action = positions.action(action).ok_or_else(|| depends(&action.name))?;
            // An action without an effect still says when its event is allowed.
            if !action.updates.is_empty() || action.event.is_some() && !action.required.is_empty() {
                actions.push(action);
            }
        }
        let invariant =
            |it: &Invariant| Some(Invariant { formula: positions.formula(&it.formula)?, ..it.clone() });
        let goal = |(words, formula): &(String, Formula)| Some((words.clone(), positions.formula(formula)?));
        Ok(Spec {
            sorts: spec.sorts.clone(),
            names: spec.names.clone(),
            assumptions: spec.assumptions.clone(),
            relations,
            axioms: spec.axioms.iter().filter_map(|it| positions.formula(it)).collect(),
            initially: positions.updates(&spec.initially).ok_or_else(|| depends("initially"))?,
            actions,
            invariants: spec.invariants.iter().filter_map(invariant).collect(),
            goals: spec.goals.iter().filter_map(goal).collect(),
        })
    }
}

impl Positions {
    fn action(&self, old: &Action) -> Option<Action> {
        let required = |(formula, text): &(Formula, String)| Some((self.formula(formula)?, text.clone()));
        let new = Action {
            required: old.required.iter().filter_map(required).collect(),
            assumed: old.assumed.iter().filter_map(|it| self.formula(it)).collect(),
            updates: self.updates(&old.updates)?,
            ..old.clone()
        };
        let is_needed = |name: &usize| {
            old.is_of_node && *name == old.parameters[0]
                || new.conditions().any(|it| it.names(*name))
                || new.updates.iter().any(|it| it.arguments.contains(name) || it.value.names(*name))
        };
        Some(Action { parameters: old.parameters.iter().copied().filter(is_needed).collect(), ..new })
    }

    /// Returns the updates of the view's relations, or `None` if one of them reads another relation.
    fn updates(&self, all: &[Update]) -> Option<Vec<Update>> {
        let kept = all.iter().filter_map(|update| Some((self.0[update.relation]?, update)));
        kept.map(|(relation, old)| Some(Update { relation, value: self.formula(&old.value)?, ..old.clone() }))
            .collect()
    }

    /// Returns `None` if the formula reads a relation outside the view.
    fn formula(&self, formula: &Formula) -> Option<Formula> {
        let each = |all: &[Formula]| all.iter().map(|it| self.formula(it)).collect::<Option<_>>();
        Some(match formula {
            Formula::Holds(relation, arguments) => Formula::Holds(self.0[*relation]?, arguments.clone()),
            Formula::Equal(..) | Formula::Less(..) => formula.clone(),
            Formula::Not(inner) => Formula::Not(self.formula(inner)?.into()),
            Formula::And(all) => Formula::And(each(all)?),
            Formula::Or(all) => Formula::Or(each(all)?),
            Formula::For(quantifier, name, inner) => {
                Formula::For(*quantifier, *name, self.formula(inner)?.into())
            }
        })
    }
}
