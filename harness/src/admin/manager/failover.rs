//! The kinds of a manual failover, and why a failed master has not been replaced.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Manner, Step};

use super::candidate::{Candidate, Start};
use super::masterless::is_empty_target;
use super::{Absent, Console, Survey};
use crate::admin::Result;

/// How a replica replaces its master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// The master stops all writes until the replica has received them. No acknowledged write is
    /// lost.
    Agreed,
    /// The replica does not wait for the master. The other masters vote.
    Force,
    /// The replica waits for no other node, and needs no votes.
    Takeover,
}

impl Way {
    /// Returns the step with which this replica replaces its master.
    pub(crate) fn step(self, replica: NodeId) -> Step {
        let manner = match self {
            Self::Agreed => Manner::Agreed,
            Self::Force => Manner::Force,
            Self::Takeover => Manner::Takeover,
        };
        Step::Failover(replica, manner)
    }
}

/// Prints for each master that does not answer why no replica has replaced it.
pub(super) fn explain_missing_failovers(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    let dead = survey.missed().filter(|absent| absent.has_slots || is_empty_target(survey, &absent.id));
    let dead: Vec<_> = dead.map(|Absent { id, address, .. }| (*id, address.clone())).collect();
    for (master, address) in dead {
        let replicas: Vec<_> =
            survey.members.iter().filter(|m| m.master == Some(master)).map(|m| (m.id, m.address())).collect();
        if replicas.is_empty() {
            console.warn(format_args!("{address} has no replica that answers, so nothing replaces it."));
        }
        for (replica, at) in replicas {
            let why = obstacle(survey, &replica, Start::Failure)?
                .unwrap_or_else(|| "it has not been elected yet".into());
            console.warn(format_args!("{at} does not replace {address}: {why}."));
        }
    }
    Ok(())
}

/// Returns what prevents the election of a replica, if that can be seen from outside. After the failure
/// of a master it also says what is not known.
pub(crate) fn obstacle(survey: &mut Survey, replica: &NodeId, start: Start) -> Result<Option<String>> {
    let candidate = Candidate::ask(survey.peer(replica)?)?;
    let known = survey.member(replica).and_then(|replica| candidate.obstacle(survey, replica, start));
    Ok(known.or_else(|| candidate.doubt().filter(|_| start == Start::Failure)))
}
