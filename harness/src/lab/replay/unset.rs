//! The parts of a world's start that a real node cannot be given, because it does not load them from
//! `nodes.conf`. Many runs do not need them. If one may, nodes that differ from it refute nothing.

use slotproof_model::check::explore::Path;
use slotproof_model::check::scenario::NodeSpec;
use slotproof_model::check::world::World;

use super::Verdict;

/// Turns a difference into "not tried" if the real nodes have begun in another state than the model.
pub(super) fn blame_start(world: &World, path: &Path<World>, verdict: Verdict) -> Verdict {
    let Verdict::Differs { step, why } = &verdict else { return verdict };
    let unset_part = |(node, spec): (usize, &NodeSpec)| {
        // A replica announces its master's epoch. Its own shows only if it becomes a master with it.
        let shows_epoch = path.steps.iter().take(*step).any(|it| {
            let states = world.node_states(&it.state);
            let myself = states[node].0.myself();
            myself.is_master() && myself.config_epoch.0 == spec.epoch
        });
        let parts = [
            (
                spec.replica_of.is_some() && spec.epoch > 0 && shows_epoch,
                "an `epoch` of its own as a replica",
            ),
            (spec.election.is_some(), "`election`"),
            (spec.manual_failover.is_some(), "`manual_failover`"),
            (spec.writes_stopped_for.is_some(), "`writes_stopped_for`"),
            (spec.back_from_minority, "`back_from_minority`"),
            (!spec.voted_about.is_empty(), "`voted_about`"),
            (!spec.blacklist.is_empty(), "`blacklist`"),
            (!spec.unclaimed.is_empty(), "`unclaimed`"),
            (!spec.recent_imports.is_empty(), "`recent_imports`"),
            (!spec.former_owners.is_empty(), "`former_owners`"),
        ];
        let (_, part) = parts.into_iter().find(|(is_given, _)| *is_given && !spec.down)?;
        Some(format!("{} cannot begin with {part}", spec.name))
    };
    let Some(part) = world.scenario().nodes.iter().enumerate().find_map(unset_part) else { return verdict };
    let why = format!(
        "the start cannot be set up, because the real {part}. So the run was not tried as written, and this \
         difference at step {step} does not refute it: {why}. Let a script of the world lead to that start"
    );
    // The difference may have another cause, so the replay of a directory still fails.
    Verdict::Differs { step: 0, why }
}
