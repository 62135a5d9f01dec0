//! Measures at a real cluster on loopback what a simulation of its size predicts: the traffic of a quiet
//! bus, and the times from `kill -9` of a master to FAIL and to the first write at its replica.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::check::simulate::Size;

use crate::admin::manager::Survey;
use crate::lab::cluster::{Cluster, Node, Program, wait_for};
use crate::lab::takeover::probe;

/// The time between two looks at the replica of a killed master.
const POLL: Duration = Duration::from_millis(5);

/// The samples of one figure, under the name that the figure has in a simulation.
pub type Samples = (&'static str, Vec<f64>);

/// Returns the node timeout of the first node of a survey in milliseconds, if the node tells it.
///
/// # Errors
/// When the node does not answer.
pub fn node_timeout_ms(survey: &mut Survey) -> io::Result<Option<u64>> {
    let Some(member) = survey.members.first_mut() else { return Ok(None) };
    Ok(member.peer.directive("cluster-node-timeout")?.and_then(|text| text.parse().ok()))
}

/// Starts a cluster with one replica for each master, and kills masters one after the other. Each starts
/// again before the next is killed. `options` are further directives of all nodes.
///
/// # Errors
/// When a node does not start, or the cluster does not come to rest within a minute.
pub fn measure(
    (program, options): (&Program, &[&str]),
    size: &Size,
    node_timeout: Duration,
    kills: usize,
    mut progress: impl FnMut(&str),
) -> io::Result<Vec<Samples>> {
    let timeout = node_timeout.as_millis().to_string();
    let fixed = ["--cluster-node-timeout", &timeout, "--save", "", "--repl-diskless-sync-delay", "0"];
    progress("starting the real cluster");
    let mut cluster = Cluster::start(size.nodes, program, &[&fixed, options].concat(), false)?;
    cluster.form(size.masters())?;
    let mut pairs: Vec<(usize, usize)> =
        (0..size.nodes).filter_map(|it| Some((size.master_of(it)?, it))).collect();
    for &(master, replica) in &pairs {
        cluster.nodes[replica].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[master].id()?))?;
    }
    wait_for_replicas(&cluster, &pairs)?;
    progress("counting the messages of the real cluster");
    std::thread::sleep(node_timeout / 2);
    let messages = message_rates(&cluster, 2 * node_timeout)?;
    let (mut failed, mut written) = (Vec::new(), Vec::new());
    for kill in 0..kills {
        progress(&format!("killing real master {} of {kills}", kill + 1));
        let shard = kill % pairs.len();
        let (master, replica) = pairs[shard];
        let (fail, write) = time_failover(&mut cluster, master, replica, node_timeout)?;
        failed.push(fail.as_secs_f64() * 1e3);
        written.push(write.as_secs_f64() * 1e3);
        pairs[shard] = (replica, master);
        if kill + 1 < kills {
            cluster.nodes[master].restart()?;
            wait_for_replicas(&cluster, &pairs)?;
        }
    }
    Ok(vec![("messages", messages), ("time_to_fail", failed), ("first_write", written)])
}

/// Waits until each replica has the data of its master, and all nodes know the roles and suspect no node.
fn wait_for_replicas(cluster: &Cluster, pairs: &[(usize, usize)]) -> io::Result<()> {
    for &(_, replica) in pairs {
        wait_for("a replica has the data of its master", || {
            let info = cluster.nodes[replica].ask("INFO replication")?.text().unwrap_or_default();
            Ok(info.contains("master_link_status:up"))
        })?;
    }
    cluster.nodes.iter().try_for_each(|node| {
        wait_for("a node knows all replicas, and suspects no node", || {
            let view = node.view()?;
            let replicas = view.iter().filter(|seen| seen.flags.contains("slave")).count();
            let is_calm = view.iter().all(|seen| !seen.flags.contains("fail"));
            Ok(is_calm && replicas == pairs.len() && node.info("cluster_state")? == "ok")
        })
    })
}

/// Returns how many messages each node sends in a second.
fn message_rates(cluster: &Cluster, window: Duration) -> io::Result<Vec<f64>> {
    let sent = |node: &Node| -> io::Result<(Instant, f64)> {
        let count = node.info("cluster_stats_messages_sent")?.parse().map_err(io::Error::other)?;
        Ok((Instant::now(), count))
    };
    let before: Vec<_> = cluster.nodes.iter().map(sent).collect::<io::Result<_>>()?;
    std::thread::sleep(window);
    let rate = |(node, (then, old)): (&Node, (Instant, f64))| {
        sent(node).map(|(now, new)| (new - old) / (now - then).as_secs_f64())
    };
    cluster.nodes.iter().zip(before).map(rate).collect()
}

/// Kills a master. Returns how long it takes until its replica shows it as FAIL, and accepts a write.
fn time_failover(
    cluster: &mut Cluster,
    master: usize,
    replica: usize,
    node_timeout: Duration,
) -> io::Result<(Duration, Duration)> {
    let (key, id) = (probe(&cluster.nodes[master])?, cluster.nodes[master].id()?);
    let mut connection = cluster.nodes[replica].connect()?;
    cluster.nodes[master].kill();
    let (killed, mut failed) = (Instant::now(), None);
    while killed.elapsed() < 10 * node_timeout + Duration::from_secs(10) {
        // No node fails within half a node timeout, so the looks begin then.
        std::thread::sleep((node_timeout / 2).saturating_sub(killed.elapsed()).max(POLL));
        match failed {
            None => {
                let view = connection.ask(&["CLUSTER", "NODES"])?.text().unwrap_or_default();
                let flags =
                    view.lines().find(|line| line.starts_with(&id)).and_then(|it| it.split(' ').nth(2));
                failed = flags
                    .is_some_and(|it| it.split(',').any(|flag| flag == "fail"))
                    .then(|| killed.elapsed());
            }
            Some(failed) if connection.call(&["SET", &key, "x"])?.ok().is_ok() => {
                return Ok((failed, killed.elapsed()));
            }
            Some(_) => {}
        }
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, "no real replica has replaced its killed master"))
}
