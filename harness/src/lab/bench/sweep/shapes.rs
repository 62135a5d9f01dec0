//! Measures the memory of keys in many shapes: as written, after loading, and after deletions.
//!
//! The figure is the growth of `used_memory`, which `maxmemory` limits. The resident memory would
//! need a new process and far more data for each shape.

use std::io;

use super::{mixed, send};
use crate::admin::resp::info_field;
use crate::lab::bench::{Figure, Plan, Unit};
use crate::lab::cluster::Node;

/// These options allow DEBUG RELOAD, and turn off the statistics that take memory.
pub(super) const OPTIONS: &[&str] = &[
    "--enable-debug-command",
    "yes",
    "--rdbcompression",
    "no",
    "--latency-tracking",
    "no",
    "--slowlog-max-len",
    "0",
];
const SIZES: [u64; 8] = [1, 4, 10, 30, 100, 300, 1000, 100_000];
/// The keys of a shape have about this number of elements together.
const ELEMENTS: u64 = 12_000;
const MAX_KEYS: u64 = 1200;
/// The keys share hash tags, so that their slots are as full as in a node with a million keys.
const KEYS_IN_SLOT: u64 = 60;
/// A request has at most this number of elements.
const BATCH: usize = 50;

/// The name of each type, and its requests that add and delete elements. The words after `|` repeat
/// for each element. `k` is the key, `c` the number of elements, `e` an element, `f` its field, `s`
/// its score, and `i` its id.
const TYPES: [(&str, &str, &str); 7] = [
    ("string", "SET k e", ""),
    ("list", "RPUSH k|e", "LPOP k c|"),
    ("set", "SADD k|e", "SREM k|e"),
    ("zset", "ZADD k|s e", "ZREM k|e"),
    ("hash", "HSET k|f e", "HDEL k|f"),
    ("hash with field expiry", "HSETEX k EX 99999 FIELDS c|f e", "HDEL k|f"),
    ("stream", "XADD k i field e", "XDEL k|i"),
];

#[derive(Clone, Copy)]
enum Content {
    /// Numbers from this one on.
    Numbers(u64),
    /// Texts of this length.
    Texts(usize),
}

const CONTENTS: [(&str, Content); 5] = [
    ("small number", Content::Numbers(0)),
    ("10 digits", Content::Numbers(1_700_000_000)),
    ("16 bytes", Content::Texts(16)),
    ("200 bytes", Content::Texts(200)),
    ("1500 bytes", Content::Texts(1500)),
];

/// Shapes in which rounding, spare room or the tables of a slot weigh most: a name, a request as in
/// [`TYPES`], the number of elements, and their content. `h` is a score with a fraction, and
/// `;` separates requests.
const EDGES: [(&str, &str, u64, Content); 14] = [
    ("counter", "SET k e", 1, Content::Numbers(1_700_000_000)),
    ("counter, key expiry", "SET k e EX 99999", 1, Content::Numbers(0)),
    ("bitmap of 1 byte", "SETBIT k e 1", 1, Content::Numbers(7)),
    ("bitmap of 1000 bytes", "SETBIT k e 1", 1, Content::Numbers(7999)),
    ("appended string, 3 x 7 bytes", "APPEND k e", 3, Content::Texts(7)),
    ("HyperLogLog of 600", "PFADD k|e", 600, Content::Numbers(0)),
    ("list, 1 x 21 bytes", "RPUSH k|e", 1, Content::Texts(21)),
    ("set, 6 x 10 digits", "SADD k|e", 6, Content::Numbers(1_700_000_000)),
    ("zset with fractions, 20 x small number", "ZADD k|h e", 20, Content::Numbers(0)),
    ("hash, 1 x 6 bytes", "HSET k|f e", 1, Content::Texts(6)),
    ("stream, 1 x 4100 bytes", "XADD k i field e", 1, Content::Texts(4100)),
    ("empty stream with a group", "XGROUP CREATE k e 0 MKSTREAM", 1, Content::Texts(6)),
    (
        "empty stream with a consumer",
        "XGROUP CREATE k e 0 MKSTREAM;XGROUP CREATECONSUMER k e e",
        1,
        Content::Texts(6),
    ),
    ("19 digits, short key", "SET k e", 1, Content::Numbers(1 << 62)),
];
/// The slots of these shapes are as full as in nodes with one, seven and 130 million keys.
const EDGE_KEYS_IN_SLOT: [u64; 3] = [KEYS_IN_SLOT, 400, 8000];

pub(super) fn measure(node: &Node, plan: &Plan, only: &str) -> io::Result<Vec<Figure>> {
    let mut figures = Vec::new();
    // The first use of these commands allocates memory that stays.
    node.ask("DEBUG RELOAD")?;
    used_memory(node)?;
    for (kind, add, delete) in TYPES {
        for size in SIZES.into_iter().filter(|size| *size <= if delete.is_empty() { 1 } else { plan.keys }) {
            for (text, content) in CONTENTS {
                let is_long = matches!(content, Content::Texts(200..));
                let keys = (ELEMENTS / size / if is_long { 4 } else { 1 }).clamp(1, MAX_KEYS);
                // The expiry of a key matters only beside a small value.
                for expires in [false, true].into_iter().filter(|expires| !expires || size == 1) {
                    let name =
                        format!("{kind}, {size} x {text}{}", if expires { ", key expiry" } else { "" });
                    if name.contains(only) && !matches!((size, content), (100_000, Content::Texts(1500))) {
                        Shape { node, name, keys, size, content, expires, edge: None }.measure(
                            add,
                            delete,
                            &mut figures,
                        )?;
                    }
                }
            }
        }
    }
    for (kind, add, size, content) in EDGES {
        let most = 3 * ELEMENTS / size;
        for in_slot in EDGE_KEYS_IN_SLOT.into_iter().filter(|in_slot| *in_slot <= most) {
            let keys = most.min(MAX_KEYS).max(in_slot);
            let name = format!("{kind}, {in_slot} keys in a slot");
            if name.contains(only) {
                let shape = Shape { node, name, keys, size, content, expires: false, edge: Some(in_slot) };
                shape.measure(add, "", &mut figures)?;
            }
        }
    }
    Ok(figures)
}

struct Shape<'a> {
    node: &'a Node,
    name: String,
    keys: u64,
    size: u64,
    content: Content,
    expires: bool,
    /// The number of keys in a slot, for one of [`EDGES`].
    edge: Option<u64>,
}

impl Shape<'_> {
    fn measure(&self, add: &str, delete: &str, figures: &mut Vec<Figure>) -> io::Result<()> {
        let emptied = || {
            self.node.ask("FLUSHALL SYNC")?;
            // The first key creates the tables of all slots.
            self.node.ask("SET first 1 EX 99999")?;
            used_memory(self.node)
        };
        let (before, mut stages) = (emptied()?, Vec::new());
        self.run(add, delete, |stage, keys| {
            used_memory(self.node).map(|used| stages.push((stage, used, keys)))
        })?;
        // Valkey sometimes has a megabyte more for a while.
        let empty = before.min(emptied()?);
        figures.extend(stages.into_iter().map(|(stage, used, keys)| Figure {
            name: format!("{}: {stage}", self.name),
            unit: Unit::Bytes,
            of_client: false,
            value: used.saturating_sub(empty) as f64 / keys as f64,
        }));
        Ok(())
    }

    /// `note` gets the name of each stage, and its number of keys.
    fn run(
        &self,
        add: &str,
        delete: &str,
        mut note: impl FnMut(&'static str, u64) -> io::Result<()>,
    ) -> io::Result<()> {
        let all = |count: u64| Vec::from_iter(0..count);
        let three_of_four = |count: u64| Vec::from_iter((0..count).filter(|n| n % 4 != 0));
        for request in add.split(';') {
            self.send(request, &all(self.keys), &all(self.size))?;
        }
        if self.expires {
            self.send("EXPIRE k 99999", &all(self.keys), &[0])?;
        }
        note("written", self.keys)?;
        self.node.ask("DEBUG RELOAD")?;
        note("loaded", self.keys)?;
        if self.size == 1 || delete.is_empty() {
            self.send("DEL k", &three_of_four(self.keys), &[0])?;
            return note("after deletions", self.keys.div_ceil(4));
        }
        self.send(delete, &all(self.keys), &three_of_four(self.size))?;
        note("after deletions", self.keys)
    }

    /// Sends the requests for these elements of these keys.
    fn send(&self, request: &str, keys: &[u64], elements: &[u64]) -> io::Result<()> {
        let (head, each, batch) =
            request.split_once('|').map_or((request, "", 1), |(head, each)| (head, each, BATCH));
        let batches: Vec<_> = elements.chunks(batch).collect();
        let mut words = Vec::new();
        send(&mut self.node.connect()?, (batches.len() * keys.len()) as u64, |to, n| {
            let (batch, nth) = (batches[n as usize / keys.len()], n as usize % keys.len());
            if nth == 0 {
                words = head.split(' ').map(|word| self.word(word, batch[0], batch.len())).collect();
                for n in batch {
                    words.extend(each.split_terminator(' ').map(|word| self.word(word, *n, 1)));
                }
            }
            // Keys have 12 to 27 bytes, so that no allocator gains by its steps. Those of an edge have
            // 17, with which a node loses most, or 13, with which the peers lose nothing.
            let key = keys[nth];
            let width = match self.edge {
                Some(_) if self.name.contains("short key") => 9,
                Some(_) => 13,
                None => 8 + key as usize / 4 % 16,
            };
            words[1 + usize::from(head.starts_with("XGROUP"))] =
                format!("{{{:02}}}{key:0width$}", key / self.edge.unwrap_or(KEYS_IN_SLOT));
            to.push(&words);
        })
    }

    fn word(&self, word: &str, n: u64, count: usize) -> String {
        match (word, self.content) {
            ("c", _) => count.to_string(),
            ("e" | "f", Content::Numbers(first)) => (first + n).to_string(),
            ("e", Content::Texts(len)) => format!("{}{n:06}", "e".repeat(len - 6)),
            ("f", _) => format!("field:{n}"),
            ("s", _) => mixed(n, self.size).to_string(),
            ("h", _) => format!("{n}.5"),
            ("i", _) => format!("{}-0", 1_700_000_000_000 + n),
            _ => word.to_owned(),
        }
    }
}

/// Returns the memory in use, once the server has freed the buffers of earlier connections.
fn used_memory(node: &Node) -> io::Result<u64> {
    let mut last = None;
    for _ in 0..10_000 {
        let info = node.ask("INFO memory clients")?.text().unwrap_or_default();
        let field = |name| info_field(&info, name).and_then(|it| it.parse::<u64>().ok());
        let is_freeing = field("lazyfree_pending_objects") > Some(0);
        match field("used_memory").filter(|_| field("connected_clients") == Some(1) && !is_freeing) {
            Some(used) if last == Some(used) => return Ok(used),
            used => last = used.or(last),
        }
    }
    Err(io::Error::other("used_memory does not come to rest"))
}
