//! A selector is a set of commands, keys, channels and databases. A request is allowed if one
//! selector of its user allows all of it.

use std::collections::BTreeSet;

use super::commands::CommandRules;
use super::{Catalog, Context, Mistake, is_one_word};
use crate::data::glob_match;
use crate::resp::{Args, parse_i64};

/// A request, as far as rights depend on it. Positions are those in [`Self::args`].
pub(crate) trait Request {
    fn args(&self) -> Args<'_>;

    /// Returns the id of its command, or `None` if every user may run that command.
    fn command(&self) -> Option<usize>;

    /// Returns the positions of its keys, or `None` if it has keys that cannot be found.
    fn keys(&self) -> Option<impl Iterator<Item = (usize, KeyUse)>>;

    fn channels(&self) -> impl Iterator<Item = (usize, Channel<'_>)>;

    fn databases(&self) -> Databases;
}

/// What a request does with a key, or what a pattern allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyUse {
    pub(crate) reads: bool,
    pub(crate) writes: bool,
}

impl KeyUse {
    const ALL: Self = Self { reads: true, writes: true };

    fn includes(self, other: Self) -> bool {
        (self.reads || !other.reads) && (self.writes || !other.writes)
    }
}

/// What a client publishes to or subscribes to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Channel<'a> {
    Name(&'a [u8]),
    /// A pattern of PSUBSCRIBE. A selector has to have exactly this pattern.
    Pattern(&'a [u8]),
}

/// A set of databases. Only the rules of Valkey limit them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Databases {
    All,
    Only(BTreeSet<i64>),
}

/// Why a request is not allowed. If all selectors deny it, the greatest of their reasons is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Denial {
    Database,
    Command,
    /// The position of the key.
    Key(usize),
    /// The position of the channel.
    Channel(usize),
}

/// The commands, keys, channels and databases that may be used together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selector {
    commands: CommandRules,
    /// Patterns of keys. `None` means all keys.
    keys: Option<Vec<(Vec<u8>, KeyUse)>>,
    /// Patterns of channels. `None` means all channels.
    channels: Option<Vec<Vec<u8>>>,
    databases: Databases,
}

impl Selector {
    /// Returns a selector that allows no command.
    pub(super) fn new(context: Context<'_>) -> Self {
        Self {
            commands: CommandRules::all(false),
            keys: Some(Vec::new()),
            channels: (!context.all_channels).then(Vec::new),
            databases: Databases::All,
        }
    }

    /// Reads the text between the parentheses of a selector.
    pub(super) fn parse(text: &[u8], context: Context<'_>) -> Result<Self, Mistake> {
        let mut selector = Self::new(context);
        for rule in text.split(u8::is_ascii_whitespace).filter(|rule| !rule.is_empty()) {
            // Such a rule would have another meaning in a file, or in Redis.
            if rule.ends_with(b")") || rule.iter().any(|b| b"\"'".contains(b)) {
                return Err(Mistake::Syntax);
            }
            selector.apply(rule, context)?;
        }
        Ok(selector)
    }

    /// Applies one rule. [`Self::compile`] has to follow the last one.
    pub(super) fn apply(&mut self, rule: &[u8], context: Context<'_>) -> Result<(), Mistake> {
        match rule.to_ascii_lowercase().as_slice() {
            b"allkeys" | b"~*" => self.keys = None,
            b"resetkeys" => self.keys = Some(Vec::new()),
            b"allchannels" | b"&*" => self.channels = None,
            b"resetchannels" => self.channels = Some(Vec::new()),
            b"allcommands" | b"+@all" => self.commands = CommandRules::all(true),
            b"nocommands" | b"-@all" => self.commands = CommandRules::all(false),
            b"alldbs" => self.databases = Databases::All,
            b"resetdbs" => self.databases = Databases::Only(BTreeSet::new()),
            [b'd', b'b', b'=', list @ ..] => {
                let numbers = list.split(|&b| b == b',').map(|text| parse_i64(text).filter(|n| *n >= 0));
                self.databases = Databases::Only(numbers.collect::<Option<_>>().ok_or(Mistake::Syntax)?);
            }
            [b'~' | b'%', ..] => self.add_keys(rule)?,
            [b'&', ..] => {
                let (patterns, pattern) =
                    (self.channels.as_mut().ok_or(Mistake::AfterAllChannels)?, &rule[1..]);
                if !is_one_word(pattern) {
                    return Err(Mistake::Syntax);
                }
                if !patterns.iter().any(|known| known == pattern) {
                    patterns.push(pattern.to_vec());
                }
            }
            [sign @ (b'+' | b'-'), name @ ..] => self.commands.add(*sign == b'+', name, context.catalog)?,
            _ => return Err(Mistake::Syntax),
        }
        Ok(())
    }

    /// Applies `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`.
    fn add_keys(&mut self, rule: &[u8]) -> Result<(), Mistake> {
        let patterns = self.keys.as_mut().ok_or(Mistake::AfterAllKeys)?;
        let tilde =
            rule.iter().position(|&b| b == b'~').filter(|_| is_one_word(rule)).ok_or(Mistake::Syntax)?;
        let new = match rule[..tilde].to_ascii_uppercase().as_slice() {
            b"" | b"%RW" | b"%WR" => KeyUse::ALL,
            b"%R" => KeyUse { reads: true, writes: false },
            b"%W" => KeyUse { reads: false, writes: true },
            _ => return Err(Mistake::Syntax),
        };
        let pattern = &rule[tilde + 1..];
        match patterns.iter_mut().find(|(known, _)| known == pattern) {
            Some((_, old)) => {
                *old = KeyUse { reads: old.reads || new.reads, writes: old.writes || new.writes }
            }
            None => patterns.push((pattern.to_vec(), new)),
        }
        Ok(())
    }

    pub(super) fn compile(&mut self, catalog: &Catalog) {
        // `%R~* %W~*` is written as `~*`, and no other pattern may follow that in a file.
        if self.allows_every_key(KeyUse::ALL) {
            self.keys = None;
        }
        self.commands.compile(catalog);
    }

    pub(super) fn allows_command(&self, id: usize) -> bool {
        self.commands.allows(id, None)
    }

    /// Returns why this selector does not allow a request.
    pub(super) fn check(&self, request: &impl Request) -> Result<(), Denial> {
        let args = request.args();
        if let Databases::Only(allowed) = &self.databases
            && !matches!(request.databases(), Databases::Only(used) if used.is_subset(allowed))
        {
            return Err(Denial::Database);
        }
        if request.command().is_some_and(|id| !self.commands.allows(id, args.get(1))) {
            return Err(Denial::Command);
        }
        if self.keys.is_some() {
            for (at, wanted) in request.keys().ok_or(Denial::Key(0))? {
                if !self.allows_key(&args[at], wanted) {
                    return Err(Denial::Key(at));
                }
            }
        }
        if self.channels.is_some()
            && let Some((at, _)) = request.channels().find(|(_, channel)| !self.allows_channel(*channel))
        {
            return Err(Denial::Channel(at));
        }
        Ok(())
    }

    pub(super) fn allows_channel(&self, channel: Channel<'_>) -> bool {
        self.channels.as_ref().is_none_or(|patterns| {
            patterns.iter().any(|pattern| match channel {
                Channel::Name(name) => glob_match(pattern, name),
                Channel::Pattern(wanted) => pattern == wanted,
            })
        })
    }

    pub(super) fn allows_key(&self, key: &[u8], wanted: KeyUse) -> bool {
        let covers =
            |(pattern, given): &(Vec<u8>, KeyUse)| given.includes(wanted) && glob_match(pattern, key);
        self.keys.as_ref().is_none_or(|patterns| patterns.iter().any(covers))
    }

    pub(super) fn allows_every_key(&self, wanted: KeyUse) -> bool {
        let covers = |(pattern, given): &(Vec<u8>, KeyUse)| pattern == b"*" && given.includes(wanted);
        self.keys.as_ref().is_none_or(|patterns| patterns.iter().any(covers))
    }

    pub(super) fn allows_all(&self) -> bool {
        let has_all_data = self.keys.is_none() && self.channels.is_none() && self.databases == Databases::All;
        has_all_data && self.commands.allows_all()
    }

    /// Returns the fields of ACL GETUSER, each with its rules.
    pub(crate) fn fields(&self) -> Vec<(&'static str, Vec<Vec<u8>>)> {
        let mut fields = vec![
            ("commands", self.commands.words()),
            ("keys", self.key_words()),
            ("channels", self.channel_words()),
        ];
        fields.extend(self.database_word().map(|word| ("databases", vec![word])));
        fields
    }

    /// Returns rules that give these rights, whatever `acl-pubsub-default` says.
    pub(super) fn words(&self) -> Vec<Vec<u8>> {
        let mut words = self.key_words();
        words.extend(self.channels.is_some().then(|| b"resetchannels".to_vec()));
        words.extend(self.channel_words());
        words.extend(self.database_word());
        words.extend(self.commands.words());
        words
    }

    fn key_words(&self) -> Vec<Vec<u8>> {
        let Some(patterns) = &self.keys else { return vec![b"~*".to_vec()] };
        let prefix = |given: KeyUse| match (given.reads, given.writes) {
            (true, true) => "~",
            (true, false) => "%R~",
            (false, _) => "%W~",
        };
        patterns.iter().map(|(pattern, given)| [prefix(*given).as_bytes(), pattern].concat()).collect()
    }

    fn channel_words(&self) -> Vec<Vec<u8>> {
        let Some(patterns) = &self.channels else { return vec![b"&*".to_vec()] };
        patterns.iter().map(|pattern| [b"&", pattern.as_slice()].concat()).collect()
    }

    fn database_word(&self) -> Option<Vec<u8>> {
        let Databases::Only(numbers) = &self.databases else { return None };
        let list = numbers.iter().map(i64::to_string).collect::<Vec<_>>().join(",");
        Some(if list.is_empty() { b"resetdbs".to_vec() } else { format!("db={list}").into_bytes() })
    }
}
