//! Tests of `slotproof bench --atomic`, and of the demo with the hand-over.

use std::io;

use serde_json::Value as Json;
use slotproof::admin::planner::Strategy;
use slotproof::lab::cluster::Program;
use slotproof::lab::conform::conform;
use slotproof::lab::demo::{Plan, run};

use super::slotproof_says;
use crate::support::{redis_8, tool, valkey};

fn measures(against: &[&str], protocols: &[&str]) -> io::Result<()> {
    let words = ["bench", "--atomic", "--rounds", "1", "--keys", "2003", "--slots", "10", "--json"];
    let out = slotproof_says(&[&words, against].concat())?.success()?;
    let report: Json = serde_json::from_str(&out.stdout)?;
    let all = report["contestants"].as_array().expect("contestants");
    assert_eq!(all.iter().map(|it| &it["protocol"]).collect::<Vec<_>>(), protocols, "{report}");
    let medians = all.iter().flat_map(|it| [&it["median"], &it["replicated_median"]]);
    let settings = Vec::from_iter(all.iter().flat_map(|it| it["settings"].as_array().expect("settings")));
    let names = ["plain", "append-only", "snapshots", "small-move", "large-key"].repeat(all.len());
    assert_eq!(Vec::from_iter(settings.iter().map(|it| &it["setting"])), names);
    let medians = medians.chain(settings.iter().map(|it| &it["median"]));
    for figures in medians.map(|it| it.as_object().expect("figures")) {
        assert!(figures.len() == 6 && figures.values().all(|it| it.as_f64() >= Some(0.0)), "{report}");
        assert!(figures["keys_per_second"].as_f64() > Some(0.0), "{report}");
    }
    Ok(())
}

#[test]
#[ignore = "long: 10 s"]
fn bench_measures_the_hand_over() -> io::Result<()> {
    let out = slotproof_says(&["bench", "--atomic", "--slots", "5001"])?;
    assert!(out.status.code() == Some(1) && out.stderr.contains("1 to 5000 slots"), "{}", out.text());
    measures(&[], &["handover"])
}

#[test]
#[ignore = "long: 30 s, needs Valkey 9.1 and Redis 8.8"]
fn bench_compares_the_hand_over_with_both_atomic_migrations() -> io::Result<()> {
    let paths = [valkey(), redis_8()].map(|program| match program {
        Program::Compatible(path) => path.to_string_lossy().into_owned(),
        other => panic!("{other:?} has no path"),
    });
    measures(&["--against", &paths.join(",")], &["handover", "valkey", "redis"])
}

#[test]
#[ignore = "slow"]
fn hand_overs_under_load_survive_their_operator_and_a_master_and_conform() -> io::Result<()> {
    let plan = Plan { keys: 4000, slots: 60, clients: 2, seed: 7 };
    let demo = run(tool(), plan, Strategy::Atomic, |_| ())?;
    assert_eq!(demo.verdict.violations, [], "seed {}", plan.seed);
    assert_eq!((demo.slots_at_target, demo.detours.asked), (60, 0));
    assert!(demo.verdict.confirmed > 0 && demo.keys_moved > 0, "{:?}", demo.verdict);
    let report = conform(&demo.traces()?).map_err(|d| io::Error::other(d.to_string()))?;
    assert_eq!(report.violations, Vec::<String>::new());
    assert!(report.coverage.0.contains_key("election: won"), "{report}");
    assert!(!report.coverage.0.contains_key("command: SETSLOT NODE"), "{report}");
    Ok(())
}
