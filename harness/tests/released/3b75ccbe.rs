//! Opens the traces, the backup and the journals of release 3b75ccbe.
//!
//! | folder | how that release has made it |
//! |---|---|
//! | `traces/handover` | `a` hands a slot over to `b`. Then `c`, its replica, replaces `b` |
//! | `traces/gone` | both masters crash without data files while they decide, and restart |
//! | `backup` | `cluster backup` of two masters, each with [`KEYS`] and a library |
//! | `moves/batch` | `cluster reshard` is killed while the replica of the target is paused |
//! | `moves/departure` | `cluster reshard` is killed while the replica of the source is paused |
//!
//! Both moves bring [`KEYS`] from one Redis 7.0 to another. Then a client has deleted `{a}text` at
//! the target, and each server has saved its files. The `.kept` file is from a later `cluster fix`,
//! after the target had restarted without its keys.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{fs, io};

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::conform::conform;
use slotproof_node::trace::TraceReader;

use super::{files, records, released};
use crate::support::{done, slotproof, tool};

/// Requests that read eight keys, and the words of their replies. `#` stands for the hash tag.
const KEYS: [(&str, &[u8]); 8] = [
    ("GET #text", b"hello"),
    ("GET #expiring", b"v"),
    ("GET #binary", b"\0\xff\r\n"),
    ("LRANGE #list 0 -1", b"a 1 b"),
    ("SMEMBERS #integers", b"1 2 3"),
    ("HGETALL #hash", b"f v g 2"),
    ("ZRANGE #zset 0 -1 WITHSCORES", b"a 1 b 2.5"),
    ("XRANGE #stream - +", b"1-1 f v"),
];
const EXPIRES_AT_MS: i64 = 4_102_444_800_000;
const SOURCE: usize = 0;
const TARGET: usize = 1;
const REPLICA: usize = 2;

fn words(reply: &Value) -> Vec<u8> {
    match reply {
        Value::Array(parts) => Vec::from_iter(parts.iter().map(words)).join(&b' '),
        Value::Bulk(bytes) => bytes.clone(),
        Value::Int(number) => number.to_string().into(),
        other => format!("{other:?}").into(),
    }
}

/// Checks that a node has exactly these keys. Returns the time at which one of them expires.
fn has_keys(node: &Node, tag: &str, keys: &[(&str, &[u8])]) -> io::Result<i64> {
    for (request, reply) in keys {
        assert_eq!(words(&node.ask(&request.replace('#', tag))?), *reply, "{request}");
    }
    assert_eq!(node.ask("DBSIZE")?, Value::Int(keys.len() as i64));
    assert_eq!(node.ask(&format!("TTL {tag}binary"))?, Value::Int(-1));
    let Value::Int(at) = node.ask(&format!("PEXPIRETIME {tag}expiring"))? else { panic!("no number") };
    // A move sends the remaining time, so each delay adds to it.
    assert!(at.abs_diff(EXPIRES_AT_MS) < 60_000, "{at}");
    Ok(at)
}

#[test]
fn traces_are_read_whole_and_conform() -> io::Result<()> {
    // The numbers are those that the release reports.
    for (run, steps, frames, crashes) in [("handover", 150, 68, 0), ("gone", 188, 34, 2)] {
        let traces = files(&format!("3b75ccbe/traces/{run}"));
        for file in &traces {
            let bytes = fs::read(file)?;
            let (beginning, mut reader) = TraceReader::new(&bytes[..]).unwrap();
            let read = std::iter::from_fn(|| reader.next_entry()).collect::<Result<Vec<_>, _>>().unwrap();
            assert_eq!((beginning.version, 1 + read.len()), (19, records(&bytes).len()));
        }
        let report = conform(&traces).unwrap_or_else(|e| panic!("{run}: {e}"));
        assert_eq!((report.steps, report.frames, report.untraced), (steps, frames, 0), "{run}");
        assert!(report.violations.is_empty() && report.cut_off.len() == crashes, "{run}: {report}");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_backup_is_restored() -> io::Result<()> {
    let cluster = Cluster::start(2, &slotproof(), &[], false)?;
    cluster.form(2)?;
    done(&["restore", &cluster.nodes[0].address(), &released("3b75ccbe/backup").to_string_lossy()])?;
    for (node, tag) in cluster.nodes.iter().zip(["{b}", "{a}"]) {
        assert_eq!(has_keys(node, tag, &KEYS)?, EXPIRES_AT_MS);
        assert_eq!(node.ask("FCALL one 0")?, Value::Int(1));
    }
    Ok(())
}

/// Starts the servers of a move from their files, and lets the replica replace the `failed` master.
/// The replica has the keys and the replication offset of the server `data_of`.
fn after_failover(run: &str, failed: usize, data_of: usize) -> io::Result<Cluster> {
    let folders =
        ["source", "target", "replica"].map(|name| released(&format!("3b75ccbe/moves/{run}/{name}")));
    let mut cluster = Cluster::start(3, &Program::Redis, &["--cluster-node-timeout", "600000"], false)?;
    let ports =
        Vec::from_iter(cluster.nodes.iter().map(|node| format!(":{}@{}", node.port, node.bus_port())));
    cluster.nodes.iter_mut().for_each(Node::kill);
    for (n, node) in cluster.nodes.iter_mut().enumerate().filter(|(n, _)| *n != failed) {
        let mut text = fs::read_to_string(folders[n].join("nodes.conf"))?;
        for (old, new) in (7001..).zip(&ports) {
            text = text.replace(&format!(":{old}@1{old}"), new);
        }
        fs::write(node.dir.join("nodes.conf"), text)?;
        fs::copy(
            folders[if n == REPLICA { data_of } else { n }].join("dump.rdb"),
            node.dir.join("dump.rdb"),
        )?;
        node.restart()?;
    }
    let replica = &cluster.nodes[REPLICA];
    cluster.wait("the replica has its role", |_| Ok(words(&replica.ask("ROLE")?).starts_with(b"slave")))?;
    replica.ask("CLUSTER FAILOVER TAKEOVER")?;
    cluster.wait("the failover is known", |it| {
        it.all(|node| Ok(node.owners()? == replica.owners()? && node.info("cluster_state")? == "ok"))
    })?;
    Ok(cluster)
}

/// Puts the file of a move with this extension where [`fix`] looks for journals. Returns its path.
fn place_journal(cluster: &Cluster, run: &str, extension: &str) -> io::Result<PathBuf> {
    let mut all = files(&format!("3b75ccbe/moves/{run}/slotproof")).into_iter();
    let file = all.find(|file| file.extension() == Some(extension.as_ref())).expect(extension);
    let folder = cluster.dir().join("slotproof");
    let path = folder.join(file.file_name().expect("a name"));
    fs::create_dir_all(folder)?;
    // A copy could keep the time of the file, and the note of a departure expires after a day.
    fs::write(&path, fs::read(file)?).map(|()| path)
}

fn fix(cluster: &Cluster, options: &[&str]) -> io::Result<Output> {
    let entry = cluster.live().next().expect("a node").address();
    let mut command = Command::new(tool());
    command.args(["cluster", "fix", &entry, "--yes", "--fix-with-unreachable-masters"]).args(options);
    command.env("XDG_STATE_HOME", cluster.dir()).output()
}

fn fix_and_remove(cluster: &Cluster, options: &[&str], journal: &Path) -> io::Result<()> {
    let output = fix(cluster, options)?;
    assert!(output.status.success() && !journal.exists(), "{output:?}");
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn the_journal_restores_its_keys_and_a_kept_file_stays() -> io::Result<()> {
    let cluster = after_failover("batch", TARGET, REPLICA)?;
    assert!(cluster.all(|node| Ok(node.ask("DBSIZE")? == Value::Int(0)))?, "only the journal has the keys");
    let journal = place_journal(&cluster, "batch", "journal")?;
    let kept = place_journal(&cluster, "batch", "kept")?;
    let bytes = fs::read(&journal)?;
    fix_and_remove(&cluster, &[], &journal)?;
    assert_eq!(fs::read(kept.with_extension("done"))?, bytes, "a kept file is a journal with another name");
    has_keys(&cluster.nodes[REPLICA], "{a}", &KEYS).map(drop)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_planned_repair_reads_journals_too() -> io::Result<()> {
    let cluster = after_failover("batch", TARGET, REPLICA)?;
    let plan = |options: &[&str], status, text| {
        let mut command = Command::new(tool());
        command.args(["plan", &cluster.nodes[REPLICA].address(), "fix"]).args(options);
        let output = command.env("XDG_STATE_HOME", cluster.dir()).output()?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(status) && said.contains(text), "{said}");
        io::Result::Ok(())
    };
    // A planned repair does not begin while the source names a master that is gone.
    let (source, successor) = (&cluster.nodes[SOURCE], &cluster.nodes[REPLICA]);
    source.ask(&format!("CLUSTER SETSLOT 15495 MIGRATING {}", successor.id()?))?;
    place_journal(&cluster, "batch", "journal")?;
    plan(&[], 1, "may lack the keys in")?;
    plan(&["--yes"], 0, "[OK] The slots need no further repair. The audit still reports: unreachable-node")?;
    has_keys(successor, "{a}", &KEYS)?;
    successor.ask("FLUSHALL")?;
    let kept = place_journal(&cluster, "batch", "kept")?;
    plan(&["--yes"], 3, "--restore-kept")?;
    fs::write(kept, "damaged")?;
    plan(&[], 1, "cannot be read")
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_kept_file_restores_its_keys_on_request() -> io::Result<()> {
    let cluster = after_failover("batch", TARGET, REPLICA)?;
    fix_and_remove(&cluster, &["--restore-kept"], &place_journal(&cluster, "batch", "kept")?)?;
    has_keys(&cluster.nodes[SOURCE], "{a}", &KEYS).map(drop)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn the_offset_in_the_journal_keeps_a_deleted_key_from_returning() -> io::Result<()> {
    let cluster = after_failover("batch", TARGET, TARGET)?;
    fix_and_remove(&cluster, &[], &place_journal(&cluster, "batch", "journal")?)?;
    has_keys(&cluster.nodes[REPLICA], "{a}", &KEYS[1..]).map(drop)
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn the_note_of_a_departure_keeps_an_old_copy_from_returning() -> io::Result<()> {
    for (has_note, keys) in [(true, &KEYS[1..]), (false, &KEYS[..])] {
        let cluster = after_failover("departure", SOURCE, REPLICA)?;
        assert_eq!(cluster.nodes[REPLICA].ask("DBSIZE")?, Value::Int(8));
        let note = place_journal(&cluster, "departure", "journal")?;
        if !has_note {
            fs::remove_file(&note)?;
        }
        fix_and_remove(&cluster, &["--replace", "--accept-misplaced"], &note)?;
        has_keys(&cluster.nodes[TARGET], "{a}", keys)?;
    }
    Ok(())
}
