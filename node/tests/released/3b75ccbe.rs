//! Opens the files of release 3b75ccbe.
//!
//! | name | how that release has made it |
//! |---|---|
//! | `logged` | a node with `appendfsync always` takes long and short writes, and saves |
//! | `found`, `written` | it restarts with `appendonly no` and without `dump.rdb.own`, and saves |
//! | `import` | clients write while a target saves. Both masters crash after its proposal |
//! | `calls` | both masters crash at that point without data files, and restart behind a relay |
//! | `replication.stream` | a target sends this to its replica during a hand-over |
//! | `successor.conf` | a master restarts after its replica has taken all its slots but one |

use std::fs;

use slotproof_model::migration::{Call, JobName, Notice};
use slotproof_model::wire::decode;
use slotproof_node::persistence::aof::AofReader;

use super::{OWN_BUS, lasting, nodes, set_time, start_source_and_target};
use crate::support::folder::Folder;
use crate::support::{TestServer, field, play, wait_for};

const BASE: &str = "appendonlydir/appendonly.aof.1.base.rdb";
const INCREMENTAL: &str = "appendonlydir/appendonly.aof.1.incr.aof";
const JOURNAL: &str = "dump.rdb.import-b6fa58f7e1a848925d722653eea2d778bbefba1c";

fn released(name: &str) -> Vec<u8> {
    super::released(&format!("3b75ccbe/{name}"))
}

fn text(name: &str) -> String {
    String::from_utf8(released(name)).expect("a text")
}

fn files_of(node: &str, names: &[&str]) -> Folder {
    let folder = Folder::empty();
    names.iter().for_each(|name| folder.write(name, released(&format!("{node}/{name}"))));
    folder
}

fn with_append_only_files() -> Folder {
    files_of("logged", &["appendonlydir/appendonly.aof.manifest", BASE, INCREMENTAL])
}

fn has_keys(server: &TestServer) {
    let mut client = server.client();
    for (key, byte, len) in [("long", b'x', 1200), ("zeros", 0, 600), ("last", b'y', 1200)] {
        client.send(&[b"GET", key.as_bytes()]);
        assert_eq!(client.bulk().expect(key), vec![byte; len]);
    }
    play(server, "GET count -> \"90\"\nDBSIZE -> :4");
}

#[test]
fn an_append_only_file_with_guards_is_loaded() {
    has_keys(&with_append_only_files().start("--appendonly yes"));
}

#[test]
fn the_guards_reveal_a_hole_and_whether_it_was_durable() {
    let with_hole_in = |byte: u8| {
        let folder = with_append_only_files();
        let mut file = folder.read(INCREMENTAL);
        let value = file.windows(8).position(|bytes| bytes == [byte; 8]).expect("the value");
        file[value.next_multiple_of(512)..][..512].fill(0);
        folder.write(INCREMENTAL, file);
        folder
    };
    with_hole_in(b'x').refuses("--appendonly yes", "confirmed writes may follow it");
    play(&with_hole_in(b'y').start("--appendonly yes"), "GET count -> \"90\"\nGET last -> (nil)");
}

#[test]
fn the_origin_of_each_snapshot_is_read() {
    for origin in ["found", "written", "logged"] {
        let folder = files_of(origin, &["dump.rdb", "dump.rdb.own"]);
        let start = format!("{origin} {} ", folder.read("dump.rdb").len());
        let register = text(&format!("{origin}/dump.rdb.own"));
        let time = register.lines().find_map(|line| line.strip_prefix(&start)).expect("its line");
        set_time(&folder, "dump.rdb", time);

        // A node writes the register again at its start, and keeps a file of unknown origin.
        let server = folder.start("--cluster-enabled yes");
        assert!(folder.read("dump.rdb.own").ends_with(format!("\n{start}{time}\n").as_bytes()), "{origin}");
        play(&server, "SAVE -> +OK");
        drop(server);
        let names = fs::read_dir(folder.name()).expect("a folder").flatten().map(|it| it.file_name());
        assert_eq!(names.filter(|name| name.to_string_lossy().contains("dump")).count(), 2, "{origin}");
        has_keys(&folder.start(""));
    }
}

#[test]
#[ignore = "slow"]
fn a_target_finishes_the_import_with_the_writes_of_its_journal() {
    let folders = [Folder::empty(), files_of("import/target", &["dump.rdb", JOURNAL])];
    let [_source, target] = start_source_and_target("3b75ccbe", &folders);
    let mut client = target.client();
    wait_for("the hand-over is settled", || field(&mut client, "INFO cluster", "handover_records") == "0");
    wait_for("the cluster is up", || field(&mut client, "CLUSTER INFO", "cluster_state") == "ok");
    // The source has no keys, and the snapshot has the right value only for `{a}untouched`.
    play(
        &target,
        r#"
DBSIZE -> :6
MGET {a}untouched {a}count {a}deleted {a}text {a}new -> ["v", "8", (nil), "hello!", "2"]
PEXPIRETIME {a}text -> :4102444800000
LRANGE {a}list 0 -1 -> ["a", "b"]
HGETALL {a}hash -> ["f", "v", "g", "2"]
"#,
    );
    wait_for("the journal is removed", || !folders[1].path(JOURNAL).exists());
}

#[test]
#[ignore = "slow"]
fn a_target_keeps_a_damaged_journal_and_starts_with_its_snapshot() {
    let folders = [Folder::empty(), files_of("import/target", &["dump.rdb", JOURNAL])];
    let mut journal = folders[1].read(JOURNAL);
    journal[40] ^= 1;
    folders[1].write(JOURNAL, &journal);
    let [_source, target] = start_source_and_target("3b75ccbe", &folders);
    let mut client = target.client();
    wait_for("the slot is served", || client.run("MGET {a}untouched {a}new") == r#"["v", (nil)]"#);
    assert_eq!(folders[1].read("dump.rdb.journal.kept-1"), journal);
}

#[test]
fn a_replaced_master_still_knows_its_successor() {
    // Without a port of the bus, the node does not connect to its peers.
    let file = text("successor.conf").replace("@17002", "@0").replace("@17003", "@0");
    let variables = file.lines().last().expect("a line");
    assert!(variables.contains(" handovers successor/"));
    let folder = Folder::empty();
    folder.write("nodes.conf", &file);
    let server = folder.start(OWN_BUS);
    assert_eq!(nodes(&mut server.client()), lasting(&file));
    // The new slot shows that the node has written the file again.
    play(&server, "CLUSTER DELSLOTS 0 -> +OK\nCLUSTER ADDSLOTS 0 -> +OK\nCLUSTER SAVECONFIG -> +OK");
    let saved = String::from_utf8(folder.read("nodes.conf")).expect("a text");
    assert!(saved.contains(" 0 15495\n") && saved.lines().any(|line| line == variables), "{saved}");
}

#[test]
fn the_calls_about_a_second_copy_are_read_and_written_alike() {
    let job = JobName::parse(b"50b5bf1006a44c0e860b71bc1eb83682de47f77b").expect("a name");
    for (name, call) in [("lacks", Call::Lacks(job)), ("gone", Call::Gone(job))] {
        let body = decode(&released(&format!("calls/{name}.frame"))).expect("a message").body;
        assert_eq!(call.body(), body);
        assert_eq!(Call::from_body(&body), Some(Ok(call)));
    }
}

#[test]
fn the_notices_for_a_replica_are_read_and_written_alike() {
    let mut reader = AofReader::new(0, 1 << 20);
    reader.feed(&released("replication.stream"));
    let source = "fadcd1b7938a022e4f569b1aa6e987e6f4549008".parse().expect("a name");
    let mut notices = Vec::new();
    while reader.read().expect("no damage") {
        for text in reader.request().iter().filter_map(|word| word.strip_prefix(b"slotproof-job ")) {
            let words = Vec::from_iter(text.split(|&byte| byte == b' '));
            let notice = Notice::parse(&words).expect("no damage").expect("a notice");
            assert_eq!(notice.words(source).expect("its words").join(" ").as_bytes(), text);
            notices.push(notice);
        }
    }
    reader.finish().expect("a whole stream");
    let job = JobName::parse(b"4a8a5bd9a465e759f346149b07d933541844c2fd").expect("a name");
    assert_eq!((notices.len(), &notices[1]), (5, &Notice::Copied(job)));
}
