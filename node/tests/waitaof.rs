//! The replies of WAITAOF. The tests of power failures check that they are true.

use std::process::Command;

use crate::replication::follow;
use crate::support::folder::Folder;
use crate::support::{TestServer, info, play, slotproof, wait_for};

const NO_AOF: &str = "-ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.";

const ALONE: &str = "
WAITAOF 0 0 0 -> [:0, :0]
WAITAOF 1 0 0 -> -ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.
WAITAOF 2 0 0 -> -ERR value is out of range, value must between 0 and 1
WAITAOF x 0 0 -> -ERR value is not an integer or out of range
WAITAOF 0 -1 0 -> -ERR value is out of range, must be positive
WAITAOF 0 x 0 -> -ERR value is out of range, must be positive
WAITAOF 1 0 -1 -> -ERR timeout is negative
WAITAOF 0 0 x -> -ERR timeout is not an integer or out of range
WAITAOF 0 0 9223372036854775807 -> -ERR timeout is out of range
CONFIG SET appendonly yes appendfsync everysec -> +OK
SET k 1 -> +OK
WAITAOF 1 0 0 -> [:1, :0]
WAITAOF 1 1 1 -> [:1, :0]
MULTI -> +OK
WAITAOF 1 1 0 -> +QUEUED
EXEC -> [[:1, :0]]
EVAL return(redis.call('waitaof',1,1,0)) 0 -> [:1, :0]
CONFIG SET appendfsync no -> +OK
SET k 2 -> +OK
WAITAOF 1 0 20 -> [:0, :0]
CONFIG SET appendfsync always -> +OK
SET k 3 -> +OK
WAITAOF 1 0 0 -> [:1, :0]
";

fn start(program: Command) -> (TestServer, Folder) {
    let folder = Folder::empty();
    let (mut command, port) = folder.command(program);
    command.args(["--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0", "--appendfsync", "always"]);
    (TestServer::spawn(command, port), folder)
}

fn check(master: Command, replica: Command) {
    let ((master, _files), (replica, _its_files)) = (start(master), start(replica));
    play(&master, ALONE);
    follow(&mut replica.client(), &master);
    assert_eq!(
        replica.client().run("WAITAOF 0 0 0"),
        "-ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just \
         local and are not propagated."
    );
    let only_in_memory = "SET k 4 -> +OK\nWAIT 1 0 -> :1\nWAITAOF 1 1 20 -> [:1, :0]";
    play(&master, only_in_memory);
    for fsync in ["always", "everysec"] {
        play(&replica, &format!("CONFIG SET appendonly yes appendfsync {fsync} -> +OK"));
        play(&master, "SET k 5 -> +OK\nWAITAOF 1 1 0 -> [:1, :1]\nWAITAOF 1 2 1 -> [:1, :1]");
    }
    play(&replica, "CONFIG SET appendfsync no -> +OK");
    play(&master, only_in_memory);

    play(&master, "CONFIG SET appendfsync no -> +OK");
    let (mut client, mut operator) = (master.client(), master.client());
    let unblock = format!("CLIENT UNBLOCK {}", &client.run("CLIENT ID")[1..]);
    for (request, reply) in [(&*unblock, "[:0, :0]"), ("CONFIG SET appendonly no", NO_AOF)] {
        client.send_raw(b"SET k 6\r\nWAITAOF 1 1 0\r\n");
        wait_for("the client waits", || info(&mut operator, "blocked_clients") == 1);
        operator.run(request);
        assert_eq!([client.reply(), client.reply()], ["+OK", reply]);
    }
    assert_eq!(client.run("WAIT 2 1").chars().next(), Some(':'));
}

#[test]
#[ignore = "slow"]
fn only_durable_copies_count() {
    check(slotproof(), slotproof());
}

#[test]
fn a_repeated_wait_asks_for_the_same_write() {
    let ((master, _files), (replica, _its_files)) = (start(slotproof()), start(slotproof()));
    follow(&mut replica.client(), &master);
    [&master, &replica].into_iter().for_each(|it| play(it, "CONFIG SET appendonly yes -> +OK"));
    let mut client = master.client();
    client.send_raw(b"SET k 1\r\nWAITAOF 1 1 0\r\n");
    assert_eq!([client.reply(), client.reply()], ["+OK", "[:1, :1]"]);
    play(&replica, "CLIENT PAUSE 600000 WRITE -> +OK");
    play(&master, "SET other 1 -> +OK");
    for _ in 0..2 {
        assert_eq!([client.run("WAITAOF 1 2 1"), client.run("WAIT 2 1")], ["[:1, :1]", ":1"]);
    }
    // A write counts also if the wait behind it is refused.
    client.send_raw(b"SET k 2\r\nWAIT x 0\r\n");
    assert_eq!([client.reply(), client.reply()], ["+OK", "-ERR value is not an integer or out of range"]);
    assert_eq!(client.run("WAIT 1 1"), ":0");
}

#[test]
#[ignore = "slow"]
fn a_write_that_has_not_reached_the_file_is_not_confirmed() {
    let server = TestServer::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    play(&server, "MULTI -> +OK\nSET k 1 -> +QUEUED\nWAITAOF 1 0 0 -> +QUEUED\nEXEC -> [+OK, [:0, :0]]");
    // The rewrite pauses after `k`. A write to its slot could hand it over early, without that pause.
    play(
        &server,
        "CONFIG SET appendonly no rdb-key-save-delay 600000000 -> +OK\nCONFIG SET appendonly yes -> +OK\n\
         SET other 2 -> +OK\nWAITAOF 1 0 20 -> [:0, :0]",
    );
}

#[test]
#[ignore = "needs Valkey and Redis 8"]
fn both_peers_answer_alike_as_master_and_as_replica() {
    for variable in ["SLOTPROOF_VALKEY", "SLOTPROOF_REDIS8"] {
        eprintln!("{variable}");
        let peer = || Command::new(std::env::var_os(variable).expect(variable));
        check(peer(), slotproof());
        check(slotproof(), peer());
    }
}
