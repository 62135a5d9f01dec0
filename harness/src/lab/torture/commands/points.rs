//! Reads the requests of a program, and names the points at which a fault can strike.
//!
//! The order in which a program visits nodes varies with their ids, and the number of its reads
//! with time. So a point is not a position among all requests.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use clap::ValueEnum;

use super::name;
use super::nodes::Role;

/// Commands whose second word is a part of their name.
const FAMILIES: &str = "acl client cluster command config function memory module object pubsub script xinfo";
/// Both programs and servers begin a connection with these commands.
const GREETINGS: &str = "auth hello ping select cluster-myid client-setinfo command-docs";
/// A connection that goes on with one of these commands comes from a server.
const OF_SERVERS: &str = "replconf psync sync restore-asking cluster-syncslots";
/// These commands can delete keys at the node that gets them.
const DESTROYING: &str = "cluster-reset cluster-replicate cluster-flushslot flushall flushdb del unlink";
/// These commands or families change at most their connection. Any other one counts as a change,
/// and so does SYNC, which makes a server fork.
const READING: &str = "info cluster-nodes cluster-info cluster-countkeysinslot cluster-getkeysinslot config-get \
    cluster-slots cluster-shards cluster-links cluster-keyslot cluster-replicas cluster-slaves cluster-files \
    cluster-myshardid cluster-getslotmigrations cluster-migration-status cluster-count-failure-reports \
    cluster-slot-stats client-id client-list client-info client-setname client-getname client-tracking \
    client-no-evict client-no-touch client-capa acl-list acl-dryrun acl-whoami acl-getuser acl-users acl-cat \
    function-list function-dump module-list command memory object pubsub xinfo role time dbsize echo quit \
    lastsave multi exec discard watch unwatch asking readonly readwrite wait waitaof publish subscribe \
    unsubscribe scan keys randomkey exists type ttl pttl expiretime pexpiretime dump get mget getrange strlen \
    llen lrange scard smembers srandmember sscan hlen hget hgetall hrandfield hscan zcard zrange zscan xlen \
    xrange eval_ro evalsha_ro fcall_ro replconf";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Point {
    /// The n-th request with this command at this node, from 1.
    Change(Role, String, usize),
    /// After this number of changing requests, the n-th other request, from 1.
    Read(usize, usize),
    /// The program has ended.
    End,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change(role, command, n) => write!(f, "{}:{command}:{n}", name(*role)),
            Self::Read(changes, n) => write!(f, "read:{changes}:{n}"),
            Self::End => f.write_str("end"),
        }
    }
}

impl FromStr for Point {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || match text.split(':').collect::<Vec<_>>()[..] {
            ["end"] => Some(Self::End),
            ["read", changes, n] => Some(Self::Read(changes.parse().ok()?, n.parse().ok()?)),
            [role, command, n] => {
                Some(Self::Change(Role::from_str(role, false).ok()?, command.into(), n.parse().ok()?))
            }
            _ => None,
        };
        parse().ok_or("use a point such as source:migrate:2, read:3:1 or end")
    }
}

/// A request that the program has sent.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) point: Point,
    pub(super) node: Role,
    /// Its first words.
    pub(super) text: String,
}

impl Request {
    pub(super) fn changes(&self) -> bool {
        matches!(self.point, Point::Change(..))
    }

    pub(super) fn can_destroy(&self) -> bool {
        matches!(&self.point, Point::Change(_, command, _) if is_among(DESTROYING, command))
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (to {})", self.text, name(self.node))
    }
}

/// A request before it has its point.
pub(super) struct Command {
    /// Such as `migrate` or `cluster-setslot-node`.
    pub(super) name: String,
    /// Programs test their permissions with requests that must fail: these lack arguments, or have
    /// a payload that is too short for its checksum.
    is_probe: bool,
    pub(super) text: String,
}

impl Command {
    pub(super) fn new(words: &[&[u8]]) -> Self {
        let word = |at: usize| match words.get(at).copied().unwrap_or_default() {
            [] => "\"\"".to_string(),
            word => word[..word.len().min(40)].escape_ascii().to_string(),
        };
        let mut name = word(0).to_ascii_lowercase();
        if words.len() > 1 && is_among(FAMILIES, &name) {
            name = format!("{name}-{}", word(1).to_ascii_lowercase());
        }
        match name.as_str() {
            // Trials with COPY vary in number, and must not shift the points of the move.
            "migrate" if words.iter().skip(6).any(|it| it.eq_ignore_ascii_case(b"copy")) => name += "-copy",
            "cluster-setslot" => name = format!("{name}-{}", word(3).to_ascii_lowercase()),
            "cluster-migration" => name = format!("{name}-{}", word(2).to_ascii_lowercase()),
            _ => {}
        }
        let more = (words.len() > 6).then(|| "...".to_string());
        let is_short = |at: usize| words.get(at).is_none_or(|payload| payload.len() < 10);
        let is_probe = match name.as_str() {
            "restore" => is_short(3),
            "function-restore" => is_short(2),
            "cluster-migrateslots" | "cluster-migration-import" => words.len() < 5,
            "restore-asking" => is_short(3),
            _ if name.starts_with("cluster-") => word(2) == "none",
            _ => name == "migrate" && word(2) == "none",
        };
        Self {
            name,
            is_probe,
            text: (0..words.len().min(6)).map(word).chain(more).collect::<Vec<_>>().join(" "),
        }
    }

    pub(super) fn is_greeting(&self) -> bool {
        is_among(GREETINGS, &self.name)
    }

    pub(super) fn is_of_server(&self) -> bool {
        // `redis-cli --rdb` begins with this request. A replica names its port, or more abilities.
        is_among(OF_SERVERS, &self.name) && self.text != "REPLCONF capa eof"
    }

    pub(super) fn changes(&self) -> bool {
        static READS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| READING.split(' ').collect());
        let family = self.name.split('-').next().unwrap_or_default();
        !self.is_probe && !READS.contains(self.name.as_str()) && !READS.contains(family)
    }

    /// Gives the request its point, after the `earlier` ones of the program.
    pub(super) fn place(self, node: Role, earlier: &[Request]) -> Request {
        let is_alike = |it: &&Request| matches!(&it.point, Point::Change(at, name, _) if *at == node && *name == self.name);
        let point = match earlier.last().map(|it| &it.point) {
            _ if self.changes() => {
                Point::Change(node, self.name.clone(), 1 + earlier.iter().filter(is_alike).count())
            }
            Some(Point::Read(changes, n)) => Point::Read(*changes, n + 1),
            _ => Point::Read(earlier.iter().filter(|it| it.changes()).count(), 1),
        };
        Request { point, node, text: self.text }
    }
}

fn is_among(list: &str, name: &str) -> bool {
    list.split(' ').any(|it| it == name)
}

/// Returns the length of the request with which `bytes` begin, if it is complete. `word` gets its
/// words. Anything but an array is an inline request, and ends with its line.
pub(super) fn frame<'a>(bytes: &'a [u8], mut word: impl FnMut(&'a [u8])) -> Option<usize> {
    if *bytes.first()? != b'*' {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        bytes[..end].split(u8::is_ascii_whitespace).filter(|it| !it.is_empty()).for_each(word);
        return Some(end + 1);
    }
    let (count, mut at) = header(bytes, 0)?;
    for _ in 0..count {
        let (length, first) = header(bytes, at)?;
        at = first + length + 2;
        if at > bytes.len() {
            return None;
        }
        word(&bytes[first..at - 2]);
    }
    Some(at)
}

/// Returns the number in the line that begins at `at`, and the position of the next line.
fn header(bytes: &[u8], mut at: usize) -> Option<(usize, usize)> {
    let mut number = 0;
    while at < bytes.len() {
        match bytes[at] {
            b'\n' => return Some((number, at + 1)),
            digit @ b'0'..=b'9' if number < 1 << 27 => number = number * 10 + usize::from(digit - b'0'),
            _ => {}
        }
        at += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_framed_only_when_it_is_complete() {
        for request in [&b"*2\r\n$3\r\nGET\r\n$2\r\n\r\n\r\n"[..], b"GET a\r\n"] {
            assert!((0..request.len()).all(|end| frame(&request[..end], |_| {}).is_none()));
            assert_eq!(frame(&request.repeat(2), |_| {}), Some(request.len()));
        }
        assert_eq!(frame(b"*1\r\n$99999999999999999999999\r\n", |_| {}), None);
    }

    #[test]
    fn an_unknown_command_is_a_change_and_each_point_can_be_named_again() {
        let mut requests = Vec::new();
        for (line, point) in [
            ("INFO", "read:0:1"),
            ("cluster SETSLOT 0 NODE a", "source:cluster-setslot-node:1"),
            ("JSON.SET a", "source:json.set:1"),
            ("MEMORY USAGE a", "read:2:1"),
            ("CLUSTER NODES", "read:2:2"),
            ("JSON.SET b", "source:json.set:2"),
        ] {
            let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            let request = Command::new(&words).place(Role::Source, &requests);
            assert_eq!(request.point.to_string(), point);
            assert_eq!(point.parse(), Ok(request.point.clone()));
            requests.push(request);
        }
    }
}
