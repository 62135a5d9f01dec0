//! Compares the values that two nodes hold of a key.
//!
//! If the results of DUMP are equal, so are the values. Otherwise the values may still be equal,
//! because the encoding depends on the server, its version and the history of the value. Then the
//! contents are compared, depending on the type.

use std::fmt;

use crate::admin::client::{Peer, short};
use crate::admin::resp::Value;
use crate::admin::{Error, Result};

const MAX_ATTEMPTS: usize = 20;

/// Describes the value of a key at a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Held {
    /// Its type.
    kind: String,
    /// The text of a string, or the length of the DUMP for other types.
    shown: String,
    /// The time until it expires, in milliseconds. Negative if it does not expire.
    ttl_ms: i64,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {} {}", self.kind, self.shown)?;
        if self.ttl_ms >= 0 { write!(f, " that expires in {} ms", self.ttl_ms) } else { Ok(()) }
    }
}

/// The result of comparing a key at two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Compared {
    /// At least one of the nodes does not have the key any more.
    Alone,
    Equal,
    /// The values of both nodes.
    Different(Held, Held),
}

pub(crate) fn compare(here: &mut Peer, there: &mut Peer, key: &[u8]) -> Result<Compared> {
    for _ in 1..MAX_ATTEMPTS {
        match compare_once(here, there, key) {
            // The comparison begins again.
            Err(Error::KeyChanged(_)) => {}
            compared => return compared,
        }
    }
    compare_once(here, there, key)
}

impl Peer {
    /// Whether this node has each key of another one with an equal value, in the selected database.
    pub(crate) fn has_all_keys_of(&mut self, other: &mut Self) -> Result<bool> {
        const KEYS_AT_ONCE: usize = 64;
        let mut cursor = None;
        while let Some(keys) = other.scan(&mut cursor)? {
            for keys in keys.chunks(KEYS_AT_ONCE) {
                let requests = Vec::from_iter(keys.iter().map(|key| vec![&b"DUMP"[..], key]));
                let dumps = self.call_all(&requests)?.into_iter().zip(other.call_all(&requests)?);
                for (key, dumps) in keys.iter().zip(dumps) {
                    match dumps {
                        // The key has expired.
                        (_, Value::Nil) => {}
                        (Value::Bulk(own), Value::Bulk(its))
                            if own == its || compare(self, other, key)? == Compared::Equal => {}
                        _ => return Ok(false),
                    }
                }
            }
        }
        Ok(true)
    }
}

fn compare_once(here: &mut Peer, there: &mut Peer, key: &[u8]) -> Result<Compared> {
    let (Some(mine), Some(its)) = (dump(here, key)?, dump(there, key)?) else { return Ok(Compared::Alone) };
    if mine == its {
        return Ok(Compared::Equal);
    }
    let kinds = [kind(here, key)?, kind(there, key)?];
    if kinds[0] == kinds[1]
        && let Some(content) = content(here, &kinds[0], key)?
        && Some(content) == self::content(there, &kinds[1], key)?
    {
        return Ok(Compared::Equal);
    }
    let [first, second] = kinds;
    Ok(Compared::Different(held(here, first, key, &mine)?, held(there, second, key, &its)?))
}

/// Returns the DUMP of a key, or `None` if the node does not have it. The RDB version and the
/// checksum at the end are removed, because they depend on the server.
fn dump(node: &mut Peer, key: &[u8]) -> Result<Option<Vec<u8>>> {
    let words: [&[u8]; 2] = [b"DUMP", key];
    match node.call_asking(&words)? {
        Value::Nil => Ok(None),
        // The source has the slot in state MIGRATING, and does not hold the key any more.
        Value::Error(e) if e.starts_with("ASK ") => Ok(None),
        Value::Bulk(mut bytes) if bytes.len() > 10 => {
            bytes.truncate(bytes.len() - 10);
            Ok(Some(bytes))
        }
        other => Err(node.unexpected(&words, &other)),
    }
}

/// Sends a request about a key that the node has just had.
fn read(node: &mut Peer, words: &[&[u8]]) -> Result<Value> {
    let reply = node.call_asking(words)?;
    let has_changed = match &reply {
        Value::Nil | Value::Int(-2) => true,
        Value::Status(kind) => kind == "none",
        Value::Error(e) => e.starts_with("ASK ") || e.starts_with("WRONGTYPE "),
        _ => false,
    };
    match has_changed {
        true => {
            Err(node
                .about("a key at two nodes", Error::KeyChanged("it changes during each comparison".into())))
        }
        false => Ok(reply),
    }
}

fn kind(node: &mut Peer, key: &[u8]) -> Result<String> {
    let words: [&[u8]; 2] = [b"TYPE", key];
    match read(node, &words)? {
        Value::Status(kind) => Ok(short(&kind)),
        other => Err(node.unexpected(&words, &other)),
    }
}

/// Returns the elements of a value in an order that does not depend on its encoding. Returns `None`
/// for types that consist of more than their elements.
fn content(node: &mut Peer, kind: &str, key: &[u8]) -> Result<Option<Vec<Vec<u8>>>> {
    let (words, pairs, ordered): (Vec<&[u8]>, bool, bool) = match kind {
        "string" => (vec![b"GET", key], false, true),
        "list" => (vec![b"LRANGE", key, b"0", b"-1"], false, true),
        "set" => (vec![b"SMEMBERS", key], false, false),
        "hash" => (vec![b"HGETALL", key], true, false),
        "zset" => (vec![b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"], true, true),
        _ => return Ok(None),
    };
    let values = match read(node, &words)? {
        Value::Array(values) => values,
        one @ Value::Bulk(_) => vec![one],
        other => return Err(node.unexpected(&words, &other)),
    };
    let mut parts = Vec::with_capacity(values.len());
    for value in values {
        match value {
            Value::Bulk(bytes) => parts.push(bytes),
            other => return Err(node.unexpected(&words, &other)),
        }
    }
    if kind == "zset" {
        unify_scores(&mut parts);
    }
    if ordered {
        return Ok(Some(parts));
    }
    let step = if pairs { 2 } else { 1 };
    let mut groups: Vec<&[Vec<u8>]> = parts.chunks(step).collect();
    groups.sort_unstable();
    Ok(Some(groups.concat()))
}

/// Gives equal scores equal texts. Servers write one score with different numbers of digits.
fn unify_scores(members_and_scores: &mut [Vec<u8>]) {
    for text in members_and_scores.iter_mut().skip(1).step_by(2) {
        if let Ok(score) = String::from_utf8_lossy(text).parse::<f64>() {
            *text = format!("{score:e}").into_bytes();
        }
    }
}

fn held(node: &mut Peer, kind: String, key: &[u8], dump: &[u8]) -> Result<Held> {
    let words: [&[u8]; 2] = [b"PTTL", key];
    let ttl_ms = match read(node, &words)? {
        Value::Int(ms) => ms,
        other => return Err(node.unexpected(&words, &other)),
    };
    let shown = match content(node, &kind, key)?.as_deref() {
        Some([text]) if kind == "string" => {
            let cut = &text[..text.len().min(40)];
            let more = if cut.len() < text.len() { "..." } else { "" };
            format!("of {} bytes (\"{}\"{more})", text.len(), cut.escape_ascii())
        }
        _ => format!("of {} bytes when dumped", dump.len()),
    };
    Ok(Held { kind, shown, ttl_ms })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::admin::client::Access;

    #[test]
    fn scores_are_compared_as_numbers_and_members_as_texts() {
        let unified = |words: &str| {
            let mut parts: Vec<Vec<u8>> = words.split(' ').map(Vec::from).collect();
            unify_scores(&mut parts);
            parts
        };
        assert_eq!(unified("a 0.1 b 100000000000000000"), unified("a 0.10000000000000001 b 1e+17"));
        assert_ne!(unified("a 0.3"), unified("a 0.30000000000000004"));
        assert_ne!(unified("0.1 1"), unified("0.10000000000000001 1"));
    }

    #[test]
    fn a_client_may_delete_the_key_between_any_two_requests() -> Result<()> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let node = |replies: &[&str]| -> Result<_> {
            let peer = Peer::open("127.0.0.1", listener.local_addr()?.port(), &Access::default())?;
            let mut server = listener.accept()?.0;
            server.write_all(format!("+OK\r\n{}\r\n", replies.join("\r\n+OK\r\n")).as_bytes())?;
            Ok((peer, server))
        };
        let mine = ["$11\r\na0123456789", "+string", "$1\r\na", ":-1"];
        let its = ["$11\r\nb0123456789", "+string", "$1\r\nb"];
        for (at, reply) in
            [(1, "+none"), (1, "-ASK 0 a:1"), (2, "$-1"), (2, "-WRONGTYPE a"), (3, ":-2"), (4, "$-1")]
        {
            let mut here = node(&[&mine[..at], &[reply, "$-1"]].concat())?;
            let mut there = node(&[&its[..at.min(3)], &its[..1]].concat())?;
            assert_eq!(compare(&mut here.0, &mut there.0, b"k")?, Compared::Alone, "{at} {reply}");
        }
        Ok(())
    }
}
