//! Tests that a server without directives keeps each acknowledged write, and that a start loads the newest files.

use std::process::Command;

use crate::support::folder::Folder;
use crate::support::{TestServer, files_in, free_port, info, play, slotproof, wait_for};

const YES: &str = "--appendonly yes";
const NO: &str = "--appendonly no";

/// Starts a server that has no directive about files but these.
fn start(folder: &Folder, options: &str) -> TestServer {
    let (mut command, port) = (slotproof(), free_port());
    command.args(["--port", &port.to_string(), "--dir", folder.name(), "--enable-debug-command", "yes"]);
    command.args(options.split_whitespace());
    TestServer::spawn(command, port)
}

fn set(server: &TestServer, appendonly: &str) {
    let mut client = server.client();
    assert_eq!(client.run(&format!("CONFIG SET appendonly {appendonly}")), "+OK");
    wait_for("the rewrite has ended", || info(&mut client, "aof_rewrite_in_progress") == 0);
}

fn kept(folder: &Folder) -> Vec<String> {
    files_in(&folder.path("")).into_iter().filter(|name| name.contains(".kept-")).collect()
}

#[test]
fn a_master_syncs_before_it_answers_and_a_replica_does_not() {
    let folder = Folder::empty();
    let server = start(&folder, "");
    // Within a transaction WAITAOF does not wait, so it shows what is durable already.
    let is_durable = || {
        let mut client = server.client();
        ["INCR n", "MULTI", "WAITAOF 1 0 0"].iter().for_each(|request| drop(client.run(request)));
        client.run("EXEC").contains(":1")
    };
    assert!((0..20).all(|_| is_durable()));
    play(&server, "CONFIG SET replica-read-only no -> +OK");
    assert_eq!(server.client().run(&format!("REPLICAOF 127.0.0.1 {}", free_port())), "+OK");
    assert!(!(0..20).all(|_| is_durable()));
    play(&server, "REPLICAOF NO ONE -> +OK");
    assert!((0..20).all(|_| is_durable()));
    play(&server, "CONFIG SET appendfsync everysec -> +OK");
    assert!(!(0..20).all(|_| is_durable()));
    play(&server, "SET last 1 -> +OK");
    drop(server);
    play(&start(&folder, ""), "GET last -> \"1\"");
}

#[test]
fn a_start_loads_the_newest_files_and_converts_them() {
    type History = (&'static str, fn(&TestServer));
    /// Each leaves `k` with the value `new` in one kind of files, and at most `old` in the other.
    const HISTORIES: [History; 5] = [
        (NO, |server| play(server, "SET k new -> +OK\nSAVE -> +OK")),
        (YES, |server| play(server, "SET k new -> +OK")),
        (YES, |server| play(server, "SET k old -> +OK\nSAVE -> +OK\nSET k new -> +OK")),
        (NO, |server| {
            play(server, "SET k old -> +OK\nSAVE -> +OK");
            set(server, "yes");
            play(server, "SET k new -> +OK");
        }),
        (YES, |server| {
            play(server, "SET k old -> +OK");
            set(server, "no");
            play(server, "SET k new -> +OK\nSAVE -> +OK");
        }),
    ];
    for (number, (before, history)) in HISTORIES.into_iter().enumerate() {
        for starts in [["", NO, YES], [NO, "", NO], [YES, NO, NO]] {
            eprintln!("history {number}, and then {starts:?}");
            let folder = Folder::empty();
            history(&start(&folder, before));
            for (done, options) in starts.into_iter().enumerate() {
                let server = start(&folder, options);
                assert_eq!(info(&mut server.client(), "aof_enabled") == 1, options != NO);
                play(&server, &format!("GET k -> \"new\"\nINCR starts -> :{}", done + 1));
                if options == NO {
                    play(&server, "SAVE -> +OK");
                }
            }
            assert_eq!(kept(&folder), [""; 0]);
        }
    }
}

#[test]
fn a_copy_without_its_times_loads_the_append_only_file() {
    let (folder, copy) = (Folder::empty(), Folder::empty());
    play(&start(&folder, ""), "SET k old -> +OK\nSAVE -> +OK\nSET k new -> +OK");
    for name in ["appendonlydir", "dump.rdb.own", "dump.rdb"] {
        let copied = Command::new("cp").arg("-r").arg(folder.path(name)).arg(copy.path(name)).status();
        assert!(copied.expect("cp").success());
    }
    play(&start(&copy, ""), "GET k -> \"new\"");
}

#[test]
fn a_restored_snapshot_is_loaded_and_the_append_only_file_is_kept() {
    let (folder, other) = (Folder::empty(), Folder::empty());
    play(&start(&other, NO), "SET k backup -> +OK\nSAVE -> +OK");
    play(&start(&folder, ""), "SET k own -> +OK");
    folder.write("dump.rdb", other.read("dump.rdb"));
    play(&start(&folder, ""), "GET k -> \"backup\"\nSET later 1 -> +OK");
    play(&start(&folder, NO), "GET k -> \"backup\"\nGET later -> \"1\"");
    play(
        &start(&folder, "--appendonly yes --appenddirname appendonlydir.kept-1 --dbfilename none"),
        "GET k -> \"own\"",
    );
}

#[test]
fn a_conversion_that_fails_loses_nothing_and_refuses_writes() {
    let folder = Folder::empty();
    play(&start(&folder, NO), "SET k 1 -> +OK\nSAVE -> +OK");
    let server = folder.start_on_full_disk(YES);
    assert!(server.client().run("SET k 2").starts_with("-MISCONF"));
    play(&server, "GET k -> \"1\"");
    drop(server);
    play(&start(&folder, ""), "GET k -> \"1\"");
}
