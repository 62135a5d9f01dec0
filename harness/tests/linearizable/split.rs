//! SETSLOT and MIGRATE between linearizable shards. Slot 0 moves from node 0 to node 1.

use std::io;

use slotproof::lab::cluster::{Cluster, Node, PATIENCE};
use slotproof::lab::tools::redis_cli;
use slotproof::lab::torture::linearizable::Traffic;

use super::gate::Sent;
use super::replies::code;
use super::*;
use crate::support::{checked, done, key_of, slotproof};

/// Returns the last reply to some requests, or the code of its error. `@` stands for the hash tag of slot 0.
fn answer(rig: &Rig, at: usize, lines: &str) -> String {
    let mut connection = rig.node(at).connect().unwrap();
    let lines = lines.replace('@', &key());
    let replies = lines.split("; ").map(|line| connection.call(&Vec::from_iter(line.split(' '))).unwrap());
    code(&Vec::from_iter(replies).pop().unwrap())
}

#[track_caller]
fn answers(rig: &Rig, at: usize, expected: &[(&str, &str)]) {
    for (lines, reply) in expected {
        assert_eq!(answer(rig, at, lines), *reply, "node {at}: {lines}");
    }
}

fn becomes(rig: &Rig, at: usize, lines: &str, reply: &str) -> io::Result<()> {
    wait_for(&format!("node {at} answers {lines} with {reply}"), || {
        let got = answer(rig, at, lines);
        if got == reply { Ok(true) } else { Err(io::Error::other(got)) }
    })
}

/// Opens slot 0, and waits until the target is its home.
pub(super) fn open(rig: &Rig, from: usize, to: usize) -> io::Result<()> {
    rig.node(to).ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", rig.network.name(from)))?;
    rig.node(from).ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", rig.network.name(to)))?;
    becomes(rig, from, "GET @missing", "ASK")
}

fn migrate(rig: &Rig, to: usize, limit_ms: u32, keys: &str) -> String {
    format!("MIGRATE 127.0.0.1 {}  0 {limit_ms} KEYS {keys}", rig.network.ports(to)[0])
}

fn own_slots(node: &Node) -> io::Result<String> {
    Ok(node.view()?.into_iter().find(|it| it.flags.contains("myself")).unwrap().slots.join(" "))
}

fn is_settled(cluster: &Cluster) -> io::Result<()> {
    cluster.wait("no slot is pinned", |it| it.all(|node| Ok(node.info("cluster_split_slots").is_err())))?;
    cluster.wait_settled()
}

#[test]
#[ignore = "slow"]
fn each_key_has_one_server_through_a_move_its_abort_and_a_late_ask() -> io::Result<()> {
    let rig = start_patient()?;
    let fill = "MSET @a 1 @b 2; SET @brief 1 EX 9000; RPUSH @list a b; HSET @hash f 1; HEXPIRE @hash 9000 FIELDS 1 f";
    answer(&rig, 0, fill);
    let long =
        String::from_iter((0..300_000_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
    rig.node(0).connect()?.ask(&["SET", &format!("{}long", key()), &long])?;
    let mut watcher = rig.node(0).connect()?;
    watcher.ask(&["WATCH", &format!("{}new", key())])?;
    let blocked = Sent::to(&rig, 0, &format!("BLPOP {}queue 0", key()))?;

    open(&rig, 0, 1)?;
    assert_eq!(code(&blocked.reply()?), "ASK", "only the home sees a push");
    answers(
        &rig,
        1,
        &[
            ("ASKING; SET @new 3", "OK"),
            ("ASKING; SET @a 9", "ASK"),
            ("SET @a 9", "MOVED"),
            ("MGET @new @a", "TRYAGAIN"),
        ],
    );
    watcher.ask(&["MULTI"])?;
    watcher.ask(&["INCR", &format!("{}b", key())])?;
    assert_eq!(watcher.ask(&["EXEC"])?, Value::Nil, "the watched key was created elsewhere");
    let script = |name| format!("EVAL return(redis.call('GET','@{name}')) 1 @a");
    answers(
        &rig,
        0,
        &[
            ("GET @a", "1"),
            ("MGET @a @new", "TRYAGAIN"),
            (&script("b"), "2"),
            (&script("new"), "ERR"),
            ("EVAL redis.call('DEL',KEYS[1])return(redis.call('INCR',KEYS[1])) 1 @a", "1"),
            ("SORT @list BY @*", "TRYAGAIN"),
            (&migrate(&rig, 1, 9000, "@a").replace("KEYS", "COPY KEYS"), "ERR"),
            (&migrate(&rig, 1, 9000, "@a @brief @hash @long"), "OK"),
            (&migrate(&rig, 1, 9000, "@a"), "NOKEY"),
            ("GET @a", "ASK"),
            // The target has not announced this port.
            (&format!("MIGRATE 127.0.0.1 {} @list 0 9000", rig.node(1).port), "OK"),
        ],
    );
    answers(&rig, 3, &[("READONLY; GET @new", "MOVED")]);
    assert_eq!(rig.node(1).ask(&format!("GET {}long", key()))?, bulk(&long));
    assert!(answer(&rig, 1, "TTL @brief").parse::<i64>().unwrap() > 0);
    assert!(
        answer(&rig, 1, "HTTL @hash FIELDS 1 f").contains("Int(") && answer(&rig, 1, "LLEN @list") == "2"
    );
    rig.node(1).ask("CONFIG SET maxmemory 1")?;
    let refusal = rig.node(0).ask(&format!("MIGRATE 127.0.0.1 {} {}b 0 9000", rig.node(1).port, key()));
    assert!(refusal.unwrap_err().to_string().contains("OOM") && answer(&rig, 0, "GET @b") == "2");
    rig.node(1).ask("CONFIG SET maxmemory 0")?;

    // The README's lost write: the operator aborts, and a client follows its ASK after that.
    answers(&rig, 0, &[("SET @late 4", "ASK"), ("CLUSTER SETSLOT 0 STABLE", "OK")]);
    answers(&rig, 1, &[("ASKING; SET @late 4", "OK"), ("CLUSTER SETSLOT 0 STABLE", "OK")]);
    becomes(&rig, 1, "ASKING; GET @missing", "ASK")?;
    answers(&rig, 0, &[("GET @late", "ASK"), ("GET @b", "2"), ("GET @missing", "Nil")]);
    answers(&rig, 1, &[("ASKING; GET @late", "4")]);
    assert!(own_slots(rig.node(1))?.contains("[0-<-"), "fix finds the slot");
    let handover = format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {}", rig.network.name(2));
    assert!(error_of(&rig, 0, &handover).contains("is changing its owner"));
    done(&["fix", &rig.node(0).address(), "--yes"])?;
    is_settled(&rig.cluster)?;
    assert_eq!(insist(&rig, &["GET", &format!("{}late", key())])?, bulk("4"));
    checked(&rig.cluster, 8)
}

#[test]
#[ignore = "slow"]
fn a_call_outlives_its_time_limit_the_masters_and_their_files() -> io::Result<()> {
    let mut rig = start_patient()?;
    answer(&rig, 0, "MSET @a 1 @b 2");
    open(&rig, 0, 1)?;
    // The target takes the key, and the source does not hear of it.
    rig.network.block_only(Traffic::Bus, &[1, 4], &[0, 3]);
    answers(&rig, 0, &[(&migrate(&rig, 1, 50, "@a"), "IOERR")]);
    becomes(&rig, 1, "INCR @a", "2")?;
    answers(&rig, 0, &[("GET @a", "TRYAGAIN"), ("GET @b", "2")]);
    wait_for("the source says why", || Ok(rig.node(0).info("cluster_split_waits_for")?.contains("slot 0")))?;

    // The successor of the source has the call from a dump, and then from its files.
    rig.lose_disk(3, false)?;
    rig.process(3).restart()?;
    shows(&rig, 3, "view_ready", "1")?;
    rig.process(3).terminate()?;
    rig.process(3).restart()?;
    shows(&rig, 3, "view_ready", "1")?;
    for (master, replica) in [(0, 3), (1, 4)] {
        rig.node(replica).ask("CLUSTER FAILOVER FORCE")?;
        has_members(&rig, &[replica, master])?;
    }
    answers(&rig, 3, &[("GET @a", "TRYAGAIN")]);
    rig.network.heal(true);
    becomes(&rig, 3, "GET @a", "ASK")?;
    answers(&rig, 4, &[("GET @a", "2")]);

    answers(&rig, 3, &[(&migrate(&rig, 4, 9000, "@b"), "OK")]);
    let owner = format!("CLUSTER SETSLOT 0 NODE {}", rig.network.name(4));
    rig.node(4).ask(&owner)?;
    // The source hears of the new owner only by a heartbeat.
    is_settled(&rig.cluster)?;
    answers(&rig, 3, &[("GET @b", "MOVED")]);
    becomes(&rig, 1, "READONLY; GET @b", "2")
}

#[test]
#[ignore = "slow"]
fn a_slot_is_founded_only_without_a_home_and_a_forgotten_guest_is_lost() -> io::Result<()> {
    let mut rig = start()?;
    answer(&rig, 0, "MSET @a 1 @b 2");
    // Redis would delete the keys of the first owner.
    rig.node(0).ask("CLUSTER DELSLOTS 0")?;
    answers(
        &rig,
        1,
        &[("MULTI; CLUSTER DELSLOTS 0; CLUSTER ADDSLOTS 0; CLUSTER BUMPEPOCH; EXEC; PING", "PONG")],
    );
    becomes(&rig, 1, "GET @a", "ASK")?;
    becomes(&rig, 0, "GET @a", "1")?;
    answers(&rig, 0, &[(&migrate(&rig, 1, 9000, "@a"), "OK")]);

    rig.process(3).kill();
    has_members(&rig, &[0])?;
    let forget = |at| format!("CLUSTER FORGET {}", rig.network.name(at));
    let (master, replica) = (forget(0), forget(3));
    wait_for("the target has the view", || {
        Ok(rig.node(1).view()?.iter().any(|it| it.id == rig.network.name(3) && it.flags.contains("fail")))
    })?;
    rig.node(1).ask(&replica)?;
    assert!(error_of(&rig, 1, &master).contains("is split between that node"));
    rig.process(0).kill();
    rig.node(1).ask("CONFIG SET cluster-require-full-coverage no")?;
    becomes(&rig, 1, "GET @b", "TRYAGAIN")?;
    let waiting =
        Sent::to(&rig, 1, &format!("MIGRATE 127.0.0.1 {} {}a 0 600000", rig.network.ports(0)[0], key()))?;
    wait_for("its call is open", || Ok(rig.node(1).info("cluster_split_waits_for")?.contains("slot 0")))?;
    becomes(&rig, 1, &master, "OK")?;
    assert_eq!(code(&waiting.reply()?), "ERR", "a MIGRATE ends with its target");
    becomes(&rig, 1, "GET @b", "Nil")?;
    answers(&rig, 1, &[("GET @a", "1")]);
    assert!(rig.node(1).log()?.contains("Its keys there are lost"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_takeover_that_undoes_a_call_loses_no_key_of_a_later_one() -> io::Result<()> {
    let mut rig = start()?;
    answer(&rig, 0, "MSET @a 1 @b 2 @c 3");
    open(&rig, 0, 1)?;
    rig.process(3).kill();
    has_members(&rig, &[0])?;
    answers(&rig, 0, &[(&migrate(&rig, 1, 9000, "@a"), "OK"), ("DEL @a", "ASK")]);
    answers(&rig, 1, &[("DEL @a", "1")]);
    rig.process(0).kill();
    rig.process(3).restart()?;
    becomes(&rig, 3, "CLUSTER FAILOVER TAKEOVER", "OK")?;
    // The target has seen a call with the number that the old copy would use next.
    becomes(&rig, 3, &migrate(&rig, 1, 9000, "@b @c"), "OK")?;
    becomes(&rig, 1, "GET @b", "2")?;
    answers(&rig, 1, &[("GET @c", "3")]);
    Ok(())
}

#[test]
#[ignore = "needs redis-cli 7.0"]
fn redis_cli_creates_grows_and_shrinks_a_cluster() -> io::Result<()> {
    let mut cluster = Cluster::with_defaults(&[])?;
    (0..4).try_for_each(|_| cluster.add(&slotproof()).map(drop))?;
    let [a, b, c, new] = [0, 1, 2, 3].map(|at| cluster.nodes[at].address());
    let cli = |line: String| {
        let words = Vec::from_iter(["--cluster"].into_iter().chain(line.split(' ')).chain(["--cluster-yes"]));
        redis_cli(&words, "", PATIENCE)?.success()
    };
    cli(format!("create {a} {b} {c}"))?;
    wait_for("the first write", || cluster.nodes[0].ask(&format!("SET {} 0", key_of(0, 0))).map(|_| true))?;
    (1..30)
        .try_for_each(|n| cluster.nodes[0].ask(&format!("SET {} {n}", key_of(n % 3, n.into()))).map(drop))?;
    cli(format!("add-node {new} {a}"))?;
    let (first, last) = (cluster.nodes[0].id()?, cluster.nodes[3].id()?);
    for (from, to, keys) in [(&first, &last, 30), (&last, &first, 0)] {
        is_settled(&cluster)?;
        cli(format!("reshard {a} --cluster-from {from} --cluster-to {to} --cluster-slots 5"))?;
        assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(30 - keys));
    }
    cluster.wait("the drained master is a replica", |it| {
        Ok(it.nodes[3].info("cluster_view_members")?.starts_with(&first))
    })?;
    cluster.wait_settled()?;
    cli(format!("del-node {a} {last}"))?;
    cluster.nodes[3].kill();
    is_settled(&cluster)?;
    checked(&cluster, 30)
}

#[test]
#[ignore = "slow"]
fn a_master_is_ok_only_once_it_serves_its_added_slots() -> io::Result<()> {
    let cluster = Cluster::start(2, &slotproof(), &["--cluster-linearizable", "yes"], false)?;
    cluster.meet()?;
    cluster
        .wait("each node has a view", |it| it.all(|node| Ok(node.info("cluster_linearizable")? == "on")))?;
    cluster.nodes[1].pause()?;
    cluster.nodes[0].ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    let set = format!("SET {} 1", key());
    wait_for("a write waits", || {
        Ok(cluster.nodes[0].ask(&set).is_err_and(|e| e.to_string().contains("TRYAGAIN")))
    })?;
    assert_eq!(cluster.nodes[0].info("cluster_state")?, "fail");
    cluster.nodes[1].resume()?;
    wait_for("the master is ok", || Ok(cluster.nodes[0].info("cluster_state")? == "ok"))?;
    cluster.nodes[0].ask(&set).map(drop)
}

#[test]
#[ignore = "slow"]
fn a_cluster_by_hand_founds_its_slots() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &["--cluster-linearizable", "yes"], false)?;
    cluster.meet()?;
    cluster
        .wait("each node has a view", |it| it.all(|node| Ok(node.info("cluster_linearizable")? == "on")))?;
    for (node, range) in cluster.nodes.iter().zip(["0 5000", "5001 9000", "9001 16383"]) {
        node.ask(&format!("CLUSTER ADDSLOTSRANGE {range}"))?;
    }
    is_settled(&cluster)?;
    cluster.nodes[0].ask(&format!("SET {} 1", key()))?;
    checked(&cluster, 1)?;

    // The owner does not defend an empty slot that an operator has given away.
    let [a, b] = [0, 1].map(|at| &cluster.nodes[at]);
    b.ask(&format!("CLUSTER SETSLOT 1 IMPORTING {}", a.id()?))?;
    b.ask(&format!("CLUSTER SETSLOT 1 NODE {}", b.id()?))?;
    is_settled(&cluster)?;
    assert_eq!([own_slots(a)?, own_slots(b)?], ["0 2-5000", "1 5001-9000"]);

    // A request has made the importer the home of an empty slot.
    b.ask(&format!("CLUSTER SETSLOT 2 IMPORTING {}", a.id()?))?;
    let mut client = b.connect()?;
    client.ask(&["ASKING"])?;
    assert_eq!(client.ask(&["GET", &key_of(2, 0)])?, Value::Nil);
    done(&["fix", &a.address(), "--yes"])?;
    is_settled(&cluster)
}
