//! Checks two variants of the hand-over against its specification.

use slotproof_model::check::compare::Comparison;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::spec::{Broken, RoleReport, RoleSearch};
use slotproof_model::check::world::Extension;
use slotproof_model::migration::{JobCommand, JobInput, Stage};
use slotproof_model::{Effect, Input, OwnRule, Reply, Turn};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Variant {
    /// The source refuses a cancel once it has frozen the slots, and does not ask the voters to undo the job.
    NoLateCancel,
    /// The source saves a round trip: it freezes the slots before its replicas have confirmed the terms.
    FreezesAtOnce,
}

impl OwnRule for Variant {
    type Memory = ();

    fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
        let job_in = |node: &Turn<'_>, stage| {
            node.state().jobs().iter().find(|it| it.stage == stage).map(|it| it.name)
        };
        let cancels =
            matches!(input, Input::Job(JobInput::Command { command: JobCommand::CancelSlotMigrations, .. }));
        if *self == Self::NoLateCancel && cancels && job_in(node, Stage::Frozen).is_some() {
            return node.effects().push(Effect::Reply(Reply::Error("The slots are frozen already".into())));
        }
        node.built_in(input);
        if *self == Self::FreezesAtOnce
            && let Some(job) = job_in(node, Stage::Announcing)
        {
            node.set_stage(job, Stage::WaitingToFreeze);
        }
    }
}

/// Explores each role alone, against all that the other nodes may send it.
fn check(variant: Variant, disturbances: u8) -> Result<Vec<RoleReport>, Broken> {
    let roles = RoleSearch::all().into_iter().filter(|search| search.shape() == "one replica each");
    roles.map(|search| search.with_disturbances(disturbances).run_with_rule(variant)).collect()
}

/// The specification assumes a complete copy of the keys, so worlds have to judge that.
fn compare(variant: Variant) -> Comparison {
    let worlds = ["handover-clients", "handover-cancel"].map(|it| Scenario::built_in(it).expect("it ships"));
    Comparison::of_rule(&worlds, &Extension::new().rule(variant), 1_000_000).expect("worlds")
}

pub(crate) fn run() {
    for variant in [Variant::NoLateCancel, Variant::FreezesAtOnce] {
        match check(variant, 1) {
            Ok(roles) => println!(
                "{variant:?} refines the specification in {} roles\n{}",
                roles.len(),
                compare(variant)
            ),
            Err(broken) => println!("{variant:?} leaves the specification:\n{broken}"),
        }
    }
}

#[test]
#[ignore = "long: 55 s"]
fn a_source_may_refuse_a_late_cancel() {
    let roles = check(Variant::NoLateCancel, 1).unwrap_or_else(|broken| panic!("{broken}"));
    assert_eq!(RoleSearch::all_actions(), roles.into_iter().flat_map(|role| role.actions).collect());
    let found = compare(Variant::NoLateCancel);
    assert!(!found.may_be_worse(), "{found}");
}

#[test]
fn a_source_must_wait_for_its_replicas() {
    use slotproof_model::check::world::World;

    let broken = check(Variant::FreezesAtOnce, 0).expect_err("a replica could serve the slot");
    assert!(broken.why.contains("confirmed"), "{broken}");
    // A world checks each step against the specification too, as the property S20.
    let extension = Extension::new().rule(Variant::FreezesAtOnce);
    let world = World::extended(Scenario::built_in("handover").expect("it ships"), &extension);
    assert!(world.expect("a world").check(300).violation("S20").is_some());
}
