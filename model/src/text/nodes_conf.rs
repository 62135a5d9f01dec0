//! Reads and writes the text of nodes.conf. It writes the format of Redis 7.0, with the
//! `tls-port` of 7.2, and reads those of 7.0 and later (cluster.c `clusterLoadConfig`, 7.0:138, `clusterSaveConfig`, 7.0:414).
//!
//! The shell reads, writes and locks the file.
//! [`NodeState::from_saved`](crate::NodeState::from_saved) makes a node from what was read.

use core::fmt;
use std::collections::BTreeMap;

use crate::compact::Gather;
use crate::state::{Saved, SavedNode};
use crate::text::node_line::{NodeLine, Stamps};
use crate::text::words::split_words;
use crate::types::address::{Address, Flags, MAX_HOSTNAME_LEN, MAX_IP_LEN, is_host_text};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{SLOTS, Slot, SlotSet};

/// The text of the file.
pub fn render(saved: &Saved, stamps: &impl Stamps) -> String {
    render_for(saved, stamps, None, false)
}

/// The text of the file, with the [records of hand-overs](crate::NodeState::saved_handovers) if there are
/// any. They are the variable `handovers`, which other servers skip.
///
/// As in Redis 7.2, an address has the plain port, and the port for TLS is the auxiliary value `tls-port`.
/// `tls_cluster` is the value of that directive.
pub fn render_for(saved: &Saved, stamps: &impl Stamps, handovers: Option<&str>, tls_cluster: bool) -> String {
    let mut out = String::new();
    for node in &saved.nodes {
        let is_me = node.id == saved.me;
        let (port, tls_port) = node.address.ports(tls_cluster);
        let line = NodeLine {
            id: &node.id,
            ip: &node.address.ip,
            port,
            tls_port,
            cport: node.address.cport,
            hostname: node.hostname.as_deref(),
            flags: node.flags.set(Flags::MYSELF, is_me),
            master: node.master.as_ref(),
            epoch: node.config_epoch,
            slots: &node.slots,
            open: is_me.then_some((&saved.migrating, &saved.importing)),
        };
        line.write(stamps, &mut out);
        out.push('\n');
    }
    let (current, vote) = (saved.current_epoch, saved.last_vote_epoch);
    let records = handovers.map_or(String::new(), |records| format!(" handovers {records}"));
    out.push_str(&format!("vars currentEpoch {current} lastVoteEpoch {vote}{records}\n"));
    out
}

/// Returns each value of the variable `handovers` in a file that [`parse`] accepts, for
/// [`NodeState::load_handovers`](crate::NodeState::load_handovers).
pub fn handovers(text: &[u8]) -> Vec<String> {
    variable(text, b"handovers")
}

/// Returns the value for [`NodeState::load_views`](crate::NodeState::load_views), if the file has one.
pub fn views(text: &[u8]) -> Option<String> {
    let of_own_line = text.split(|&b| b == b'\n').find_map(|line| line.strip_prefix(b"views "));
    of_own_line
        .map(|value| String::from_utf8_lossy(value).trim_end().to_owned())
        .or_else(|| variable(text, b"views").pop())
}

fn variable(text: &[u8], wanted: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    for words in text.split(|&b| b == b'\n').filter_map(split_words) {
        let Some((_, vars)) = words.split_first().filter(|(first, _)| first.eq_ignore_ascii_case(b"vars"))
        else {
            continue;
        };
        let named = vars.as_chunks().0.iter().filter(|[name, _]| name.eq_ignore_ascii_case(wanted));
        values.extend(named.map(|[_, value]| String::from_utf8_lossy(value).into_owned()));
    }
    values
}

/// Reads the text of a file. Returns `None` for an empty one, with which a new node begins.
///
/// It reads what Redis 7.0 reads, with these differences:
/// - Numbers must be numbers.
/// - It is an error if a node is listed twice, is its own master, or is both master and replica.
/// - A line of a node in handshake is checked and left out. Redis never writes such a line.
/// - Addresses and hostnames must fit into a message.
/// - Auxiliary values after the hostname, which versions since 7.2 write, are skipped, except for the
///   ports.
///
/// A slot that is listed twice belongs to the first line. A master that has no line of its own is
/// created later, by `from_saved`.
pub fn parse(text: &[u8]) -> Result<Option<Loaded>, LoadError> {
    parse_for(text, false)
}

/// Like [`parse`], for a node with this value of `tls-cluster`. Without the auxiliary value `tls-port`
/// or `tcp-port`, an address has the kind of port that the cluster uses.
pub fn parse_for(text: &[u8], tls_cluster: bool) -> Result<Option<Loaded>, LoadError> {
    load(text, Loader { tls_cluster, ..Loader::default() })
}

/// Like [`parse`], for a reply to CLUSTER NODES. Managed services put a host name of up to 255
/// bytes in place of the IP address. No node can start from such a view, because the bus has no
/// room for the name.
pub fn parse_view(text: &[u8]) -> Result<Option<Loaded>, LoadError> {
    load(text, Loader { longest_host: MAX_HOSTNAME_LEN, ..Loader::default() })
}

fn load(text: &[u8], mut loader: Loader) -> Result<Option<Loaded>, LoadError> {
    if text.is_empty() {
        return Ok(None);
    }
    for (i, line) in text.split(|&b| b == b'\n').enumerate() {
        loader.line(line).map_err(|problem| LoadError { line: Some(i + 1), problem })?;
    }
    loader.finish().map(Some)
}

/// Reads slots from the words of a line. Returns the slots that the node owns, the migrating slots,
/// and the importing slots.
pub(crate) fn parse_slots<'a>(
    words: impl Iterator<Item = &'a [u8]>,
) -> Result<(SlotSet, Open, Open), String> {
    let mut loader = Loader::default();
    let slots = loader.slots(words)?;
    Ok((slots, loader.migrating, loader.importing))
}

/// Open slots, and the other node of each.
type Open = BTreeMap<Slot, NodeId>;

/// The contents of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// What the core starts with.
    pub saved: Saved,
    /// The other values in the line of each node in `saved`.
    pub beside: BTreeMap<NodeId, Beside>,
}

/// The values in a line that are not part of the saved state. When Redis loads the file, it
/// replaces each time stamp that is not 0 by the current time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Beside {
    /// PING-SENT in ms.
    pub ping_sent_ms: u64,
    /// PONG-RECEIVED in ms.
    pub pong_received_ms: u64,
    /// LINK-STATE was `connected`. The loader of Redis does not look at it.
    pub connected: bool,
}

impl Stamps for Loaded {
    fn ping_sent_ms(&self, node: &NodeId) -> u64 {
        self.beside.get(node).map_or(0, |b| b.ping_sent_ms)
    }

    fn pong_received_ms(&self, node: &NodeId) -> u64 {
        self.beside.get(node).map_or(0, |b| b.pong_received_ms)
    }

    fn connected(&self, node: &NodeId) -> bool {
        self.beside.get(node).is_some_and(|b| b.connected)
    }
}

/// What is wrong with a file. Redis then logs "Unrecoverable error: corrupted cluster config file"
/// and exits with status 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadError {
    /// The number of the wrong line, counted from 1, if the error is in one line.
    pub line: Option<usize>,
    /// What is wrong.
    pub problem: String,
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.problem),
            None => f.write_str(&self.problem),
        }
    }
}

impl core::error::Error for LoadError {}

struct Loader {
    nodes: BTreeMap<NodeId, (SavedNode, Beside)>,
    me: Option<NodeId>,
    taken: SlotSet,
    current_epoch: Epoch,
    last_vote_epoch: Epoch,
    migrating: Open,
    importing: Open,
    tls_cluster: bool,
    longest_host: usize,
}

impl Default for Loader {
    fn default() -> Self {
        Self {
            nodes: BTreeMap::new(),
            me: None,
            taken: SlotSet::new(SLOTS),
            current_epoch: Epoch::ZERO,
            last_vote_epoch: Epoch::ZERO,
            migrating: Open::new(),
            importing: Open::new(),
            tls_cluster: false,
            longest_host: MAX_IP_LEN,
        }
    }
}

impl Loader {
    fn line(&mut self, line: &[u8]) -> Result<(), String> {
        let words = split_words(line).ok_or("a quote that is not closed, or ends within a word")?;
        match words.split_first() {
            None => Ok(()),
            Some((first, rest)) if first.eq_ignore_ascii_case(b"vars") => self.vars(rest),
            Some((first, [_])) if first == b"views" => Ok(()),
            Some(_) => self.node(&words),
        }
    }

    fn vars(&mut self, words: &[Vec<u8>]) -> Result<(), String> {
        for pair in words.chunks(2) {
            let [name, value] = pair else {
                return Err(format!("vars: {} has no value", shown(&pair[0])));
            };
            if name.eq_ignore_ascii_case(b"currentEpoch") {
                self.current_epoch = Epoch(number(value, "currentEpoch")?);
            } else if name.eq_ignore_ascii_case(b"lastVoteEpoch") {
                self.last_vote_epoch = Epoch(number(value, "lastVoteEpoch")?);
            }
        }
        Ok(())
    }

    fn node(&mut self, words: &[Vec<u8>]) -> Result<(), String> {
        let [id, address, flags, master, ping, pong, epoch, link, slots @ ..] = words else {
            return Err(format!("{} words, a node takes at least 8", words.len()));
        };
        let id = node_id(id)?;
        let (address, hostname) = parse_address(address, self.tls_cluster, self.longest_host)?;
        let flags = parse_flags(flags)?;
        let master = if master == b"-" { None } else { Some(node_id(master)?) };
        if master == Some(id) {
            return Err(format!("node {id} is its own master"));
        }
        if flags.any(Flags::MYSELF) && self.me.replace(id).is_some() {
            return Err("a second node with the flag myself".into());
        }
        let beside = Beside {
            ping_sent_ms: number(ping, "ping time")?,
            pong_received_ms: number(pong, "pong time")?,
            connected: link == b"connected",
        };
        let config_epoch = Epoch(number(epoch, "config epoch")?);
        let slots = self.slots(slots.iter().map(Vec::as_slice))?;
        let in_handshake = flags.any(Flags::HANDSHAKE) && !flags.any(Flags::MYSELF);
        let flags = flags.without(Flags::HANDSHAKE);
        let node = SavedNode { id, address, hostname, flags, master, config_epoch, slots };
        if !in_handshake && self.nodes.insert(id, (node, beside)).is_some() {
            return Err(format!("node {id} is listed twice"));
        }
        Ok(())
    }

    /// Returns the slots of a line that no earlier line has, and notes the open slots.
    fn slots<'a>(&mut self, words: impl Iterator<Item = &'a [u8]>) -> Result<SlotSet, String> {
        let mut slots = SlotSet::new(SLOTS);
        for word in words {
            if let Some(open) = word.strip_prefix(b"[") {
                self.open_slot(open).ok_or_else(|| format!("bad open slot {}", shown(word)))?;
                continue;
            }
            let (first, last) = range(word).ok_or_else(|| format!("bad slots {}", shown(word)))?;
            for s in first..=last {
                if self.taken.insert(Slot::new(s)) {
                    slots.insert(Slot::new(s));
                }
            }
        }
        Ok(slots)
    }

    /// Reads what follows the bracket of `[slot->-node]` or `[slot-<-node]`.
    fn open_slot(&mut self, text: &[u8]) -> Option<()> {
        let dash = text.iter().position(|&b| b == b'-')?;
        let (slot, rest) = text.split_at(dash);
        let slot = Slot::new(slot_number(slot)?);
        let id = |bytes| NodeId::parse(bytes).ok();
        match rest.strip_suffix(b"]")? {
            [b'-', b'>', b'-', node @ ..] => self.migrating.insert(slot, id(node)?),
            [b'-', b'<', b'-', node @ ..] => self.importing.insert(slot, id(node)?),
            _ => return None,
        };
        Some(())
    }

    fn finish(self) -> Result<Loaded, LoadError> {
        let me =
            self.me.ok_or_else(|| LoadError { line: None, problem: "no node has the flag myself".into() })?;
        let beside = self.nodes.iter().map(|(&id, (_, beside))| (id, *beside)).into_map();
        let saved = Saved {
            me,
            current_epoch: self.current_epoch,
            last_vote_epoch: self.last_vote_epoch,
            nodes: self.nodes.into_values().map(|(node, _)| node).collect(),
            migrating: self.migrating,
            importing: self.importing,
        };
        Ok(Loaded { saved, beside })
    }
}

/// `IP:PORT[@CPORT][,HOSTNAME][,AUX=VALUE]...`
fn parse_address(
    word: &[u8],
    tls_cluster: bool,
    longest_host: usize,
) -> Result<(Address, Option<Box<str>>), String> {
    let bad = || format!("bad address {}", shown(word));
    let mut parts = word.split(|&b| b == b',');
    let place = parts.next().ok_or_else(bad)?;
    let hostname = host_text(parts.next().unwrap_or_default()).ok_or_else(bad)?;
    let colon = place.iter().rposition(|&b| b == b':').ok_or_else(bad)?;
    let ip = host_text(&place[..colon]).filter(|ip| ip.len() <= longest_host).ok_or_else(bad)?;
    let mut ports = place[colon + 1..].splitn(2, |&b| b == b'@');
    let port: u16 = decimal(ports.next().unwrap_or_default()).ok_or_else(bad)?;
    let cport = match ports.next() {
        Some(cport) => decimal(cport),
        None => port.checked_add(10_000),
    };
    let mut address = Address { ip: ip.into(), port, pport: 0, cport: cport.ok_or_else(bad)? };
    let auxiliary = |name: &[u8]| {
        let value = parts.clone().find_map(|part| part.strip_prefix(name));
        value.map(|value| decimal::<u16>(value).ok_or_else(bad)).transpose()
    };
    let (plain, tls) = (auxiliary(b"tcp-port=")?, auxiliary(b"tls-port=")?);
    if plain.or(tls).is_some() {
        address = address.with_ports((plain.unwrap_or(port), tls.unwrap_or(port)), tls_cluster);
    }
    Ok((address, if hostname.is_empty() { None } else { Some(hostname.into()) }))
}

fn parse_flags(word: &[u8]) -> Result<Flags, String> {
    let mut all = Flags::NONE;
    for name in word.split(|&b| b == b',') {
        let known = Flags::NAMES.iter().find(|(_, n)| name.eq_ignore_ascii_case(n.as_bytes()));
        match known {
            Some((flag, _)) => all = all.with(*flag),
            None if name.eq_ignore_ascii_case(b"noflags") => {}
            None => return Err(format!("unknown flag {}", shown(name))),
        }
    }
    if all.has_two_roles() {
        return Err("a node that is both master and slave".into());
    }
    Ok(all)
}

/// Reads `a` or `a-b`, where `b` is not less than `a`.
fn range(word: &[u8]) -> Option<(u16, u16)> {
    let mut ends = word.splitn(2, |&b| b == b'-');
    let first = slot_number(ends.next()?)?;
    let last = ends.next().map_or(Some(first), slot_number)?;
    (first <= last).then_some((first, last))
}

fn slot_number(text: &[u8]) -> Option<u16> {
    decimal(text).filter(|&s| s < SLOTS)
}

fn host_text(text: &[u8]) -> Option<&str> {
    if is_host_text(text) { core::str::from_utf8(text).ok() } else { None }
}

fn node_id(word: &[u8]) -> Result<NodeId, String> {
    NodeId::parse(word).map_err(|e| format!("{}: {e}", shown(word)))
}

fn number(word: &[u8], what: &str) -> Result<u64, String> {
    decimal(word).ok_or_else(|| format!("bad {what} {}", shown(word)))
}

/// Reads a number that consists of digits only, without a sign or a space.
fn decimal<N: core::str::FromStr>(text: &[u8]) -> Option<N> {
    let digits = core::str::from_utf8(text).ok()?;
    if digits.bytes().all(|b| b.is_ascii_digit()) { digits.parse().ok() } else { None }
}

/// A word of the file for an error text, cut where it is long.
fn shown(word: &[u8]) -> String {
    let cut = &word[..word.len().min(100)];
    format!("\"{}\"{}", cut.escape_ascii(), if cut.len() < word.len() { "..." } else { "" })
}

#[cfg(test)]
mod tests;
