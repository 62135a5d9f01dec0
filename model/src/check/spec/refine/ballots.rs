//! The map from a real node to the view `ballots` of `job.spec`.

use super::explain::Question;
use super::{Seen, majority_for};
use crate::check::spec::finite::{Bits, Finite};
use crate::check::spec::part::BALLOTS;
use crate::migration::{Call, Handover, Lead, MAX_VOTERS, Outcome};

/// What a call or a record says about ballots. A number is the position of a voter.
#[derive(Clone, Copy, PartialEq)]
enum Fact {
    Proposal(u64, Outcome),
    Voted(usize, u64),
    /// The voter skips the ballots after the first one, if there is one, and before the second.
    Skips(usize, Option<u64>, u64),
    Chosen(Outcome),
}

impl Seen<'_> {
    /// Returns the outcome for which the node has counted a majority in this step, and the actions.
    pub(super) fn check_ballots(&self) -> Result<(Option<Outcome>, u64), String> {
        let (mut known, mut asserted) = (Vec::new(), Vec::new());
        self.before.record.iter().chain(&self.before.saved).for_each(|it| self.votes_in(it, &mut known));
        self.received().into_iter().for_each(|(from, call)| said_by(from, call, &mut known));
        self.after.record.into_iter().for_each(|record| self.votes_in(record, &mut asserted));
        self.sent().for_each(|(_, call)| said_by(self.me, call, &mut asserted));
        asserted.extend(self.offer(self.terms.job).map(|epoch| Fact::Proposal(0, Outcome::Moved(epoch))));
        asserted.retain(|fact| !known.contains(fact));
        let is_leader = self.before.record.is_some_and(|record| record.lead.is_some());
        if let Some(outcome) = self.after.record.and_then(Handover::outcome).filter(|_| is_leader)
            && let Ok(actions) =
                self.explain_votes(&known, &[&asserted[..], &[Fact::Chosen(outcome)]].concat(), false)
        {
            return Ok((Some(outcome), actions));
        }
        // `shards` checks when a record may go.
        let keeps_votes =
            self.after.saved.is_none() || done_below(self.before.saved) == done_below(self.after.saved);
        if asserted.is_empty() && keeps_votes {
            Ok((None, 0))
        } else {
            Ok((None, self.explain_votes(&known, &asserted, true)?))
        }
    }

    fn votes_in(&self, record: &Handover, facts: &mut Vec<Fact>) {
        promise(self.me, record.accepted, record.promised, facts);
        facts.extend(record.accepted.map(|(ballot, _)| Fact::Voted(self.me, ballot)));
        for voter in record.heard.iter().filter_map(|id| self.position(id)) {
            match record.lead {
                Some(Lead::Preparing(latest)) => promise(voter, latest, record.promised, facts),
                Some(Lead::Proposing) => facts.push(Fact::Voted(voter, record.promised)),
                None => {}
            }
        }
    }

    /// The sorts have the ballots and outcomes that the step names. Each ballot has its successor too, which
    /// stands for all up to the next one.
    fn explain_votes(&self, known: &[Fact], asserted: &[Fact], says_why: bool) -> Result<u64, String> {
        let (mut named, mut outcomes) = (vec![0], vec![Outcome::Stayed]);
        for fact in known.iter().chain(asserted) {
            if let Fact::Proposal(ballot, _) | Fact::Voted(_, ballot) | Fact::Skips(_, _, ballot) = fact {
                named.push(*ballot);
            }
            if let Fact::Proposal(_, outcome) | Fact::Chosen(outcome) = fact
                && !outcomes.contains(outcome)
            {
                outcomes.push(*outcome);
            }
        }
        let mut ballots: Vec<u64> = named.iter().flat_map(|it| [*it, it.saturating_add(1)]).collect();
        ballots.sort_unstable();
        ballots.dedup();
        let finite =
            Finite::new(&BALLOTS.spec, &[self.terms.voters().count(), ballots.len(), outcomes.len()], &[]);
        let picture = |saved: Option<&Handover>, facts: &[Fact]| -> Bits {
            let mut bits = finite.nothing();
            let mut set = |name, arguments: &[usize]| bits.set(finite.bit(name, arguments), true);
            let ballot = |number: u64| ballots.partition_point(|it| *it < number);
            let outcome = |it: Outcome| outcomes.iter().take_while(|other| **other != it).count();
            named.iter().filter(|it| self.leads(**it)).for_each(|it| set("leads", &[self.me, ballot(*it)]));
            (0..done_below(saved).map_or(ballots.len(), ballot)).for_each(|it| set("done", &[self.me, it]));
            for fact in facts {
                match *fact {
                    Fact::Proposal(number, it) => set("proposal", &[ballot(number), outcome(it)]),
                    Fact::Voted(voter, number) => set("voted", &[voter, ballot(number)]),
                    Fact::Skips(voter, last, next) => (last.map_or(0, |it| ballot(it) + 1)..ballot(next))
                        .for_each(|it| set("skips", &[voter, it])),
                    Fact::Chosen(it) => set("chosen", &[outcome(it)]),
                }
            }
            bits
        };
        let (before, after) = (picture(self.before.saved, known), picture(self.after.saved, asserted));
        let counted = asserted.iter().filter_map(|fact| match fact {
            Fact::Chosen(outcome) => Some(majority_for(*outcome)),
            _ => None,
        });
        let must = self.offer(self.terms.job).map(|_| "offer").into_iter().chain(counted).collect();
        let question = Question { me: self.me, before, after, may: Vec::new(), must };
        let element = |sort, at: usize| match sort {
            0 => self.node_name(at),
            1 => ballots[at].to_string(),
            _ => outcomes[at].to_string(),
        };
        let complaint = || if says_why { question.complaint(&finite, &element) } else { String::new() };
        question.answer(&finite).explained.map(|(_, actions)| actions).ok_or_else(complaint)
    }

    fn leads(&self, ballot: u64) -> bool {
        self.me == if ballot == 0 { self.target() } else { (ballot % MAX_VOTERS as u64) as usize }
    }
}

/// Returns the first ballot in which a node with this record may still cast a new vote, if there is one.
fn done_below(saved: Option<&Handover>) -> Option<u64> {
    let Some(record) = saved else { return Some(0) };
    let after_vote = record.accepted.map_or(Some(0), |(ballot, _)| ballot.checked_add(1))?;
    record.outcome.is_none().then_some(record.promised.max(after_vote))
}

fn said_by(voter: usize, call: &Call, facts: &mut Vec<Fact>) {
    match *call {
        Call::Promise { ballot, accepted, .. } => promise(voter, accepted, ballot, facts),
        Call::Accept { ballot, outcome, .. } => facts.push(Fact::Proposal(ballot, outcome)),
        Call::Accepted { ballot, .. } => facts.push(Fact::Voted(voter, ballot)),
        _ => {}
    }
}

fn promise(voter: usize, last: Option<(u64, Outcome)>, ballot: u64, facts: &mut Vec<Fact>) {
    facts.extend(last.map(|(ballot, outcome)| Fact::Proposal(ballot, outcome)));
    facts.push(Fact::Skips(voter, last.map(|(ballot, _)| ballot), ballot));
}
