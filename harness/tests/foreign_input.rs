//! Tests the limits of `docs/reference/limits.md`, and that foreign text stays text.

use std::fs;
use std::io::{self, Write};
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use slotproof::admin::resp::{Connection, Value};
use slotproof::input::MAX_DEPTH;
use slotproof::lab::conform::find;
use slotproof::text::printable;
use slotproof_model::check::limits::{
    MAX_CONDITION_DEPTH, MAX_COUNTEREXAMPLES, MAX_LINE_BYTES, MAX_LIST_ENTRIES, MAX_STEPS, MAX_TEXT_BYTES,
    MAX_WORLD_BYTES,
};
use slotproof_model::check::questions::Condition;
use slotproof_model::check::retrace;
use slotproof_model::check::scenario::Scenario;

use crate::support::{LIMIT, tool};

/// Makes an input of a given size.
type OfSize<'a> = &'a dyn Fn(usize) -> String;

/// Runs the tool, and returns its exit status and all that it has printed.
pub(crate) fn run(args: &[&str]) -> (i32, String) {
    let output = Command::new(tool()).args(args).stdin(Stdio::null()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap_or_else(|| panic!("{args:?} was killed: {text}")), text)
}

fn written(dir: &Path, name: &str, bytes: impl AsRef<[u8]>) -> String {
    fs::write(dir.join(name), bytes).unwrap();
    dir.join(name).to_str().unwrap().to_string()
}

#[test]
#[ignore = "slow"]
fn no_condition_overflows_the_stack() {
    let scenario = Scenario::built_in("gossip-2").unwrap();
    let read = |text: String| Condition::read(&scenario, &text).map(drop).map_err(|e| e.to_string());
    for link in [".a", "+1", "<1", "[0]", ".f()", "?1:1", "==true"] {
        let longest = format!("A{}", link.repeat((MAX_TEXT_BYTES - 1) / link.len()));
        assert!(read(longest).is_err(), "{link}");
    }
    for open in ["(", "[", "!", "-", "f(", "{1:"] {
        assert!(read(open.repeat(MAX_TEXT_BYTES / open.len())).is_err(), "{open}");
    }
    let chain = |links: usize| format!("A{}.up", ".replica_of".repeat(links));
    assert_eq!(read(chain(MAX_CONDITION_DEPTH - 2)), Ok(()));
    assert!(read(chain(MAX_CONDITION_DEPTH - 1)).unwrap_err().contains("within each other"));
    assert!(read(chain(20_000)).unwrap_err().contains("at most"));
    assert_eq!(read(vec!["A.up"; MAX_TEXT_BYTES / 8].join(" && ")), Ok(()));
}

#[test]
fn a_world_beyond_a_limit_is_refused() {
    let like = "like = 'gossip-2'\n";
    let slots = |n: usize| format!("{like}also_with = [{}]", "1,".repeat(n));
    let about = |n: usize| format!("{like}about = '{}'", "x".repeat(n));
    let comment = |n: usize| format!("{like}{}", "#".repeat(n - like.len()));
    let worlds: [(OfSize<'_>, usize); 3] =
        [(&slots, MAX_LIST_ENTRIES), (&about, MAX_TEXT_BYTES), (&comment, MAX_WORLD_BYTES)];
    for (world, limit) in worlds {
        assert!(Scenario::parse(&world(limit)).is_ok(), "{limit}");
        let error = Scenario::parse(&world(limit + 1)).unwrap_err().to_string();
        assert!(error.contains(&format!("at most {limit} ")), "{error}");
    }
    for deep in [format!("a = {}", "[".repeat(100_000)), format!("{}a = 1", "a.".repeat(100_000))] {
        assert!(Scenario::parse(&deep).unwrap_err().to_string().contains("recurs"));
    }
}

#[test]
fn a_counterexample_beyond_a_limit_is_refused() {
    let steps = |n: usize| (1..=n).fold("0  start\n".to_string(), |text, n| text + &format!("{n}  step\n"));
    let starts = |n: usize| "0  start\n\n".repeat(n);
    let line = |n: usize| "x".repeat(n);
    let texts: [(OfSize<'_>, usize); 3] =
        [(&steps, MAX_STEPS), (&starts, MAX_COUNTEREXAMPLES), (&line, MAX_LINE_BYTES)];
    for (text, limit) in texts {
        assert!(retrace::read(&text(limit)).is_ok(), "{limit}");
        assert!(retrace::read(&text(limit + 1)).unwrap_err().problem.contains(&format!("at most {limit} ")));
    }
}

#[test]
fn a_file_without_an_end_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let endless = dir.path().join("endless.toml");
    symlink("/dev/zero", &endless).unwrap();
    for command in ["check", "explore", "replay", "conform"] {
        assert_eq!(run(&[command, endless.to_str().unwrap()]).0, 2, "{command}");
    }
}

#[test]
fn a_byte_order_mark_and_the_ends_of_lines_change_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', " \r\n"));
    let world = Scenario::built_in_text("abort-during-ask").unwrap();
    let (status, found) = run(&["check", &written(dir.path(), "w.toml", saved(world))]);
    assert_eq!(status, 0, "{found}");
    for found in [&found, include_str!("../../proofs/counterexamples/abort-during-ask/S6.txt")] {
        let (status, text) = run(&["replay", &written(dir.path(), "c.txt", saved(found))]);
        assert_eq!(status, 0, "{text}");
    }
    let utf_16: Vec<u8> = saved(world).encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(run(&["check", &written(dir.path(), "w.toml", utf_16)]).0, 0);
    let latin_1 = b"like = 'abort-during-ask'\n# caf\xe9";
    assert!(run(&["check", &written(dir.path(), "w.toml", latin_1)]).1.contains("line 2 is not in UTF-8"));
}

#[test]
fn a_directory_is_read_once_and_to_a_limited_depth() {
    let dir = tempfile::tempdir().unwrap();
    let root = [dir.path().to_path_buf()];
    written(dir.path(), "a.trace", "");
    for name in ["again", "once-more"] {
        symlink(dir.path(), dir.path().join(name)).unwrap();
    }
    symlink("/dev/zero", dir.path().join("device.trace")).unwrap();
    fs::create_dir_all(dir.path().join("d/".repeat(MAX_DEPTH))).unwrap();
    assert_eq!(find(&root).unwrap(), [dir.path().join("a.trace")]);
    fs::create_dir_all(dir.path().join("d/".repeat(MAX_DEPTH + 1))).unwrap();
    assert!(find(&root).unwrap_err().to_string().contains("within each other"));
}

/// Returns what a client reads from a server that sends `first`, and then `more` until the client leaves.
fn reply(first: &str, more: &str, pause: Duration, patience: Duration) -> io::Result<Value> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut client = Connection::open(&listener.local_addr()?.to_string(), LIMIT)?;
    client.set_patience(patience)?;
    let (mut server, _) = listener.accept()?;
    server.write_all(first.as_bytes())?;
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while server.write_all(more.as_bytes()).is_ok() {
                std::thread::sleep(pause);
            }
        });
        let reply = client.read();
        drop(client);
        reply
    })
}

#[test]
fn a_reply_beyond_a_limit_is_refused() {
    for (first, more, says) in [
        ("*999999999\r\n", "?", "a reply too long"),
        ("$999999999\r\n", "x", "a bulk too long"),
        ("", "*1\r\n", "nested too deep"),
        ("+", "xxxxxxxx", "a line too long"),
    ] {
        let error = reply(first, more, Duration::ZERO, LIMIT).unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
}

#[test]
fn a_reply_that_trickles_in_is_given_up() {
    // The bytes would take days. On a busy machine the limit of one read may end the wait too.
    let error =
        reply("$99999999\r\n", "x", Duration::from_millis(5), Duration::from_millis(200)).unwrap_err();
    assert!(matches!(error.kind(), io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock), "{error}");
}

/// Control codes of a terminal, a reversal of the direction of text, and markup.
const HOSTILE: &str = "\x1b[2J\x07\u{9b}1m\rx\u{202e}<script>&\"'";

fn assert_inert(text: &str) {
    assert!(!text.contains(['\x1b', '\x07', '\u{9b}', '\r', '\u{202e}']), "{text:?}");
}

#[test]
fn only_control_characters_are_escaped() {
    assert_eq!(printable("a\tb \\ é 漢\r\nc\x1b\r"), "a\tb \\ é 漢\nc\\u001b\\u000d");
}

#[test]
fn an_error_of_a_server_stays_text() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let mut client = Connection::over(socket.unwrap(), LIMIT).unwrap();
            std::thread::spawn(move || {
                while let Ok(request) = client.read() {
                    let nodes =
                        Value::Array(["CLUSTER", "NODES"].map(|word| Value::Bulk(word.into())).into());
                    let (id, port) = ("a".repeat(40), address.port());
                    let reply = match request == nodes {
                        true => Value::Status(format!(
                            "{id} {address}@{port} myself,master - 0 0 1 connected 0-16383"
                        )),
                        false => Value::Error(format!("ERR {HOSTILE}")),
                    };
                    let _ = client.answer(&reply);
                }
            });
        }
    });
    let at = address.to_string();
    let commands: [&[&str]; 4] = [
        &["plan", &at, "fix"],
        &["audit", &at],
        &["cluster", "check", &at],
        &["cluster", "call", &at, "PING"],
    ];
    let text = commands.map(|args| run(args).1).concat();
    assert!(text.contains("[2J"), "{text}");
    assert_inert(&text);
}

#[test]
fn worlds_with_one_name_keep_their_own_files() {
    let dir = tempfile::tempdir().unwrap();
    let world = |file, name| written(dir.path(), file, format!("like = 'abort-during-ask'\nname = '{name}'"));
    let worlds = [world("1.toml", "a/b"), world("2.toml", "a-b"), world("3.toml", "A-b")];
    let out = dir.path().join("out");
    fs::create_dir(&out).unwrap();
    let file = out.join("run").display().to_string();
    let (status, text) = run(&["check", &worlds[0], &worlds[1], &worlds[2], "--svg", &file, "--itf", &file]);
    assert_eq!(status, 0, "{text}");
    for extension in ["svg", "itf.json"] {
        for (stem, name) in [("a-b-S6", "a/b"), ("a-b-S6-2", "a-b"), ("A-b-S6-3", "A-b")] {
            let text = fs::read_to_string(format!("{file}-{stem}.{extension}")).unwrap();
            assert!(text.contains(name), "{stem}.{extension} is not of {name}");
        }
    }
}

#[test]
fn the_texts_of_a_world_stay_text_in_every_output() {
    let dir = tempfile::tempdir().unwrap();
    let name = format!("/../../{HOSTILE}");
    // TOML reads the escapes of JSON.
    let quoted = serde_json::to_string(&name).unwrap();
    let text = format!(
        "like = 'abort-during-ask'\nname = {quoted}\nabout = {quoted}\n[[reach]]\nname = {quoted}\nstate = 'A.up'"
    );
    let world = written(dir.path(), "w.toml", text);
    let out = dir.path().join("out");
    fs::create_dir(&out).unwrap();
    let (html, svg) = (out.to_str().unwrap(), out.join("p.svg"));
    let (status, text) = run(&["check", &world, &world, "--html", html, "--svg", svg.to_str().unwrap()]);
    assert!(status == 0 && text.contains("\\u001b[2J"), "{text}");
    assert_inert(&text);
    let mut pictures = 0;
    for file in fs::read_dir(&out).unwrap().map(|entry| entry.unwrap().path()) {
        let text = fs::read_to_string(&file).unwrap();
        assert_inert(&text);
        assert!(!text.contains("<script>&"), "{}", file.display());
        pictures += usize::from(text.starts_with("<svg"));
    }
    assert_eq!(pictures, 6, "of S6, S7 and the question, for each of the two worlds");

    let (_, json) = run(&["check", "--json", "--quiet", &world]);
    assert_inert(&json);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["scenario"], name);
}
