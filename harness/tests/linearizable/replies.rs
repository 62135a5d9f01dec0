//! What clients get in place of replies that the gate does not let pass, and from nodes that may lack writes.

use std::io;

use slotproof::admin::resp::{Connection, Value, info_field};
use slotproof::lab::torture::linearizable::Traffic;
use slotproof_model::views::Mistake;

use super::gate::{Sent, lines_with_data};
use super::*;

/// Returns the code of an error, or else the reply.
pub(super) fn code(reply: &Value) -> String {
    match reply {
        Value::Error(text) => text.split(' ').next().unwrap().into(),
        Value::Int(number) => number.to_string(),
        other => other.text().unwrap_or_else(|| format!("{other:?}")),
    }
}

fn pipeline(connection: &mut Connection, requests: &[&[&str]]) -> io::Result<Vec<String>> {
    requests.iter().for_each(|words| connection.push(words));
    connection.flush()?;
    Ok(connection.read_all(requests.len())?.iter().map(code).collect())
}

/// Returns a connection that has cached a key of a node, and the one that gets its invalidations.
fn caching(rig: &Rig, at: usize, key: &str) -> io::Result<[Connection; 2]> {
    let (mut reader, mut listener) = (rig.node(at).connect()?, rig.node(at).connect()?);
    let id = code(&listener.ask(&["CLIENT", "ID"])?);
    listener.ask(&["SUBSCRIBE", "__redis__:invalidate"])?;
    reader.ask(&["CLIENT", "TRACKING", "ON", "REDIRECT", &id])?;
    reader.ask(&["READONLY"])?;
    reader.ask(&["GET", key])?;
    Ok([reader, listener])
}

fn invalidates_all(listener: &mut Connection) -> io::Result<bool> {
    Ok(matches!(listener.read()?, Value::Array(parts) if parts.last() == Some(&Value::Nil)))
}

#[test]
#[ignore = "slow"]
fn a_stuck_gate_gives_errors_and_refuses_new_writes() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    let (list, cached) = (format!("{key}list"), format!("{key}cached"));
    let [_reader, mut listener] = caching(&rig, 0, &cached)?;
    let (popper, mut client) = (Sent::to(&rig, 0, &format!("BLPOP {list} 0"))?, rig.node(0).connect()?);
    rig.network.isolate(&[0]);
    let (incr, script) = (["INCR", &key], ["EVAL", "return redis.call('INCR', KEYS[1])", "1", &key]);
    let requests: [&[&str]; 8] =
        [&["GET", &key], &incr, &["PING"], &["MULTI"], &incr, &["EXEC"], &script, &["RPUSH", &list, "a"]];
    let doubt = "INDOUBT";
    assert_eq!(
        pipeline(&mut client, &requests)?,
        [doubt, doubt, "PONG", "OK", "QUEUED", doubt, doubt, doubt]
    );
    assert_eq!(code(&popper.reply()?), doubt);
    assert!(invalidates_all(&mut listener)?);

    let again = "TRYAGAIN";
    assert_eq!(pipeline(&mut client, &requests[..7])?, [again, again, "PONG", "OK", "QUEUED", again, again]);
    assert_eq!(client.call(&["SPUBLISH", &key, "message"])?, Value::Int(0));
    rig.network.heal(false);
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("3"), "the refused writes have not run");
    wait_for("writes run again", || Ok(client.ask(&incr)? == Value::Int(4)))
}

#[test]
#[ignore = "slow"]
fn a_planned_failover_waits_for_the_writes_that_another_member_holds_up() -> io::Result<()> {
    let shape = Shape { replicas: 2, node_timeout_ms: 120_000, ..Shape::default() };
    let (rig, key) = (Rig::start(tool(), shape)?, key());
    rig.network.block_only(Traffic::Data, &[0], &[6]);
    let write = Sent::to(&rig, 0, &format!("INCR {key}"))?;
    rig.node(3).fail_over()?;
    let reply = code(&write.reply()?);
    let log = rig.node(0).log()?;
    // On a busy machine, the other member may be dropped too late for the write.
    assert!(reply == "1" || reply == "INDOUBT" && log.contains("not confirmed it in time"), "{reply}");
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("1"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_master_that_ends_answers_its_held_writes() -> io::Result<()> {
    let rig = start_patient()?;
    rig.network.isolate(&[0]);
    let write = Sent::to(&rig, 0, &format!("INCR {}", key()))?;
    assert!(rig.node(0).ask("SHUTDOWN NOW").is_err(), "it gets no reply");
    assert_eq!(code(&write.reply()?), "INDOUBT");
    Ok(())
}

/// Returns a field of the INFO of node 0.
fn field(rig: &Rig, section: &str, name: &str) -> io::Result<String> {
    let text = rig.node(0).ask(&format!("INFO {section}"))?.text().unwrap();
    Ok(info_field(&text, name).unwrap().into())
}

/// Returns a cluster whose node 0 has a write that its successor lacks, and waits for a dump.
fn with_lost_write(mistake: Option<Mistake>) -> io::Result<Rig> {
    let rig = Rig::start(tool(), Shape { mistake, node_timeout_ms: 120_000, ..Shape::default() })?;
    rig.node(3).ask("CONFIG SET repl-diskless-sync-delay 1000")?;
    rig.network.isolate(&[0]);
    Sent::to(&rig, 0, &format!("SET {} lost", key()))?;
    rig.node(3).ask("CLUSTER FAILOVER FORCE")?;
    has_members(&rig, &[3])?;
    rig.network.heal(true);
    wait_for("the old master follows", || Ok(field(&rig, "replication", "role")? == "slave"))?;
    Ok(rig)
}

#[test]
#[ignore = "slow"]
fn a_deposed_master_shows_its_lost_write_by_no_command() -> io::Result<()> {
    let rig = with_lost_write(None)?;
    let mut client = rig.node(0).connect()?;
    client.ask(&["READONLY"])?;
    for line in lines_with_data(&rig)? {
        let reply = code(&client.call(&Vec::from_iter(line.split(' ')))?);
        assert!(["MASTERDOWN", "MOVED", "READONLY"].contains(&&*reply), "{line}: {reply}");
    }
    let (_, text) = crate::foreign_input::run(&["audit", &rig.node(3).address()]);
    assert!(
        text.contains("is no member") && !text.contains("refused-request") && !text.contains("last-copy"),
        "{text}"
    );
    assert_eq!(field(&rig, "slotkeys", "slot_keys")?, "0=1");
    drop(rig);
    let mistaken = with_lost_write(Some(Mistake::OutsiderShowsData))?;
    assert_eq!(mistaken.node(0).ask("KEYS *")?, Value::Array(vec![bulk(&key())]));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_member_without_its_stream_redirects_reads_and_invalidates_caches() -> io::Result<()> {
    let (mut rig, key) = (start_patient()?, key());
    let [mut reader, mut listener] = caching(&rig, 3, &key)?;
    rig.process(0).kill();
    assert!(invalidates_all(&mut listener)?);
    assert_eq!(pipeline(&mut reader, &[&["GET", &key], &["DBSIZE"]])?, ["MOVED", "MASTERDOWN"]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_member_that_is_cut_off_shows_no_data_once_its_master_has_gone_on() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    rig.node(0).ask(&format!("SET {key} old"))?;
    let [mut reader, mut listener] = caching(&rig, 3, &key)?;
    let requests: [&[&str]; 3] = [&["GET", &key], &["DBSIZE"], &["EXISTS", &key]];
    assert_eq!(pipeline(&mut reader, &requests)?, ["old", "1", "1"]);
    rig.network.isolate(&[3]);
    insist(&rig, &["SET", &key, "new"])?;
    assert_eq!(pipeline(&mut reader, &requests)?, ["MOVED", "MASTERDOWN", "MOVED"]);
    assert!(invalidates_all(&mut listener)?);
    assert_eq!(rig.node(3).info("cluster_view_is_member")?, "1", "it has not heard that it was dropped");
    rig.network.heal(false);
    wait_for("it serves again", || Ok(pipeline(&mut reader, &requests)? == ["new", "1", "1"]))
}

/// Reads until a read has waited for too long.
fn await_refusal(client: &mut Connection) -> io::Result<()> {
    wait_for("requests wait", || {
        Ok(matches!(client.call(&["GET", &key()])?, Value::Error(it) if it.contains("waited for too long")))
    })
}

#[test]
#[ignore = "slow"]
fn a_request_that_waits_too_long_for_a_failover_never_runs() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    let (incr, script) = (["INCR", &key], ["EVAL", "return redis.call('INCR', KEYS[1])", "1", &key]);
    let mut client = rig.node(0).connect()?;
    let paused = pipeline(&mut client, &[&["CLIENT", "PAUSE", "1500", "WRITE"], &incr])?;
    assert_eq!(paused, ["OK", "1"], "the pause of an operator has no limit");

    rig.network.block_only(Traffic::Bus, &[0], &[3]);
    rig.node(3).ask("CLUSTER FAILOVER")?;
    await_refusal(&mut client)?;
    let requests: [&[&str]; 7] = [&incr, &["PING"], &["MULTI"], &incr, &["EXEC"], &script, &["GET", &key]];
    let again = "TRYAGAIN";
    assert_eq!(pipeline(&mut client, &requests)?, [again, "PONG", "OK", "QUEUED", again, again, again]);
    rig.network.heal(false);
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("1"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_request_that_waits_too_long_for_a_hand_over_never_runs() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    // The source and its replica can freeze the slot, but no majority decides.
    let others = rig.network.others(&[0, 3]);
    rig.network.block_only(Traffic::Bus, &others, &rig.network.others(&[]));
    rig.node(0).ask(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {}", rig.network.name(1)))?;
    let (mut client, incr) = (rig.node(0).connect()?, ["INCR", &key]);
    await_refusal(&mut client)?;
    let again = "TRYAGAIN";
    let replies = pipeline(&mut client, &[&incr, &["MULTI"], &incr, &["EXEC"], &["FLUSHALL"]])?;
    assert_eq!(replies, [again, "OK", again, again, again]);
    rig.network.heal(false);
    assert_eq!(insist(&rig, &["GET", &key])?, Value::Nil);
    Ok(())
}
