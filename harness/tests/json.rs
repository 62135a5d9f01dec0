//! Tests of `slotproof cluster --json`.

use std::io;

use serde_json::{Value, json};
use slotproof::lab::cluster::Cluster;
use slotproof::lab::tools::run;

use crate::support::{LIMIT, key_of, slotproof, tool};

/// Runs a command that must end with this status, and returns its events.
fn events(line: &str, status: i32) -> io::Result<Vec<Value>> {
    let words = Vec::from_iter(["cluster", "--json"].into_iter().chain(line.split(' ')));
    let out = run(&tool().to_string_lossy(), &words, "", LIMIT)?;
    let all: Vec<Value> = out.stdout.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let (end, others) = all.split_last().expect("a last line");
    assert!(
        end["event"] == "end" && end["status"] == status && out.status.code() == Some(status),
        "{}",
        out.text()
    );
    for text in others.iter().map(|it| it["text"].as_str().expect("a text")) {
        assert!(!MARKS.iter().any(|mark| text.contains(mark)), "{line}: {text}");
    }
    Ok(all)
}

const MARKS: [&str; 6] = [">>> ", "[OK]", "[WARNING]", "[ERR]", "[PROBLEM]", "[RISK]"];

/// Returns one field of all events of a kind.
fn fields(events: &[Value], kind: &str, pointer: &str) -> Value {
    events.iter().filter(|it| it["event"] == kind).map(|it| it.pointer(pointer).cloned()).collect()
}

#[test]
#[ignore = "slow"]
fn each_command_prints_typed_events() -> io::Result<()> {
    let cluster = Cluster::start(5, &slotproof(), &["--repl-diskless-sync-delay", "0"], false)?;
    let [a, b, c, d, e] = [0, 1, 2, 3, 4].map(|at| cluster.nodes[at].address());
    let (first, second) = (cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    assert_eq!(
        fields(&events(&format!("create {a} {b} {c}"), 1)?, "question", "/event"),
        json!(["question"])
    );
    events(&format!("create {a} {b} {c} --yes"), 0)?;
    cluster.wait("a key is written", |it| Ok(it.nodes[0].ask(&format!("SET {} v", key_of(0, 0))).is_ok()))?;
    let info = events(&format!("info {a}"), 0)?;
    assert_eq!(
        info[0]["node"],
        json!({"id": first, "address": a, "master": null, "slots": [[0, 5460]], "replicas": 0})
    );
    assert_eq!(fields(&info, "keys", "/keys"), json!([1, 0, 0]));
    let text = "\"\n\u{1b}\u{202e}.";
    assert_eq!(
        fields(&events(&format!("call {a} ECHO {text}"), 0)?, "reply", "/reply"),
        json!([text, text, text])
    );
    assert!(fields(&events(&format!("call {a} ECHO"), 1)?, "reply", "/error")[2].is_string());

    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT 1 MIGRATING {second}"))?;
    assert!(
        fields(&events(&format!("check {a}"), 1)?, "warning", "/text")
            .to_string()
            .contains("slots are open: 1")
    );
    events(&format!("fix {a} --yes"), 0)?;
    let moved = events(&format!("reshard {a} --to {second} --ranges 0 --yes"), 0)?;
    assert_eq!(
        ["/slot", "/keys", "/to"].map(|it| fields(&moved, "moved", it)),
        [json!([0]), json!([1]), json!([b])]
    );
    let folder = cluster.dir().join("backup");
    for line in [
        format!("rebalance {a} --yes"),
        format!("add-node {d} {a} --cluster-slave --cluster-master-id {first}"),
        format!("failover {d}"),
        format!("replace {a} {e} --yes"),
        format!("del-node {b} {e}"),
        format!("backup {b} {}", folder.display()),
        format!("restore {b} {}", folder.display()),
    ] {
        assert!(events(&line, 0)?.len() > 1, "{line}");
    }
    Ok(())
}
