//! `del-node`: removes a node without slots from its cluster.

use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Step, leave_view_first};
use slotproof_model::recipe::outcome::Goal;

use super::replace::follow::await_file;
use super::{MemberOptions, Run, change, destroy, views};
use crate::admin::client::Access;
use crate::admin::manager::copies::{spare_last_copy, survey_after_loads};
use crate::admin::manager::removal::{named, removable};
use crate::admin::manager::{Console, Member, Survey, jobs, locked_out, quote};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed, readiness};

/// How long one reading of the shard serves while nodes forget the leaver. A reading for each node of
/// a large cluster could outlast the minute in which all must forget it.
const FRESH: Duration = Duration::from_millis(200);

/// `del-node`: makes all other nodes forget a node, and resets it. A node that does not answer is
/// only forgotten. Other nodes that do not answer are left out if the cluster has lost them too.
///
/// # Errors
/// When there is no such node, when it has slots or is getting some, when the last copy of a key
/// may be deleted, when its master would refuse writes, and when a node refuses.
pub fn del_node(
    console: &mut dyn Console,
    entry: &str,
    node: &str,
    access: &Access,
    options: &MemberOptions,
) -> Result<()> {
    console.step(format_args!("Removing node {node} from cluster {entry}"));
    change(console, |console, run| {
        let mut survey = survey_after_loads(|| Survey::take(entry, access))?;
        if named(&survey, node).is_err()
            && let Some(address) = find_forgotten(&mut survey, node)
        {
            survey = Survey::take(&address, access)?;
        }
        let (id, address) = named(&survey, node)?;
        run.begin(console, &survey, &survey.shards_of(&[id]))?;
        remove(console, run, &mut survey_after_loads(|| survey.again())?, id, options.consent())?;
        run.warn_of_last_copies(console, &survey);
        Ok(format!("{address} has left the cluster."))
    })
}

/// Returns the address of a node that an interrupted run has made all others forget, and has not
/// reset. If it is a replica, its master still lists its link.
fn find_forgotten(survey: &mut Survey, node: &str) -> Option<String> {
    let mut addresses = vec![node.to_string()];
    for master in survey.masters_mut() {
        addresses.extend(Reading::take(&mut master.peer).unwrap_or_default().replica_addresses());
    }
    addresses.into_iter().filter(|address| survey.find(address).is_none()).find(|address| {
        Member::at(address, &survey.access).is_ok_and(|it| {
            let knows_cluster = it.view.iter().any(|seen| survey.member(&seen.id).is_some());
            knows_cluster && (address == node || it.id.as_str() == node)
        })
    })
}

/// Removes a node whose shard this run has claimed.
pub(super) fn remove(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &mut Survey,
    id: NodeId,
    consent: Consent,
) -> Result<()> {
    let address = jobs::called(survey, &id);
    let consent = locked_out::consent(survey, id, consent);
    let mut steps = removable(survey, id, consent)?;
    if consent == Consent::Older {
        console.warn(format_args!("{address} cannot log in at its master. Its outdated copy is deleted."));
        // Its first sighting would be reported as a last copy that is in danger.
        run.before.entry(id).and_modify(|it| it.holding.keys = Some(0));
    }
    jobs::none_at(console, survey, id)?;
    readiness::Needs::of_steps(&steps).require(survey)?;
    run.unchecked.extend(readiness::after_steps(survey, &steps)?.enforce(console)?);
    if survey.members.len() + survey.absent.len() == 1 {
        console.warn(format_args!(
            "{address} knows no other node. If a cluster still lists it, run this command with a node of that cluster."
        ));
    }
    for absent in &survey.absent {
        let effect = match absent.id == id {
            true => "was not reset. Delete its nodes.conf: with that file it comes back to the cluster, and can bring old data back".into(),
            false => format!("cannot forget {address}. If it starts again, run this command again"),
        };
        console.warn(format_args!("{} does not answer, so it {effect}.", absent.address));
    }
    let is_linearizable = survey.has_views();
    let master = survey.member(&id).and_then(|it| it.master).filter(|it| survey.member(it).is_some());
    if let Some(master) = master {
        await_file(console, survey.peer(&master)?, consent)?;
    }
    if is_linearizable {
        views::await_siblings(console, survey, id)?;
    }
    run.require(Goal::Left(id));
    if let Some(master) = master.filter(|_| is_linearizable) {
        views::await_failover(survey, master)?;
        leave_view_first(&mut steps, master, id);
    }
    let mut is_forgotten = false;
    send(console, survey, &steps, consent, &mut is_forgotten).map_err(|e| match is_forgotten && survey.member(&id).is_some() {
        false => e,
        true => failed(format!(
            "{e}\nSome nodes have forgotten {address}. To finish, repeat del-node with that address. To bring it \
             back, wait a minute, and run slotproof cluster fix {}",
            quote(&address)
        )),
    })?;
    if is_linearizable {
        views::await_voters(console, survey, id);
    }
    Ok(())
}

fn send(
    console: &mut dyn Console,
    survey: &mut Survey,
    steps: &[Step],
    consent: Consent,
    is_forgotten: &mut bool,
) -> Result<()> {
    let mut checked: Option<Instant> = None;
    console.step_detail(format_args!("Sending CLUSTER FORGET messages to the cluster..."));
    for &step in steps {
        match step {
            Step::Replicate(replica, master) => {
                let [replica, master] = [replica, master].map(|id| survey.called(&id));
                console.step(format_args!("{replica} becomes a replica of {master}"));
            }
            Step::Reset(_) => {
                console.step_detail(format_args!("Sending CLUSTER RESET SOFT to the deleted node."))
            }
            Step::AwaitDeparture(master, id) => {
                *is_forgotten = true;
                views::await_departure(survey, master, id)?;
                continue;
            }
            Step::Forget(at, id) if survey.member(&at).is_some_and(|it| it.seen(&id).is_none()) => continue,
            // A replica that is forgotten cannot be elected, and one that has just been elected would
            // leave its slots without an owner.
            Step::Forget(_, id)
                if survey.member(&id).is_some() && checked.is_none_or(|at| at.elapsed() > FRESH) =>
            {
                spare_last_copy(survey, Step::Reset(id), consent)?;
                checked = Some(Instant::now());
            }
            _ => {}
        }
        destroy::send(survey, step, consent)?;
        *is_forgotten |= matches!(step, Step::Forget(..));
    }
    Ok(())
}
