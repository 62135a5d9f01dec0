//! Tests of what the list of processes shows of a node.
#![cfg(target_os = "linux")]

use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, field, slotproof, wait_for};

const OPTIONS: [&str; 14] = [
    "--save",
    "--requirepass",
    "secret-1",
    "--MASTERAUTH secret-2",
    "--user",
    "app",
    "on",
    ">secret-3",
    "--primaryauth",
    "--secret-4",
    "--tls-key-file-pass",
    "secret-5",
    "--maxclients",
    "77",
];

/// Checks that a node has its passwords, and that only it knows them.
fn check(client: &mut TestClient) {
    assert_eq!(client.run("AUTH secret-1"), "+OK");
    assert!(client.run("CONFIG GET masterauth").contains("--secret-4"));
    let pid = field(client, "INFO server", "process_id");
    let shown =
        std::fs::read_to_string(format!("/proc/{pid}/cmdline")).expect("a process").replace('\0', " ");
    assert!(!shown.contains("secret-"), "{shown}");
    assert!(shown.contains("--requirepass ******** --MASTERAUTH ******** --user"), "{shown}");
    assert!(shown.contains("--maxclients 77"), "{shown}");
}

#[test]
fn no_password_of_a_node_is_listed() {
    check(&mut TestServer::start(&OPTIONS).client());
}

#[test]
fn no_password_of_a_daemon_is_listed() {
    /// Ends the daemon, also if the test fails.
    struct Daemon(u16);
    impl Drop for Daemon {
        fn drop(&mut self) {
            let mut client = TestClient::connect(self.0);
            client.run("AUTH secret-1");
            client.send_raw(b"SHUTDOWN NOSAVE\r\n");
            client.is_closed();
        }
    }
    let folder = Folder::empty();
    let (mut command, port) = folder.command(slotproof());
    command.args(["--daemonize", "yes", "--pidfile", "node.pid", "--logfile", "node.log"]).args(OPTIONS);
    assert!(command.status().expect("it starts").success());
    let daemon = Daemon(port);
    let log = || std::fs::read_to_string(folder.path("node.log")).unwrap_or_default();
    wait_for("the daemon", || log().contains("Ready to accept"));
    check(&mut TestClient::connect(daemon.0));
}
