//! `failover`: lets a replica replace its master. Also explains why a failed master has not been
//! replaced.

use std::io;
use std::time::Duration;

use super::masterless::is_empty_target;
use super::survey::{Absent, Survey};
use super::{Console, failed, within};
use crate::reshard::{Access, Peer};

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
/// not do so in time and no cause can be found, an agreed failover is tried once more.
///
/// # Errors
/// When the replica refuses, or does not become a master in time. The error names the cause if it
/// can be found.
pub fn failover(console: &mut dyn Console, entry: &str, way: Way, access: &Access) -> io::Result<()> {
    let mut survey = Survey::take(entry, access)?;
    let id = survey.members.first().map(|m| m.id).ok_or_else(|| failed("no node answers"))?;
    let attempts = if way == Way::Agreed { 2 } else { 1 };
    for attempt in 1..=attempts {
        if attempt > 1 {
            console.say(format_args!("[WARNING] {entry} did not become a master. Trying once more."));
        }
        survey.peer(&id)?.command(way.words())?;
        let peer = survey.peer(&id)?;
        let is_master = || Ok(field(peer, &["INFO", "replication"], "role")?.as_deref() == Some("master"));
        if within(LIMIT, is_master)? {
            console.say(format_args!("[OK] {entry} is a master now."));
            return Ok(());
        }
        if let Some(why) = obstacle(&mut survey, &id)? {
            return Err(failed(format!("{entry} did not become a master: {why}")));
        }
    }
    Err(failed(format!("{entry} did not become a master: its log and those of the masters say why")))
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
            let why = obstacle(survey, &replica)?.unwrap_or_else(|| "it has not been elected yet".into());
            console.say(format_args!("[WARNING] {at} does not replace {address}: {why}."));
        }
    }
    Ok(())
}

/// Returns what prevents the election of a replica, if that can be seen from outside.
fn obstacle(survey: &mut Survey, replica: &slotproof_model::NodeId) -> io::Result<Option<String>> {
    let master = survey.member(replica).and_then(|member| member.master);
    if master.is_some_and(|master| is_empty_target(survey, &master)) {
        return Ok(Some(format!(
            "no replica is elected in place of a master without slots. Start that master again. If it is gone for \
             good, slotproof cluster fix {} --fix-with-unreachable-masters saves the keys that have moved there",
            survey.entry
        )));
    }
    let voting = survey.masters().filter(|m| !m.slots.is_empty()).count();
    let gone = survey.absent.iter().filter(|a| a.is_master && a.has_slots).count();
    let needed = (voting + gone) / 2 + 1;
    if voting < needed {
        let all = voting + gone;
        return Ok(Some(format!("only {voting} of {all} masters answer, and {needed} have to vote for it")));
    }
    let peer = survey.peer(replica)?;
    let setting = |peer: &mut Peer, name: &str| -> io::Result<Option<String>> {
        let reply = peer.call(&["CONFIG", "GET", name])?;
        Ok(match reply {
            crate::resp::Value::Array(pair) => pair.get(1).and_then(crate::resp::Value::text),
            _ => None,
        })
    };
    if setting(peer, "cluster-replica-no-failover")?.as_deref() == Some("yes") {
        return Ok(Some("its directive cluster-replica-no-failover is yes".into()));
    }
    let number = |text: Option<String>| text.and_then(|t| t.parse::<u64>().ok());
    let silent = field(peer, &["INFO", "replication"], "master_link_down_since_seconds")?;
    let (factor, timeout) = (
        number(setting(peer, "cluster-replica-validity-factor")?).unwrap_or(10),
        number(setting(peer, "cluster-node-timeout")?).unwrap_or(15_000),
    );
    let period = number(setting(peer, "repl-ping-replica-period")?).unwrap_or(10);
    let most = period + timeout * (factor + 1) / 1000;
    if factor != 0 && silent.as_deref() == Some("-1") {
        return Ok(Some(
            "it has not got the data of this master since it started or joined its shard".into(),
        ));
    }
    if let Some(silent) = number(silent).filter(|silent| factor != 0 && *silent > most) {
        return Ok(Some(format!(
            "its data is too old: it lost its master {silent} s ago, and {most} s are allowed \
             (cluster-replica-validity-factor)"
        )));
    }
    Ok(None)
}

/// Returns a field of a reply that consists of `name:value` lines.
pub(super) fn field(peer: &mut Peer, words: &[&str], name: &str) -> io::Result<Option<String>> {
    let text = peer.text(words)?;
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    Ok(line.map(|value| value.trim().to_string()))
}
