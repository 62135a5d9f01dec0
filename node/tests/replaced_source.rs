//! A master that was replaced, and has not heard of that, must not move its old keys (H93). The nodes
//! start from written tables, and never reach each other on the bus.

use std::io::Write;

use slotproof_model::wire::encode;
use slotproof_model::{Epoch, Heartbeat, NodeId, SlotSet, key_slot};

use crate::support::folder::Folder;
use crate::support::peer::{Peer, receive};
use crate::support::{TestServer, free_port, info, wait_for};

const OPTIONS: &str = "--cluster-enabled yes --cluster-start-asks-peers no --cluster-node-timeout 600000";
const REFUSAL: &str = "ERR The source was replaced: another node owns the slot at a greater epoch";

fn start(lines: &[String]) -> (TestServer, Folder) {
    let folder = Folder::empty();
    folder.write("nodes.conf", lines.join("\n") + "\nvars currentEpoch 5 lastVoteEpoch 0\n");
    (folder.start(&format!("{OPTIONS} --cluster-port {}", free_port())), folder)
}

fn myself(name: NodeId, epoch: u64, slots: &str) -> String {
    format!("{name} :0@0 myself,master - 0 0 {epoch} connected{slots}")
}

fn master(name: NodeId, epoch: u64, slots: &str) -> String {
    format!("{name} 127.0.0.1:{0}@{0} master - 0 0 {epoch} connected{slots}", free_port())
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
        let follows =
            format!("{} 127.0.0.1:{port}@{} slave {a} 0 0 1 connected", replica.name, replica.port());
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
        assert_eq!(operator.reply(), reply);
    }
}
