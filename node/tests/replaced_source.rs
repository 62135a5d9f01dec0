//! A master that was replaced, and has not heard of that, must not move its old keys (H93). So a source
//! waits for its replica. The nodes start from written tables, and never reach each other on the bus.

use std::io::Write;
use std::net::Shutdown;

use slotproof_model::wire::encode;
use slotproof_model::{Epoch, Heartbeat, NodeId, SlotSet, key_slot};

use crate::migrate::{catches_up, read_up_to};
use crate::support::folder::Folder;
use crate::support::peer::{Peer, connect, receive};
use crate::support::{TestClient, TestServer, field, free_port, info, wait_for};

const OPTIONS: &str = "--cluster-enabled yes --cluster-start-asks-peers no --cluster-node-timeout 600000";
const REFUSAL: &str = "ERR The source was replaced: another node owns the slot at a greater epoch";

pub(crate) fn start(lines: &[String]) -> (TestServer, Folder) {
    let folder = Folder::empty();
    folder.write("nodes.conf", lines.join("\n") + "\nvars currentEpoch 5 lastVoteEpoch 0\n");
    (folder.start(&format!("{OPTIONS} --cluster-port {}", free_port())), folder)
}

pub(crate) fn myself(name: NodeId, epoch: u64, slots: &str) -> String {
    format!("{name} :0@0 myself,master - 0 0 {epoch} connected{slots}")
}

pub(crate) fn master(name: NodeId, epoch: u64, slots: &str) -> String {
    format!("{name} 127.0.0.1:{0}@{0} master - 0 0 {epoch} connected{slots}", free_port())
}

pub(crate) fn replica_of(master: NodeId, name: NodeId, port: u16, bus: u16) -> String {
    format!("{name} 127.0.0.1:{port}@{bus} slave {master} 0 0 1 connected")
}

/// Sends a request, and returns when the source has asked its replica and holds the request.
fn is_held(operator: &mut TestClient, request: &str, client: &mut TestClient, replica: &mut TestClient) {
    operator.send(&request.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    read_up_to(replica, "GETACK");
    wait_for("the request waits", || info(client, "blocked_clients") == 1);
}

#[test]
#[ignore = "slow"]
fn a_target_refuses_only_the_keys_of_a_replaced_owner() {
    let ([a, b, successor], slot) = ([1, 2, 3].map(NodeId::from_seed), key_slot(b"k"));
    let (source, _files) = start(&[myself(a, 1, " 1-16383"), master(b, 2, " 0")]);
    let (target, _files) = start(&[myself(b, 2, " 0"), master(a, 1, ""), master(successor, 5, " 1-16383")]);
    let (mut source, port, mut target) = (source.client(), target.port, target.client());
    wait_for("the source serves", || source.run("SET k old") == "+OK");
    wait_for("the target serves", || target.run("CLUSTER INFO").contains("cluster_state:ok"));
    assert_eq!(target.run("ACL SETUSER mover on >secret ~* +restore-asking +select"), "+OK");
    assert_eq!(target.run(&format!("CLUSTER SETSLOT {slot} IMPORTING {a}")), "+OK");
    assert_eq!(source.run(&format!("CLUSTER SETSLOT {slot} MIGRATING {b}")), "+OK");
    let migrate = |options: &str| format!("MIGRATE 127.0.0.1 {port} k 0 60000{options}");
    for options in [" AUTH2 mover secret", "", " REPLACE"] {
        assert_eq!(
            source.run(&migrate(options)),
            format!("-ERR Target instance replied with error: {REFUSAL}")
        );
        assert_eq!([source.run("DBSIZE"), target.run("DBSIZE")], [":1", ":0"]);
    }

    // A repair moves a stray key over the same connection.
    for line in [
        format!("DELSLOTS {slot}"),
        format!("SETSLOT {slot} NODE {b}"),
        format!("SETSLOT {slot} IMPORTING {b}"),
    ] {
        assert_eq!(source.run(&format!("CLUSTER {line}")), "+OK");
    }
    assert_eq!(source.run(&migrate(" COPY")), "+OK");

    // The source gets the slot at a greater epoch, of which the target has not heard.
    for line in [format!("DELSLOTS {slot}"), format!("ADDSLOTS {slot}"), "BUMPEPOCH".into()] {
        assert!(source.run(&format!("CLUSTER {line}")).starts_with('+'), "{line}");
    }
    assert_eq!(source.run(&migrate(" REPLACE")), "+OK");
}

#[test]
fn a_master_that_has_started_again_asks_its_replica_before_it_opens_a_slot() {
    for (is_promoted, reply) in [(false, "+OK"), (true, "-ERR Please use SETSLOT only with masters.")] {
        let ([a, b], replica, port) = ([1, 2].map(NodeId::from_seed), Peer::new(3), free_port());
        let follows = replica_of(a, replica.name, port, replica.port());
        let (source, _files) = start(&[myself(a, 1, " 0-16383"), master(b, 2, ""), follows]);
        let (mut operator, mut client) = (source.client(), source.client());
        let (mut link, _) = replica.listener.accept().expect("the node connects");
        operator.send(&[b"CLUSTER", b"SETSLOT", b"7", b"MIGRATING", b.as_str().as_bytes()]);
        wait_for("the command waits", || info(&mut client, "blocked_clients") == 1);

        let mut pong = replica.beat(Heartbeat::Pong);
        let header = &mut pong.header;
        (header.address.port, header.slots) = (port, SlotSet::from_words(vec![u64::MAX; 256].into()));
        if is_promoted {
            (header.current_epoch, header.config_epoch) = (Epoch(6), Epoch(6));
        } else {
            (header.flags, header.master, header.config_epoch) =
                (slotproof_model::Flags::REPLICA, Some(a), Epoch(1));
        }
        // The thread ends with the node.
        std::thread::spawn(
            move || while receive(&mut link).is_some() && link.write_all(&encode(&pong)).is_ok() {},
        );
        if !is_promoted {
            assert_eq!(client.run("CONFIG SET repl-diskless-sync-delay 0"), "+OK");
            let mut stream = source.played_replica();
            wait_for("the replica has confirmed it", || {
                catches_up(&mut client, &mut stream);
                info(&mut client, "blocked_clients") == 0
            });
        }
        assert_eq!(operator.reply(), reply);
    }
}

#[test]
fn each_step_of_a_source_waits_until_its_replica_has_the_same_keys() {
    let ([a, b, r], slot, port) = ([1, 2, 3].map(NodeId::from_seed), key_slot(b"k"), free_port());
    let (source, _files) = start(&[myself(a, 1, " 0-16383"), master(b, 2, ""), replica_of(a, r, port, port)]);
    let (target, mut operator, mut client) = (TestServer::start(&[]), source.client(), source.client());
    assert_eq!(client.run("CONFIG SET repl-diskless-sync-delay 0 repl-ping-replica-period 3600"), "+OK");
    wait_for("the source serves", || client.run("SET k old") == "+OK");
    let mut replica = source.played_replica();
    let ends = |operator: &mut TestClient, client: &mut TestClient, replica: &mut TestClient| {
        wait_for("a replica has confirmed it", || {
            catches_up(client, replica);
            info(client, "blocked_clients") == 0
        });
        assert_eq!(client.run("SET mark 1"), "+OK");
        read_up_to(replica, "mark");
        operator.reply()
    };

    operator.send(&[
        b"CLUSTER",
        b"SETSLOT",
        slot.to_string().as_bytes(),
        b"MIGRATING",
        b.as_str().as_bytes(),
    ]);
    let open = format!("[{slot}->-{b}]");
    read_up_to(&mut replica, &open);
    assert!(!client.run("CLUSTER NODES").contains(&open));
    assert_eq!(ends(&mut operator, &mut client, &mut replica), "+OK");

    is_held(
        &mut operator,
        &format!("MIGRATE 127.0.0.1 {} k 0 60000", target.port),
        &mut client,
        &mut replica,
    );
    let asked = field(&mut client, "INFO replication", "master_repl_offset");
    // A write waits only for a time. An answer that lacks it is then too old.
    assert_eq!(client.run("SET k new"), "+OK");
    replica.send(&[b"REPLCONF", b"ACK", asked.as_bytes()]);
    read_up_to(&mut replica, "new");
    read_up_to(&mut replica, "GETACK");
    assert_eq!(target.client().run("DBSIZE"), ":0");
    assert_eq!(ends(&mut operator, &mut client, &mut replica), "+OK");
    assert_eq!(target.client().run("GET k"), "\"new\"");

    // Steps that cannot wait are refused.
    let script = |call: &str| format!("return redis.call({call})");
    for call in [
        format!("'CLUSTER', 'GETKEYSINSLOT', {slot}, 10"),
        format!("'CLUSTER', 'SETSLOT', 7, 'MIGRATING', '{b}'"),
    ] {
        let reply = client.run_args(&[b"EVAL", script(&call).as_bytes(), b"0"]);
        assert!(reply.contains("has to wait for a replica"), "{call}: {reply}");
    }

    // A replica that has acknowledged everything may have taken over since.
    catches_up(&mut client, &mut replica);
    is_held(&mut operator, &format!("CLUSTER GETKEYSINSLOT {slot} 10"), &mut client, &mut replica);
    operator.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
    assert_eq!(client.run("CLUSTER GETKEYSINSLOT 0 10"), "[]", "this slot is not open");
    assert_eq!(ends(&mut operator, &mut client, &mut replica), "[]");
}

/// Starts a source with the key `k` in an open slot. Its replica has a stream, and answers on the bus.
fn with_lagging_replica() -> (TestServer, Folder, TestClient) {
    let ([a, b], peer, port) = ([1, 2].map(NodeId::from_seed), Peer::new(3), free_port());
    let follows = replica_of(a, peer.name, port, peer.port());
    let (source, files) = start(&[myself(a, 1, " 0-16383"), master(b, 2, ""), follows]);
    let mut pong = peer.beat(Heartbeat::Pong);
    let header = &mut pong.header;
    (header.address.port, header.slots) = (port, SlotSet::from_words(vec![u64::MAX; 256].into()));
    (header.flags, header.master, header.config_epoch) = (slotproof_model::Flags::REPLICA, Some(a), Epoch(1));
    let (mut link, _) = peer.listener.accept().expect("the node connects");
    // The thread ends with the node.
    std::thread::spawn(
        move || while receive(&mut link).is_some() && link.write_all(&encode(&pong)).is_ok() {},
    );
    let (mut client, mut operator) = (source.client(), source.client());
    assert_eq!(client.run("CONFIG SET repl-diskless-sync-delay 0 repl-ping-replica-period 3600"), "+OK");
    wait_for("the source serves", || client.run("SET k old") == "+OK");
    let mut replica = source.played_replica();
    let open = format!("CLUSTER SETSLOT {} MIGRATING {b}", key_slot(b"k"));
    is_held(&mut operator, &open, &mut client, &mut replica);
    wait_for("the replica has confirmed it", || {
        catches_up(&mut client, &mut replica);
        info(&mut client, "blocked_clients") == 0
    });
    assert_eq!(operator.reply(), "+OK");
    (source, files, replica)
}

#[test]
#[ignore = "slow"]
fn a_source_does_not_go_on_without_a_replica_that_lags_and_answers_on_the_bus() {
    let ((source, _files, _replica), target) = (with_lagging_replica(), TestServer::start(&[]));
    let migrate = format!("MIGRATE 127.0.0.1 {} k 0 60000", target.port);
    let open = format!("CLUSTER SETSLOT 7 MIGRATING {}", NodeId::from_seed(2));
    assert_eq!(source.client().run("CONFIG SET cluster-node-timeout 1000"), "+OK");
    let [mut opens, mut migrates, mut transacts] =
        [open, migrate.clone(), format!("MULTI\r\n{migrate}\r\nEXEC")].map(|request| {
            let mut client = source.client();
            client.send_raw(format!("{request}\r\n").as_bytes());
            client
        });
    for reply in [opens.reply(), migrates.reply()] {
        assert!(reply.starts_with("-NOREPLICAS "), "{reply}");
    }
    let [_, _, reply] = [(); 3].map(|()| transacts.reply());
    assert!(reply.starts_with("-EXECABORT Transaction discarded because of: NOREPLICAS "), "{reply}");
    assert_eq!([source.client().run("GET k"), target.client().run("DBSIZE")], ["\"old\"", ":0"]);
}

#[test]
fn a_transaction_with_migrate_waits_at_its_exec_and_a_script_is_refused() {
    let ((source, _files, mut replica), target) = (with_lagging_replica(), TestServer::start(&[]));
    let (mut operator, mut client) = (source.client(), source.client());
    let script = format!("return redis.call('MIGRATE', '127.0.0.1', {}, KEYS[1], 0, 60000)", target.port);
    let reply = client.run_args(&[b"EVAL", script.as_bytes(), b"1", b"k"]);
    assert!(reply.contains("has to wait for a replica"), "{reply}");
    let migrate = format!("MIGRATE 127.0.0.1 {} k 0 60000", target.port);
    assert_eq!([operator.run("MULTI"), operator.run(&migrate)], ["+OK", "+QUEUED"]);
    is_held(&mut operator, "EXEC", &mut client, &mut replica);
    assert_eq!(target.client().run("DBSIZE"), ":0");
    wait_for("the replica has confirmed it", || {
        catches_up(&mut client, &mut replica);
        info(&mut client, "blocked_clients") == 0
    });
    assert_eq!([operator.reply(), target.client().run("GET k")], ["[+OK]", "\"old\""]);
}

#[test]
#[ignore = "slow"]
fn a_source_that_hears_neither_its_replica_nor_a_majority_refuses_each_step() {
    let ([a, b, r], port) = ([1, 2, 3].map(NodeId::from_seed), free_port());
    let open = format!(" 1-16383 [7->-{b}]");
    let (source, _files) = start(&[myself(a, 1, &open), master(b, 2, " 0"), replica_of(a, r, port, port)]);
    let mut client = source.client();
    assert_eq!(client.run("CONFIG SET cluster-node-timeout 100"), "+OK");
    for request in [format!("CLUSTER SETSLOT 8 MIGRATING {b}"), "CLUSTER GETKEYSINSLOT 7 10".into()] {
        assert!(client.run(&request).starts_with("-NOREPLICAS "), "{request}");
    }
    assert!(!client.run("CLUSTER NODES").contains("[8->-"));
    // An operator can still close the slot.
    assert_eq!(
        [client.run("CLUSTER SETSLOT 7 STABLE"), client.run("CLUSTER GETKEYSINSLOT 7 10")],
        ["+OK", "[]"]
    );
}

/// `nc -N` sends like this. A script could take a missing reply for an empty list.
#[test]
#[ignore = "slow"]
fn a_request_is_answered_although_its_client_has_sent_its_last_byte() {
    let ([a, b, r], slot, port) = ([1, 2, 3].map(NodeId::from_seed), key_slot(b"k"), free_port());
    let open = format!(" 0-16383 [{slot}->-{b}]");
    let (source, _files) = start(&[myself(a, 1, &open), master(b, 2, ""), replica_of(a, r, port, port)]);
    let sent = |request: &str| {
        let mut client = source.client();
        client.send_raw(format!("{request}\r\n").as_bytes());
        client.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
        client
    };
    // No replica answers, and a client that stays would wait for three node timeouts.
    let requests = [format!("CLUSTER SETSLOT 8 MIGRATING {b}"), format!("CLUSTER GETKEYSINSLOT {slot} 10")];
    for mut operator in requests.map(|request| sent(&request)) {
        assert!(operator.reply().starts_with("-NOREPLICAS "));
        assert!(operator.is_closed());
    }
}

/// Its client may have had a timeout, and repeats the write on another connection.
#[test]
#[ignore = "slow"]
fn a_waiting_write_does_not_run_after_its_client_has_closed_the_connection() {
    let ([a, b, r], slot, port) = ([1, 2, 3].map(NodeId::from_seed), key_slot(b"k"), free_port());
    let open = format!(" 0-16383 [{slot}->-{b}]");
    let (source, _files) = start(&[myself(a, 1, &open), master(b, 2, ""), replica_of(a, r, port, port)]);
    let (mut operator, mut client) = (source.client(), source.client());
    let sent = |requests: &str| {
        let mut writer = source.client();
        source.while_stopped(|| {
            writer.send_raw(requests.as_bytes());
            writer.stream.shutdown(Shutdown::Write).expect("half of the connection ends");
        });
        writer
    };
    wait_for("the source serves", || client.run("SET other 0") == "+OK");
    let mut writer = sent("CLIENT PAUSE 1500 WRITE\r\nINCR other\r\n");
    assert!(writer.reply() == "+OK" && writer.is_closed());
    assert_eq!([client.run("CLIENT UNPAUSE"), client.run("GET other")], ["+OK", "\"0\""]);

    operator.send_raw(format!("MIGRATE 127.0.0.1 {port} k 0 60000\r\n").as_bytes());
    wait_for("MIGRATE waits for the replica", || info(&mut client, "blocked_clients") == 1);
    let mut writer = sent("FLUSHALL\r\nINCR other\r\n");
    assert!([writer.reply(), writer.reply()].iter().all(|it| it.starts_with("-TRYAGAIN ")));
    assert!(writer.is_closed());
    assert_eq!(client.run("GET other"), "\"0\"");
}

#[test]
fn a_source_that_was_replaced_during_a_move_does_not_say_that_no_key_is_left() {
    let ([a, b], successor, port) = ([1, 2].map(NodeId::from_seed), Peer::new(3), free_port());
    let follows = replica_of(a, successor.name, port, successor.port());
    let (source, _files) = start(&[myself(a, 1, &format!(" 0-16383 [7->-{b}]")), master(b, 2, ""), follows]);
    let (mut client, mut ping) = (source.client(), successor.beat(Heartbeat::Ping));
    let header = &mut ping.header;
    (header.address.port, header.slots) = (port, SlotSet::from_words(vec![u64::MAX; 256].into()));
    (header.current_epoch, header.config_epoch) = (Epoch(6), Epoch(6));
    let bus = client.run("CONFIG GET cluster-port").matches(char::is_numeric).collect::<String>();
    let mut link = connect(bus.parse().expect("a port"));
    link.write_all(&encode(&ping)).expect("sent");
    wait_for("it follows", || field(&mut client, "INFO replication", "role") == "slave");
    assert!(client.run("CLUSTER GETKEYSINSLOT 7 10").starts_with("-ERR This node was replaced "));
    assert_eq!(client.run("CLUSTER GETKEYSINSLOT 8 10"), "[]");
}
