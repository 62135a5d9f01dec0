//! Tests of `slotproof plan`, which says what a change can lose. The clusters are real nodes, and a
//! large one that is scripted.

mod agreement;
mod briefing;
mod checks;
mod conditions;
mod findings;
mod risks;
mod short;
mod theorem;
mod ways;

use std::io;
use std::net::TcpListener;

use crate::support::script::{Heard, bulk, scripted};
use crate::support::{
    LIMIT, PLAN_LIMIT, done, no_code_stands_alone, operate, ours, refused, says, slotproof, started, tool,
    with_rules_of_redis,
};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::{Output, run};

/// Runs `slotproof plan --verbose WORDS...` with its usual time limit.
fn plan_in_time(words: &[&str]) -> io::Result<Output> {
    let out = run(&tool().to_string_lossy(), &[&["plan", "--verbose"], words].concat(), "", LIMIT)?;
    if !words.contains(&"--json") {
        no_code_stands_alone(&out.stdout);
    }
    Ok(out)
}

/// Runs `slotproof plan --verbose WORDS...` to the end.
fn plan(words: &[&str]) -> io::Result<Output> {
    plan_in_time(&[words, &["--max-time", PLAN_LIMIT]].concat())
}

/// What INFO of redis-server, of Valkey and of a Slotproof node says.
const REDIS: &str = "redis_version:7.0.15\r\n";
const VALKEY: &str = "redis_version:7.2.4\r\nvalkey_version:9.1.2\r\n";
const OWN: &str = "redis_version:7.0.15\r\nslotproof_version:0.1.0\r\nmaster_link_status:up\r\n\
                   handover_version:2\r\nhandover_files:snapshot\r\nhandover_open_records:0\r\n";

/// Puts the fields of a node that is ready before a reply to INFO. A field of the reply replaces one of these.
fn with_usual_fields(reply: String) -> String {
    const USUAL: &str = "loading:0\r\nrdb_last_bgsave_status:ok\r\naof_last_write_status:ok\r\nused_memory:1\r\nmaxmemory:0\r\n\
                         master_repl_offset:1\r\nslave_repl_offset:1\r\nnumber_of_libraries:0\r\n";
    let Some((_, own)) = reply.split_once("\r\n").filter(|_| reply.starts_with('$')) else { return reply };
    let link = if own.contains("slotproof_version") { "" } else { "master_link_status:up\r\n" };
    bulk(&[USUAL, link, own].concat())
}

fn id(node: usize) -> String {
    format!("{node:040x}")
}

/// Returns a reply to CONFIG GET with this value.
fn directive(value: &str) -> String {
    format!("*2\r\n{}{}", bulk("name"), bulk(value))
}

/// Starts scripted nodes that describe a cluster. `replicas` has the number of the master that each
/// replica follows. Returns the address of the first master.
fn described(masters: usize, replicas: &[usize], info: &'static str) -> io::Result<String> {
    Ok(described_with(masters, replicas, info, |_, _| None)?.0)
}

/// Like [`described`], with the replies that `differs` returns for the number of a node and a request.
/// Also returns the requests.
fn described_with(
    masters: usize,
    replicas: &[usize],
    info: &'static str,
    differs: impl Fn(usize, &str) -> Option<String> + Copy + Send + Sync + 'static,
) -> io::Result<(String, Heard)> {
    let heard = Heard::default();
    let nodes = masters + replicas.len();
    let listeners = (0..nodes).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    let ports = listeners.iter().map(|l| Ok(l.local_addr()?.port())).collect::<io::Result<Vec<_>>>()?;
    let line = |n: usize| {
        let address = format!("{} 127.0.0.1:{}@1", id(n), ports[n]);
        if n >= masters {
            let master = replicas[n - masters];
            return format!("{address} slave {} 0 0 {} connected\n", id(master), master + 1);
        }
        let (first, last) = (16384 * n / masters, 16384 * (n + 1) / masters - 1);
        format!("{address} master - 0 0 {} connected {first}-{last}\n", n + 1)
    };
    let all: Vec<String> = (0..nodes).map(line).collect();
    for (n, listener) in listeners.into_iter().enumerate() {
        let mut own = all.clone();
        own[n] = own[n].replace(" master ", " myself,master ").replace(" slave ", " myself,slave ");
        let view = own.concat();
        let usual = move |request: &str| match request {
            "CLUSTER NODES" => bulk(&view),
            "CLUSTER INFO" => bulk(&format!("cluster_state:ok\r\ncluster_current_epoch:{masters}\r\n")),
            "INFO" | "INFO keyspace" => bulk(info),
            "CLUSTER GETSLOTMIGRATIONS" | "CLUSTER MIGRATION STATUS ALL" => "*0\r\n".into(),
            "INFO commandstats" => bulk(""),
            "ACL LIST" => format!("*1\r\n{}", bulk("user default on nopass ~* &* +@all")),
            _ if request.starts_with("COMMAND INFO ") => {
                let names =
                    Vec::from_iter(request.split(' ').skip(2).map(|name| format!("*1\r\n{}", bulk(name))));
                format!("*{}\r\n{}", names.len(), names.concat())
            }
            "PING" => "+PONG\r\n".into(),
            "FUNCTION RESTORE none" => "-ERR DUMP payload version or checksum are wrong\r\n".into(),
            "CONFIG GET cluster-rules" => directive("hardened"),
            "CONFIG GET cluster-allow-replica-migration"
            | "CONFIG GET cluster-require-full-coverage"
            | "CONFIG GET cluster-start-asks-peers" => directive("yes"),
            "CONFIG GET cluster-replica-validity-factor" => directive("10"),
            "CONFIG GET cluster-migration-barrier" => directive("1"),
            "CONFIG GET cluster-allow-reads-when-down" => directive("no"),
            _ => ":0\r\n".into(),
        };
        scripted(listener, 'n', &heard, move |request, _| {
            let reply = differs(n, request).unwrap_or_else(|| usual(request));
            if request == "INFO" { with_usual_fields(reply) } else { reply }
        });
    }
    Ok((format!("127.0.0.1:{}", ports[0]), heard))
}

#[test]
#[ignore = "long: 20 s"]
fn a_reshard_of_a_hundred_nodes_is_planned_in_time() -> io::Result<()> {
    let entry = described(50, &(0..50).collect::<Vec<_>>(), REDIS)?;
    let out = plan_in_time(&[&entry, "reshard", "--from", &id(3), "--to", &id(7), "--slots", "100"])?;
    assert!(out.stdout.contains("Explored:"), "{}", out.text());
    Ok(())
}

#[test]
fn no_slot_moves_to_a_node_that_refuses_a_database_with_keys() -> io::Result<()> {
    let info = "valkey_version:9.1.2\r\ndb0:keys=5,expires=0\r\ndb2:keys=1,expires=0\r\n";
    let (entry, _) = described_with(3, &[], info, |node, request| {
        let reply = if node == 1 { "-ERR DB index is out of range\r\n" } else { "+OK\r\n" };
        request.starts_with("SELECT").then(|| reply.into())
    })?;
    let (from, to, why) = (id(0), id(1), "has keys in database 2");
    refused(&["reshard", &entry, "--from", &from, "--to", &to, "--slots", "1", "--yes", "--no-plan"], why);
    for words in [&[&entry, "fix"][..], &[&entry, "reshard", "--from", &from, "--to", &to]] {
        let out = plan(words)?;
        assert!(out.status.code() == Some(2) && out.text().contains(why), "{}", out.text());
    }
    Ok(())
}

/// Plans to move a slot from the first of three masters to the second. These masters have a replica.
fn planned(replicas: &[usize], info: &'static str, options: &[&str]) -> io::Result<Output> {
    let entry = described(3, replicas, info)?;
    plan(&[&[&*entry, "reshard", "--from", &id(0), "--to", &id(1)], options].concat())
}

/// If the source ends for good, `slotproof cluster` goes on with its replica. `redis-cli` stops. The
/// replica of another server may still serve an old value.
#[test]
#[ignore = "long: 15 s"]
fn a_reshard_survives_the_end_of_its_source() -> io::Result<()> {
    says(
        &planned(&[0], OWN, &["--migration", "key-by-key"])?.success()?,
        &["fails permanently while keys move, and its replica", "replaces it, and that replica is slow: "],
    );
    for info in [REDIS, VALKEY] {
        let out = planned(&[0], info, &[])?;
        says(&out, &["\n    Read: slotproof explain S6m H48\n", "\n    - Set cluster-replica-no-failover"]);
        assert_eq!(out.stdout.matches("Read: slotproof explain").count(), 1, "{}", out.text());
    }
    let out = planned(&[0], REDIS, &["--by", "redis-cli"])?;
    for part in [
        "\nNOT SAFE against one crash: ",
        "replaces it, a key can become unreachable (slotproof explain H11). Use slotproof cluster in place of redis-cli",
        "\n    Read: slotproof explain S6m H11\n",
        "\nEach of these remedies avoids a part of it",
        "\n    - Use slotproof cluster in place of redis-cli",
    ] {
        assert!(out.stdout.contains(part), "no {part:?} in {}", out.text());
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_reshard_is_tried_with_a_late_heartbeat_and_slow_replicas() -> io::Result<()> {
    let is_complete = |out: &Output, fault: &str| {
        let is_it = |line: &&str| line.contains(fault) && line.contains(" states, explored to the end, ");
        out.stdout.lines().filter(is_it).count()
    };
    for (info, slow_replicas) in [(OWN, 2), (REDIS, 0)] {
        let out = planned(&[0, 1], info, &["--crashes", "0", "--migration", "key-by-key"])?.success()?;
        assert_eq!(is_complete(&out, "a heartbeat arrives after a newer one: "), 1, "{}", out.text());
        assert_eq!(is_complete(&out, " is slow: "), slow_replicas, "{}", out.text());
    }
    Ok(())
}

/// The time is over before the first world is complete.
#[test]
#[ignore = "slow"]
fn a_search_that_is_not_complete_is_not_called_safe() -> io::Result<()> {
    let entry = described(3, &[0, 1], OWN)?;
    let words = [&entry, "reshard", "--from", &id(0), "--to", &id(1), "--migration", "key-by-key"];
    let out = plan_in_time(&[&words[..], &["--max-time", "0s"]].concat())?;
    says(&out, &["\nUNKNOWN against one crash: ", "(the search timed out)"]);
    assert!(out.status.code() == Some(3) && !out.stdout.contains("SAFE"), "{}", out.text());
    Ok(())
}

/// A key that has just moved can die with its new owner, unless a replica has to confirm it.
#[test]
#[ignore = "long: 50 s"]
fn a_reshard_survives_the_end_of_its_target_only_with_hardened_rules() -> io::Result<()> {
    let out = planned(&[1, 2], OWN, &["--migration", "key-by-key"])?.success()?;
    says(
        &out,
        &[
            " fails permanently: ",
            " crashes and restarts: ",
            " crashes and restarts only after the node timeout: ",
            "another master fails permanently, and its replica",
            "replaces it, and that replica is slow: ",
        ],
    );
    for info in [REDIS, VALKEY] {
        let guarded = planned(&[1], info, &["--migration", "key-by-key"])?;
        assert!(!guarded.status.success() && !guarded.stdout.contains("S6 H47"), "{}", guarded.text());
        let out = planned(&[1], info, &["--by", "redis-cli"])?;
        assert!(out.stdout.contains("\n    Read: slotproof explain S6 H47\n"), "{}", out.text());
    }
    let out = planned(&[1], VALKEY, &["--migration", "atomic"])?;
    says(&out, &["by atomic migration.", "\n    Read: slotproof explain S6 H02\n"]);
    Ok(())
}

/// Starts three masters, a replica of the first, an empty master, and a node that is in no cluster.
fn small(program: &Program) -> io::Result<Cluster> {
    let options = ["--cluster-node-timeout", "5000", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::start(5, program, &options, false)?;
    cluster.form_up_to(&[5000, 10_000, 16_384])?;
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    cluster.wait("all nodes know the replica", |c| {
        c.all(|node| Ok(node.view()?.iter().any(|seen| seen.flags.contains("slave"))))
    })?;
    cluster.wait("the replica has the data", |c| {
        Ok(c.nodes[3]
            .ask("INFO replication")?
            .text()
            .is_some_and(|info| info.contains("master_link_status:up")))
    })?;
    cluster.add(program)?;
    Ok(cluster)
}

fn plan_changes(program: &Program) -> io::Result<()> {
    let cluster = small(program)?;
    let node = |n: usize| cluster.nodes[n].address();
    let (first, replica, empty, alone) = (node(0), node(3), node(4), node(5));
    let owners = || cluster.nodes.iter().map(Node::owners).collect::<io::Result<Vec<_>>>();
    let before = owners()?;
    for (words, change) in [
        (vec![&*first, "add-node", &alone], format!("{alone} joins: it meets")),
        (vec![&first, "add-node", &alone, "--slave"], format!("{alone} joins as a replica of")),
        (vec![&first, "del-node", &empty], format!("{empty} leaves")),
        (vec![&first, "rebalance", "--use-empty-masters", "--crashes", "0"], format!("to {empty}")),
        (vec![&replica, "failover"], format!("{replica} replaces its master {first}")),
    ] {
        let out = plan(&words)?;
        assert!(out.status.success(), "{words:?}: {}", out.text());
        assert!(out.stdout.contains(&change) && out.stdout.contains("\nSAFE "), "{words:?}: {}", out.text());
    }
    let faults = ["--crashes", "0", "--power-failures", "1", "--cuts", "1"];
    let out = plan(&[&[&*first, "del-node", &empty], &faults[..]].concat())?;
    let verdict = "SAFE against one power failure or one network partition";
    assert!(out.stdout.contains(verdict), "{}", out.text());
    says(&plan(&[&first, "del-node", &empty, "--crashes", "2"])?.success()?, &["\nSAFE against 2 crashes"]);
    assert_eq!(owners()?, before, "a plan changes nothing");
    assert_eq!(cluster.nodes[5].view()?.len(), 1, "the new node has not met any other");
    Ok(())
}

#[test]
#[ignore = "long: 25 s"]
fn every_change_of_a_live_cluster_is_planned() -> io::Result<()> {
    plan_changes(&slotproof())
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0"]
fn every_change_of_a_redis_cluster_is_planned() -> io::Result<()> {
    plan_changes(&Program::Redis)
}

#[test]
#[ignore = "slow"]
fn a_forced_failover_is_safe_only_if_the_master_is_down() -> io::Result<()> {
    let mut cluster = small(&slotproof())?;
    let replica = cluster.nodes[3].address();
    let forced = [&replica, "failover", "--force", "--crashes", "0"];
    says(
        &plan(&forced)?,
        &["\nNOT SAFE, even without a fault: a key is lost", "- Use neither --force nor --takeover"],
    );
    cluster.nodes[3].ask("CONFIG SET cluster-replica-no-failover yes")?;
    cluster.nodes[0].kill();
    says(&plan(&forced)?, &["which is down", "\nSAFE without a fault"]);
    let agreed = plan(&forced[..2])?;
    assert!(agreed.text().contains("--force does not wait for the master"), "{}", agreed.text());
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_plan_names_masters_that_lose_keys_in_a_restart() -> io::Result<()> {
    let volatile =
        planned(&[], "slotproof_version:0.1.0\r\naof_enabled:0\r\n", &["--migration", "key-by-key"])?;
    says(
        &volatile,
        &[
            "\nNOT SAFE against one crash: a key is lost",
            " and 1 other node can lose all since the last snapshot: `appendonly` is off",
            "3 of 3 masters can lose writes in a restart",
        ],
    );
    says(
        &planned(&[], OWN, &[])?,
        &["\nSAFE against one crash, if a restart keeps the data:", "is not shown"],
    );
    says(
        &planned(&[], "slotproof_version:0.1.0\r\naof_enabled:1\r\n", &["--migration", "key-by-key"])?,
        &["\nSAFE against one crash: "],
    );
    Ok(())
}

/// Two masters hold a key of a slot that the third one owns.
#[test]
#[ignore = "long: 50 s"]
fn misplaced_keys_are_brought_home_before_their_slot_moves() -> io::Result<()> {
    let cluster = started(&ours())?;
    cluster.form(3)?;
    let (entry, from, to) = (cluster.nodes[0].address(), cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    let keys = [1, 2].map(|n| format!("{{{}}}{n}", crate::support::key_of(0, 0)));
    for (holder, key) in cluster.nodes[1..3].iter().zip(&keys) {
        let mut client = holder.connect()?;
        client.ask(&["CLUSTER", "SETSLOT", "0", "IMPORTING", &from])?;
        client.ask(&["ASKING"])?;
        client.ask(&["SET", key, "old"])?;
        client.ask(&["CLUSTER", "SETSLOT", "0", "STABLE"])?;
    }
    let (moves, why) =
        (["--from", &from, "--to", &to, "--slots", "5"], "holds 1 key of slots that it is to get: [0]");
    refused(&[&["reshard", &entry, "--yes"], &moves[..]].concat(), why);
    let out = plan(&[&[&entry, "reshard"], &moves[..]].concat())?;
    assert!(out.status.code() == Some(2) && out.text().contains(why), "{}", out.text());
    let out = plan(&[&entry, "fix", "--yes"])?;
    assert!(out.status.code() == Some(2) && out.stderr.contains("add --accept-misplaced"), "{}", out.text());
    plan(&[&entry, "fix", "--yes", "--accept-misplaced"])?.success()?;
    assert_eq!(cluster.nodes[0].ask(&format!("EXISTS {}", keys.join(" ")))?, Value::Int(2));
    Ok(())
}

#[test]
fn the_removal_of_a_dead_node_is_planned() -> io::Result<()> {
    let mut cluster = small(&slotproof())?;
    let dead = cluster.nodes[4].id()?;
    cluster.nodes[4].kill();
    let out = plan(&[&cluster.nodes[0].address(), "del-node", &dead])?.success()?;
    says(&out, &["which does not answer, leaves", "\nSAFE against one crash"]);
    Ok(())
}

#[test]
#[ignore = "long: 30 s"]
fn the_advice_names_the_replicas_of_all_masters_that_take_part() -> io::Result<()> {
    let entry = described(4, &[0, 1, 2, 3], REDIS)?;
    let out = plan(&[&entry, "reshard", "--from", "all", "--to", &id(0), "--slots", "30"])?;
    let advice: Vec<&str> =
        out.stdout.lines().filter(|line| line.contains("- Set cluster-replica-no-failover")).collect();
    assert!(matches!(advice[..], [line] if line.matches("127.0.0.1:").count() == 4), "{}", out.text());
    Ok(())
}

/// A reshard that can lose keys if something crashes is refused, until the operator accepts that. A
/// replica that does not replace its master by itself does not help if that master ends for good.
fn unsafe_moves_are_refused(
    program: &Program,
    masters: [usize; 2],
    harm: &str,
    advice: &str,
) -> io::Result<()> {
    let cluster = small(program)?;
    let ([source, target], replica) = (masters.map(|n| &cluster.nodes[n]), &cluster.nodes[3]);
    let (entry, from, to) = (cluster.nodes[2].address(), source.id()?, target.id()?);
    let words = ["reshard", &entry, "--from", &from, "--to", &to, "--slots", "1", "--plan-time", PLAN_LIMIT];
    let slots = || Ok::<_, io::Error>(target.owners()?.iter().filter(|(_, id)| *id == to).count());
    let before = slots()?;
    let out =
        refused(&[&words[..], &["--yes"]].concat(), "With --accept-crashes the slots are moved nevertheless");
    let text = out.text();
    assert!(text.contains(&format!("NOT SAFE against one crash: {harm}.")), "{text}");
    assert!(text.contains(advice), "{text}");
    let out = operate(&words, "no\n")?;
    assert!(
        !out.status.success() && out.text().contains("Move the slots nevertheless (yes/no)?"),
        "{}",
        out.text()
    );
    assert_eq!(slots()?, before, "no slot has moved");
    done(&[&words[..], &["--yes", "--accept-crashes"]].concat())?;
    replica.ask("CONFIG SET cluster-replica-no-failover yes")?;
    let out = refused(
        &[&words[..], &["--yes"]].concat(),
        &format!("replaces it after CLUSTER FAILOVER FORCE: {harm}"),
    );
    assert!(!out.stdout.contains("Set cluster-replica-no-failover"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "long: 25 s"]
fn moves_that_a_crash_makes_unsafe_are_refused() -> io::Result<()> {
    unsafe_moves_are_refused(
        &with_rules_of_redis(),
        [1, 0],
        "a key is lost that a client has written",
        "Start the nodes with cluster-rules hardened",
    )
}

/// A refusal would make this cluster worse off than one without the replica.
#[test]
#[ignore = "needs redis-server 7.0"]
fn a_guarded_move_names_its_risks_and_needs_no_consent() -> io::Result<()> {
    // The journal covers the end of the target, so here the source has the replica.
    let cluster = small(&Program::Redis)?;
    let [from, to] = [0, 1].map(|n| cluster.nodes[n].address());
    let words = ["reshard", &from, "--to", &to, "--ranges", "0", "--plan-time", PLAN_LIMIT, "--yes"];
    says(
        &plan(&words)?,
        &["NOT SAFE against one crash", "a key can become unreachable (slotproof explain H48)"],
    );
    says(
        &done(&words)?,
        &[
            "CONFIG SET appendonly yes appendfsync always",
            "Remaining risk: a crash of a source or target can lose moved keys",
            "[OK] Moved 1 slot",
        ],
    );
    Ok(())
}

/// Runs the commands that `plan fix` prints in a shell, with a password and with odd names of keys.
#[test]
#[ignore = "needs redis-cli"]
fn printed_commands_move_any_key_and_stop_at_an_error() -> io::Result<()> {
    let cluster = started(&ours())?;
    cluster.form(3)?;
    let (entry, port) = (cluster.nodes[0].address(), cluster.nodes[1].port.to_string());
    let (mut source, mut target) = (cluster.nodes[0].connect()?, cluster.nodes[1].connect()?);
    let odd = ["{b}x\ny", "{b} \"'\\\0", "{b}twice"].map(String::from);
    for key in (0..150).map(|n| format!("{{b}}{n}")).chain(odd) {
        source.ask(&["SET", &key, "old"])?;
    }
    target.ask(&["CLUSTER", "SETSLOT", "3300", "IMPORTING", &cluster.nodes[0].id()?])?;
    source.ask(&["CLUSTER", "SETSLOT", "3300", "MIGRATING", &cluster.nodes[1].id()?])?;
    source.ask(&["MIGRATE", "127.0.0.1", &port, "{b}twice", "0", "60000", "COPY"])?;
    source.ask(&["SET", "{b}twice", "new"])?;
    cluster.nodes.iter().try_for_each(|node| node.ask("CONFIG SET requirepass secret").map(drop))?;
    [&mut source, &mut target].into_iter().try_for_each(|node| node.ask(&["AUTH", "secret"]).map(drop))?;

    let printed = plan(&[&entry, "fix", "-a", "secret"])?.stdout;
    let lines = printed.lines().skip_while(|line| line.trim() != "(").take_while(|line| line.trim() != ")");
    let script = format!("export REDISCLI_AUTH=secret\n{}\n)", lines.collect::<Vec<_>>().join("\n"));
    let stopped = run("sh", &["-c", &script], "", LIMIT)?;
    assert!(!stopped.status.success() && stopped.text().contains("BUSYKEY"), "{printed}{}", stopped.text());
    assert_eq!(source.ask(&["GET", "{b}twice"])?.text().as_deref(), Some("new"));

    target.ask(&["ASKING"])?;
    target.ask(&["DEL", "{b}twice"])?;
    run("sh", &["-c", &script], "", LIMIT)?.success()?;
    assert_eq!(target.ask(&["DBSIZE"])?, Value::Int(153));
    assert_eq!(target.ask(&["GET", "{b}twice"])?.text().as_deref(), Some("new"));
    Ok(())
}
