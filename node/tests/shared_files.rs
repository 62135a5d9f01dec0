//! Tests of two servers in one directory.

use crate::replication::follow;
use crate::support::folder::Folder;
use crate::support::{TestServer, files_in, info, wait_for};

const SAVES: &str = "--save 3600 1";
const FILE_IN_USE: &str = "Another server uses the file ";
const DIRECTORY_IN_USE: &str = "Another server uses the append-only directory ";

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_append_only_directory_has_one_server() {
    let (folder, other) = (Folder::empty(), Folder::empty());
    let first = folder.start("--appendonly yes --pidfile pid");
    assert_eq!(first.client().run("SET k first"), "+OK");
    folder.refuses("--appendonly yes --pidfile pid", DIRECTORY_IN_USE);
    assert_eq!(folder.read("pid").trim_ascii(), first.child.id().to_string().as_bytes());
    folder.refuses("--appendonly yes --appendfilename other.aof", DIRECTORY_IN_USE);
    std::os::unix::fs::symlink(folder.path("appendonlydir"), other.path("link")).expect("a link");
    other.refuses("--appendonly yes --appenddirname link", DIRECTORY_IN_USE);
    let _own_directory = folder.start("--appendonly yes --appenddirname own");

    let mut second = folder.start("");
    let mut client = second.client();
    let files = files_in(&folder.path("appendonlydir"));
    for request in ["CONFIG SET appendonly yes", "BGREWRITEAOF"] {
        assert!(client.run(request).starts_with("-ERR "), "{request}");
        second.wait_for(DIRECTORY_IN_USE);
    }
    assert_eq!(files_in(&folder.path("appendonlydir")), files);
    // The lock ends with the process, also after SIGKILL.
    drop(first);
    assert_eq!(folder.start("--appendonly yes").client().run("GET k"), "\"first\"");
    assert_eq!(client.run("CONFIG SET appendonly yes"), "+OK");
    folder.refuses("--appendonly yes", DIRECTORY_IN_USE);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_snapshot_has_one_server() {
    let folder = Folder::empty();
    let first = folder.start(SAVES);
    folder.refuses(SAVES, FILE_IN_USE);
    assert!(files_in(&folder.path("")).is_empty(), "a lock needs no file");
    let mut second = folder.start("");
    let (mut one, mut two) = (first.client(), second.client());
    assert_eq!([one.run("SET k first"), one.run("SAVE"), two.run("SET k second")], ["+OK"; 3]);
    let saved = folder.read("dump.rdb");
    folder.refuses(&format!("{SAVES} --appendonly yes"), FILE_IN_USE);
    folder.refuses("--cluster-enabled yes", FILE_IN_USE);
    assert_eq!(folder.start("").client().run("GET k"), "\"first\"", "a plain server may read it");
    for request in ["SAVE", "BGSAVE", "SHUTDOWN SAVE"] {
        assert!(two.run(request).starts_with("-ERR"), "{request}");
        second.wait_for(FILE_IN_USE);
    }
    assert!(two.run_args(&[b"CONFIG", b"SET", b"save", b"1 1"]).contains(FILE_IN_USE));

    // A replica does not put the dump of its master there either.
    let master = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    follow(&mut two, &master);
    second.wait_for(FILE_IN_USE);
    assert_eq!(folder.read("dump.rdb"), saved);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn servers_without_save_points_share_a_directory_until_one_saves() {
    let folder = Folder::empty();
    let [first, second] = [0; 2].map(|_| folder.start(""));
    assert_eq!([first.client().run("SAVE"), second.client().run("SAVE")], ["+OK", "-ERR"]);
    drop(first);
    assert_eq!(second.client().run("SAVE"), "+OK");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_lock_follows_the_directives() {
    let (folder, other) = (Folder::empty(), Folder::empty());
    let (first, second) = (folder.start(SAVES), other.start(SAVES));
    let (mut one, mut two) = (first.client(), second.client());
    let moves = format!("CONFIG SET dir {}", folder.name());
    assert!(two.run(&moves).contains(FILE_IN_USE));
    assert_eq!(two.run("SAVE"), "+OK");
    assert!(other.path("dump.rdb").exists() && !folder.path("dump.rdb").exists(), "it has stayed");
    assert_eq!(two.run(&format!("{moves} dbfilename second.rdb")), "+OK");
    assert!(one.run("CONFIG SET dbfilename second.rdb").contains(FILE_IN_USE));
    folder.refuses(SAVES, FILE_IN_USE);
    drop(other.start(SAVES));

    // A running save keeps its file, which takes a minute for each key.
    assert_eq!([one.run("MSET a 1 b 2"), one.run("CONFIG SET rdb-key-save-delay 60000000")], ["+OK"; 2]);
    assert_eq!(one.run("BGSAVE"), "+Background saving started");
    assert_eq!(one.run("CONFIG SET dbfilename first.rdb"), "+OK");
    assert!(two.run("CONFIG SET dbfilename dump.rdb").contains(FILE_IN_USE));
    assert_eq!(one.run("FLUSHALL"), "+OK");
    wait_for("no save runs", || info(&mut one, "rdb_bgsave_in_progress") == 0);
    assert_eq!(two.run("CONFIG SET dbfilename dump.rdb"), "+OK");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_does_not_move_onto_the_nodes_conf_of_another() {
    let (folder, other) = (Folder::empty(), Folder::empty());
    let [_first, second] = [&folder, &other].map(|it| it.start("--cluster-enabled yes"));
    let before = folder.read("nodes.conf");
    let mut client = second.client();
    assert!(client.run(&format!("CONFIG SET dir {}", folder.name())).contains(FILE_IN_USE));
    assert_eq!(client.run("CLUSTER SAVECONFIG"), "+OK");
    assert_eq!(folder.read("nodes.conf"), before);
}
