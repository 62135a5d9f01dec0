//! Tests that a server destroys no data file that it has not loaded, and keeps none without need.

use crate::support::folder::Folder;
use crate::support::{TestServer, files_in, info, play, wait_for};

const AOF: &str = "--appendonly yes";

/// Returns a snapshot with the key `backup`.
fn backup() -> Vec<u8> {
    let folder = Folder::empty();
    play(&folder.start(""), "SET backup 1 -> +OK\nSAVE -> +OK");
    folder.read("dump.rdb")
}

fn kept(folder: &Folder) -> Vec<String> {
    files_in(&folder.path("")).into_iter().filter(|name| name.contains(".kept-")).collect()
}

fn rewrite(server: &TestServer, request: &str) {
    let mut client = server.client();
    assert!(client.run(request).starts_with('+'));
    wait_for("the rewrite has ended", || info(&mut client, "aof_rewrite_in_progress") == 0);
}

#[test]
fn own_files_are_replaced() {
    for options in ["", AOF, "--appendonly yes --aof-use-rdb-preamble no", "--cluster-enabled yes"] {
        let folder = Folder::empty();
        for _ in 0..2 {
            let server = folder.start(options);
            play(&server, "SAVE -> +OK\nSAVE -> +OK");
            if options.starts_with(AOF) {
                rewrite(&server, "BGREWRITEAOF");
            }
        }
        assert_eq!(kept(&folder), [""; 0], "{options}");
    }
}

#[test]
fn a_snapshot_that_is_put_in_place_while_the_server_runs_is_kept() {
    let (folder, backup) = (Folder::empty(), backup());
    let mut server = folder.start("");
    for name in ["dump.rdb.kept-1", "dump.rdb.kept-2"] {
        folder.write("dump.rdb", &backup);
        play(&server, "SAVE -> +OK\nSAVE -> +OK");
        server.wait_for(name);
        assert_eq!(folder.read(name), backup);
    }
    assert_eq!(kept(&folder).len(), 2);
}

#[test]
fn a_snapshot_that_the_append_only_file_hides_is_kept() {
    let (folder, backup) = (Folder::empty(), backup());
    play(&folder.start(AOF), "SET other 1 -> +OK\nSAVE -> +OK");
    folder.write("dump.rdb", &backup);
    // A start without a save does not make the file its own.
    drop(folder.start(AOF));
    play(&folder.start(AOF), "EXISTS backup -> :0\nSAVE -> +OK");
    assert_eq!(folder.read("dump.rdb.kept-1"), backup);
}

#[test]
fn a_save_fails_if_the_old_file_cannot_be_kept() {
    // No longer name is possible.
    let (folder, name) = (Folder::empty(), "n".repeat(250));
    let mut server = folder.start(&format!("--dbfilename {name}"));
    folder.write(&name, "data");
    play(&server, "SAVE -> -ERR");
    server.wait_for("I can't keep it under another name");
    assert_eq!(folder.read(&name), b"data");
}

#[test]
fn an_append_only_directory_that_was_not_loaded_is_kept() {
    let folder = Folder::empty();
    play(&folder.start(AOF), "SET late 1 -> +OK\nSAVE -> +OK");
    folder.write("dump.rdb", backup());
    // A later snapshot lacks the write too.
    play(&folder.start(""), "EXISTS late -> :0\nSAVE -> +OK");
    rewrite(&folder.start(""), "CONFIG SET appendonly yes");
    play(&folder.start(AOF), "EXISTS late -> :0");
    play(&folder.start("--appendonly yes --appenddirname appendonlydir.kept-1"), "EXISTS late -> :1");
}

#[test]
fn append_only_files_that_the_loaded_snapshot_has_outdated_are_replaced() {
    const ON: &str = "CONFIG SET appendonly yes";
    for options in ["", "--cluster-enabled yes"] {
        let folder = Folder::empty();
        // One server in between saves without using the append-only files.
        for request in [ON, ON, "PING", "BGREWRITEAOF", ON] {
            let mut server = folder.start(options);
            rewrite(&server, request);
            play(&server, "FLUSHDB -> +OK");
            let mut client = server.client();
            client.send(&[b"SHUTDOWN", b"SAVE"]);
            assert!(client.is_closed() && server.child.wait().expect("it ends").success());
            assert_eq!(kept(&folder), [""; 0], "{options} {request}");
        }
    }
}

#[test]
fn a_write_during_a_snapshot_is_loaded_from_the_append_only_file() {
    let folder = Folder::empty();
    // With this delay a snapshot mostly ends after the write that it lacks.
    let server = folder.start("--appendonly yes --rdb-key-save-delay 10000");
    play(&server, "SET a 1 -> +OK\nSET b 1 -> +OK\nBGSAVE -> +Background saving started\nSET late 1 -> +OK");
    wait_for("the save has ended", || info(&mut server.client(), "rdb_bgsave_in_progress") == 0);
    drop(server);
    play(&folder.start(""), "EXISTS late -> :1");
}

#[test]
fn info_shows_the_kept_bytes() {
    let folder = Folder::empty();
    for name in ["appendonlydir.kept-1/a", "appendonlydir.kept-1/b", "dump.rdb.superseded-4", "other-1"] {
        folder.write(name, [0; 100]);
    }
    let server = folder.start("");
    let bytes = || info(&mut server.client(), "kept_files_bytes");
    assert_eq!(bytes(), 300);
    folder.write("dump.rdb", "data");
    play(&server, "SAVE -> +OK");
    assert_eq!(bytes(), 304);
    std::fs::remove_dir_all(folder.path("appendonlydir.kept-1")).expect("removed");
    assert_eq!(bytes(), 104);
}

#[test]
fn append_only_files_without_a_manifest_are_kept() {
    let (folder, name) = (Folder::empty(), "appendonly.aof.1.incr.aof");
    play(&folder.start(AOF), "SET backup 1 -> +OK");
    let writes = folder.read(&format!("appendonlydir/{name}"));
    std::fs::remove_file(folder.path("appendonlydir/appendonly.aof.manifest")).expect("removed");
    play(&folder.start(AOF), "SET other 1 -> +OK");
    assert_eq!(folder.read(&format!("appendonlydir.kept-1/{name}")), writes);
}

#[test]
fn the_end_that_is_cut_off_an_append_only_file_is_kept() {
    let (folder, end) = (Folder::empty(), "*3\r\n$3\r\nSET\r\n$900\r\nk\r\n$1\r\nv\r\n");
    drop(folder.start(AOF));
    folder.write("appendonlydir/appendonly.aof.1.incr.aof", format!("*1\r\n$4\r\nPING\r\n{end}"));
    drop(folder.start(AOF));
    assert_eq!(folder.read("appendonly.aof.1.incr.end.kept-1"), end.as_bytes());
}

#[test]
#[ignore = "slow"]
fn at_the_limit_nothing_is_replaced_until_a_kept_file_is_removed() {
    let folder = Folder::empty();
    let mut server = folder.start("");
    (1..16).for_each(|n| folder.write(&format!("appendonlydir.kept-{n}/file"), "old"));
    for (content, script) in [("first", "SAVE -> +OK\nSAVE -> +OK"), ("second", "SAVE -> -ERR")] {
        folder.write("dump.rdb", content);
        play(&server, script);
    }
    server.wait_for("the limit of 16 files");
    assert_eq!((kept(&folder).len(), folder.read("dump.rdb")), (16, b"second".to_vec()));
    std::fs::remove_dir_all(folder.path("appendonlydir.kept-7")).expect("removed");
    play(&server, "SAVE -> +OK");
    assert_eq!(folder.read("dump.rdb.kept-2"), b"second");
}

#[test]
#[ignore = "slow"]
fn at_the_limit_no_end_is_cut_off() {
    let (folder, name) = (Folder::empty(), "appendonlydir/appendonly.aof.1.incr.aof");
    drop(folder.start(AOF));
    (2..=1000).for_each(|n| folder.write(&format!("appendonly.aof.{n}.incr.end.kept-1"), "*"));
    folder.write(name, "*3\r\n");
    drop(folder.start(AOF));
    folder.write(name, "*3\r\n");
    folder.refuses(AOF, "the limit of 1000 files");
    assert_eq!(folder.read(name), b"*3\r\n");
}

/// Each server is killed after it has kept the directory, and before its rewrite ends.
#[test]
#[ignore = "slow"]
fn a_restart_loop_keeps_a_directory_once() {
    let folder = Folder::empty();
    play(&folder.start(AOF), "SET backup 1 -> +OK");
    folder.write("dump.rdb", backup());
    for _ in 0..3 {
        play(
            &folder.start("--rdb-key-save-delay 100000000"),
            "SET a 1 -> +OK\nSET b 1 -> +OK\nBGREWRITEAOF -> +Background append only file rewriting started",
        );
    }
    assert_eq!(kept(&folder), ["appendonlydir.kept-1"]);
}

#[test]
fn a_register_of_a_later_version_ends_the_start() {
    let folder = Folder::empty();
    folder.write("dump.rdb.own", "#slotproof-format 2\n");
    folder.refuses(AOF, "dump.rdb.own");
}
