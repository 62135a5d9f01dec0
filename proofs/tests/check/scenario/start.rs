//! Tests that a world starts as its file says, and that impossible starts are refused.

use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use slotproof_model::{Epoch, Flags, ManualFailover, Slot, Timer};
use stateright::Model;

use crate::check::explored;

fn file(a: &str, key: &str, rest: &str) -> String {
    format!(
        "name = 'x'\nfamily = 'gossip'\nabout = 'y'\nslots = 2\nstale_headers = 0\n\
         [[node]]\nname = 'A'\nepoch = 3\n{a}\n[[node]]\nname = 'B'\nepoch = 2\nslots = [1]\n\
         [[node]]\nname = 'C'\nepoch = 1\n[[key]]\nname = 'k'\nslot = 1\nat = 'B'\n{key}\n{rest}\n"
    )
}

/// Returns the number of steps to the nearest state that meets a condition.
fn steps(a: &str, key: &str, rest: &str, state: &str) -> Option<usize> {
    let text = file(a, key, &format!("{rest}\n[[reach]]\nname = 'it'\nstate = \"{state}\""));
    let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
    let report = explored(&world);
    assert!(report.complete(), "{:?}", report.bounds);
    report.counterexample("it").map(|c| c.path.steps.len())
}

#[test]
fn a_node_starts_with_what_the_file_says() {
    let now = |a: &str, state: &str| steps(a, "", "", state);
    let slots = "slots = [0]\n";
    assert_eq!(now(&format!("{slots}last_vote_epoch = 2"), "A.last_vote_epoch == 2"), Some(0));
    assert_eq!(now(&format!("{slots}just_started = true"), "!A.cluster_ok"), Some(0));
    assert_eq!(now(slots, "!A.cluster_ok"), None);
    let role = "believes = [{ node = 'C', replica_of = 'B' }]";
    assert_eq!(now(&format!("{slots}{role}"), "A.sees(C).replica_of == B"), Some(0));
    let reported = "believes = [{ node = 'C', flag = 'pfail', reported_by = ['B'] }]";
    assert_eq!(now(&format!("{slots}{reported}"), "A.sees(C).pfail"), Some(0));
    let forgot = "knows = ['B']\n";
    assert!(now(&format!("{slots}{forgot}"), "A.sees(C).known").is_some(), "gossip of B names C");
    let later = now(&format!("{slots}{forgot}blacklist = ['C']"), "A.sees(C).known");
    assert!(later > now(&format!("{slots}{forgot}"), "A.sees(C).known"), "{later:?}");
    assert_eq!(now(&format!("{slots}back_from_minority = true"), "!A.cluster_ok"), Some(0));
    let behind = steps("replica_of = 'B'", "old_at = ['A']", "", "A.copy(k) == 'old'");
    assert_eq!(behind, Some(0), "a replica may lag behind its master");
}

/// Returns a world in which R follows A. B and C are masters, too.
fn shard(head: &str, a: &str, others: &str, r: &str) -> World {
    let text = format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\n{head}\n\
         [[node]]\nname = 'A'\nepoch = 1\nslots = [0]\n{a}\n\
         [[node]]\nname = 'B'\nepoch = 2\nslots = [1]\n{others}\n\
         [[node]]\nname = 'C'\nepoch = 3\nslots = [2]\n{others}\n\
         [[node]]\nname = 'R'\nreplica_of = 'A'\n{r}\n"
    );
    World::new(Scenario::parse(&text).expect("a scenario")).expect("a world")
}

/// Returns the number of steps to the nearest state that the only question asks for.
fn nearest(world: &World) -> Option<usize> {
    let properties = world.all_properties().into_iter().map(|property| property.harmless(false));
    let report = world.search().only(properties).stop_at_violation().run().expect("a report");
    let found = report.counterexample("it").map(|c| c.path.steps.len());
    assert!(found.is_some() || report.complete(), "{:?}", report.bounds);
    found
}

#[test]
fn a_node_starts_with_what_only_its_memory_has() {
    let a = "unclaimed = [1]\nrecent_imports = [[0, 'B']]\nback_from_minority = true\n\
             writes_stopped_for = 'R'";
    let r = "epoch = 1\noutdated = true\nno_failover = true\nmanual_failover = 'catching-up'\n\
             believes = [{ node = 'B', flag = 'fail', reported_by = ['A'], \
             reported_before_fail = ['C'], takes_replicas = true }]";
    let world = shard("rules = 'hardened'\nexpect = { S3 = 'holds' }", a, "", r);
    let states = world.node_states(&world.init_states()[0]);
    let (a, r) = (&states[0].0, &states[3].0);
    let node_id = |position: usize| states[position].0.me();
    assert!(a.not_claiming().contains(Slot::new(1)) && !a.not_claiming().contains(Slot::new(2)));
    assert_eq!(a.recent_imports().get(&Slot::new(0)), Some(&node_id(1)));
    assert!(a.armed_timers().any(|timer| timer == Timer::RejoinDelay) && !a.state_ok());
    assert_eq!(a.manual_failover(), ManualFailover::Stopped(node_id(3)));
    assert!(a.peer(&node_id(3)).is_some_and(|p| p.flags.any(Flags::NOFAILOVER)));

    assert_eq!((r.myself().config_epoch, r.is_outdated()), (Epoch(1), true));
    assert!(r.myself().flags.any(Flags::NOFAILOVER));
    assert!(matches!(r.manual_failover(), ManualFailover::CatchingUp(_)));
    let b = r.peer(&node_id(1)).expect("R knows B");
    assert!(b.flags.any(Flags::MIGRATE_TO));
    let reports: Vec<_> = b.reports.iter().map(|report| (report.reporter, report.before_fail)).collect();
    assert_eq!(reports, [(node_id(0), false), (node_id(2), true)]);
}

#[test]
fn an_outdated_replica_waits_for_the_data_of_its_master() {
    let gets_data = |a: &str| {
        let world = shard("expect = { S3 = 'holds' }", a, "", "outdated = true");
        let start = world.init_states().swap_remove(0);
        let mut steps = Vec::new();
        world.actions(&start, &mut steps);
        let mut after = steps.into_iter().filter_map(|step| world.next_state(&start, step));
        after.any(|state| !world.node_states(&state)[3].0.is_outdated())
    };
    assert!(gets_data("") && !gets_data("down = true"));
}

#[test]
fn some_replicas_do_not_replace_a_dead_master() {
    let failed = "believes = [{ node = 'A', flag = 'fail' }]";
    let ask = "reach = [{ name = 'it', state = 'R.is_master' }]";
    let wins = |r: &str| nearest(&shard(ask, "down = true", failed, &format!("{failed}\n{r}")));
    assert!(wins("").is_some());
    assert_eq!([wins("outdated = true"), wins("no_failover = true")], [None, None]);
}

#[test]
fn a_manual_failover_is_under_way_at_the_start() {
    let ask = "reach = [{ name = 'it', state = 'R.is_master && A.up' }]";
    let wins = |part: &str| {
        nearest(&shard(ask, "writes_stopped_for = 'R'", "", &format!("manual_failover = '{part}'")))
    };
    let catching_up = wins("catching-up");
    assert!(catching_up.is_some() && catching_up < wins("asked"), "{catching_up:?}");
    assert_eq!(nearest(&shard(ask, "", "", "")), None);
}

#[test]
fn a_replica_moves_to_a_master_that_takes_replicas() {
    let ask = "reach = [{ name = 'it', state = 'R.replica_of == B' }]";
    let other = "[[node]]\nname = 'S'\nreplica_of = 'A'";
    let moves = |r: &str| nearest(&shard(ask, "", "", &format!("{r}\n{other}")));
    assert!(moves("believes = [{ node = 'B', takes_replicas = true }]").is_some());
    assert_eq!(moves(""), None);
}

#[test]
fn a_file_may_name_another_master_and_other_nodes() {
    let at = |disk: &str, state: &str| {
        let ask = format!("[faults]\ncrashes = 1\n[[reach]]\nname = 'it'\nstate = \"{state}\"");
        let text = file(&format!("slots = [0]\ndisk = {{ {disk} }}"), "", &ask);
        nearest(&World::new(Scenario::parse(&text).expect("a scenario")).expect("a world"))
    };
    let follows = "A.up && A.replica_of == B && !A.sees(C).known";
    assert_eq!(at("replica_of = 'B', knows = ['B']", follows), Some(2));
    assert_eq!(at("believes = [{ node = 'C', epoch = 0 }]", "A.up && A.sees(C).epoch == 0"), Some(2));
}

#[test]
fn a_restart_reads_what_is_on_disk() {
    let crash = "[faults]\ncrashes = { times = 1, nodes = ['A', 'B'] }";
    let at = |a: &str, key: &str, state: &str| steps(a, key, crash, state);
    let disk = "slots = [0]\ndisk = { epoch = 1, slots = [] }";
    assert_eq!(at(disk, "", "A.epoch == 1 && !A.claims(0) && A.up"), Some(2));
    assert_eq!(at("slots = [0]", "", "A.epoch == 1"), None);
    assert_eq!(at("slots = [0]", "unsaved_at = ['B']", "B.up && !B.has(k)"), Some(2));
    assert_eq!(at("slots = [0]", "", "B.up && !B.has(k)"), None);
    assert_eq!(at("slots = [0]", "old_at = ['A']", "A.copy(k) == 'old' && B.copy(k) == 'latest'"), Some(0));
}

/// No node can tell that a key was not saved. But the peers know if it was in the files before.
#[test]
fn a_hardened_master_does_not_start_from_an_old_backup() {
    let ask = "[faults]\ncrashes = { times = 1, nodes = ['B'] }\n[[reach]]\nname = 'it'\nstate = 'B.up && !B.has(k)'";
    let parse = |key: &str, backup: bool| {
        let node = format!("slots = [1]\nrules = 'hardened'\nold_backup = {backup}");
        Scenario::parse(&file("slots = [0]\nrules = 'hardened'", key, ask).replace("slots = [1]", &node))
    };
    let found = |backup| {
        nearest(&World::new(parse("unsaved_at = ['B']", backup).expect("a scenario")).expect("a world"))
    };
    assert_eq!([false, true].map(found), [Some(2), None]);
    assert!(parse("", true).is_err_and(|e| e.to_string().contains("lacks nothing")));
}

/// B took slot 0 back from A after the file was written.
#[test]
fn an_old_file_has_slots_that_belong_to_other_nodes_by_now() {
    let state = "B.up && B.claims(0)";
    let ask = format!(
        "[faults]\ncrashes = {{ times = 1, nodes = ['B'] }}\n[[reach]]\nname = 'it'\nstate = \"{state}\""
    );
    let text = file("slots = [0]", "", &ask)
        .replace("slots = [1]", "slots = [1]\ndisk = { epoch = 1, slots = [0, 1] }");
    let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
    // The rest of this world is large: two nodes claim slot 0.
    assert_eq!(nearest(&world), Some(2));
}

#[test]
fn an_election_is_under_way_at_the_start() {
    // Two of three masters are a majority. The vote of C has arrived at the start, so the vote of B
    // decides.
    let world = |election: &str, vote: u64| {
        format!(
            "name = 'x'\nfamily = 'failover'\nabout = 'y'\nslots = 3\nstale_headers = 0\n\
             node = [{{ name = 'A', epoch = 1, slots = [0], down = true }},\n\
             {{ name = 'B', epoch = 2, slots = [1], believes = [{{ node = 'A', flag = 'fail' }}] }},\n\
             {{ name = 'C', epoch = 3, slots = [2], last_vote_epoch = {vote}, current_epoch = 4, believes = [{{ node = 'A', flag = 'fail' }}] }},\n\
             {{ name = 'R', replica_of = 'A', current_epoch = 4, believes = [{{ node = 'A', flag = 'fail' }}], election = {{ {election} }} }}]\n\
             [expect]\nS3 = 'holds'\n[[reach]]\nname = 'it'\nstate = 'R.is_master'\n"
        )
    };
    let wins = |rules: &str| {
        let text = format!("rules = '{rules}'\n{}", world("epoch = 4, votes = ['C']", 4));
        let world = World::new(Scenario::parse(&text).expect("a scenario")).expect("a world");
        let report = explored(&world);
        assert!(report.complete() && report.counterexample("S3").is_none());
        report.counterexample("it").map(|c| c.path.steps.len())
    };
    // With the hardened rules the replica asks B again. With the rules of Redis it begins a new
    // election when the time for votes is over.
    assert!(wins("hardened") < wins("redis_7_0"), "{:?} {:?}", wins("hardened"), wins("redis_7_0"));
    let refused =
        |election: &str, vote: u64| Scenario::parse(&world(election, vote)).expect_err("refused").to_string();
    assert!(refused("epoch = 4, votes = ['C']", 0).contains("last_vote_epoch"));
    assert!(refused("epoch = 5", 4).contains("current_epoch"));
    assert!(refused("epoch = 4, votes = ['R']", 4).contains("it is a master"));
    let won = world("epoch = 4, votes = ['B', 'C']", 4)
        .replace("slots = [1],", "slots = [1], last_vote_epoch = 4,");
    let won = Scenario::parse(&won).expect_err("refused");
    assert!(won.to_string().contains("a majority"), "{won}");
    let slotless = world("epoch = 4, votes = ['F']", 4)
        .replace("{ name = 'R'", "{ name = 'F', last_vote_epoch = 4 }, { name = 'R'");
    let slotless = Scenario::parse(&slotless).expect_err("refused");
    assert!(slotless.to_string().contains("only a master with slots votes"), "{slotless}");
}

#[test]
fn a_slot_without_owner_is_a_cause() {
    // Slot 0 has no owner.
    let cause = |key: &str, rest: &str, untried: &str| {
        let text = file("", key, &format!("{rest}\n[expect]\nL1 = 'holds'"));
        Scenario::parse(&text).expect("a scenario").slot_without_owner(untried)
    };
    let all = cause("", "[[client]]", "client 1").expect("a cause");
    assert!(all.starts_with("no node owns slot 0 at the start, and nodes refuse"), "{all}");
    let partial = "[options]\nrequire_full_coverage = false\n[[client]]\nkeys = ['l']";
    let other = "[[key]]\nname = 'l'\nslot = 0\nat = 'A'";
    let one = cause(other, partial, "client 1").expect("a cause");
    assert_eq!(one, "no node owns slot 0 of \"l\" at the start");
    assert_eq!(cause(other, &partial.replace("'l'", "'k'"), "client 1"), None);
    assert_eq!(cause("", "", "A -> B: MOVE 0").as_deref(), Some("no node owns slot 0 at the start"));
    assert_eq!(cause("", "", "A -> B: MOVE 1"), None);
    assert_eq!(cause("", "", "crashes"), None);
}

#[test]
fn impossible_states_are_refused() {
    let crash = "[faults]\ncrashes = 1\n[expect]\nL1 = 'holds'";
    for (a, key, answer) in [
        ("current_epoch = 2", "", "below its own `epoch`"),
        ("current_epoch = 3\nlast_vote_epoch = 4", "", "greater than `current_epoch = 3`"),
        ("migrating = [[0, 'B']]", "", "does not own"),
        ("slots = [0]\nimporting = [[0, 'B']]", "", "which it owns"),
        ("blacklist = ['C']", "", "leave it out of `knows`"),
        ("believes = [{ node = 'C', reported_by = ['C'] }]", "", "another node"),
        ("slots = [1]", "", "belongs to \"A\" and to \"B\""),
        ("believes = [{ node = 'C', epoch = 4 }]", "", "no node has an epoch above 3"),
        ("disk = { epoch = 4 }", "", "older than the memory"),
        ("disk = { slots = [7] }", "", "there is no slot 7"),
        ("disk = { epohc = 1 }", "", "there is no key `epohc` here"),
        ("", "old_at = ['B']", "has its latest copy"),
        ("voted_about = ['X']", "", "there are A, B, C"),
        ("outdated = true", "", "`outdated`: it is a master"),
        ("manual_failover = 'asked'", "", "`manual_failover`: it is a master"),
        ("replica_of = 'B'\nmanual_failover = 'ready'", "", "give it an `election` too"),
        ("replica_of = 'B'\nmanual_failover = 'catching-up'", "", "`writes_stopped_for = \"A\"`"),
        ("writes_stopped_for = 'B'", "", "\"B\" does not follow it"),
        ("just_started = true\nback_from_minority = true", "", "has just started"),
        ("unclaimed = [7]", "", "there is no slot 7"),
        ("slots = [0]\nrecent_imports = [[0, 'B']]", "", "`target_outbids_source` is off"),
        ("rules = 'hardened'\nrecent_imports = [[0, 'B']]", "", "does not own slot 0"),
        ("former_owners = [[0, 'B']]", "", "`former_owners_count` is off"),
        ("rules = 'hardened'\nformer_owners = [[1, 'C']]", "", "slot 1 has an owner for it"),
        ("believes = [{ node = 'C', reported_before_fail = ['B'] }]", "", "is not FAIL for it"),
        ("believes = [{ node = 'C', replica_of = 'B', takes_replicas = true }]", "", "is no master"),
        ("disk = { replica_of = 'B', slots = [0] }", "", "owns no slots there"),
        ("disk = { knows = ['X'] }", "", "there are A, B, C"),
    ] {
        let error = Scenario::parse(&file(a, key, crash)).expect_err(a).to_string();
        assert!(error.contains(answer) && error.contains("line"), "{a}{key}: {error}");
    }
    let heard = file("current_epoch = 4\nbelieves = [{ node = 'C', epoch = 4 }]", "", crash);
    assert!(Scenario::parse(&heard).is_ok(), "A has heard of epoch 4");
    let at_replica = |key: &str| {
        let text = file("replica_of = 'B'", key, crash).replace("at = 'B'", "at = 'A'");
        Scenario::parse(&text).map(drop).map_err(|e| e.to_string())
    };
    let error = at_replica("").expect_err("its master lacks the key");
    assert!(error.contains("with `at = \"B\"`, \"A\" has the key too"), "{error}");
    assert_eq!(at_replica("exists = 'no'"), Ok(()), "no node has a copy at the start");
    let no_crash = file("disk = { epoch = 1 }", "", "[expect]\nL1 = 'holds'");
    assert!(Scenario::parse(&no_crash).expect_err("no restart").to_string().contains("`crashes`"));
}
