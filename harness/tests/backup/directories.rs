//! Tests of what a restore takes from copies of data directories, and what it finds missing.

use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use slotproof::lab::cluster::Cluster;
use slotproof_node::data::{EncodingLimits, Value as Stored};
use slotproof_node::rdb::RdbFile;
use tempfile::TempDir;

use super::copies::log;
use super::{entry, formed, name};
use crate::support::{done, in_doubt, key_of, refused, says, slotproof};

const TIME: u64 = 1_700_000_000;
/// Slot 0 has moved from the first master to the second.
const MOVED: [&str; 2] = ["1 connected 1-8191", "2 connected 0 8192-16383"];

/// Returns a dump that was begun this number of seconds after [`TIME`], with one key in each of
/// these slots.
fn dump(seconds: u64, slots: &[u16]) -> Vec<u8> {
    dump_with(&[("ctime", &(TIME + seconds).to_string())], slots)
}

fn dump_with(fields: &[(&str, &str)], slots: &[u16]) -> Vec<u8> {
    let mut file = RdbFile::new(false, true, EncodingLimits::default());
    fields.iter().for_each(|(name, value)| file.field(name, value.as_bytes()));
    for slot in slots {
        file.key(0, key_of(*slot, 0).as_bytes(), (&Stored::string(b"value")).into(), None, None);
    }
    file.finish();
    file.take()
}

fn id(node: usize) -> String {
    node.to_string().repeat(40)
}

/// Returns the nodes.conf of a node, which counts from 1. Each master has the end of its line. A
/// node after the masters is a replica of the last one.
fn conf(me: usize, masters: &[&str]) -> Vec<u8> {
    let start =
        |node| format!("{} 127.0.0.1:{node}@1{node} {}", id(node), if node == me { "myself," } else { "" });
    let mut text = String::new();
    for (node, end) in (1..).zip(masters) {
        text += &format!("{}master - 0 0 {end}\n", start(node));
    }
    if me > masters.len() {
        text += &format!("{}slave {} 0 0 0 connected\n", start(me), id(masters.len()));
    }
    text.into()
}

/// A backup that a test writes file by file.
struct Backup(TempDir);

impl Backup {
    fn of(files: &[(&str, Vec<u8>)]) -> io::Result<Self> {
        let backup = Self(TempDir::new()?);
        files.iter().try_for_each(|(file, bytes)| backup.put(file, bytes)).map(|()| backup)
    }

    fn put(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        let path = self.0.path().join(file);
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, bytes))
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    #[track_caller]
    fn is_refused(&self, flags: &[&str], text: &str) {
        refused(&[&["restore", "no address", name(self.path())], flags].concat(), text);
    }

    /// Restores it into an emptied cluster, checks the number of keys and these texts, and returns
    /// the output.
    fn restores(&self, to: &Cluster, flags: &[&str], keys: usize, texts: &[&str]) -> io::Result<String> {
        to.nodes[0].ask("FLUSHALL")?;
        let out = done(&[&["restore", &entry(to), name(self.path())], flags].concat())?;
        says(&out, &[&[&*format!("verified {keys} key")], texts].concat());
        Ok(out.text())
    }

    /// Like [`Self::restores`], for a restore that ends with status 3 and this text.
    fn restores_in_doubt(&self, to: &Cluster, keys: usize, text: &str) -> io::Result<()> {
        to.nodes[0].ask("FLUSHALL")?;
        says(
            &in_doubt(&["restore", &entry(to), name(self.path())], text)?,
            &[&format!("Restored {keys} key")],
        );
        Ok(())
    }
}

#[test]
#[ignore = "slow"]
fn keys_of_slots_that_have_moved_away_are_left_out_if_their_owner_has_them() -> io::Result<()> {
    let to = formed(&slotproof(), 1, &[])?;
    let backup = Backup::of(&[
        ("a/dump.rdb", dump(10, &[0, 1])),
        ("a/nodes.conf", conf(1, &MOVED)),
        ("b/dump.rdb", dump(20, &[0, 9000])),
        ("b/nodes.conf", conf(2, &MOVED)),
    ])?;
    let text =
        backup.restores(&to, &[], 3, &["a/dump.rdb has 1 key of slots that its master did not own"])?;
    assert!(!text.contains("not known to be whole") && !text.contains("only copy"), "{text}");
    // The source was copied before it knew of the move.
    backup.put("a/nodes.conf", &conf(1, &["1 connected 0-8191", "0 connected 8192-16383"]))?;
    backup.restores(&to, &[], 3, &[])?;
    // The target has saved before the move, or the key was deleted after it. A replica stands for the target.
    backup.put("a/nodes.conf", &conf(1, &MOVED))?;
    backup.put("b/nodes.conf", &conf(3, &MOVED))?;
    backup.put("b/dump.rdb", &dump(20, &[9000]))?;
    backup.is_refused(&[], "the only copy of 1 key in slots that another master owns, such as slot 0");
    backup.restores(&to, &["--take-misplaced"], 3, &["takes 1 misplaced key from a/dump.rdb"])?;
    backup.restores(&to, &["--skip-misplaced"], 2, &[])?;
    // The target has saved during the move, so it has another key of that slot.
    backup.put("b/dump.rdb", &super::dump(&[(&key_of(0, 1), None)]))?;
    backup.is_refused(&[], "the only copy of 1 key");
    fs::remove_dir_all(backup.path().join("b"))?;
    backup.is_refused(&["--ranges", "0-8191"], "the only copy of 1 key");
    backup.restores(&to, &["--ranges", "1-8191"], 1, &[]).map(drop)
}

#[test]
#[ignore = "slow"]
fn the_keys_of_an_open_slot_count_at_both_ends() -> io::Result<()> {
    let to = formed(&slotproof(), 1, &[])?;
    let (source, target) = ("1 connected 0-16383", "2 connected");
    let backup = Backup::of(&[
        ("a/dump.rdb", dump(10, &[9000])),
        ("a/nodes.conf", conf(1, &[&format!("{source} [0->-{}]", id(2)), target])),
    ])?;
    backup.is_refused(&[], "no file has the slots [0] that nodes.conf gives to 127.0.0.1:2");
    backup.put("b/dump.rdb", &dump(10, &[0]))?;
    for view in [conf(2, &[source, &format!("{target} [0-<-{}]", id(1))]), conf(3, &[source, target])] {
        backup.put("b/nodes.conf", &view)?;
        backup.restores_in_doubt(&to, 2, "Slot 0 was being moved")?;
    }
    backup.put("a/dump.rdb", &dump(10, &[0, 1]))?;
    backup.is_refused(&[], "Its slot was being moved");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_later_copy_of_a_shard_counts_and_copies_without_an_order_cause_a_doubt() -> io::Result<()> {
    let (to, whole) = (formed(&slotproof(), 1, &[])?, ["1 connected 0-16383"]);
    let at = |stream, offset, slots| dump_with(&[("repl-id", &id(stream)), ("repl-offset", offset)], slots);
    let backup = Backup::of(&[
        ("a/dump.rdb", at(7, "100", &[1])),
        ("a/nodes.conf", conf(1, &whole)),
        ("b/nodes.conf", conf(2, &whole)),
    ])?;
    for (stream, offset, slots, keys) in
        [(7, "200", &[1, 9000][..], 2), (7, "50", &[1, 9000], 1), (8, "200", &[1], 1)]
    {
        backup.put("b/dump.rdb", &at(stream, offset, slots))?;
        backup.restores(&to, &[], keys, &[])?;
    }
    backup.put("b/dump.rdb", &at(8, "200", &[1, 9000]))?;
    backup.restores_in_doubt(&to, 1, "b/dump.rdb is left out, and may have writes")?;

    let marked =
        |requests, offset| [log(requests), format!("#AT:{:.20}:{offset}\r\n", id(7)).into()].concat();
    ["a", "b"].iter().try_for_each(|node| fs::remove_file(backup.path().join(node).join("dump.rdb")))?;
    backup.put("a/appendonly.aof", &marked("SET a 1", 10))?;
    backup.put("b/appendonly.aof", &marked("SET a 1, SET b 1", 20))?;
    backup.restores(&to, &[], 2, &["the later copy of their shard"])?;
    backup.put("b/dump.rdb.before-sync", &dump(0, &[1]))?;
    backup.restores_in_doubt(&to, 2, "has writes that a master had lost")
}

#[test]
#[ignore = "slow"]
fn a_master_that_a_nodes_conf_names_must_be_there() -> io::Result<()> {
    let to = formed(&slotproof(), 1, &[])?;
    let backup = Backup::of(&[("a/dump.rdb", dump(0, &[1])), ("a/nodes.conf", conf(1, &MOVED))])?;
    let gap = "no file has the slots [0],[8192-16383] that nodes.conf gives to 127.0.0.1:2";
    backup.is_refused(&[], gap);
    backup.restores(&to, &["--ranges", "0-16383"], 1, &[gap])?;
    backup.put("b/dump.rdb", &dump(0, &[9000]))?;
    backup.restores(&to, &[], 2, &["not known to be whole"])?;
    // The first master knows that a third node has replaced the second.
    backup.put("b/nodes.conf", &conf(2, &MOVED))?;
    backup.put("a/nodes.conf", &conf(1, &[MOVED[0], "2 connected", "3 connected 0 8192-16383"]))?;
    backup.is_refused(&[], "gives to 127.0.0.1:3");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_dump_does_not_replace_append_only_files_with_writes_that_it_lacks() -> io::Result<()> {
    let to = formed(&slotproof(), 1, &[])?;
    let [base, later] = ["appendonlydir/a.aof.1.base.rdb", "appendonlydir/a.aof.1.incr.aof"];
    let manifest = "file a.aof.1.base.rdb seq 1 type b\nfile a.aof.1.incr.aof seq 1 type i\n";
    let backup = Backup::of(&[
        ("appendonlydir/a.aof.manifest", manifest.into()),
        (base, dump(0, &[1])),
        (later, log("MSET b 1 c 1, SET gone 1 PXAT 1")),
        ("dump.rdb", dump(10, &[1, 9000])),
    ])?;
    let stamp = |seconds: [u64; 3]| {
        [base, "dump.rdb", later].into_iter().zip(seconds).try_for_each(|(file, seconds)| {
            fs::File::open(backup.path().join(file))?
                .set_modified(UNIX_EPOCH + Duration::from_secs(TIME + seconds))
        })
    };
    stamp([0, 10, 20])?;
    backup.restores(&to, &[], 3, &["dump.rdb is left out"])?;
    stamp([30; 3])?;
    backup.is_refused(&[], "--appendonly yes restores these files");
    backup.restores(&to, &["--appendonly", "no"], 2, &[])?;
    backup.put(later, &log("SET b 1, DEL b, SET gone 1 PXAT 1"))?;
    stamp([30; 3])?;
    backup.restores(&to, &[], 2, &["has each key of these append-only files"])?;

    // The files have lost their time stamps, and name each key of the dump.
    let [old, new] = [1, 9000].map(|slot| key_of(slot, 0));
    for (requests, keys, is_proven) in [
        (format!("APPEND {new} value"), 2, true),
        (format!("APPEND {new} value, APPEND {old} later"), 2, true),
        (format!("APPEND {new} value, SADD later 1"), 3, true),
        (format!("APPEND {new} value, FLUSHALL, SADD later 1"), 1, true),
        (format!("APPEND {new} val"), 2, false),
        (format!("SADD deleted 1, APPEND {new} value"), 3, false),
    ] {
        backup.put(later, &log(&requests))?;
        stamp([30; 3])?;
        match is_proven {
            true => drop(backup.restores(&to, &[], keys, &[])?),
            false => backup.restores_in_doubt(&to, keys, "nothing shows that it is older")?,
        }
    }
    backup.restores(&to, &["--appendonly", "yes"], 3, &[]).map(drop)
}

#[test]
#[ignore = "slow"]
fn spare_files_are_left_out_and_the_dumps_of_other_shards_are_not() -> io::Result<()> {
    let to = formed(&slotproof(), 1, &[])?;
    let with = |others: &[(&str, Vec<u8>)]| Backup::of(&[&[("dump.rdb", dump(10, &[1]))], others].concat());
    let (old, other) = (dump(0, &[1, 2]), dump(20, &[9000]));
    let (whole, logged) = (conf(1, &["1 connected 0-16383"]), log(&format!("SET {} value", key_of(1, 0))));
    for files in [
        &[("dump.rdb.bak", other.clone()), ("dump-old.rdb", other.clone())][..],
        &[("dump.rdb.bak", old.clone()), ("appendonly.aof", logged.clone())],
        &[("monday.rdb", old.clone()), ("appendonly.aof", logged.clone())],
        &[("appendonly.aof.orig", log("SELECT 0, SET a 1")), ("appendonly.aof", logged)],
        &[("dump.rdb.1", old.clone()), ("saved/dump.rdb", old.clone()), ("nodes.conf", whole.clone())],
    ] {
        with(files)?.restores(&to, &[], 1, &["These files are left out", files[0].0])?;
    }
    for files in [
        &[("dump.rdb.1", other.clone())][..],
        &[("backup.rdb", other.clone())],
        &[("b.rdb", other.clone()), ("nodes.conf", conf(1, &MOVED))],
    ] {
        with(files)?.restores(&to, &[], 2, &[])?;
    }
    let manifest = Vec::from("file a.aof.1.base.rdb seq 1 type b\n");
    with(&[
        ("appendonlydir.old/a.aof.manifest", manifest.clone()),
        ("appendonlydir/a.aof.manifest", manifest),
        ("appendonlydir/a.aof.1.base.rdb", dump(20, &[1])),
    ])?
    .restores(&to, &[], 1, &["appendonlydir.old"])?;
    with(&[("dump.rdb.1", old)])?.is_refused(&[], "it seems to be a copy of dump.rdb");
    with(&[("own.rdb", other), ("nodes.conf", whole)])?.is_refused(&[], "it is newer than the dump.rdb");
    Ok(())
}
