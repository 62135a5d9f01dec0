//! Which commands a selector allows.
//!
//! The rules are kept in their order, and the last one that covers a command decides. So a rule for a
//! command of another server has no effect here, and is still in the file that ACL SAVE writes.

use super::catalog::is_part_of;
use super::{Catalog, Entry, Mistake, is_one_word};

/// A rule such as `+get`, `-@admin`, `+config|get` or `+select|0`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Rule {
    allows: bool,
    /// The rule without its sign, in lower case.
    name: Vec<u8>,
}

impl Rule {
    fn covers(&self, entry: &Entry) -> bool {
        if self.allows { entry.is_in(&self.name) } else { entry.is_forbidden_with(&self.name) }
    }
}

/// The rules for commands of one selector.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CommandRules {
    /// Whether the rules begin with `+@all`. Otherwise they begin with `-@all`.
    begins_with_all: bool,
    rules: Vec<Rule>,
    /// Whether each command is allowed, by its id. [`Self::compile`] fills this and the next field.
    allowed: Vec<bool>,
    /// The ids of commands that are allowed only with a certain first argument, and that argument.
    first_arguments: Vec<(usize, Vec<u8>)>,
}

impl CommandRules {
    /// Returns `+@all` or `-@all`.
    pub(super) fn all(allows: bool) -> Self {
        Self { begins_with_all: allows, ..Self::default() }
    }

    /// Adds a rule. `name` is in lower case.
    pub(super) fn add(
        &mut self,
        allows: bool,
        name: &[u8],
        catalog: Option<&Catalog>,
    ) -> Result<(), Mistake> {
        if !is_one_word(name) {
            return Err(Mistake::UnknownName);
        }
        let Some(catalog) = catalog else { return Ok(()) };
        if !catalog.knows(name) {
            check_first_argument(allows, name, catalog)?;
        }
        self.rules.retain(|rule| !is_part_of(&rule.name, name));
        let plain = catalog.find(name).filter(|entry| !entry.has_subcommands);
        if !(allows && plain.is_some_and(|entry| self.decide(entry).0)) {
            self.rules.push(Rule { allows, name: name.to_vec() });
        }
        Ok(())
    }

    /// Returns whether a command is allowed, and the rules after the one that has decided this.
    fn decide(&self, entry: &Entry) -> (bool, &[Rule]) {
        match self.rules.iter().rposition(|rule| rule.covers(entry)) {
            Some(last) => (self.rules[last].allows, &self.rules[last + 1..]),
            None => (self.begins_with_all, &self.rules),
        }
    }

    /// Prepares [`Self::allows`] after the rules have changed.
    pub(super) fn compile(&mut self, catalog: &Catalog) {
        let mut allowed = vec![false; catalog.entries().map(|entry| entry.id + 1).max().unwrap_or(0)];
        let mut first_arguments = Vec::new();
        for entry in catalog.entries() {
            let later;
            (allowed[entry.id], later) = self.decide(entry);
            for rule in later.iter().filter(|rule| rule.allows && !entry.has_subcommands) {
                if let Some([b'|', argument @ ..]) = rule.name.strip_prefix(entry.name.as_bytes()) {
                    first_arguments.push((entry.id, argument.to_vec()));
                }
            }
        }
        (self.allowed, self.first_arguments) = (allowed, first_arguments);
    }

    pub(super) fn allows(&self, command: usize, first_argument: Option<&[u8]>) -> bool {
        let is_given = |wanted: &[u8]| first_argument.is_some_and(|given| given.eq_ignore_ascii_case(wanted));
        self.allowed.get(command) == Some(&true)
            || self.first_arguments.iter().any(|(id, argument)| *id == command && is_given(argument))
    }

    pub(super) fn allows_all(&self) -> bool {
        !self.allowed.is_empty() && self.begins_with_all && self.rules.iter().all(|rule| rule.allows)
    }

    /// Returns rules that give these rights.
    pub(super) fn words(&self) -> Vec<Vec<u8>> {
        let word = |allows: bool, name: &[u8]| [if allows { b"+" } else { b"-" }, name].concat();
        let rules = self.rules.iter().map(|rule| word(rule.allows, &rule.name));
        std::iter::once(word(self.begins_with_all, b"@all")).chain(rules).collect()
    }
}

/// Checks a name that no server has. It may still allow one first argument, as `+select|0` does.
fn check_first_argument(allows: bool, name: &[u8], catalog: &Catalog) -> Result<(), Mistake> {
    let bar = name.iter().rposition(|&b| b == b'|').filter(|_| allows).ok_or(Mistake::UnknownName)?;
    let (command, argument) = (&name[..bar], &name[bar + 1..]);
    match catalog.find(command) {
        _ if command.starts_with(b"@") || !catalog.knows(command) => Err(Mistake::UnknownName),
        _ if command.contains(&b'|') => Err(Mistake::ArgumentOfSubcommand),
        _ if argument.is_empty() => Err(Mistake::Syntax),
        Some(entry) if entry.has_subcommands => Err(Mistake::UnknownName),
        _ => Ok(()),
    }
}
