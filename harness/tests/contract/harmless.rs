//! Work that harms no key and no client is not refused.

use std::io;

use slotproof::admin::manager::WayOn;

use super::{At, has_key, move_slot, with_replica};
use crate::support::{done, key_of, refused, says, slotproof, valkey};

#[test]
#[ignore = "slow"]
fn an_open_question_blocks_no_run_and_its_answer_holds_only_for_its_plan() -> io::Result<()> {
    let (_cluster, [first, _, third, _]) = with_replica(&slotproof())?;
    let other = |slot| done(&["reshard", &first, "--to", &first, "--ranges", slot, "--no-plan", "--yes"]);
    let mut console = At("Do you want to proceed", Some(|| other("2").map(drop)));
    move_slot(&mut console, 1, &third)?;
    assert!(console.1.is_none());
    let mut console = At("Do you want to proceed", Some(|| other("3").map(drop)));
    let error = move_slot(&mut console, 3, &third).unwrap_err().to_string();
    assert!(error.contains("has changed while the question was open"), "{error}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_move_whose_source_vanishes_before_the_first_slot_says_to_repeat_it() -> io::Result<()> {
    let (mut cluster, [first, _, third, _]) = with_replica(&slotproof())?;
    let vanish = || {
        cluster.nodes[0].kill();
        io::Result::Ok(())
    };
    let error = move_slot(&mut At("Do you want to proceed", Some(vanish)), 0, &third).unwrap_err();
    let text = error.to_string();
    assert!(text.starts_with(&first) && text.contains("\nNo slot was moved"), "{text}");
    assert_eq!(WayOn::of(&error), Some(WayOn::Repeat), "{text}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_monitor_stops_no_failover() -> io::Result<()> {
    let (cluster, [.., replica]) = with_replica(&slotproof())?;
    cluster.nodes[0].ask("ACL SETUSER keyless on >secret +@all")?;
    cluster.nodes[0].ask("ACL SETUSER monitor on >secret ~* &* +info +cluster|info +get")?;
    refused(&["failover", &replica], ": monitor.");
    cluster.nodes[0].ask("ACL SETUSER monitor -get")?;
    says(&done(&["failover", &replica])?, &[": keyless, monitor."]);
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_replica_that_cannot_log_in_leaves_unless_its_master_has_lost_a_value() -> io::Result<()> {
    let (mut cluster, [_, entry, _, replica]) = with_replica(&valkey())?;
    cluster.nodes[3].ask("CONFIG SET masterauth wrong")?;
    cluster.nodes[0].kill();
    cluster.nodes[0].restart()?;
    cluster.wait_settled()?;
    let set = |n, value| cluster.nodes[0].ask(&format!("SET {} {value}", key_of(0, n)));
    for n in [1, 0] {
        set(n, "other")?;
        refused(&["del-node", &entry, &replica], "may have the only copy");
    }
    set(0, "kept")?;
    says(&done(&["del-node", &entry, &replica])?, &["cannot log in"]);
    assert!(!has_key(&cluster.nodes[3])?);
    Ok(())
}
