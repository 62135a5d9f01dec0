//! Stops a repair before a replica copies a master that may lack its writes. Where no history shows
//! which copy is the newer one, both must have equal values.

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::sighting::{is_ahead_of_master, leader, needs_comparison};

use super::fingerprint;
use crate::admin::manager::{Console, Survey, copies, quote};
use crate::admin::{Error, Result, failed};

/// Fails unless these replicas lose nothing when they synchronise. It names all that may, because one
/// option gives them all up. The error is a [`Error::Doubt`] if its only cause is a comparison that has failed.
pub(super) fn refuse(console: &mut dyn Console, survey: &Survey, replicas: &BTreeSet<NodeId>) -> Result<()> {
    let nodes = survey.sight(&Vec::from_iter(replicas.iter().copied()));
    let ahead = copies::none_ahead(survey, &nodes, |id| replicas.contains(id));
    let (mut differing, mut unknown) = (Vec::from_iter(ahead.err().map(|e| e.to_string())), Vec::new());
    for id in replicas.iter().filter(|id| !is_ahead_of_master(**id, &nodes)) {
        let [replica, master] = [*id, leader(*id, &nodes)].map(|id| survey.called(&id));
        if nodes.get(id).is_none_or(|it| it.run_id.is_none()) {
            unknown
                .push(format!("{replica} does not answer INFO, so it may have writes that its master lacks"));
        } else if needs_comparison(*id, &nodes) {
            console.step(format_args!("Comparing the keys of {replica} and {master}"));
            let (lines, why) = match fingerprint::are_equal([&replica, &master], &survey.access) {
                Ok(true) => continue,
                Ok(false) => (&mut differing, "their keys differ".into()),
                Err(e) => (&mut unknown, format!("their keys cannot be compared ({e})")),
            };
            lines.push(format!(
                "the replica {replica} may have writes that its master {master} has lost in a restart: {why}, and no \
                 history shows which copy is the newer one.\n{}",
                copies::rescue(&quote(&replica))
            ));
        }
    }
    match (differing.is_empty(), unknown.is_empty()) {
        (true, true) => Ok(()),
        (true, false) => Err(Error::Doubt(unknown.join("\n"))),
        (false, _) => Err(failed([differing, unknown].concat().join("\n"))),
    }
}
