//! Functions that the tests of real clusters share.
#![allow(dead_code, reason = "each test file uses a part of it")]

#[path = "../../../node/tests/support/certificates.rs"]
pub(crate) mod certificates;
pub(crate) mod script;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::{Output, run};
use slotproof_model::key_slot;

/// The time limit for one run of the tool, and the one that the tool gets for its plans. A slow
/// machine does not reach them.
pub(crate) const LIMIT: Duration = Duration::from_secs(600);
pub(crate) const PLAN_LIMIT: &str = "9m";

/// Returns the tool that was built with the tests.
pub(crate) fn tool() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_slotproof"))
}

/// Returns the command that runs a node of this tool.
pub(crate) fn slotproof() -> Program {
    Program::Slotproof(PathBuf::from(tool()), vec!["node".into()])
}

/// Like [`slotproof`], with linearizable shards, as a user gets them.
pub(crate) fn with_default_guarantee() -> Program {
    let words = ["node", "--cluster-linearizable", "auto"].map(String::from);
    Program::Slotproof(PathBuf::from(tool()), words.into())
}

/// Like [`slotproof`], with the rules of Redis 7.0.
pub(crate) fn with_rules_of_redis() -> Program {
    let words = ["node", "--cluster-rules", "redis_7_0"].map(String::from);
    Program::Slotproof(PathBuf::from(tool()), words.into())
}

/// Returns the server of Valkey 9.1. A test that calls this function is ignored by default.
pub(crate) fn valkey() -> Program {
    named_by("SLOTPROOF_VALKEY", "valkey-server 9.1")
}

/// Returns the server of Redis 8.8. A test that calls this function is ignored by default.
pub(crate) fn redis_8() -> Program {
    named_by("SLOTPROOF_REDIS8", "redis-server 8.8")
}

fn named_by(variable: &str, server: &str) -> Program {
    let path = std::env::var_os(variable)
        .unwrap_or_else(|| panic!("set {variable} to the path of {server}; scripts/install-peers gets it"));
    Program::Compatible(path.into())
}

/// Returns the `n`-th test key in a slot. The search takes a while, and some tests ask while a node
/// timeout runs. So all keys that it has passed are kept.
pub(crate) fn key_of(slot: u16, n: usize) -> String {
    static PASSED: Mutex<(u32, [Vec<u32>; 16_384])> = Mutex::new((0, [const { Vec::new() }; 16_384]));
    let name = |number: u32| format!("key-{number}");
    let (next, by_slot) = &mut *PASSED.lock().expect("no search has failed");
    while by_slot[usize::from(slot)].len() <= n {
        by_slot[usize::from(u16::from(key_slot(name(*next).as_bytes())))].push(*next);
        *next += 1;
    }
    name(by_slot[usize::from(slot)][n])
}

/// The programs of three nodes.
pub(crate) type Kinds = [Program; 3];

/// Returns three Slotproof nodes.
pub(crate) fn ours() -> Kinds {
    [slotproof(), slotproof(), slotproof()]
}

/// Returns three nodes of redis-server.
pub(crate) fn theirs() -> Kinds {
    [Program::Redis, Program::Redis, Program::Redis]
}

/// Returns two Slotproof nodes with a redis-server between them.
pub(crate) fn mixed() -> Kinds {
    [slotproof(), Program::Redis, slotproof()]
}

/// Starts nodes that do not know each other.
pub(crate) fn started(kinds: &[Program]) -> io::Result<Cluster> {
    let mut cluster = Cluster::new(&["--cluster-node-timeout", "5000"], false)?;
    for kind in kinds {
        cluster.add(kind)?;
    }
    Ok(cluster)
}

/// Runs `slotproof cluster --verbose WORDS...` with this input.
pub(crate) fn operate(words: &[&str], input: &str) -> io::Result<Output> {
    let tool = tool().to_string_lossy();
    run(&tool, &[&["cluster", "--verbose"], words].concat(), input, LIMIT)
}

/// Like [`operate`] without input, and the command must succeed.
pub(crate) fn done(words: &[&str]) -> io::Result<Output> {
    operate(words, "")?.success()
}

/// Like [`operate`] without input, and the command must fail and print this text.
#[track_caller]
pub(crate) fn refused(words: &[&str], text: &str) -> Output {
    let out = operate(words, "").expect("it ran");
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    assert!(out.text().contains(text), "no {text:?} in {}", out.text());
    out
}

#[track_caller]
pub(crate) fn says(out: &Output, lines: &[&str]) {
    for line in lines {
        assert!(out.stdout.contains(line), "no {line:?} in {}", out.text());
    }
}

/// Checks that an answer takes about 25 lines of a terminal with 100 columns.
#[track_caller]
pub(crate) fn fits_a_screen(out: &Output) {
    let rows: usize =
        out.stdout.lines().chain(out.stderr.lines()).map(|line| line.len().div_ceil(100).max(1)).sum();
    assert!(rows <= 28, "{rows} rows: {}", out.text());
}

/// Checks that `slotproof cluster check` finds no problem, and this number of keys.
pub(crate) fn checked(cluster: &Cluster, keys: usize) -> io::Result<()> {
    for node in cluster.live() {
        let out = done(&["check", &node.address(), "--search-multiple-owners"]).map_err(|e| {
            let views = cluster
                .live()
                .map(|n| n.ask("CLUSTER NODES").ok().and_then(|v| v.text()).unwrap_or_default());
            io::Error::other(format!("{e}\n{}", views.collect::<Vec<_>>().join("\n")))
        })?;
        says(
            &out,
            &[
                &format!("[OK] {keys} keys in"),
                "[OK] All nodes agree about slots configuration.",
                "[OK] All 16384 slots covered.",
                "[OK] No multiple owners found.",
            ],
        );
    }
    Ok(())
}

/// Checks that each code such as H47 or S6m is in brackets after its meaning, or is an argument of
/// `slotproof explain`.
#[track_caller]
pub(crate) fn no_code_stands_alone(text: &str) {
    assert_eq!(bare_code(text), None, "a code stands without its meaning in {text}");
}

fn bare_code(text: &str) -> Option<&str> {
    let mut before = "";
    for word in text.split_whitespace() {
        let name = word.trim_matches(['(', ')', ',', '.', ':', ';', '`']);
        let number = name.strip_prefix(['H', 'S', 'L']).map(|rest| rest.trim_end_matches(char::is_lowercase));
        if number.is_none_or(|number| number.parse::<u8>().is_err()) {
            before = word;
            continue;
        }
        let follows_meaning = word.starts_with('(') && !before.is_empty() && !before.ends_with([':', '-']);
        if !follows_meaning && before != "explain" {
            return Some(name);
        }
    }
    None
}

#[test]
fn a_code_without_its_meaning_is_noticed() {
    assert_eq!(bare_code("Breaks: S6m AckedKeyReachable"), Some("S6m"));
    assert_eq!(bare_code("a key is lost (H02), H03"), Some("H03"));
    assert_eq!(bare_code("Risk: (H02)"), Some("H02"));
    assert_eq!(bare_code("clients find every key (S6). Read: slotproof explain S6 H40b"), None);
}

/// Runs `slotproof cluster`, and checks that it ends with status 3 and this text, and reports no success.
#[track_caller]
pub(crate) fn in_doubt(words: &[&str], text: &str) -> io::Result<Output> {
    let out = operate(words, "")?;
    assert!(out.status.code() == Some(3) && out.stderr.contains(text), "no {text:?} in {}", out.text());
    assert!(!out.text().contains("is in order") && !out.text().contains("and verified"), "{}", out.text());
    Ok(out)
}
