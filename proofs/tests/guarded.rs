//! Claim: the guarded move avoids each finding about a move key by key that needs no fault, and a key outlives its
//! target. Each test writes its scripts from the recipe, and has the order of `redis-cli` as its control.

use slotproof_model::check::questions::NeverSpec;
use slotproof_model::check::scenario::{Expect, Scenario};
use slotproof_model::check::world::World;
use slotproof_model::recipe::{Attempt, Command, Method, Script, SlotMove, Stage, Step, Wait};
use slotproof_model::{NodeId, Rules, nodes_conf};
use slotproof_proofs::{built_in, explore};

pub(crate) const SERVERS: [&str; 3] = ["redis_7_0", "redis_8", "valkey_9_1"];
/// An operator at this line still reacts to a failover.
pub(crate) const NOT_FINISHED: &str = "wait operator(1).done";

fn id(name: char) -> NodeId {
    NodeId::from_seed(name.into())
}

pub(crate) fn lines(slot: usize, steps: &[Step], attempt: Attempt) -> Vec<String> {
    let name = |it: &NodeId| ('A'..='Z').filter(|name| id(*name) == *it).collect::<String>();
    Script::new(slot, &name, attempt).lines(steps)
}

pub(crate) fn recipe(from: char, to: char, replicas: &str, method: Method) -> SlotMove {
    let mut recipe = SlotMove::new(id(from), id(to)).guarded(replicas.chars().map(id));
    recipe.method = method;
    recipe
}

/// Returns the lines of these moves, with their barriers.
fn moves(all: &[(char, char, usize)], method: Method) -> Vec<String> {
    let mut script = Vec::new();
    for &(from, to, slot) in all {
        let recipe = recipe(from, to, "", method);
        let barrier = Vec::from_iter(recipe.barrier().map(Step::Wait));
        script.extend(lines(slot, &[&barrier[..], &recipe.steps(), &barrier].concat(), Attempt::First));
    }
    script.dedup();
    script
}

pub(crate) fn world(like: &str, rules: &str, script: Vec<String>, properties: &[&str]) -> Scenario {
    let expect = properties.iter().map(|name| (name.to_string(), Expect::Holds)).collect();
    let mut world = Scenario { rules: rules.into(), expect, also_with: Vec::new(), ..built_in(like) };
    world.operators[0].script = script;
    world
}

pub(crate) fn never(state: &str) -> NeverSpec {
    NeverSpec { name: Some(state.into()), state: state.into(), at_rest: false, expect: Default::default() }
}

#[track_caller]
fn holds(world: Scenario) {
    let name = format!("{} under {}", world.name, world.rules);
    let e = explore(world);
    assert!(e.violated().is_empty(), "{name}: {}", e.transcript(e.violated()[0]));
    assert!(
        e.report.complete() && e.world.untried().keys().all(|line| line == NOT_FINISHED),
        "{name}: {:?}",
        e.world.untried()
    );
}

#[track_caller]
fn violates(world: Scenario, property: &str) {
    let name = format!("{} under {}", world.name, world.rules);
    let world = World::new(world).expect("a world");
    let only = world.all_properties().into_iter().filter(|it| it.name() == property);
    let report = world.search().only(only).stop_at_violation().run().expect("a report");
    assert!(report.counterexample(property).is_some(), "{name}");
}

/// Explores the world of a finding with other moves, and with further lines after them.
fn is_avoided(like: &str, all: &[(char, char, usize)], then: &[&str], servers: &[&str]) {
    let with = |rules: &str, method| {
        let script = moves(all, method).into_iter().chain(then.iter().map(|it| it.to_string())).collect();
        world(like, rules, script, &["S6", "S7", "S8", "S10", "L1", "L2", "L5"])
    };
    violates(with(&built_in(like).rules, Method::RedisCli), "S10");
    servers.iter().for_each(|rules| holds(with(rules, Method::Guarded)));
}

#[test]
#[ignore = "slow"]
fn an_epoch_that_is_not_known_costs_no_slot() {
    is_avoided("migration-ring", &[('A', 'B', 1), ('B', 'C', 4)], &[], &SERVERS);
}

#[test]
#[ignore = "slow"]
fn a_later_epoch_of_the_source_costs_no_slot() {
    is_avoided("migration-new-epoch", &[('A', 'B', 1)], &["A: BUMPEPOCH", "A: PUBLISH"], &SERVERS);
    is_avoided("migration-stale-header", &[('A', 'B', 1)], &["A: BUMPEPOCH"], &SERVERS);
}

#[test]
#[ignore = "slow"]
fn a_slot_may_move_on_at_once() {
    is_avoided(
        "valkey-import-claims",
        &[('A', 'B', 1), ('B', 'C', 1)],
        &[],
        &["redis_7_2_4", "redis_8", "valkey_9_1"],
    );
}

/// A late heartbeat has left a note at the next target that the owner does not claim the slot. No command
/// shows this note, and from Redis 7.0.13 to 7.2.3 SETSLOT does not remove it.
#[test]
#[ignore = "slow"]
fn no_barrier_removes_the_note_of_redis_7_0() {
    let script = moves(&[('A', 'B', 1), ('B', 'C', 1)], Method::Guarded);
    violates(world("valkey-import-claims", "redis_7_0", script, &["S10"]), "S10");
}

#[test]
#[ignore = "slow"]
fn agreement_alone_does_not_stop_a_late_heartbeat() {
    let script = moves(&[('A', 'B', 1), ('B', 'C', 1)], Method::Guarded);
    let script = script.iter().map(|line| line.replace("settle ", "wait ")).collect();
    violates(world("valkey-import-claims", "valkey_9_1", script, &["S10"]), "S10");
}

#[test]
fn a_slot_may_move_just_after_a_failover() {
    is_avoided("redis8-epoch-goes-back", &[('B', 'R', 1)], &[], &SERVERS);
}

#[test]
fn a_verdict_names_the_barrier_as_an_assumption() {
    for word in ["wait", "settle"] {
        let mut world = built_in("atomic-valkey-onward");
        world.operators[0].script.push(format!("{word} A.up"));
        // This budget is checked against the steps, and a condition against the budgets.
        world.faults.job_losses = built_in("failover-moved-key").faults.deaths;
        assert_eq!(world.conditions().iter().any(|(_, text)| text.contains("`settle`")), word == "settle");
        World::new(world).expect("a world");
    }
}

/// Returns the world in which the target B dies while a key moves, and the operator opens the slot at R.
fn target_dies(rules: &str, method: Method, clients: usize) -> Scenario {
    let keys = lines(1, &recipe('A', 'B', "R", method).steps_of(&[Stage::Keys]), Attempt::First);
    let mut world = world("failover-moved-key", rules, [keys, vec![NOT_FINISHED.into()]].concat(), &["S6m"]);
    let again = lines(1, &recipe('A', 'R', "", method).opening(), Attempt::AfterReplacement);
    let replaced = "wait R.is_master && A.sees(R).is_master".to_string();
    world.operators[0].recover = vec![[vec![replaced], again].concat()];
    Scenario { clients, untried: [NOT_FINISHED.into()].into(), ..world }
}

#[test]
#[ignore = "slow"]
fn a_key_outlives_its_target() {
    for rules in SERVERS {
        violates(target_dies(rules, Method::RedisCli, 0), "S6m");
        holds(target_dies(rules, Method::Guarded, 0));
    }
}

#[test]
#[ignore = "slow"]
fn the_journal_can_bring_back_a_key_that_a_client_has_just_deleted() {
    let mut world = target_dies("valkey_9_1", Method::Guarded, 1);
    world.expect.insert("S8".into(), Expect::Violated);
    violates(world, "S8");
}

#[test]
#[ignore = "long: 40 s"]
fn the_operator_may_be_killed_at_any_step() {
    for rules in SERVERS {
        let steps = recipe('A', 'B', "R", Method::Guarded).steps();
        let properties = ["S6", "S7", "S8", "S10", "L1", "L2"];
        let mut world = world("failover-moved-key", rules, lines(1, &steps, Attempt::First), &properties);
        let operator = &mut world.operators[0];
        (operator.deaths, operator.goes_on) = (1, false);
        operator.resume = vec![lines(1, &steps, Attempt::Again)];
        world.nodes.iter_mut().for_each(|node| (node.migrating, node.importing) = Default::default());
        holds(Scenario { clients: 1, faults: Default::default(), ..world });
    }
}

#[test]
#[ignore = "long: 80 s"]
fn a_former_target_of_valkey_does_not_take_its_shard_back() {
    let with = |rules: &str, former: &[NodeId]| {
        let recipe =
            recipe('A', 'R', "", Method::Guarded).after_targets(former.to_vec(), &Rules::valkey_9_1());
        let replaced = "wait R.is_master && A.sees(R).is_master".to_string();
        let mut script = [vec![replaced], lines(1, &recipe.steps(), Attempt::AfterReplacement)].concat();
        // The source has no replica.
        script.retain(|line| !line.contains("DROP"));
        let mut world = world("failover-moved-key", rules, script, &["S6m"]);
        world.faults.absences = std::mem::take(&mut world.faults.deaths);
        let options = &mut world.options;
        (options.late_failures, options.late_retries, options.outdated_messages) = (true, true, false);
        (options.early_answers, options.pauses_below_timeout) = (true, true);
        world
    };
    violates(with("valkey_9_1", &[]), "S6m");
    holds(with("valkey_9_1", &[id('B')]));
    holds(with("redis_8", &[]));
}

/// B took a slot at epoch 4, and crashed before anybody heard of it. R was elected at that epoch, and B is back.
const UNHEARD_EPOCH: &str = r#"
name = "unheard-epoch"
family = "failover"
about = "A former target returns with the epoch of its successor."
slots = 3
stale_headers = 0
node = [
    { name = "A", epoch = 1, slots = [0, 1], believes = [{ node = "B", epoch = 2, slots = [] }] },
    { name = "B", epoch = 4, slots = [2], believes = [{ node = "R", epoch = 2, slots = [], replica_of = "B" }] },
    { name = "R", epoch = 4, slots = [2], believes = [{ node = "B", epoch = 2, slots = [] }] },
]
key = [{ name = "k", slot = 0, at = "A", confirmed = true }]
operator = [{ script = ["wait A.up"] }]
options = { gossip = false }
expect = { S6m = "holds" }
"#;

/// Returns the next move to R, which has epoch 4 and has replaced B. `former` is the end of the line of B.
fn after_claim(former: &str, rules: &Rules) -> SlotMove {
    let (b, r) = (id('B'), id('R'));
    let text = format!("{r} :1@2 myself,master - 0 0 4 connected 2\n{b} :3@4 {former} connected\n");
    let view = nodes_conf::parse_view(text.as_bytes()).expect("a view").expect("nodes").saved;
    recipe('A', 'R', "", Method::Guarded).after_claim(b, r, &view, rules)
}

#[test]
fn no_key_moves_while_a_former_target_may_have_the_epoch_of_its_successor() {
    let recipe = after_claim("master,fail - 0 0 2", &Rules::redis_8());
    let waits = Vec::from_iter(recipe.preparation().into_iter().map(Step::Wait));
    for rules in SERVERS {
        let with = |waits: &[Step]| {
            let mut world = Scenario::parse(UNHEARD_EPOCH).expect("a world");
            world.operators[0].script = lines(0, &[waits, &recipe.steps()].concat(), Attempt::First);
            Scenario { rules: rules.into(), ..world }
        };
        violates(with(&[]), "S6m");
        let b_wins = explore(with(&waits));
        assert!(b_wins.report.complete() && b_wins.violated().is_empty(), "{rules}");
        // The smaller id wins a collision.
        let mut r_wins = with(&waits);
        r_wins.nodes.swap(1, 2);
        holds(r_wins);
    }
}

#[test]
fn a_move_waits_only_for_a_former_target_that_can_win() {
    for (former, waits) in [
        ("master,fail - 0 0 2", [true, true]),
        ("master,fail - 0 0 3", [false, true]),
        (&format!("slave {} 0 0 2", id('R')), [false, false]),
    ] {
        let has_wait = |rules| after_claim(former, &rules).preparation().contains(&Wait::Demoted(id('B')));
        assert_eq!([Rules::redis_8(), Rules::valkey_9_1()].map(has_wait), waits, "{former}");
    }
}

/// The other way to outlive the target is to copy first, and to delete when its replicas have the copy. This
/// world begins where such an operator is killed between the two, and its pause has run out.
#[test]
fn a_copy_before_the_deletion_brings_deleted_keys_back() {
    for rules in SERVERS {
        let mut world = world("failover-moved-key", rules, vec!["A -> B: MOVE 1 REPLACE".into()], &["S8"]);
        world.keys[0].old_at = vec!["B".into(), "R".into()];
        violates(Scenario { clients: 1, faults: Default::default(), ..world }, "S8");
    }
}

/// The replica of a Valkey target can forget its new slot. A new epoch does not prevent that. Telling the
/// source first does, but then no master serves the slot for a moment, in each move.
#[test]
#[ignore = "slow"]
fn valkey_has_no_order_without_a_cost() {
    let with = |script: Vec<String>| world("valkey-replica-forgets-slot", "valkey_9_1", script, &["S6m"]);
    let recipe = recipe('A', 'B', "R", Method::Guarded);
    let usual = recipe.steps_of(&[Stage::NodeAtTarget, Stage::NodeAtSource]);
    let bump = [Step::send(id('B'), Command::Bump), Step::Wait(Wait::Agreement)];
    let source_first = [recipe.closing(), Step::send(id('B'), Command::Node(id('B')))];
    let (destroyed, unserved) =
        ("!nodes.exists(n, n.up && n.has(k))", "B.up && !A.claims(1) && !B.claims(1)");
    for (steps, cost) in
        [(&usual[..], destroyed), (&[&bump, &usual[..]].concat(), destroyed), (&source_first, unserved)]
    {
        let never = vec![never(destroyed), never(unserved)];
        let e = explore(Scenario { never, ..with(lines(1, steps, Attempt::First)) });
        let happens = |state: &&str| e.report.counterexample(state).is_some();
        assert!(e.report.complete());
        assert_eq!(Vec::from_iter([destroyed, unserved].into_iter().filter(happens)), [cost]);
    }
}
