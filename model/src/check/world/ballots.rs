//! Votes and elections as the properties S2 and S3 need them. Nodes may forget their votes; the
//! world does not.

use crate::check::properties::voters_among;
use crate::check::world::World;
use crate::check::world::shell::{OF_ELECTIONS, Taken, position_of};
use crate::check::world::state::Rest;
use crate::effect::{Effect, To};
use crate::input::Input;
use crate::message::Body;
use crate::types::id::Epoch;
use crate::vocabulary::command::{Command, Failover};

/// The votes and elections of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ballots {
    /// The last epoch in which the node has voted.
    pub(crate) voted: u8,
    /// The nodes that have voted for it since it last asked for votes, as bits.
    pub(crate) backers: u8,
    /// The epoch of the last election that it has won.
    pub(crate) won: u8,
}

/// What a step did in an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ballot {
    /// The node has asked for votes.
    Asked,
    /// It has voted for the node at this position, in this epoch.
    Voted(u8, u8),
    /// It has won the election of this epoch.
    Won(u8),
}

/// Finds out from a node's step what the node did in an election.
pub(crate) fn ballot(taken: &Taken) -> Option<Ballot> {
    let short = |epoch: Epoch| u8::try_from(epoch.0).unwrap_or(u8::MAX);
    let takeover = Command::Failover(Failover::Takeover);
    if matches!(&taken.input, Some(Input::Command { command, .. }) if *command == takeover) {
        return None;
    }
    let is_victory = |effect: &Effect| matches!(effect, Effect::Log(crate::note::Note::ElectionWon(_)));
    let wins = taken.before.myself().is_replica()
        && (taken.after.myself().is_voting() || taken.effects.0.iter().any(is_victory))
        && taken.effects.0.contains(&Effect::Replicate(None));
    if wins {
        return Some(Ballot::Won(short(taken.after.myself().config_epoch)));
    }
    taken.effects.0.iter().find_map(|effect| {
        let Effect::Send { to: To::Outbound(to), message } = effect else { return None };
        match message.body {
            // A repeated request asks the masters that have not voted yet. It begins no new
            // election.
            Body::AuthRequest if taken.before.election().epoch == taken.after.election().epoch => None,
            Body::AuthRequest => Some(Ballot::Asked),
            Body::AuthAck => Some(Ballot::Voted(position_of(to)?, short(message.header.current_epoch))),
            _ => None,
        }
    })
}

impl World {
    /// Records what a node did in an election. Returns the violated properties, as bits.
    pub(crate) fn count_ballot(&self, before: &Rest, next: &mut Rest, node: usize, ballot: Ballot) -> u8 {
        let [(_, s2), (_, s3)] = OF_ELECTIONS;
        match ballot {
            Ballot::Asked => next.ballots[node].backers = 0,
            Ballot::Voted(candidate, epoch) => {
                self.tried.property_tested("S2");
                let there = usize::from(candidate);
                let election = self.contents.facts(next.nodes[there].state).state.election();
                // A node may send its vote for a replica again. The replica may have begun another
                // election since then, in which this vote does not count. Votes for two replicas are
                // found all the same: the voter does not know that election yet, so there is also a
                // run in which it begins after the vote.
                let is_known = next.ballots[there].backers >> node & 1 == 1;
                let is_late = !self.contents.configs[there].rules.old_votes_count
                    && election.epoch.0 > u64::from(epoch);
                let last = next.ballots[node].voted;
                let again = last > epoch || last == epoch && !is_known && !is_late;
                next.ballots[node].voted = epoch;
                if election.epoch.0 == u64::from(epoch) {
                    next.ballots[there].backers |= 1 << node;
                }
                return if again { s2 } else { 0 };
            }
            Ballot::Won(epoch) => {
                self.tried.property_tested("S3");
                // The voters are counted now, because slots may have moved since the start. The
                // state before the step is used, in which the winner had no slots.
                let cells = before.nodes[..self.shape.nodes].iter();
                let masters = voters_among(cells.map(|cell| &*self.contents.facts(cell.state).state)).len();
                let backers = next.ballots[node].backers.count_ones() as usize;
                let again = next.ballots.iter().any(|b| b.won == epoch);
                next.ballots[node].won = epoch;
                return if again || backers < masters / 2 + 1 { s3 } else { 0 };
            }
        }
        0
    }
}
