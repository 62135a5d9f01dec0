//! Tests of the hardened switches that only save time. They read from the traces of real nodes what
//! a node did next, so they measure no time.

use std::fs::File;
use std::io;

use slotproof::lab::cluster::{Cluster, Node};
use slotproof_model::{Body, Command, Effect, Heartbeat, Input, Link, Timer};
use slotproof_node::trace::{Event, TraceReader};

use crate::support::slotproof;

/// Starts masters with slots, and behind them one replica of the first.
fn with_one_replica(masters: usize, node_timeout: &str) -> io::Result<Cluster> {
    let options = ["--cluster-node-timeout", node_timeout, "--repl-diskless-sync-delay", "0"];
    let cluster = Cluster::start(masters + 1, &slotproof(), &options, true)?;
    cluster.form(masters)?;
    let replica = &cluster.nodes[masters];
    replica.ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    cluster.wait("the replica has its data", |_| {
        Ok(replica.ask("INFO replication")?.text().is_some_and(|info| info.contains("master_link_status:up")))
    })?;
    Ok(cluster)
}

/// Ends a node, and returns its steps.
fn steps(cluster: &mut Cluster, node: usize) -> io::Result<Vec<(Input, Vec<Effect>)>> {
    assert!(cluster.nodes[node].terminate()?.success());
    let path = cluster.traces()?.into_iter().find(|path| path.starts_with(&cluster.nodes[node].dir));
    let (_, records) = TraceReader::new(File::open(path.expect("a trace"))?).map_err(io::Error::other)?;
    let mut all = Vec::new();
    for record in records {
        if let Event::Step { input, effects, .. } = record.map_err(io::Error::other)?.what {
            all.push((input, postcard::from_bytes(&effects).map_err(io::Error::other)?));
        }
    }
    Ok(all)
}

#[test]
fn a_new_replica_announces_itself() -> io::Result<()> {
    let steps = steps(&mut with_one_replica(2, "15000")?, 2)?;
    let replicates = |input: &Input| matches!(input, Input::Command { command: Command::Replicate(_), .. });
    let (_, effects) = steps.iter().find(|(input, _)| replicates(input)).expect("the command");
    let announces = |effect: &&Effect| {
        let Effect::Send { message, .. } = effect else { return false };
        matches!(message.body, Body::Heartbeat { kind: Heartbeat::Pong, .. })
            && message.header.master.is_some()
    };
    assert_eq!(effects.iter().filter(announces).count(), 2, "{effects:?}");
    Ok(())
}

/// Both other masters die, so a PING to each is pending. No regular PING is sent then.
#[test]
fn a_suspicion_is_announced_at_once() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &["--cluster-node-timeout", "2000"], true)?;
    cluster.form(3)?;
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    cluster.wait("both are suspected", |c| {
        Ok(c.nodes[0].view()?.iter().filter(|seen| seen.flags.contains("fail")).count() == 2)
    })?;
    let is_announcement = |pair: &[(Input, Vec<Effect>)]| {
        matches!((&pair[0].0, &pair[1].0), (Input::Timer(Timer::PongOverdue(_)), Input::HeartbeatDue { .. }))
    };
    assert!(steps(&mut cluster, 0)?.windows(2).any(is_announcement), "no PING follows a suspicion");
    Ok(())
}

#[test]
fn an_election_starts_at_once() -> io::Result<()> {
    let mut cluster = with_one_replica(3, "2000")?;
    cluster.nodes[0].kill();
    let replica = cluster.nodes[3].id()?;
    cluster
        .wait("the replica owns slots", |c| Ok(c.nodes[3].owners()?.iter().any(|(_, id)| *id == replica)))?;
    let steps = steps(&mut cluster, 3)?;
    let delay = steps.iter().flat_map(|(_, effects)| effects).find_map(|effect| match effect {
        Effect::Arm { timer: Timer::ElectionDelay, delay } => Some(*delay),
        _ => None,
    });
    // A slow machine can make further masters FAIL, and each of them may add a rank of 500 ms.
    let longest = delay.map(|delay| (delay.millis(2000) % 500, delay.spread_millis()));
    assert_eq!(longest, Some((10, 10)), "{delay:?}");
    Ok(())
}

/// Whether a node waits for a dead peer although all its PINGs were answered.
fn waits_without_a_ping() -> io::Result<bool> {
    let mut cluster = Cluster::start(2, &slotproof(), &["--cluster-node-timeout", "3600000"], true)?;
    cluster.meet()?;
    let dead = cluster.nodes[1].id()?;
    cluster.nodes[1].kill();
    cluster.wait("the wait for the dead node has begun", |c| {
        let view = c.nodes[0].ask("CLUSTER NODES")?.text().unwrap_or_default();
        let line = view.lines().find(|line| line.starts_with(&dead));
        Ok(line.and_then(|line| line.split(' ').nth(4)).is_some_and(|ping_sent| ping_sent != "0"))
    })?;
    let steps = steps(&mut cluster, 0)?;
    let is_answered = steps.iter().rev().find_map(|(input, _)| match input {
        Input::HeartbeatDue { .. } | Input::LinkUp { .. } => Some(false),
        Input::Receive { link: Link::Outbound(_), .. } => Some(true),
        _ => None,
    });
    Ok(is_answered == Some(true))
}

/// A PING may be on its way when the peer dies. Such a run shows nothing, and is repeated.
#[test]
fn a_refused_connection_starts_the_wait() -> io::Result<()> {
    for _ in 0..10 {
        if waits_without_a_ping()? {
            return Ok(());
        }
    }
    panic!("the wait has always begun with a PING");
}
