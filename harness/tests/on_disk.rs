//! Searches with states on the disk, and searches that are resumed, find what a search in memory finds.

use std::fs;
use std::ops::ControlFlow;

use slotproof_model::check::explore::{Shortage, Storage};
use slotproof_model::check::scenario::{BUILT_IN, Scenario};
use slotproof_model::check::world::World;

/// The result of a search.
struct Found {
    /// The counts, the verdicts, all counterexamples and what was not tried.
    text: String,
    states: usize,
    is_finished: bool,
    shortage: Option<Shortage>,
}

/// Explores a new world until its progress was reported this number of times.
fn search(scenario: &Scenario, storage: &Storage, threads: usize, most: usize, reports: usize) -> Found {
    let until = std::time::Instant::now() + crate::support::LIMIT;
    loop {
        match attempt(scenario, storage, threads, most, reports) {
            Ok(found) => return found,
            // A child of another test holds the lock of the last search until it has started its program.
            Err(e) if e.contains("in use by another search") && std::time::Instant::now() < until => {}
            Err(e) => panic!("{}: {e}", scenario.name),
        }
    }
}

fn attempt(
    scenario: &Scenario,
    storage: &Storage,
    threads: usize,
    most: usize,
    mut reports: usize,
) -> Result<Found, String> {
    let world = World::new(scenario.clone()).expect("a world");
    let search = world.search().max_states(most).on_progress(|_| {
        reports -= 1;
        if reports == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    let report = search.threads(threads).storage(storage.clone()).run().map_err(|e| e.to_string())?;
    let notes =
        (world.untried(), world.excused_writes(), world.elections_fail(), world.assumed_connections());
    let bottoms = &report.bottoms;
    let counts =
        (report.generated, report.complete_depth, bottoms.quiescent, bottoms.stuck, bottoms.unjudged);
    let text = format!("{}\n{notes:?}\n{counts:?}", report.display(&world));
    Ok(Found { text, states: report.states, is_finished: report.finished(), shortage: report.shortage })
}

const ALL: usize = usize::MAX;

fn built_in(name: &str) -> Scenario {
    Scenario::built_in(name).expect("it ships")
}

/// Worlds with their counts in the ledger. They have violations at rest, a bottom of several states,
/// restarts, exchangeable nodes, streams, jobs and hand-overs.
const WORLDS: [(&str, usize); 8] = [
    ("migration-bystander", 472),
    ("migration-stuck", 2_471),
    ("power-loss-after-takeover", 8_635),
    ("fd-5-pause", 4_207),
    ("shard-restart-power", 2_003),
    ("atomic-valkey-crossing", 2_976),
    ("handover-same-slot", 3_237),
    ("failover-demoted-voter", 1_876),
];

#[test]
#[ignore = "slow"]
fn states_on_the_disk_and_checkpoints_change_no_result() {
    for (name, states) in WORLDS {
        let (scenario, folder) = (built_in(name), tempfile::tempdir().expect("a folder"));
        let whole = search(&scenario, &Storage::default(), 1, ALL, ALL);
        assert_eq!(whole.states, states, "{name}");

        let mut storage = Storage::default();
        (storage.folder, storage.states_in_memory) = (Some(folder.path().into()), Some(100));
        assert_eq!(search(&scenario, &storage, 1, ALL, ALL).text, whole.text, "{name}");
        assert_eq!(fs::read_dir(&folder).expect("it stays").count(), 0, "temporary files vanish");

        storage.checkpoint = Some(folder.path().into());
        assert!(!search(&scenario, &storage, 1, ALL, 5).is_finished, "{name}");
        storage.resume = true;
        assert!(!search(&scenario, &storage, 1, ALL, 6).is_finished, "{name}");
        assert_eq!(search(&scenario, &storage, 2, ALL, ALL).text, whole.text, "{name}");
        // The last checkpoint has all states, so all that was tried has to come from it.
        assert_eq!(search(&scenario, &storage, 1, ALL, ALL).text, whole.text, "{name}");
    }
}

#[test]
fn a_command_that_is_always_refused_is_still_named_after_a_checkpoint() {
    let text = "like = 'gossip-2'\n[[operator]]\nscript = ['A: SETSLOT 0 MIGRATING B']";
    let (scenario, folder) =
        (Scenario::parse(text).expect("a scenario"), tempfile::tempdir().expect("a folder"));
    let mut storage = Storage::default();
    storage.checkpoint = Some(folder.path().into());
    let whole = search(&scenario, &storage, 1, ALL, ALL).text;
    assert!(whole.contains("is refused in every run"), "{whole}");
    storage.resume = true;
    assert_eq!(search(&scenario, &storage, 1, ALL, ALL).text, whole);
}

/// The world has more states than a piece of a column, so the columns go to the disk too.
#[test]
#[ignore = "slow"]
fn a_search_that_is_always_short_of_memory_has_the_count_of_the_ledger() {
    let scenario = Scenario { stale_headers: 1, ..built_in("gossip-contend") };
    let mut storage = Storage::default();
    storage.states_in_memory = Some(20_000);
    let found = search(&scenario, &storage, 2, ALL, ALL);
    assert_eq!(found.states, 207_387);
    assert_eq!(found.text, search(&scenario, &Storage::default(), 2, ALL, ALL).text);
}

#[test]
fn a_search_stops_and_says_why_if_the_disk_does_not_help() {
    let (scenario, folder) = (built_in("gossip-2"), tempfile::tempdir().expect("a folder"));
    let mut storage = Storage::default();
    (storage.folder, storage.states_in_memory) = (Some(folder.path().join("missing")), Some(100));
    let found = search(&scenario, &storage, 1, ALL, ALL);
    assert!(matches!(found.shortage, Some(Shortage::Disk(..))) && !found.is_finished && found.states >= 100);

    let mut storage = Storage::default();
    storage.memory = Some((1_000, || 1_001));
    let found = search(&scenario, &storage, 1, ALL, ALL);
    assert!(matches!(found.shortage, Some(Shortage::Memory)) && !found.is_finished);
}

#[test]
#[ignore = "long: 60 s"]
fn the_contents_of_every_world_survive_a_checkpoint() {
    for (name, _) in BUILT_IN {
        let (scenario, folder) = (built_in(name), tempfile::tempdir().expect("a folder"));
        let whole = search(&scenario, &Storage::default(), 1, 300, ALL);
        let mut storage = Storage::default();
        storage.checkpoint = Some(folder.path().into());
        search(&scenario, &storage, 1, 300, 4);
        storage.resume = true;
        assert_eq!(search(&scenario, &storage, 1, 300, ALL).text, whole.text, "{name}");
    }
}
