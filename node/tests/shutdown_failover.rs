//! Tests of the options FAILOVER and SAFE of a shutdown.

use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, free_port, play, slotproof, wait_for};

const LOGIN: [&str; 6] = ["--requirepass", "pw", "--masterauth", "pw", "--repl-diskless-sync-delay", "0"];

fn log_in(server: &TestServer) -> TestClient {
    let mut client = server.client();
    assert_eq!(client.run("AUTH pw"), "+OK");
    client
}

/// Ends a master with all slots while a client writes, and checks that its replica has taken over.
/// `rights` are those of `masteruser`, beside replication.
fn takes_over(program: Command, by_signal: bool, rights: &str) {
    // No failure is detected within this node timeout.
    let options = ["--cluster-node-timeout", "600000", "--shutdown-on-sigterm", "failover safe"];
    let (mut master, _) = TestServer::start_node(&[&LOGIN[..], &options].concat());
    let (folder, bus) = (Folder::empty(), free_port());
    let (mut command, port) = folder.command(program);
    command.args(LOGIN).args(&options[..2]);
    command.args(["--cluster-enabled", "yes", "--cluster-port", &bus.to_string()]);
    let replica = TestServer::spawn(command, port);
    let (mut at_master, mut at_replica) = (log_in(&master), log_in(&replica));
    for client in [&mut at_master, &mut at_replica] {
        assert_eq!(client.run(&format!("ACL SETUSER copier on >pw +psync +replconf {rights}")), "+OK");
        assert_eq!(client.run("CONFIG SET masteruser copier"), "+OK");
    }
    assert_eq!(at_master.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    // Another server cannot prove the password, so the member has to meet it.
    assert_eq!(at_master.run(&format!("CLUSTER MEET 127.0.0.1 {port} {bus}")), "+OK");
    let follow = format!("CLUSTER REPLICATE {}", at_master.run("CLUSTER MYID").trim_matches('"'));
    wait_for("the replica knows the slots", || at_replica.run("CLUSTER NODES").contains("0-16383"));
    wait_for("the replica follows", || at_replica.run(&follow) == "+OK");
    wait_for("the master knows its replica", || at_master.run("CLUSTER NODES").contains(" slave "));
    wait_for("the master serves", || at_master.run("SET n 0") == "+OK");
    assert_eq!(at_master.run("WAIT 1 0"), ":1");
    if at_replica.run("INFO server").contains("slotproof_version") {
        let name = at_master.run("CLUSTER MYID");
        assert_eq!(
            [&mut at_master, &mut at_replica].map(|it| it.run("CLUSTER MYSHARDID")),
            [name.as_str(); 2]
        );
    }

    let mut operator = log_in(&master);
    match by_signal {
        true => kill_process(Pid::from_child(&master.child), Signal::TERM).expect("a signal"),
        false => operator.send(&[b"SHUTDOWN", b"FAILOVER"]),
    }
    let mut acknowledged = 0;
    while at_master.try_run("INCR n").is_some_and(|reply| reply.starts_with(':')) {
        acknowledged += 1;
    }
    assert!(master.child.wait().expect("it ends").success());
    assert!(operator.is_closed(), "SHUTDOWN gets no reply");
    assert!(at_replica.run("ROLE").starts_with("[\"master\""));
    wait_for("the new master serves", || !at_replica.run("GET n").starts_with("-CLUSTERDOWN"));
    assert_eq!(at_replica.run("GET n"), format!("\"{acknowledged}\""));
}

impl TestClient {
    /// Sends a request whose reply is one line. Returns `None` if the connection ends.
    fn try_run(&mut self, line: &str) -> Option<String> {
        use std::io::{Read, Write};
        self.stream.write_all(format!("{line}\r\n").as_bytes()).ok()?;
        let mut reply = [0; 256];
        let len = self.stream.read(&mut reply).ok()?;
        Some(String::from_utf8_lossy(&reply[..len]).into_owned())
    }
}

#[test]
fn a_replica_takes_over_at_sigterm() {
    takes_over(slotproof(), true, "+cluster");
}

#[test]
fn a_replica_takes_over_at_shutdown_failover() {
    takes_over(slotproof(), false, "+cluster");
}

#[test]
#[ignore = "needs SLOTPROOF_VALKEY and SLOTPROOF_REDIS8"]
fn replicas_of_other_kinds_take_over() {
    for variable in ["SLOTPROOF_VALKEY", "SLOTPROOF_REDIS8"] {
        takes_over(Command::new(std::env::var(variable).expect(variable)), true, "+cluster");
    }
}

#[test]
#[ignore = "needs SLOTPROOF_VALKEY"]
fn the_rights_of_replication_are_enough() {
    takes_over(slotproof(), true, "+ping");
    takes_over(Command::new(std::env::var("SLOTPROOF_VALKEY").expect("a server")), true, "+ping");
}

#[test]
fn without_a_replica_only_safe_keeps_a_master_running() {
    for last in ["SHUTDOWN FAILOVER", "SHUTDOWN SAFE FORCE"] {
        let (mut node, _) = TestServer::start_node(&[]);
        let refused = "SHUTDOWN FAILOVER SAFE -> -ERR Errors trying to SHUTDOWN. Check logs.";
        play(&node, &format!("CLUSTER ADDSLOTS 5 -> +OK\n{refused}\nPING -> +PONG"));
        node.wait_for("Unable to find a replica");
        node.client().send_raw(format!("{last}\r\n").as_bytes());
        assert!(node.child.wait().expect("it ends").success());
    }
    play(
        &TestServer::start(&[]),
        "SHUTDOWN FAILOVER -> -ERR SHUTDOWN FAILOVER is only supported in cluster mode.",
    );
}
