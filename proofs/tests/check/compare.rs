//! Tests of what a comparison calls fixed, broken and open.

use slotproof_model::check::compare::{Compared, Comparison, Shift};
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::{Extension, World};
use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{Effect, Reply};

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
            node.job_effects().push(JobEffect::ExtendPause(job));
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
