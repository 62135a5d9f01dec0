//! Compares a user of one node with that of another. Servers print equal rights in different ways, so the
//! rules for commands are evaluated where their texts differ.

use std::collections::BTreeSet;

use crate::admin::observe::Commands;

/// Commands of monitors and replicas that a node never redirects.
const KEYLESS: &str = "@admin @connection acl auth client cluster command config dbsize echo hello info \
    lastsave latency ping psync replconf role slowlog sync time";

/// A line of ACL LIST.
#[derive(Default)]
pub(super) struct User {
    pub(super) is_on: bool,
    /// The hashes of its passwords. `None` if it accepts any password.
    passwords: Option<BTreeSet<String>>,
    /// Its own rights, and then its selectors.
    selectors: Vec<Selector>,
}

#[derive(Default, PartialEq, Eq)]
struct Selector {
    /// The rules for keys and channels.
    patterns: BTreeSet<String>,
    /// The rule that limits its databases.
    databases: Option<String>,
    /// The rules for commands, in their order.
    commands: Vec<String>,
}

/// What the clients of a user would miss at another node.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Missing<'a> {
    Login,
    Password,
    Pattern,
    Command(&'a str),
}

impl User {
    /// Returns the name and the user.
    pub(super) fn parse(line: &str) -> Option<(String, Self)> {
        let mut words = line.strip_prefix("user ")?.split(' ');
        let name = words.next()?.to_string();
        let mut user = Self { passwords: Some(BTreeSet::new()), ..Self::default() };
        let mut selector = Selector::default();
        for mut word in words {
            if let Some(first) = word.strip_prefix('(') {
                user.selectors.push(std::mem::take(&mut selector));
                word = first;
            }
            match word {
                "on" => user.is_on = true,
                "nopass" => user.passwords = None,
                _ if word.starts_with('#') => _ = user.passwords.as_mut().map(|all| all.insert(word.into())),
                _ if word.starts_with(['~', '%', '&']) => _ = selector.patterns.insert(word.into()),
                _ if word.starts_with(['+', '-']) => {
                    selector.commands.push(word.trim_end_matches(')').into())
                }
                _ if word.starts_with("db=") || word == "resetdbs" => selector.databases = Some(word.into()),
                _ => {}
            }
        }
        user.selectors.push(selector);
        Some((name, user))
    }

    /// Whether it may use a key or a channel.
    pub(super) fn uses_slots(&self) -> bool {
        let is_keyless = |rule: &str| KEYLESS.split(' ').any(|name| rule.split('|').next() == Some(name));
        self.selectors.iter().filter(|selector| !selector.patterns.is_empty()).any(|selector| {
            !selector.commands.iter().filter_map(|rule| rule.strip_prefix('+')).all(is_keyless)
        })
    }

    /// Returns what `other` lacks of this user. `used` has the commands in use at the node of this user, and
    /// `known` describes them at the other node.
    pub(super) fn missing_at<'a>(
        &self,
        other: &Self,
        used: &'a Commands,
        known: &Commands,
    ) -> Option<Missing<'a>> {
        if !other.is_on {
            return Some(Missing::Login);
        }
        if other
            .passwords
            .as_ref()
            .is_some_and(|all| self.passwords.as_ref().is_none_or(|own| !own.is_subset(all)))
        {
            return Some(Missing::Password);
        }
        self.selectors.iter().filter(|own| !other.selectors.contains(own)).find_map(|own| {
            let wider: Vec<&Selector> = other.selectors.iter().filter(|it| it.covers(own)).collect();
            if wider.is_empty() {
                return Some(Missing::Pattern);
            }
            let is_denied =
                |name: &str| known.get(name).is_some_and(|of| !wider.iter().any(|it| it.allows(name, of)));
            let denied = used.iter().find(|(name, of)| own.allows(name, of) && is_denied(name));
            denied.map(|(name, _)| Missing::Command(name))
        })
    }
}

impl Selector {
    /// Whether it allows all keys, channels and databases of another selector.
    fn covers(&self, other: &Self) -> bool {
        let covers = |rule: &String| self.patterns.iter().any(|own| includes(own, rule));
        other.patterns.difference(&self.patterns).all(covers)
            && (self.databases.is_none() || self.databases == other.databases)
    }

    /// Whether it allows a command of these categories. The last rule that names the command decides.
    fn allows(&self, name: &str, categories: &[String]) -> bool {
        let names_it = |what: &str| {
            what == "@all"
                || what == name
                || name.split('|').next() == Some(what)
                || categories.iter().any(|it| it == what)
        };
        self.commands.iter().rfind(|rule| names_it(&rule[1..])).is_some_and(|rule| rule.starts_with('+'))
    }
}

/// Whether a rule for keys or channels is known to allow all that another one allows.
fn includes(wide: &str, narrow: &str) -> bool {
    let [(wide_access, wide), (access, narrow)] =
        [wide, narrow].map(|rule| rule.split_at(rule.find(['~', '&']).map_or(0, |at| at + 1)));
    let prefix = wide.strip_suffix('*').filter(|prefix| !prefix.contains(['[', '\\']));
    // PSUBSCRIBE needs its very pattern among the rules, or all channels.
    let has_prefix =
        prefix.is_some_and(|prefix| narrow.starts_with(prefix) && (access != "&" || prefix.is_empty()));
    (wide_access == access || wide_access == "~" && access != "&") && (wide == narrow || has_prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_may_have_more_rights_at_the_other_node_but_not_fewer() {
        let commands = [("get", "@read"), ("set", "@write"), ("object|freq", "@read")];
        let commands: Commands = commands.map(|(name, of)| (name.into(), vec![of.into()])).into();
        let user = |rules| User::parse(&format!("user app {rules}")).expect("a user").1;
        for (own, other, expected) in [
            ("on #a ~* resetchannels +@all", "on sanitize-payload #a #b ~* &* alldbs +@all", None),
            ("on #a %R~a:* -@all +get", "on nopass ~a:* +@all -@write", None),
            ("on #a -@all (~a -@all +set)", "on #a ~* -@all +@write", None),
            ("on #a %W~app:1:* +@all", "on #a ~app:* +@all", None),
            ("on #a ~app* +@all", "on #a ~app:* +@all", Some(Missing::Pattern)),
            ("on #a &app:* +@all", "on #a &app* +@all", Some(Missing::Pattern)),
            ("on #a ~* +@all", "off #a ~* +@all", Some(Missing::Login)),
            ("on #a #b ~* +@all", "on #a ~* +@all", Some(Missing::Password)),
            ("on nopass ~* +@all", "on #a ~* +@all", Some(Missing::Password)),
            ("on #a ~a:* +@all", "on #a %R~* +@all", Some(Missing::Pattern)),
            ("on #a ~* &a~b +@all", "on #a ~* +@all", Some(Missing::Pattern)),
            ("on #a ~* +@all", "on #a ~* db=1 +@all", Some(Missing::Pattern)),
            ("on #a ~* +@all", "on #a ~* +@all -@write", Some(Missing::Command("set"))),
            ("on #a ~* +@all", "on #a ~* +@all -object", Some(Missing::Command("object|freq"))),
            (
                "on #a ~a -@all (~b -@all +set)",
                "on #a ~a +@all (~b -@all +get)",
                Some(Missing::Command("set")),
            ),
        ] {
            assert_eq!(user(own).missing_at(&user(other), &commands, &commands), expected, "{own} / {other}");
        }
    }
}
