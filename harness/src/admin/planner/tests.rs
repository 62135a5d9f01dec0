//! Tests plans of recorded clusters, without any connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::check::questions::NeverSpec;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::recipe::Atomic;
use slotproof_model::{Address, Flags, NodeId, Rules, SlotSet};

use super::crashes::{End, Kind, includes};
use super::laboratory::Laboratory;
use super::notes::Notes;
use super::slots::{Pair, pairs};
use super::snapshot::Snapshot;
use super::trial::{Round, Trial};
use super::*;
use crate::admin::manager::settings::Settings;
use crate::admin::manager::{Seen, set_of};

/// Returns a cluster in which all nodes agree. Each master has its slots and an epoch, and each
/// replica follows a master.
pub(super) fn cluster(masters: &[(std::ops::Range<u16>, u64)], replicas: &[usize], rules: &str) -> Snapshot {
    let id = |n: usize| format!("{n:040x}").parse::<NodeId>().expect("a name");
    let nodes: Vec<(Option<usize>, SlotSet, u64)> = masters
        .iter()
        .map(|(slots, epoch)| (None, set_of(slots.clone()), *epoch))
        .chain(replicas.iter().map(|m| (Some(*m), set_of([]), masters[*m].1)))
        .collect();
    let seen = |(n, (master, slots, epoch)): (usize, &(Option<usize>, SlotSet, u64))| Seen {
        id: id(n),
        address: Address { ip: "10.0.0.1".into(), port: 7000 + n as u16, pport: 0, cport: 17000 },
        flags: if master.is_some() { Flags::REPLICA } else { Flags::MASTER },
        master: master.map(id),
        epoch: *epoch,
        slots: Arc::new(slots.clone()),
    };
    let view: Vec<Seen> = nodes.iter().enumerate().map(seen).collect();
    let current = masters.iter().map(|m| m.1).max().unwrap_or(0);
    let server = Server::new(|name| (name == "slotproof_version").then_some("0.1.0"), Some(rules));
    let node = |(n, (master, slots, epoch)): (usize, &(Option<usize>, SlotSet, u64))| Node {
        id: id(n),
        address: format!("10.0.0.1:{}", 7000 + n),
        master: master.map(id),
        epoch: *epoch,
        current_epoch: current,
        slots: slots.clone(),
        migrating: BTreeMap::new(),
        importing: BTreeMap::new(),
        view: view.clone(),
        server: server.clone(),
        no_failover: false,
        is_volatile: false,
        is_down: false,
        settings: Settings::defaults(),
        reading: None,
        policy: Default::default(),
        views: slotproof_model::views::Setting::No,
    };
    Snapshot::of(nodes.iter().enumerate().map(node).collect())
}

/// Longer than any machine needs, so that a verdict does not depend on its speed.
pub(super) const UNLIMITED: Duration = Duration::from_secs(1_000_000);

pub(super) const ONE_CRASH: Faults = Faults { crashes: 1, power_failures: 0, cuts: 0 };
const ONE_POWER_FAILURE: Faults = Faults { crashes: 0, power_failures: 1, cuts: 0 };
const ONE_CUT: Faults = Faults { crashes: 0, power_failures: 0, cuts: 1 };

/// The first slots move from the first master to the second.
fn pair(snapshot: &Snapshot, slots: u16) -> Pair {
    let (from, to) = (snapshot.nodes[0].id, snapshot.nodes[1].id);
    let moves: Vec<Move> = (0..slots).map(|slot| Move { slot, from, to }).collect();
    pairs(&moves).remove(0)
}

fn explored(trials: &[Trial]) -> Vec<Tried> {
    let mut laboratory = Laboratory::new(UNLIMITED);
    // The worlds with which those of plans are compared have a further node.
    laboratory.max_states *= 8;
    laboratory.explore(trials, Duration::ZERO).unwrap_or_else(|e| panic!("{e}"))
}

/// Returns the result of a world, without the numbers of states.
fn verdict(tried: &Tried) -> (String, Harm, Vec<String>) {
    assert!(tried.complete, "{}: {:?}", tried.fault, tried.bounds);
    let mut broken: Vec<String> = tried.findings.iter().map(|f| f.property.clone()).collect();
    broken.sort_unstable();
    (tried.fault.clone(), tried.harm(), broken)
}

/// Returns masters with 300 slots each. The first one has the lowest epoch.
fn masters(count: u16) -> Vec<(std::ops::Range<u16>, u64)> {
    (0..count).map(|n| (n * 300..n * 300 + 300, u64::from(n) * 7 + 1)).collect()
}

/// Compares worlds in which one master looks on with worlds in which two do.
fn one_stands_for_two(faults: Faults, sets_of_rules: &[&str]) {
    for rules in sets_of_rules {
        let snapshot = cluster(&masters(4), &[], rules);
        let pair = pair(&snapshot, 10);
        let (observers, parts) = slots::observers(&snapshot, [&pair.from, &pair.to]);
        assert_eq!((observers.len(), parts), (2, 1));
        let verdicts = |present: usize| {
            let mut worlds = pair.worlds(&snapshot, faults, &Way::default(), &observers, present);
            // Each observer has a world of its own with a late heartbeat.
            worlds.retain(|it| it.round != Round::Delays);
            explored(&worlds).iter().map(verdict).collect::<Vec<_>>()
        };
        assert_eq!(verdicts(1), verdicts(2), "{rules}");
    }
}

#[test]
#[ignore = "slow"]
fn one_master_stands_for_all_that_look_on() {
    one_stands_for_two(ONE_CRASH, &["hardened"]);
}

#[test]
#[ignore = "slow"]
fn one_master_stands_for_all_under_the_rules_of_redis() {
    one_stands_for_two(ONE_CRASH, &["redis_7_0"]);
}

#[test]
#[ignore = "long: 300 s"]
fn one_master_stands_for_all_whatever_fails() {
    one_stands_for_two(ONE_POWER_FAILURE, &Rules::NAMES);
    one_stands_for_two(ONE_CUT, &Rules::NAMES);
}

/// The replica has the least name here, and the source the greatest. In the order of their roles the
/// worlds must have as many states as in that of the names.
#[test]
#[ignore = "slow"]
fn names_matter_only_for_nodes_that_take_new_epochs() {
    let mut snapshot = cluster(&masters(3), &[0], "redis_7_0");
    let renamed =
        |id: NodeId| format!("{:040x}", 9 - (id.as_str().as_bytes()[39] - b'0')).parse().expect("a name");
    for node in &mut snapshot.nodes {
        (node.id, node.master) = (renamed(node.id), node.master.map(renamed));
        node.view
            .iter_mut()
            .for_each(|seen| (seen.id, seen.master) = (renamed(seen.id), seen.master.map(renamed)));
    }
    let [by_role, by_name] = [true, false].map(|by_role| {
        let mut pair = pair(&snapshot, 10);
        pair.by_role = by_role;
        pair.trials(&snapshot, ONE_CRASH, &Way::default())
    });
    assert_ne!(by_role[0].scenario, by_name[0].scenario);
    let results =
        |trials: &[Trial]| explored(trials).iter().map(|t| (t.states, verdict(t))).collect::<Vec<_>>();
    assert_eq!(results(&by_role), results(&by_name));
}

/// Each other master gives a slot to one in the middle. Its epoch is greater or less than that of a
/// source, and the order of the names is the same for all.
#[test]
#[ignore = "slow"]
fn many_pairs_of_masters_have_few_worlds() {
    let snapshot = cluster(&masters(50), &(0..50).collect::<Vec<_>>(), "hardened");
    let to = snapshot.nodes[25].id;
    let sources = snapshot.voters().filter(|n| n.id != to).take(40);
    let moves: Vec<Move> =
        sources.filter_map(|n| Some(Move { slot: n.slots.iter().next()?.into(), from: n.id, to })).collect();
    let worlds = |pair: &Pair| pair.trials(&snapshot, ONE_CRASH, &Way::default());
    let pairs = pairs(&moves);
    let different: std::collections::HashSet<Scenario> =
        pairs.iter().step_by(5).flat_map(worlds).map(|t| t.scenario).collect();
    assert_eq!(different.len(), 2 * worlds(&pairs[0]).len());
}

/// Plans a reshard of the first slots from the first master to the second.
fn settings(snapshot: &mut Snapshot, id: NodeId) -> &mut Settings {
    &mut snapshot.nodes.iter_mut().find(|it| it.id == id).expect("a node").settings
}

fn planned(snapshot: &Snapshot, slots: u16, by: Tool, faults: Faults) -> Answer {
    let limits = Limits { faults, by, time: UNLIMITED };
    let part = Box::new(pair(snapshot, slots));
    let report = study::answer(
        snapshot,
        "10.0.0.1:7000",
        &[part],
        (&limits, Way { tool: by, ..Way::default() }),
        Notes::default(),
    );
    report.unwrap_or_else(|e| panic!("{e}")).answer
}

#[test]
fn an_order_that_loses_a_slot_is_found_and_a_better_one() {
    // Source and target both have the greatest epoch, so the claim of the target is not newer
    // (H08).
    let snapshot = cluster(&[(0..1000, 9), (1000..2000, 9), (2000..3000, 1)], &[], "redis_7_0");
    let answer = planned(&snapshot, 10, Tool::RedisCli, Faults::default());
    assert!(!answer.safe && answer.without_faults == Harm::KeyLost, "{answer}");
    assert!(answer.remedies.iter().any(|r| r.text.contains("slotproof cluster")), "{answer}");
    let text = answer.to_string();
    assert!(text.contains("NOT SAFE, even without a fault") && text.contains("10.0.0.1:7001"), "{text}");
    assert!(!text.contains("node_"), "{text}");
    let answer = planned(&snapshot, 10, Tool::Slotproof, Faults::default());
    assert!(answer.safe && answer.complete, "{answer}");
}

#[test]
fn a_reshard_without_replicas_survives_a_crash() {
    let answer = planned(&cluster(&masters(50), &[], "redis_7_0"), 10, Tool::Slotproof, ONE_CRASH);
    assert!(answer.safe && answer.complete, "{answer}");
    assert!(
        answer.to_string().starts_with("The cluster of 10.0.0.1:7000: 50 nodes, 50 masters with slots"),
        "{answer}"
    );
}

/// The source forgets that the slot is open, and accepts a new value of a key that has moved. It
/// deletes this value when it hears of the new owner.
#[test]
#[ignore = "slow"]
fn a_power_failure_can_undo_a_move_of_redis() {
    let of = |rules| planned(&cluster(&masters(3), &[], rules), 10, Tool::Slotproof, ONE_POWER_FAILURE);
    let answer = of("redis_7_0");
    assert!(answer.without_faults < Harm::Unreachable, "{answer}");
    let text = answer.to_string();
    for part in [
        "\nNOT SAFE against one power failure: a key is lost that a client has written.",
        "\nIf a node loses power and restarts at once: ",
        "\n    Read: slotproof explain S6 H21\n",
        "\n    - Start the nodes with cluster-rules hardened",
        "\nNot tried:\n    - crashes (plan --crashes 1 tries them)\n    - network partitions (plan --cuts \
         1 tries them)\n    - ",
    ] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    let answer = of("hardened");
    assert!(answer.safe && answer.complete, "{answer}");
}

/// Only the target has the rules of Redis. It takes a new epoch with the first slot, so both are on
/// disk. It takes the next slot without a new epoch, and can forget it.
#[test]
#[ignore = "slow"]
fn a_power_failure_can_undo_a_later_slot_only() {
    let mut snapshot = cluster(&masters(3), &[], "hardened");
    snapshot.nodes[1].server = cluster(&masters(1), &[], "redis_7_0").nodes[0].server.clone();
    let one = planned(&snapshot, 1, Tool::Slotproof, ONE_POWER_FAILURE);
    assert!(one.safe && one.complete, "{one}");
    let two = planned(&snapshot, 2, Tool::Slotproof, ONE_POWER_FAILURE);
    let unsafe_worlds = two.trials.iter().filter(|t| t.harm() >= Harm::Unreachable);
    let faults: Vec<&str> = unsafe_worlds.map(|t| t.fault.as_str()).collect();
    assert_eq!(faults, ["a node loses power after other slots have moved and restarts at once"], "{two}");
}

/// A cut hides the answer to a MIGRATE. Both nodes have the key then, so it can come back after a
/// client has deleted it.
#[test]
fn a_cut_can_break_off_a_migrate() {
    let answer = planned(&cluster(&masters(3), &[], "redis_7_0"), 10, Tool::Slotproof, ONE_CUT);
    assert!(answer.complete && answer.without_faults < Harm::KeyReturns, "{answer}");
    assert!(answer.with_faults >= Harm::KeyReturns, "{answer}");
    let text = answer.to_string();
    assert!(text.contains("SAFE against one network partition"), "{text}");
    assert!(text.contains("partitions that last longer than the node timeout"), "{text}");
}

#[test]
fn a_verdict_names_all_faults() {
    let faults = Faults { crashes: 1, power_failures: 1, cuts: 2 };
    assert_eq!(faults.against(), "against one crash, one power failure or 2 network partitions");
    let not_tried = faults.not_tried();
    assert!(not_tried.iter().any(|what| what == "faults of different kinds in one run"), "{not_tried:?}");
    assert!(!not_tried.iter().any(|what| what.contains("tries them")), "{not_tried:?}");
}

const TWO_CRASHES: Faults = Faults { crashes: 2, ..ONE_CRASH };

#[test]
#[ignore = "long: 15 s"]
fn a_reshard_without_replicas_survives_two_crashes() {
    let answer = planned(&cluster(&masters(3), &[], "redis_7_0"), 10, Tool::Slotproof, TWO_CRASHES);
    assert!(answer.safe && answer.complete, "{answer}");
    let text = answer.to_string();
    assert!(
        text.contains("\nSAFE against 2 crashes: ") && text.contains("\n    2 crashes at any moment: "),
        "{text}"
    );
}

/// Returns the worlds of a reshard in which exactly these crashes happen, one thing at a time.
fn worlds_with(snapshot: &Snapshot, kinds: &[Kind]) -> Vec<Trial> {
    let faults = Faults { crashes: kinds.len() as u8, ..ONE_CRASH };
    let mut trials = pair(snapshot, 10).trials(snapshot, faults, &Way::default());
    trials.retain(|it| {
        includes(&it.crashes, kinds) && includes(kinds, &it.crashes) && matches!(it.round, Round::Orderly(_))
    });
    trials
}

#[test]
fn any_two_nodes_can_end_in_one_run() {
    let snapshot = cluster(&masters(5), &[0, 1, 2, 3, 4], "hardened");
    let roles = ["source", "target", "source's", "target's", "other"];
    let trials = pair(&snapshot, 10).trials(&snapshot, TWO_CRASHES, &Way::default());
    let mut crashes: Vec<Kind> =
        roles.iter().flat_map(|role| [(*role, End::Death), (*role, End::Return)]).collect();
    crashes.extend([("operator", End::Operator), ("master", End::Restart)]);
    for (n, first) in crashes.iter().enumerate() {
        for second in &crashes[n + 1..] {
            let has_both = |it: &&Trial| it.crashes.contains(first) && it.crashes.contains(second);
            let rounds: Vec<Round> = trials.iter().filter(has_both).map(|it| it.round).collect();
            assert!(
                rounds.contains(&Round::Orderly(2)) && rounds.contains(&Round::Racing(2)),
                "{first:?} {second:?}"
            );
        }
    }
    assert!(trials.iter().any(|it| it.crashes == [("other", End::Death); 2]), "two other masters");
}

/// Checks that the worlds of a trial are valid, and that their files describe the same worlds.
fn reads_back(trial: &Trial) {
    let mut guessed = trial.scenario.clone();
    guessed.directives.extend(trial.guesses.iter().flat_map(|guess| guess.tables.clone()));
    for scenario in [&guessed].into_iter().chain(&trial.without_change) {
        let text = scenario.to_toml().expect("a text");
        assert_eq!(Scenario::parse(&text).as_ref(), Ok(scenario), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn the_file_of_each_world_reads_back_as_that_world() {
    let mut snapshot = cluster(&masters(3), &[0, 1], "hardened");
    let [master, other, replica, leaver] = [0, 2, 3, 4].map(|n| snapshot.nodes[n].id);
    snapshot.nodes[2].server = Server::new(|name| (name == "valkey_version").then_some("8.0.2"), None);
    snapshot.nodes[2].view.pop();
    snapshot.nodes[2].view[3].flags = Flags::MASTER.with(Flags::PFAIL);
    snapshot.nodes[4].no_failover = true;
    *settings(&mut snapshot, other) = Settings::default();
    settings(&mut snapshot, replica).set("cluster-replica-validity-factor", "0");
    let parts: [(&dyn Part, _); 4] = [
        (&pair(&snapshot, 10), None),
        (&pair(&snapshot, 10), Some(Atomic::Valkey)),
        (&failover::Successor::agreed(replica, master), None),
        (&members::Leaver { id: leaver, is_replaced: false, unlinked: Vec::new() }, None),
    ];
    for (part, atomic) in parts {
        let faults = Faults { crashes: 1, power_failures: 1, cuts: 1 };
        let trials = part.trials(&snapshot, faults, &Way { atomic, ..Way::default() });
        assert!(trials.len() > 5);
        trials.iter().for_each(reads_back);
    }
}

/// S6 would hold in a world without a key.
#[test]
fn a_world_is_validated_before_it_is_explored() {
    let snapshot = cluster(&masters(3), &[], "redis_7_0");
    let mut trial = pair(&snapshot, 10).trials(&snapshot, Faults::default(), &Way::default()).remove(0);
    trial.scenario.keys.clear();
    trial.scenario.never.clear();
    let error = Laboratory::new(UNLIMITED).one(&trial, UNLIMITED).expect_err("a mistake");
    assert!(error.to_string().contains("is about something that this world lacks"), "{error}");
}

/// Each world must be one that the checker accepts, whatever the cluster looks like.
#[test]
#[ignore = "long: 20 s"]
fn all_worlds_with_three_crashes_can_be_read() {
    let mut odd = cluster(&masters(5), &[0, 0, 1, 2], "redis_7_0");
    odd.nodes[7].no_failover = true;
    for snapshot in [odd, cluster(&masters(2), &[0], "hardened")] {
        let trials =
            |way: &Way| pair(&snapshot, 10).trials(&snapshot, Faults { crashes: 3, ..ONE_CRASH }, way);
        let (usual, kept) = (trials(&Way::default()), trials(&Way { no_failover: true, ..Way::default() }));
        assert!(
            usual.iter().map(|it| &it.fault).eq(kept.iter().map(|it| &it.fault)),
            "other ways have the same worlds"
        );
        for trial in usual.iter().chain(&kept).step_by(7) {
            reads_back(trial);
        }
    }
}

/// The tool goes on with the replica of the source, and then with that of the target.
#[test]
#[ignore = "slow"]
fn a_move_survives_the_end_of_both_of_its_masters() {
    let snapshot = cluster(&masters(3), &[0, 1], "hardened");
    let mut worlds = worlds_with(&snapshot, &[("source", End::Death), ("target", End::Death)]);
    assert_eq!(worlds.len(), 2, "one with commands, and one with clients");
    // The planner takes a violated question that it does not know for something untidy.
    let state = "nodes.filter(n, n.down).size() == 2 && operator(1).done \
                 && nodes.exists(n, n.up && n.is_master && n.claims(0) && n.has(key))";
    let moved = NeverSpec {
        name: Some("moved".into()),
        state: state.into(),
        at_rest: false,
        expect: Default::default(),
    };
    worlds[0].scenario.never.push(moved);
    let results = explored(&worlds);
    assert!(results.iter().all(|it| it.complete && it.harm() < Harm::Unreachable), "{results:?}");
    assert!(results[0].findings.iter().any(|it| it.property == "moved"));
}

/// A target that has no running replica confirms keys alone. A target and its replica that both die lose
/// keys without any reshard. If the replica returns, it has the keys but is not promoted (H57).
#[test]
fn a_loss_by_two_crashes_is_laid_to_the_change_only_if_it_needs_the_change() {
    let snapshot = cluster(&masters(3), &[1], "hardened");
    for (end, without_change) in [(End::Return, Harm::Unreachable), (End::Death, Harm::KeyLost)] {
        let world = worlds_with(&snapshot, &[("target", End::Death), ("target's", end)]).remove(0);
        let unchanged =
            Trial { scenario: world.without_change.clone().expect("a comparison"), ..world.clone() };
        let results = explored(&[world, unchanged]);
        assert!(results.iter().all(|it| it.complete), "{results:?}");
        assert_eq!([results[0].harm(), results[1].harm()], [Harm::KeyLost, without_change], "{end:?}");
    }
}

#[test]
fn a_loss_that_the_verdict_leaves_out_hides_no_value_of_an_unknown_directive() {
    let mut snapshot = cluster(&masters(3), &[1], "hardened");
    snapshot.nodes.iter_mut().for_each(|it| it.settings.set("cluster-require-full-coverage", "?"));
    let world = worlds_with(&snapshot, &[("target", End::Death), ("target's", End::Death)]).remove(0);
    let trials = studied(&snapshot, |_| vec![world.clone()]).answer.trials;
    let results = trials.iter().map(|it| (it.cause, it.scenario.contains("require_full_coverage = false")));
    assert_eq!(Vec::from_iter(results), [(Cause::Cluster, false), (Cause::Cluster, true)]);
}

/// Keys that have moved to a new master survive its end only if its replica may replace it without slots.
#[test]
#[ignore = "slow"]
fn a_new_master_is_replaced_before_it_has_a_slot_if_the_rules_allow_it() {
    for (rules, is_replaced) in [("hardened", true), ("redis_7_0", false)] {
        let snapshot = cluster(&[(0..300, 1), (0..0, 4), (300..600, 2), (600..900, 3)], &[1], rules);
        let mut worlds = pair(&snapshot, 10).trials(&snapshot, ONE_CRASH, &Way::default());
        worlds
            .retain(|it| it.round == Round::First && it.fault.contains("fails permanently while keys move"));
        let (fault, harm, _) = verdict(&explored(&worlds)[0]);
        assert_eq!(fault.ends_with("only if it has a slot by then"), !is_replaced, "{fault}");
        assert_eq!(harm < Harm::Unreachable, is_replaced, "{rules}: {harm:?}");
    }
}

/// A directive does not keep a master alive, so the worlds in which it ends for good stay.
#[test]
fn no_failover_removes_no_crash_from_the_search() {
    let mut snapshot = cluster(&masters(5), &[0, 1], "redis_7_0");
    let deaths = |snapshot: &Snapshot| {
        let trials = pair(snapshot, 10).trials(snapshot, ONE_CRASH, &Way::default());
        let of_pair = |it: &Trial| matches!(it.crashes[..], [("source" | "target", End::Death)]);
        trials.into_iter().filter(of_pair).map(|it| it.scenario).collect::<Vec<_>>()
    };
    let before = deaths(&snapshot);
    snapshot.nodes[5..].iter_mut().for_each(|replica| replica.no_failover = true);
    assert!(!before.is_empty() && before == deaths(&snapshot));
}

#[test]
fn the_headline_names_a_deleted_key_that_comes_back() {
    let answer = planned(&cluster(&masters(3), &[], "redis_7_0"), 10, Tool::Slotproof, ONE_CUT);
    let headline = answer.headline(&Notes::default());
    assert!(answer.safe && headline.contains(Harm::KeyReturns.noun()), "{headline}");
}

/// Nodes with the rules of Redis 7.0 refuse the command, so nothing is lost in their worlds.
#[test]
fn a_migration_that_never_runs_is_not_called_safe() {
    let snapshot = cluster(&masters(3), &[], "redis_7_0");
    let way = Way { atomic: Some(Atomic::Valkey), ..Way::default() };
    let quiet = pair(&snapshot, 10).trials(&snapshot, Faults::default(), &way).remove(0);
    let report = studied(&snapshot, |_| vec![quiet.clone()]);
    let tried = &report.answer.trials[0];
    assert!(tried.harm() == Harm::None && !tried.complete, "{tried:?}");
    assert_eq!(tried.bounds, [tried::NEVER_MADE]);
    assert_eq!((report.evidence, report.worlds.explored), (Evidence::None, 1));
    says(
        &report,
        &[
            "\nUNKNOWN ",
            "to the end, but the slot has moved in no run",
            "not tried: no atomic migration moves a slot in any run\n",
        ],
    );
}

/// A part with chosen worlds: as they are, and under the hardened rules.
struct Chosen([Vec<Trial>; 2]);

impl Part for Chosen {
    fn sentence(&self, _: &Snapshot) -> String {
        String::new()
    }

    fn trials(&self, _: &Snapshot, _: Faults, way: &Way) -> Vec<Trial> {
        self.0[usize::from(way.rules.is_some())].clone()
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        Vec::from_iter(part::hardened(snapshot, way))
    }

    fn left_out(&self, _: &Snapshot, _: u8, _: &Way) -> Vec<&'static str> {
        Vec::new()
    }
}

/// Returns the report of a plan that has only these worlds.
fn studied(snapshot: &Snapshot, worlds: impl Fn(&Way) -> Vec<Trial>) -> Report {
    let part = Chosen([None, Some("hardened")].map(|rules| worlds(&Way { rules, ..Way::default() })));
    let limits = Limits { faults: ONE_CRASH, by: Tool::Slotproof, time: UNLIMITED };
    study::answer(snapshot, "", &[Box::new(part)], (&limits, Way::default()), Notes::default())
        .expect("a plan")
}

#[track_caller]
fn says(report: &Report, parts: &[&str]) {
    let text = report.to_string();
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in {text}"));
}

fn briefly(report: &Report) -> String {
    report.briefly().iter().map(|event| format!("{event}\n")).collect()
}

#[test]
fn a_sample_is_the_evidence_until_all_orders_of_its_crashes_are_explored() {
    let snapshot = cluster(&masters(3), &[0], "redis_7_0");
    let mut twins = members::Leaver { id: snapshot.nodes[3].id, is_replaced: false, unlinked: Vec::new() }
        .trials(&snapshot, TWO_CRASHES, &Way::default());
    twins.retain(|it| it.crashes == [("operator", End::Operator); 2]);
    let [sample, both] = [1, 2].map(|count| studied(&snapshot, |_| twins[..count].to_vec()));
    assert_eq!([sample.evidence, both.evidence], [Evidence::Sampled, Evidence::Explored]);
    says(
        &sample,
        &["Only sampled, without races: 1 of 1", "Worlds: 0 explored to the end, 1 sampled, 0 cut off."],
    );
    assert!(briefly(&both).contains("\nWorlds: 1 explored to the end, 1 sampled, 0 cut off.\nAssumed in "));
    assert!(sample.summary().contains("\nWorlds: 0 explored to the end, 1 sampled"), "{}", sample.summary());
    assert!(!both.verdict.contains("sampled"), "{both}");
}

#[test]
fn a_remedy_that_was_sampled_is_not_called_explored() {
    let snapshot = cluster(&masters(3), &[1], "redis_7_0");
    let report = studied(&snapshot, |way| {
        let mut worlds = pair(&snapshot, 10).trials(&snapshot, ONE_CRASH, way);
        worlds.retain(|it| it.hazard == Some("H47"));
        worlds[0].scenario.options.one_at_a_time = true;
        worlds
    });
    says(&report, &["\nNOT SAFE", "- Start the nodes with cluster-rules hardened", " states, sampled).\n"]);
    assert!(briefly(&report).contains("one after the other (sampled):"), "{}", briefly(&report));
}

/// S16 says that the effects of a step do not fit its state. No other result of such a world counts.
#[test]
fn a_world_that_breaks_a_property_of_the_checker_is_not_called_safe() {
    let snapshot = cluster(&masters(3), &[], "redis_7_0");
    let mut quiet = pair(&snapshot, 10).trials(&snapshot, Faults::default(), &Way::default()).remove(0);
    quiet.scenario.mutation = Some(slotproof_model::mutation::Mutation::ForgetsRoutes);
    quiet.scenario.clients = 0;
    quiet.scenario.expect.clear();
    let report = studied(&snapshot, |_| vec![quiet.clone()]);
    says(
        &report,
        &["\nUNKNOWN ", "because the property that a node's effects match its state (S16) is violated"],
    );
}

/// The source keeps other slots while it gives some to the first target, and none after the second.
#[test]
fn the_last_target_of_a_source_takes_its_last_slot() {
    let snapshot = cluster(&masters(3), &[], "redis_7_0");
    let id = |n: usize| snapshot.nodes[n].id;
    let moves: Vec<Move> =
        (0..300).map(|slot| Move { slot, from: id(0), to: id(if slot < 100 { 1 } else { 2 }) }).collect();
    let classes =
        |pair: &Pair| pair.trials(&snapshot, Faults::default(), &Way::default())[0].words.slots.len();
    assert_eq!(pairs(&moves).iter().map(classes).collect::<Vec<_>>(), [4, 3]);
}

#[test]
fn each_kind_of_replica_comes_first_in_some_lineup() {
    let mut snapshot = cluster(&masters(3), &[0, 0, 0], "redis_7_0");
    assert_eq!(snapshot.lineups().0.len(), 1);
    let [master, usual, other] = [0, 3, 5].map(|n| snapshot.nodes[n].id);
    settings(&mut snapshot, other).set("cluster-replica-validity-factor", "0");
    let first = |lineup: &Snapshot| lineup.replica_of(&master).map(|n| n.id);
    let chosen: std::collections::BTreeSet<_> = snapshot.lineups().0.iter().filter_map(first).collect();
    assert_eq!(chosen, [usual, other].into());
}
