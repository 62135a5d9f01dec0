//! The names of commands, which `rename-command` can change or hide.

use std::collections::HashMap;

use ahash::RandomState;

use super::Command;
use crate::acl::{Catalog, Entry};
use crate::resp::Args;

/// Commands by their names in lower case.
pub(crate) type Table = HashMap<&'static [u8], Command, RandomState>;

/// No command of the table has a longer name.
const MAX_NAME: usize = 32;

/// Commands by the names under which clients find them.
#[derive(Debug)]
pub struct Commands {
    table: &'static Table,
    /// The commands with short names, by [`short_name`].
    short: HashMap<u64, &'static Command, RandomState>,
    /// Names in lower case that `rename-command` has changed. `None` means that no command has this
    /// name any more.
    renamed: HashMap<Vec<u8>, Option<&'static Command>>,
}

/// Returns a name of up to 7 bytes in lower case as one number, which is quick to hash and to compare. A
/// leading 1 marks its length.
fn short_name(name: &[u8]) -> Option<u64> {
    (name.len() < 8)
        .then(|| name.iter().fold(1, |number, byte| number << 8 | u64::from(byte.to_ascii_lowercase())))
}

impl Commands {
    /// All commands of a table under their own names.
    pub(crate) fn new(table: &'static Table) -> Self {
        let short = table.iter().filter_map(|(name, command)| Some((short_name(name)?, command))).collect();
        Self { table, short, renamed: HashMap::new() }
    }

    /// Gives a command another name; an empty one hides it.
    pub fn rename(&mut self, old: &[u8], new: &[u8]) -> Result<(), &'static str> {
        let command = self.find(old).ok_or("No such command in rename-command")?;
        let taken = !new.is_empty() && self.find(new).is_some();
        self.renamed.insert(old.to_ascii_lowercase(), None);
        if taken {
            return Err("Target command name already exists");
        }
        if !new.is_empty() {
            self.renamed.insert(new.to_ascii_lowercase(), Some(command));
        }
        Ok(())
    }

    /// Finds a command by its current name, in upper or lower case.
    pub fn find(&self, name: &[u8]) -> Option<&'static Command> {
        if !self.renamed.is_empty()
            && let Some(renamed) = self.renamed.get(&name.to_ascii_lowercase())
        {
            return *renamed;
        }
        if let Some(short) = short_name(name) {
            return self.short.get(&short).copied();
        }
        let mut lower = [0; MAX_NAME];
        let lower = lower.get_mut(..name.len())?;
        lower.copy_from_slice(name);
        lower.make_ascii_lowercase();
        self.table.get(&*lower)
    }

    /// Finds a command or subcommand by its current name. A subcommand is `container|subcommand`.
    pub fn named(&self, name: &[u8]) -> Option<&'static Command> {
        match name.iter().position(|&b| b == b'|') {
            Some(bar) => self.find(&name[..bar])?.sub(&name[bar + 1..]),
            None => self.find(name),
        }
    }

    /// The command or subcommand that a request names.
    pub(crate) fn lookup(&self, args: Args<'_>) -> Option<&'static Command> {
        let command = self.find(&args[0])?;
        match args.get(1) {
            Some(word) if !command.subs.is_empty() => command.sub(word),
            _ => Some(command),
        }
    }

    /// Returns all commands and subcommands under their original names, which the rules of users use.
    pub(super) fn catalog(&self) -> Catalog {
        let entry = |command: &Command, inherited| Entry {
            id: command.id,
            name: command.full_name,
            categories: command.spec.acl,
            inherited,
            has_subcommands: !command.subs.is_empty(),
        };
        let subs = self.table.values().flat_map(|c| c.subs.values().map(move |sub| entry(sub, c.spec.acl)));
        Catalog::new(self.table.values().map(|command| entry(command, "")).chain(subs))
    }

    /// Returns all commands that are not hidden, sorted by their original names.
    pub fn sorted(&self) -> Vec<&'static Command> {
        let named = |c: &Command| {
            !self.renamed.contains_key(c.spec.name.as_bytes())
                || self.renamed.values().flatten().any(|new| new.id == c.id)
        };
        let mut all: Vec<_> = self.table.values().filter(|c| named(c)).collect();
        all.sort_unstable_by_key(|c| c.full_name);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::short_name;

    #[test]
    fn short_names_ignore_only_their_case() {
        assert_eq!(short_name(b"GeT"), short_name(b"get"));
        for other in [&b"\0get"[..], b"get\0", b"\x01get", b"\0\0\0\0\x01get", b""] {
            assert_ne!(short_name(other), short_name(b"get"));
        }
    }
}
