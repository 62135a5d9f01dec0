//! Tests of `slotproof cluster replace` and its plan.

mod data;
mod link;
mod peers;
mod production;

use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::{LIMIT, done, refused, says, slotproof, tool};
use data::{Client, TAGS, assert_written};
use link::Login;
use slotproof::lab::cluster::{Cluster, Node, Process, Program, wait_for};
use slotproof::lab::tools::run;

/// The positions of the nodes of [`cluster`]. The masters 1 and 2 have no replica.
const MASTER: usize = 0;
const REPLICA: usize = 3;
const NEW: usize = 4;

/// A pause of writes that a slow machine does not reach.
const PAUSE: [&str; 2] = ["--pause-time", "50s"];

/// Starts three masters, a replica of the first, and an empty Slotproof node. Writes keys of all types.
fn cluster(program: &Program) -> io::Result<(Cluster, Vec<String>)> {
    let options = ["--repl-diskless-sync-delay", "0", "--cluster-allow-replica-migration", "no"];
    let mut cluster = Cluster::start(4, program, &options, false)?;
    cluster.form(3)?;
    follow(&cluster.nodes[REPLICA], &cluster.nodes[MASTER])?;
    cluster.add(&slotproof())?;
    let writes = client(&cluster).fill(false)?;
    Ok((cluster, writes))
}

fn client(cluster: &Cluster) -> Client {
    Client::new(&[cluster.nodes[1].address()], &Login::default())
}

fn follow(replica: &Node, master: &Node) -> io::Result<()> {
    replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    wait_for("the replica has the data", || {
        Ok(replica.ask("INFO replication")?.text().is_some_and(|info| info.contains("link_status:up")))
    })
}

/// Checks that the old node has left, and that the others have all writes.
fn assert_replaced(cluster: &mut Cluster, old: usize, writes: &[String]) -> io::Result<()> {
    let (id, entry) = (cluster.nodes[old].id()?, cluster.nodes[1].address());
    assert_eq!(cluster.nodes[old].view()?.len(), 1);
    let view = cluster.nodes[1].view()?;
    assert!(view.len() == 4 && view.iter().all(|seen| seen.id != id), "{view:?}");
    done(&["check", &entry])?;
    let reference = cluster.add(&slotproof())?;
    let reference = &cluster.nodes[reference];
    reference.ask("CLUSTER ADDSLOTSRANGE 0 16383")?;
    wait_for("it serves", || Ok(reference.info("cluster_state")? == "ok"))?;
    let login = Login::default();
    assert_written(&entry, &login, writes, &mut login.open(&reference.address())?)
}

/// Returns the master of a node in the view of another one.
fn master_of(cluster: &Cluster, node: usize) -> io::Result<String> {
    let id = cluster.nodes[node].id()?;
    Ok(cluster.nodes[1].view()?.into_iter().find(|seen| seen.id == id).map_or("?".into(), |seen| seen.master))
}

fn master_is_replaced(program: &Program) -> io::Result<()> {
    let (mut cluster, mut writes) = cluster(program)?;
    let (old, new) = (cluster.nodes[MASTER].address(), cluster.nodes[NEW].address());
    let mut writer = client(&cluster).start(false);
    writer.goes_on()?;
    let words = [&["replace", &old, &new, "--accept-crashes"], &PAUSE[..]].concat();
    let out = done(&words)?;
    says(&out, &[">>> Planning", "[OK] The data is equal", &format!("[OK] {new} has replaced {old}.")]);
    writes.extend(writer.finish()?);
    assert_eq!(master_of(&cluster, NEW)?, "-");
    assert_eq!(master_of(&cluster, REPLICA)?, cluster.nodes[NEW].id()?);
    says(&done(&words)?, &["Nothing was left to do"]);
    assert_replaced(&mut cluster, MASTER, &writes)
}

#[test]
#[ignore = "slow"]
fn a_master_is_replaced_while_a_client_writes() -> io::Result<()> {
    master_is_replaced(&slotproof())
}

#[test]
#[ignore = "long: 10 s, needs redis-server 7.0"]
fn a_master_of_redis_7_is_replaced() -> io::Result<()> {
    master_is_replaced(&Program::Redis)
}

#[test]
#[ignore = "slow"]
fn a_replacement_that_is_killed_at_each_step_is_finished() -> io::Result<()> {
    let (mut cluster, mut writes) = cluster(&slotproof())?;
    let (old, new) = (cluster.nodes[MASTER].address(), cluster.nodes[NEW].address());
    let writer = client(&cluster).start(false);
    let words = [&["replace", &old, &new, "--no-plan"], &PAUSE[..]].concat();
    for step in ["CLUSTER MEET", "becomes a replica", "Waiting until", "replaces its master", "FORGET"] {
        let mut command = Command::new(tool());
        let mut tool =
            Process(command.args(["cluster", "--verbose"]).args(&words).stdout(Stdio::piped()).spawn()?);
        let output = BufReader::new(tool.stdout.take().expect("a pipe"));
        // A fast tool may have passed this step before the last kill. Then it runs to its end.
        drop(output.lines().map_while(Result::ok).find(|line| line.contains(step)));
    }
    done(&words)?;
    writes.extend(writer.finish()?);
    assert_eq!(master_of(&cluster, REPLICA)?, cluster.nodes[NEW].id()?);
    assert_replaced(&mut cluster, MASTER, &writes)
}

#[test]
#[ignore = "slow"]
fn a_replica_that_some_nodes_have_forgotten_is_replaced() -> io::Result<()> {
    let (mut cluster, writes) = cluster(&slotproof())?;
    let (old, new) = (cluster.nodes[REPLICA].address(), cluster.nodes[NEW].address());
    let master = cluster.nodes[MASTER].id()?;
    done(&["add-node", &new, &old, "--master-id", &master])?;
    cluster.nodes[2].ask(&format!("CLUSTER FORGET {}", cluster.nodes[REPLICA].id()?))?;
    says(&done(&["replace", &old, &new, "--no-plan"])?, &["[OK] The data is equal: 30 keys compared."]);
    assert_eq!((master_of(&cluster, MASTER)?, master_of(&cluster, NEW)?), ("-".into(), master));
    assert_replaced(&mut cluster, REPLICA, &writes)
}

#[test]
#[ignore = "slow"]
fn a_master_without_slots_leaves_its_replica_to_the_new_node() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &["--repl-diskless-sync-delay", "0"], false)?;
    cluster.form(1)?;
    cluster.nodes.iter_mut().try_for_each(|node| node.set("cluster-allow-replica-migration", "no"))?;
    follow(&cluster.nodes[2], &cluster.nodes[1])?;
    let new = cluster.add(&slotproof())?;
    let [old, new] = [1, new].map(|n| &cluster.nodes[n]);
    done(&["replace", &old.address(), &new.address(), "--accept-crashes"])?;
    let view = cluster.nodes[2].view()?;
    let own = view.iter().find(|seen| seen.flags.contains("myself")).expect("itself");
    assert_eq!((view.len(), &own.master, old.view()?.len()), (3, &new.id()?, 1));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn data_that_differs_stops_the_replacement() -> io::Result<()> {
    let (cluster, _) = cluster(&slotproof())?;
    let [master, replica] = [MASTER, REPLICA].map(|n| &cluster.nodes[n]);
    // A replica in a cluster accepts no write. So the master's own stream makes the differences: a node
    // does not replicate what a script writes after `set_repl`.
    let unreplicated = |line: &str| {
        let script = "redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))";
        let line = line.replace("KEY", &format!("{{{}}}", TAGS[0]));
        let words = ["EVAL", script, "1", TAGS[0]].into_iter().chain(line.split(' '));
        master.connect()?.ask(&words.collect::<Vec<_>>())
    };
    let changes = [
        ("long", "SETRANGE KEY:long 140000 x"),
        ("string", "PERSIST KEY:string"),
        ("lists", "LSET KEY:lists 599 other"),
        ("sets", "SREM KEY:sets m300"),
        ("zsets", "ZINCRBY KEY:zsets 0.25 m599"),
        ("hashes", "HSET KEY:hashes f400 other"),
        ("stream", "XACK KEY:stream readers 279-1"),
        ("only-at-master", "SET KEY:only-at-master 1"),
        ("list", "DEL KEY:list"),
    ];
    changes.iter().try_for_each(|(_, line)| unreplicated(line).map(drop))?;
    let (old, new) = (master.address(), replica.address());
    let out = refused(&[&["replace", &old, &new, "--no-plan"], &PAUSE[..]].concat(), "differs from that of");
    for (key, _) in changes {
        assert!(out.stderr.contains(&format!("\"{{b}}:{key}\"")), "no {key} in {}", out.text());
    }
    assert_eq!(out.stderr.matches("\"{").count(), changes.len(), "{}", out.text());
    assert_eq!(master_of(&cluster, REPLICA)?, master.id()?);
    // The pause has ended: it would outlast this request.
    master.ask("SET {b}:after 1")?;
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_key_that_changes_all_the_time_is_found_equal() -> io::Result<()> {
    let (cluster, _) = cluster(&slotproof())?;
    let [master, replica] = [MASTER, REPLICA].map(|n| &cluster.nodes[n]);
    let (mut client, is_done) = (master.connect()?, AtomicBool::new(false));
    let out = std::thread::scope(|scope| {
        // The client ends at the first redirection.
        scope.spawn(|| {
            while !is_done.load(Ordering::SeqCst) {
                if client.ask(&["HINCRBY", "{b}:hashes", "f1x", "1"]).is_err() {
                    break;
                }
            }
        });
        let out =
            done(&[&["replace", &master.address(), &replica.address(), "--no-plan"], &PAUSE[..]].concat());
        is_done.store(true, Ordering::SeqCst);
        out
    })?;
    says(&out, &["[OK] The data is equal: 30 keys compared."]);
    Ok(())
}

#[test]
fn a_node_without_the_users_or_the_login_is_refused() -> io::Result<()> {
    let mut cluster = Cluster::start(1, &slotproof(), &[], false)?;
    cluster.form(1)?;
    cluster.add(&slotproof())?;
    cluster.nodes[0].ask("ACL SETUSER shop on >secret")?;
    cluster.nodes.iter().try_for_each(|node| node.ask("CONFIG SET requirepass secret").map(drop))?;
    let [old, new] = [0, 1].map(|n| cluster.nodes[n].address());
    let out =
        refused(&["replace", &old, &new, "-a", "secret"], &format!("lacks these users of {old}: shop."));
    assert!(out.stderr.contains(&format!("{new} has no masterauth")), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_node_that_cannot_take_the_place_is_refused_before_it_joins() -> io::Result<()> {
    let (mut cluster, _) = cluster(&slotproof())?;
    let [old, other, new] = [MASTER, 1, NEW].map(|n| cluster.nodes[n].address());
    refused(&["replace", &old, &old], "are the same node");
    refused(&["replace", &old, &other], "as the master of another shard");
    refused(&["replace", &other, &cluster.nodes[REPLICA].address()], &format!("as a replica of {old}"));
    cluster.nodes[NEW].set("maxmemory", "100kb")?;
    let out = refused(&["replace", &old, &new], &format!("{new} cannot take the place of {old}"));
    assert!(
        out.stderr.contains("(maxmemory)") && out.stderr.contains("Nothing was changed"),
        "{}",
        out.text()
    );
    cluster.nodes[NEW].set("maxmemory", "0")?;

    let plan = ["plan", &old, "replace", &new, "--crashes", "0", "--max-time", "1s"];
    let out = run(&tool().to_string_lossy(), &plan, "", LIMIT)?;
    assert!(matches!(out.status.code(), Some(0 | 3)), "{}", out.text());
    let steps = [format!("{new} joins as a replica of {old}"), format!("{new} replaces its master {old}")];
    says(&out, &[&steps[0], &steps[1], &format!("{old} leaves")]);
    assert_eq!(cluster.nodes[NEW].view()?.len(), 1);

    cluster.nodes[NEW].ask("CLUSTER ADDSLOTS 0")?;
    refused(&["replace", &old, &new], "is not empty");
    cluster.nodes[MASTER].kill();
    refused(&["replace", &old, &new], "The old node must answer");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_old_master_stays_until_the_new_one_has_its_keys_in_its_file() -> io::Result<()> {
    let (cluster, _) = cluster(&slotproof())?;
    let (old, new) = (&cluster.nodes[MASTER], &cluster.nodes[NEW]);
    new.ask("CONFIG SET appendonly yes")?;
    new.ask("CONFIG SET rdb-key-save-delay 3000000")?;
    let (from, to) = (old.address(), new.address());
    let words = ["replace", &from, &to, "--no-plan", PAUSE[0], PAUSE[1], "--stall-time"];
    done(&["add-node", &to, &from, "--slave", "--master-id", &old.id()?])?;
    follow(new, old)?;
    refused(&[&words[..], &["1s"]].concat(), "has not rewritten its append-only file");
    assert_eq!(master_of(&cluster, NEW)?, old.id()?);
    new.fail_over()?;
    refused(&[&words[..], &["1s"]].concat(), "has not rewritten its append-only file");
    assert_eq!(old.view()?.len(), 5);
    // A rewrite keeps the delay with which it has begun.
    for setting in ["rdb-key-save-delay 0", "appendonly no", "appendonly yes"] {
        new.ask(&format!("CONFIG SET {setting}"))?;
    }
    done(&[&words[..], &["50s"]].concat())?;
    assert_eq!(old.view()?.len(), 1);
    assert!(new.ask("INFO persistence")?.text().is_some_and(|it| it.contains("aof_rewrite_in_progress:0")));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_old_master_stays_if_the_new_one_could_not_rewrite_its_file() -> io::Result<()> {
    let (cluster, _) = cluster(&slotproof())?;
    let (old, new) = (&cluster.nodes[MASTER], &cluster.nodes[NEW]);
    let (from, to) = (old.address(), new.address());
    let info = || Ok::<_, io::Error>(new.ask("INFO")?.text().expect("text").to_string());
    new.ask("CONFIG SET appendonly yes")?;
    done(&["add-node", &to, &from, "--slave", "--master-id", &old.id()?])?;
    follow(new, old)?;
    let idle = ["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"];
    wait_for("it has its file", || info().map(|info| idle.iter().all(|it| info.contains(it))))?;
    // A directory takes the name of the temporary file.
    let pid = info()?.lines().find_map(|line| Some(line.strip_prefix("process_id:")?.to_string()));
    let obstacle = new.dir.join(format!("temp-rewriteaof-bg-{}.aof", pid.expect("it is in INFO")));
    std::fs::create_dir(&obstacle)?;
    new.ask("BGREWRITEAOF")?;
    wait_for("the rewrite fails", || Ok(info()?.contains("aof_last_bgrewrite_status:err")))?;
    let words = ["replace", &from, &to, "--no-plan", PAUSE[0], PAUSE[1]];
    refused(&words, "has failed. See its log, and send it BGREWRITEAOF");
    assert_eq!(master_of(&cluster, NEW)?, old.id()?);
    std::fs::remove_dir(&obstacle)?;
    new.ask("BGREWRITEAOF")?;
    done(&words)?;
    assert_eq!(old.view()?.len(), 1);
    Ok(())
}
