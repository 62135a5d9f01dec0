//! Tests of the append-only file when the process, the power or the disk fails.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use crate::aof::{Home, requests, rewritten};
use crate::power::Recorder;
use crate::replication::{follow, wait_until_read};
use crate::seed::seed_or;
use crate::support::{Dice, TestClient, TestServer, field, info, wait_for};

impl Home {
    /// Starts a server that gets an error, and not a signal, when a file reaches the limit.
    fn start_with_signals_off(&self) -> TestServer {
        let (node, port) = self.command(env!("CARGO_BIN_EXE_slotproof-node"));
        let mut command = Command::new("sh");
        command
            .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""])
            .arg(node.get_program())
            .args(node.get_args());
        TestServer::spawn(command, port)
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_full_disk_stops_writes_until_there_is_room() {
    fill_disk("everysec");
    fill_disk("always");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_long_value_does_not_leave_before_an_earlier_write_is_safe() {
    let (home, value) = (Home::new(&[]), vec![b'x'; 100_000]);
    let server = home.start_with_signals_off();
    let (mut client, mut observer) = (server.client(), server.client());
    assert_eq!(client.run_args(&[b"SET", b"long", &value]), "+OK");
    server.limit_files(Some(1000));
    client.send_raw(b"CLIENT REPLY SKIP\r\nSET a 1\r\nGET long\r\n");
    wait_for("GET has run", || info(&mut observer, "keyspace_hits") == 1);
    assert_has_no_reply(&client);
    server.limit_files(None);
    assert!(client.bulk() == Some(value));
}

#[test]
fn with_always_no_client_sees_a_write_before_the_file_has_it() {
    let home = Home::new(&["--appendfsync", "always", "--notify-keyspace-events", "KA"]);
    let server = home.start();
    let (mut writer, mut observer) = (server.client(), server.client());
    assert_eq!(observer.run("DEBUG AOF-FLUSH-SLEEP 100000"), "+OK");
    let long = "SETRANGE third 100000 x";
    // The reader's request, whether it comes before the write, and the write.
    for (read, waits, write) in [
        ("GET first", false, "SET first 1"),
        ("KEYS second", false, "SET second 1"),
        ("GET third", false, long),
        ("XREAD BLOCK 0 STREAMS fourth 0", true, "XADD fourth 1-1 a b"),
        ("SUBSCRIBE __keyspace@0__:fifth", true, "SET fifth 1"),
    ] {
        let (mut reader, changes) = (server.client(), info(&mut observer, "rdb_changes_since_last_save"));
        let send = |client: &mut TestClient, line: &str| client.send_raw(format!("{line}\r\n").as_bytes());
        if read.starts_with("SUB") {
            reader.run(read);
        } else if waits {
            send(&mut reader, read);
            wait_for("the reader waits", || info(&mut observer, "blocked_clients") == 1);
        }
        send(&mut writer, write);
        if !waits {
            wait_for("the write has run", || info(&mut observer, "rdb_changes_since_last_save") > changes);
            send(&mut reader, read);
        }
        reader.line();
        let file = fs::read(home.path("appendonly.aof.1.incr.aof")).expect("the file");
        assert!(String::from_utf8_lossy(&file).contains(write.split(' ').nth(1).expect("a key")), "{read}");
        writer.reply();
    }
}

pub(crate) fn assert_has_no_reply(client: &TestClient) {
    client.stream.set_nonblocking(true).expect("a socket");
    assert_eq!(client.stream.peek(&mut [0]).map_err(|e| e.kind()), Err(std::io::ErrorKind::WouldBlock));
    client.stream.set_nonblocking(false).expect("a socket");
}

/// Fills the disk, as a server sees it, and makes room again.
fn fill_disk(fsync: &str) {
    let home = Home::new(&["--appendfsync", fsync]);
    let server = home.start_with_signals_off();
    let (mut first, mut second) = (server.client(), server.client());
    assert_eq!(first.run("SET a 1"), "+OK");
    server.limit_files(Some(1000));
    let value = "x".repeat(2000);
    first.send(&[b"SET", b"large", value.as_bytes()]);
    wait_for("writes are refused", || {
        second.run("DEL none").starts_with("-MISCONF Errors writing to the AOF file: File too large")
    });
    assert_eq!(field(&mut second, "INFO persistence", "aof_last_write_status"), "err");
    assert_eq!(second.run("GET a"), "\"1\"", "the server lives");
    let file = fs::read(home.path("appendonly.aof.1.incr.aof")).expect("the file");
    assert_eq!(file, requests(&["SELECT 0", "SET a 1"]).as_bytes(), "no part of a request is left");
    server.limit_files(None);
    assert_eq!(first.reply(), "+OK", "it was not acknowledged before");
    wait_for("writes are accepted", || second.run("SET b 2") == "+OK");
    assert_eq!(field(&mut second, "INFO persistence", "aof_last_write_status"), "ok");
    drop(server);
    assert_eq!(home.start().client().run("DBSIZE"), ":3");
}

#[test]
fn a_failed_fsync_stops_writes_until_the_file_has_been_rewritten() {
    for fsync in ["everysec", "always"] {
        let home = Home::new(&["--appendfsync", fsync]);
        let server = home.start();
        let (mut first, mut second) = (server.client(), server.client());
        assert_eq!(first.run("SET a 1"), "+OK");
        // Otherwise the fsync of this write could be the one that fails, and the next write be refused.
        assert_eq!(first.run("WAITAOF 1 0 0"), "[:1, :0]");
        // The server opens the file again for each fsync, and for this device it fails.
        let (file, moved) = (home.path("appendonly.aof.1.incr.aof"), home.path("moved"));
        fs::rename(&file, &moved).expect("moved");
        symlink("/dev/null", &file).expect("a link");
        first.send(&[b"SET", b"b", b"2"]);
        wait_for("writes are refused", || second.run("DEL none").starts_with("-MISCONF Errors writing"));
        fs::rename(&moved, &file).expect("moved back");
        assert_eq!(first.reply(), "+OK");
        wait_for("writes are accepted", || {
            let is_accepted = second.run("SET c 3") == "+OK";
            if !is_accepted {
                // After several failures the server waits for a minute before it tries this itself.
                second.run("BGREWRITEAOF");
            }
            is_accepted
        });
        assert_ne!(info(&mut second, "aof_rewrites"), 0, "the file may lack writes");
        drop(server);
        assert_eq!(home.start().client().run("DBSIZE"), ":3");
    }
}

/// The old files are all that is left of the data if the server ends before it can write new ones.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_full_disk_costs_no_files_if_the_file_is_switched_off_and_on() {
    let home = Home::new(&["--aof-use-rdb-preamble", "no"]);
    let mut server = home.start_with_signals_off();
    let (mut first, mut second) = (server.client(), server.client());
    assert_eq!(first.run("SET a 1"), "+OK");
    server.limit_files(Some(1000));
    first.send(&[b"SET", b"large", &[b'x'; 2000]]);
    wait_for("writes are refused", || second.run("DEL none").starts_with("-MISCONF "));
    for value in ["no", "yes"] {
        assert_eq!(second.run(&format!("CONFIG SET appendonly {value}")), "+OK");
    }
    server.wait_for("Background AOF rewrite terminated with error");
    drop(server);
    assert_eq!(home.start().client().run("GET a"), "\"1\"");
}

/// A replica gets no errors from its master, so its writes have to wait somewhere.
#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_replica_with_a_full_disk_waits_for_room() {
    const VALUES: usize = 100;
    let (master, home) = (TestServer::start(&["--repl-diskless-sync-delay", "0"]), Home::new(&[]));
    let server = home.start_with_signals_off();
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    rewritten(&mut replica);
    server.limit_files(Some(1000));
    let value = vec![b'x'; 1 << 20];
    for i in 0..VALUES {
        assert_eq!(ours.run_args(&[b"SET", i.to_string().as_bytes(), &value]), "+OK");
    }
    wait_until_read(&mut ours, &mut replica);
    assert!(info(&mut replica, "aof_buffer_length") < 70 << 20);
    assert_ne!(replica.run("DBSIZE"), format!(":{VALUES}"));
    server.limit_files(None);
    wait_for("the replica has all keys", || replica.run("DBSIZE") == format!(":{VALUES}"));
}

/// The writes of one client, which go to a counter and a list that must agree.
#[derive(Default)]
struct Written {
    acknowledged: AtomicU64,
}

/// Clients write until the server is killed. Then a server starts with its files, and must have all
/// acknowledged writes. If the power fails, it gets only what is durable.
fn kill_rounds(rounds: u64, first_seed: u64, fsync: &str, power_fails: bool) {
    const CLIENTS: usize = 4;
    for seed in first_seed..first_seed + rounds {
        eprintln!("{fsync}: seed {seed}");
        let mut dice = Dice(seed);
        let preamble = dice.of(&["yes", "no"]);
        let home = Home::new(&["--appendfsync", fsync, "--aof-use-rdb-preamble", preamble]);
        let written: Vec<Written> = (0..CLIENTS).map(|_| Written::default()).collect();
        for _ in 0..1 + dice.below(3) {
            let (disk, server) = power_fails.then(|| home.start_recorded()).unzip();
            let mut server = server.unwrap_or_else(|| home.start());
            let port = server.port;
            check(port, &written);
            let (kill_after, rewrite_after) = (dice.below(300) as u64, dice.below(300) as u64);
            let (total, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
            std::thread::scope(|scope| {
                for (client, written) in written.iter().enumerate() {
                    let (total, is_over) = (&total, &is_over);
                    scope.spawn(move || write_until_killed(port, client, written, total, is_over));
                }
                let mut operator = TestClient::connect(port);
                let wait_for_writes =
                    |count| wait_for("clients have written", || total.load(Ordering::Relaxed) >= count);
                if rewrite_after < kill_after {
                    wait_for_writes(rewrite_after);
                    operator.run("BGREWRITEAOF");
                }
                wait_for_writes(kill_after);
                server.child.kill().expect("killed");
                server.child.wait().expect("it ends");
                is_over.store(true, Ordering::Relaxed);
            });
            disk.into_iter().for_each(Recorder::cut_power);
        }
        check(home.start().port, &written);
    }
}

fn write_until_killed(port: u16, client: usize, written: &Written, total: &AtomicU64, is_over: &AtomicBool) {
    use std::io::{Read, Write};
    let Ok(mut stream) = std::net::TcpStream::connect(("127.0.0.1", port)) else { return };
    while !is_over.load(Ordering::Relaxed) {
        let n = written.acknowledged.load(Ordering::Relaxed) + 1;
        let lines = [format!("SET c{client} {n}"), format!("RPUSH l{client} {n}")];
        let request = requests(&["MULTI", &lines[0], &lines[1], "EXEC"]);
        let reply = format!("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:{n}\r\n");
        let mut answer = vec![0; reply.len()];
        if stream.write_all(request.as_bytes()).is_err() || stream.read_exact(&mut answer).is_err() {
            return;
        }
        assert_eq!(String::from_utf8_lossy(&answer), reply);
        written.acknowledged.store(n, Ordering::Relaxed);
        total.fetch_add(1, Ordering::Relaxed);
    }
}

/// Checks that the server has all acknowledged writes, and at most one other write of each client.
fn check(port: u16, written: &[Written]) {
    let mut reader = TestClient::connect(port);
    for (client, written) in written.iter().enumerate() {
        let acknowledged = written.acknowledged.load(Ordering::Relaxed);
        let found = reader.run(&format!("GET c{client}"));
        let found: u64 = found.trim_matches('"').parse().unwrap_or(0);
        assert!(
            found == acknowledged || found == acknowledged + 1,
            "{found} of {acknowledged} writes are there"
        );
        let list = reader.run(&format!("LRANGE l{client} 0 -1"));
        let expected: Vec<String> = (1..=found).map(|n| format!("\"{n}\"")).collect();
        assert_eq!(list, format!("[{}]", expected.join(", ")));
        written.acknowledged.store(found, Ordering::Relaxed);
    }
}

#[test]
fn no_acknowledged_write_is_lost_by_a_kill() {
    kill_rounds(3, 1, "everysec", false);
    kill_rounds(2, 1, "always", false);
}

#[test]
fn with_always_no_acknowledged_write_is_lost_by_a_power_failure() {
    kill_rounds(3, 100, "always", true);
}

#[test]
#[ignore = "long: 60 s"]
fn no_acknowledged_write_is_lost_by_hundreds_of_kills() {
    kill_rounds(100, seed_or(1000), "everysec", false);
    kill_rounds(100, seed_or(2000), "always", true);
}

#[test]
fn with_everysec_writes_become_durable_without_further_writes() {
    let home = Home::new(&[]);
    let (disk, server) = home.start_recorded();
    let mut client = server.client();
    client.run("SET a 1");
    let file = home.path("appendonly.aof.1.incr.aof");
    let len = fs::metadata(&file).expect("the file").len();
    wait_for("an fsync has reached the write", || disk.durable_len(&file) == len);
    client.run("SET b 2");
    drop(server);
    disk.cut_power();
    assert_eq!(home.start().client().run("GET a"), "\"1\"");
}

/// A client writes without a break. Each write becomes durable all the same, and the test prints how
/// long that took: about a second at most.
#[test]
fn with_everysec_writes_become_durable_while_further_ones_come() {
    let home = Home::new(&[]);
    for round in 0..3 {
        let (disk, server) = home.start_recorded();
        let (mut client, begun) = (server.client(), Instant::now());
        client.run(&format!("SET k {round}"));
        let written = fs::metadata(home.path("appendonly.aof.1.incr.aof")).expect("the file").len();
        wait_for("an fsync has reached the write", || {
            client.run("INCR other");
            disk.durable_len(&home.path("appendonly.aof.1.incr.aof")) >= written
        });
        eprintln!("round {round}: the write was durable after {} ms", begun.elapsed().as_millis());
        drop(server);
        disk.cut_power();
        assert_eq!(home.start().client().run("GET k"), format!("\"{round}\""));
    }
}

#[test]
#[ignore = "slow"]
fn a_write_that_waits_for_a_rewrite_locks_nobody_out_and_is_not_confirmed_after_its_loss() {
    let master = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    master.client().run("MSET a 1 b 2");
    let home = Home::new(&["--appendfsync", "always", "--maxclients", "8"]);
    let server = home.start();
    let (mut admin, mut writer) = (server.client(), server.client());
    admin.run("CONFIG SET rdb-key-save-delay 1000000000");
    follow(&mut admin, &master);
    admin.run("REPLICAOF NO ONE");
    writer.send_raw(b"SET mine 1\r\n");
    for n in 0..10 {
        server.client().send_raw(format!("SET gone{n} 1\r\n").as_bytes());
        wait_for("its write", || admin.run("INFO keyspace").contains(&format!("keys={},", n + 4)));
        wait_for("room", || info(&mut admin, "connected_clients") <= 4);
    }
    follow(&mut admin, &master);
    assert!(writer.reply().starts_with("-INDOUBT "));
}

#[test]
#[ignore = "slow"]
fn a_client_that_waits_for_room_does_not_wait_for_a_rewrite() {
    let master = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    master.client().run("MSET a 1 b 2");
    let home = Home::new(&["--appendfsync", "always", "--rdb-key-save-delay", "1000000000"]);
    let server = home.start();
    let (mut admin, mut writer) = (server.client(), server.client());
    follow(&mut admin, &master);
    admin.run("REPLICAOF NO ONE");
    // The script fills the buffer of the file while a part of the next request waits.
    let script = "local v = ('x'):rep(1024):rep(1024) for n = 1, 65 do redis.call('set', 'long', v) end";
    writer.send_raw(format!("EVAL \"{script}\" 0\r\nSET next").as_bytes());
    wait_for("the script has run", || admin.run("EXISTS long") == ":1");
    writer.send_raw(b" 1\r\n");
    wait_for("the next request has run", || admin.run("EXISTS next") == ":1");
    assert_eq!(info(&mut admin, "aof_rewrite_in_progress"), 1);
    assert_has_no_reply(&writer);
}
