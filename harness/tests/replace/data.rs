//! Clients that write values of all core types, and a check of what they have written. The check sends
//! the acknowledged writes to a server that has taken no part, and compares each node with that server.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::link::{Link, Login};
use slotproof::admin::manager::ranges;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{PATIENCE, Seen, wait_for};
use slotproof_model::key_slot;

/// A time of expiry that no test reaches, in milliseconds.
const LATE: u64 = 4_000_000_000_000;
/// Keys with these tags are in the slots 3300, 7365, 15495 and 3168: each of three masters has some.
pub(super) const TAGS: [&str; 4] = ["b", "c", "a", "f"];
/// More elements than one request of the comparison reads.
const MANY: usize = 600;
/// The pause between two writes of a client, which leaves processor time to the nodes.
const PACE: Duration = Duration::from_millis(5);

/// A client that follows redirections, and records each write that was acknowledged.
pub(super) struct Client {
    seeds: Vec<String>,
    login: Login,
    nodes: BTreeMap<String, Link>,
    /// The node that has served each tag last.
    homes: BTreeMap<String, String>,
    written: Vec<String>,
}

impl Client {
    pub(super) fn new(seeds: &[String], login: &Login) -> Self {
        let (nodes, homes) = (BTreeMap::new(), BTreeMap::new());
        Self { seeds: seeds.to_vec(), login: login.clone(), nodes, homes, written: Vec::new() }
    }

    /// Sends a write whose key has this tag. A lost connection is an error, because its result is unknown.
    fn write(&mut self, tag: &str, line: String) -> io::Result<()> {
        let mut at = self.homes.get(tag).unwrap_or(&self.seeds[0]).clone();
        let (until, mut is_asking, mut seeds) = (Instant::now() + PATIENCE, false, self.seeds.iter().cycle());
        loop {
            if !self.nodes.contains_key(&at) {
                self.nodes.insert(at.clone(), self.login.open(&at)?);
            }
            let node = self.nodes.get_mut(&at).expect("it was opened");
            if is_asking {
                node.ask("ASKING")?;
            }
            let Value::Error(error) = node.call(&line)? else { break };
            let words: Vec<&str> = error.split(' ').collect();
            is_asking = words[0] == "ASK";
            at = match words[..] {
                _ if Instant::now() > until => return Err(io::Error::other(format!("{line:.80}: {error}"))),
                ["MOVED" | "ASK", _, target] => target.into(),
                ["CLUSTERDOWN" | "TRYAGAIN" | "LOADING", ..] => seeds.next().expect("a seed").clone(),
                _ => return Err(io::Error::other(format!("{at}: {line:.80}: {error}"))),
            };
            std::thread::park_timeout(PACE);
        }
        if !is_asking {
            self.homes.insert(tag.into(), at);
        }
        self.written.push(line);
        Ok(())
    }

    /// Writes small and large values of each type, and returns the writes.
    pub(super) fn fill(mut self, fields_expire: bool) -> io::Result<Vec<String>> {
        let many = |word: &dyn Fn(usize) -> String| (0..MANY).map(word).collect::<Vec<_>>().join(" ");
        for tag in TAGS {
            let mut lines = vec![
                format!("SET KEY:string text PXAT {LATE}"),
                format!("SET KEY:long {}", "0123456789".repeat(15_000)),
                "SETBIT KEY:bits 1000 1".into(),
                format!("PFADD KEY:hll {}", many(&|n| format!("e{n}"))),
                "GEOADD KEY:geo 13.4 52.5 Berlin 2.35 48.86 Paris".into(),
                "RPUSH KEY:list a 1 b".into(),
                format!("RPUSH KEY:lists {}", many(&|n| format!("element-{n}"))),
                "SADD KEY:ints 1 2 3".into(),
                "SADD KEY:set a b".into(),
                format!("SADD KEY:sets {}", many(&|n| format!("m{n}"))),
                "ZADD KEY:zset 0.1 a -inf b 1e30 c".into(),
                format!("ZADD KEY:zsets {}", many(&|n| format!("{n}.5 m{n}"))),
                "HSET KEY:hash a 1 b 2".into(),
                format!("HSET KEY:hashes {}", many(&|n| format!("f{n} v{n}"))),
                format!("PEXPIREAT KEY:hashes {LATE}"),
            ];
            if fields_expire {
                lines.push(format!("HPEXPIREAT KEY:hash {LATE} FIELDS 1 a"));
                lines.push(format!("HPEXPIREAT KEY:hashes {} FIELDS 2 f7 f599", LATE - 1));
            }
            let entries = if tag == TAGS[0] { 300 } else { 5 };
            lines.extend((1..=entries).map(|n| format!("XADD KEY:stream {n}-1 n {n}")));
            lines.extend(
                [
                    "XGROUP CREATE KEY:stream readers 0",
                    "XGROUP CREATE KEY:stream idle $",
                    "XREADGROUP GROUP readers first COUNT 280 STREAMS KEY:stream >",
                    "XACK KEY:stream readers 1-1",
                    "XDEL KEY:stream 1-1",
                ]
                .map(String::from),
            );
            for line in lines {
                self.write(tag, line.replace("KEY", &format!("{{{tag}}}")))?;
            }
        }
        Ok(self.written)
    }

    /// Changes one value of each type. No write can be lost or repeated without a trace.
    fn round(&mut self, n: usize, fields_expire: bool) -> io::Result<()> {
        let tag = TAGS[n % TAGS.len()];
        let mut lines = vec![
            "INCR KEY:count".to_string(),
            format!("SET KEY:{n} {n} PXAT {}", LATE + n as u64),
            format!("RPUSH KEY:log {n}"),
            format!("SADD KEY:seen m{n}"),
            format!("ZINCRBY KEY:ranks 1 m{}", n % 7),
            format!("HINCRBY KEY:fields f{} 1", n % 9),
            format!("XADD KEY:stream {}-1 n {n}", 1000 + n),
            format!("XREADGROUP GROUP readers c{} COUNT 1 STREAMS KEY:stream >", n % 3),
        ];
        lines.extend(
            fields_expire.then(|| format!("HPEXPIREAT KEY:fields {} FIELDS 1 f{}", LATE + n as u64, n % 9)),
        );
        if n >= 12 && n.is_multiple_of(3) {
            lines.push(format!("DEL KEY:{}", n - 12));
            lines.push(format!("XACK KEY:stream readers {}-1", 1000 + n - 12));
        }
        for line in lines {
            self.write(tag, line.replace("KEY", &format!("{{{tag}}}")))?;
            std::thread::park_timeout(PACE);
        }
        Ok(())
    }

    /// Writes in a thread, after [`Self::fill`] of another client.
    pub(super) fn start(mut self, fields_expire: bool) -> Writer {
        let (stop, rounds) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let (stopped, counted) = (Arc::clone(&stop), Arc::clone(&rounds));
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                self.round(counted.load(Ordering::SeqCst), fields_expire)?;
                counted.fetch_add(1, Ordering::SeqCst);
            }
            Ok(self.written)
        });
        Writer { stop, rounds, thread: Some(thread) }
    }
}

/// A client that is writing.
pub(super) struct Writer {
    stop: Arc<AtomicBool>,
    rounds: Arc<AtomicUsize>,
    thread: Option<JoinHandle<io::Result<Vec<String>>>>,
}

impl Writer {
    /// Waits until it has written to each tag once more.
    pub(super) fn goes_on(&mut self) -> io::Result<()> {
        let wanted = self.rounds.load(Ordering::SeqCst) + TAGS.len() + 1;
        let has_ended = |it: &Self| it.thread.as_ref().is_none_or(JoinHandle::is_finished);
        wait_for(
            "the client writes",
            || Ok(has_ended(self) || self.rounds.load(Ordering::SeqCst) >= wanted),
        )?;
        if has_ended(self) { self.join().map(drop) } else { Ok(()) }
    }

    /// Ends it, and returns its writes.
    pub(super) fn finish(mut self) -> io::Result<Vec<String>> {
        self.goes_on()?;
        self.join()
    }

    fn join(&mut self) -> io::Result<Vec<String>> {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.take().map_or(Ok(Vec::new()), |thread| thread.join().expect("the client does not panic"))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        drop(self.join());
    }
}

/// Checks that each master and each replica has just the keys that `reference` has after these writes.
/// `reference` is an empty server that serves all slots.
pub(super) fn assert_written(
    entry: &str,
    login: &Login,
    writes: &[String],
    reference: &mut Link,
) -> io::Result<()> {
    reference.ask_all(writes)?;
    let all = keys(reference)?;
    assert!(all.len() > 12 * TAGS.len(), "{all:?}");
    let view = login.open(entry)?.view()?;
    let open = |seen: &Seen| login.open(seen.address.split('@').next().unwrap_or_default());
    for seen in &view {
        let master = view.iter().find(|master| master.id == seen.master).unwrap_or(seen);
        let wanted: BTreeSet<String> = all.iter().filter(|key| owns(master, key)).cloned().collect();
        let mut node = open(seen)?;
        if master != seen {
            let wanted = offset(&mut open(master)?, "master_repl_offset")?;
            wait_for("the replica catches up", || Ok(offset(&mut node, "slave_repl_offset")? >= wanted))?;
        }
        node.ask("READONLY")?;
        assert_eq!(keys(&mut node)?, wanted, "the keys of {}", node.address);
        for key in &wanted {
            assert_eq!(value(&mut node, key)?, value(reference, key)?, "{key} at {}", node.address);
        }
    }
    Ok(())
}

fn owns(master: &Seen, key: &str) -> bool {
    let slots = ranges(&master.slots.join(",")).unwrap_or_default();
    slots.contains(&key_slot(key.as_bytes()).into())
}

fn offset(node: &mut Link, name: &str) -> io::Result<u64> {
    node.field("INFO replication", name)?.parse().map_err(io::Error::other)
}

fn keys(node: &mut Link) -> io::Result<BTreeSet<String>> {
    Ok(flat(&node.ask("KEYS *")?).into_iter().collect())
}

/// Returns the strings and numbers of a reply in their order.
fn flat(reply: &Value) -> Vec<String> {
    match reply {
        Value::Array(values) => values.iter().flat_map(flat).collect(),
        Value::Bulk(bytes) => vec![bytes.escape_ascii().to_string()],
        Value::Int(number) => vec![number.to_string()],
        other => vec![other.text().unwrap_or_default()],
    }
}

/// Returns all that clients can read of a key, in a form that is equal for all servers.
fn value(node: &mut Link, key: &str) -> io::Result<Vec<String>> {
    let mut read = |line: &str| node.ask(&line.replace("KEY", key)).map(|reply| flat(&reply));
    let mut all = [read("TYPE KEY")?, read("PEXPIRETIME KEY")?].concat();
    match all[0].clone().as_str() {
        "string" => all.extend(read("GET KEY")?),
        "list" => all.extend(read("LRANGE KEY 0 -1")?),
        "set" => all.extend(read("SMEMBERS KEY")?.into_iter().collect::<BTreeSet<_>>()),
        "zset" => {
            let pairs = read("ZRANGE KEY 0 -1 WITHSCORES")?;
            all.extend(pairs.chunks(2).map(|pair| format!("{} {:?}", pair[0], pair[1].parse::<f64>())));
        }
        "hash" => {
            let pairs = read("HGETALL KEY")?;
            let fields: BTreeMap<&str, &str> = pairs.chunks(2).map(|pair| (&*pair[0], &*pair[1])).collect();
            all.extend(fields.iter().map(|(field, value)| format!("{field} {value}")));
            let names: Vec<&str> = fields.into_keys().collect();
            all.extend(match read(&format!("HPEXPIRETIME KEY FIELDS {} {}", names.len(), names.join(" "))) {
                Err(e) if e.to_string().contains("unknown command") => vec!["-1".into(); names.len()],
                times => times?,
            });
        }
        _ => {
            all.extend([read("XRANGE KEY - +")?, read("XPENDING KEY readers")?].concat());
            let kept = ["name", "pending", "last-delivered-id"];
            let groups = read("XINFO GROUPS KEY")?;
            all.extend(groups.chunks(2).filter(|pair| kept.contains(&&*pair[0])).map(|pair| pair.join(" ")));
            all.extend(read("XPENDING KEY readers - + 100000")?.chunks(4).map(|row| row[..2].join(" ")));
        }
    }
    Ok(all)
}
