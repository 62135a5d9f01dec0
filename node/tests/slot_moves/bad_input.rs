//! Bad commands and bad streams get a clear error, and the source goes on serving.

use super::stage::{A, JOB, Node, Relay, content, fill, pair, say};

#[test]
fn bad_commands_are_refused() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let establish = |from: &str| format!("SYNCSLOTS ESTABLISH SOURCE {from} NAME {JOB} SLOTSRANGE 5 5");
    for (node, request, error) in [
        (
            &source,
            format!("MIGRATESLOTS SLOTSRANGE 0 0 NODE {}", target.id),
            "Slots are not served by this node.",
        ),
        (&source, format!("MIGRATESLOTS SLOTSRANGE 0 1 NODE {}", target.id), "Requested slots span multiple"),
        (&source, format!("MIGRATESLOTS SLOTSRANGE 1 16384 NODE {}", target.id), "Invalid or out of range"),
        (&source, format!("MIGRATESLOTS SLOTSRANGE 1 1 NODE {JOB}"), "Unknown node name"),
        (&source, "CANCELSLOTMIGRATIONS FORCE".into(), "No hand-over is undecided"),
        (&target, establish(JOB), "Target node does not know the source node"),
        (
            &target,
            "SYNCSLOTS paused".into(),
            "CLUSTER SYNCSLOTS PAUSED should only be used by slot migration",
        ),
        (
            &target,
            format!("SYNCSLOTS FINISH STATE FAILED NAME {JOB}"),
            "CLUSTER SYNCSLOTS FINISH should only",
        ),
    ] {
        let reply = node.run(&format!("CLUSTER {request}"));
        assert!(reply.starts_with(&format!("-ERR {error}")), "{request}: {reply}");
    }
    assert_eq!(target.run("CLUSTER GETSLOTMIGRATIONS"), "[]");
}

#[test]
fn a_bad_stream_fails_the_import_and_leaves_no_key() {
    let (source, target) = pair(Node::start(""), Node::start(""));
    let streams = [
        ("SET {b}foreign v\r\n", "slot 3300 is not in the job"),
        ("MSET {a}k v {b}foreign v\r\n", "slot 3300 is not in the job"),
        ("FLUSHALL\r\n", "it is not a write to a key"),
        ("SELECT 1\r\n", "only database 0"),
        ("nonsense\r\n", "it is unknown"),
        ("LPUSH {a}s e\r\n", "WRONGTYPE"),
        ("RESTORE {a}r 0 damaged\r\n", "checksum are wrong"),
        ("*2\r\n$x\r\n", "Connection lost to source"),
        ("CLUSTER SYNCSLOTS FAILOVER-GRANTED\r\n", "Unexpected state machine transition"),
        ("CLUSTER SYNCSLOTS LATER\r\n", "Unknown SYNCSLOTS subcommand"),
        (
            "CLUSTER SYNCSLOTS SNAPSHOT-EOF\r\nCLUSTER SYNCSLOTS PAUSED\r\nSET {a}late v\r\n",
            "no data is expected",
        ),
    ];
    for (number, (bytes, why)) in streams.into_iter().enumerate() {
        let mut stream = target.played_source(&source, &format!("{number:040}"));
        stream.send_raw(format!("SET {{a}}s v\r\n{bytes}").as_bytes());
        target.fails(why);
        target.has_in_slot(0);
    }
    let mut cut = target.played_source(&source, JOB);
    cut.send_raw(b"SET {a}s v\r\n*3\r\n$3\r\nSET\r\n$4\r\n{a}");
    target.has_in_slot(1);
    drop(cut);
    target.fails("Connection lost to source");
    let again = format!("CLUSTER SYNCSLOTS ESTABLISH SOURCE {} NAME {JOB} SLOTSRANGE {A} {A}", source.id);
    assert_eq!(target.run(&again), "-ERR A slot migration with this name has ended already");
    target.ok("CONFIG SET repl-timeout 1");
    let mut silent = target.played_source(&source, &"a".repeat(40));
    say(&mut silent, "SET {a}s v");
    target.fails("Timed out after too long with no interaction");
    assert_eq!([target.run("DBSIZE"), target.run("GET {a}s")], [":0".into(), source.moved()]);
    target.has_in_slot(0);
}

#[test]
fn a_target_without_room_or_with_a_password_fails_the_job() {
    let (source, target) = pair(Node::start(""), Node::start("--maxmemory 1"));
    fill(&source);
    let before = content(&source);
    source.migrate(&target);
    source.fails("Ran out of memory (OOM) during slot import");
    target.fails("Ran out of memory (OOM) during slot import");
    target.ok("CONFIG SET requirepass secret");
    source.migrate(&target);
    source.fails("NOAUTH");
    source.ok("CONFIG SET masterauth wrong");
    source.migrate(&target);
    source.fails("Failed to AUTH to target node: -WRONGPASS");
    assert_eq!(content(&source), before);
}

#[test]
fn the_stream_of_a_job_has_only_the_rights_of_masteruser() {
    let (source, target) = pair(Node::start("--masteruser mover --masterauth pw"), Node::start(""));
    fill(&source);
    let before = content(&source);
    for (rights, why) in [
        ("+@write ~*", "no permissions to run the 'cluster|syncslots' command"),
        ("+cluster|syncslots ~*", "no permissions to run the"),
        ("+cluster|syncslots +@write ~other:*", "no permissions to access one of the keys"),
    ] {
        target.ok(&format!("ACL SETUSER mover reset on >pw {rights}"));
        source.migrate(&target);
        source.fails("");
        let told = [&source, &target].map(|node| node.run("CLUSTER GETSLOTMIGRATIONS")).concat();
        assert!(told.contains(why), "{rights}: {told}");
        target.has_in_slot(0);
        assert_eq!(content(&source), before);
    }
    target.ok("ACL SETUSER mover reset on >pw +cluster|syncslots +@write ~*");
    source.migrate(&target);
    source.succeeds("handover");
    target.succeeds("handover");
    assert_eq!(content(&target), before);
}

#[test]
fn the_buffer_for_a_slow_target_has_a_limit() {
    let (source, target, relay) = Relay::between("", "", "SNAPSHOT-EOF");
    let mut client = source.client();
    assert_eq!(
        client.run_args(&[b"CONFIG", b"SET", b"client-output-buffer-limit", b"replica 2mb 0 0"]),
        "+OK"
    );
    source.migrate(&target);
    relay.has_stopped();
    let value = vec![b'v'; 1 << 20];
    // The buffers of the sockets take some megabytes too.
    for _ in 0..48 {
        assert_eq!(client.run_args(&[b"SET", b"{a}s", &value]), "+OK");
    }
    source.fails("The target is too slow");
    assert_eq!(client.run("STRLEN {a}s"), ":1048576");
}

#[test]
fn a_silent_target_fails_the_job() {
    let (source, target, relay) = Relay::between("--repl-timeout 1", "", "ESTABLISH");
    source.migrate(&target);
    relay.has_stopped();
    source.fails("Timed out after too long with no interaction");
    source.ok("SET {a}s v");
}
