//! Claim: a slot that is split between linearizable shards stays linearizable, whatever commands it gets, and
//! `redis-cli --cluster fix` closes it. A solver proves the first of the specification. Worlds explore both in
//! the real rules, and find each seeded fault.

mod ballots;
mod commands;
mod pins;
mod proof;
mod rest;
mod state;
mod world;

use slotproof_model::split::Mistake;
use stateright::{Checker, HasDiscoveries, Model};

use commands::Fault;
use world::{CALLS_END, FIXED, MOVES, READS, SERVED, Start, Steers, World};

const CALLS: World = World {
    shards: 2,
    keys: 1,
    late: 1,
    start: Start::Owned,
    steers: Steers::Imports,
    loses: false,
    rests: true,
    fault: None,
};
pub(crate) const COMMANDS: World = World { late: 0, steers: Steers::Commands, ..CALLS };
const FOUNDERS: World = World { start: Start::Vacant, steers: Steers::Claims, ..CALLS };
const LOSS: World = World { steers: Steers::Claims, loses: true, ..CALLS };
const STRAY: World = World { start: Start::Stray, rests: false, ..CALLS };
const THREE: World = World { shards: 3, late: 0, ..CALLS };
const THREE_LOSS: World = World { shards: 3, late: 0, ..LOSS };
const STRANGERS: World = World { start: Start::Strangers, steers: Steers::Claims, ..THREE };

/// Each world with its number of states. `model_check::split` explores `COMMANDS`.
const QUICK: [(World, usize); 3] = [(CALLS, 4_582), (FOUNDERS, 5_787), (STRAY, 30)];
const AFTER_TAKEOVER: [(World, usize); 4] = [
    (World { start: Start::TakenOver, ..CALLS }, 5_564),
    (World { start: Start::TakenOver, ..FOUNDERS }, 6_302),
    (World { start: Start::TakenOver, rests: false, ..THREE }, 4_086),
    (World { start: Start::TakenOver, steers: Steers::Claims, rests: false, ..THREE }, 12_744),
];
const SLOW: [(World, usize); 8] = [
    (LOSS, 5_905),
    (World { keys: 2, ..CALLS }, 47_450),
    (World { late: 1, ..COMMANDS }, 168_394),
    (World { keys: 2, ..THREE }, 55_164),
    (World { late: 1, ..THREE }, 159_960),
    (World { shards: 3, late: 0, ..FOUNDERS }, 24_966),
    (THREE_LOSS, 28_456),
    (STRANGERS, 26_884),
];
const LONG: [(World, usize); 4] = [
    (World { start: Start::TakenOver, late: 1, rests: false, ..THREE }, 468_120),
    (World { keys: 2, late: 2, rests: false, ..CALLS }, 1_408_504),
    (World { shards: 3, ..FOUNDERS }, 1_130_424),
    (World { shards: 3, ..LOSS }, 1_402_155),
];

fn explore(world: World) -> impl Checker<World> {
    world.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join()
}

fn hold(worlds: &[(World, usize)]) {
    let counts = worlds.iter().map(|(world, _)| {
        let checker = explore(*world);
        [READS, CALLS_END, SERVED, FIXED].into_iter().for_each(|it| checker.assert_no_discovery(it));
        // The shard with the stray key refuses the slot.
        assert_eq!(checker.discovery(MOVES).is_some(), world.start != Start::Stray, "{world:?}");
        checker.unique_state_count()
    });
    assert_eq!(Vec::from_iter(counts), Vec::from_iter(worlds.iter().map(|(_, states)| *states)));
}

#[test]
fn small_worlds_hold() {
    hold(&QUICK);
}

#[test]
fn fix_gathers_the_keys_after_a_takeover_has_undone_steps() {
    let checker = World { start: Start::Confused, keys: 2, ..CALLS }.checker().spawn_bfs().join();
    checker.assert_no_discovery(FIXED);
    assert_eq!(checker.unique_state_count(), 1_813);
}

#[test]
#[ignore = "slow"]
fn the_rules_for_a_takeover_do_no_harm_if_it_has_lost_nothing() {
    hold(&AFTER_TAKEOVER);
}

#[test]
#[ignore = "long: 70 s"]
fn two_keys_three_shards_and_a_loss_hold() {
    hold(&SLOW);
}

#[test]
#[ignore = "long: 220 s"]
fn the_largest_worlds_hold() {
    hold(&LONG);
}

/// Returns a world that finds a fault, and the property that it violates there.
fn finder(fault: Fault) -> (World, &'static str) {
    use Mistake::*;
    match fault {
        Fault::Rule(ServesPartOfKeys) => (World { keys: 2, late: 0, ..CALLS }, READS),
        Fault::Rule(AdoptsStrayKeys) => (STRAY, READS),
        Fault::Rule(OffersToThirdShard) => (THREE, READS),
        Fault::Rule(CountsOldRound | FounderAnswers) => (FOUNDERS, READS),
        Fault::Rule(FoundsAfterOneRound | IgnoresChangedNumbers | EachSurvivorOwns) => (THREE_LOSS, READS),
        Fault::Rule(IgnoresUnknownShards) => (STRANGERS, READS),
        Fault::Rule(NumbersEndWithSplit | LeavesAfterRefusal | UnwantedHomeStays | HidesSplit) => {
            (CALLS, FIXED)
        }
        Fault::Rule(GuestKeepsThirdWaiting) => (THREE, FIXED),
        Fault::Rule(FoundsWithoutClaim) => (FOUNDERS, SERVED),
        Fault::Rule(HearsForgottenShard) => (LOSS, FIXED),
        Fault::NodeEndsSplit
        | Fault::StableEndsSplit
        | Fault::AddSlotsFoundsAtOnce
        | Fault::ClaimDeletesKeys => (COMMANDS, READS),
        _ => (CALLS, READS),
    }
}

#[test]
#[ignore = "slow"]
fn each_seeded_fault_is_found() {
    for fault in Mistake::ALL.iter().copied().map(Fault::Rule).chain(Fault::OF_SHELL) {
        let (world, property) = finder(fault);
        // A failed repair would end the search before the wrong read.
        let checker = explore(World { fault: Some(fault), rests: property != READS, ..world });
        assert!(checker.discovery(property).is_some(), "{fault:?} does not violate that {property}");
    }
}
