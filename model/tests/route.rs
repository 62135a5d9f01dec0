//! Every answer of routing, in the order in which the rules of Redis 7.0 decide (`getNodeByQuery`).

use slotproof_model::{
    Address, Config, Copied, EndpointType, Epoch, Flags, Input, NoKeys, NodeId, NodeState, RequestKind,
    Route, RouteTable, Rules, Saved, SavedNode, Slot, SlotSet, Timer,
};

const A: u16 = 0;

fn id(n: u16) -> NodeId {
    NodeId::parse(format!("{n:040}").as_bytes()).unwrap()
}

/// The table of a node in a cluster of three masters. Node n owns slot n. Slot 3 has no owner,
/// unless `covered` is true. Slot 0 migrates to node 1, and slot 1 is imported from node 1.
fn table(me: u16, covered: bool, config: &Config) -> RouteTable {
    let nodes = (0..3).map(|n| {
        let mut slots = SlotSet::new(4);
        slots.insert(Slot::new(n));
        if n == 2 && covered {
            slots.insert(Slot::new(3));
        }
        let flags = if n == me { Flags::MASTER.with(Flags::MYSELF) } else { Flags::MASTER };
        SavedNode {
            id: id(n),
            address: Address { ip: format!("10.0.0.{n}").into(), port: 7000 + n, pport: 0, cport: 17000 },
            hostname: (n == 1).then(|| "one.example".into()),
            flags,
            master: None,
            config_epoch: Epoch(1),
            slots,
        }
    });
    let saved = Saved {
        me: id(me),
        current_epoch: Epoch(1),
        last_vote_epoch: Epoch(0),
        nodes: nodes.collect(),
        migrating: [(Slot::new(0), id(1))].into(),
        importing: [(Slot::new(1), id(1))].into(),
    };
    let mut state = NodeState::from_saved(&saved, config);
    let mut out = slotproof_model::Effects::new();
    for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
        state.step(config, input, &NoKeys, &mut out);
    }
    state.route_table(config)
}

fn config() -> Config {
    Config { slots: 4, ..Config::default() }
}

/// Routes a request. Keys are numbers: the slot of a key is the number modulo 4, and keys below 100
/// exist.
fn route(table: &RouteTable, kind: RequestKind, keys: &[u32]) -> Route {
    table.route(kind, keys.iter().copied(), |k| Slot::new((k % 4) as u16), |k| *k < 100)
}

fn plain() -> RequestKind {
    RequestKind::default()
}

#[test]
fn a_request_without_keys_is_served_whatever_the_state() {
    let t = table(A, false, &config());
    assert!(!t.state_ok());
    assert_eq!(route(&t, plain(), &[]), Route::Serve);
}

#[test]
fn the_first_key_without_owner_comes_before_everything() {
    let t = table(A, false, &config());
    assert_eq!(route(&t, plain(), &[3, 4]), Route::SlotNotServed);
    assert_eq!(route(&t, plain(), &[2, 3]), Route::CrossSlot, "a bad pair comes before a bad state");
    assert_eq!(route(&t, plain(), &[2]), Route::Down);
}

#[test]
fn a_node_serves_its_own_slots_and_redirects_for_others() {
    let t = table(A, true, &config());
    assert!(t.state_ok());
    assert_eq!(route(&t, plain(), &[0]), Route::Serve);
    assert_eq!(route(&t, plain(), &[2]), Route::Moved(Slot::new(2), id(2)));
    assert_eq!(route(&t, plain(), &[2, 6]), Route::Moved(Slot::new(2), id(2)));
    assert_eq!(route(&t, plain(), &[0, 1]), Route::CrossSlot);
}

#[test]
fn an_own_slot_that_does_not_move_is_served_alone_and_only_while_the_cluster_is_up() {
    let t = table(2, true, &config());
    assert_eq!(route(&t, plain(), &[2, 102]), Route::Serve);
    assert_eq!(route(&t, plain(), &[2, 3]), Route::CrossSlot);
    assert_eq!(route(&table(2, false, &config()), plain(), &[2]), Route::Down);
}

#[test]
fn a_migrating_slot_asks_for_what_is_missing() {
    let t = table(A, true, &config());
    let ask = Route::Ask(Slot::new(0), id(1));
    assert_eq!(route(&t, plain(), &[100]), ask);
    assert_eq!(route(&t, plain(), &[100, 104]), ask);
    assert_eq!(route(&t, plain(), &[0, 100]), Route::TryAgain);
    assert_eq!(route(&t, plain(), &[0, 4]), Route::Serve);
    let migrate = RequestKind { migrate: true, write: true, ..plain() };
    assert_eq!(route(&t, migrate, &[0, 100]), Route::Serve);
    let mut config = config();
    config.rules.migrating_tryagain = false;
    assert_eq!(route(&table(A, true, &config), plain(), &[0, 100]), ask, "before 7.0.3");
}

#[test]
fn an_importing_slot_serves_who_was_sent() {
    let t = table(A, true, &config());
    assert_eq!(route(&t, plain(), &[1]), Route::Moved(Slot::new(1), id(1)));
    let asking = RequestKind { asking: true, ..plain() };
    assert_eq!(route(&t, asking, &[1]), Route::Serve);
    assert_eq!(route(&t, asking, &[101]), Route::Serve, "one key may be new here");
    assert_eq!(route(&t, asking, &[1, 101]), Route::TryAgain);
    assert_eq!(route(&t, asking, &[101, 101]), Route::Serve, "the same key twice is one key");
    assert_eq!(
        route(&t, asking, &[2]),
        Route::Moved(Slot::new(2), id(2)),
        "ASKING opens nothing that is closed"
    );
}

#[test]
fn a_cluster_that_is_down_serves_reads_if_allowed() {
    let config = Config { allow_reads_when_down: true, ..config() };
    let t = table(A, false, &config);
    assert_eq!(route(&t, plain(), &[0]), Route::Serve);
    assert_eq!(route(&t, RequestKind { write: true, ..plain() }, &[0]), Route::DownForWrites);
    let shard = RequestKind { shard_pubsub: true, ..plain() };
    assert_eq!(route(&t, shard, &[0]), Route::Serve);
    let config = Config { allow_pubsubshard_when_down: false, ..config };
    assert_eq!(route(&table(A, false, &config), shard, &[0]), Route::Down);
}

#[test]
fn a_shard_channel_is_no_key() {
    let t = table(A, true, &config());
    let shard = RequestKind { shard_pubsub: true, ..plain() };
    assert_eq!(route(&t, shard, &[100]), Route::Serve, "nothing is missing in a migrating slot");
}

#[test]
fn a_redirection_names_the_preferred_endpoint() {
    let moved = Route::Moved(Slot::new(1), id(1));
    let text = |endpoint| table(A, true, &Config { endpoint, ..config() }).error_text(moved, true).unwrap();
    assert_eq!(text(EndpointType::Ip), "MOVED 1 10.0.0.1:7001");
    assert_eq!(text(EndpointType::Hostname), "MOVED 1 one.example:7001");
    assert_eq!(text(EndpointType::Unknown), "MOVED 1 :7001");
    let other = table(A, true, &Config { endpoint: EndpointType::Hostname, ..config() });
    assert_eq!(other.error_text(Route::Ask(Slot::new(2), id(2)), true).unwrap(), "ASK 2 ?:7002");
    assert_eq!(other.error_text(Route::Serve, true), None);
}

#[test]
fn a_hardened_replica_reads_only_the_slots_that_its_stream_has_brought() {
    let mut reported = SlotSet::new(4);
    reported.insert(Slot::new(0));
    let readable = |rules, copied| {
        let table = table(A, true, &Config { rules, ..config() });
        [0, 1].map(|slot| table.may_read_copy(Slot::new(slot), copied))
    };
    for (copied, expected) in [
        (Copied::new(true, Some(&reported)), [true, false]),
        (Copied::new(true, None), [true, true]),
        (Copied::new(false, Some(&reported)), [false, false]),
        (Copied::new(false, None), [false, false]),
    ] {
        assert_eq!(readable(Rules::hardened(), copied), expected, "{copied:?}");
        assert_eq!(readable(Rules::redis_7_0(), copied), [true, true], "{copied:?}");
    }
}
