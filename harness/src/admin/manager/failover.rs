//! `failover`: lets a replica replace its master. Also explains why a failed master has not been
//! replaced.

use std::io;
use std::time::Duration;

use slotproof_model::NodeId;

use super::candidate::{self, Candidate, Start};
use super::info::Info;
use super::masterless::is_empty_target;
use super::survey::{Absent, Survey};
use super::{Console, failed, last_election, within};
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
/// not do so in time and no cause can be found, an agreed failover is tried once more. That way also
/// waits first, if the replica may still have the votes of its last election.
///
/// # Errors
/// When the replica refuses, does not become a master in time, or does so at an old epoch. The error
/// names the cause if it can be found.
pub fn failover(console: &mut dyn Console, entry: &str, way: Way, access: &Access) -> io::Result<()> {
    let mut survey = Survey::take(entry, access)?;
    let id = survey.members.first().map(|m| m.id).ok_or_else(|| failed("no node answers"))?;
    // Without this answer, neither the data of the replica nor the result could be checked.
    field(survey.peer(&id)?, &["INFO", "replication"], "role")?;
    if way == Way::Agreed
        && let Some(left) = until_new_election(survey.peer(&id)?)?
    {
        console.say(format_args!(
            "{entry} may still have the votes of its last election, and could lose writes. Waiting {} s.",
            left.as_secs()
        ));
        if within(left, || Ok(console.stopped()))? {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "stopped: the failover has not begun"));
        }
        survey = Survey::take(entry, access)?;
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
    }
    let why = match until_new_election(survey.peer(&id)?)? {
        Some(left) => format!("its last election may prevent a new one for {} s more", left.as_secs()),
        None => "its log and those of the masters say why".into(),
    };
    Err(failed(format!("{entry} did not become a master: {why}")))
}

/// Returns how long a replica may still remember its last election, if it does.
fn until_new_election(peer: &mut Peer) -> io::Result<Option<Duration>> {
    let mut ask = |words: &[&str]| Info::ask(peer, words).map(Result::unwrap_or_default);
    let fields = [ask(&["CLUSTER", "INFO"])?, ask(&["INFO"])?];
    let rules = candidate::rules(peer, &fields[1])?.unwrap_or_default();
    Ok(last_election::time_left(peer, &rules, &fields)?.filter(|left| !left.is_zero()))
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
