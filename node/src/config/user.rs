//! The `user` lines of redis.conf. [`crate::acl`] knows their rules.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::{Config, key};
use crate::acl::{Context, DEFAULT, User, Users, file};
use crate::resp::split_quoted;

/// The users that the configuration defines.
#[derive(Clone, Debug, Default)]
pub(super) struct UserLines {
    /// The rules of each user, as words.
    rules: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    /// The users that an included file or an option defines, as they were at the start. The main
    /// file must not define them a second time.
    elsewhere: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
}

impl Config {
    /// Reads the words after `user`. The names of commands are checked when the server starts.
    pub(super) fn declare_user(&mut self, words: &[&[u8]]) -> Result<(), String> {
        let [name, rules @ ..] = words else {
            return Err("Bad directive or wrong number of arguments".into());
        };
        if self.users.rules.insert(name.to_vec(), rules.iter().map(|rule| rule.to_vec()).collect()).is_some()
        {
            return Err(wrong_user(name, "Duplicate user found. A user can be defined only once"));
        }
        file::define(&mut Users::new(), name, rules, Context { catalog: None, all_channels: false })
            .map_err(|why| wrong_user(name, &why))
    }

    /// Returns the users of the `user` lines.
    pub(crate) fn declared_users(&self, context: Context<'_>) -> Result<Users, String> {
        let mut users = Users::new();
        for (name, rules) in &self.users.rules {
            let rules: Vec<&[u8]> = rules.iter().map(Vec::as_slice).collect();
            file::define(&mut users, name, &rules, context).map_err(|why| wrong_user(name, &why))?;
        }
        Ok(users)
    }

    /// Notes which of the declared users have no line in the main file.
    pub(crate) fn note_users_at_start(&mut self, users: &Users) {
        let Some(path) = self.file.as_ref().filter(|_| !self.users.rules.is_empty()) else { return };
        // The file may have been a pipe, which cannot be read twice.
        let text = path.is_file().then(|| std::fs::read(path).ok()).flatten().unwrap_or_default();
        let own: BTreeSet<Vec<u8>> = text.split(|&b| b == b'\n').filter_map(user_of_line).collect();
        let others =
            users.iter().filter(|(name, _)| self.users.rules.contains_key(*name) && !own.contains(*name));
        self.users.elsewhere = others.map(|(name, user)| (name.clone(), rules_of(user))).collect();
    }

    /// Replaces the `user` lines by those of these users. `implicit` is the user `default` of a file
    /// without a line for it, so that user needs no new line.
    pub(crate) fn store_users(&mut self, users: &Users, implicit: &User) {
        if self.bytes(key::ACLFILE).is_empty() {
            let is_declared = self.users.rules.contains_key(DEFAULT);
            let needed = users.iter().filter(|(_, user)| is_declared || ***user != *implicit);
            self.users.rules = needed.map(|(name, user)| (name.clone(), rules_of(user))).collect();
        }
    }

    /// Returns the words of each `user` line that belongs into the main file.
    pub(super) fn user_lines(&self) -> Vec<Vec<&[u8]>> {
        let own = self.users.rules.iter().filter(|(name, _)| !self.users.elsewhere.contains_key(*name));
        own.map(|(name, rules)| {
            [&b"user"[..], name].into_iter().chain(rules.iter().map(Vec::as_slice)).collect()
        })
        .collect()
    }

    /// Returns an error if a change of a user cannot be written to the main file.
    pub(super) fn check_user_lines(&self) -> io::Result<()> {
        let UserLines { rules, elsewhere } = &self.users;
        match elsewhere.iter().find(|(name, old)| rules.get(*name) != Some(old)) {
            None => Ok(()),
            Some((name, _)) => Err(io::Error::other(format!(
                "the user '{}' has changed, but an included file or an option defines it",
                name.escape_ascii()
            ))),
        }
    }
}

/// Returns the name of the user that a line of the file defines.
pub(super) fn user_of_line(line: &[u8]) -> Option<Vec<u8>> {
    let mut words = split_quoted(line.trim_ascii())?.into_iter();
    words.next().filter(|first| first.eq_ignore_ascii_case(b"user")).and(words.next())
}

fn rules_of(user: &User) -> Vec<Vec<u8>> {
    user.line().split(|&b| b == b' ').skip(2).map(<[u8]>::to_vec).collect()
}

fn wrong_user(name: &[u8], why: &str) -> String {
    format!("Error in user declaration '{}': {why}", name.escape_ascii())
}
