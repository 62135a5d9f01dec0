//! No message announces a vote, an epoch or a slot that is not saved, even if other output waits on its
//! connection (H27). Each save fails here, so a message that left before its save would be seen.

use std::io::Write;

use slotproof_model::wire::encode;
use slotproof_model::{Body, Epoch, Flags, Heartbeat, Message, NodeId, Slot};

use crate::support::folder::Folder;
use crate::support::free_port;
use crate::support::peer::{Peer, connect, receive};

const OPTIONS: &str = "--cluster-enabled yes --cluster-start-asks-peers no --cluster-node-timeout 600000";
/// The node and a failed master. A played replica follows that master.
const SEEDS: [u128; 2] = [1, 2];

/// Gives the node a message of the played peer and a command, together with a PUBLISH. Only with room on
/// its disk may it then send a message for which `is_promise` holds.
fn promises_only_what_is_saved(role: &str, body: &Body, command: &str, is_promise: fn(&Message) -> bool) {
    let ([me, failed], peer, folder) = (SEEDS.map(NodeId::from_seed), Peer::new(3), Folder::empty());
    let (closed, bus) = (free_port(), free_port());
    let lines = [
        format!("{me} :0@0 myself,{role}"),
        format!("{failed} 127.0.0.1:{closed}@{closed} master,fail - 0 0 2 connected 100-199"),
        format!("{} 127.0.0.1:{closed}@{} slave {failed} 0 0 2 connected", peer.name, peer.port()),
    ];
    folder.write("nodes.conf", lines.join("\n") + "\nvars currentEpoch 3 lastVoteEpoch 0\n");
    let node = folder.start(&format!("{OPTIONS} --cluster-port {bus} --cluster-replica-no-failover yes"));
    let (mut client, mut mine) = (node.client(), connect(bus));
    let (mut theirs, _) = peer.listener.accept().expect("the node connects");
    receive(&mut theirs).expect("its first PING");
    let frame = |mut message: Message| {
        let header = &mut message.header;
        (header.address.port, header.current_epoch, header.config_epoch) = (closed, Epoch(3), Epoch(2));
        (header.flags, header.master) = (Flags::REPLICA, Some(failed));
        header.slots.insert(Slot::new(100));
        encode(&message)
    };
    let frames = [frame(peer.says(body.clone())), frame(peer.beat(Heartbeat::Ping))].concat();
    for (limit, has_room) in [(Some(0), false), (None, true)] {
        node.limit_files(limit);
        node.while_stopped(|| {
            client.send_raw(format!("PUBLISH news 1\r\n{command}\r\n").as_bytes());
            mine.write_all(&frames).expect("sent");
        });
        let replies = [client.reply(), client.reply()];
        let mut sent = vec![receive(&mut mine).expect("a PONG")];
        assert_eq!(client.run("PUBLISH end 1"), ":0");
        let is_end = |it: &Message| matches!(&it.body, Body::Publish { channel, .. } if **channel == *b"end");
        while !sent.iter().any(is_end) {
            sent.push(receive(&mut theirs).expect("a message"));
        }
        assert_eq!(sent.iter().any(is_promise), has_room, "{command}: {replies:?}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn no_promise_leaves_before_it_is_saved() {
    let [me, failed] = SEEDS.map(NodeId::from_seed);
    let (master, replica) = ("master - 0 0 1 connected 0-99", format!("slave {failed} 0 0 2 connected"));
    let pong = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
    let has_new_epoch = |it: &Message| it.header.config_epoch > Epoch(3);
    promises_only_what_is_saved(master, &Body::AuthRequest, "PING", |it| it.body == Body::AuthAck);
    promises_only_what_is_saved(master, &pong, "CLUSTER BUMPEPOCH", has_new_epoch);
    promises_only_what_is_saved(master, &pong, &format!("CLUSTER SETSLOT 150 NODE {me}"), has_new_epoch);
    promises_only_what_is_saved(&replica, &pong, "CLUSTER FAILOVER TAKEOVER", has_new_epoch);
}
