//! Faults that strain a node, or take its place. In each of them a node must confirm only what it
//! keeps.

use std::fs;
use std::io;
use std::time::Instant;

use super::fault::{Striker, Struck};
use super::repair::{fix, masters_and_replicas};
use super::{finished, with_role};
use crate::admin::resp::{Connection, Value};
use crate::lab::client::{Answer, Client};
use crate::lab::cluster::{Node, wait_for};
use crate::lab::takeover::{kill_master, probe};

/// A script that runs for `ARGV[1]` milliseconds, and then writes `ARGV[2]` to its key.
const LONG_SCRIPT: &str =
    "local function now() local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000 end
    local stop = now() + ARGV[1] while now() < stop do end
    return redis.call('SET', KEYS[1], ARGV[2])";
/// `maxclients` of a crowded node, and its value otherwise.
const CROWD: usize = 64;
const MAX_CLIENTS: &str = "10000";
/// The number of keys that fill a cache, and the length of their values in bytes.
const CACHED_KEYS: usize = 4000;
const CACHED_BYTES: usize = 1000;
/// The number of keys that are written to a full cache during its snapshot.
const NEW_CACHED_KEYS: usize = 200;
const NO_CACHE: [&str; 6] = ["CONFIG", "SET", "maxmemory", "0", "maxmemory-policy", "noeviction"];

impl Striker<'_> {
    /// Returns a master and one of its replicas. It is one of `among`, unless that is empty.
    fn shard(&mut self, among: &[usize]) -> io::Result<Option<(usize, usize)>> {
        let mut shards = masters_and_replicas(self.cluster)?;
        shards.retain(|(master, of)| !of.is_empty() && (among.is_empty() || among.contains(master)));
        let at = self.random.below(shards.len().max(1) as u64) as usize;
        Ok(shards.get(at).map(|(master, of)| (*master, of[0])))
    }

    pub(super) fn stall_replica(&mut self, struck: &mut Struck) -> io::Result<()> {
        let Some((master, replica)) = self.shard(self.moving)? else { return Ok(()) };
        let name = self.cluster.nodes[replica].id()?;
        self.cluster.nodes[replica].pause()?;
        if self.random.below(2) == 0 {
            // Otherwise the buffers of the system hold the stream, and the replica gets all of it.
            self.cluster.nodes[master].ask("CLIENT KILL TYPE replica")?;
        }
        let kills = self.random.below(3) > 0;
        self.wait(if kills { self.node_timeout_ms * 3 / 4 } else { 3 * self.node_timeout_ms });
        // A master whose replica counts as failed is alone. Its death would be a second failure.
        let view = self.cluster.nodes[master].view()?;
        let kills = kills && view.iter().any(|seen| seen.id == name && !seen.flags.contains("fail"));
        if kills {
            struck.has_stale_source = self.moving.first() == Some(&master);
            self.cluster.nodes[master].kill();
        }
        self.cluster.nodes[replica].resume()?;
        if kills {
            self.wait(3 * self.node_timeout_ms);
            self.cluster.nodes[master].restart()?;
        }
        Ok(())
    }

    pub(super) fn terminate(&mut self, struck: &mut Struck) -> io::Result<()> {
        let victim = self.random.below(self.cluster.nodes.len() as u64) as usize;
        // A master waits for its replica before it ends, so a failover excuses no loss.
        struck.handed_over = Some(victim);
        let status = self.cluster.nodes[victim].terminate()?;
        if !status.success() {
            struck.violations.push(format!("after SIGTERM a node ended with {status}"));
        }
        self.wait(2 * self.node_timeout_ms);
        self.cluster.nodes[victim].restart()
    }

    pub(super) fn run_long_script(&mut self, struck: &mut Struck) -> io::Result<()> {
        let master = self.one_of(with_role(self.cluster, true)?);
        let key = probe(&self.cluster.nodes[master])?;
        let time = self.node_timeout_ms * 3 / 2 + self.random.below(self.node_timeout_ms);
        let value = self.random.bits().to_string();
        let mut client = Client::new(&[self.cluster.nodes[master].address()])?;
        let words = ["EVAL", LONG_SCRIPT, "1", &key, &time.to_string(), &value];
        if let Answer::Done(_) = client.call(key.as_bytes(), &words) {
            struck.written = Some((key, value));
        }
        Ok(())
    }

    pub(super) fn crowd(&mut self, struck: &mut Struck) -> io::Result<()> {
        let Some((master, replica)) = self.shard(&[])? else { return Ok(()) };
        let victim = if self.random.below(3) == 0 { master } else { replica };
        let mut control = self.cluster.nodes[victim].connect()?;
        control.ask(&["CONFIG", "SET", "maxclients", &CROWD.to_string()])?;
        let crowd: Vec<_> = (0..CROWD).map(|_| self.cluster.nodes[victim].connect()).collect();
        if victim == replica && self.random.below(3) > 0 {
            self.cluster.nodes[master].kill();
            remove_files(&self.cluster.nodes[master], |name| !name.starts_with("nodes.conf"))?;
            self.wait(100);
            struck.emptied = Some((master, Instant::now()));
            // The node may not answer a client before it has heard of the replica.
            self.cluster.nodes[master].restart()?;
        }
        self.wait(2 * self.node_timeout_ms);
        drop(crowd);
        control.ask(&["CONFIG", "SET", "maxclients", MAX_CLIENTS]).map(drop)
    }

    pub(super) fn fill_cache(&mut self, struck: &mut Struck) -> io::Result<()> {
        let master = self.one_of(with_role(self.cluster, true)?);
        let Err(error) = self.fill_cache_of(master, struck) else { return Ok(()) };
        // On a busy machine the master may be replaced. It then closes the connections whose writes it holds.
        let is_closed = matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset);
        if !is_closed || !with_role(self.cluster, false)?.contains(&master) {
            return Err(error);
        }
        self.cluster.nodes[master].connect()?.ask(&NO_CACHE).map(drop)
    }

    /// Only the keys of the cache have an expiry, so the keys of the clients cannot be evicted.
    fn fill_cache_of(&mut self, master: usize, struck: &mut Struck) -> io::Result<()> {
        let tag = probe(&self.cluster.nodes[master])?;
        let keys: Vec<String> = (0..CACHED_KEYS + NEW_CACHED_KEYS).map(|n| format!("{{{tag}}}{n}")).collect();
        let mut node = self.cluster.nodes[master].connect()?;
        self.write_cached(&mut node, &keys[..CACHED_KEYS])?;
        let info = node.ask(&["INFO", "memory"])?.text().unwrap_or_default();
        let number = |name: &str| -> u64 {
            info.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or(0)
        };
        let limit = number("used_memory:").saturating_sub(number("mem_not_counted_for_evict:")).to_string();
        node.ask(&["CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", &limit])?;
        node.push(&["BGSAVE", "SCHEDULE"]);
        node.push(&["DEL", &keys[0]]);
        node.flush()?;
        node.read_all(2)?;
        self.write_cached(&mut node, &keys[CACHED_KEYS..])?;
        self.wait(self.node_timeout_ms);
        node.ask(&NO_CACHE)?;
        let words: Vec<&str> = ["DEL"].into_iter().chain(keys.iter().map(String::as_str)).collect();
        // On a busy machine the master may have been replaced. Then the reply is an error.
        if let Value::Int(left) = node.call(&words)?
            && left < CACHED_KEYS as i64 / 2
        {
            struck
                .violations
                .push(format!("a snapshot has left {left} of {CACHED_KEYS} keys of a full cache"));
        }
        Ok(())
    }

    /// Writes keys that expire, with values that do not compress.
    fn write_cached(&mut self, node: &mut Connection, keys: &[String]) -> io::Result<()> {
        for batch in keys.chunks(NEW_CACHED_KEYS) {
            for key in batch {
                let value: Vec<u8> =
                    (0..CACHED_BYTES / 8).flat_map(|_| self.random.bits().to_le_bytes()).collect();
                node.push(&[&b"SET"[..], key.as_bytes(), &value, b"EX", b"600"]);
            }
            node.flush()?;
            node.read_all(batch.len())?;
        }
        Ok(())
    }

    pub(super) fn take_address(&mut self) -> io::Result<()> {
        let Some((master, replica)) = self.shard(&[])? else { return Ok(()) };
        let name = self.cluster.nodes[master].id()?;
        if self.random.below(4) == 0 {
            // The new node comes after the failover.
            kill_master(self.cluster, master)?;
        }
        self.cluster.nodes[master].kill();
        remove_files(&self.cluster.nodes[master], |_| true)?;
        self.cluster.nodes[master].restart()?;
        self.cluster.wait("a replica replaces a master whose address is taken", |cluster| {
            cluster.all(|node| Ok(node.view()?.iter().all(|seen| seen.id != name || seen.slots.is_empty())))
        })?;
        let entry = self.cluster.nodes[replica].address();
        let leaves = ["cluster".into(), "del-node".into(), entry.clone(), name];
        wait_for("the old name is removed", || {
            // An interrupted move has to be finished first.
            finished(self.tool, &leaves).or_else(|e| fix(self.tool, &entry).and(Err(e))).map(|()| true)
        })?;
        let address = self.cluster.nodes[master].address();
        let joins = ["cluster".into(), "add-node".into(), address, entry.clone(), "--slave".into()];
        wait_for("the new node joins", || {
            finished(self.tool, &joins).or_else(|e| fix(self.tool, &entry).and(Err(e))).map(|()| true)
        })
    }
}

/// Removes those files of a stopped node whose names are `chosen`. Its logs and traces stay.
fn remove_files(node: &Node, chosen: impl Fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(&node.dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if chosen(&name) && !name.starts_with("log-") && !name.ends_with(".trace") {
            match entry.file_type()?.is_dir() {
                true => fs::remove_dir_all(entry.path())?,
                false => fs::remove_file(entry.path())?,
            }
        }
    }
    Ok(())
}
