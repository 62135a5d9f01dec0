//! The reshard of the demo by hand-over. The operator is killed during the first job, and a master
//! during the second one.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::{LOOK_PAUSE, Operator, VICTIM, replaced};
use crate::admin::client::{Access, Peer};
use crate::admin::manager::jobs::{Phase, Record};
use crate::admin::planner::Strategy;
use crate::lab::cluster::{Cluster, Node, PATIENCE, Process};
use crate::lab::takeover::kill_master_when;

/// Moves the slots. Returns the time without a master.
pub(super) fn reshard(
    cluster: &mut Cluster,
    operator: &Operator<'_>,
    told: &mut dyn FnMut(&str),
) -> io::Result<Duration> {
    let mut first = operator.start(Strategy::Atomic)?;
    let job = await_job(&cluster.nodes[0], &mut first, Phase::Starting)?;
    drop(first);
    told(&format!(
        "Killed that command when the first of its 3 hand-overs was {}, and ran it again.",
        job.phase.doing()
    ));

    let (mut second, mut phase) = (None, Phase::Starting);
    let cue = |cluster: &Cluster| {
        let process = second.insert(operator.start(Strategy::Atomic)?);
        phase = await_job(&cluster.nodes[VICTIM], process, Phase::CatchingUp)?.phase;
        Ok(())
    };
    let gap = kill_master_when(cluster, VICTIM, cue)?.took;
    told(&format!(
        "When the second hand-over was {}, killed the master that gives the slots away.",
        phase.doing()
    ));
    told(&replaced(gap));
    let status = second.as_mut().map(|process| process.wait()).transpose()?;
    // Status 3 reports the failed master. On a busy machine the command can end before the kill.
    if !status.is_some_and(|status| matches!(status.code(), Some(0 | 3))) {
        return Err(io::Error::other("the operator has failed"));
    }
    told(match operator.output().contains("a new job follows") {
        true => {
            "The servers rolled that hand-over back by themselves. The command repeated it, and ran the third one."
        }
        false => "The servers finished that hand-over by themselves, and the command ran the third one.",
    });
    Ok(gap)
}

/// Returns the first job of a source that is seen in this phase, or in a later one.
fn await_job(source: &Node, operator: &mut Process, phase: Phase) -> io::Result<Record> {
    let id: NodeId = source.id()?.parse().map_err(|_| io::Error::other("a node has no name"))?;
    let (mut peer, begun) = (Peer::open("127.0.0.1", source.port, &Access::default())?, Instant::now());
    while begun.elapsed() < PATIENCE {
        let has_ended = operator.try_wait()?.is_some();
        let jobs = peer.jobs_of(id, Atomic::HandOver)?.map_err(io::Error::other)?;
        if let Some(job) = jobs.into_iter().find(|job| (phase..=Phase::Done).contains(&job.phase)) {
            return Ok(job);
        }
        if has_ended {
            break;
        }
        std::thread::park_timeout(LOOK_PAUSE);
    }
    Err(io::Error::other(format!("the operator has started no job at {}", source.address())))
}
