//! The configuration: redis.conf and command-line options, CONFIG GET and SET.

mod directives;
mod file;
mod later;
mod protection;
mod rewrite;
mod user;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use crate::data::{Notices, glob_match};
use crate::resp::{parse_f64, parse_i64};

pub(crate) use directives::is_secret;
pub use directives::{DIRECTIVES, Directive, Key, Kind, find, key};
pub(crate) use file::secrets_in_options;
pub use file::{Invocation, Rename, StartError, parse_invocation};
pub use later::{LATER_DIRECTIVES, LATER_NAMES};
pub(crate) use rewrite::rewrite;

/// The value of every directive.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The values that were set. All others have their defaults.
    values: BTreeMap<&'static str, Vec<u8>>,
    /// The absolute path of the configuration file, if there is one.
    pub file: Option<std::path::PathBuf>,
    users: user::UserLines,
}

/// A value that a directive cannot have. The text is that of Redis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadValue(pub Cow<'static, str>);

impl fmt::Display for BadValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for BadValue {}

impl Config {
    /// The value of a directive as CONFIG GET shows it.
    pub(crate) fn bytes<T: ?Sized>(&self, key: Key<T>) -> &[u8] {
        self.values.get(key.name).map_or(key.default.as_bytes(), Vec::as_slice)
    }

    /// The value of a directive as text.
    pub(crate) fn text(&self, key: Key<[u8]>) -> Cow<'_, str> {
        String::from_utf8_lossy(self.bytes(key))
    }

    /// The value of a numeric directive (in bytes, for memory).
    pub(crate) fn int(&self, key: Key<i64>) -> i64 {
        parse_i64(self.bytes(key)).unwrap_or(0)
    }

    /// Whether a directive says yes.
    pub(crate) fn yes(&self, key: Key<bool>) -> bool {
        self.bytes(key) == b"yes"
    }

    /// Whether the configuration names a directive, or it was set since the start.
    pub(crate) fn is_given<T: ?Sized>(&self, key: Key<T>) -> bool {
        self.values.contains_key(key.name)
    }

    /// The value of any directive.
    fn value(&self, directive: &Directive) -> &[u8] {
        self.values.get(directive.name).map_or(directive.default.as_bytes(), Vec::as_slice)
    }

    /// Sets a directive to a value that the server has determined itself.
    pub fn put<T: ?Sized>(&mut self, key: Key<T>, value: &[u8]) {
        self.values.insert(key.name, value.to_vec());
    }

    /// Sets `dir` to the absolute path of the working directory, if the system knows it.
    pub(crate) fn put_working_directory(&mut self) {
        if let Ok(dir) = std::env::current_dir() {
            self.put(key::DIR, dir.as_os_str().as_encoded_bytes());
        }
    }

    /// Checks a value and sets a directive to it. To make several changes together or not at all,
    /// apply them to a copy.
    pub fn set(&mut self, directive: &'static Directive, words: &[&[u8]]) -> Result<(), BadValue> {
        let value = match (directive.kind, words) {
            (Kind::List, words) => list(directive.name, self.value(directive), words)?,
            (Kind::Words(known), words) => {
                let both = several(known, later::words(directive.name), words)?;
                let has = |word: &[u8]| both.split(|&b| b == b' ').any(|w| w == word);
                if has(b"save") && has(b"nosave") {
                    return Err(BadValue(
                        "shutdown options SAVE and NOSAVE can't be used simultaneously".into(),
                    ));
                }
                both
            }
            (kind, [word]) => single(directive.name, kind, word)?,
            _ => return Err(BadValue("wrong number of arguments".into())),
        };
        self.values.insert(directive.name, value);
        Ok(())
    }

    /// The directives whose names match a pattern, with their values, each name once.
    pub(crate) fn matching(&self, patterns: &[&[u8]]) -> Vec<(&'static str, Cow<'_, [u8]>)> {
        let mut found: Vec<_> = DIRECTIVES
            .iter()
            .flat_map(|d| [(d.name, d), (d.alias, d)])
            .filter(|(name, _)| !name.is_empty())
            .filter(|(name, _)| {
                !directives::HIDDEN.contains(name)
                    || patterns.iter().any(|p| p.eq_ignore_ascii_case(name.as_bytes()))
            })
            .filter(|(name, _)| patterns.iter().any(|p| glob_match(&p.to_ascii_lowercase(), name.as_bytes())))
            .chain(patterns.iter().filter_map(|name| later::find(name)))
            .map(|(name, d)| (name, self.shown(d)))
            .collect();
        found.sort_unstable_by_key(|(name, _)| *name);
        found.dedup_by_key(|(name, _)| *name);
        found
    }

    /// The value of a directive as CONFIG GET shows it.
    fn shown(&self, directive: &Directive) -> Cow<'_, [u8]> {
        let value = self.value(directive);
        match key::NOTIFY_KEYSPACE_EVENTS.is(directive.name) {
            true => Notices::parse(value).unwrap_or_default().letters().into(),
            false => value.into(),
        }
    }
}

/// Returns the given words in the order of the known words. An error does not name the `later` ones.
fn several(known: &[&str], later: &[&str], words: &[&[u8]]) -> Result<Vec<u8>, BadValue> {
    let given: Vec<&[u8]> =
        words.iter().flat_map(|w| w.split(u8::is_ascii_whitespace)).filter(|w| !w.is_empty()).collect();
    let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    if given.is_empty() || !given.iter().all(|word| known.iter().chain(later).any(|name| is(word, name))) {
        let all = known.join(", ");
        return Err(BadValue(format!("argument(s) must be one of the following: {all}").into()));
    }
    let found = known.iter().chain(later).filter(|name| given.iter().any(|word| is(word, name)));
    Ok(found.copied().collect::<Vec<_>>().join(" ").into_bytes())
}

/// `hz` above this makes no difference.
const MOST_HZ: i64 = 500;

fn single(name: &str, kind: Kind, word: &[u8]) -> Result<Vec<u8>, BadValue> {
    let between = |n: i64, min: i64, max: i64| {
        if (min..=max).contains(&n) {
            Ok(n.to_string().into_bytes())
        } else {
            Err(BadValue(format!("argument must be between {min} and {max} inclusive").into()))
        }
    };
    match kind {
        Kind::YesNo => [&b"yes"[..], b"no"]
            .into_iter()
            .find(|w| w.eq_ignore_ascii_case(word))
            .map(<[u8]>::to_vec)
            .ok_or(BadValue("argument must be 'yes' or 'no'".into())),
        Kind::Int(min, max) => match parse_i64(word) {
            // Values that are too small or too large for `hz` are corrected and not refused.
            Some(n) if key::HZ.is(name) && (min..=max).contains(&n) => between(n.clamp(1, MOST_HZ), min, max),
            Some(n) => between(n, min, max),
            None => Err(BadValue("argument couldn't be parsed into an integer".into())),
        },
        Kind::Memory(min, max) => match memory(word) {
            Some(n) => between(n, min, max),
            None => Err(BadValue("argument must be a memory value".into())),
        },
        Kind::Word(words) => words
            .iter()
            .chain(later::words(name))
            .find(|w| w.as_bytes().eq_ignore_ascii_case(word))
            .map(|w| w.as_bytes().to_vec())
            .ok_or_else(|| {
                let all = words.join(", ");
                BadValue(format!("argument(s) must be one of the following: {all}").into())
            }),
        Kind::Hostname => match word {
            _ if word.len() >= 256 => Err(BadValue("Hostnames must be less than 256 characters".into())),
            _ if word.iter().all(|b| b.is_ascii_alphanumeric() || b"-.".contains(b)) => Ok(word.to_vec()),
            _ => Err(BadValue("Hostnames may only contain alphanumeric characters, hyphens or dots".into())),
        },
        Kind::Address => match word {
            _ if word.len() > 45 => Err(BadValue("Addresses must be less than 46 characters".into())),
            _ if word.iter().all(|b| b.is_ascii_alphanumeric() || b"-._:%".contains(b)) => Ok(word.to_vec()),
            _ => Err(BadValue("Addresses may only contain alphanumeric characters and -._:%".into())),
        },
        Kind::Text if key::UNIXSOCKETPERM.is(name) => {
            match std::str::from_utf8(word).map(|w| u32::from_str_radix(w, 8)) {
                Ok(Ok(0..=0o777)) => Ok(word.to_vec()),
                _ => Err(BadValue("argument couldn't be parsed as an octal number".into())),
            }
        }
        Kind::Text if key::PROC_TITLE_TEMPLATE.is(name) => match is_title(&String::from_utf8_lossy(word)) {
            true => Ok(word.to_vec()),
            false => Err(BadValue("template format is invalid or contains unknown variables".into())),
        },
        Kind::Text if key::MAXMEMORY_CLIENTS.is(name) => match word.strip_suffix(b"%") {
            Some(percent) => match parse_i64(percent) {
                Some(0..=100) => Ok(word.to_vec()),
                Some(101..) => Err(BadValue("percentage argument must be less or equal to 100".into())),
                _ => Err(BadValue("argument must be a memory or percent value".into())),
            },
            None => match memory(word) {
                Some(n) => Ok(n.to_string().into_bytes()),
                None => Err(BadValue("argument must be a memory or percent value".into())),
            },
        },
        Kind::Text if (key::DBFILENAME.is(name) || key::APPENDFILENAME.is(name)) && word.contains(&b'/') => {
            Err(BadValue(format!("{name} can't be a path, just a filename").into()))
        }
        Kind::Text if key::APPENDDIRNAME.is(name) && word.contains(&b'/') => {
            Err(BadValue("appenddirname can't be a path, just a dirname".into()))
        }
        Kind::Text if key::NOTIFY_KEYSPACE_EVENTS.is(name) => match Notices::parse(word) {
            Some(_) => Ok(word.to_vec()),
            None => Err(BadValue("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.".into())),
        },
        Kind::Text | Kind::List | Kind::Words(_) => Ok(word.to_vec()),
    }
}

/// Whether a template for the title of the process is valid. Braces must enclose a known name. `{{`
/// stands for a single brace.
fn is_title(template: &str) -> bool {
    if template.is_empty() {
        return false;
    }
    const NAMES: [&str; 7] =
        ["title", "listen-addr", "server-mode", "port", "tls-port", "unixsocket", "config-file"];
    let mut rest = template;
    while let Some((_, behind)) = rest.split_once('{') {
        rest = match (behind.strip_prefix('{'), behind.split_once('}')) {
            (Some(behind), _) => behind,
            (_, Some((name, behind))) if NAMES.contains(&name) => behind,
            _ => return false,
        };
    }
    true
}

/// Parses a number of bytes with an optional unit (util.c `memtoull`): k, m and g are powers of
/// 1000; kb, mb and gb are powers of 1024.
pub fn memory(text: &[u8]) -> Option<i64> {
    let (number, unit) = text.split_at(text.iter().take_while(|b| b.is_ascii_digit()).count());
    // A missing number counts as zero, as in C.
    let number: i64 = if number.is_empty() { 0 } else { std::str::from_utf8(number).ok()?.parse().ok()? };
    let unit = match unit.to_ascii_lowercase().as_slice() {
        b"" | b"b" => 1,
        b"k" => 1000,
        b"kb" => 1 << 10,
        b"m" => 1_000_000,
        b"mb" => 1 << 20,
        b"g" => 1_000_000_000,
        b"gb" => 1 << 30,
        _ => return None,
    };
    number.checked_mul(unit)
}

/// Returns the value of a directive with several words. `old` is its value until now.
fn list(name: &str, old: &[u8], words: &[&[u8]]) -> Result<Vec<u8>, BadValue> {
    let split: Vec<&[u8]> =
        words.iter().flat_map(|w| w.split(u8::is_ascii_whitespace)).filter(|w| !w.is_empty()).collect();
    let numbers = || split.iter().map(|w| parse_i64(w)).collect::<Option<Vec<i64>>>();
    match () {
        () if key::SAVE.is(name) => {
            let valid = numbers()
                .is_some_and(|n| n.len() % 2 == 0 && n.chunks(2).all(|pair| pair[0] >= 1 && pair[1] >= 0));
            if !valid {
                return Err(BadValue("Invalid save parameters".into()));
            }
        }
        () if key::OOM_SCORE_ADJ_VALUES.is(name) && numbers().is_none_or(|n| n.len() != 3) => {
            return Err(BadValue("wrong number of arguments".into()));
        }
        () if key::BIND.is(name) && split.len() > 16 => {
            return Err(BadValue("Too many bind addresses specified.".into()));
        }
        () if key::CLIENT_OUTPUT_BUFFER_LIMIT.is(name) => return output_limits(old, &split),
        () if key::LATENCY_TRACKING_INFO_PERCENTILES.is(name) => {
            let percents: Option<Vec<f64>> = split.iter().map(|w| parse_f64(w)).collect();
            let Some(percents) = percents else {
                return Err(BadValue("Invalid latency-tracking-info-percentiles parameters".into()));
            };
            if !percents.iter().all(|p| (0.0..=100.0).contains(p)) {
                let why = "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]";
                return Err(BadValue(why.into()));
            }
            return Ok(percents.iter().map(f64::to_string).collect::<Vec<_>>().join(" ").into_bytes());
        }
        () if key::REPLICAOF.is(name) => match split[..] {
            [] => {}
            [_, _] if split.join(&b' ').eq_ignore_ascii_case(b"no one") => return Ok(Vec::new()),
            [_, port] if parse_i64(port).is_some_and(|p| (0..=65535).contains(&p)) => {}
            [_, _] => return Err(BadValue("Invalid master port".into())),
            _ => return Err(BadValue("wrong number of arguments".into())),
        },
        () => {}
    }
    Ok(split.join(&b' '))
}

fn output_limits(old: &[u8], words: &[&[u8]]) -> Result<Vec<u8>, BadValue> {
    const CLASSES: [&[u8]; 3] = [b"normal", b"slave", b"pubsub"];
    if words.is_empty() || !words.len().is_multiple_of(4) {
        return Err(BadValue("Wrong number of arguments in buffer limit configuration.".into()));
    }
    let old = old.split(|&b| b == b' ').map(<[u8]>::to_vec).collect::<Vec<_>>();
    let mut limits: Vec<Vec<Vec<u8>>> = old.chunks(4).map(|c| c[1..].to_vec()).collect();
    for four in words.chunks(4) {
        let class = if four[0].eq_ignore_ascii_case(b"replica") { b"slave" } else { four[0] };
        let Some(i) = CLASSES.iter().position(|c| c.eq_ignore_ascii_case(class)) else {
            return Err(BadValue("Invalid client class specified in buffer limit configuration.".into()));
        };
        let (Some(hard), Some(soft), Some(seconds)) =
            (memory(four[1]), memory(four[2]), parse_i64(four[3]).filter(|s| *s >= 0))
        else {
            return Err(BadValue(
                "Error in hard, soft or soft_seconds setting in buffer limit configuration.".into(),
            ));
        };
        if let Some(limit) = limits.get_mut(i) {
            *limit = [hard, soft, seconds].iter().map(|n| n.to_string().into_bytes()).collect();
        }
    }
    let classes = CLASSES.iter().zip(limits);
    let words: Vec<Vec<u8>> = classes.flat_map(|(c, l)| [vec![c.to_vec()], l].concat()).collect();
    Ok(words.join(&b' '))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(config: &mut Config, name: &str, words: &[&str]) -> Result<(), BadValue> {
        let words: Vec<&[u8]> = words.iter().map(|w| w.as_bytes()).collect();
        config.set(find(name.as_bytes()).expect("a directive"), &words)
    }

    #[test]
    fn every_default_is_a_value_of_its_directive() {
        for d in DIRECTIVES.iter().chain(LATER_DIRECTIVES) {
            let words: Vec<&[u8]> = match d.kind {
                Kind::List | Kind::Words(_) => d.default.as_bytes().split(|&b| b == b' ').collect(),
                _ => vec![d.default.as_bytes()],
            };
            assert_eq!(Config::default().set(d, &words), Ok(()), "{}", d.name);
        }
    }

    #[test]
    fn values_are_normalised_and_refused() {
        let mut c = Config::default();
        assert_eq!(set(&mut c, "proto-max-bulk-len", &["2mb"]), Ok(()));
        assert_eq!(c.int(key::PROTO_MAX_BULK_LEN), 2 << 20);
        assert_eq!(set(&mut c, "slave-priority", &["7"]), Ok(()));
        assert_eq!(c.int(key::REPLICA_PRIORITY), 7);
        assert_eq!(set(&mut c, "appendonly", &["YES"]), Ok(()));
        assert!(c.yes(key::APPENDONLY));
        for (given, kept) in [("0", 1), ("100000", 500), ("50", 50)] {
            assert_eq!(set(&mut c, "hz", &[given]), Ok(()));
            assert_eq!(c.int(key::HZ), kept);
        }
        assert_eq!(set(&mut c, "replicaof", &["NO", "one"]), Ok(()));
        assert_eq!(c.bytes(key::REPLICAOF), b"");
        for (name, word, text) in [
            ("port", "x", "argument couldn't be parsed into an integer"),
            ("port", "70000", "argument must be between 0 and 65535 inclusive"),
            ("appendonly", "maybe", "argument must be 'yes' or 'no'"),
            ("maxmemory", "1zz", "argument must be a memory value"),
            ("maxmemory", "99999999999gb", "argument must be a memory value"),
            ("notify-keyspace-events", "x1", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."),
            ("unixsocketperm", "888", "argument couldn't be parsed as an octal number"),
            ("proc-title-template", "{x}", "template format is invalid or contains unknown variables"),
            ("appendfsync", "x", "argument(s) must be one of the following: everysec, always, no, auto"),
            ("save", "1 x", "Invalid save parameters"),
            ("dbfilename", "a/b", "dbfilename can't be a path, just a filename"),
            ("appenddirname", "a/b", "appenddirname can't be a path, just a dirname"),
            (
                "shutdown-on-sigterm",
                "save nosave",
                "shutdown options SAVE and NOSAVE can't be used simultaneously",
            ),
            ("replicaof", "no two", "Invalid master port"),
        ] {
            assert_eq!(set(&mut c, name, &[word]).map_err(|e| e.to_string()), Err(text.into()));
        }
    }

    #[test]
    fn classes_of_events_are_shown_as_redis_shows_them() {
        for (given, shown) in [
            ("KEA", "AKE"),
            ("nKg", "gnK"),
            ("Exm", "xEm"),
            ("g$lshzxetdn", "A"),
            ("tdn", "tdn"),
            ("AKEmn", "AKEm"),
            ("KK", "K"),
            ("", ""),
        ] {
            let mut c = Config::default();
            assert_eq!(set(&mut c, "notify-keyspace-events", &[given]), Ok(()));
            assert_eq!(
                c.shown(find(b"notify-keyspace-events").expect("a directive")),
                shown.as_bytes(),
                "{given}"
            );
        }
    }

    #[test]
    fn buffer_limits_are_set_class_by_class() {
        let mut c = Config::default();
        assert_eq!(set(&mut c, "client-output-buffer-limit", &["replica", "1mb", "0", "5"]), Ok(()));
        assert_eq!(
            c.text(key::CLIENT_OUTPUT_BUFFER_LIMIT),
            "normal 0 0 0 slave 1048576 0 5 pubsub 33554432 8388608 60"
        );
        assert!(set(&mut c, "client-output-buffer-limit", &["foo", "0", "0", "0"]).is_err());
        assert!(set(&mut c, "client-output-buffer-limit", &["normal", "0"]).is_err());
    }

    #[test]
    fn matching_gives_both_names() {
        let names: Vec<_> =
            Config::default().matching(&[b"*-PRIORITY"]).into_iter().map(|(n, _)| n).collect();
        assert_eq!(names, ["replica-priority", "slave-priority"]);
    }
}
