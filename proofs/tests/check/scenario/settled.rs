//! Tests the settled start.

use slotproof_model::Rules;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::check::world::World;
use stateright::Model;

/// Three masters with these epochs, of which the first ones have a replica.
fn cluster(head: &str, epochs: [u8; 3], replicas: usize) -> Scenario {
    let mut text =
        format!("{head}\nname = 'x'\nfamily = 'gossip'\nabout = 'y'\nslots = 3\nstale_headers = 0\n");
    for (slot, (name, epoch)) in ["A", "B", "C"].into_iter().zip(epochs).enumerate() {
        text += &format!("[[node]]\nname = '{name}'\nepoch = {epoch}\nslots = [{slot}]\n");
        if slot < replicas {
            text += &format!("[[node]]\nname = 'R{name}'\nreplica_of = '{name}'\n");
        }
    }
    Scenario::parse(&(text + "[expect]\nL3 = 'holds'")).expect("a scenario")
}

fn world(scenario: Scenario) -> World {
    World::new(scenario).expect("a world")
}

#[test]
fn an_idle_cluster_of_six_nodes_has_one_state() {
    for rules in Rules::SETS {
        let scenario = cluster(&format!("settled = true\nrules = '{rules}'"), [1, 2, 3], 3);
        assert_eq!(scenario.can_settle(), Ok(false), "{rules}");
        assert_eq!(Scenario::parse(&scenario.to_toml().expect("a text")).as_ref(), Ok(&scenario));
        assert_eq!(world(scenario).check(100).states, 1, "{rules}");
    }
}

#[test]
fn the_settled_start_is_a_state_of_the_world_without_the_key() {
    for rules in Rules::SETS {
        let scenario = cluster(&format!("rules = '{rules}'"), [1, 2, 3], 1);
        let (plain, settled) = (world(scenario.clone()), world(scenario.clone().with_settled_start()));
        let start = settled.node_states(&settled.init_states()[0]);
        let mut is_reached = false;
        let report = plain
            .search()
            .only([])
            .visitor(|s| {
                is_reached |= plain.node_states(s) == start;
            })
            .run()
            .expect("a report");
        assert!(is_reached, "{rules}");
        assert_eq!(scenario.can_settle(), Ok(report.states > 1), "{rules}");
    }
}

#[test]
fn a_collision_of_epochs_is_left_to_the_search() {
    let scenario = cluster("", [1, 1, 1], 0);
    let [plain, settled] =
        [scenario.clone(), scenario.with_settled_start()].map(|it| world(it).check(100_000).states);
    assert!(plain > 1 && settled == plain, "{plain}, {settled}");
}

#[test]
fn a_table_overrides_the_key_of_the_world() {
    let idle = |head: &str| world(cluster(head, [1, 2, 3], 1)).check(100).states;
    assert_eq!(idle("settled = false"), 8);
    assert_eq!(idle("settled = true\ndirectives = [{ nodes = ['B'], settled = false }]"), 2);
    let mistake = Scenario::parse("like = 'abort-during-ask'\nsettled = 'yes'").expect_err("no flag");
    assert_eq!(mistake.0, "line 2: `settled` is `true` or `false`");
}

#[test]
fn a_sweep_overrides_the_key() {
    let text = |settled: &str| format!("like = 'failover-force'\nrules = 'redis_8'\nsettled = {settled}");
    let start = |scenario: Result<Scenario, _>| {
        let world = world(scenario.expect("a scenario"));
        world.node_states(&world.init_states()[0])
    };
    for (own, swept) in [("false", "true"), ("true", "false")] {
        let changed = start(Scenario::parse_changed(&text(own), "settled", swept));
        assert_eq!(changed, start(Scenario::parse(&text(swept))));
        assert_ne!(changed, start(Scenario::parse(&text(own))));
    }
}
