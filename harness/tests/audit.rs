//! Tests of `slotproof audit`. Scripted nodes cause each kind of finding once, and real clusters
//! are audited too.

use std::io;
use std::net::TcpListener;
use std::time::Duration;

use serde_json::Value;

use crate::support::script::{Heard, bulk, scripted};
use crate::support::{Kinds, key_of, no_code_stands_alone, ours, refused, started, theirs, tool};
use slotproof::admin::audit::{Kind, Report, audit};
use slotproof::admin::client::Access;
use slotproof::lab::cluster::{Cluster, Node};
use slotproof::lab::ports::ReservedPort;
use slotproof::lab::tools::{Output, run};

/// A scripted node and its replies.
#[derive(Clone)]
struct Fake {
    host: &'static str,
    master: Option<usize>,
    epoch: u64,
    slots: &'static str,
    keys: usize,
    /// The reply to INFO.
    info: &'static str,
    /// Requests with an unusual reply.
    answers: Vec<(&'static str, &'static str)>,
    /// Texts that differ in this node's view of the cluster: the usual text, and its replacement.
    view: Vec<(String, String)>,
    /// Whether the node answers at all.
    lives: bool,
}

/// Returns the id of the node at this position.
fn id(i: usize) -> String {
    char::from(b'a' + i as u8).to_string().repeat(40)
}

/// Returns three masters with a replica each, on three hosts.
fn healthy() -> Vec<Fake> {
    let hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
    let slots = ["0-5460", "5461-10922", "10923-16383"];
    let info = "slotproof_version:0.1.0\r\nredis_version:7.0.15\r\nmaster_link_status:up\r\n";
    let node = |host, master: Option<usize>, i: usize| Fake {
        host,
        master,
        epoch: i as u64 + 1,
        slots: if master.is_none() { slots[i] } else { "" },
        keys: 10,
        info,
        answers: Vec::new(),
        view: Vec::new(),
        lives: true,
    };
    let masters = (0..3).map(|i| node(hosts[i], None, i));
    masters.chain((0..3).map(|i| node(hosts[(i + 1) % 3], Some(i), i))).collect()
}

/// Starts these nodes and returns the address of the first.
fn play(nodes: &[Fake]) -> io::Result<String> {
    let listeners = nodes.iter().map(|n| TcpListener::bind((n.host, 0))).collect::<io::Result<Vec<_>>>()?;
    let ports = listeners.iter().map(|l| Ok(l.local_addr()?.port())).collect::<io::Result<Vec<u16>>>()?;
    let lines: Vec<String> = nodes
        .iter()
        .zip(&ports)
        .enumerate()
        .map(|(i, (node, port))| {
            let (role, master) = node.master.map_or(("master", "-".into()), |m| ("slave", id(m)));
            let Fake { host, epoch, slots, .. } = node;
            let text = format!("{} {host}:{port}@1 {role} {master} 0 0 {epoch} connected {slots}", id(i));
            text.trim_end().to_string()
        })
        .collect();
    for (i, listener) in listeners.into_iter().enumerate().filter(|(i, _)| nodes[*i].lives) {
        let mut view = lines.join("\n") + "\n";
        view = view.replace(&lines[i], &lines[i].replacen("@1 ", "@1 myself,", 1));
        for (usual, here) in &nodes[i].view {
            assert!(view.contains(usual), "{usual:?} is not in {view}");
            view = view.replace(usual, here);
        }
        let node = nodes[i].clone();
        scripted(listener, 'N', &Heard::default(), move |line, _| {
            if let Some((_, answer)) = node.answers.iter().find(|(request, _)| line == *request) {
                return (*answer).to_string();
            }
            match line {
                "CLUSTER NODES" => bulk(&view),
                "CLUSTER INFO" => bulk("cluster_state:ok\r\n"),
                "INFO" | "INFO replication" => bulk(node.info),
                "CLUSTER SLOTS" => "*0\r\n".into(),
                "CONFIG GET cluster-node-timeout" => format!("*2\r\n{}{}", bulk("name"), bulk("15000")),
                line if line.starts_with("CONFIG GET") => format!("*2\r\n{}{}", bulk("name"), bulk("10")),
                "DBSIZE" => format!(":{}\r\n", node.keys),
                line if line.starts_with("CLUSTER COUNTKEYSINSLOT") => ":0\r\n".into(),
                line => format!("-ERR {line:?} changes something, or is not expected\r\n"),
            }
        });
    }
    Ok(format!("{}:{}", nodes[0].host, ports[0]))
}

/// Returns the names of the findings, and the texts of their details.
fn found(report: &Report) -> (Vec<&'static str>, String) {
    let details = report.findings.iter().flat_map(|f| &f.details).map(|d| d.text.clone() + "\n");
    (report.findings.iter().map(|f| f.kind).collect(), details.collect())
}

/// Changes the healthy cluster, and checks that the audit reports exactly these findings, and this
/// text.
fn case(kinds: &[Kind], text: &str, change: impl Fn(&mut Vec<Fake>)) {
    named(&kinds.iter().map(|kind| kind.about().name).collect::<Vec<_>>(), text, change);
}

/// Like [`case`], with the names of the kinds.
fn named(names: &[&str], text: &str, change: impl Fn(&mut Vec<Fake>)) {
    let mut nodes = healthy();
    change(&mut nodes);
    let entry = play(&nodes).expect("nodes start");
    let access = Access { patience: Duration::from_secs(5), ..Access::default() };
    let report = audit(&entry, &access).expect("a report");
    let (seen, details) = found(&report);
    assert_eq!(seen, names, "{details}");
    no_code_stands_alone(&report.to_string());
    assert!(details.contains(text), "no {text:?} in {details}");
}

/// Replaces a text in the view of a node.
fn sees(node: &mut Fake, usual: impl Into<String>, here: impl Into<String>) {
    node.view.push((usual.into(), here.into()));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_healthy_cluster_has_no_findings() {
    case(&[], "", |_| {});
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn members_that_are_gone_silent_or_not_known_are_found() {
    case(&[Kind::UnreachableNode, Kind::MasterWithoutReplica], "the replica eeee", |n| {
        // Without a listener the port is free again.
        n[4].lives = false;
    });
    case(&[Kind::RefusedRequest], "INFO: NOPERM", |n| n[1].answers.push(("INFO", "-NOPERM no\r\n")));
    case(&[Kind::ClusterDown], "says that the cluster is down", |n| {
        n[1].answers.push(("CLUSTER INFO", "$18\r\ncluster_state:fail\r\n"));
    });
    // A master does not vote for a replica that it does not know.
    named(&["unknown-node", NOT_REPLACEABLE], " does not know ", |n| {
        // The first node only has a handshake with this replica, of which it has learned by gossip.
        let line = format!("{} 127.0.0.1:", id(5));
        sees(&mut n[0], line, format!("{} 127.0.0.1:", "0".repeat(40)));
        sees(&mut n[0], format!("@1 slave {} 0 0 3 connected", id(2)), "@1 handshake - 0 0 0 connected");
    });
    case(&[Kind::SuspectedNode], " as failed, which answers", |n| {
        sees(&mut n[1], format!("@1 slave {} ", id(2)), format!("@1 slave,fail {} ", id(2)));
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn differences_about_epochs_are_found() {
    case(&[Kind::EqualEpochs], "have epoch 2", |n| {
        (n[2].epoch, n[5].epoch) = (2, 2);
    });
    case(&[Kind::DifferentEpochs], "has recorded epoch 7 for", |n| {
        sees(&mut n[1], "0 0 3 connected 10923", "0 0 7 connected 10923");
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn slots_without_one_owner_and_open_slots_are_found() {
    case(&[Kind::SlotWithoutOwner], "no node owns [10]", |n| n[0].slots = "0-9 11-5460");
    case(&[Kind::SlotWithSeveralOwners, Kind::DifferentOwners], "own slot 10", |n| {
        n[0].slots = "0-9 11-5460";
        sees(&mut n[0], "0-9 11-5460", "0-5460");
        sees(&mut n[1], "5461-10922", "10 5461-10922");
    });
    case(&[Kind::DifferentOwners], "does not see that", |n| {
        sees(&mut n[1], "0-5460", "0-5459");
    });
    case(&[Kind::OpenSlot], "No key has moved", |n| {
        let open = format!("[7->-{}]", id(1));
        sees(&mut n[0], "0-5460", format!("0-5460 {open}"));
        // A replica of Valkey repeats the mark.
        let replica = format!("@1 myself,slave {} 0 0 1 connected", id(0));
        sees(&mut n[3], replica.clone(), format!("{replica} {open}"));
    });
    case(&[Kind::OpenSlot], "slot 7 is open at the replica", |n| {
        let replica = format!("@1 myself,slave {} 0 0 1 connected", id(0));
        sees(&mut n[3], replica.clone(), format!("{replica} [7->-{}]", id(1)));
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn keys_in_slots_of_other_nodes_are_found() {
    let key = key_of(7, 0);
    let keys: &'static str = format!("*1\r\n${}\r\n{key}\r\n", key.len()).leak();
    case(&[Kind::MisplacedKeys], "holds 1 key of slot 7, which 127.0.0.1:", |n| {
        n[1].answers = vec![("CLUSTER COUNTKEYSINSLOT 7", ":1\r\n"), ("CLUSTER GETKEYSINSLOT 7 3", keys)];
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn replicas_that_could_not_replace_their_master_are_found() {
    let kinds = [Kind::ReplicaWithoutMaster, Kind::MasterWithoutReplica];
    case(&kinds, "which is a replica itself", |n| n[5].master = Some(4));
    let kinds =
        ["shard-without-master", "slot-without-owner", "majority-on-one-host", "master-not-replaceable"];
    named(&kinds, " follows 127.0.0.2:", |n| (n[0].master, n[0].slots) = (Some(3), ""));
    case(&[Kind::ReplicaWithoutLink], "lost 77 s ago", |n| {
        n[3].info = "slotproof_version:0\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:77\r\n";
    });
    case(&[Kind::ReplicaWithoutData], "has no keys, and its master", |n| n[3].keys = 0);
    case(&[Kind::MasterWithoutReplica], "no replica that answers", |n| n[3].master = Some(1));
}

const NOT_REPLACEABLE: &str = "master-not-replaceable";

fn never_fails_over(nodes: &mut [Fake], replica: usize) {
    sees(&mut nodes[replica], "myself,slave", "myself,slave,nofailover");
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn masters_that_no_replica_would_replace_are_found() {
    named(&[NOT_REPLACEABLE], "cluster-replica-no-failover is yes", |n| never_fails_over(n, 3));
    // One replica that may be elected is enough.
    named(&[], "", |n| {
        n.push(n[3].clone());
        never_fails_over(n, 3);
    });
    named(&[NOT_REPLACEABLE], "only 1 of 3 masters answer and know it as a replica of this master", |n| {
        sees(&mut n[1], format!("slave {} ", id(0)), format!("slave {} ", id(2)));
    });
    named(&["majority-on-one-host", NOT_REPLACEABLE], "only 1 of 2 masters would be left, and 2 have", |n| {
        (n[1].slots, n[2].slots, n[2].keys, n[5].keys) = ("5461-16383", "", 0, 0);
    });
    named(&[NOT_REPLACEABLE], "holds 10 keys and owns no slot", |n| {
        n.push(Fake { slots: "", epoch: 9, ..n[0].clone() });
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn replicas_with_data_that_allows_no_election_are_found() {
    let kinds = ["replica-without-link", NOT_REPLACEABLE];
    named(&kinds, "its data is too old: it lost its master 176 s ago", |n| {
        n[3].info =
            "slotproof_version:0\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:176\r\n";
    });
    named(&kinds, "it has not got the data of this master", |n| {
        n[3].info = "slotproof_version:0\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:-1\r\n";
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_replica_that_lacks_a_write_is_found_and_gets_no_failover() -> io::Result<()> {
    const INFO: &str = "slotproof_version:0\r\nslave_unapplied_write:unknown command 'HSETEX'\r\n";
    let why = "it could not apply a write of its master: unknown command 'HSETEX'";
    named(&["replica-lacks-write", NOT_REPLACEABLE], why, |n| n[3].info = INFO);
    let mut nodes = healthy();
    nodes.swap(0, 3);
    nodes[0].master = Some(3);
    nodes[0].info = INFO;
    refused(&["failover", &play(&nodes)?], "(unknown command 'HSETEX'). It confirms nothing and cannot be");
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_refused_directive_is_unknown() -> io::Result<()> {
    const INFO: &str =
        "slotproof_version:0\r\nmaster_link_status:down\r\nmaster_link_down_since_seconds:9\r\n";
    let deny = |n: &mut Vec<Fake>| {
        n[4].info = INFO;
        n[4].answers.push(("CONFIG GET cluster-replica-validity-factor", "-NOPERM no\r\n"));
    };
    case(&[Kind::RefusedRequest, Kind::ReplicaWithoutLink], "validity-factor: NOPERM", deny);
    let mut nodes = healthy();
    deny(&mut nodes);
    nodes[1].lives = false;
    refused(&["info", &play(&nodes)?], "it is not known whether its data allows an election");
    Ok(())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn hosts_and_versions_that_are_a_risk_are_found() {
    case(&[Kind::ShardOnOneHost], "are on host 127.0.0.1", |n| n[3].host = "127.0.0.1");
    case(&[Kind::MajorityOnOneHost], "1 of 3 masters would be left to vote, and 2 votes are needed", |n| {
        n[1].host = "127.0.0.1";
    });
    case(&[Kind::KnownBug], "Redis 7.0.15 at 1 node", |n| n[2].info = "redis_version:7.0.15\r\n");
    case(&[Kind::KnownBug], "never wins (H33, fixed in 8.0.5)", |n| {
        n[2].info = "redis_version:7.2.4\r\nvalkey_version:8.0.4\r\n";
    });
}

/// Runs `slotproof audit WORDS...`.
fn tool_says(words: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &[&["audit"], words].concat(), "", Duration::from_secs(120))
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn the_severity_that_fails_can_be_chosen() -> io::Result<()> {
    type Change = fn(&mut Vec<Fake>);
    let changes: [(&str, Change); 4] = [
        ("notice", |nodes| nodes[0].info = "redis_version:7.0.15\r\n"),
        ("warning", |nodes| drop(nodes.pop())),
        ("error", |nodes| nodes[0].answers.push(("DBSIZE", "-NOPERM no\r\n"))),
        ("critical", |nodes| nodes[0].answers.push(("CLUSTER INFO", "$20\r\ncluster_state:fail\r\n\r\n"))),
    ];
    std::thread::scope(|scope| {
        for (rank, (severity, change)) in changes.into_iter().enumerate() {
            let mut nodes = healthy();
            change(&mut nodes);
            let entry = play(&nodes)?;
            let options = changes.iter().map(|it| Some(it.0)).enumerate().chain([(1, None)]);
            for (least, option) in options.filter(|(least, _)| (rank..=rank + 1).contains(least)) {
                let entry = entry.clone();
                scope.spawn(move || {
                    let option = option.into_iter().flat_map(|it| ["--fail-on", it]);
                    let out = tool_says(&Vec::from_iter([&entry, "--json"].into_iter().chain(option)))
                        .expect("it ran");
                    assert!(out.stdout.contains(&format!("\"severity\": \"{severity}\"")), "{}", out.text());
                    assert_eq!(out.status.code(), Some(i32::from(rank >= least)), "{least}: {}", out.text());
                });
            }
        }
        Ok(())
    })
}

/// Returns the kinds of findings in the JSON output of the tool.
fn kinds_of(out: &Output) -> Vec<String> {
    let report: Value = serde_json::from_str(&out.stdout).expect("JSON");
    let findings = report["findings"].as_array().expect("a list");
    findings.iter().map(|f| f["kind"].as_str().unwrap_or_default().to_string()).collect()
}

/// The findings for every cluster of masters on one machine.
const HERE: &str = "master-without-replica,majority-on-one-host,known-bug";

/// Leaves a key on a node that does not own its slot, as after a cancelled import.
fn leave_key(at: &Node, owner: &Node, slot: u16) -> io::Result<String> {
    let key = key_of(slot, 0);
    let mut connection = at.connect()?;
    connection.ask(&["CLUSTER", "SETSLOT", &slot.to_string(), "IMPORTING", &owner.id()?])?;
    connection.ask(&["ASKING"])?;
    connection.ask(&["SET", &key, "left"])?;
    connection.ask(&["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"])?;
    Ok(key)
}

fn real_cluster(kinds: &Kinds) -> io::Result<()> {
    let cluster: Cluster = started(kinds)?;
    cluster.form(3)?;
    let nodes = &cluster.nodes;
    let entry = nodes[0].address();
    let out = tool_says(&[&entry, "--ignore", HERE])?;
    assert!(out.status.success() && out.stdout.contains("Nothing was found."), "{}", out.text());

    let key = leave_key(&nodes[2], &nodes[0], 42)?;
    let out = tool_says(&[&entry, "--ignore", HERE])?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    let (holder, owner) = (nodes[2].address(), nodes[0].address());
    let line = format!("{holder} holds 1 key of slot 42, which {owner} owns: \"{key}\"");
    assert!(out.stdout.contains(&line), "no {line:?} in {}", out.text());

    // A node that does not answer is a finding, and does not delay the audit.
    nodes[1].pause()?;
    let out = tool_says(&[&entry, "--json", "--timeout", "1s", "--ignore", HERE])?;
    nodes[1].resume()?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    let found = kinds_of(&out);
    assert!(
        found.contains(&"unreachable-node".into()) && found.contains(&"misplaced-keys".into()),
        "{found:?}"
    );
    Ok(())
}

#[test]
fn a_real_cluster_is_read() -> io::Result<()> {
    real_cluster(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_cluster_of_redis_is_read() -> io::Result<()> {
    real_cluster(&theirs())
}

#[test]
fn an_entry_that_does_not_answer_and_a_wrong_kind_are_mistakes() -> io::Result<()> {
    let unused = ReservedPort::any()?;
    let out = tool_says(&[&format!("127.0.0.1:{}", unused.number)])?;
    assert_eq!(out.status.code(), Some(2), "{}", out.text());
    assert!(out.stderr.contains("cannot connect"), "{}", out.text());
    let out = tool_says(&["127.0.0.1:1", "--ignore", "nothing"])?;
    assert_eq!(out.status.code(), Some(2), "{}", out.text());
    assert!(out.stderr.contains("misplaced-keys"), "{}", out.text());
    Ok(())
}
