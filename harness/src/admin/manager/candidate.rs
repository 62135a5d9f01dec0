//! Finds out from outside what would keep a replica from replacing its master.

use slotproof_model::{Flags, NodeId, Validity};

use super::masterless::is_empty_target;
use super::shell::quote;
use super::survey::{Member, Survey};
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::client::info::{Told, directive};
use crate::admin::observe::Reading;

/// How an election begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The master has failed, and the replica notices that.
    Failure,
    /// An operator sends CLUSTER FAILOVER. The age of the data and `cluster-replica-no-failover` do
    /// not count then.
    Command,
}

/// What a replica says about its data. Each text is a part of a sentence.
#[derive(Clone, Debug, Default)]
pub(crate) struct Candidate {
    /// The write of its master that it could not apply.
    pub(crate) unapplied: Option<String>,
    /// Why its data is too old for an election.
    outdated: Option<String>,
    /// The request that it has refused, so that one of the other fields is not known.
    pub(crate) unknown: Option<String>,
    /// Whether its rules are known to let it replace a master without slots.
    pub(crate) replaces_slotless: bool,
    /// In a linearizable shard, whether it is a member. Only that counts there, and no vote of masters.
    pub(crate) is_member: Option<bool>,
    /// Whether an agreed failover makes it one.
    joins_for_failover: bool,
    /// The voters of that shard, each with the number of its votes.
    voters: Vec<(NodeId, usize)>,
}

impl Candidate {
    /// Asks a replica.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn ask(peer: &mut Peer) -> Result<Self> {
        let reading = Reading::take_sections(peer, &[])?;
        let reading = if reading.is_slotproof() { Reading::take(peer)? } else { reading };
        Self::with(peer, &reading)
    }

    /// Like [`Self::ask`], with the replica's reading.
    pub(crate) fn with(peer: &mut Peer, reading: &Reading) -> Result<Self> {
        let mut it = Self {
            unapplied: reading
                .unapplied_write()
                .map(|text| format!("it could not apply a write of its master: {text}")),
            outdated: None,
            unknown: reading.info.as_ref().err().cloned(),
            replaces_slotless: reading.rules(peer)?.is_some_and(|rules| rules.slotless_masters_are_replaced),
            is_member: reading.is_linearizable().then(|| !reading.is_outside_view()),
            joins_for_failover: reading.joins_for_failover(),
            voters: reading.voters(),
        };
        if let Some(silent) = reading.unlinked_seconds() {
            match validity(peer)? {
                Ok(validity) => it.outdated = outdated(validity, silent),
                Err(why) => it.unknown = Some(why),
            }
        }
        Ok(it)
    }

    /// Returns what prevents the election of this replica, if anything is known to.
    pub(crate) fn obstacle(&self, survey: &Survey, replica: &Member, start: Start) -> Option<String> {
        if !self.replaces_slotless && replica.master.is_some_and(|master| is_empty_target(survey, &master)) {
            return Some(format!(
                "no replica is elected in place of a master without slots. Start that master again. If it \
                 has failed permanently, slotproof cluster fix {} --fix-with-unreachable-masters saves the \
                 keys that have moved there",
                quote(&survey.entry)
            ));
        }
        let of_failure = || match replica.flags.any(Flags::NOFAILOVER) {
            true => Some("its directive cluster-replica-no-failover is yes".to_string()),
            false => self.outdated.clone().filter(|_| self.is_member.is_none()),
        };
        let votes = || match self.is_member {
            Some(true) => too_few_voters(survey, replica, start, &self.voters),
            Some(false) if self.joins_for_failover && start == Start::Command => None,
            Some(false) => Some("it is no member of its shard, so it may lack acknowledged writes".into()),
            None => too_few_votes(survey, replica, start),
        };
        self.unapplied.clone().or_else(votes).or_else(|| of_failure().filter(|_| start == Start::Failure))
    }

    /// Says what is not known, if a request was refused.
    pub(super) fn doubt(&self) -> Option<String> {
        self.unknown
            .as_ref()
            .map(|why| format!("it is not known whether its data allows an election ({why})"))
    }
}

fn validity(peer: &mut Peer) -> Result<Told<Validity>> {
    let mut values = [0u64; 3];
    let names = ["cluster-replica-validity-factor", "cluster-node-timeout", "repl-ping-replica-period"];
    for (value, name) in values.iter_mut().zip(names) {
        let number = |text: String| text.parse().map_err(|_| format!("CONFIG GET {name}: no number"));
        match directive(peer, name)?.and_then(number) {
            Ok(number) => *value = number,
            Err(why) => return Ok(Err(why)),
        }
    }
    let [factor, node_timeout_ms, period] = values;
    Ok(Ok(Validity { factor, node_timeout_ms, ping_period_ms: period.saturating_mul(1000) }))
}

/// `silent` is [`Reading::unlinked_seconds`].
fn outdated(validity: Validity, silent: u64) -> Option<String> {
    validity.is_outdated(silent.saturating_mul(1000)).then(|| match silent {
        u64::MAX => "it has not got the data of this master since it started or joined its shard".into(),
        _ => format!(
            "its data is too old: it lost its master {silent} s ago, which is more than cluster-replica-validity-factor {} allows",
            validity.factor
        ),
    })
}

/// A master votes if it has slots, and knows the candidate as a replica of the candidate's master.
pub(crate) fn too_few_votes(survey: &Survey, replica: &Member, start: Start) -> Option<String> {
    let with_slots: Vec<&Member> = survey.masters().filter(|m| !m.slots.is_empty()).collect();
    let all = with_slots.len() + survey.absent.iter().filter(|a| a.is_master && a.has_slots).count();
    let needed = all / 2 + 1;
    let is_left = |m: &&&Member| start == Start::Command || Some(m.id) != replica.master;
    let left: Vec<&&Member> = with_slots.iter().filter(is_left).collect();
    let knows = |m: &&&&Member| m.seen(&replica.id).is_some_and(|seen| seen.master == replica.master);
    let voters = left.iter().filter(knows).count();
    let how = match () {
        () if voters >= needed => return None,
        () if left.len() >= needed => {
            format!("{voters} of {all} masters answer and know it as a replica of this master")
        }
        () if left.len() < with_slots.len() => format!("{} of {all} masters would be left", left.len()),
        () => format!("{} of {all} masters answer", left.len()),
    };
    Some(format!("only {how}, and {needed} have to vote for it"))
}

/// All nodes of a linearizable cluster vote. With exactly half of them, the masters decide.
fn too_few_voters(
    survey: &Survey,
    replica: &Member,
    start: Start,
    voters: &[(NodeId, usize)],
) -> Option<String> {
    let stays =
        |id: &NodeId| survey.member(id).is_some() && (start == Start::Command || Some(*id) != replica.master);
    let left: usize = voters.iter().filter(|(id, _)| stays(id)).map(|(_, votes)| votes).sum();
    let all: usize = voters.iter().map(|(_, votes)| votes).sum();
    (2 * left < all || 2 * left == all && too_few_votes(survey, replica, start).is_some())
        .then(|| format!("only {left} of {all} votes would be left"))
}
