//! Tests that replicas and restarted servers have the data of their master. These are real processes.
//! The test of the same name in `in_process` compares after each command, and with other clocks.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::aof::rewritten;
use crate::current_data::{REDIS, VALKEY, start_peer};
use crate::replication::{QUICK, follow, start, wait_until_linked};
use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{PATIENCE, TestClient, TestServer, Value, field, wait_for};
use crate::workload::{Request, Workload, words};

const OPTIONS: &str = "--databases 2 --proto-max-bulk-len 1mb --repl-diskless-sync-delay 0";

/// The replies to the reads of each key in each database.
type State = BTreeMap<(usize, Vec<u8>), Vec<Value>>;

/// Runs steps of a workload, but none with a request that is not `wanted`.
fn write(client: &mut TestClient, workload: &mut Workload, steps: usize, wanted: impl Fn(&Request) -> bool) {
    for _ in 0..steps {
        let mut requests = workload.next_requests();
        // In a transaction no request waits.
        if let [request] = &requests[..]
            && (request[0][0].eq_ignore_ascii_case(&b'b')
                || request.iter().any(|word| word.eq_ignore_ascii_case(b"block")))
        {
            requests = vec![words("MULTI"), request.clone(), words("EXEC")];
        }
        if requests.iter().all(&wanted) {
            run(client, &requests);
        }
    }
}

fn run(client: &mut TestClient, requests: &[Request]) {
    requests.iter().for_each(|request| client.send(&Vec::from_iter(request.iter().map(Vec::as_slice))));
    requests.iter().for_each(|_| drop(client.reply()));
}

/// Removes these fields from all maps, and writes each score in one form.
fn normalise(value: &mut Value, hidden: &[&str]) {
    match value {
        Value::Map(map) => {
            map.retain(|name, _| !hidden.contains(&name.as_str()));
            map.values_mut().for_each(|value| normalise(value, hidden));
        }
        Value::List(list) => list.iter_mut().for_each(|value| normalise(value, hidden)),
        Value::Text(text) => {
            if let Some(Ok(score)) = text.strip_prefix(',').map(str::parse::<f64>) {
                *text = (score + 0.0).to_string();
            }
        }
        Value::Set(_) => {}
    }
}

/// Returns what a client can read, except the `hidden` fields of XINFO.
fn state(server: &TestServer, hidden: &[&str]) -> State {
    let (mut client, mut state) = (server.client(), State::new());
    client.run("HELLO 3");
    for db in 0..2 {
        client.run(&format!("SELECT {db}"));
        client.send(&[b"KEYS", b"*"]);
        let count: usize = String::from_utf8_lossy(&client.line()[1..]).parse().expect("a length");
        for key in Vec::from_iter((0..count).map_while(|_| client.bulk())) {
            let read = match client.run_args(&[b"TYPE", &key]).as_str() {
                "+list" => "LRANGE # 0 -1",
                "+set" => "SMEMBERS #",
                "+hash" => "HGETALL #",
                "+zset" => "ZRANGE # 0 -1 WITHSCORES",
                "+stream" => "XINFO STREAM # FULL COUNT 0",
                _ => "GET #",
            };
            let replies = [read, "PEXPIRETIME #"].map(|read| {
                client.send(&Vec::from_iter(
                    read.split(' ').map(|it| if it == "#" { &key } else { it.as_bytes() }),
                ));
                let mut value = client.value();
                normalise(&mut value, hidden);
                value
            });
            state.insert((db, key), replies.into());
        }
    }
    state
}

/// Waits until two servers show the same data. Keys expire meanwhile, so one look is not enough.
#[track_caller]
fn assert_equal(master: &TestServer, copy: &TestServer, hidden: &[&str], what: &str) {
    let begun = Instant::now();
    wait_for("the data is equal", || {
        let (ours, theirs) = (state(master, hidden), state(copy, hidden));
        let other = ours.keys().chain(theirs.keys()).find(|key| ours.get(key) != theirs.get(key));
        if let Some(key) = other.filter(|_| begun.elapsed() > PATIENCE / 2) {
            let name = key.1.escape_ascii();
            panic!("{what}: the key {name} is\n{:?}\ninstead of\n{:?}", theirs.get(key), ours.get(key));
        }
        other.is_none()
    });
}

/// The fields of XINFO that say how entries are packed.
const PACKING: [&str; 2] = ["radix-tree-keys", "radix-tree-nodes"];

#[test]
#[ignore = "slow"]
fn replicas_and_restarts_equal_their_master() {
    let (mut workload, folder) = (Workload::new(seed_or(1)), Folder::empty());
    let options = format!("{OPTIONS} --appendonly yes --appendfsync no");
    let master = folder.start(&options);
    let replicas = [(); 2].map(|()| start(&[]));
    let mut client = master.client();
    follow(&mut replicas[0].client(), &master);
    for round in 0..6 {
        run(&mut client, &workload.fill());
        write(&mut client, &mut workload, 150, |_| true);
        // The second replica gets a dump, and the file a new base, while the writes go on.
        let mut late = replicas[1].client();
        assert_eq!(late.run("REPLICAOF NO ONE"), "+OK");
        assert_eq!(late.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
        let preamble = if round % 2 == 0 { "yes" } else { "no" };
        assert_eq!(client.run(&format!("CONFIG SET aof-use-rdb-preamble {preamble}")), "+OK");
        assert!(client.run("BGREWRITEAOF").starts_with('+'));
        write(&mut client, &mut workload, 150, |_| true);
        wait_until_linked(&mut late);
        rewritten(&mut client);
        write(&mut client, &mut workload, 150, |_| true);
        assert_equal(&master, &replicas[0], &PACKING, "the replica with the stream");
        assert_equal(&master, &replicas[1], &PACKING, "the replica with a dump");

        assert_eq!(client.run("SAVE"), "+OK");
        let [of_file, of_snapshot] = [(); 2].map(|()| Folder::empty());
        for name in crate::support::files_in(&folder.path("appendonlydir")) {
            let name = format!("appendonlydir/{name}");
            // The files of the old base are deleted in the background.
            std::fs::read(folder.path(&name)).into_iter().for_each(|bytes| of_file.write(&name, bytes));
        }
        of_snapshot.write("dump.rdb", folder.read("dump.rdb"));
        assert_equal(&master, &of_file.start(&options), &PACKING, "a start from the append-only file");
        assert_equal(&master, &of_snapshot.start(OPTIONS), &PACKING, "a start from the snapshot");
    }
    for replica in &replicas {
        assert_eq!(field(&mut replica.client(), "INFO replication", "slave_unapplied_write"), "");
    }
}

/// Runs the workload at a master whose replica is another server. It leaves out the requests with one
/// of the `lacking` words, for which the manual asks for a later server.
fn replicate_to(replica: &TestServer, lacking: &str) {
    // Other servers have their own clock for consumers, and further fields.
    let unequal = "seen-time active-time idmp-duration idmp-maxsize pids-tracked iids-tracked iids-added \
                   iids-duplicates nacked-count lag";
    let hidden = Vec::from_iter(unequal.split_whitespace().chain(PACKING));
    let (mut workload, folder) = (Workload::new(seed_or(1)), Folder::empty());
    let master = folder.start(OPTIONS);
    let mut client = master.client();
    follow(&mut replica.client(), &master);
    let wanted = |request: &Request| {
        let is_in = |word: &str| request.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        !lacking.split_whitespace().any(is_in)
    };
    for round in 0..25 {
        run(&mut client, &Vec::from_iter(workload.fill().into_iter().filter(wanted)));
        write(&mut client, &mut workload, 100, wanted);
        assert_equal(&master, replica, &hidden, &format!("round {round}"));
        let errors = field(&mut replica.client(), "INFO", "unexpected_error_replies");
        assert_eq!(errors, "0", "{:#?}", Vec::from_iter(replica.log.try_iter()));
    }
}

/// The words of the writes that only Redis 8.8 repeats.
const OF_REDIS: &str = "xnack xcfgset";

#[test]
#[ignore = "needs redis-server"]
fn a_replica_of_redis_7_repeats_each_write() {
    let fields = "hexpire hpexpire hexpireat hpexpireat hgetex hsetex restore restore-asking";
    replicate_to(&TestServer::start_redis(&QUICK), &format!("{OF_REDIS} {fields}"));
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8"]
fn a_replica_of_redis_8_repeats_each_write() {
    let folder = Folder::empty();
    replicate_to(&start_peer(REDIS, &folder, ""), "xcfgset");
}

#[test]
#[ignore = "needs Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_replica_of_valkey_repeats_each_write() {
    let folder = Folder::empty();
    replicate_to(&start_peer(VALKEY, &folder, ""), OF_REDIS);
}

/// A successor with a slower clock would else bring the key back.
#[test]
fn a_linearizable_master_misses_only_the_expired_keys_that_it_deletes() {
    let (node, _) = TestServer::start_node(&[&QUICK[..], &["--cluster-linearizable", "yes"]].concat());
    let mut client = node.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    assert_eq!(client.run("DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
    wait_for("the node serves", || client.run("RPUSH {a}list old") == ":1");
    let sort = "SORT_RO {a}list BY nosort GET {a}*";
    for read in ["KEYS *", "KEYS **", "KEYS ?*", "KEYS {a}*", "SCAN 0 COUNT 100", sort] {
        assert_eq!(client.run("SET {a}old old PXAT 1"), "+OK");
        assert_eq!(client.run("CLIENT PAUSE 100000 WRITE"), "+OK");
        assert!(client.run(read).contains("old"), "{read}");
        assert_eq!(client.run("CLIENT UNPAUSE"), "+OK");
        assert_eq!(client.run("DBSIZE"), ":2", "{read}");
        assert!(!client.run(read).contains("old"), "{read}");
        assert_eq!(client.run("DBSIZE"), ":1", "{read}");
    }
}
