//! Tests of the hardened switches that only save time. They read from the traces of real nodes what
//! a node did next, so they measure no time.

use std::fs::File;
use std::io;

use slotproof::lab::cluster::Cluster;
use slotproof_model::{Body, Command, Effect, Heartbeat, Input, Timer};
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

/// Kills the first of three masters, and waits until its replica has replaced it.
fn failed_over() -> io::Result<Cluster> {
    let mut cluster = with_one_replica(3, "2000")?;
    cluster.nodes[0].kill();
    let replica = cluster.nodes[3].id()?;
    cluster
        .wait("the replica owns slots", |c| Ok(c.nodes[3].owners()?.iter().any(|(_, id)| *id == replica)))?;
    Ok(cluster)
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

/// The first report about the dead master comes from one of the other two.
#[test]
fn a_suspicion_is_announced_at_once() -> io::Result<()> {
    let mut cluster = failed_over()?;
    let ids = [cluster.nodes[1].id()?, cluster.nodes[2].id()?];
    let mut announced = 0;
    for (node, other) in [(1, &ids[1]), (2, &ids[0])] {
        let is_announcement = |pair: &&[(Input, Vec<Effect>)]| {
            matches!(pair[0].0, Input::Timer(Timer::PongOverdue(_)))
                && matches!(pair[1].0, Input::HeartbeatDue { to, .. } if to.as_str() == other)
        };
        announced += steps(&mut cluster, node)?.windows(2).filter(is_announcement).count();
    }
    assert!(announced > 0, "no master has pinged the other directly after its suspicion");
    Ok(())
}

#[test]
fn an_election_starts_at_once() -> io::Result<()> {
    let steps = steps(&mut failed_over()?, 3)?;
    let delay = steps.iter().flat_map(|(_, effects)| effects).find_map(|effect| match effect {
        Effect::Arm { timer: Timer::ElectionDelay, delay } => Some(*delay),
        _ => None,
    });
    // A slow machine can make further masters FAIL, and each of them may add a rank of 500 ms.
    let longest = delay.map(|delay| (delay.millis(2000) % 500, delay.spread_millis()));
    assert_eq!(longest, Some((10, 10)), "{delay:?}");
    Ok(())
}

/// With a node timeout of an hour, no PING is due for a long time.
#[test]
fn a_refused_connection_starts_the_wait() -> io::Result<()> {
    let mut cluster = Cluster::start(2, &slotproof(), &["--cluster-node-timeout", "3600000"], false)?;
    cluster.meet()?;
    let dead = cluster.nodes[1].id()?;
    cluster.nodes[1].kill();
    cluster.wait("a PING to the dead node counts as pending", |c| {
        let view = c.nodes[0].ask("CLUSTER NODES")?.text().unwrap_or_default();
        let line = view.lines().find(|line| line.starts_with(&dead));
        Ok(line.and_then(|line| line.split(' ').nth(4)).is_some_and(|ping_sent| ping_sent != "0"))
    })
}
