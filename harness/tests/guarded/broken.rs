//! A MIGRATE that breaks off, and leaves its keys at both masters.

use slotproof::lab::cluster::{signal, wait_for};

use super::*;
use crate::support::slotproof;

type Fault = fn(&mut Cluster) -> io::Result<()>;

/// Returns the ID of the connection whose keys the target holds back, once it is not `former`.
fn await_migrate(cluster: &Cluster, former: &str) -> io::Result<String> {
    let mut found = None;
    wait_for("MIGRATE waits", || {
        let clients = cluster.nodes[TARGET].ask("CLIENT LIST")?.text().unwrap_or_default();
        let blocked = clients.lines().filter(|line| line.contains(" flags=b"));
        found = blocked
            .filter_map(|line| line.split(['=', ' ']).nth(1))
            .find(|id| *id != former)
            .map(String::from);
        Ok(found.is_some())
    })?;
    Ok(found.unwrap_or_default())
}

/// The source repeats its MIGRATE once.
const CONNECTION_BREAKS: Fault = |cluster| {
    let mut id = String::new();
    (0..2).try_for_each(|_| {
        id = await_migrate(cluster, &id)?;
        cluster.nodes[TARGET].ask(&format!("CLIENT KILL ID {id}")).map(drop)
    })
};

const SOURCE_RESTARTS: Fault = |cluster| {
    cluster.nodes[SOURCE].kill();
    cluster.nodes[TARGET].ask("CLIENT KILL TYPE normal")?;
    cluster.nodes[SOURCE].restart()?;
    cluster.wait("the source serves", |c| Ok(c.nodes[SOURCE].ask("GET {06S}0").is_ok()))
};

/// Returns the exit status of a move. After the fault, a client sends this request to the source.
fn status(program: &Program, fault: Fault, request: &str) -> io::Result<Option<i32>> {
    let options = ["--appendonly", "yes", "--appendfsync", "always"];
    let mut stage = Stage(Cluster::start(2, program, &options, false)?);
    stage.0.form(2)?;
    let [source, target] = [SOURCE, TARGET].map(|n| &stage.0.nodes[n]);
    source.ask("MSET {06S}0 a {06S}1 b {06S}2 c")?;
    // A pause from the start would hold the messages of the barrier.
    target.ask("CONFIG SET min-replicas-to-write 1")?;
    let mut mover = stage.start(&stage.reshard("--no-plan --migration key-by-key"))?;
    stage.0.wait("a refused MIGRATE", |_| shows(source, "INFO commandstats", "cmdstat_migrate:"))?;
    target.ask("CLIENT PAUSE 600000 WRITE")?;
    target.ask("CONFIG SET min-replicas-to-write 0")?;
    await_migrate(&stage.0, "")?;
    signal(mover.0.id(), "STOP")?;
    fault(&mut stage.0)?;
    let [source, target] = [SOURCE, TARGET].map(|n| &stage.0.nodes[n]);
    target.ask("CLIENT UNPAUSE")?;
    // These copies stand for the requests that have arrived before the fault.
    for n in 0..2 {
        source.ask(&format!("MIGRATE {} {{06S}}{n} 0 60000 COPY", target.address().replace(':', " ")))?;
    }
    source.ask(request)?;
    signal(mover.0.id(), "CONT")?;
    let ended = mover.0.wait()?;
    assert!(ended.code().is_some(), "the tool has ended by a {ended}");
    Ok(ended.code())
}

fn only_a_key_that_comes_back_denies_success(program: &Program) -> io::Result<()> {
    for fault in [CONNECTION_BREAKS, SOURCE_RESTARTS] {
        assert_eq!(status(program, fault, "DEL {06S}0")?, Some(3));
        assert_eq!(status(program, fault, "DEL {06S}2")?, Some(0));
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_deleted_key_that_comes_back_is_reported() -> io::Result<()> {
    only_a_key_that_comes_back_denies_success(&slotproof())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn a_deleted_key_that_comes_back_on_redis_is_reported() -> io::Result<()> {
    only_a_key_that_comes_back_denies_success(&redis_8())
}

#[test]
#[ignore = "slow"]
fn a_repair_reports_a_key_that_is_deleted_between_busykey_and_the_comparison() -> io::Result<()> {
    for (is_planned, request, code) in
        [(false, "DEL", 3), (true, "DEL", 3), (false, "GET", 0), (true, "GET", 0)]
    {
        let cluster = Cluster::start(2, &slotproof(), &[], false)?;
        cluster.form(2)?;
        let [source, target] = [SOURCE, TARGET].map(|n| &cluster.nodes[n]);
        source.ask("MSET {06S}0 a {06S}1 b")?;
        target.ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", source.id()?))?;
        source.ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", target.id()?))?;
        source.ask(&format!("MIGRATE {} {{06S}}0 0 60000 COPY", target.address().replace(':', " ")))?;
        target.ask("CLIENT PAUSE 600000 WRITE")?;
        let entry = source.address();
        let words =
            if is_planned { ["plan", &entry, "fix", "--yes"] } else { ["cluster", "fix", &entry, "--yes"] };
        let mut repair = Process(Command::new(tool()).args(words).stdout(Stdio::null()).spawn()?);
        await_migrate(&cluster, "")?;
        signal(repair.0.id(), "STOP")?;
        target.ask("CLIENT UNPAUSE")?;
        source.ask(&format!("{request} {{06S}}0"))?;
        signal(repair.0.id(), "CONT")?;
        assert_eq!(repair.0.wait()?.code(), Some(code), "{words:?}, {request}");
    }
    Ok(())
}
