//! Tests of what a comparison calls fixed, broken and open.

use slotproof_model::check::compare::{Compared, Comparison, Shift};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Extension, World};
use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{Body, Effect, Input, OwnRule, Reply, Turn};

use super::own_jobs::{NO_TIMERS, PAUSE, Rule};

const LOSSES: [&str; 3] = ["S10", "S6", "S8"];

fn scenario(more: &str) -> Scenario {
    Scenario::parse(&format!("like = '{PAUSE}'\n{more}")).expect("a scenario")
}

fn compare(more: &str, rule: Rule) -> Comparison {
    Comparison::of_rule(&[scenario(more)], &Extension::new().rule(rule), 10_000).expect("worlds")
}

#[test]
fn only_a_search_of_all_orders_shows_a_fix_or_a_new_fault() {
    let whole = compare("", NO_TIMERS);
    assert_eq!(whole.worlds[0].with(Shift::Fixed), LOSSES, "{whole}");
    assert!(whole.breaks_nothing() && !Comparison::default().breaks_nothing(), "{whole}");
    let Compared { before: bad, after: good, .. } = &whole.worlds[0];
    let fixed = |more, most| {
        World::extended(scenario(more), &Extension::new().rule(NO_TIMERS)).expect("a world").check(most)
    };
    let (sampled, cut_off) = (&fixed("[options]\nschedules = 2", 10_000), &fixed("", 10));
    for (before, after, shift, breaks_nothing) in [
        (bad, sampled, Shift::Unconfirmed, false),
        (bad, cut_off, Shift::Unconfirmed, false),
        (bad, bad, Shift::StillViolated, true),
        (good, bad, Shift::NewlyBroken, false),
        (sampled, bad, Shift::NewlyFound, false),
        (cut_off, bad, Shift::NewlyFound, false),
    ] {
        let mut found = Comparison::default();
        found.worlds.push(Compared::new("it", before.clone(), after.clone()));
        assert_eq!(found.worlds[0].shifts, LOSSES.map(|name| (name.to_owned(), shift)), "{found}");
        assert_eq!(found.breaks_nothing(), breaks_nothing, "{found}");
    }
}

#[test]
fn a_rule_that_moves_nothing_or_breaks_its_conditions_fixes_nothing() {
    let idle = Rule(|node, _, _| node.effects().push(Effect::Reply(Reply::Ok)));
    let breaches = Rule(|node, memory, input| {
        if let JobInput::Timer { job, .. } = input {
            node.effects().push(Effect::Job(JobEffect::ExtendPause(job)));
        }
        NO_TIMERS.0(node, memory, input);
    });
    for (rule, says) in
        [(idle, "no atomic migration moves a slot"), (breaches, "does not stand for real nodes")]
    {
        let found = compare("", rule);
        assert_eq!(found.worlds[0].with(Shift::Unconfirmed), LOSSES, "{found}");
        assert!(!found.breaks_nothing() && found.to_string().contains(says), "{found}");
    }
    let found = compare("[[reach]]\nname = 'moves'\nstate = 'B.claims(1)'", idle);
    assert_eq!(found.worlds[0].with(Shift::OtherAnswer), ["moves"], "{found}");
}

#[test]
fn a_switch_is_compared_in_a_family() {
    let worlds = Scenario::built_in_family("hardened-import").expect("a family");
    let found =
        Comparison::of_switches(&worlds[..1], &[("importing_ignores_claims", true)], 50_000).expect("worlds");
    assert!(found.worlds[0].with(Shift::NewlyBroken).contains(&"L2"), "{found}");
    assert!(Comparison::of_switches(&worlds, &[("none", true)], 1).is_err());
    assert!(["", "hardened-imp"].iter().all(|name| Scenario::built_in_family(name).is_err()));
}

fn switched(world: &str, switches: &[(&str, bool)]) -> Comparison {
    Comparison::of_switches(&[Scenario::parse(world).expect("a scenario")], switches, 10_000).expect("worlds")
}

#[test]
fn a_switch_that_only_prevents_the_election_fixes_nothing() {
    let world = Scenario::built_in_text("valkey-unknown-slots").expect("it ships");
    let all = ["slotless_claims_are_checked", "replicas_learn_masters_slots", "vote_requests_repeat"]
        .map(|it| (it, true));
    let question = ["a slot stays with the dead master"];
    let found = switched(world, &all[..1]);
    assert_eq!(found.worlds[0].with(Shift::Unconfirmed), question, "{found}");
    assert_eq!(found.worlds[0].with(Shift::NewlyBroken), ["L4"], "{found}");
    let found = switched(world, &all);
    assert!(found.worlds[0].with(Shift::Fixed) == question && found.breaks_nothing(), "{found}");
}

struct NoVotes;
impl OwnRule for NoVotes {
    type Memory = ();

    fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
        if !matches!(&input, Input::Receive { message, .. } if message.body == Body::AuthRequest) {
            node.built_in(input);
        }
    }
}

#[test]
fn a_rule_without_votes_is_noticed_in_worlds_that_do_not_ask_for_elections() {
    let world =
        "like = 'valkey-no-one'\n[[operator]]\nscript = ['R: FAILOVER']\n[[never]]\nstate = 'R.is_master'";
    let world = Scenario::parse(world).expect("a scenario");
    let found = Comparison::of_rule(&[world], &Extension::new().rule(NoVotes), 10_000).expect("worlds");
    assert_eq!(found.worlds[0].doubts, ["no replica wins an election any more"], "{found}");
    assert_eq!(found.worlds[0].with(Shift::Unconfirmed), ["R.is_master"], "{found}");
}

#[test]
fn a_spent_budget_hides_no_harm_to_an_unlisted_property() {
    // A replica of Redis 7.0 needs a further election after a lost vote.
    let mut world = [Scenario::built_in("hardened-lost-vote").expect("it ships")];
    world[0].rules = "redis_7_0".into();
    world[0].expect.remove("L4");
    let compare = |extension| Comparison::of_rule(&world, &extension, 20_000).expect("worlds");
    let unchanged = compare(Extension::new());
    assert!(unchanged.worlds[0].still_violated_unlisted().contains(&"L4"), "{unchanged}");
    let stalled = compare(Extension::new().rule(NoVotes));
    assert!(stalled.worlds[0].with(Shift::NewlyFound).contains(&"L4"), "{stalled}");
}

#[test]
fn a_spent_budget_and_an_open_question_hide_no_harm() {
    let world = || World::new(scenario("[[reach]]\nstate = 'B.claims(1)'")).expect("a world");
    let after = world().check(10_000);
    let mut before = after.clone();
    before.results.iter_mut().for_each(|it| it.lacks_election = it.name == "S6");
    assert_eq!(Compared::new("it", before, after.clone()).with(Shift::NewlyFound), ["S6"]);
    let doubts = Compared::new("it", world().check(1), after).doubts;
    assert_eq!(doubts, ["`B.claims(1)` had no answer before the change"]);
}

#[test]
fn a_comparison_says_what_it_has_not_tried() {
    let idle = switched("like = 'valkey-no-one'\nrules = 'redis_8'", &[("setslot_fsyncs", true)]).to_string();
    assert!(idle.contains("R: REPLICATE NO ONE") && idle.contains("perhaps the change itself"), "{idle}");
    let excused = "like = 'valkey-no-one'\nuntried = ['R: REPLICATE NO ONE', 'operator 1']";
    assert!(!switched(excused, &[("replicate_no_one", false)]).breaks_nothing());
}
