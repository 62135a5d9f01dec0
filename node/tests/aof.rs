//! Tests of the append-only file: its files, its directives, and damaged files.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::power::{Fault, Recorder};
use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, field, files_in, info, wait_for};

/// A folder whose servers keep an append-only file, and their options.
pub(crate) struct Home {
    dir: Folder,
    options: Vec<String>,
}

impl Home {
    pub(crate) fn new(options: &[&str]) -> Self {
        let options = ["--appendonly", "yes", "--enable-debug-command", "yes"].iter().chain(options);
        Self { dir: Folder::empty(), options: options.map(ToString::to_string).collect() }
    }

    /// Returns this directory with more options for its servers.
    fn with(self, options: &[&str]) -> Self {
        Self { options: [self.options, Self::new(options).options].concat(), dir: self.dir }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path("appendonlydir").join(name)
    }

    pub(crate) fn command(&self, program: &str) -> (Command, u16) {
        let (mut command, port) = self.dir.command(Command::new(program));
        command.args(&self.options);
        (command, port)
    }

    pub(crate) fn start(&self) -> TestServer {
        let (command, port) = self.command(env!("CARGO_BIN_EXE_slotproof-node"));
        TestServer::spawn(command, port)
    }

    pub(crate) fn start_recorded(&self) -> (Recorder, TestServer) {
        let (mut command, port) = self.command(env!("CARGO_BIN_EXE_slotproof-node"));
        let recorder = Recorder::new(Fault::None);
        command.envs([recorder.variable()]);
        (recorder, TestServer::spawn(command, port))
    }

    /// Starts a server that must refuse the files. Returns its output.
    fn refused(&self) -> String {
        let output = self.dir.output(&self.options.iter().map(String::as_str).collect::<Vec<_>>());
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    pub(crate) fn files(&self) -> Vec<String> {
        files_in(&self.path(""))
    }

    fn manifest(&self) -> String {
        fs::read_to_string(self.path("appendonly.aof.manifest")).expect("a manifest")
    }

    /// Writes files with this content, and a manifest that names them.
    fn put(&self, files: &[(&str, &str)]) {
        fs::create_dir_all(self.path("")).expect("a directory");
        let mut manifest = String::new();
        for (i, (name, content)) in files.iter().enumerate() {
            fs::write(self.path(name), content).expect("written");
            manifest.push_str(&format!("file {name} seq {} type i\n", i + 1));
        }
        fs::write(self.path("appendonly.aof.manifest"), manifest).expect("written");
    }
}

fn request(words: &str) -> String {
    let words: Vec<&str> = words.split(' ').collect();
    let arguments: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{arguments}", words.len())
}

pub(crate) fn requests(lines: &[&str]) -> String {
    lines.iter().map(|line| request(line)).collect()
}

/// Writes values of all types, in several databases.
fn write_some(client: &mut TestClient) {
    for line in [
        "SET a 1",
        "SET b two PX 100000000",
        "INCRBYFLOAT a 1.5",
        "RPUSH l 1 2 3 x",
        "LPOP l",
        "SADD s 1 2 3",
        "SADD t a b c d",
        "SPOP t 2",
        "HSET h f v g 2",
        "HINCRBYFLOAT h g 0.25",
        "ZADD z 1 a 2.5 b -inf c",
        "XADD x * f v",
        "XADD x * f w g 1",
        "XGROUP CREATE x group 0",
        "XREADGROUP GROUP group one COUNT 1 STREAMS x >",
        "XADD x MAXLEN ~ 1 * f v",
        "XTRIM x MAXLEN 2",
        "MULTI",
        "SET m 1",
        "INCR m",
        "EXEC",
        "SELECT 3",
        "SET other 3",
        "EXPIRE other 100000",
        "SELECT 0",
        "DEL b",
    ] {
        assert!(!client.run(line).starts_with('-'), "{line}");
    }
    let member = "x".repeat(100);
    (0..200).for_each(|i| drop(client.run(&format!("SADD large {member}{i}"))));
    (0..200).for_each(|i| drop(client.run(&format!("RPUSH long {member}{i}"))));
}

/// Waits until no rewrite is under way or due.
pub(crate) fn rewritten(client: &mut TestClient) {
    wait_for("the rewrite has ended", || {
        info(client, "aof_rewrite_in_progress") + info(client, "aof_rewrite_scheduled") == 0
    });
    assert_eq!(field(client, "INFO persistence", "aof_last_bgrewrite_status"), "ok");
}

#[test]
fn all_data_is_there_after_a_kill() {
    for (preamble, suffix) in [("yes", "rdb"), ("no", "aof")] {
        let home = Home::new(&["--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes"]);
        let server = home.start();
        let mut client = server.client();
        write_some(&mut client);
        let digest = client.run("DEBUG DIGEST");
        drop(server);
        let file = fs::read(home.path("appendonly.aof.1.incr.aof")).expect("the file");
        assert!(file.starts_with(b"#TS:"), "a time stamp comes first");
        let mut server = home.start();
        let mut client = server.client();
        assert_eq!(client.run("DEBUG DIGEST"), digest, "from requests");
        assert_eq!(client.run("BGREWRITEAOF"), "+Background append only file rewriting started");
        server.wait_for("Background append only file rewriting started by pid ");
        server.wait_for("Creating AOF incr file appendonly.aof.2.incr.aof on background rewrite");
        server.wait_for("Background AOF rewrite finished successfully");
        rewritten(&mut client);
        let manifest = format!(
            "file appendonly.aof.2.base.{suffix} seq 2 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n"
        );
        assert_eq!(home.manifest(), manifest);
        assert_eq!(home.files().len(), 3, "{:?}", home.files());
        client.run("SET behind it");
        let digest = client.run("DEBUG DIGEST");
        drop(server);
        assert_eq!(home.start().client().run("DEBUG DIGEST"), digest, "from a base");
    }
}

/// With save points, FLUSHALL begins to save the empty data set.
#[test]
fn a_transaction_with_flushall_is_whole_in_the_file() {
    let home = Home::new(&["--appendfsync", "always"]);
    let server = home.start();
    let mut client = server.client();
    let transaction = ["MULTI", "SET a 1", "FLUSHALL", "SET b 1", "EXEC"];
    assert_eq!(client.run_args(&[b"CONFIG", b"SET", b"save", b"3600 1"]), "+OK");
    transaction.iter().for_each(|line| drop(client.run(line)));
    let file = fs::read_to_string(home.path("appendonly.aof.1.incr.aof")).expect("the file");
    assert!(file.ends_with(&requests(&transaction)), "{file}");
}

#[test]
fn the_file_is_switched_on_and_off_while_the_server_runs() {
    let home = Home::new(&["--appendonly", "no"]);
    let server = home.start();
    let mut client = server.client();
    client.run("SET before 1");
    assert_eq!(info(&mut client, "aof_enabled"), 0);
    assert!(!home.path("").exists());
    assert_eq!(client.run("CONFIG SET appendonly yes"), "+OK");
    client.run("SET during 2");
    rewritten(&mut client);
    assert_eq!(info(&mut client, "aof_enabled"), 1);
    client.run("SET after 3");
    let digest = client.run("DEBUG DIGEST");
    assert_eq!(client.run("CONFIG SET appendonly no"), "+OK");
    client.run("SET later 4");
    assert_eq!(client.run("BGREWRITEAOF"), "+Background append only file rewriting started");
    rewritten(&mut client);
    assert_eq!(
        home.manifest(),
        "file appendonly.aof.2.base.rdb seq 2 type b\n",
        "nothing is written behind it"
    );
    client.run("DEL later");
    assert_eq!(client.run("CONFIG SET appendonly yes"), "+OK");
    rewritten(&mut client);
    drop(server);
    let home = home.with(&[]);
    assert_eq!(home.start().client().run("DEBUG DIGEST"), digest);
}

#[test]
fn a_file_that_ends_too_early_is_cut_or_refused() {
    let whole = requests(&["SET a 1", "SET b 2"]);
    let ends = [&request("SET c 3")[..20], &requests(&["MULTI", "SET c 3"]), "#TS:16"];
    for end in ends {
        let home = Home::new(&["--aof-load-truncated", "no"]);
        home.put(&[("f.1", &format!("{whole}{end}"))]);
        let said = home.refused();
        assert!(said.contains("Unexpected end of file reading the append only file f.1"), "{said}");
        let home = home.with(&["--aof-load-truncated", "yes"]);
        let server = home.start();
        let mut client = server.client();
        assert_eq!(client.run("DBSIZE"), ":2");
        assert_eq!(fs::read(home.path("f.1")).expect("the file"), whole.as_bytes());
        client.run("SET d 4");
        drop(server);
        assert_eq!(home.start().client().run("DBSIZE"), ":3");
        home.put(&[("f.1", &format!("{whole}{end}")), ("f.2", &whole)]);
        assert!(home.refused().contains("the truncated file is not the last file"));
    }
}

#[test]
fn damage_is_refused_with_its_offset_and_changes_no_file() {
    let (first, rest) = (request("SET a 1"), requests(&["SET b 2", "SET c 3"]));
    for (damaged, text) in [
        (format!("{first}!!!{rest}"), "Bad file format reading the append only file f.1: at offset 27"),
        (format!("{first}{}", rest.replacen("$1", "$100000", 1)), "at offset 27"),
        (
            format!("{first}{}{rest}", request("NOSUCH s a")),
            "Unknown command 'NOSUCH' reading the append only file f.1",
        ),
        (format!("{first}{}{rest}", request("SELECT 99")), "The command 'SELECT' fails"),
    ] {
        let home = Home::new(&[]);
        home.put(&[("f.1", &damaged)]);
        let said = home.refused();
        assert!(said.contains(text), "{said}");
        assert_eq!(fs::read(home.path("f.1")).expect("the file"), damaged.as_bytes());
    }
}

const FIRST_FILE: &str = "appendonly.aof.1.incr.aof";

/// Sets `a` to a short value, and then `a` and `b` to long ones. Returns the file too.
fn with_long_values(fsync: &str) -> (Home, String) {
    let home = Home::new(&["--appendfsync", fsync]);
    let server = home.start();
    for (key, value) in [(b"a", &b"old"[..]), (b"a", &[b'x'; 2000]), (b"b", &[0; 2000])] {
        assert_eq!(server.client().run_args(&[b"SET", key, value]), "+OK");
    }
    let file = fs::read_to_string(home.path(FIRST_FILE)).expect("the file");
    (home, file)
}

fn with_hole(file: &str) -> String {
    [&file[..512], &"\0".repeat(512), &file[1024..]].concat()
}

#[test]
#[ignore = "slow"]
fn a_hole_in_the_unsynced_end_is_set_aside() {
    let (home, file) = with_long_values("no");
    let file = with_hole(&file);
    home.put(&[(FIRST_FILE, &file)]);
    home.dir.refuses("--appendonly yes --aof-load-truncated no", "and aof-load-truncated is off");
    assert_eq!(home.start().client().run("MGET a b"), r#"["old", (nil)]"#);
    let parts = [
        fs::read(home.path(FIRST_FILE)).expect("the file"),
        home.dir.read("appendonly.aof.1.incr.end.kept-1"),
    ];
    assert_eq!(parts.concat(), file.as_bytes());
}

#[test]
#[ignore = "slow"]
fn a_hole_before_writes_that_may_be_confirmed_stops_the_start() {
    let of_another_server = request("SET c 3").repeat(200);
    for (fsync, appended, next) in
        [("always", "", ""), ("no", &*of_another_server, ""), ("no", "", &*of_another_server)]
    {
        let (home, file) = with_long_values(fsync);
        let file = with_hole(&file) + appended;
        home.put(&[(FIRST_FILE, &file), ("next", next)]);
        let (said, offset) =
            (home.refused(), file.find("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2000").expect("the write"));
        assert!(said.contains(&format!("at offset {offset}, and confirmed writes may follow")), "{said}");
        assert_eq!(fs::read(home.path(FIRST_FILE)).expect("the file"), file.as_bytes());
        home.put(&[(FIRST_FILE, &file[..offset]), ("next", "")]);
        assert_eq!(home.start().client().run("MGET a b"), r#"["old", (nil)]"#);
    }
}

#[test]
#[ignore = "slow"]
fn a_file_with_guards_may_be_edited() {
    let (home, file) = with_long_values("no");
    let long = request(&format!("SET a {}", "x".repeat(2000)));
    for (new, len) in [
        (long.replace('x', "y"), ":2000"),
        (String::new(), ":3"),
        (request(&format!("SET a {}", "\0".repeat(3000))), ":3000"),
    ] {
        home.put(&[(FIRST_FILE, &file.replace(&long, &new))]);
        let server = home.start();
        assert_eq!(["STRLEN a", "STRLEN b"].map(|it| server.client().run(it)), [len, ":2000"]);
    }
    // The zeros of a later value do not make a mistake a hole.
    home.put(&[(FIRST_FILE, &file.replace("old", "older"))]);
    assert!(home.refused().contains("Bad file format"));
}

#[test]
fn a_manifest_that_does_not_fit_is_refused() {
    let home = Home::new(&[]);
    home.put(&[("f.1", &request("SET a 1"))]);
    fs::remove_file(home.path("f.1")).expect("removed");
    assert!(
        home.refused().contains("Unable to obtain the AOF file f.1 length. stat: No such file or directory")
    );
    fs::write(home.path("appendonly.aof.manifest"), "file a seq 1 type b\nfile a seq\n").expect("written");
    let said = home.refused();
    assert!(
        said.contains("Reading the manifest file, at line 2") && said.contains(">>> 'file a seq'"),
        "{said}"
    );
    assert!(said.trim_end().ends_with("Invalid AOF manifest file format"), "{said}");
    fs::remove_dir_all(home.path("")).expect("removed");
    fs::write(home.dir.path("appendonlydir"), "").expect("written");
    assert!(home.refused().contains("Can't open or create append-only dir"));
}

#[test]
fn the_single_file_of_older_versions_is_taken_over() {
    let home = Home::new(&[]);
    let old = home.dir.path("appendonly.aof");
    fs::write(&old, requests(&["SET a 1", "SELECT 2", "SET b 2"])).expect("written");
    let server = home.start();
    assert_eq!(server.client().run("GET a"), "\"1\"");
    assert!(!old.exists());
    let names = "file appendonly.aof seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n";
    assert_eq!(home.manifest(), names);
    server.client().run("SET c 3");
    drop(server);
    // This is the state of an upgrade that was interrupted before the file was moved.
    fs::rename(home.path("appendonly.aof"), &old).expect("moved");
    fs::write(home.path("appendonly.aof.manifest"), "file appendonly.aof seq 1 type b\n").expect("written");
    let server = home.start();
    assert_eq!(server.client().run("GET a"), "\"1\"");
    server.client().run("SET d 4");
    drop(server);
    assert_eq!(
        home.start().client().run("GET c"),
        "(nil)",
        "a file that the manifest did not name never counted"
    );
}

#[test]
fn replaced_files_stay_while_their_removal_is_off() {
    let home = Home::new(&["--aof-disable-auto-gc", "yes"]);
    let server = home.start();
    let mut client = server.client();
    client.run("SET a 1");
    client.run("BGREWRITEAOF");
    rewritten(&mut client);
    assert_eq!((home.manifest().matches(" type h\n").count(), home.files().len()), (2, 5));
    assert_eq!(client.run("CONFIG SET aof-disable-auto-gc no"), "+OK");
    assert_eq!((home.manifest().matches(" type h\n").count(), home.files().len()), (0, 3));
}

/// With this delay a rewrite never ends.
const ENDLESS: &str = "CONFIG SET rdb-key-save-delay 1000000000";

/// The server does not load these files, because the append-only file is off when it starts.
#[test]
fn files_of_an_earlier_process_count_until_the_first_rewrite_is_done() {
    let home = Home::new(&[]);
    assert_eq!(home.start().client().run("SET a 1"), "+OK");
    let home = home.with(&["--appendonly", "no"]);
    let mut server = home.start();
    let mut client = server.client();
    for line in ["SET b 2", ENDLESS, "CONFIG SET appendonly yes", "SET c 3"] {
        assert_eq!(client.run(line), "+OK");
    }
    server.wait_for("Creating AOF incr file ");
    drop(server);
    let home = home.with(&[]);
    let server = home.start();
    assert_eq!(["GET a", "DBSIZE"].map(|line| server.client().run(line)), ["\"1\"", ":1"]);
}

/// Also with `always` no write is made durable then.
#[test]
fn no_fsync_is_called_during_a_rewrite_if_that_is_configured() {
    let home = Home::new(&["--appendfsync", "always", "--no-appendfsync-on-rewrite", "yes"]);
    let (disk, mut server) = home.start_recorded();
    let mut client = server.client();
    let before = disk.record().fsyncs;
    assert_eq!(client.run("SET a 1"), "+OK");
    assert_ne!(disk.record().fsyncs, before);
    assert_eq!(client.run(ENDLESS), "+OK");
    client.run("BGREWRITEAOF");
    server.wait_for("Creating AOF incr file appendonly.aof.2.incr.aof on background rewrite");
    let before = disk.record().fsyncs;
    assert_eq!(client.run("SET b 2"), "+OK");
    assert_eq!(disk.record().fsyncs, before);
    assert_eq!(client.run("CONFIG SET appendonly no"), "+OK");
    wait_for("the file is durable at its end", || {
        disk.durable_len(&home.path("appendonly.aof.2.incr.aof")) > 0
    });
}

#[test]
fn a_server_does_not_end_before_its_first_rewrite() {
    let home = Home::new(&["--appendonly", "no"]);
    let mut server = home.start();
    let mut client = server.client();
    for line in ["SET a 1", ENDLESS, "CONFIG SET appendonly yes"] {
        assert_eq!(client.run(line), "+OK");
    }
    assert_eq!(client.run("SHUTDOWN"), "-ERR Errors trying to SHUTDOWN. Check logs.");
    server.wait_for("Writing initial AOF, can't exit.");
    assert_eq!(info(&mut client, "aof_rewrite_in_progress"), 1);
    client.send(&[b"SHUTDOWN", b"FORCE"]);
    assert!(server.child.wait().expect("it ends").success());
}

#[test]
fn the_file_is_rewritten_when_it_has_grown() {
    let home = Home::new(&["--auto-aof-rewrite-min-size", "20kb", "--auto-aof-rewrite-percentage", "100"]);
    let mut server = home.start();
    let mut client = server.client();
    let value = "x".repeat(1000);
    // Wherever the rewrite begins, too little follows for another one.
    (0..30).for_each(|_| drop(client.run(&format!("SET k {value}"))));
    server.wait_for("Starting automatic rewriting of AOF on ");
    server.wait_for("Background AOF rewrite finished successfully");
    rewritten(&mut client);
    assert!(info(&mut client, "aof_base_size") < 20_000);
    assert_eq!(info(&mut client, "aof_rewrites"), 1);
}

/// Returns the output of `redis-check-aof` for the manifest.
fn checked(home: &Home) -> String {
    let output =
        Command::new("redis-check-aof").arg(home.path("appendonly.aof.manifest")).output().expect("it runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "needs redis-server"]
fn redis_accepts_the_files_and_the_other_way_round() {
    for preamble in ["yes", "no"] {
        let home = Home::new(&["--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes"]);
        let values = |server: &TestServer| {
            let mut client = server.client();
            let lines = [
                "DBSIZE",
                "GET a",
                "LRANGE l 0 -1",
                "SMEMBERS s",
                "SCARD t",
                "HGETALL h",
                "ZRANGE z 0 -1 WITHSCORES",
                "GET m",
                "SCARD large",
                "LLEN long",
                "PEXPIRETIME other",
                "SELECT 3",
                "GET other",
                "PEXPIRETIME other",
                "DBSIZE",
            ];
            lines.map(|line| client.run(line))
        };
        let redis = |home: &Home| {
            let (command, port) = home.command("redis-server");
            TestServer::spawn(command, port)
        };
        let server = home.start();
        write_some(&mut server.client());
        server.client().run("BGREWRITEAOF");
        rewritten(&mut server.client());
        server.client().run("RPUSH l last");
        let expected = values(&server);
        drop(server);
        assert!(checked(&home).contains("All AOF files and manifest are valid"), "{}", checked(&home));
        let server = redis(&home);
        assert_eq!(values(&server), expected, "redis-server loads them");
        // redis-server adds writes to the last file, and later replaces all files.
        server.client().run("RPUSH l redis");
        let expected = values(&server);
        drop(server);
        assert_eq!(values(&home.start()), expected, "its writes are loaded here");
        let server = redis(&home);
        server.client().run("BGREWRITEAOF");
        rewritten(&mut server.client());
        server.client().run("SADD s 9");
        let expected = values(&server);
        drop(server);
        assert_eq!(values(&home.start()), expected, "its files are loaded here");
    }
}

/// A master may have sent these writes, which a client of this server cannot make.
#[test]
#[ignore = "slow"]
fn what_a_master_has_accepted_is_loaded() {
    let (home, long) =
        (Home::new(&["--proto-max-bulk-len", "1mb"]), format!("SET a {}", "x".repeat(2_000_000)));
    home.put(&[("f.1", &requests(&[&long, "RPUSH l a b", "LSET l 4294967297 c"]))]);
    let server = home.start();
    let replies = ["STRLEN a", "LSET l 4294967297 d", "LINDEX l 1"].map(|it| server.client().run(it));
    assert_eq!(replies, [":2000000", "-ERR index out of range", "\"c\""]);
}
