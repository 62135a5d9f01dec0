//! Tests of a restore from dumps without a manifest, and of the restore of some slots.

use std::io::Write;
use std::{fs, io};

use flate2::Compression;
use flate2::write::GzEncoder;
use slotproof::admin::resp::Value;
use slotproof_model::key_slot;
use tempfile::TempDir;

use super::{dump, entry, formed, name, saved, send};
use crate::support::{done, key_of, operate, refused, says, slotproof};

/// Returns the dump of those of 400 keys that are in the first or in the second half of the slots.
fn half(is_first: bool) -> Vec<u8> {
    let keys = Vec::from_iter((0..400).map(|n| format!("user:{n}")));
    let own = keys.iter().filter(|key| (u16::from(key_slot(key.as_bytes())) < 8192) == is_first);
    dump(&Vec::from_iter(own.map(|key| (key.as_str(), None))))
}

fn gzipped(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish())
}

#[test]
fn a_dump_that_is_missing_damaged_or_there_twice_is_refused() -> io::Result<()> {
    let directory = TempDir::new()?;
    let fails = |text| refused(&["restore", "no address", name(directory.path())], text);
    let put = |file: &str, bytes: &[u8]| fs::write(directory.path().join(file), bytes);
    put("first.rdb", &half(true))?;
    fails("the dump of a master seems to be missing");
    let packed = gzipped(&half(false))?;
    put("second.rdb.gz", &packed[..packed.len() - 3])?;
    fails("second.rdb.gz: it is damaged");
    put("second.rdb.gz", &packed)?;
    fails("is not an address");
    put("replica-of-first", &half(true))?;
    fails("first.rdb and replica-of-first both have the key");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_dumps_of_a_cluster_and_of_a_single_server_are_restored() -> io::Result<()> {
    let (cluster, directory) = (formed(&slotproof(), 3, &[])?, TempDir::new()?);
    fs::create_dir(directory.path().join("7001"))?;
    fs::write(directory.path().join("7001/dump.rdb"), half(true))?;
    fs::write(directory.path().join("7002.gz"), gzipped(&half(false))?)?;
    let out = done(&["restore", &entry(&cluster), name(directory.path())])?;
    says(&out, &["The backup has 2 files and no manifest", "verified 400 keys"]);

    cluster.nodes.iter().try_for_each(|node| node.ask("FLUSHALL").map(drop))?;
    let single = directory.path().join("single.rdb.gz");
    fs::write(&single, gzipped(&dump(&[("a", None), ("b", None), ("c", None)]))?)?;
    says(&done(&["restore", &entry(&cluster), name(&single)])?, &["verified 3 keys at 3 masters"]);
    assert!(send(&cluster, "GET a, GET b, GET c")?.iter().all(|it| it.text().as_deref() == Some("value")));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_slot_that_two_dumps_of_a_cluster_share_denies_success() -> io::Result<()> {
    let (cluster, directory) = (formed(&slotproof(), 1, &[])?, TempDir::new()?);
    let restore = ["restore", &entry(&cluster), name(directory.path())];
    let put = |file: &str, bytes: Vec<u8>| fs::write(directory.path().join(file), bytes);
    put("first.rdb", half(true))?;
    put("second.rdb", half(false))?;
    put("target.rdb", dump(&[("{user:0}moved", None)]))?;
    let out = operate(&restore, "")?;
    assert_eq!(out.status.code(), Some(3), "{}", out.text());
    assert!(out.text().contains("Several files have keys of 1 slot"), "{}", out.text());

    // Separate servers share most slots.
    cluster.nodes[0].ask("FLUSHALL")?;
    let keys = Vec::from_iter((0..400).map(|n| format!("{{user:{n}}}other")));
    put("target.rdb", dump(&Vec::from_iter(keys.iter().map(|key| (key.as_str(), None)))))?;
    done(&restore).map(drop)
}

#[test]
#[ignore = "slow"]
fn one_shard_is_restored_and_the_others_keep_their_newer_keys() -> io::Result<()> {
    let cluster = formed(&slotproof(), 2, &[])?;
    let [lost, rewritten, changed, deleted] =
        [(0, 0), (1, 0), (9000, 0), (9000, 1)].map(|(slot, n)| key_of(slot, n));
    send(&cluster, &format!("SET {lost} old, SET {rewritten} old, SET {changed} old, SET {deleted} old"))?;
    let (directory, address) = (saved(&cluster)?, entry(&cluster));
    cluster.nodes[0].ask("FLUSHALL")?;
    send(&cluster, &format!("SET {changed} new, DEL {deleted}"))?;
    let restore = ["restore", &address, name(directory.path()), "--ranges", "0-8191", "--keep-existing"];
    let values = || -> io::Result<Vec<Option<String>>> {
        let replies = send(&cluster, &format!("GET {lost}, GET {rewritten}, GET {changed}, GET {deleted}"))?;
        Ok(replies.iter().map(Value::text).collect())
    };
    let some = |text: &str| Some(text.to_string());
    refused(&restore[..3], "A restore needs an empty cluster");
    says(&done(&restore[..5])?, &["verified 2 keys at 1 master"]);
    assert_eq!(values()?, [some("old"), some("old"), some("new"), None]);

    send(&cluster, &format!("DEL {lost}, SET {rewritten} new"))?;
    refused(&restore[..5], "With --keep-existing their keys stay");
    says(&done(&restore)?, &["have another value, which stays: 1"]);
    assert_eq!(values()?, [some("old"), some("new"), some("new"), None]);
    Ok(())
}
