//! The times and the replicas of a master that has stood still.

use slotproof_model::shard::Waking;
use slotproof_model::{Config, NodeId, NodeState, Rules, nodes_conf};

#[test]
fn a_replica_costs_the_rejoin_delay_after_the_majority() {
    let [me, voter, third, replica] = [1, 2, 3, 4].map(NodeId::from_seed);
    let table = format!(
        "{me} :0@0 myself,master - 0 0 1 connected 0\n{voter} :0@0 master - 0 0 2 connected 1\n\
         {third} :0@0 master - 0 0 3 connected 2\n{replica} :0@0 slave {me} 0 0 1 connected\n\
         vars currentEpoch 3 lastVoteEpoch 0\n"
    );
    let saved = nodes_conf::parse_for(table.as_bytes(), false).expect("a table").expect("a node").saved;
    let core = NodeState::from_saved(&saved, &Config::default());
    // A replica that answers may still win its election.
    for answers in [true, false] {
        let mut waking = Waking::after_standstill(&core, &Rules::hardened(), |_| 0).expect("a master");
        assert_eq!(waking.unheard(&core).len(), 3);
        if answers {
            waking.note_pong(replica);
        }
        assert!([0, 60_000].iter().all(|now| waking.judge(&core, *now, 1_000).holds_writes));
        waking.note_pong(voter);
        let held = [70_000, 70_999, 71_000].map(|now| waking.judge(&core, now, 1_000).holds_writes);
        assert_eq!(held, [true, true, false], "{answers}");
    }
}

#[test]
fn the_time_between_two_crons_is_no_standstill() {
    assert_eq!(
        [1, 15_000].map(|it| Waking::longest_gap_ms(&Rules::hardened(), it)),
        [Some(300), Some(15_000)]
    );
    assert_eq!(Waking::longest_gap_ms(&Rules::valkey_9_1(), 1), None);
}
