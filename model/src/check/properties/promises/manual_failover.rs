//! S36: in a manual failover the master stops its writes, and the replica waits until it has them all.

use super::observed::master;
use super::{Kept, Observed, need};
use crate::input::{Input, Timer};
use crate::message::Body;
use crate::state::{ManualFailover, Stage};
use crate::vocabulary::command::{Command, Failover};

fn asks_master(s: &Observed<'_>) -> bool {
    master(s.old).is_some_and(|p| s.sends(p.id, &|it| it.body == Body::ManualFailoverStart))
}

pub(super) fn command(s: &Observed<'_>) -> Kept {
    let Some(&Command::Failover(how)) = s.command() else { return Ok(()) };
    let is_possible = master(s.old).is_some_and(|p| match how {
        Failover::Agreed { connected } => connected && !p.is_fail(),
        Failover::Force | Failover::Takeover => true,
    });
    need(s.accepted().is_some() == is_possible, "does not accept exactly the failovers that are possible")?;
    if !is_possible || s.is_promoted() {
        return Ok(());
    }
    let has_begun = match how {
        Failover::Agreed { .. } => s.new.manual == ManualFailover::Asked && asks_master(s),
        Failover::Force => s.new.manual == ManualFailover::Ready,
        Failover::Takeover => false,
    };
    need(has_begun, "accepts a failover, and does not begin it")?;
    let (old, new) = (&s.old.election, &s.new.election);
    let is_open = old.stage == Stage::Asking
        && old.epoch == s.old.current_epoch()
        && s.old.peers().iter().all(|p| !p.is_master() || p.config_epoch < old.epoch);
    let goes_on = old.stage != Stage::None && (old.stage, old.epoch) == (new.stage, new.epoch);
    need(
        s.rules().old_votes_count || goes_on == is_open,
        "does not keep exactly an election that it can still win",
    )
}

pub(super) fn at_master(s: &Observed<'_>) -> Kept {
    let request = s.heard().filter(|(it, by)| {
        *it.body == Body::ManualFailoverStart && by.master == Some(s.me()) && s.old.myself().is_master()
    });
    if let Some((_, replica)) = request {
        let has_stopped =
            s.new.manual == ManualFailover::Stopped(replica.id) && s.sent().any(|(_, it)| it.header.paused);
        return need(has_stopped, "does not stop its writes for its replica, and say so");
    }
    if s.fires(Timer::ManualFailoverEnds) {
        return need(s.new.manual == ManualFailover::None, "goes on with a manual failover that has expired");
    }
    let may_end = s.accepted().is_some() || s.new.myself().is_replica();
    match (s.old.manual, s.new.manual) {
        (old, new @ ManualFailover::Stopped(_)) => {
            need(old == new, "stops its writes for a node that is not its replica")
        }
        (ManualFailover::Stopped(id), _) => {
            need(may_end || s.new.peer(&id).is_none(), "resumes its writes during a failover")
        }
        _ => Ok(()),
    }
}

pub(super) fn at_replica(s: &Observed<'_>) -> Kept {
    let ends = s.fires(Timer::ManualFailoverEnds) || s.is_promoted() || s.follows().is_some();
    let Some(master) = master(s.old).filter(|_| s.accepted().is_none() && !ends) else { return Ok(()) };
    let is_due =
        matches!(s.input, Input::HeartbeatDue { to, .. } if *to == master.id) && !master.no_address();
    let repeats = is_due && s.old.manual == ManualFailover::Asked && s.rules().pause_requests_repeat();
    need(asks_master(s) == repeats || s.is_from_second_node(), "does not repeat MFSTART as its rules say")?;
    let told =
        s.heard().filter(|(it, by)| it.header.paused && by.id == master.id).map(|(it, _)| it.header.offset);
    let needed = match (s.old.manual, told) {
        (ManualFailover::CatchingUp(offset), _) | (ManualFailover::Asked, Some(offset)) => offset,
        (stage, _) => {
            return need(s.new.manual == stage, "takes a step of a manual failover without a cause");
        }
    };
    let (offset, checks_shard) = (s.new.myself().offset, s.rules().new_shard_needs_data);
    if s.new.manual == ManualFailover::Ready {
        return need(
            offset >= needed && !(checks_shard && s.new.outdated),
            "is ready before it has its master's writes",
        );
    }
    need(
        s.new.manual == ManualFailover::CatchingUp(needed),
        "forgets the offset at which its master has stopped",
    )?;
    need(offset != needed || s.new.outdated, "has all writes of its master, and is not ready")
}
