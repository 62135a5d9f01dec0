//! Opens the files in `released/`, which earlier releases have written, and files of later versions.
//!
//! Each folder has the name of the release that wrote its files. They are never written again: a release
//! that changes a format adds a folder.

mod b8132e00;
#[path = "released/0.1.2.rs"]
mod of_0_1_2;
#[path = "released/0.1.3.rs"]
mod of_0_1_3;
#[path = "released/3b75ccbe.rs"]
mod of_3b75ccbe;

use std::path::Path;
use std::time::{Duration, SystemTime};

use slotproof_model::shard::Tail;
use slotproof_model::shard::{Origin, Start};
use slotproof_model::wire::{PeerProgram, decode};
use slotproof_model::{Body, Epoch, FileReport, Flags, Heartbeat, Progress};
use slotproof_node::data::EncodingLimits;
use slotproof_node::persistence::aof::AofReader;
use slotproof_node::rdb::{Item, RdbFile, RdbReader};

use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, field, free_port, play, slotproof, wait_for};

/// Options for a node with the cluster files of 58f4022. It asks nothing at the address in them.
pub(crate) const OWN_BUS: &str = "--cluster-enabled yes --cluster-announce-ip 127.0.0.1 --cluster-announce-port 7001 \
    --cluster-announce-bus-port 17001 --cluster-start-asks-peers no";
/// The node that has written the append-only directory and the frame.
const WRITER: &str = "690f896f2af3d2f9814eb5b47f0620231c880538";
const INCREMENTAL: &str = "appendonlydir/appendonly.aof.2.incr.aof";
const LATER: &str = "it has Slotproof format version 2, and this release reads up to version 1";

/// The keys that all releases have written. `LONG` stands for 70 times `x`.
const KEYS: [(&str, &str, &str); 10] = [
    ("text", "GET text", r#""hello""#),
    ("number", "GET number", r#""-12345""#),
    (
        "packed",
        "GET packed",
        r#""abababababababababababababababababababababababababababababababababababababababab""#,
    ),
    ("list", "LRANGE list 0 -1", r#"["a", "1", "b"]"#),
    ("integers", "SMEMBERS integers", r#"["1", "2", "3"]"#),
    ("set", "SMEMBERS set", r#"["a"]"#),
    ("hash", "HGETALL hash", r#"["f", "v", "g", "2"]"#),
    ("large-hash", "HGETALL large-hash", r#"["f", "LONG"]"#),
    ("zset", "ZRANGE zset 0 -1 WITHSCORES", r#"["a", "1", "b", "2.5"]"#),
    ("large-zset", "ZRANGE large-zset 0 -1 WITHSCORES", r#"["LONG", "-1"]"#),
];

fn released(name: &str) -> Vec<u8> {
    std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)).expect(name)
}

/// Gives a file the time that `dump.rdb.own` names. Git does not store it.
fn set_time(folder: &Folder, name: &str, time: &str) {
    let nanos = Duration::from_nanos(time.replace('.', "").parse().expect("a number"));
    let file = std::fs::File::open(folder.path(name)).expect(name);
    file.set_modified(SystemTime::UNIX_EPOCH + nanos).expect("a new time");
}

/// Starts the two masters in the folder `import` of a release on new ports, with these data files.
fn start_source_and_target(release: &str, folders: &[Folder; 2]) -> [TestServer; 2] {
    start_nodes(&format!("{release}/import"), ["source", "target"], folders, &[])
}

/// Starts the nodes of a stored cluster on new ports, with these data files. They had the ports from 7001 on.
fn start_nodes<const N: usize>(
    cluster: &str,
    names: [&str; N],
    folders: &[Folder; N],
    options: &[&str],
) -> [TestServer; N] {
    let ports = [(); N].map(|()| (free_port(), free_port()));
    std::array::from_fn(|n| {
        let mut file =
            String::from_utf8(released(&format!("{cluster}/{}/nodes.conf", names[n]))).expect("a text");
        for (old, (port, bus)) in (7001..).zip(ports) {
            file = file.replace(&format!(":{old}@1{old}"), &format!(":{port}@{bus}"));
        }
        folders[n].write("nodes.conf", file);
        let (port, bus) = ports[n];
        let mut command = slotproof();
        command.args(["--dir", folders[n].name(), "--bind", "127.0.0.1", "--cluster-enabled", "yes"]);
        command.args(["--port", &port.to_string(), "--cluster-port", &bus.to_string()]).args(options);
        TestServer::spawn(command, port)
    })
}

fn with_files(names: &[&str]) -> Folder {
    let folder = Folder::empty();
    names.iter().for_each(|name| folder.write(name, released(&format!("58f4022/{name}"))));
    folder
}

/// Returns a directory with the files of a node that was killed in a burst of saves.
pub(crate) fn with_cluster_files() -> Folder {
    with_files(&["nodes.conf", "nodes.conf.durable", "nodes.conf.reports"])
}

fn with_append_only_files() -> Folder {
    with_files(&[
        "appendonlydir/appendonly.aof.manifest",
        "appendonlydir/appendonly.aof.2.base.rdb",
        INCREMENTAL,
    ])
}

fn has_keys(client: &mut TestClient) {
    for (key, request, reply) in KEYS {
        assert_eq!(client.run(request), reply.replace("LONG", &"x".repeat(70)));
        assert_eq!(client.run(&format!("TTL {key}")), ":-1");
    }
}

fn has_data_of_58f4022(server: &TestServer) {
    has_keys(&mut server.client());
    play(
        server,
        r#"
DBSIZE -> :12
GET expiring -> "v"
PEXPIRETIME expiring -> :4102444800000
XRANGE stream - + -> [["1-1", ["f", "v"]]]
XINFO GROUPS stream -> [["name", "group", "consumers", :0, "pending", :0, "last-delivered-id", "0-0", "entries-read", (nil), "lag", :1]]
"#,
    );
}

/// Returns the value of a field in an RDB file.
fn rdb_field(file: &[u8], wanted: &str) -> Vec<u8> {
    let mut reader = RdbReader::new(EncodingLimits::default(), true);
    reader.feed(file);
    loop {
        match reader.read_item().expect("a good file").expect("a whole file") {
            Item::Field { name, value } if *name == *wanted.as_bytes() => return value.to_vec(),
            Item::End => panic!("there is no field {wanted}"),
            _ => {}
        }
    }
}

/// Returns the lines of CLUSTER NODES in the order of the names, without times and states of links.
fn nodes(client: &mut TestClient) -> Vec<String> {
    client.send(&[b"CLUSTER", b"NODES"]);
    lasting(&String::from_utf8_lossy(&client.bulk().expect("a text")))
}

fn lasting(text: &str) -> Vec<String> {
    let line = |line: &str| {
        let words = line.split(' ').enumerate().filter(|(n, _)| ![4, 5, 7].contains(n));
        words.map(|(_, word)| word).collect::<Vec<_>>().join(" ")
    };
    let mut lines: Vec<String> = text.lines().filter(|line| !line.starts_with("vars ")).map(line).collect();
    lines.sort();
    lines
}

fn at(id: &str, offset: u64) -> Origin {
    Origin::At { id: id.to_owned(), offset }
}

#[test]
fn payloads_of_e9cefd9_are_restored() {
    let server = TestServer::start(&[]);
    let mut client = server.client();
    for (key, ..) in KEYS {
        let payload = released(&format!("e9cefd9/{key}.dump"));
        assert_eq!(client.run_args(&[b"RESTORE", key.as_bytes(), b"0", &payload]), "+OK", "{key}");
    }
    has_keys(&mut client);
}

#[test]
fn nodes_conf_of_e9cefd9_is_loaded() {
    // Without a port of the bus, the node does not connect to its peer.
    let text = String::from_utf8(released("e9cefd9/nodes.conf")).expect("a text").replace("@17001", "@0");
    let folder = Folder::empty();
    folder.write("nodes.conf", &text);
    let server = folder.start(&OWN_BUS.replace("7001", "7000"));
    assert_eq!(nodes(&mut server.client()), lasting(&text));
    assert_eq!(server.client().run("CLUSTER SAVECONFIG"), "+OK");
    let saved = String::from_utf8(folder.read("nodes.conf")).expect("a text");
    assert!(saved.lines().any(|line| line == "vars currentEpoch 2 lastVoteEpoch 0"), "{saved}");
}

#[test]
fn cluster_files_of_58f4022_are_loaded() {
    let folder = with_cluster_files();
    let server = folder.start(OWN_BUS);
    let mut client = server.client();
    // nodes.conf has only the slots 0 to 31, and its durable copy has the others.
    let me = "5d667f48ba56362962241ae9b9a9af8bba4233b5 127.0.0.1:7001@17001 myself,master - 2 0-49";
    assert_eq!(nodes(&mut client), [me.to_owned(), format!("{WRITER} :0@0 master,noaddr - 1 50-16383")]);
    assert_eq!(field(&mut client, "CLUSTER INFO", "cluster_current_epoch"), "2");
    let report = "\"written=1798300581002:26 durable=1798300581002:26 boot=2374191634\"";
    assert_eq!(client.run(&format!("CLUSTER FILES {WRITER}")), report);
}

#[test]
fn snapshots_of_58f4022_are_loaded() {
    let (place, start) = (released("58f4022/place.rdb"), released("58f4022/start.rdb"));
    let folder = Folder::empty();
    for file in [&start, &place] {
        folder.write("dump.rdb", file);
        has_data_of_58f4022(&folder.start(""));
    }
    let origin = at("51071a2b3112c4ae7403", 14);
    assert_eq!(Origin::parse(&rdb_field(&place, Origin::FIELD)), Some(origin.clone()));
    assert_eq!(
        Start::parse(&rdb_field(&start, Start::FIELD)),
        Some(Start { id: "51071a2b3113467e74030874ae0dff3b6976d669".into(), origin })
    );
    let node = folder.start("--cluster-enabled yes");
    let me = node.client().run("CLUSTER MYID").replace('"', "");
    let report = node.client().run(&format!("CLUSTER FILES {me}"));
    assert!(report.starts_with(&format!("\"written={}:14 ", 0x1a2_b311_2c4a_u64)), "{report}");
}

#[test]
fn the_append_only_directory_of_58f4022_is_loaded() {
    let folder = with_append_only_files();
    let mut reader = AofReader::new(0, 1 << 20);
    reader.feed(&folder.read(INCREMENTAL));
    while reader.read().expect("no damage") {}
    let (mark, is_last) = (reader.annotation().expect("a mark"), reader.tail(false) == Tail::Empty);
    assert_eq!((Origin::parse(mark), is_last), (Some(at("51071a2b3113c8a690f8", 14)), true));
    has_data_of_58f4022(&folder.start("--appendonly yes"));
}

#[test]
fn a_frame_of_58f4022_is_read_with_its_report() {
    let frame = released("58f4022/meet.frame");
    let message = decode(&frame).expect("a message");
    assert_eq!(message.body, Body::Heartbeat { kind: Heartbeat::Meet, gossip: Vec::new(), hostname: None });
    let header = &message.header;
    assert_eq!((header.sender.as_str(), header.master, header.slots.len()), (WRITER, None, 16384));
    assert_eq!((header.current_epoch, header.config_epoch, header.offset), (Epoch(1), Epoch(1), 0));
    assert_eq!((&*header.address.ip, header.address.port, header.address.cport), ("", 7000, 17000));
    assert_eq!((header.flags, header.state_ok), (Flags::MYSELF.with(Flags::MASTER), true));
    let written = Progress { history: 1_798_300_581_002, offset: 14 };
    let mut program = PeerProgram::default();
    assert_eq!(program.read(&frame), Some(FileReport { written, durable: written, boot: 2_374_191_634 }));
    assert!(program.takes_reports());
}

/// Returns a file with the next version in place of this one, which it must name.
fn with_later_version(file: &[u8]) -> Vec<u8> {
    const LINE: &[u8] = b"#slotproof-format 1";
    let at = file.windows(LINE.len()).position(|bytes| bytes == LINE).expect("the file names its version");
    let mut later = file.to_vec();
    later[at + LINE.len() - 1] = b'2';
    later
}

#[test]
fn files_name_their_version_and_a_later_one_is_refused() {
    let (folder, options) = (Folder::empty(), "--cluster-enabled yes --appendonly yes");
    let mut server = folder.start(options);
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the cluster is up", || client.run("SET k v") == "+OK");
    client.run("BGREWRITEAOF");
    server.wait_for("Background AOF rewrite finished successfully");
    assert_eq!([client.run("SET k w"), client.run("SAVE")], ["+OK"; 2]);
    drop(server);
    for name in [INCREMENTAL, "nodes.conf.durable"] {
        let (file, short_name) = (folder.read(name), name.rsplit('/').next().expect("a name"));
        folder.write(name, with_later_version(&file));
        assert!(folder.refuses(options, LATER).contains(short_name));
        assert_eq!(folder.read(name), with_later_version(&file), "it stays as it is");
        folder.write(name, file);
    }
    assert_eq!(rdb_field(&folder.read("dump.rdb"), "slotproof-format"), b"1");
    let mut later = RdbFile::new(false, true, EncodingLimits::default());
    later.field("slotproof-format", b"2");
    later.finish();
    folder.write("dump.rdb", later.take());
    assert!(folder.refuses("", LATER).contains("dump.rdb"));
}

#[test]
fn reports_name_their_version_and_a_later_one_is_refused() {
    let folder = with_cluster_files();
    let server = folder.start(OWN_BUS);
    assert_eq!(server.client().run(&format!("CLUSTER FORGET {WRITER}")), "+OK");
    wait_for("the reports are written", || folder.read("nodes.conf.reports") == b"#slotproof-format 1\n");
    drop(server);
    folder.write("nodes.conf.reports", with_later_version(&folder.read("nodes.conf.reports")));
    assert!(folder.refuses(OWN_BUS, LATER).contains("nodes.conf.reports"));
}
