//! Tests of the configuration files of Redis 7.2 to 8.8, and of Valkey 8 and 9.

use std::process::Command;

use slotproof_node::config::{DIRECTIVES, Invocation, LATER_DIRECTIVES, LATER_NAMES, parse_invocation};

use crate::support::folder::Folder;
use crate::support::{TestServer, Value, free_port, play, slotproof};

/// Starts a server with the file `server.conf` of a folder. Options replace its port and its paths.
fn start(mut program: Command, folder: &Folder) -> TestServer {
    let port = free_port();
    program.arg(folder.path("server.conf")).args(["--port", &port.to_string(), "--bind", "127.0.0.1"]);
    program.args(["--dir", folder.name(), "--pidfile", "pid", "--logfile", ""]);
    TestServer::spawn(program, port)
}

fn refusal(text: &str, options: &[&str]) -> String {
    let args: Vec<String> = ["-"].iter().chain(options).map(ToString::to_string).collect();
    parse_invocation(&args, &mut text.as_bytes(), &mut |_, _| Ok(())).expect_err("it is refused").to_string()
}

#[test]
fn stock_files_start_a_node_before_and_after_a_rewrite() {
    // The active lines of these files.
    for stock in
        [include_str!("stock-directives-redis-8.8.txt"), include_str!("stock-directives-valkey-9.1.txt")]
    {
        let folder = Folder::empty();
        folder.write("server.conf", stock);
        let rewrite = "CONFIG SET availability-zone west -> +OK\nCONFIG REWRITE -> +OK";
        play(&start(slotproof(), &folder), rewrite);
        let check = r#"CONFIG GET availability-zone -> ["availability-zone", "west"]"#;
        play(&start(slotproof(), &folder), check);
    }
}

#[test]
fn later_names_and_words_have_their_effect() {
    let folder = Folder::empty();
    folder.write("server.conf", "PrimaryAuth secret\ncommandlog-execution-slower-than 0\n");
    play(
        &start(slotproof(), &folder),
        r#"
SLOWLOG LEN -> :0
SLOWLOG LEN -> :1
CONFIG GET masterauth primaryauth PRIMARYAUTH -> ["masterauth", "secret", "primaryauth", "secret"]
CONFIG SET primaryuser copier repl-diskless-load flushdb -> +OK
CONFIG GET masteruser -> ["masteruser", "copier"]
CONFIG SET cluster-databases 1 -> +OK
CONFIG GET primary* array-* -> []
CONFIG SET import-mode yes -> -ERR CONFIG SET failed (possibly related to argument 'import-mode') - a master always deletes expired keys"#,
    );
}

#[test]
fn all_that_cannot_be_honoured_is_named_at_once() {
    let text = "loadmodule a.so\nport 1\nsave x y\nsave 1 1\nfoo \"bar\nmaxmemory-policy allkeys-lrm\n\
                cluster-databases 4\ninclude /nonexistent\nrdma-port 7\ncluster-announce-client-ipv4 10.0.0.1\n";
    let said = refusal(text, &["--bar", "1", "--hz", "x"]);
    let lines: Vec<&str> = said.lines().filter_map(|line| Some(line.split_once("at line ")?.1)).collect();
    assert_eq!(lines, ["1", "3", "5", "6", "7", "8"], "{said}");
    for name in ["'rdma-port': ", "'cluster-announce-client-ipv4': ", "'bar \"1\"'", "'hz \"x\"'"] {
        assert!(said.contains(name), "{name}: {said}");
    }
    let said = refusal(&"nonsense\n".repeat(10_000), &[]);
    assert_eq!(said.matches("at line").count(), 200);
    assert!(said.ends_with("The rest is not read."), "{said}");
}

#[test]
fn a_name_as_the_source_of_connections_gets_a_warning() {
    for (source, count) in [("localhost", 1), ("127.0.0.7", 0), ("::1", 0)] {
        let args = ["--bind-source-addr", source].map(String::from);
        let parsed = parse_invocation(&args, &mut std::io::empty(), &mut |_, _| Ok(()));
        assert!(matches!(parsed, Ok(Invocation::Serve(_, warnings)) if warnings.len() == count), "{source}");
    }
}

#[test]
fn the_manual_has_each_later_name_and_no_name_stands_twice() {
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/directives.md"));
    let manual = manual.expect("the manual");
    for name in LATER_DIRECTIVES.iter().map(|d| d.name).chain(LATER_NAMES.iter().map(|(name, _)| *name)) {
        assert!(manual.contains(&format!("`{name}`")), "{name}");
        assert!(DIRECTIVES.iter().all(|d| d.name != name && d.alias != name), "{name}");
    }
}

#[test]
#[ignore = "needs SLOTPROOF_VALKEY and SLOTPROOF_REDIS8"]
fn a_node_starts_with_whatever_todays_servers_show_and_write() {
    for variable in ["SLOTPROOF_VALKEY", "SLOTPROOF_REDIS8"] {
        let folder = Folder::empty();
        folder.write("server.conf", "masterauth secret\nmaxmemory-clients 10%\nappendonly no\n");
        let peer = start(Command::new(std::env::var(variable).expect(variable)), &folder);
        let mut client = peer.client();
        assert_eq!(client.run("CONFIG REWRITE"), "+OK");
        client.run("HELLO 3");
        client.send(&[b"CONFIG", b"GET", b"*"]);
        let Value::Map(all) = client.value() else { panic!("CONFIG GET answers a map") };
        drop(peer);
        play(&start(slotproof(), &folder), r#"CONFIG GET masterauth -> ["masterauth", "secret"]"#);

        assert!(all.len() > 200, "{all:?}");
        let line = |(name, value): (&String, &Value)| match value {
            Value::Text(text) => format!("{name} {text:?}\n"),
            other => panic!("{name} is {other:?}"),
        };
        folder.write("server.conf", all.iter().map(line).collect::<String>());
        play(&start(slotproof(), &folder), "PING -> +PONG");
    }
}
