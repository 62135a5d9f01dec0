//! Tests of the tool with the atomic migrations of Valkey and Redis. A debug setting holds a job in one
//! state, so no test depends on speed.

mod judged;

use std::io::{self, BufRead, BufReader, Lines, Read};
use std::process::{ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value as Json;
use slotproof::admin::resp::Value;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Process, Program, signal};
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, done, redis_8, refused, says, tool, valkey, with_rules_of_redis};

/// The risks that each cluster of a test has.
const RISKS: &str =
    "master-without-replica,shard-on-one-host,majority-on-one-host,known-bug,master-not-replaceable";

fn slotproof_says(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), words, "", LIMIT)
}

/// Returns the exit status and the JSON of an audit.
fn audited(entry: &str) -> io::Result<(Option<i32>, Json)> {
    let out = slotproof_says(&["audit", entry, "--json", "--timeout", "60s", "--ignore", RISKS])?;
    Ok((out.status.code(), serde_json::from_str(&out.stdout)?))
}

/// Returns the `n`-th key of slot 0.
fn key(n: usize) -> String {
    format!("{{06S}}{n}")
}

/// Three masters, of which the first has keys in slot 0 and gives slots to the second.
struct Move {
    cluster: Cluster,
    is_valkey: bool,
    /// The number of keys at the start. A held Redis source waits 50 ms for each of them.
    keys: usize,
    from: String,
    to: String,
}

impl Move {
    fn new(program: &Program, is_valkey: bool, keys: usize) -> io::Result<Self> {
        let options = ["--enable-debug-command", "yes", "--repl-timeout", "600"];
        let cluster = Cluster::start(3, program, &options, false)?;
        cluster.form(3)?;
        let pairs: Vec<String> = (0..keys).map(|n| format!("{} first", key(n))).collect();
        cluster.nodes[0].ask(&format!("MSET {}", pairs.join(" ")))?;
        let (from, to) = (cluster.nodes[0].address(), cluster.nodes[1].address());
        Ok(Self { cluster, is_valkey, keys, from, to })
    }

    fn source(&self) -> &Node {
        &self.cluster.nodes[0]
    }

    fn words<'a>(&'a self, more: &[&'a str]) -> Vec<&'a str> {
        let words = [
            "reshard",
            &self.from,
            "--from",
            &self.from,
            "--to",
            &self.to,
            "--slots",
            "1",
            "--yes",
            "--no-plan",
        ];
        let way: &[&str] = if more.contains(&"--migration") { &[] } else { &["--migration", "atomic"] };
        [&words, way, more].concat()
    }

    /// Lets each job wait before its hand-over, or lets it go on.
    fn hold(&self, on: bool) -> io::Result<()> {
        let request = match self.is_valkey {
            true => format!("DEBUG SLOTMIGRATION PREVENT-PAUSE {}", u8::from(on)),
            false => format!("CONFIG SET rdb-key-save-delay {}", if on { 50_000 } else { 0 }),
        };
        self.source().ask(&request).map(drop)
    }

    /// Starts the tool, and returns when it has printed a line with this text.
    fn begin(&self, text: &str) -> io::Result<Running> {
        let mut command = Command::new(tool());
        command
            .args(["cluster", "--verbose"])
            .args(self.words(&[]))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = Process(command.spawn()?);
        let mut lines = BufReader::new(child.0.stdout.take().expect("piped")).lines();
        assert!(lines.any(|line| line.is_ok_and(|line| line.contains(text))), "no line with {text:?}");
        Ok(Running { child, lines })
    }

    /// The line of the tool while a job is held.
    fn held(&self) -> &'static str {
        if self.is_valkey { ": catching up with writes" } else { ": copying keys" }
    }

    #[track_caller]
    fn keys_are_at(&self, node: usize, keys: usize) -> io::Result<()> {
        assert_eq!(self.cluster.nodes[node].ask("DBSIZE")?, Value::Int(keys as i64));
        says(&done(&["check", &self.from])?, &[&format!("[OK] {keys} keys in")]);
        Ok(())
    }
}

struct Running {
    child: Process,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    /// Returns the exit status, and what the tool has printed since.
    fn end(mut self) -> io::Result<(Option<i32>, String)> {
        let mut said: String = self.lines.map_while(Result::ok).map(|line| line + "\n").collect();
        self.child.0.stderr.take().expect("piped").read_to_string(&mut said)?;
        Ok((self.child.0.wait()?.code(), said))
    }

    fn interrupt(self) -> io::Result<String> {
        signal(self.child.0.id(), "INT")?;
        let (status, said) = self.end()?;
        assert_eq!(status, Some(130), "{said}");
        Ok(said)
    }
}

/// Ctrl-C cancels a job. Another job outlives the tool, and the other commands leave it alone.
fn a_job_is_cancelled_and_found(it: &Move) -> io::Result<()> {
    it.hold(true)?;
    let said = it.begin(it.held())?.interrupt()?;
    assert!(
        said.contains(&format!("was cancelled. All nodes that answer agree that {} still owns", it.from)),
        "{said}"
    );
    let (status, json) = audited(&it.from)?;
    assert!(status == Some(0) && json["migrations"][0]["status"] == "cancelled", "{said}\n{json}");

    drop(it.begin(it.held())?);
    let (status, json) = audited(&it.from)?;
    let job = &json["migrations"][0];
    assert!(status == Some(0) && job["status"] == "running" && job["target"] == *it.to, "{json}");
    assert!(job["slots"][0][1] == 0 && json["migrations"][1].is_null(), "{json}");
    says(&done(&["check", &it.from])?, &["[OK] The job "]);
    says(&done(&["fix", &it.from, "--yes"])?, &["No slot needs a repair"]);
    for change in [&["fix"][..], &["reshard", "--from", &it.from, "--to", &it.to]] {
        let out = slotproof_says(&[&["plan", &it.from], change].concat())?;
        assert!(out.status.code() == Some(2) && out.stderr.contains("is under way"), "{}", out.text());
    }
    let said = it.begin(it.held())?.interrupt()?;
    assert!(said.contains("goes on, because this run has not started it"), "{said}");
    done(&["fix", &it.from, "--yes", "--take-back"])?;
    it.keys_are_at(0, it.keys)
}

/// Moves slot 0 while a client writes new keys to it. Each acknowledged key must arrive.
fn moves_while_a_client_writes(it: &Move, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let (mut client, stop) = (Client::new(std::slice::from_ref(&it.from))?, AtomicBool::new(false));
    let keys = std::thread::scope(|scope| {
        let writer = scope.spawn(|| -> io::Result<usize> {
            let mut keys = it.keys;
            while !stop.load(Ordering::Relaxed) {
                client.call(key(0).as_bytes(), &["SET", &key(keys), "later"]).done()?.ok()?;
                keys += 1;
            }
            Ok(keys)
        });
        let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        stop.store(true, Ordering::Relaxed);
        worked.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(writer.join().expect("no panic"))
    })?;
    it.keys_are_at(1, keys)?;
    let sent = it.source().ask("INFO commandstats")?.text().unwrap_or_default();
    assert!(!sent.contains("setslot") && !sent.contains("cmdstat_migrate:"), "{sent}");
    let (status, json) = audited(&it.from)?;
    assert!(status == Some(0) && json["migrations"][0].is_null(), "earlier jobs are made good: {json}");
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn jobs_of_valkey_are_cancelled_found_and_finished() -> io::Result<()> {
    let it = Move::new(&valkey(), true, 20)?;
    a_job_is_cancelled_and_found(&it)?;
    refused(&it.words(&["--stall-time", "1s"]), "has made no progress for 1s");

    it.cluster.nodes[1].ask("CONFIG SET maxmemory 1")?;
    let out = refused(&it.words(&[]), "has failed");
    assert!(out.stderr.contains(&format!("target {}: failed, \"Ran out of memory", it.to)), "{}", out.text());
    it.cluster.nodes[1].ask("CONFIG SET maxmemory 0")?;
    let (status, json) = audited(&it.from)?;
    assert!(status == Some(1) && json["findings"][0]["kind"] == "failed-migration", "{json}");

    // A second run waits for the job of a killed one, and then moves another slot.
    moves_while_a_client_writes(&it, || {
        drop(it.begin(it.held())?);
        let second = it.begin(it.held())?;
        it.hold(false)?;
        let (status, said) = second.end()?;
        assert!(
            status == Some(0) && said.contains("Moving slot 0 from") && said.contains("Moving slot 1 from"),
            "{said}"
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs Redis 8.8"]
fn jobs_of_redis_8_are_cancelled_found_and_finished() -> io::Result<()> {
    let it = Move::new(&redis_8(), false, 5000)?;
    a_job_is_cancelled_and_found(&it)?;
    it.hold(false)?;

    it.cluster.nodes[1].ask("DEBUG ASM-FAILPOINT import-main-channel syncslots-reply")?;
    let out = refused(&it.words(&[]), "because it has failed 3 times");
    assert!(out.stderr.contains("\"Main channel - "), "{}", out.text());
    let (status, json) = audited(&it.from)?;
    assert!(status == Some(1) && json["findings"][0]["kind"] == "failed-migration", "{json}");
    it.cluster.nodes[1].connect()?.ask(&["DEBUG", "ASM-FAILPOINT", "", ""])?;

    moves_while_a_client_writes(&it, || done(&it.words(&[])).map(drop))
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn no_job_is_cancelled_after_its_grant() -> io::Result<()> {
    let it = Move::new(&valkey(), true, 20)?;
    it.source().ask("CONFIG SET cluster-manual-failover-timeout 300000")?;
    it.cluster.nodes[1].ask("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1")?;
    let mut running = it.begin(": handing over the slots")?;
    signal(running.child.0.id(), "INT")?;
    assert!(running.lines.any(|line| line.is_ok_and(|line| line.contains("too late to cancel"))));
    it.cluster.nodes[1].ask("DEBUG SLOTMIGRATION PREVENT-FAILOVER 0")?;
    let (status, said) = running.end()?;
    assert_eq!(status, Some(0), "{said}");
    assert_eq!(it.cluster.nodes[1].ask("DBSIZE")?, Value::Int(it.keys as i64));

    // Someone else does cancel after the grant.
    it.cluster.nodes[1].ask("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1")?;
    let running = it.begin(": handing over the slots")?;
    it.cluster
        .wait("the grant", |c| Ok(format!("{:?}", states(&c.nodes[1])?).contains("failover-granted")))?;
    it.source().ask("CLUSTER CANCELSLOTMIGRATIONS")?;
    let (status, said) = running.end()?;
    assert!(status == Some(1) && said.contains(&format!("source {}: cancelled", it.from)), "{said}");
    Ok(())
}

/// Returns all texts in the jobs of a Valkey node.
fn states(node: &Node) -> io::Result<Vec<String>> {
    let Value::Array(jobs) = node.ask("CLUSTER GETSLOTMIGRATIONS")? else { return Ok(Vec::new()) };
    let fields =
        jobs.into_iter().flat_map(|job| if let Value::Array(fields) = job { fields } else { Vec::new() });
    Ok(fields.filter_map(|field| field.text()).collect())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn what_a_job_of_valkey_needs_is_checked_first() -> io::Result<()> {
    let it = Move::new(&valkey(), true, 20)?;
    let target = &it.cluster.nodes[1];
    for (node, right) in [(it.source(), "cluster|migrateslots"), (target, "cluster|syncslots")] {
        node.ask(&format!("ACL SETUSER default -{right}"))?;
        let out = refused(&it.words(&["--migration", "atomic"]), "an atomic migration is not possible");
        assert!(out.stderr.contains(right), "{}", out.text());
        node.ask(&format!("ACL SETUSER default +{right}"))?;
    }
    let mut client = target.connect()?;
    client.ask(&["CLUSTER", "SETSLOT", "0", "IMPORTING", &it.source().id()?])?;
    client.ask(&["ASKING"])?;
    client.ask(&["SET", &key(it.keys), "old"])?;
    client.ask(&["CLUSTER", "SETSLOT", "0", "STABLE"])?;
    refused(&it.words(&[]), "holds old keys of these slots");
    assert_eq!(states(it.source())?, [""; 0], "no job was started");

    it.cluster.nodes.iter().try_for_each(|node| node.ask("CONFIG SET requirepass secret").map(drop))?;
    says(
        &done(&it.words(&["-a", "secret", "--migration", "auto"]))?,
        &["key by key", "has no primaryauth", "Moving slot 0 from"],
    );
    Ok(())
}

#[test]
#[ignore = "long: 100 s, needs Valkey 9.1 and Redis 8.8"]
fn the_move_goes_on_with_the_replica_of_a_master_that_ends() -> io::Result<()> {
    for (program, is_valkey) in [(valkey(), true), (redis_8(), false)] {
        for ends in [0, 1] {
            // The child of a killed Redis source goes on until it has sent all keys.
            let mut it = Move::new(&program, is_valkey, 300)?;
            it.cluster.add(&program)?;
            it.cluster.meet()?;
            it.cluster.nodes[ends].ask("CONFIG SET repl-diskless-sync-delay 0")?;
            it.cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", it.cluster.nodes[ends].id()?))?;
            it.cluster.wait("the replica is known and has the data", |c| {
                let info = c.nodes[3].ask("INFO replication")?.text().unwrap_or_default();
                let knows = |node: &Node| Ok(node.view()?.iter().any(|seen| seen.flags.contains("slave")));
                Ok(info.contains("master_link_status:up") && c.all(knows)?)
            })?;
            it.hold(true)?;
            let running = it.begin(it.held())?;
            it.cluster.nodes[ends].kill();
            if ends == 1 {
                it.hold(false)?;
            }
            it.cluster.nodes[3].ask("CLUSTER FAILOVER FORCE")?;
            let (status, said) = running.end()?;
            assert_eq!(status, Some(3), "{said}");
            assert_eq!(
                it.cluster.nodes[if ends == 0 { 1 } else { 3 }].ask("DBSIZE")?,
                Value::Int(it.keys as i64)
            );
        }
    }
    Ok(())
}

#[test]
fn an_atomic_migration_is_refused_where_it_is_not_possible() -> io::Result<()> {
    let cluster = Cluster::start(3, &with_rules_of_redis(), &[], false)?;
    cluster.form(3)?;
    let (from, to) = (cluster.nodes[0].address(), cluster.nodes[1].address());
    let it = Move { cluster, is_valkey: false, keys: 0, from, to };
    refused(&it.words(&["--migration", "atomic"]), "atomic migration");
    refused(
        &it.words(&["--migration", "atomic", "--pipeline", "5"]),
        "--pipeline is one of the options of MIGRATE",
    );
    assert!(!done(&it.words(&["--migration", "auto"]))?.stdout.contains("job"));
    Ok(())
}
