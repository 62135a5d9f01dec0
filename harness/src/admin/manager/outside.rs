//! Slotproof nodes that run and stay out of their cluster, for example because peers know that their
//! files are old. Such a node answers LOADING to most commands, and gives its reason in INFO.

use std::collections::BTreeMap;

use slotproof_model::NodeId;
use slotproof_model::recipe::{Exclusion, Readmission};

use super::shell::quote;
use super::survey::{Member, Survey};
use super::{Absent, Console, JOINING, Permit, not_explored, within};
use crate::admin::client::{Access, Peer};
use crate::admin::observe::Reading;
use crate::admin::{Error, Outsider, Result, failed};

/// The directive that makes a node ask its peers before it joins.
const ASKS_PEERS: &str = "cluster-start-asks-peers";

impl Outsider {
    /// Asks a node that has refused CLUSTER NODES whether it stays out, and returns the error if it does.
    pub(super) fn ask(peer: &mut Peer) -> Option<Error> {
        let info = Reading::of_info(peer).ok()?;
        let cause = match info.field("cluster_stays_out")? {
            "old-backup" => Exclusion::OldBackup,
            "missing-journal" => Exclusion::MissingJournal,
            "old-config" => Exclusion::OldConfig,
            _ => Exclusion::Other,
        };
        let reason = info.sentence("cluster_stays_out_reason").unwrap_or_default();
        let id = peer.text(&["CLUSTER", "MYID"]).ok().and_then(|name| name.parse().ok());
        let text = format!("{} runs and stays out of the cluster. It says: \"{reason}\"", peer.address());
        Some(Error::StaysOut(
            text,
            Box::new(Self { id, host: peer.host.clone(), port: peer.port, cause, reason }),
        ))
    }

    fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    fn set_asks_peers(&self, access: &Access, value: &str) -> Result<()> {
        Peer::open(&self.host, self.port, access)?.command(&["CONFIG", "SET", ASKS_PEERS, value])
    }
}

/// Returns the nodes that stay out, and the survey unless the node at `entry` is one of them.
fn find(entry: &str, access: &Access) -> Result<(Option<Survey>, Vec<Outsider>)> {
    match Survey::take(entry, access) {
        Ok(survey) => {
            let named =
                |it: &Absent| Some((it.id, Outsider { id: Some(it.id), ..it.why.outsider()?.clone() }));
            let outsiders = BTreeMap::from_iter(survey.absent.iter().filter_map(named));
            Ok((Some(survey), outsiders.into_values().collect()))
        }
        Err(e) => e.outsider().map(|it| (None, vec![it.clone()])).ok_or(e),
    }
}

/// Lets in the nodes that stay out because of old files, after one question. A node that joins is a
/// witness for others, so these may only then object to their own files. Returns whether any was let in.
/// `losses` gets a sentence for each one that serves slots without their keys.
///
/// # Errors
/// When this is not accepted, a replica may have newer data, or a node does not join.
pub(crate) fn let_in(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    permit: Permit,
    losses: &mut Vec<String>,
) -> Result<bool> {
    let mut admitted: BTreeMap<String, Outsider> = BTreeMap::new();
    let mut waiting = Vec::new();
    let joined = within(JOINING, || {
        let (survey, outsiders) = find(entry, access)?;
        let is_new = |it: &&Outsider| {
            readmission(it, survey.as_ref()) != Readmission::Leave && !admitted.contains_key(&it.address())
        };
        let new: Vec<&Outsider> = outsiders.iter().filter(is_new).collect();
        for it in &new {
            console.problem(format_args!(
                "{} stays out of the cluster. It says: \"{}\".",
                it.address(),
                it.reason
            ));
            has_no_successor(it, survey.as_ref())?;
        }
        let question = "Writes that are not in such files are lost, also at replicas that start later. Say no if later \
                        files exist, or a replica is down. Let in all nodes of this cluster that have old files? (type 'yes' to accept): ";
        if !new.is_empty() && admitted.is_empty() {
            not_explored(console, "letting in nodes with old files");
            if !permit.is_granted(console, question)? {
                return Err(failed(
                    "no node was let in. Start each with its latest files, or start its replica. To give up the \
                     writes that its files lack, add --accept-old-files",
                ));
            }
        }
        for it in new {
            console.step(format_args!("Letting {} in: CONFIG SET {ASKS_PEERS} no", it.address()));
            it.set_asks_peers(access, "no")?;
            admitted.insert(it.address(), it.clone());
            if it.cause == Exclusion::MissingJournal {
                losses.push(format!(
                    "{} was let in without a journal. It has said: \"{}\". With a backup, slotproof cluster restore \
                     --keep-existing --ranges brings these keys back.",
                    it.address(),
                    it.reason.split(". I do not join").next().unwrap_or_default()
                ));
            }
        }
        waiting = outsiders;
        Ok(admitted.is_empty() || waiting.is_empty())
    });
    // The directive protects the next start too, if the operator writes it into the file of the node.
    let reset = admitted.values().map(|it| it.set_asks_peers(access, "yes")).fold(Ok(()), Result::and);
    match (joined?, waiting.first()) {
        (false, Some(it)) => {
            Err(failed(format!("after {JOINING:?} {} still stays out: {}", it.address(), it.reason)))
        }
        _ => reset.map(|()| !admitted.is_empty()),
    }
}

/// Like [`let_in`], for each of these addresses at which a node stays out. It would refuse CLUSTER MEET.
pub(crate) fn let_in_named(
    console: &mut dyn Console,
    addresses: &[String],
    access: &Access,
    permit: Permit,
    losses: &mut Vec<String>,
) -> Result<()> {
    for address in addresses {
        if Member::at(address, access).is_err_and(|e| e.outsider().is_some()) {
            let_in(console, address, access, permit, losses)?;
        }
    }
    Ok(())
}

/// Returns an error if a node was given a backup, and serves other data. The cluster is in order then,
/// but not as its operator wanted.
pub(crate) fn no_unused_backup(survey: &mut Survey) -> Result<()> {
    let mut list = String::new();
    for member in &mut survey.members {
        let info = Reading::of_info(&mut member.peer).unwrap_or_default();
        let text = info.sentence("cluster_unused_backup");
        list.extend(text.map(|text| format!("\n    - {} says: \"{text}\".", member.address())));
    }
    match list.is_empty() {
        true => Ok(()),
        false => Err(failed(format!(
            "the slots are in order, but a backup was not restored:{list}\nIf you want the current data instead, move \
             each such backup out of its node's directory"
        ))),
    }
}

/// Returns what a repair does with a node. Without a survey its replicas are unknown.
fn readmission(it: &Outsider, survey: Option<&Survey>) -> Readmission {
    let replicas = |survey: &Survey| -> Vec<NodeId> {
        survey.members.iter().filter(|m| it.id.is_some() && m.master == it.id).map(|m| m.id).collect()
    };
    it.cause.readmission(survey.map(replicas).as_deref())
}

/// Checks that a node may be let in, if the operator accepts that.
fn has_no_successor(it: &Outsider, survey: Option<&Survey>) -> Result<()> {
    let address = it.address();
    match (readmission(it, survey), survey) {
        (Readmission::Ask, _) => Ok(()),
        (Readmission::ReplicaFirst(replica), Some(survey)) => Err(failed(format!(
            "{address} is not let in, because its replica {0} may have newer data. If that replica is not elected: \
             slotproof cluster failover {1} --takeover. To give up its data instead, send CONFIG SET {ASKS_PEERS} no to {address}",
            survey.called(&replica),
            quote(&survey.called(&replica))
        ))),
        _ => Err(failed(format!(
            "{address} does not tell whether it has a replica, so it is not let in. Run this command with the address of \
             a node that does not stay out"
        ))),
    }
}
