//! Breaks real clusters, and compares the live audit with the audit of their saved views.

use std::collections::BTreeSet;
use std::io;

use slotproof::admin::audit::{Report, audit, audit_saved, kinds};
use slotproof::admin::client::Access;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::run;

use super::read;
use crate::support::{LIMIT, valkey};

/// The nodes 0 to 2 are masters, 3 to 5 their replicas, and 6 is a master without slots.
const NODES: usize = 7;
const ENTRY: usize = 2;

/// A finding that views show, whether the output of `--cluster check` shows it too, and the steps that cause it.
/// A step names its nodes. DEAF freezes their views, and with HURRY they notice failures.
const SHOWN: [(&str, bool, &str); 19] = [
    ("shard-on-one-host", true, "* PING"),
    ("majority-on-one-host", true, "* PING"),
    ("open-slot", true, "0 CLUSTER SETSLOT 0 MIGRATING $1; 1 CLUSTER SETSLOT 0 IMPORTING $0"),
    ("open-slot", true, "1 CLUSTER SETSLOT 0 IMPORTING $0"),
    ("slot-without-owner", true, "* DEAF; * CLUSTER DELSLOTS 0"),
    ("slot-without-owner", true, "03 KILL; * HURRY"),
    ("slot-with-several-owners", true, "* DEAF; 1 CLUSTER DELSLOTS 0; 1 CLUSTER ADDSLOTS 0"),
    ("different-owners", true, "* DEAF; 2 CLUSTER DELSLOTS 0"),
    ("different-epochs", false, "* DEAF; 01 CLUSTER BUMPEPOCH"),
    ("equal-epochs", false, "* DEAF; 012 CLUSTER BUMPEPOCH"),
    ("unknown-node", false, "* DEAF; 0 CLUSTER FORGET $4"),
    ("suspected-node", false, "0 DEAF; 0 HURRY"),
    ("unreachable-node", false, "3 KILL; * HURRY"),
    ("cluster-down", true, "01 KILL; * HURRY"),
    ("cluster-down", true, "3 CONFIG SET cluster-replica-no-failover yes; 0 KILL; * HURRY"),
    (
        "shard-without-master",
        false,
        "* DEAF; 0 CLUSTER FLUSHSLOTS; 0 CLUSTER REPLICATE $6; 6 CLUSTER REPLICATE $0",
    ),
    ("replica-without-master", true, "* DEAF; 3 CLUSTER REPLICATE $6; 6 CLUSTER REPLICATE $0"),
    ("master-without-replica", true, "3 CLUSTER REPLICATE $1"),
    ("master-not-replaceable", false, "3 CONFIG SET cluster-replica-no-failover yes"),
];

/// Findings of which the views show nothing, so that they must cause no other one.
const HIDDEN: [(&str, &str); 9] = [
    ("known-bug", "* PING"),
    ("misplaced-keys", "1 CLUSTER SETSLOT 0 IMPORTING $0; 1 ASKING, SET {06S} v; 1 CLUSTER SETSLOT 0 STABLE"),
    ("refused-request", "1 ACL SETUSER default -dbsize"),
    ("refused-writes", "1 CONFIG SET min-replicas-to-write 5"),
    ("replica-not-ready", "3 CONFIG SET maxmemory 1"),
    ("replica-without-link", "3 CONFIG SET masteruser x masterauth y; 3 CLIENT KILL TYPE master"),
    ("unreachable-address", "0 CONFIG SET cluster-preferred-endpoint-type hostname"),
    ("forgotten-replica", "* DEAF; 012456 CLUSTER FORGET $3"),
    ("last-copy", "0 SET {06S} v, WAIT 1 0; 3 CONFIG SET cluster-replica-no-failover yes; 0 KILL; * HURRY"),
];

/// Findings that come from INFO, CLUSTER INFO or the list of jobs alone. The tests of their subjects cause them.
const OF_OTHER_REPLIES: [&str; 13] = [
    "without-guarantee",
    "accepted-loss",
    "kept-writes",
    "shard-stopped",
    "not-linearizable",
    "replica-not-member",
    "node-stays-out",
    "replica-without-data",
    "replica-lacks-write",
    "replica-lags",
    "stuck-migration",
    "unconfirmed-migration",
    "failed-migration",
];

fn text(node: &Node, request: &str) -> io::Result<String> {
    Ok(node.ask(request)?.text().unwrap_or_default())
}

fn broken(steps: &str) -> io::Result<Cluster> {
    let options = "--enable-debug-command yes --cluster-node-timeout 60000 --repl-diskless-sync-delay 0 \
                   --cluster-allow-replica-migration no --cluster-ping-interval 200";
    let mut cluster = Cluster::start(NODES, &valkey(), &Vec::from_iter(options.split_whitespace()), false)?;
    cluster.form(3)?;
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    (0..3).try_for_each(|n| cluster.nodes[n + 3].ask(&format!("CLUSTER REPLICATE {}", ids[n])).map(drop))?;
    cluster.wait("the replicas are known and follow", |c| {
        c.all(|it| {
            Ok(text(it, "CLUSTER NODES")?.matches("slave").count() == 3
                && !text(it, "INFO replication")?.contains("link_status:down"))
        })
    })?;
    for (who, step) in steps.split("; ").filter_map(|step| step.split_once(' ')) {
        let requests = match step {
            "DEAF" => "DEBUG DROP-CLUSTER-PACKET-FILTER -2".into(),
            "HURRY" => "CONFIG SET cluster-node-timeout 3000".into(),
            _ => (0..NODES).fold(step.to_string(), |text, n| text.replace(&format!("${n}"), &ids[n])),
        };
        let running = Vec::from_iter(cluster.live().map(|node| node.port));
        for (n, node) in cluster.nodes.iter_mut().enumerate().filter(|(_, it)| running.contains(&it.port)) {
            match (who == "*" || who.contains(&n.to_string()), step) {
                (false, _) => {}
                (true, "KILL") => node.kill(),
                (true, _) => {
                    let mut client = node.connect()?;
                    for request in requests.split(", ") {
                        client.ask(&Vec::from_iter(request.split(' ')))?;
                    }
                }
            }
        }
    }
    Ok(cluster)
}

fn names(report: &Report) -> BTreeSet<&'static str> {
    report.findings.iter().map(|finding| finding.kind).collect()
}

fn of_text(saved: &str) -> io::Result<BTreeSet<&'static str>> {
    Ok(names(&audit_saved(&read(saved)?)?))
}

/// Returns the cluster when the live audit has this finding, and the views give all of its findings that views can show.
fn agrees(kind: &str, steps: &str) -> io::Result<Cluster> {
    let cluster = broken(steps)?;
    let entry = &cluster.nodes[ENTRY];
    cluster.wait(&format!("both audits agree on {kind} after {steps}"), |_| {
        let live = names(&audit(&entry.address(), &Access::default())?);
        // This is what `--cluster call` prints. Without its addresses, the line of a node that only one
        // of two views has could belong to either.
        let (known, mut saved) = (text(entry, "CLUSTER NODES")?, String::new());
        for node in [entry].into_iter().chain(cluster.live().filter(|node| node.port != entry.port)) {
            if known.contains(&format!(":{}@", node.port)) {
                saved += &format!("{}: {}\n", node.address(), text(node, "CLUSTER NODES")?);
            }
        }
        let (saved, shown) =
            (of_text(&saved)?, live.iter().filter(|name| SHOWN.iter().any(|it| it.0 == **name)));
        eprintln!("{steps}: live {live:?}, saved {saved:?}");
        Ok(live.contains(kind) && saved.iter().eq(shown))
    })?;
    Ok(cluster)
}

fn side_by_side<T: Sync>(cases: &[T], test: impl Fn(&T) -> io::Result<()> + Sync) -> io::Result<()> {
    cases.chunks(4).try_for_each(|some| {
        std::thread::scope(|scope| {
            let runs = Vec::from_iter(some.iter().map(|case| scope.spawn(|| test(case))));
            runs.into_iter().try_for_each(|run| run.join().expect("no panic"))
        })
    })
}

#[test]
fn each_kind_of_finding_is_in_one_list() {
    let listed = SHOWN.iter().map(|it| it.0).chain(HIDDEN.map(|it| it.0)).chain(OF_OTHER_REPLIES);
    assert_eq!(BTreeSet::from_iter(listed), kinds().iter().map(|about| about.name).collect());
}

#[test]
#[ignore = "long: 20 s, needs Valkey 9.1"]
fn saved_views_give_the_diagnosis_of_the_live_audit() -> io::Result<()> {
    let Program::Compatible(server) = valkey() else { unreachable!("a peer has a path") };
    let cli = server.with_file_name("valkey-cli");
    side_by_side(&SHOWN, |(kind, is_checked, steps)| {
        let cluster = agrees(kind, steps)?;
        if *is_checked {
            let words = ["--cluster", "check", &cluster.nodes[ENTRY].address()];
            let printed = run(&cli.to_string_lossy(), &words, "", LIMIT)?.text();
            assert!(of_text(&printed)?.contains(kind), "no {kind} after {steps} in {printed}");
        }
        Ok(())
    })
}

#[test]
#[ignore = "long: 10 s, needs Valkey 9.1"]
fn a_fault_that_views_do_not_show_causes_no_other_finding() -> io::Result<()> {
    side_by_side(&HIDDEN, |(kind, steps)| agrees(kind, steps).map(drop))
}
