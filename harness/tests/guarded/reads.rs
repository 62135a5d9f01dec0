//! Tests of the warning about reads at replicas.

use super::*;

#[test]
#[ignore = "needs Redis 8.8"]
fn a_move_warns_only_if_clients_read_at_a_replica_of_its_source() -> io::Result<()> {
    let stage = Stage::new(&redis_8(), SOURCE)?;
    let [source, target, replica] = [SOURCE, TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    let warning = format!("Reads at the replica {} can miss moved keys", replica.address());
    let warns = |slot: u16, option: &str| {
        let (from, to) = (source.address(), target.address());
        let line =
            format!("reshard {from} --to {to} --ranges {slot} --yes --plan-time {PLAN_LIMIT} {option}");
        done(&words(&line)).map(|out| out.text().contains(&warning))
    };
    assert!(!warns(1, "")?);
    let mut reader = replica.connect()?;
    reader.ask(&["READONLY"])?;
    assert!(warns(2, "")?);
    replica.ask("CONFIG RESETSTAT")?;
    reader.ask(&["GET", "{06S}0"])?;
    assert!(warns(3, "--no-plan")?);
    Ok(())
}
