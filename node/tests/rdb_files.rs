//! Tests of data sets on disk: saving while clients are served, loading at the start, and failures
//! of both.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use crate::backup::{contents, fill, pipeline};
use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{Dice, TestClient, TestServer, field, info, wait_for};

const MISCONF: &str = "-MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. \
                       Commands that may modify the data set are disabled, because this instance is configured to \
                       report errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). \
                       Please check the Redis logs for details about the RDB error.";

/// Starts a server that has a save point.
fn start(home: &Folder, options: &[&str]) -> TestServer {
    let ours = ["--dir", home.name(), "--enable-debug-command", "yes", "--save", "3600 1"];
    TestServer::start(&[&ours, options].concat())
}

fn file_in(home: &Folder) -> PathBuf {
    home.path("dump.rdb")
}

fn signal(server: &TestServer, signal: Signal) {
    kill_process(Pid::from_child(&server.child), signal).expect("it is there");
}

fn bgsave(client: &mut TestClient) {
    assert_eq!(client.run("BGSAVE"), "+Background saving started");
    wait_for("it is saved", || info(client, "rdb_bgsave_in_progress") == 0);
}

fn status(client: &mut TestClient) -> String {
    field(client, "INFO persistence", "rdb_last_bgsave_status")
}

#[test]
#[ignore = "slow"]
fn all_keys_are_there_after_a_restart() {
    let home = Folder::empty();
    let before = {
        let server = start(&home, &[]);
        let mut client = server.client();
        fill(&mut client);
        assert!(info(&mut client, "rdb_changes_since_last_save") > 900);
        assert_eq!(client.run("DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
        assert_eq!(client.run("PSETEX gone 1 v"), "+OK");
        assert_eq!(client.run("SAVE"), "+OK");
        assert_eq!(info(&mut client, "rdb_changes_since_last_save"), 0);
        let saved: i64 = client.run("LASTSAVE")[1..].parse().expect("a time");
        assert_eq!(saved, info(&mut client, "rdb_last_save_time") as i64);
        // The server ends with SIGKILL here.
        contents(&mut client, 16)
    };
    let mut server = start(&home, &[]);
    let mut client = server.client();
    assert_eq!(contents(&mut client, 16), before);
    assert_eq!(info(&mut client, "rdb_last_load_keys_loaded"), before.len());
    assert_eq!(info(&mut client, "rdb_last_load_keys_expired"), 1);
    assert_eq!((info(&mut client, "rdb_changes_since_last_save"), info(&mut client, "loading")), (0, 0));
    let digest = client.run("DEBUG DIGEST");
    assert_eq!(client.run("DEBUG RELOAD"), "+OK");
    assert_eq!(client.run("DEBUG DIGEST"), digest);
    assert_eq!(server.client().run("SET new v"), "+OK");
    signal(&server, Signal::TERM);
    assert!(server.child.wait().expect("it ends").success());
    server.wait_for("DB saved on disk");
    assert_eq!(start(&home, &[]).client().run("GET new"), "\"v\"", "the end saves too");
}

#[test]
fn a_background_save_shows_one_moment() {
    let home = Folder::empty();
    let server = start(&home, &["--rdb-key-save-delay", "500000", "--save", ""]);
    let mut client = server.client();
    let sets: Vec<String> = (0..100).map(|i| format!("SET k:{i} {i}")).collect();
    pipeline(&mut client, &sets);
    assert_eq!(client.run("SELECT 1"), "+OK");
    assert_eq!(client.run("SET one 1"), "+OK");
    assert_eq!(client.run("BGSAVE"), "+Background saving started");
    for line in ["BGSAVE", "SAVE", "BGSAVE SCHEDULE"] {
        assert_eq!(client.run(line), "-ERR Background save already in progress");
    }
    assert_eq!(info(&mut client, "current_save_keys_total"), 101);
    // Keys that are saved early because they change do not wait for the delay.
    let changes: Vec<String> = (0..100).map(|i| format!("SET k:{i} changed")).collect();
    assert_eq!(client.run("SWAPDB 0 1"), "+OK");
    pipeline(&mut client, &changes[..50]);
    assert!(info(&mut client, "current_cow_size") > 0, "the other keys keep the save running");
    pipeline(&mut client, &changes[50..]);
    assert_eq!(client.run("FLUSHDB"), "+OK");
    wait_for("it is saved", || info(&mut client, "rdb_bgsave_in_progress") == 0);
    assert_eq!(status(&mut client), "ok");
    drop(server);
    let server = start(&home, &[]);
    let mut client = server.client();
    assert_eq!((client.run("DBSIZE"), client.run("GET k:7")), (":100".into(), "\"7\"".into()));
    assert_eq!(client.run("SELECT 1"), "+OK");
    assert_eq!((client.run("DBSIZE"), client.run("GET one")), (":1".into(), "\"1\"".into()));
}

#[test]
fn flushall_ends_a_background_save() {
    let home = Folder::empty();
    let mut server = start(&home, &["--rdb-key-save-delay", "1000000000", "--save", ""]);
    let mut client = server.client();
    assert_eq!(client.run("MSET a 1 b 2 c 3"), "+OK");
    assert_eq!(client.run("BGSAVE"), "+Background saving started");
    assert_eq!(client.run("FLUSHALL"), "+OK");
    assert_eq!(info(&mut client, "rdb_bgsave_in_progress"), 0);
    assert!(info(&mut client, "rdb_changes_since_last_save") >= 3, "nothing was saved");
    assert_eq!(client.run("SET a 1"), "+OK", "that is no failure");
    // With save points, FLUSHALL saves the empty data set before it answers.
    assert_eq!(client.run_args(&[b"CONFIG", b"SET", b"save", b"3600 1"]), "+OK");
    assert_eq!(client.run("BGSAVE"), "+Background saving started");
    assert_eq!(client.run("FLUSHALL"), "+OK");
    assert_eq!(info(&mut client, "rdb_changes_since_last_save"), 0);
    assert!(file_in(&home).exists());
    // FLUSHALL in a transaction does not wait. BGSAVE runs after the transaction.
    assert_eq!(client.run("CONFIG SET rdb-key-save-delay 0"), "+OK");
    for line in ["MULTI", "FLUSHALL", "SET a 2", "BGSAVE"] {
        client.run(line);
    }
    assert_eq!(client.run("EXEC"), "[+OK, +OK, +Background saving scheduled]");
    server.wait_for("Background saving terminated with success");
    drop(server);
    assert_eq!(start(&home, &[]).client().run("GET a"), "\"2\"");
}

/// The hash of a key decides whether it is in the last piece of the file.
#[test]
fn a_save_is_delayed_after_its_last_key_too() {
    let server = TestServer::start(&["--rdb-key-save-delay", "1000000000", "--save", ""]);
    let mut client = server.client();
    for n in 0..64 {
        assert_eq!(client.run(&format!("SET k:{n} 1")), "+OK");
        assert_eq!(client.run("BGSAVE"), "+Background saving started");
        wait_for("the key is saved", || {
            assert_eq!(info(&mut client, "rdb_bgsave_in_progress"), 1);
            info(&mut client, "current_save_keys_processed") == 1
        });
        assert_eq!(client.run("FLUSHALL"), "+OK");
        assert!(info(&mut client, "rdb_changes_since_last_save") >= 2 * (n + 1), "nothing was saved");
    }
}

#[test]
fn a_save_point_saves() {
    let mut server = TestServer::start(&["--save", "1 2"]);
    let mut client = server.client();
    assert_eq!(client.run("MSET a 1 b 2"), "+OK");
    server.wait_for("2 changes in 1 seconds. Saving...");
    server.wait_for("DB saved on disk");
    server.wait_for("Background saving terminated with success");
    assert_eq!(info(&mut client, "rdb_saves"), 1);
}

#[test]
fn clients_get_errors_while_data_is_loaded() {
    let home = Folder::empty();
    {
        let server = start(&home, &[]);
        let mut client = server.client();
        pipeline(&mut client, &(0..100).map(|i| format!("SET k:{i} {i}")).collect::<Vec<_>>());
        assert_eq!(client.run("SAVE"), "+OK");
    }
    let size = std::fs::metadata(file_in(&home)).expect("a file").len();
    let slow = ["--dir", home.name(), "--save", "3600 1", "--key-load-delay", "200000"];
    let mut server = TestServer::start_loading(&slow);
    let mut client = server.client();
    const LOADING: &str = "-LOADING Redis is loading the dataset in memory";
    for line in ["GET k:1", "SET k:1 v", "PING", "BGSAVE", "SAVE", "DBSIZE"] {
        assert_eq!(client.run(line), LOADING, "{line}");
    }
    assert_eq!(client.run("MULTI"), "+OK");
    assert_eq!(client.run("GET k:1"), LOADING);
    assert!(client.run("EXEC").starts_with("-EXECABORT"));
    assert_eq!((info(&mut client, "loading"), info(&mut client, "loading_total_bytes")), (1, size as usize));
    assert_eq!(client.run("CONFIG SET dir /"), LOADING);
    assert_eq!(client.run("CONFIG SET key-load-delay 0"), "+OK");
    server.wait_for("Done loading RDB, keys loaded: 100, keys expired: 0.");
    server.wait_for("DB loaded from disk: ");
    server.wait_for("Ready to accept connections");
    assert_eq!(client.run("GET k:99"), "\"99\"");
    drop(server);

    // A data set that is only partly loaded does not replace the file.
    let mut server = TestServer::start_loading(&slow);
    let mut client = server.client();
    assert_eq!(client.run("PING"), LOADING);
    client.send_raw(b"SHUTDOWN SAVE\r\n");
    assert!(server.child.wait().expect("it ends").success());
    assert_eq!(std::fs::metadata(file_in(&home)).expect("a file").len(), size);
}

#[test]
fn a_cluster_node_loads_its_keys() {
    let home = Folder::empty();
    let start = || {
        let bus = crate::support::free_port().to_string();
        start(&home, &["--cluster-enabled", "yes", "--cluster-linearizable", "no", "--cluster-port", &bus])
    };
    let server = start();
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the start is over", || field(&mut client, "CLUSTER INFO", "cluster_state") == "ok");
    assert_eq!(client.run("SET {a}k v"), "+OK");
    assert_eq!(client.run("SAVE"), "+OK");
    drop(server);
    let server = start();
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER COUNTKEYSINSLOT 15495"), ":1");
}

#[test]
fn a_file_that_cannot_be_loaded_ends_the_start() {
    let home = Folder::empty();
    {
        let server = start(&home, &[]);
        let mut client = server.client();
        assert_eq!(client.run("MSET a 1 b 2"), "+OK");
        assert_eq!(client.run("SAVE"), "+OK");
    }
    let good = std::fs::read(file_in(&home)).expect("a file");
    let mut damaged = good.clone();
    let last = damaged.len() - 1;
    damaged[last] ^= 1;
    let entry = |entry: &[u8]| [b"REDIS0010\xfe\x00", entry].concat();
    for (file, text) in [
        (&damaged[..], "CRC error"),
        (&good[..good.len() - 9], "Unexpected end of the file at offset"),
        (&[], "Unexpected end of the file at offset 0"),
        (b"no such file", "Wrong signature trying to load DB from file"),
        (b"REDIS0099", "Can't handle RDB format version"),
        (
            &entry(b"\x1c\x01k\x01"),
            "The file has an array (type 28) in the key 'k', which this server does not know at offset 11",
        ),
        (&entry(b"\xf5\x00"), "Failed creating the library: Missing library metadata"),
        (b"REDIS0010\xfe\x10\x00\x01k\x01v", "database 16"),
    ] {
        std::fs::write(file_in(&home), file).expect("written");
        let output = home.output(&["--pidfile", "pid"]);
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{text}: {said}");
        assert!(
            said.contains("Fatal error loading the DB: dump.rdb: ") && said.contains(text),
            "{text}: {said}"
        );
        assert_eq!(std::fs::read(file_in(&home)).expect("a file"), file, "it is left as it is");
        assert!(!home.path("pid").exists());
    }
    std::fs::remove_file(file_in(&home)).expect("removed");
    std::fs::create_dir(file_in(&home)).expect("a directory");
    let output = home.output(&[]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("Fatal error loading the DB"), "{output:?}");
}

#[test]
fn writes_are_refused_while_nothing_can_be_saved() {
    let home = Folder::empty();
    let server = start(&home, &[]);
    let mut client = server.client();
    assert_eq!(client.run("SET k v"), "+OK");
    // This directory makes saving fail, even for the user root.
    let obstacle = home.path(&format!("temp-{}.rdb", server.child.id()));
    std::fs::create_dir(&obstacle).expect("a directory");
    assert_eq!(client.run("SAVE"), "-ERR");
    assert_eq!((status(&mut client), client.run("SET k w")), ("ok".into(), "+OK".into()), "as in Redis");
    bgsave(&mut client);
    assert_eq!(status(&mut client), "err");
    for line in ["SET k x", "DEL k", "PING", "FLUSHALL"] {
        assert_eq!(client.run(line), MISCONF, "{line}");
    }
    assert_eq!(client.run("GET k"), "\"w\"");
    assert_eq!(client.run("MULTI"), "+OK");
    assert_eq!(client.run("SET k x"), MISCONF);
    assert!(client.run("EXEC").starts_with("-EXECABORT"));
    for (option, reply) in [("no", "+OK"), ("yes", MISCONF)] {
        client.run(&format!("CONFIG SET stop-writes-on-bgsave-error {option}"));
        assert_eq!(client.run("SET k x"), reply);
    }
    std::fs::remove_dir(&obstacle).expect("removed");
    bgsave(&mut client);
    assert_eq!((status(&mut client), client.run("SET k y")), ("ok".into(), "+OK".into()));
}

/// Nobody may create files in this directory, not even the user root.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_directory_without_permission_costs_no_data() {
    let mut server = TestServer::start(&["--dir", "/proc", "--save", "3600 1"]);
    let mut client = server.client();
    assert_eq!(client.run("SET k v"), "+OK");
    bgsave(&mut client);
    server.wait_for("Failed opening the temp RDB file");
    assert_eq!((status(&mut client), client.run("GET k")), ("err".into(), "\"v\"".into()));
    assert!(client.run("CONFIG SET appendonly yes").ends_with("Unable to turn on AOF. Check server logs."));
    server.wait_for("Can't open or create append-only dir /proc/appendonlydir");
    assert_eq!(client.run("GET k"), "\"v\"");
}

/// A limit on the size of files has the effect of a full disk.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_full_disk_costs_the_save_and_not_the_process() {
    let home = Folder::empty();
    let server = start(&home, &["--rdbcompression", "no"]);
    let mut client = server.client();
    assert_eq!(client.run("SET small v"), "+OK");
    bgsave(&mut client);
    let saved = std::fs::read(file_in(&home)).expect("a file");
    server.limit_files(Some(100_000));
    assert_eq!(client.run_args(&[b"SET", b"large", &[b'x'; 200_000]]), "+OK");
    bgsave(&mut client);
    assert_eq!((status(&mut client), client.run("SET k v")), ("err".into(), MISCONF.into()));
    assert_eq!(std::fs::read(file_in(&home)).expect("a file"), saved, "the old file is whole");
    assert_eq!(std::fs::read_dir(home.name()).expect("a directory").count(), 1, "nothing else is left");
    server.limit_files(None);
    bgsave(&mut client);
    assert_eq!((status(&mut client), client.run("SET k v")), ("ok".into(), "+OK".into()));
    drop(server);
    assert_eq!(start(&home, &[]).client().run("STRLEN large"), ":200000");
}

#[test]
#[ignore = "slow"]
fn clients_that_write_wait_for_a_slow_disk() {
    const KEYS: usize = 100;
    let home = Folder::empty();
    let options = ["--rdbcompression", "no", "--save", "", "--rdb-save-incremental-fsync", "no"];
    let server = start(&home, &options);
    let mut client = server.client();
    let write_all = |client: &mut TestClient| {
        let value = vec![b'x'; 1 << 20];
        for i in 0..KEYS {
            assert_eq!(client.run_args(&[b"SET", format!("k{i}").as_bytes(), &value]), "+OK");
        }
    };
    write_all(&mut client);
    // A pipe without a reader blocks like a very slow disk.
    let pipe = home.path(&format!("temp-{}.rdb", server.child.id()));
    assert!(Command::new("mkfifo").arg(&pipe).status().is_ok_and(|status| status.success()));
    assert_eq!(client.run("BGSAVE"), "+Background saving started");
    let mut other = server.client();
    std::thread::scope(|scope| {
        let writes = scope.spawn(|| write_all(&mut client));
        wait_for("it waits", || info(&mut other, "blocked_clients") == 1);
        assert_eq!(other.run("STRLEN k7"), ":1048576", "who reads does not wait");
        let copied = info(&mut other, "current_cow_size");
        assert!((50 << 20..95 << 20).contains(&copied), "{copied}");
        let file = std::fs::read(&pipe).expect("the file arrives");
        assert!(file.len() > KEYS << 20);
        writes.join().expect("all is written");
    });
    wait_for("it has ended", || info(&mut other, "rdb_bgsave_in_progress") == 0);
    assert_eq!(status(&mut other), "err", "a pipe is no disk");
}

#[test]
fn shutdown_saves_or_goes_on() {
    let home = Folder::empty();
    let mut server = start(&home, &["--shutdown-on-sigint", "nosave"]);
    let mut client = server.client();
    for (line, reply) in [
        ("SHUTDOWN foo", "-ERR syntax error"),
        ("SHUTDOWN SAVE NOSAVE", "-ERR syntax error"),
        ("SHUTDOWN ABORT NOW", "-ERR syntax error"),
        ("SHUTDOWN ABORT", "-ERR No shutdown in progress."),
        ("SET k v", "+OK"),
    ] {
        assert_eq!(client.run(line), reply, "{line}");
    }
    std::fs::create_dir(file_in(&home)).expect("a directory");
    const FAILED: &str = "-ERR Errors trying to SHUTDOWN. Check logs.";
    assert_eq!(client.run("SHUTDOWN"), FAILED);
    server.wait_for("Error trying to save the DB, can't exit.");
    signal(&server, Signal::TERM);
    server.wait_for("Error trying to save the DB, can't exit.");
    assert_eq!(client.run("GET k"), "\"v\"");
    // SHUTDOWN ABORT cancels a signal that has had no effect yet.
    assert_eq!(client.run("DEBUG PAUSE-CRON 1"), "+OK");
    signal(&server, Signal::TERM);
    server.wait_for("Received SIGTERM scheduling shutdown...");
    assert_eq!(client.run("SHUTDOWN ABORT"), "+OK");
    assert_eq!(client.run("DEBUG PAUSE-CRON 0"), "+OK");
    assert_eq!(client.run("PING"), "+PONG");
    std::fs::remove_dir(file_in(&home)).expect("removed");
    signal(&server, Signal::INT);
    assert!(server.child.wait().expect("it ends").success());
    assert!(!file_in(&home).exists(), "shutdown-on-sigint nosave");

    let mut server = start(&home, &["--save", ""]);
    assert_eq!(server.client().run("SET k v"), "+OK");
    server.client().send_raw(b"SHUTDOWN SAVE\r\n");
    assert!(server.child.wait().expect("it ends").success());
    std::fs::remove_file(file_in(&home)).expect("it was saved");

    // A second SIGINT does not wait for the disk.
    let mut server = start(&home, &["--rdb-key-save-delay", "100000000"]);
    assert_eq!(server.client().run("MSET a 1 b 2"), "+OK");
    signal(&server, Signal::INT);
    server.wait_for("Saving the final RDB snapshot before exiting.");
    signal(&server, Signal::INT);
    assert_eq!(server.child.wait().expect("it ends").code(), Some(1));
    assert_eq!(std::fs::read_dir(home.name()).expect("a directory").count(), 0);
}

#[test]
fn debug_reload_merges_or_replaces() {
    let home = Folder::empty();
    let server = start(&home, &[]);
    let mut client = server.client();
    for (line, reply) in [
        ("MSET a 1 b 2", "+OK"),
        ("SAVE", "+OK"),
        ("MSET a changed c 3", "+OK"),
        ("DEBUG RELOAD NOSAVE NOFLUSH", "-ERR Error trying to load the RDB dump"),
        ("DEBUG RELOAD NOSAVE NOFLUSH MERGE", "+OK"),
        ("MGET a b c", "[\"1\", \"2\", \"3\"]"),
        ("DEBUG RELOAD NOSAVE", "+OK"),
        ("MGET a b c", "[\"1\", \"2\", (nil)]"),
        ("DEBUG RELOAD FOO", "-ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options."),
        ("DEBUG POPULATE 3 p 20", "+OK"),
        ("STRLEN p:2", ":20"),
        ("DBSIZE", ":5"),
    ] {
        assert_eq!(client.run(line), reply, "{line}");
    }
    // A damaged file is refused before anything is dropped.
    std::fs::write(file_in(&home), b"REDIS0010\xfe\x00\x00\x01k").expect("written");
    assert_eq!(client.run("DEBUG RELOAD NOSAVE"), "-ERR Error trying to load the RDB dump");
    assert_eq!(client.run("DBSIZE"), ":5");
}

/// Kills a server at a random moment while it saves, and starts it again. Each write contains the
/// number of writes so far. So the file shows whether it has the data of one moment.
fn killed_while_it_saves(dice: &mut Dice, rounds: usize) {
    const KEYS: usize = 500;
    let home = Folder::empty();
    let (mut written, mut found) = (0, 0);
    for round in 0..rounds {
        let server = start(&home, &["--save", "", "--rdb-key-save-delay", "1"]);
        let mut client = server.client();
        let count = client.run("GET count").trim_matches('"').parse().unwrap_or(0);
        assert!(count >= found, "round {round}: {count} writes, and there had been {found}");
        assert!(count <= written);
        let keys: Vec<String> = (0..KEYS).map(|key| format!("GET k:{key}")).collect();
        for (key, value) in pipeline(&mut client, &keys).iter().enumerate() {
            let last = (0..=count).rev().take(KEYS).find(|n| n % KEYS == key && *n > 0);
            let wanted = last.map_or("(nil)".to_owned(), |n| format!("\"{n}\""));
            assert_eq!(value, &wanted, "round {round}, key {key}, after {count} writes");
        }
        found = count;
        written = count;
        for _ in 0..=dice.below(8) {
            // These writes are acknowledged before a save begins.
            let mut lines = Vec::new();
            for _ in 0..dice.below(2 * KEYS) {
                written += 1;
                lines.push(format!("MSET k:{} {written} count {written}", written % KEYS));
            }
            pipeline(&mut client, &lines);
            client.run("BGSAVE");
            if dice.percent(30) {
                wait_for("it is saved", || info(&mut client, "rdb_bgsave_in_progress") == 0);
            }
        }
        let rest: String = (0..dice.below(KEYS)).map(|_| "PING\r\n").collect();
        client.send_raw(rest.as_bytes());
        // Dropping the server kills it.
    }
    assert!(found > 0);
}

#[test]
fn a_kill_leaves_a_whole_file() {
    killed_while_it_saves(&mut Dice(15), 8);
}

#[test]
#[ignore = "long: 60 s"]
fn hundreds_of_kills_leave_whole_files() {
    let seed = seed_or(2026);
    killed_while_it_saves(&mut Dice(seed), 400);
}

fn check(file: &Path) {
    let check = Command::new("redis-check-rdb").arg(file).output().expect("redis-check-rdb runs");
    assert!(check.status.success(), "{check:?}");
    assert!(String::from_utf8_lossy(&check.stdout).contains("RDB looks OK!"), "{check:?}");
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn redis_and_we_load_files_of_each_other() {
    for options in [
        &[][..],
        &["--maxmemory-policy", "allkeys-lru"],
        &["--maxmemory-policy", "volatile-lfu", "--rdbcompression", "no"],
        &["--rdbchecksum", "no"],
    ] {
        let (ours, theirs) = (Folder::empty(), Folder::empty());
        let saved = {
            let server = start(&ours, options);
            let mut client = server.client();
            fill(&mut client);
            assert_eq!(client.run("SAVE"), "+OK");
            contents(&mut client, 16)
        };
        check(&file_in(&ours));
        std::fs::copy(file_in(&ours), file_in(&theirs)).expect("copied");
        {
            let redis = TestServer::start_redis(&[&["--dir", theirs.name()], options].concat());
            let mut client = redis.client();
            assert_eq!(contents(&mut client, 16), saved, "{options:?}");
            assert_eq!(client.run("SAVE"), "+OK");
        }
        let server = start(&theirs, options);
        assert_eq!(contents(&mut server.client(), 16), saved, "{options:?}");
    }
}
