//! Fixes a fault of Valkey's atomic migration, and checks the fix in all worlds of that migration.
//!
//! A cancel at the source ends its pause, even if the target may have taken the slots already. The writes
//! that follow are lost. Here the source refuses a cancel after its grant.

use slotproof_model::check::compare::Comparison;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::Extension;
use slotproof_model::migration::{JobCommand, JobInput, Stage};
use slotproof_model::{Effect, Input, OwnRule, Reply, Turn};

struct NoCancelAfterGrant;

impl OwnRule for NoCancelAfterGrant {
    type Memory = ();

    fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
        let cancels =
            matches!(input, Input::Job(JobInput::Command { command: JobCommand::CancelSlotMigrations, .. }));
        if cancels && node.state().jobs().iter().any(|job| job.stage == Stage::Granted) {
            node.effects().push(Effect::Reply(Reply::Error("The slots are granted already".into())));
        } else {
            node.built_in(input);
        }
    }
}

fn compare(family: &str) -> Comparison {
    let worlds = Scenario::built_in_family(family).expect("a family");
    Comparison::of_rule(&worlds, &Extension::new().rule(NoCancelAfterGrant), 1_000_000).expect("worlds")
}

pub(crate) fn run() {
    println!("{}", compare("atomic-valkey"));
}

#[cfg(test)]
mod tests {
    use slotproof_model::check::compare::Shift;

    #[test]
    fn a_cancel_loses_no_write() {
        let found = super::compare("atomic-valkey-cancel");
        assert_eq!(found.worlds[0].with(Shift::Fixed), ["S10", "S6", "S8"], "{found}");
    }

    #[test]
    #[ignore = "long: 30 s"]
    fn no_other_world_gets_worse() {
        let found = super::compare("atomic-valkey");
        assert_eq!(found.worlds_with(Shift::Fixed), ["atomic-valkey-cancel"], "{found}");
        assert!(found.breaks_nothing(), "{found}");
    }
}
