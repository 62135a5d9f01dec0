//! Tests of servers that start while nothing can be written.

use crate::released::{OWN_BUS, with_cluster_files};
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, field, wait_for};

const INCREMENTAL: &str = "appendonlydir/appendonly.aof.1.incr.aof";

/// Connects, and waits until the server serves keys.
fn served(server: &TestServer) -> TestClient {
    let mut client = server.client();
    wait_for("the cluster is up", || !client.run("GET k").starts_with("-CLUSTERDOWN"));
    client
}

/// Returns a directory whose files have the key `k`.
fn with_key(options: &str) -> Folder {
    let folder = Folder::empty();
    let server = folder.start(options);
    // A plain server refuses this.
    server.client().run("CLUSTER ADDSLOTSRANGE 0 16383");
    let mut client = served(&server);
    assert_eq!([client.run("SET k old"), client.run("SAVE")], ["+OK"; 2]);
    folder
}

/// Starts a server on a full disk. It must serve the key, and keep a write when there is room.
fn reads_and_recovers(folder: &Folder, options: &str, unblocks: &str) {
    let server = folder.start_on_full_disk(options);
    let mut client = served(&server);
    assert_eq!(client.run("GET k"), "\"old\"", "{options}");
    server.limit_files(None);
    wait_for("writes are accepted", || {
        client.run(unblocks);
        client.run("SET k new") == "+OK"
    });
    wait_for("it is saved", || client.run("SAVE") == "+OK");
    drop(server);
    assert_eq!(served(&folder.start(options)).run("GET k"), "\"new\"", "{options}");
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_server_with_good_files_starts_and_serves_reads() {
    let cases = ["", "--cluster-enabled yes --cluster-linearizable no --trace t.trace"].map(|mode| {
        ["--save 3600 1", "--appendonly yes", "--appendonly yes --appendfsync always"]
            .map(|files| format!("{mode} {files} --pidfile pid"))
    });
    // A cluster node waits for two seconds at each start.
    std::thread::scope(|scope| {
        for options in cases.as_flattened() {
            scope.spawn(|| reads_and_recovers(&with_key(options), options, "PING"));
        }
    });
}

/// A full disk is the usual cause of such an end.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn an_incomplete_end_is_cut_off_without_free_space() {
    let options = "--cluster-enabled yes --cluster-linearizable no --appendonly yes";
    let folder = with_key(options);
    folder.write(INCREMENTAL, [&folder.read(INCREMENTAL)[..], b"*3\r\n$3\r\nSET\r\n$1"].concat());
    reads_and_recovers(&folder, options, "PING");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_base_without_an_incremental_file_is_served() {
    let folder = with_key("");
    let mut server = folder.start("");
    server.client().run("BGREWRITEAOF");
    server.wait_for("Background AOF rewrite finished successfully");
    drop(server);
    let server = folder.start_on_full_disk("--appendonly yes");
    assert!(server.client().run("SET k lost").starts_with("-MISCONF "));
    drop(server);
    // After several failures the server waits for a minute before it tries a rewrite itself.
    reads_and_recovers(&folder, "--appendonly yes", "BGREWRITEAOF");
}

/// After a crash in a burst of saves, nodes.conf itself is older than its copy.
#[test]
fn a_start_keeps_the_only_copy_of_the_latest_state() {
    let folder = with_cluster_files();
    for _ in 0..2 {
        let server = folder.start_on_full_disk(&format!("{OWN_BUS} --cluster-linearizable no"));
        assert_eq!(field(&mut server.client(), "CLUSTER INFO", "cluster_slots_assigned"), "16384");
    }
}
