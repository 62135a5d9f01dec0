//! `failover`: lets a replica replace its master. Also explains why a failed master has not been
//! replaced.

use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use super::candidate::{Candidate, Start};
use super::info::Info;
use super::masterless::is_empty_target;
use super::survey::{Absent, Survey};
use super::{Console, failed, old_votes, within};
use crate::admin::reshard::{Access, Peer};
use crate::admin::resp::info_field;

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
    fn words(self) -> &'static [&'static str] {
        match self {
            Self::Agreed => &["CLUSTER", "FAILOVER"],
            Self::Force => &["CLUSTER", "FAILOVER", "FORCE"],
            Self::Takeover => &["CLUSTER", "FAILOVER", "TAKEOVER"],
        }
    }
}

/// How long to wait for the replica. A node ends an unsuccessful manual failover after five
/// seconds.
const LIMIT: Duration = Duration::from_secs(7);

/// Lets the replica at `entry` (`host:port`) replace its master, and waits until it has. If it does
/// not do so in time and no cause can be found, an agreed failover is tried once more. A Redis replica
/// that has ever asked for votes is tried only once, after a wait of four node timeouts.
///
/// # Errors
/// When the replica refuses, does not become a master in time, or does so at an old epoch. The error
/// names the cause if it can be found.
pub fn failover(console: &mut dyn Console, entry: &str, way: Way, access: &Access) -> io::Result<()> {
    let mut survey = Survey::take(entry, access)?;
    let id = survey.members.first().map(|m| m.id).ok_or_else(|| failed("no node answers"))?;
    // Without this answer, neither the data of the replica nor the result could be checked.
    field(survey.peer(&id)?, &["INFO", "replication"], "role")?;
    if let Some(master) = survey.members.first().and_then(|m| m.master)
        && way != Way::Takeover
        && old_votes::are_possible(survey.peer(&id)?)?
    {
        if way == Way::Force {
            console.say(format_args!(
                "[WARNING] If {entry} has asked for votes in the last two node timeouts, they may promote it only \
                 for a moment. The writes that it confirms then are lost."
            ));
        } else if survey.member(&master).is_none() && survey.is_suspected(&master) {
            return Err(failed(format!(
                "the master of {entry} seems to be down. --force does not wait for it"
            )));
        } else {
            old_votes::outwait(console, survey.peer(&id)?)?;
            survey = Survey::take(entry, access)?;
        }
    }
    // The master would stop its writes for a replica that cannot catch up with it.
    if way == Way::Agreed
        && let Some(why) = Candidate::ask(survey.peer(&id)?)?.unapplied
    {
        return Err(failed(format!("{entry} cannot replace its master: {why}")));
    }
    // A failover during a job can lose keys (H01, H02), and its pause can crash a Valkey target.
    if let Some(master) = survey.members.first().and_then(|m| m.master).filter(|_| way == Way::Agreed) {
        super::jobs::none_at(console, &mut survey, master)?;
    }
    // A takeover has no election, and may keep its epoch.
    let replaced = config_epoch(survey.peer(&id)?)?.filter(|_| way != Way::Takeover);
    let attempts = if way == Way::Agreed { 2 } else { 1 };
    for attempt in 1..=attempts {
        if attempt > 1 {
            console.say(format_args!("[WARNING] {entry} did not become a master. Trying once more."));
        }
        survey.peer(&id)?.command(way.words())?;
        let peer = survey.peer(&id)?;
        let is_master = || Ok(field(peer, &["INFO", "replication"], "role")?.as_deref() == Some("master"));
        if within(LIMIT, is_master)? {
            if replaced.zip(config_epoch(survey.peer(&id)?)?).is_some_and(|(replaced, own)| own <= replaced) {
                return Err(failed(format!(
                    "{entry} was promoted by the votes of its last election, at an old epoch. It will lose the slots \
                     again, with the writes that it confirms until then"
                )));
            }
            console.say(format_args!("[OK] {entry} is a master now."));
            return Ok(());
        }
        if let Some(why) = obstacle(&mut survey, &id, Start::Command)? {
            return Err(failed(format!("{entry} did not become a master: {why}")));
        }
        // Such a replica does not ask again so soon.
        if old_votes::are_possible(survey.peer(&id)?)? {
            break;
        }
    }
    Err(failed(format!("{entry} did not become a master: its log and those of the masters say why")))
}

/// Returns the config epoch of a master, or that of a replica's master, unless the node refuses.
fn config_epoch(peer: &mut Peer) -> io::Result<Option<u64>> {
    Ok(Info::ask(peer, &["CLUSTER", "INFO"])?.ok().and_then(|info| info.number("cluster_my_epoch")))
}

/// Prints for each master that does not answer why no replica has replaced it.
pub(super) fn explain_missing_failovers(console: &mut dyn Console, survey: &mut Survey) -> io::Result<()> {
    let dead = survey.missed().filter(|absent| absent.has_slots || is_empty_target(survey, &absent.id));
    let dead: Vec<_> = dead.map(|Absent { id, address, .. }| (*id, address.clone())).collect();
    for (master, address) in dead {
        let replicas: Vec<_> =
            survey.members.iter().filter(|m| m.master == Some(master)).map(|m| (m.id, m.address())).collect();
        if replicas.is_empty() {
            console.say(format_args!(
                "[WARNING] {address} has no replica that answers, so nothing replaces it."
            ));
        }
        for (replica, at) in replicas {
            let why = obstacle(survey, &replica, Start::Failure)?
                .unwrap_or_else(|| "it has not been elected yet".into());
            console.say(format_args!("[WARNING] {at} does not replace {address}: {why}."));
        }
    }
    Ok(())
}

/// Returns what prevents the election of a replica, if that can be seen from outside. After the failure
/// of a master it also says what is not known.
fn obstacle(survey: &mut Survey, replica: &NodeId, start: Start) -> io::Result<Option<String>> {
    let candidate = Candidate::ask(survey.peer(replica)?)?;
    let known = survey.member(replica).and_then(|replica| candidate.obstacle(survey, replica, start));
    Ok(known.or_else(|| candidate.doubt().filter(|_| start == Start::Failure)))
}

/// Returns a field of a reply that consists of `name:value` lines.
fn field(peer: &mut Peer, words: &[&str], name: &str) -> io::Result<Option<String>> {
    Ok(info_field(&peer.text(words)?, name).map(String::from))
}
