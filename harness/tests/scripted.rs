//! Tests of the operator with scripted nodes, for situations that are rare with real nodes.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::script::{Heard, bulk, scripted};
use crate::support::{done, in_doubt, key_of, refused, says};
use slotproof::admin::client::{Access, Peer};
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof_model::{BEING_REPLACED, NodeId};

const A: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
const B: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
const R: &str = "cccccccccccccccccccccccccccccccccccccccc";

fn id(text: &str) -> io::Result<NodeId> {
    text.parse().map_err(io::Error::other)
}

fn times(heard: &Heard, line: &str) -> usize {
    heard.lock().expect("unpoisoned").iter().filter(|l| *l == line).count()
}

fn epochs(mine: u64, current: u64) -> String {
    bulk(&format!("cluster_current_epoch:{current}\r\ncluster_my_epoch:{mine}\r\n"))
}

#[test]
fn the_target_owns_the_slot_only_after_it_heard_of_the_sources_epoch() -> io::Result<()> {
    let heard = Heard::default();
    let mut masters = BTreeMap::new();
    for (letter, name) in [('A', A), ('B', B)] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        scripted(listener, letter, &heard, move |line, heard| match line {
            "CLUSTER INFO" if letter == 'A' => epochs(7, 7),
            // B shows the new epoch only from its third reply on.
            "CLUSTER INFO" if times(heard, "B CLUSTER INFO") < 3 => epochs(6, 6),
            "CLUSTER INFO" => epochs(6, 7),
            line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
            "INFO replication" => bulk("connected_slaves:0\r\n"),
            _ => "+OK\r\n".into(),
        });
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    let mut operator = Operator::of(masters, &Access::default());
    let it = Move { slot: 5, from: id(A)?, to: id(B)? };
    let mut steps = Vec::new();
    let mut told = |_: &Move, step| {
        steps.push(step);
        ControlFlow::Continue(())
    };
    assert!(operator.move_slot(&it, &mut 0, &mut told)?.is_continue());
    assert_eq!(
        steps,
        [
            MoveStep::Importing,
            MoveStep::Migrating,
            MoveStep::Waiting,
            MoveStep::Waiting,
            MoveStep::NodeAtTarget,
            MoveStep::NodeAtSource,
            MoveStep::NodeAtOthers
        ]
    );
    let heard = heard.lock().expect("unpoisoned");
    let place = |line: &str| heard.iter().rposition(|l| l == line).expect("it was asked");
    let node = place(&format!("B CLUSTER SETSLOT 5 NODE {B}"));
    assert!(node > place("B CLUSTER INFO"), "{heard:#?}");
    assert!(node < place(&format!("A CLUSTER SETSLOT 5 NODE {B}")), "{heard:#?}");
    Ok(())
}

/// A Slotproof node moves several slots with one command. A node of Redis does not know this command,
/// and receives a SETSLOT for each slot.
#[test]
fn a_group_needs_one_command_or_one_for_each_slot() -> io::Result<()> {
    let heard = Heard::default();
    let mut masters = BTreeMap::new();
    for (letter, name, unknown) in [('A', A, "-ERR unknown"), ('B', B, ""), ('R', R, "-ERR Unknown")] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        scripted(listener, letter, &heard, move |line, _| match line {
            "CLUSTER INFO" => epochs(u64::from(letter == 'A'), 1),
            line if line.starts_with("CLUSTER COUNTKEYSINSLOT") => ":0\r\n".into(),
            line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
            line if line.starts_with("CLUSTER SETSLOTSRANGE") && !unknown.is_empty() => {
                format!("{unknown} subcommand 'SETSLOTSRANGE'. Try CLUSTER HELP.\r\n")
            }
            "INFO replication" => bulk("connected_slaves:0\r\n"),
            _ => "+OK\r\n".into(),
        });
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    let (from, to) = (id(A)?, id(B)?);
    let moves = [5, 6, 9].map(|slot| Move { slot, from, to });
    let moved = Operator::of(masters, &Access::default())
        .move_slots(&moves, &mut |_, _| ControlFlow::Continue(()))?;
    assert_eq!((moved.slots, moved.keys, moved.stopped), (3, 0, false));
    let heard = heard.lock().expect("unpoisoned");
    let commands = heard.iter().filter_map(|line| {
        let (node, command) = line.split_once(" CLUSTER SETSLOT")?;
        Some(format!("{node}{command}"))
    });
    let mut expected = Vec::new();
    for (node, action, knows_ranges) in [
        ('B', format!("IMPORTING {A}"), true),
        ('A', format!("MIGRATING {B}"), false),
        ('B', format!("NODE {B}"), true),
        ('A', format!("NODE {B}"), false),
        ('R', format!("NODE {B}"), false),
    ] {
        expected.push(format!("{node}SRANGE 5 6 9 9 {action}"));
        if !knows_ranges {
            expected.extend([5, 6, 9].map(|slot| format!("{node} {slot} {action}")));
        }
    }
    assert_eq!(commands.collect::<Vec<_>>(), expected);
    Ok(())
}

/// A master of Valkey first tells its replicas of a SETSLOT. Meanwhile the target can announce that it
/// has all slots of the source. Then the source follows the target, and refuses the SETSLOT.
#[test]
fn a_source_may_follow_the_target_before_it_answers() -> io::Result<()> {
    let heard = Heard::default();
    let view = format!(
        "{A} 127.0.0.1:1@1 myself,slave {B} 0 0 1 connected\n{B} 127.0.0.1:2@1 master - 0 0 1 connected\n"
    );
    let last = format!("CLUSTER SETSLOT 6 NODE {B}");
    let mut masters = BTreeMap::new();
    for (letter, name) in [('A', A), ('B', B), ('R', R)] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let (view, last) = (view.clone(), last.clone());
        scripted(listener, letter, &heard, move |line, heard| match line {
            "CLUSTER NODES" => bulk(&view),
            "CLUSTER INFO" => epochs(u64::from(letter == 'A'), 1),
            line if line.starts_with("CLUSTER COUNTKEYSINSLOT") => ":0\r\n".into(),
            line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
            line if letter == 'A' && line.starts_with("CLUSTER SETSLOTSRANGE") => {
                "-ERR unknown subcommand 'SETSLOTSRANGE'. Try CLUSTER HELP.\r\n".into()
            }
            line if letter == 'A' && line.starts_with("CLUSTER SETSLOT") => {
                match times(heard, &format!("A {last}")) {
                    0 => "+OK\r\n".into(),
                    1 if line == last => "-UNBLOCKED force unblock from blocking operation\r\n".into(),
                    _ => "-ERR Please use SETSLOT only with masters.\r\n".into(),
                }
            }
            line if letter == 'B' && line.starts_with("CLUSTER SETSLOT ") => {
                let slot = line.split(' ').nth(2).unwrap_or_default();
                format!("-ERR I'm already the owner of hash slot {slot}\r\n")
            }
            "INFO replication" => bulk("connected_slaves:0\r\n"),
            _ => "+OK\r\n".into(),
        });
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    let (from, to) = (id(A)?, id(B)?);
    let moves = [5, 6].map(|slot| Move { slot, from, to });
    let moved = Operator::of(masters, &Access::default())
        .move_slots(&moves, &mut |_, _| ControlFlow::Continue(()))?;
    assert_eq!((moved.slots, moved.stopped), (2, false));
    for slot in [5, 6] {
        assert_eq!(times(&heard, &format!("R CLUSTER SETSLOT {slot} NODE {B}")), 1, "slot {slot}");
    }
    Ok(())
}

/// Starts a source A, and a target B that R replaces while slots move to it. With `knows_owner`, A has
/// heard that B owns slot 5 when it is told to give the slot to R. Returns an operator that knows A
/// and B.
fn with_replaced_target(heard: &Heard, knows_owner: bool) -> io::Result<Operator> {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0"));
    let [a, b, r] = listeners;
    let (a, b, r) = (a?, b?, r?);
    let ports = [a.local_addr()?.port(), b.local_addr()?.port(), r.local_addr()?.port()];
    let view = move |me: &str| {
        let flags = |id: &str, role: &str| if id == me { format!("myself,{role}") } else { role.to_string() };
        let line = |id, n: usize, role, master, slots| {
            let flags = flags(id, role);
            format!("{id} 127.0.0.1:{}@1 {flags} {master} 0 0 {n} connected{slots}\n", ports[n])
        };
        let slots = if knows_owner && me == A { " 5" } else { "" };
        let target = if knows_owner && me == A { ("master", "-") } else { ("slave", R) };
        bulk(
            &(line(A, 0, "master", "-", "")
                + &line(B, 1, target.0, target.1, slots)
                + &line(R, 2, "master", "-", "")),
        )
    };
    let mut masters = BTreeMap::new();
    for (letter, name, listener, port) in
        [('A', A, a, ports[0]), ('B', B, b, ports[1]), ('R', R, r, ports[2])]
    {
        scripted(listener, letter, heard, move |line, heard| match line {
            "CLUSTER NODES" => view(name),
            "CLUSTER INFO" => epochs(u64::from(letter == 'A'), 2),
            line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
            line if letter == 'B' && *line == format!("CLUSTER SETSLOT 5 NODE {B}") => {
                let is_replaced = times(heard, &format!("B {line}")) > 2;
                let why = if is_replaced { "Please use SETSLOT only with masters." } else { BEING_REPLACED };
                format!("-ERR {why}\r\n")
            }
            line if knows_owner && *line == format!("CLUSTER SETSLOT 5 MIGRATING {R}") => {
                "-ERR I'm not the owner of hash slot 5\r\n".into()
            }
            "INFO replication" => bulk("connected_slaves:0\r\n"),
            _ => "+OK\r\n".into(),
        });
        if letter != 'R' {
            masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
        }
    }
    Ok(Operator::of(masters, &Access::default()))
}

/// A replica is about to replace the target, which refuses the slot. Then the replica becomes the
/// master, and gets the slot.
#[test]
fn a_move_goes_on_with_the_replica_that_replaces_its_target() -> io::Result<()> {
    let heard = Heard::default();
    let mut operator = with_replaced_target(&heard, false)?;
    for slot in [5, 6] {
        let it = Move { slot, from: id(A)?, to: id(B)? };
        assert!(operator.move_slot(&it, &mut 0, &mut |_, _| ControlFlow::Continue(()))?.is_continue());
        assert_eq!(times(&heard, &format!("R CLUSTER SETSLOT {slot} NODE {R}")), 1);
        assert_eq!(times(&heard, &format!("A CLUSTER SETSLOT {slot} NODE {R}")), 1);
    }
    assert_eq!(times(&heard, &format!("B CLUSTER SETSLOT 5 NODE {B}")), 3);
    assert_eq!(
        times(&heard, &format!("B CLUSTER SETSLOT 6 IMPORTING {A}")),
        0,
        "the next slot goes to the new master"
    );
    Ok(())
}

/// The source has given the slot away, and its new owner was replaced. So neither the source nor the
/// new master owns the slot.
#[test]
fn a_new_master_inherits_a_slot_that_it_has_not_heard_of() -> io::Result<()> {
    let heard = Heard::default();
    let mut operator = with_replaced_target(&heard, true)?;
    let it = Move { slot: 5, from: id(A)?, to: id(B)? };
    assert!(operator.move_slot(&it, &mut 0, &mut |_, _| ControlFlow::Continue(()))?.is_continue());
    assert_eq!(times(&heard, &format!("R CLUSTER SETSLOT 5 NODE {R}")), 1);
    Ok(())
}

/// The source is not replaced. It runs, but the connection is lost at one request each time.
#[test]
fn a_move_that_fails_at_each_attempt_says_why() -> io::Result<()> {
    let mut masters = BTreeMap::new();
    for (letter, name) in [('A', A), ('B', B)] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        scripted(listener, letter, &Heard::default(), |line, _| {
            let reply = if line.contains(" MIGRATING ") { "?" } else { "+OK" };
            format!("{reply}\r\n")
        });
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    let it = Move { slot: 5, from: id(A)?, to: id(B)? };
    let ended = Operator::of(masters, &Access::default())
        .move_slot(&it, &mut 0, &mut |_, _| ControlFlow::Continue(()));
    let error = ended.expect_err("no attempt succeeds").to_string();
    assert!(error.contains(": CLUSTER SETSLOT 5 MIGRATING "), "{error}");
    Ok(())
}

/// Moves slot 5 from A to B, and stops the operator as soon as it waits. Returns the steps.
fn stopped_while_waiting(masters: BTreeMap<NodeId, Peer>) -> io::Result<Vec<MoveStep>> {
    let it = Move { slot: 5, from: id(A)?, to: id(B)? };
    let mut steps = Vec::new();
    let ended = Operator::of(masters, &Access::default()).move_slot(&it, &mut 0, &mut |_, step| {
        steps.push(step);
        let waits = steps.last() == Some(&MoveStep::Waiting);
        if waits { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    assert!(ended.is_break(), "it never waited: {steps:?}");
    Ok(steps)
}

#[test]
fn an_operator_can_be_stopped_while_it_waits() -> io::Result<()> {
    let opened = [MoveStep::Importing, MoveStep::Migrating];
    // A node always answers one request like this.
    for (request, reply, before) in [
        ("CLUSTER SETSLOT 5 IMPORTING", format!("-ERR {BEING_REPLACED}\r\n"), &opened[..0]),
        ("CLUSTER SETSLOT 5 MIGRATING", "-ERR Target node is not a master\r\n".into(), &opened[..1]),
        ("MIGRATE", "-CLUSTERDOWN The cluster is down\r\n".into(), &opened[..]),
        // The target has the epoch of the source.
        ("CLUSTER INFO", epochs(6, 6), &opened[..]),
    ] {
        let mut masters = BTreeMap::new();
        for (letter, name) in [('A', A), ('B', B)] {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let port = listener.local_addr()?.port();
            let reply = reply.clone();
            scripted(listener, letter, &Heard::default(), move |line, _| match line {
                line if line.starts_with(request) => reply.clone(),
                line if line.starts_with("CLUSTER GETKEYSINSLOT") && request == "MIGRATE" => {
                    format!("*1\r\n{}", bulk(&key_of(5, 0)))
                }
                line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
                "INFO replication" => bulk("connected_slaves:0\r\n"),
                _ => "+OK\r\n".into(),
            });
            masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
        }
        let steps = stopped_while_waiting(masters)?;
        assert_eq!(steps, [before, &[MoveStep::Waiting]].concat(), "{request}");
    }
    Ok(())
}

/// B has just replaced its master, and one of the two others hears of that late.
#[test]
fn a_master_that_hears_late_of_the_target_is_told_again() -> io::Result<()> {
    for late in ['A', 'R'] {
        let (heard, mut masters) = (Heard::default(), BTreeMap::new());
        for (letter, name) in [('A', A), ('B', B), ('R', R)] {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let port = listener.local_addr()?.port();
            scripted(listener, letter, &heard, move |line, heard| {
                let knows = letter != late || times(heard, &format!("{late} CLUSTER NODES")) >= 5;
                let entry = |id| {
                    let myself = if id == name { "myself," } else { "" };
                    let role = if id == B && !knows {
                        format!("slave {}", "d".repeat(40))
                    } else {
                        "master -".into()
                    };
                    format!("{id} 127.0.0.1:1@1 {myself}{role} 0 0 1 connected\n")
                };
                match line {
                    "CLUSTER NODES" => bulk(&[A, B, R].map(entry).concat()),
                    "CLUSTER INFO" => epochs(u64::from(letter == 'A'), 1),
                    line if line.ends_with(B) && !knows => "-ERR Target node is not a master\r\n".into(),
                    line if line.starts_with("CLUSTER GETKEYSINSLOT") => "*0\r\n".into(),
                    "INFO replication" => bulk("connected_slaves:0\r\n"),
                    _ => "+OK\r\n".into(),
                }
            });
            masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
        }
        let it = Move { slot: 5, from: id(A)?, to: id(B)? };
        let mut operator = Operator::of(masters, &Access::default());
        assert!(operator.move_slot(&it, &mut 0, &mut |_, _| ControlFlow::Continue(()))?.is_continue());
        let refused = if late == 'A' { "MIGRATING" } else { "NODE" };
        assert_eq!(times(&heard, &format!("{late} CLUSTER SETSLOT 5 {refused} {B}")), 2, "{late}");
    }
    Ok(())
}

/// The target of a move has ended, and its replica does not replace it.
#[test]
fn an_operator_can_be_stopped_while_it_waits_for_a_replica() -> io::Result<()> {
    let [a, b] = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let ports = [a.local_addr()?.port(), b.local_addr()?.port()];
    let line = |id, port, role, master| format!("{id} 127.0.0.1:{port}@1 {role} {master} 0 0 1 connected\n");
    let view =
        [line(A, ports[0], "myself,master", "-"), line(B, ports[1], "master", "-"), line(R, 1, "slave", B)];
    scripted(a, 'A', &Heard::default(), move |line, _| match line {
        "CLUSTER NODES" => bulk(&view.concat()),
        _ => "+OK\r\n".into(),
    });
    let mut masters = BTreeMap::new();
    for (name, port) in [(A, ports[0]), (B, ports[1])] {
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    drop(b);
    let ended = MoveStep::Ended(format!("127.0.0.1:{}", ports[1]));
    assert_eq!(stopped_while_waiting(masters)?, [ended, MoveStep::Waiting]);
    Ok(())
}

#[test]
fn a_view_that_gossip_does_not_heal_is_made_equal() -> io::Result<()> {
    let heard = Heard::default();
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let ports = [listeners[0].local_addr()?.port(), listeners[1].local_addr()?.port()];
    let entry = format!("127.0.0.1:{}", ports[1]);
    let told = format!("CLUSTER SETSLOT 42 NODE {A}");
    for (n, listener) in listeners.into_iter().enumerate() {
        let (letter, told) = (['A', 'B'][n], format!("B {told}"));
        scripted(listener, letter, &heard, move |line, heard| match line {
            "CLUSTER NODES" => {
                let flags = |i| if i == n { "myself,master" } else { "master" };
                let node = |i: usize, id, slots| {
                    format!("{id} 127.0.0.1:{}@1 {} - 0 0 {i} connected {slots}\n", ports[i], flags(i))
                };
                let right = n == 0 || times(heard, &told) > 0;
                let slots = if right { "0-9999" } else { "0-41 43-9999" };
                bulk(&(node(0, A, slots) + &node(1, B, "10000-16383")))
            }
            "CLUSTER INFO" => bulk("cluster_state:ok\r\n"),
            "DBSIZE" => ":0\r\n".into(),
            line if line.starts_with("INFO") => bulk("redis_version:7.0.15\r\n"),
            line if line.starts_with("CLUSTER COUNTKEYSINSLOT") => ":0\r\n".into(),
            line if line.starts_with("CLUSTER SETSLOT 42 NODE") => "+OK\r\n".into(),
            _ => "-ERR not in the script\r\n".into(),
        });
    }
    let out = refused(&["check", &entry], "is not in order");
    let (a, b) = (format!("127.0.0.1:{}", ports[0]), format!("127.0.0.1:{}", ports[1]));
    says(&out, &[&format!("    {b} does not see that {a} owns [42].")]);
    // These nodes refuse the checks that would show that nothing else is wrong.
    let out = in_doubt(&["fix", &entry], "would not be noticed")?;
    says(&out, &[&format!(">>> Telling {b} that {a} owns slot 42")]);
    assert_eq!(times(&heard, &format!("B {told}")), 1);
    assert_eq!(times(&heard, &format!("A {told}")), 0, "the owner knows");
    done(&["check", &entry])?;
    Ok(())
}

const NO_REPLICA: &str = "-NOREPLICAS Not enough good replicas to write.\r\n";
const NO_REPLICA_OF_TARGET: &str = "-ERR Target instance replied with error: NOREPLICAS not confirmed\r\n";

/// Moves slots 5 and 6 from A to B, which has a replica. Slot 5 has a key until a MIGRATE succeeds. C
/// is a third master. `differs` has the replies that a test changes.
fn moved_with(heard: &Heard, differs: fn(char, &str, usize) -> Option<String>) -> io::Result<usize> {
    let view = format!(
        "{B} 127.0.0.1:2@1 myself,master - 0 0 1 connected\n{} 127.0.0.1:3@1 slave {B} 0 0 1 connected\n",
        "d".repeat(40)
    );
    let mut masters = BTreeMap::new();
    for (letter, name) in [('A', A), ('B', B), ('C', R)] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let (view, has_key) = (view.clone(), AtomicBool::new(true));
        scripted(listener, letter, heard, move |line, heard| {
            let nth = times(heard, &format!("{letter} {line}"));
            let keys = usize::from(line.contains("INSLOT 5") && has_key.load(Ordering::SeqCst));
            differs(letter, line, nth).unwrap_or_else(|| match line {
                "CLUSTER NODES" => bulk(&view),
                "CLUSTER INFO" => epochs(u64::from(letter == 'A'), 1),
                "CONFIG GET cluster-node-timeout" => "*2\r\n+cluster-node-timeout\r\n+0\r\n".into(),
                "INFO replication" => bulk("connected_slaves:1\r\nslave0:state=online,offset=1\r\n"),
                "WAIT 1 1000" => ":1\r\n".into(),
                _ if line.starts_with("CLUSTER SETSLOTSRANGE") => "-ERR unknown subcommand\r\n".into(),
                _ if line.starts_with("CLUSTER COUNTKEYSINSLOT") => format!(":{keys}\r\n"),
                _ if line.starts_with("CLUSTER GETKEYSINSLOT") => {
                    format!("*{keys}\r\n{}", bulk(&key_of(5, 0)).repeat(keys))
                }
                _ => {
                    has_key.fetch_and(!line.starts_with("MIGRATE"), Ordering::SeqCst);
                    "+OK\r\n".into()
                }
            })
        });
        masters.insert(id(name)?, Peer::open("127.0.0.1", port, &Access::default())?);
    }
    let (from, to) = (id(A)?, id(B)?);
    let moves = [5, 6].map(|slot| Move { slot, from, to });
    let moved =
        Operator::of(masters, &Access::default()).move_slots(&moves, &mut |_, _| ControlFlow::Continue(()));
    Ok(moved?.slots)
}

#[test]
fn steps_that_a_replica_confirms_late_are_repeated() -> io::Result<()> {
    let heard = Heard::default();
    let slots = moved_with(&heard, |letter, line, nth| match (letter, nth) {
        ('A', 1) if line.starts_with("MIGRATE") => Some(NO_REPLICA_OF_TARGET.into()),
        ('B', 1 | 2) if line.starts_with("CLUSTER SETSLOT 5 NODE") => Some(NO_REPLICA.into()),
        _ if line.ends_with("node-timeout") => Some("*2\r\n+cluster-node-timeout\r\n+600000\r\n".into()),
        ('B', 1) if line.starts_with("WAIT") => Some(":0\r\n".into()),
        ('C', _) if line.starts_with("CLUSTER SETSLOT ") => Some(NO_REPLICA.into()),
        _ => None,
    })?;
    assert_eq!((slots, times(&heard, "B WAIT 1 1000")), (2, 3));
    let asked = [5, 6].map(|slot| times(&heard, &format!("C CLUSTER SETSLOT {slot} NODE {B}")));
    assert_eq!(asked, [1, 0], "the third master hears of the owner by gossip");
    Ok(())
}

#[test]
fn the_source_keeps_a_slot_that_no_replica_of_the_target_confirms() {
    type Differs = fn(char, &str, usize) -> Option<String>;
    let cases: [(Differs, &str); 2] = [
        (
            |_, line, _| line.starts_with("MIGRATE").then(|| NO_REPLICA_OF_TARGET.into()),
            "the keys of a MIGRATE",
        ),
        (
            |_, line, _| match line {
                "INFO replication" => Some("-NOPERM no\r\n".into()),
                "WAIT 1 1000" => Some(":0\r\n".into()),
                _ => None,
            },
            "the new owner of the slot",
        ),
    ];
    for (differs, step) in cases {
        let heard = Heard::default();
        let error = moved_with(&heard, differs).expect_err("no replica confirms").to_string();
        assert!(error.contains(&format!("have not confirmed {step}")), "{error}");
        assert_eq!(times(&heard, &format!("A CLUSTER SETSLOT 5 NODE {B}")), 0, "{step}");
    }
}

#[test]
fn the_target_takes_no_slot_while_the_replica_of_the_source_may_have_its_keys() {
    let heard = Heard::default();
    let moved = moved_with(&heard, |letter, line, _| match (letter, line) {
        ('A', "WAIT 1 1000") => Some(":0\r\n".into()),
        ('A', "CLUSTER NODES") => Some(bulk(&format!(
            "{A} 127.0.0.1:1@1 myself,master - 0 0 1 connected\n{} 127.0.0.1:4@1 slave {A} 0 0 1 connected\n",
            "e".repeat(40)
        ))),
        _ => None,
    });
    let error = moved.expect_err("no replica confirms").to_string();
    assert!(error.contains("have not confirmed that the keys have left"), "{error}");
    assert_eq!(times(&heard, &format!("B CLUSTER SETSLOT 5 NODE {B}")), 0);
}
