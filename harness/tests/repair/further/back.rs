//! `fix` takes back a move that cannot be finished.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::ports::ReservedPort;

use super::{formed, get, has, set_asking};
use crate::support::{checked, done, key_of, operate, ours, redis_8, refused, slotproof, theirs, valkey};

const SLOTS: [u16; 2] = [42, 43];

/// Opens two slots from the first node to the second. Each has two keys at the source, and one that a
/// client has written at the target.
fn halfway(programs: &[Program]) -> io::Result<Cluster> {
    let cluster = formed(programs, &[])?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    for slot in SLOTS {
        for n in 0..2 {
            source.ask(&format!("SET {} {n}", key_of(slot, n)))?;
        }
        target.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", source.id()?))?;
        source.ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {}", target.id()?))?;
        set_asking(target, &key_of(slot, 2), "2")?;
        let mut connection = target.connect()?;
        connection.ask(&["ASKING"])?;
        connection.ask(&["EXPIRE", &key_of(slot, 2), "10000"])?;
    }
    Ok(cluster)
}

fn source_has_all(cluster: &Cluster) -> io::Result<()> {
    let source = &cluster.nodes[0];
    for slot in SLOTS {
        for n in 0..3 {
            assert_eq!(get(source, &key_of(slot, n))?, Some(n.to_string()));
        }
        assert!(matches!(source.ask(&format!("TTL {}", key_of(slot, 2)))?, Value::Int(1..=10_000)));
    }
    checked(cluster, 6)
}

fn is_still_open(cluster: &Cluster) -> io::Result<()> {
    let reply = cluster.nodes[0].connect()?.call(&["GET", &key_of(SLOTS[0], 2)])?;
    assert!(matches!(&reply, Value::Error(e) if e.starts_with("ASK ")), "{reply:?}");
    Ok(())
}

fn without_room(programs: &[Program]) -> io::Result<()> {
    let cluster = halfway(programs)?;
    let entry = cluster.nodes[2].address();
    cluster.nodes[1].ask("CONFIG SET maxmemory 1")?;
    has(&operate(&["fix", &entry], "no\n")?, "the move was not taken back");
    is_still_open(&cluster)?;

    // If the source has no room either, clients must still find all keys.
    cluster.nodes[0].ask("CONFIG SET maxmemory 1")?;
    let out = refused(&["fix", &entry, "--yes"], "cannot be taken back");
    has(&out, "Slot 42 is open again");
    has(&out, "Open slots that are repaired: 0 of 2");
    is_still_open(&cluster)?;

    cluster.nodes[0].ask("CONFIG SET maxmemory 0")?;
    let out = operate(&["fix", &entry], "yes\n")?.success()?;
    has(&out, "cannot be finished");
    has(&out, "OOM");
    cluster.nodes[1].ask("CONFIG SET maxmemory 0")?;
    source_has_all(&cluster)
}

#[test]
#[ignore = "long: 10 s"]
fn a_move_to_a_full_target_is_taken_back() -> io::Result<()> {
    without_room(&ours())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_move_to_a_full_valkey_is_taken_back() -> io::Result<()> {
    without_room(&vec![valkey(); 3])
}

#[test]
#[ignore = "long: 10 s, needs Redis 8.8"]
fn a_move_to_a_full_redis_8_is_taken_back() -> io::Result<()> {
    without_room(&vec![redis_8(); 3])
}

/// Runs `work` while a client repeats a request at the source.
fn beside_client<T>(cluster: &Cluster, request: &[&str], work: impl FnOnce() -> T) -> io::Result<T> {
    let (mut client, has_ended) = (cluster.nodes[0].connect()?, AtomicBool::new(false));
    client.call(request)?;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) && client.call(request).is_ok() {
                std::hint::spin_loop();
            }
        });
        let ended = work();
        has_ended.store(true, Ordering::Relaxed);
        Ok(ended)
    })
}

fn beside_clients(programs: &[Program]) -> io::Result<()> {
    for (key, more) in [(0, ""), (2, "--take-back")] {
        let cluster = halfway(programs)?;
        cluster.nodes[1].ask("CONFIG SET maxmemory 1")?;
        let fix = |more: &str, key| {
            let line = format!("fix {} --yes {more}", cluster.nodes[2].address());
            let words = Vec::from_iter(line.split_whitespace());
            beside_client(&cluster, &["GET", &key_of(SLOTS[0], key)], || operate(&words, ""))?
        };
        let out = fix("", 2)?;
        has(&out, "taking the move back can lose their writes");
        assert_eq!(out.status.code(), Some(1));
        is_still_open(&cluster)?;

        // A client of a key at the source is in no danger, and the option accepts the danger.
        fix(more, key)?.success()?;
        cluster.nodes[1].ask("CONFIG SET maxmemory 0")?;
        source_has_all(&cluster)?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn keys_that_clients_use_come_back_only_with_consent() -> io::Result<()> {
    beside_clients(&ours())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn keys_that_clients_of_valkey_use_come_back_only_with_consent() -> io::Result<()> {
    beside_clients(&vec![valkey(); 3])
}

#[test]
#[ignore = "slow"]
fn a_move_is_not_finished_by_evicting_keys() -> io::Result<()> {
    let cluster = halfway(&ours())?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    let large = key_of(SLOTS[0], 0);
    source.ask(&format!("SETRANGE {large} 20000000 x"))?;
    let info = target.ask("INFO memory")?.text().unwrap_or_default();
    let used = info.lines().find_map(|line| line.strip_prefix("used_memory:")?.parse::<u64>().ok());
    target.ask(&format!("CONFIG SET maxmemory {}", used.expect("a number") + 10_000_000))?;
    target.ask("CONFIG SET maxmemory-policy allkeys-lru")?;
    has(&done(&["fix", &target.address(), "--yes"])?, "would evict keys");
    source.ask(&format!("SET {large} 0"))?;
    source_has_all(&cluster)
}

#[test]
#[ignore = "slow"]
fn yes_is_no_consent_to_an_eviction() -> io::Result<()> {
    let cluster = halfway(&ours())?;
    let (source, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    source.ask(&format!("SETRANGE {} 20000000 x", key_of(SLOTS[0], 0)))?;
    set_asking(target, &key_of(SLOTS[0], 1000), &"x".repeat(20_000_000))?;
    for node in [source, target] {
        let info = node.ask("INFO memory")?.text().unwrap_or_default();
        let used = info.lines().find_map(|line| line.strip_prefix("used_memory:")?.parse::<u64>().ok());
        let limit = used.expect("a number") + 5_000_000;
        node.ask(&format!("CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru"))?;
    }
    let fix = ["fix", &target.address(), "--yes"];
    let sizes = || Ok::<_, io::Error>([source.ask("DBSIZE")?, target.ask("DBSIZE")?]);
    let before = sizes()?;
    for option in [&[][..], &["--take-back"]] {
        refused(&[&fix, option].concat(), "add --accept-evictions");
        assert_eq!(sizes()?, before);
    }
    operate(&[&fix[..], &["--accept-evictions"]].concat(), "")?;
    assert_ne!(sizes()?, before);
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8, Valkey 9.1 and redis-server 7.0"]
fn a_move_to_a_target_that_cannot_read_the_dumps_is_taken_back() -> io::Result<()> {
    for source in [redis_8(), valkey()] {
        let cluster = halfway(&[source, Program::Redis, slotproof()])?;
        has(&done(&["fix", &cluster.nodes[2].address(), "--yes"])?, "DUMP payload version");
        source_has_all(&cluster)?;
    }
    Ok(())
}

/// The first node of the survey is the source, which announces a port where nothing listens. So the
/// target cannot reach it, and the tool carries the keys.
fn without_route(programs: &[Program]) -> io::Result<()> {
    let cluster = halfway(programs)?;
    let (source, unused) = (&cluster.nodes[0], ReservedPort::any()?);
    // This key is at both nodes, as after a lost reply to MIGRATE.
    set_asking(&cluster.nodes[1], &key_of(SLOTS[0], 0), "0")?;
    set_asking(&cluster.nodes[1], &key_of(SLOTS[1], 0), "stale")?;
    source.ask(&format!("CONFIG SET cluster-announce-port {}", unused.number))?;
    cluster.wait("it announces the port", |_| {
        Ok(source.view()?.iter().any(|seen| seen.address.contains(&format!(":{}@", unused.number))))
    })?;
    let words = ["fix", &source.address(), "--yes", "--take-back"];
    has(&refused(&words, "with different values"), "Slot 43 is open again");
    done(&[&words[..], &["--replace"]].concat())?;
    source.ask("CONFIG SET cluster-announce-port 0")?;
    cluster.wait("no node has the port", |c| {
        c.all(|n| Ok(n.view()?.iter().all(|seen| !seen.address.contains(&format!(":{}@", unused.number)))))
    })?;
    source_has_all(&cluster)
}

#[test]
#[ignore = "slow"]
fn keys_come_back_from_a_target_that_cannot_reach_the_source() -> io::Result<()> {
    without_route(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn keys_come_back_from_a_redis_that_cannot_reach_the_source() -> io::Result<()> {
    without_route(&theirs())
}

#[test]
#[ignore = "slow"]
fn a_move_to_a_target_that_the_source_cannot_reach_is_taken_back() -> io::Result<()> {
    let cluster = halfway(&ours())?;
    let (target, unused) = (&cluster.nodes[1], ReservedPort::any()?);
    target.ask(&format!("CONFIG SET cluster-announce-port {}", unused.number))?;
    has(&done(&["fix", &target.address(), "--yes"])?, "cannot be finished: IOERR");
    assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(6));
    Ok(())
}
