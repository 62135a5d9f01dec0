//! The kinds of a manual failover, and what prevents the election of a replica.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Manner, Step};

use super::Survey;
use super::candidate::{Candidate, Start};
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

/// Returns what prevents the election of a replica, if that can be seen from outside. After the failure
/// of a master it also says what is not known.
pub(crate) fn obstacle(survey: &mut Survey, replica: &NodeId, start: Start) -> Result<Option<String>> {
    let candidate = Candidate::ask(survey.peer(replica)?)?;
    let known = survey.member(replica).and_then(|replica| candidate.obstacle(survey, replica, start));
    Ok(known.or_else(|| candidate.doubt().filter(|_| start == Start::Failure)))
}
