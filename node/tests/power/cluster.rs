//! Elections and hand-overs: each vote and promise survives that a node has sent, and so do moved keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::Path;

use slotproof_model::migration::{Call, Outcome, Terms};
use slotproof_model::wire::{add_greeting, encode};
use slotproof_model::{Body, Epoch, Flags, Heartbeat, NodeId, Slot, key_slot};

use super::data::{has_writes, write};
use super::{ALL, Fault, Moment, Record, Recorder, SEED, Verdict, passes, sample, strike_each};
use crate::slot_moves::stage::{Node, Relay, pair};
use crate::support::folder::Folder;
use crate::support::peer::{Peer, receive};
use crate::support::{free_port, wait_for};

const ALONE: &str = "--cluster-enabled yes --cluster-linearizable no --cluster-start-asks-peers no";
const AOF: &str = "--appendonly yes --appendfsync always";

/// The options for the data files, and whether the first ballot gets no majority in time.
type Move = (&'static str, bool);
/// A fault, and the position of the node that it strikes.
type Strike = (Fault, usize);
const NO_FAULT: Strike = (Fault::None, 0);

/// Checks that the text of a nodes.conf has all that its node has said until the last of some moments.
fn keeps_word(record: &Record, moments: &RangeInclusive<Moment>, id: &str, conf: &str) -> Result<(), String> {
    let variable = |name| conf.split_whitespace().skip_while(|word| *word != name).nth(1).unwrap_or("");
    let number = |text: &str| text.split(':').next()?.parse::<u64>().ok();
    let own: Vec<_> = conf.lines().find(|it| it.contains("myself")).unwrap_or("").split(' ').collect();
    let until = |moment: Moment| record.sent.iter().filter(move |it| it.0 <= moment).map(|it| &it.1);
    // The source may forget a record when the other three nodes of the shards have acted.
    let settled =
        until(*moments.start()).filter(|it| matches!(Call::from_body(&it.body), Some(Ok(Call::Settled(_)))));
    let may_forget = settled.map(|it| it.header.sender).collect::<BTreeSet<_>>().len() >= 3;
    let has = |promise, vote| match variable("handovers").split('/').collect::<Vec<_>>()[..] {
        [_, promised, accepted, "-", ..] => number(promised) >= Some(promise) && number(accepted) >= vote,
        [_, _, _, _outcome, ..] => true,
        _ => may_forget,
    };
    for message in until(*moments.end()).filter(|it| it.header.sender.as_str() == id) {
        let (header, call) = (&message.header, Call::from_body(&message.body).and_then(Result::ok));
        let is_kept = match (&message.body, &call) {
            (Body::AuthAck, _) => number(variable("lastVoteEpoch")) >= Some(header.current_epoch.0),
            (Body::AuthRequest, _) => number(variable("currentEpoch")) >= Some(header.current_epoch.0),
            // The source has saved its record before it asks. The target does so with its proposal.
            (_, Some(Call::Confirm(_))) => !header.slots.contains(key_slot(b"a")) || has(0, None),
            (_, Some(Call::Confirmed(_))) => has(0, None),
            (_, Some(Call::Prepare { ballot, .. } | Call::Promise { ballot, .. })) => has(*ballot, None),
            (_, Some(Call::Accept { ballot, .. } | Call::Accepted { ballot, .. })) => {
                has(*ballot, Some(*ballot))
            }
            _ => {
                header.master.is_some()
                    || header.slots.is_empty()
                    || number(own[6]) >= Some(header.config_epoch.0)
            }
        };
        if !is_kept || own[0] != id {
            let what = call.map_or_else(|| format!("{:?}", message.body), |call| call.to_string());
            return Err(format!("{id} has forgotten that it has sent {what}:\n{conf}"));
        }
    }
    Ok(())
}

/// Starts a node alone from its images, and lets it write down what it has loaded.
fn check_words(record: &mut Record, (root, id): (&Path, &str), options: &str, size: usize) -> Verdict {
    record.start_from_images(root, &format!("{ALONE} {options}"), size, &|record, moments, node, folder| {
        assert_eq!(node.client().run("CLUSTER SAVECONFIG"), "+OK");
        keeps_word(record, &moments, id, &String::from_utf8_lossy(&folder.read("nodes.conf")))
    })
}

/// A played replica asks a master for its vote. Then it leads some ballots of a hand-over.
fn voter(fault: Fault, ballots: u64, size: usize) -> Verdict {
    let (folder, peer, recorder) = (Folder::empty(), Peer::new(1), Recorder::new(fault));
    let [master, job, me] = [2, 3, 4].map(|n| NodeId::parse(format!("{n:040}").as_bytes()).expect("a name"));
    let (name, closed, bus) = (peer.name, free_port(), free_port());
    // With these slots in the first line, a sector of nodes.conf ends within the name of the node itself.
    let slots: Vec<String> = (0..65).map(|n| (10_000 + 2 * n).to_string()).collect();
    let lines = [
        format!("{name} 127.0.0.1:{closed}@{} slave {master} 0 0 0 connected", peer.port()),
        format!("{master} 127.0.0.1:{closed}@{closed} master - 0 0 0 connected {}", slots.join(" ")),
        format!("{me} :0@0 myself,master - 0 0 1 connected 0-99"),
    ];
    folder.write("nodes.conf", lines.join("\n") + "\nvars currentEpoch 1 lastVoteEpoch 0\n");
    let terms = Box::new(Terms::parse(&format!("{job}/200-209/{master}/{name}/{me}")).expect("terms"));
    let (job, outcome) = (terms.job, Outcome::Moved(Epoch(2)));
    let mut questions = vec![(Body::AuthRequest, Body::AuthAck)];
    for ballot in 1..=ballots {
        let (terms, accepted) = (|| terms.clone(), (ballot > 1).then(|| (ballot - 1, outcome)));
        questions.extend([
            (Call::Prepare { terms: terms(), ballot }.body(), Call::Promise { job, ballot, accepted }.body()),
            (Call::Accept { terms: terms(), ballot, outcome }.body(), Call::Accepted { job, ballot }.body()),
        ]);
    }
    let start = || {
        let node = recorder.start(&folder, &format!("{ALONE} --cluster-port {bus}"));
        (node, std::net::TcpStream::connect(("127.0.0.1", bus)).ok())
    };
    let ((mut node, mut stream), mut epoch) = (start(), Epoch(2));
    for (question, answer) in questions {
        wait_for("the node has answered", || {
            let frame = |body| {
                let mut message = peer.says(body);
                let header = &mut message.header;
                (header.address.port, header.current_epoch, header.force_ack) = (closed, epoch, true);
                (header.flags, header.master) = (Flags::REPLICA, Some(master));
                header.slots.insert(Slot::new(10_000));
                let mut frame = encode(&message);
                add_greeting(&mut frame);
                frame
            };
            let ping = frame(peer.beat(Heartbeat::Ping).body);
            let is_heard = stream.as_mut().is_some_and(|stream| {
                let _ = stream.write_all(&[&ping[..], &frame(question.clone()), &ping].concat());
                std::iter::from_fn(|| receive(stream))
                    .filter(|it| it.is_heartbeat(Heartbeat::Pong))
                    .nth(1)
                    .is_some()
            });
            if !is_heard {
                assert!(matches!(fault, Fault::Kill(_)));
                node.child.wait().expect("the node has ended");
                // A node that has started again does not repeat a vote.
                ((node, stream), epoch) =
                    (start(), Epoch(epoch.0 + u64::from(question == Body::AuthRequest)));
            }
            recorder.record().sent.iter().any(|(_, message)| message.body == answer)
        });
    }
    let mut record = recorder.finish();
    drop(node);
    check_words(&mut record, (&folder.path(""), me.as_str()), "", size)
}

fn watched(recorder: &Recorder, options: &str) -> String {
    let (name, socket) = recorder.variable();
    format!("{name}={} {options}", socket.display())
}

fn check_nodes(record: &mut Record, nodes: &mut [Node], options: &str, size: usize) -> Verdict {
    nodes.iter_mut().for_each(Node::kill);
    nodes.iter().try_fold(false, |_, node| check_words(record, (node.dir.path(), &node.id), options, size))
}

/// Two masters elect the replica of one of them.
fn election((fault, victim): Strike, size: usize) -> Verdict {
    let recorder = Recorder::new(Fault::None);
    let start = || Node::start(&watched(&recorder, "--cluster-node-timeout 3000"));
    let ((master, other), replica) = (pair(start(), start()), start());
    replica.follow(&master, &other);
    recorder.record().victim = Some([&master, &other, &replica][victim].dir.path().into());
    recorder.begin(fault);
    wait_for("the replica is elected", || replica.run("CLUSTER FAILOVER FORCE").contains("to a replica"));
    master.shows("INFO replication", "master_link_status:up");
    let mut record = recorder.finish();
    assert!(record.sent.iter().filter(|(_, message)| message.body == Body::AuthAck).count() >= 2);
    check_nodes(&mut record, &mut [master, other, replica], "", size)
}

/// Moves a slot with a write during the copy. There are a source, a target, their replicas and a witness.
/// Each node starts alone from its images, and all start together after some of the `outages`.
fn handover(strike: Strike, (files, is_late): Move, size: usize, outages: usize) -> Verdict {
    // A source gives up if its machine is too busy.
    let (mut record, mut nodes) =
        (0..5).find_map(|_| record_handover(strike, files, is_late)).expect("a move");
    // The disks of the other nodes work, so only some runs with an error start their images too.
    let started = match strike {
        (Fault::Error(at), victim) if at as u64 % 7 != *SEED % 7 => victim..victim + 1,
        _ => 0..nodes.len(),
    };
    nodes.iter_mut().for_each(Node::kill);
    check_nodes(&mut record, &mut nodes[started], files, size)?;
    check_outages(&mut record, &mut nodes, outages)
}

/// Returns `None` if the job has failed without the fault.
fn record_handover((fault, victim): Strike, files: &str, is_late: bool) -> Option<(Record, [Node; 5])> {
    let recorder = Recorder::new(Fault::None);
    let options = watched(&recorder, files);
    // The stream stops at the first probe, which follows the snapshot of the target.
    let (source, target, relay) = Relay::between(&options, &options, "ACK\r\n$1\r\n1\r\n");
    let [first, second, witness] = [(); 3].map(|()| Node::start(&options));
    witness.ok("CLUSTER SET-CONFIG-EPOCH 3");
    witness.ok("CLUSTER ADDSLOTS 1");
    [&source, &target, &first, &second].into_iter().for_each(|node| witness.meet(node));
    first.meet(&second);
    first.follow(&source, &target);
    second.follow(&target, &source);
    let nodes = [source, target, first, second, witness];
    let mut client = nodes[0].client();
    write(&mut client, 1);
    assert_eq!(client.run("WAIT 1 0"), ":1");
    for node in &nodes {
        node.shows("CLUSTER INFO", "cluster_size:3");
        node.shows("INFO persistence", "aof_rewrite_in_progress:0");
        node.ok("SAVE");
        node.ok("CLUSTER SAVECONFIG");
    }
    recorder.confirm(1);
    recorder.record().victim = Some(nodes[victim].dir.path().into());
    recorder.begin(fault);
    nodes[0].migrate(&nodes[1]);
    relay.interrupt(&nodes[0], is_late.then_some("FROZEN"), || {
        write(&mut client, 2);
        recorder.confirm(if files == AOF { 2 } else { 1 });
    });
    if is_late {
        let drop_calls = |drops| [0, 2, 4].into_iter().for_each(|at| nodes[at].drop_calls(drops));
        relay.interrupt(&nodes[0], None, || drop_calls(true));
        let has_promised = |node: &Node| {
            recorder.record().sent.iter().any(|(_, it)| {
                it.header.sender.as_str() == node.id
                    && matches!(
                        Call::from_body(&it.body),
                        Some(Ok(Call::Prepare { .. } | Call::Promise { .. }))
                    )
            })
        };
        let has_failed = |node: &Node| node.run("CLUSTER GETSLOTMIGRATIONS").contains("failed");
        wait_for("both shards are in later ballots", || {
            nodes[..4].iter().all(has_promised) || nodes[..2].iter().any(has_failed)
        });
        drop_calls(false);
    }
    let [state, _, why] = nodes[0].outcome();
    nodes.iter().for_each(Node::has_settled);
    let record = recorder.finish();
    eprintln!("{fault:?}: {state} {why}");
    (state == "success" || is_late || record.has_struck).then_some((record, nodes))
}

/// Starts all nodes with what was durable at one moment. One shard must end up with all keys.
fn check_outages(record: &mut Record, nodes: &mut [Node; 5], outages: usize) -> Verdict {
    let mut cuts = BTreeMap::new();
    for now in record.first..=record.log.len() {
        let durable = |node: &Node| {
            let disk = record.disks.get_mut(node.dir.path()).expect("a watched directory");
            let [image, ..] = disk.extremes(now);
            disk.without_temporary(&image)
        };
        cuts.insert(nodes.each_ref().map(durable), now);
    }
    eprintln!("{} of {} outages of all nodes", outages.min(cuts.len()), cuts.len());
    for (images, now) in sample(cuts.into_iter().collect(), outages) {
        eprintln!("all nodes lose power after operation {now}: {}", record.log[now - 1]);
        for (node, image) in nodes.iter_mut().zip(images).rev() {
            record.disks[node.dir.path()].build(&image, node.dir.path());
            node.restart();
        }
        let is_owner = |at: usize| nodes[at].run("LLEN {a}list").starts_with(':');
        nodes.iter().for_each(Node::has_settled);
        wait_for("one master serves the slot", || is_owner(0) != is_owner(1));
        let owner = usize::from(is_owner(1));
        has_writes(record, now, &nodes[owner].server).map_err(|loss| record.story(now) + "\n" + &loss)?;
        // A move makes each write before it durable.
        assert!(owner == 0 || nodes[1].run("LLEN {a}list") == ":2", "{}", record.story(now));
        (0..4).for_each(|at| nodes[at].has_in_slot(if at % 2 == owner { 2 } else { 0 }));
        nodes.iter_mut().for_each(Node::kill);
    }
    Ok(record.has_struck)
}

#[test]
#[ignore = "slow"]
fn a_voter_survives_each_power_failure() {
    passes(voter(Fault::None, 1, ALL));
}

/// In a burst of saves, only the durable copy of nodes.conf is written.
#[test]
#[ignore = "slow"]
fn a_voter_survives_power_failures_in_a_burst() {
    passes(voter(Fault::None, 20, 40));
}

#[test]
#[ignore = "slow"]
fn a_voter_survives_each_error() {
    strike_each(&|at| voter(Fault::Error(at), 1, 0));
}

#[test]
#[ignore = "slow"]
fn a_voter_survives_each_kill_before_a_power_failure() {
    strike_each(&|at| voter(Fault::Kill(at), 1, 0));
}

#[test]
#[ignore = "slow"]
fn a_vote_without_an_fsync_is_caught() {
    let found = voter(Fault::NoFsync("nodes.conf.durable"), 0, 0).expect_err("a loss");
    assert!(found.contains("has forgotten that it has sent AuthAck"), "{found}");
}

#[test]
#[ignore = "slow"]
fn an_election_survives_power_failures() {
    passes(election(NO_FAULT, 30));
}

#[test]
#[ignore = "long: 15 s"]
fn a_handover_with_snapshots_survives_power_failures() {
    passes(handover(NO_FAULT, ("", false), 20, 3));
}

#[test]
#[ignore = "long: 20 s"]
fn a_late_handover_with_aof_survives_power_failures() {
    passes(handover(NO_FAULT, (AOF, true), 20, 3));
}

#[test]
#[ignore = "long: 20 s"]
fn an_election_survives_each_error() {
    (0..3).for_each(|victim| strike_each(&|at| election((Fault::Error(at), victim), 0)));
}

#[test]
#[ignore = "long: 100 s"]
fn a_handover_survives_each_outage() {
    // Each outage waits two seconds for the masters to serve clients.
    std::thread::scope(|scope| {
        for kind in [("", false), ("", true), (AOF, false), (AOF, true)] {
            scope.spawn(move || passes(handover(NO_FAULT, kind, 100, ALL)));
        }
    });
}

/// Lets each write and fsync of each role fail.
fn handover_with_each_error(files: &'static str) {
    (0..5).for_each(|victim| strike_each(&|at| handover((Fault::Error(at), victim), (files, false), 0, 1)));
}

#[test]
#[ignore = "long: 300 s"]
fn a_handover_with_snapshots_survives_each_error() {
    handover_with_each_error("");
}

#[test]
#[ignore = "long: 300 s"]
fn a_handover_with_aof_survives_each_error() {
    handover_with_each_error(AOF);
}
