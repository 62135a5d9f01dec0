//! Claim: no master in a world waits for a replica that it has marked FAIL, because no real node does.

use slotproof_model::check::scenario::Scenario;
use slotproof_proofs::explore;

/// Returns whether a write is lost while a key moves from A to B. The replica R of `master` runs all the time.
/// With `is_marked`, that master has marked it FAIL at the start.
fn loses_a_write(master: char, is_marked: bool, rest: &str) -> bool {
    let believes = |of| match of == master && is_marked {
        true => ", believes = [{ node = 'R', flag = 'fail' }]",
        false => "",
    };
    let open = if master == 'A' { "migrating = [[1, 'B']]" } else { "importing = [[1, 'A']]" };
    let text = format!(
        "name = 'x'\nfamily = 'failover'\nabout = 'y'\nrules = 'hardened'\nslots = 3\nstale_headers = 0\n\
         node = [{{ name = 'A', epoch = 1, slots = [0, 1], migrating = [[1, 'B']]{} }}, \
         {{ name = 'B', epoch = 3, slots = [2], importing = [[1, 'A']]{} }}, \
         {{ name = 'R', replica_of = '{master}', {open} }}]\nexpect = {{ S6m = 'holds' }}\n{rest}\n\
         [options]\ngossip = false\nsuspicion_of = []\nclear_reports = true\noutdated_messages = false",
        believes('A'),
        believes('B'),
    );
    let report = explore(Scenario::parse(&text).expect("a scenario")).report;
    let loses = report.counterexample("S6m").is_some();
    assert!(loses || report.complete());
    loses
}

const IMPORT: &str = "key = [{ name = 'k', slot = 1, at = 'A', confirmed = true }]
operator = [{ script = ['A -> B: MOVE 1'] }, { script = ['R: FAILOVER TAKEOVER'] }]";

const ASK: &str = "key = [{ name = 'k', slot = 1, at = 'A', confirmed = true }]
client = [{ at = ['A'], follows = ['ask'] }]
operator = [{ script = ['wait A.down', 'R: FAILOVER TAKEOVER'] }]
faults = { deaths = 1, nodes = ['A'] }";

const SETSLOT: &str = "key = [{ name = 'k', slot = 1, at = 'B' }]
client = [{ does = ['write'], at = ['A', 'R'], follows = ['moved'] }]
operator = [{ script = ['B: SETSLOT 1 NODE B'] }, { script = ['wait B.down', 'R: FAILOVER TAKEOVER'] }]
faults = { crashes = 1, nodes = ['B'] }";

#[test]
#[ignore = "slow"]
fn each_step_of_a_move_goes_on_without_a_failed_replica() {
    for (master, rest) in [('B', IMPORT), ('A', ASK), ('B', SETSLOT)] {
        assert!(!loses_a_write(master, false, rest), "{rest}");
        assert!(loses_a_write(master, true, rest), "{rest}");
    }
}
