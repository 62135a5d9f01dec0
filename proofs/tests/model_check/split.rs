//! The README's lost write: an operator aborts a move while a client follows an ASK. It happens under the
//! rules of Redis. It cannot happen in a split, where the operator sends any slot commands in any order.
//! `docs/design/split.md` has the rules.

use stateright::{Checker, Model};

use super::setslot_migration::{ABORT, CLUSTER, PROPERTIES};
use super::world;
use crate::split::COMMANDS;

#[test]
fn an_aborted_migration_loses_a_write_in_redis_and_none_in_a_split() {
    let redis = world("redis_7_0", CLUSTER, ABORT, PROPERTIES).checker().spawn_bfs().join();
    redis.assert_any_discovery("S6");

    // Each read returns the last write, the slot can move, and `redis-cli --cluster fix` closes it.
    let split = COMMANDS.checker().spawn_bfs().join();
    split.assert_properties();
    assert_eq!(split.unique_state_count(), 5_410);
}
