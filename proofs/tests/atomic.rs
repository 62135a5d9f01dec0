//! Claim: worlds drive both atomic migrations, and no property passes over what a job does.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_proofs::{Explored, built_in, explore};

const SERVERS: [&str; 2] = ["valkey", "redis"];

/// Returns a built-in world with other lines.
fn like(name: &str, lines: &str) -> Result<Scenario, String> {
    Scenario::parse(&format!("like = \"{name}\"\nname = \"test\"\n{lines}")).map_err(|why| why.0)
}

fn with_script(line: &str) -> Result<Scenario, String> {
    like("atomic-valkey-pause-expires", &format!("[[operator]]\nscript = [{line:?}]"))
}

fn explored(name: &str, lines: &str) -> Explored {
    let found = explore(like(name, lines).expect("a scenario"));
    assert!(found.report.complete(), "{name}: {:?}", found.report.bounds);
    found
}

/// Returns the steps of the shortest counterexample of a property, and the complaint.
fn story(found: &Explored, property: &str) -> (Vec<String>, String) {
    let story = found.world.story(property, found.report.counterexample(property).expect("violated"));
    (story.events.into_iter().map(|event| event.text).collect(), story.complaint)
}

#[test]
fn one_line_moves_slots_under_both_sets_of_rules() {
    for (server, command) in [
        ("valkey", "operator at A: CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE B"),
        ("redis", "operator at B: CLUSTER MIGRATION IMPORT 1 1"),
    ] {
        let found = explored(&format!("atomic-{server}-pause-expires"), "");
        assert_eq!(story(&found, "S6").0[0], command);
    }
}

#[test]
fn rules_without_an_atomic_migration_do_not_look_safe() {
    for rules in ["redis_7_0", "valkey_8_1_0"] {
        let found = explored("atomic-valkey-clients", &format!("rules = \"{rules}\""));
        let untried = found.world.untried();
        assert_eq!(untried["atomic migration"], "no atomic migration moves a slot in any run");
        assert!(untried.values().any(|line| line.contains("refused in every run: unknown subcommand")));
    }
}

#[test]
fn the_two_migrations_do_not_work_together() {
    let nodes = "node = [{ name = \"A\", epoch = 2, slots = [0, 1] }, \
                 { name = \"B\", epoch = 1, slots = [2], rules = \"redis_8\" }]";
    let found = explored("atomic-valkey-pause-expires", nodes);
    assert!(found.world.untried().contains_key("atomic migration"));
    assert!(found.steps("S6").is_none());
}

/// The source has the smaller epoch when it accepts the write, so it is not the legitimate owner.
#[test]
fn a_write_at_the_source_counts_after_the_target_has_taken_the_slot() {
    for server in SERVERS {
        let lines = "[[never]]\nname = \"uncounted\"\nstate = 'nodes.exists(n, n.copy(k) == \"foreign\")'\n\
                     [[reach]]\nname = \"both\"\nstate = \"A.serves(k) && B.serves(k) && B.epoch > A.epoch\"";
        let found = explored(&format!("atomic-{server}-pause-expires"), lines);
        assert!(found.steps("both").is_some() && found.steps("uncounted").is_none(), "{server}");
    }
}

#[test]
fn a_pause_outlasts_all_messages_unless_a_budget_ends_it() {
    for server in SERVERS {
        let found = explored(&format!("atomic-{server}-pause-expires"), "[faults]\nexpired_pauses = 0");
        assert_eq!(found.violated(), [""; 0], "{server}");
        let left_out = found.world.scenario().beyond_bounds(&found.world.untried()).join("\n");
        assert!(left_out.contains("expired_pauses=0..1") && left_out.contains("migration_writes=1..2"));
    }
}

#[test]
fn h04_needs_a_source_that_does_not_check_its_pause() {
    assert!(explore(built_in("atomic-redis-stalled")).steps("S6").is_some());
    let found = explored("atomic-redis-stalled", "[switches]\nhandoff_checks_pause = true");
    assert_eq!(found.violated(), [""; 0]);
}

#[test]
fn keys_of_an_import_are_hidden_and_reach_its_replica_in_order() {
    let question = |name: &str, state: &str| format!("[[reach]]\nname = \"{name}\"\nstate = \"{state}\"\n");
    let lines = [
        question("hidden", "R.has(k) && A.serves(k) && !B.serves(k)"),
        question("behind", "R.owner(1) == B && !R.has(k) && k.written"),
        question("key before notice", "R.has(k) && !R.has_job(1) && B.has_job(1)"),
    ];
    let found = explored("atomic-valkey-empty-target", &lines.concat());
    assert_eq!(
        ["hidden", "behind", "key before notice"].map(|it| found.steps(it).is_some()),
        [true, true, false]
    );
}

#[test]
fn keys_that_a_job_leaves_behind_violate_l5() {
    let found = explored("atomic-redis-pause-expires", "clients = 0");
    assert_eq!(story(&found, "L5").1, "A keeps k, a key of slot 1, which it does not serve");
}

#[test]
fn a_failed_assertion_ends_the_process_and_violates_l5() {
    let found = explored("atomic-valkey-stray-key", "[[reach]]\nname = \"down\"\nstate = \"B.down\"");
    assert!(found.steps("down").is_some());
    assert_eq!(story(&found, "L5").1, "B has crashed, because an assertion about a job has failed");
}

#[test]
fn wrong_lines_are_refused_when_the_file_is_read() {
    for (line, why) in [
        ("A: MIGRATESLOTS", "it reads MIGRATESLOTS SLOTSRANGE"),
        ("A: MIGRATESLOTS SLOTSRANGE 1 NODE B", "it reads MIGRATESLOTS SLOTSRANGE"),
        ("A: MIGRATESLOTS SLOTSRANGE 1 1 NODE", "it reads MIGRATESLOTS SLOTSRANGE"),
        ("A: MIGRATESLOTS SLOTSRANGE 1 1 NODE Z", "no node \"Z\""),
        ("A: CANCELSLOTMIGRATIONS ALL", "it reads CANCELSLOTMIGRATIONS"),
        ("B: MIGRATION IMPORT 1 0", "ends before it begins"),
        ("B: MIGRATION IMPORT 0 1 1 1", "it names slot 1 twice"),
        ("B: MIGRATION STATUS ALL", "it reads MIGRATION IMPORT"),
        ("A -> B: MOVE 9 ATOMIC", "there is no slot 9"),
        ("A -> B: MOVE ATOMIC", "is no slot"),
        ("A -> A: MOVE 1 ATOMIC", "from a node to itself"),
    ] {
        let error = with_script(line).map(drop).expect_err(line);
        assert!(error.contains(why), "{line}: {error}");
    }
    let two_groups =
        with_script("A: migrateslots slotsrange 0 0 node B SLOTSRANGE 1 1 NODE B").expect("two groups");
    assert!(World::new(two_groups).expect("a world").has_jobs());
}

/// A condition is checked against the fault budgets, and some budgets against the script.
#[test]
fn a_script_may_wait_in_a_world_whose_faults_depend_on_it() {
    let script = r#"script = ["A -> B: MOVE 1 ATOMIC", "wait A.pauses_writes", "A -> B?: CANCEL"]"#;
    assert!(
        explored("atomic-valkey-pause-expires", &format!("[[operator]]\n{script}")).steps("S6").is_some()
    );
    like("fd-address-taken-later", "[[operator]]\nscript = [\"wait B.up\"]").expect("a scenario");
}

#[test]
fn faults_of_jobs_and_jobs_need_each_other() {
    let error = |name: &str, lines: &str| like(name, lines).map(drop).expect_err(lines);
    assert!(error("abort-during-ask", "[faults]\njob_losses = 1").contains("wants an atomic migration"));
    assert!(error("atomic-valkey", "[faults]\ntaken_addresses = 1").contains("wants no `taken_addresses`"));
    assert!(
        error("atomic-valkey", "[streams]\n[options]\nmigration_writes = 2")
            .contains("has the budget `writes`")
    );
}
