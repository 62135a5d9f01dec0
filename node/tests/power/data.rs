//! Snapshots, append-only files and full synchronisations: each confirmed write survives, whole and once.

use super::{ALL, Fault, Moment, Record, Recorder, Verdict, passes, strike_each};
use crate::replication::follow;
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, info, wait_for};

const ALWAYS: &str = "--appendonly yes --appendfsync always --hz 100";

/// Returns a value that covers a whole sector.
fn value(number: usize) -> String {
    format!("{number:03}").repeat(350)
}

/// Makes the write with this number, which changes two keys. It waits while the node refuses writes.
pub(super) fn write(client: &mut TestClient, number: usize) {
    let request =
        format!("MULTI\r\nRPUSH {{a}}list {number}\r\nSET {{a}}value {}\r\nEXEC\r\n", value(number));
    wait_for("the write is accepted", || {
        client.send_raw(request.as_bytes());
        let replies = [(); 4].map(|()| client.reply());
        let is_refused = replies.iter().any(|reply| reply.contains("MISCONF"));
        assert!(is_refused || replies[3] == format!("[:{number}, +OK]"), "{replies:?}");
        !is_refused
    });
}

/// Checks that a node has exactly the writes up to some number, and all that were confirmed.
pub(super) fn has_writes(record: &Record, now: Moment, node: &TestServer) -> Result<(), String> {
    let confirmed = record.confirmed.iter().rfind(|(at, _)| *at <= now).map_or(0, |(_, write)| *write);
    let mut client = node.client();
    let [list, found] = ["LRANGE {a}list 0 -1", "GET {a}value"].map(|request| client.run(request));
    let count = list.matches('"').count() / 2;
    let numbers: Vec<String> = (1..=count).map(|number| number.to_string()).collect();
    let last = if count == 0 { "(nil)".to_owned() } else { format!("{:?}", value(count)) };
    match () {
        () if list != format!("{numbers:?}") || found != last => {
            Err(format!("half a write: {list}, {found}"))
        }
        () if count < confirmed => {
            Err(format!("a confirmed write is lost: {count} of {confirmed} are there"))
        }
        () => Ok(()),
    }
}

/// A watched server.
struct Run {
    server: TestServer,
    client: TestClient,
    recorder: Recorder,
    folder: Folder,
    options: String,
}

impl Run {
    fn start(fault: Fault, folder: Folder, options: &str) -> Self {
        let recorder = Recorder::new(fault);
        let server = recorder.start(&folder, options);
        Self { client: server.client(), server, recorder, folder, options: options.to_owned() }
    }

    /// Makes a write with `appendfsync always`.
    fn write(&mut self, number: usize) {
        write(&mut self.client, number);
        self.recorder.confirm(number);
    }

    fn write_and_ask(&mut self, number: usize, request: &str, durable: &str) {
        write(&mut self.client, number);
        wait_for("the write is durable", || self.client.run(request) == durable);
        self.recorder.confirm(number);
    }

    fn await_rewrite(&mut self) {
        wait_for("the rewrite has ended", || {
            let text = self.client.run("INFO persistence");
            text.contains("aof_rewrite_in_progress:0") && text.contains("aof_rewrite_scheduled:0")
        });
    }

    /// Copies a new master that has the writes up to this number.
    fn follow(&mut self, writes: usize) -> TestServer {
        let master = TestServer::start(&["--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0"]);
        (1..=writes).for_each(|number| write(&mut master.client(), number));
        follow(&mut self.client, &master);
        master
    }

    fn check(self, size: usize) -> Verdict {
        let mut record = self.recorder.finish();
        drop(self.server);
        record.start_from_images(&self.folder.path(""), &self.options, size, &|record, moments, node, _| {
            has_writes(record, *moments.end(), node)
        })
    }
}

fn snapshot(fault: Fault) -> Run {
    let mut run = Run::start(fault, Folder::empty(), "");
    (1..=2).for_each(|number| run.write_and_ask(number, "SAVE", "+OK"));
    run
}

/// The first start, and writes before, during and after a rewrite.
fn rewrite(fault: Fault) -> Run {
    let mut run = Run::start(fault, Folder::empty(), &format!("{ALWAYS} --rdb-key-save-delay 15000"));
    run.write(1);
    run.client.run("BGREWRITEAOF");
    run.write(2);
    run.await_rewrite();
    run.write(3);
    run
}

/// A running server gets an append-only file with `everysec`, and WAITAOF confirms the writes.
fn first_rewrite(fault: Fault) -> Run {
    let mut run = Run::start(fault, Folder::empty(), "--aof-use-rdb-preamble no --hz 100");
    run.options = ALWAYS.to_owned();
    write(&mut run.client, 1);
    wait_for("the file is on", || run.client.run("CONFIG SET appendonly yes") == "+OK");
    (2..=3).for_each(|number| run.write_and_ask(number, "WAITAOF 1 0 0", "[:1, :0]"));
    run
}

/// Several long and short writes wait for one fsync.
fn late_fsync(fault: Fault) -> Run {
    let mut run = Run::start(Fault::None, Folder::empty(), &format!("{ALWAYS} --aof-timestamp-enabled yes"));
    run.write(1);
    run.recorder.begin(fault);
    assert_eq!(run.client.run("CONFIG SET appendfsync no"), "+OK");
    write(&mut run.client, 2);
    run.client.run_args(&[b"EVAL", b"for n = 1, 100 do redis.call('set', 'short', n) end", b"0"]);
    write(&mut run.client, 3);
    assert_eq!(run.client.run("CONFIG SET appendfsync everysec"), "+OK");
    run.write_and_ask(4, "WAITAOF 1 0 0", "[:1, :0]");
    run
}

/// The start after an earlier power failure, which has torn a transaction.
fn recovery(fault: Fault) -> Run {
    let (folder, file) = (Folder::empty(), "appendonlydir/appendonly.aof.1.incr.aof");
    let before = folder.start(ALWAYS);
    (1..=2).for_each(|number| write(&mut before.client(), number));
    drop(before);
    folder.write(file, &folder.read(file)[..2048]);
    let mut run = Run::start(fault, folder, ALWAYS);
    run.recorder.record().confirmed.push((0, 1));
    run.write(2);
    run
}

fn full_sync_with_snapshot(fault: Fault) -> Run {
    let mut run = Run::start(Fault::None, Folder::empty(), "--repl-diskless-load disabled");
    run.write_and_ask(1, "SAVE", "+OK");
    write(&mut run.client, 2);
    run.recorder.begin(fault);
    let _master = run.follow(3);
    // No save point would save this data again.
    match info(&mut run.client, "rdb_changes_since_last_save") {
        0 => run.recorder.confirm(3),
        _ => assert!(run.recorder.record().has_struck),
    }
    assert_eq!(run.client.run("REPLICAOF NO ONE"), "+OK");
    run
}

fn replica_with_aof(fault: Fault) -> (Run, TestServer) {
    let mut run = Run::start(Fault::None, Folder::empty(), &format!("{ALWAYS} --rdb-key-save-delay 30000"));
    run.write(1);
    run.recorder.begin(fault);
    let master = run.follow(2);
    (run, master)
}

/// WAITAOF at the master confirms that the replica has the writes.
fn full_sync_with_aof(fault: Fault) -> Run {
    let (mut run, master) = replica_with_aof(fault);
    run.client = master.client();
    (3..=4).for_each(|number| run.write_and_ask(number, "WAITAOF 0 1 0", "[:0, :1]"));
    assert_eq!(run.server.client().run("REPLICAOF NO ONE"), "+OK");
    run
}

/// A replica becomes a master before its append-only file has the dump.
fn promotion_after_full_sync(fault: Fault) -> Run {
    let (mut run, _master) = replica_with_aof(fault);
    assert_eq!(run.client.run("REPLICAOF NO ONE"), "+OK");
    run.write(3);
    run
}

macro_rules! tests {
    ($($scenario:ident),*) => {$(
        mod $scenario {
            #[test]
            #[ignore = "slow"]
            fn survives_each_power_failure() {
                super::passes(super::$scenario(super::Fault::None).check(super::ALL));
            }

            #[test]
            #[ignore = "slow"]
            fn survives_each_error() {
                super::strike_each(&|at| super::$scenario(super::Fault::Error(at)).check(0));
            }
        }
    )*

        #[test]
        #[ignore = "long: 200 s"]
        fn all_images_after_each_error_have_the_confirmed_writes() {
            $(strike_each(&|at| $scenario(Fault::Error(at)).check(ALL));)*
        }
    };
}

tests!(
    snapshot,
    rewrite,
    first_rewrite,
    late_fsync,
    recovery,
    full_sync_with_snapshot,
    full_sync_with_aof,
    promotion_after_full_sync
);

#[test]
#[ignore = "slow"]
fn a_dropped_fsync_of_a_file_or_of_a_directory_is_caught() {
    for (run, loss) in [
        (snapshot(Fault::NoFsync("temp-")), "Fatal error loading the DB"),
        (rewrite(Fault::NoFsync("2.incr.aof")), "a confirmed write is lost"),
        (rewrite(Fault::NoFsync("appendonlydir")), "a confirmed write is lost"),
    ] {
        let found = run.check(0).expect_err("a loss");
        assert!(found.contains(loss), "{found}");
    }
}

#[test]
fn a_node_warns_and_works_where_directories_have_no_fsync() {
    let (folder, recorder) = (Folder::empty(), Recorder::new(Fault::InvalidFsync(|path| path.is_dir())));
    folder.write("appendonlydir/appendonly.aof.7.incr.aof", "a file to keep");
    let server = recorder.start(&folder, "--cluster-enabled yes --cluster-linearizable no --appendonly yes");
    crate::support::play(&server, "CLUSTER SAVECONFIG -> +OK\nSAVE -> +OK");
    // This server syncs nothing before it is ready, so the test has not read the warning yet.
    let folder = Folder::empty();
    let mut server = recorder.start(&folder, "");
    assert_eq!(server.client().run("SAVE"), "+OK");
    server.wait_for("has no fsync for directories");
    recorder.begin(Fault::InvalidFsync(|path| path.is_file()));
    assert_eq!(server.client().run("SAVE"), "-ERR");
}
