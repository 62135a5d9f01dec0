//! Opens the files of release b8132e00.
//!
//! `source` has handed the slot of `{a}moved` over to `target`, where the import of `{b}stays` is open.
//! `slot_moves/crashes.rs` starts nodes from the two files that have records of a hand-over.

use slotproof_model::migration::Call;
use slotproof_model::wire::decode;
use slotproof_model::{NoStamps, nodes_conf};

use super::{OWN_BUS, has_keys, lasting, nodes};
use crate::support::folder::Folder;
use crate::support::{TestServer, free_port, play, slotproof, wait_for};

const SOURCE: &str = "d773d884cd9df4895a38f283cb63c9b22fcc18f5";
const TARGET: &str = "b267536c99e44cf35f01b34885d1c38411831c3f";
const JOB: &str = "76125f59d8159d5e6ca281a49ba1c82b9ff31cf4";

fn released(name: &str) -> Vec<u8> {
    super::released(&format!("b8132e00/{name}"))
}

fn text(name: &str) -> String {
    String::from_utf8(released(name)).expect("a text")
}

/// Returns a folder with the append-only directory of a node, and with some of its other files.
fn files_of(node: &str, others: &[&str]) -> Folder {
    let (folder, manifest) = (Folder::empty(), "appendonlydir/appendonly.aof.manifest");
    let copy = |name: &str| folder.write(name, released(&format!("{node}/{name}")));
    for line in text(&format!("{node}/{manifest}")).lines() {
        copy(&format!("appendonlydir/{}", line.split(' ').nth(1).expect("a name")));
    }
    others.iter().chain([&manifest]).for_each(|name| copy(name));
    folder
}

fn has_expiring_field(server: &TestServer, key: &str) {
    let mut client = server.client();
    assert_eq!(client.run(&format!("HMGET {key} f g")), r#"["v", "w"]"#);
    assert_eq!(client.run(&format!("HPEXPIRETIME {key} FIELDS 2 f g")), "[:4102444800000, :-1]");
}

#[test]
fn expiring_fields_are_loaded_from_each_form() {
    for (name, version) in [("fields/dump.rdb", b"REDIS0012"), ("fields/for-replica.rdb", b"VALKEY080")] {
        let (folder, file) = (Folder::empty(), released(name));
        assert!(file.starts_with(version));
        folder.write("dump.rdb", file);
        let server = folder.start("");
        has_keys(&mut server.client());
        has_expiring_field(&server, "fields");
    }
    let folder = files_of("fields", &[]);
    let server = folder.start("--appendonly yes");
    has_keys(&mut server.client());
    let payload = released("fields/fields.dump");
    assert_eq!(server.client().run_args(&[b"RESTORE", b"restored", b"0", &payload]), "+OK");
    for key in ["fields", "later", "restored"] {
        has_expiring_field(&server, key);
    }
}

#[test]
fn a_target_keeps_the_finished_import_and_deletes_the_open_one() {
    for appends in ["yes", "no"] {
        let folder =
            files_of("target", &["dump.rdb", "nodes.conf", "nodes.conf.durable", "nodes.conf.reports"]);
        let server = folder.start(&format!("{OWN_BUS} --appendonly {appends}"));
        let mut client = server.client();
        wait_for("the import fails", || {
            client.run("CLUSTER GETSLOTMIGRATIONS").contains("Process restarted")
        });
        wait_for("its key is deleted", || client.run("KEYS *") == r#"["{a}moved"]"#);
        let me = format!("{TARGET} 127.0.0.1:7001@17001 myself,master - 3 0 15495");
        assert_eq!(nodes(&mut client), [me, format!("{SOURCE} :0@0 master,noaddr - 1 1-15494 15496-16383")]);
        let report = "\"written=1798453548613:3 durable=1798453548613:3 boot=2869224877\"";
        assert_eq!(client.run(&format!("CLUSTER FILES {SOURCE}")), report);
    }
}

#[test]
fn a_source_drops_the_slot_even_if_its_file_ends_before_the_names_of_the_keys() {
    let name = "appendonlydir/appendonly.aof.1.incr.aof";
    let whole = text(&format!("source/{name}"));
    for file in [&whole, whole.split_once("*2\r\n$6\r\nUNLINK").expect("a deletion").0] {
        let folder = files_of("source", &[]);
        folder.write(name, file);
        let server = folder.start("--cluster-enabled yes --appendonly yes");
        wait_for("the slot is dropped", || server.client().run("KEYS *") == r#"["{b}stays"]"#);
    }
}

#[test]
fn both_ports_of_each_node_are_read() {
    let file = text("tls-ports.conf");
    for (tls_cluster, ports) in [(false, (56481, 35599)), (true, (35599, 56481))] {
        let saved =
            nodes_conf::parse_for(file.as_bytes(), tls_cluster).expect("no damage").expect("nodes").saved;
        let source = saved.nodes.iter().find(|node| node.id.as_str() == SOURCE).expect("the source");
        assert_eq!((source.address.port, source.address.pport), ports);
        assert_eq!(lasting(&nodes_conf::render_for(&saved, &NoStamps, None, tls_cluster)), lasting(&file));
    }
}

#[test]
fn the_calls_of_a_hand_over_are_read_and_written_alike() {
    for (name, words) in [
        ("accept", format!("ACCEPT {JOB}/15495-15495/{SOURCE}/{TARGET}/ 0 moved3")),
        ("accepted", format!("ACCEPTED {JOB} 0")),
        ("decided", format!("DECIDED {JOB} moved3")),
        ("inquire", format!("INQUIRE {JOB} moved3")),
        ("settled", format!("SETTLED {JOB}")),
    ] {
        let body = decode(&released(&format!("calls/{name}.frame"))).expect("a message").body;
        let call = Call::from_body(&body).expect("a call").expect("no damage");
        assert_eq!((call.to_string(), call.body()), (words, body));
    }
}

#[test]
fn saved_users_and_rewritten_directives_hold() {
    let folder = Folder::empty();
    folder.write("users.acl", released("users/users.acl"));
    folder.write("node.conf", text("users/node.conf").replace("/var/lib/slotproof", folder.name()));
    let (mut command, port) = (slotproof(), free_port());
    command.arg(folder.path("node.conf")).args(["--port", &port.to_string()]);
    let server = TestServer::spawn(command, port);
    play(
        &server,
        r#"
CONFIG GET maxmemory -> ["maxmemory", "104857600"]
CONFIG GET maxmemory-policy -> ["maxmemory-policy", "allkeys-lfu"]
ACL SAVE -> +OK
AUTH reader secret -> +OK
GET cache:1 -> (nil)
SET own:1 v -> +OK
"#,
    );
    assert_eq!(folder.read("users.acl"), released("users/users.acl"));
}
