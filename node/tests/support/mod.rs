//! Starts servers as child processes, and has a client that speaks RESP over a plain socket.
#![allow(dead_code, unreachable_pub, missing_docs)]

pub mod certificates;
pub mod folder;
pub mod grammar;
#[path = "../../../harness/src/lab/launcher.rs"]
mod launcher;
pub mod peer;
#[path = "../../../harness/src/lab/ports.rs"]
mod ports;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Signal, WaitOptions, kill_process, waitpid};
use tempfile::TempDir;

pub use launcher::PATIENCE;
use launcher::{NO_FILES, NotReady, Process};
use ports::ReservedPort;

/// A server that is stopped when the test ends.
pub struct TestServer {
    pub child: Process,
    pub port: u16,
    pub dir: TempDir,
    /// The lines that the server writes to its standard output. A thread reads them, so the server
    /// never waits for the test.
    pub log: Receiver<String>,
}

/// The line of the log after which a server serves clients.
const READY: &str = "Ready to accept connections";
/// The shortest pause between two looks at a condition.
const POLL_PAUSE: Duration = Duration::from_millis(2);
/// How many ports stay reserved for one test. Each of them takes a file descriptor.
const MAX_RESERVED: usize = 64;

/// Returns a port on which a server can listen. The system chooses it for no other socket, until the
/// calling thread ends or has asked for [`MAX_RESERVED`] further ports. The pace of other tests has no effect.
pub fn free_port() -> u16 {
    thread_local!(static RESERVED: RefCell<VecDeque<ReservedPort>> = RefCell::default());
    RESERVED.with_borrow_mut(|reserved| {
        reserved.truncate(MAX_RESERVED - 1);
        reserved.push_front(ReservedPort::any().expect("a free port"));
        reserved[0].number
    })
}

/// Returns a socket for `NOTIFY_SOCKET`. Reading it fails in the end if a server does not start.
pub fn supervisor(path: &Path) -> UnixDatagram {
    let socket = UnixDatagram::bind(path).expect("a socket");
    socket.set_read_timeout(Some(PATIENCE)).expect("a time limit");
    socket
}

/// Returns the command for a Slotproof process.
pub fn slotproof() -> Command {
    Command::new(env!("CARGO_BIN_EXE_slotproof-node"))
}

/// Returns options that all servers get before their own. `SLOTPROOF_TEST_OPTIONS="--io-threads 4"
/// cargo test` runs the tests with more threads.
fn options_for_all() -> String {
    std::env::var("SLOTPROOF_TEST_OPTIONS").unwrap_or_default()
}

/// Returns the command for a Slotproof process that may open this number of files.
pub fn with_files(files: u32) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -n {files}; exec \"$0\" \"$@\"")]);
    command.arg(env!("CARGO_BIN_EXE_slotproof-node"));
    command
}

/// Adds the options with which every server starts. Later options replace these.
fn on_port(mut command: Command, port: u16) -> Command {
    command.args(["--port", &port.to_string()]).args(NO_FILES);
    command
}

impl TestServer {
    /// Starts Slotproof with these options, and returns when it serves clients.
    pub fn start(options: &[&str]) -> Self {
        Self::start_as(slotproof(), options, READY)
    }

    /// Starts a Slotproof cluster node with the ordinary rules. Also returns the port of its bus.
    pub fn start_node(options: &[&str]) -> (Self, u16) {
        Self::start_node_as(slotproof(), options)
    }

    /// Starts a cluster node that may open this number of files. It has only one thread for
    /// clients, because others need descriptors of their own.
    pub fn start_node_with_files(files: u32, options: &[&str]) -> (Self, u16) {
        Self::start_node_as(with_files(files), &[&["--io-threads", "1"], options].concat())
    }

    fn start_node_as(program: Command, options: &[&str]) -> (Self, u16) {
        let bus = free_port();
        let ours =
            ["--cluster-enabled", "yes", "--cluster-linearizable", "no", "--cluster-port", &bus.to_string()];
        (Self::start_as(program, &[&ours, options].concat(), READY), bus)
    }

    /// Starts Slotproof on a free port, and reads its log up to a line with this text.
    fn start_as(program: Command, options: &[&str], text: &str) -> Self {
        let port = free_port();
        let mut command = on_port(program, port);
        command.args(options_for_all().split_whitespace()).args(options);
        Self::spawn_to(command, port, text).unwrap_or_else(|said| panic!("{said}"))
    }

    /// Starts the redis-server that is installed on this machine.
    pub fn start_redis(options: &[&str]) -> Self {
        let port = free_port();
        let mut command = on_port(Command::new("redis-server"), port);
        command.args(options);
        Self::spawn(command, port)
    }

    /// Starts Slotproof with these options, and returns as soon as it listens. It may still be
    /// loading.
    pub fn start_loading(options: &[&str]) -> Self {
        Self::start_as(slotproof(), options, "Server initialized")
    }

    pub fn spawn(command: Command, port: u16) -> Self {
        Self::spawn_to(command, port, READY).unwrap_or_else(|said| panic!("{said}"))
    }

    /// Starts a server, and reads its log up to a line with this text.
    pub fn spawn_to(mut command: Command, port: u16, text: &str) -> Result<Self, String> {
        let dir = TempDir::new().expect("a directory");
        command.current_dir(dir.path()).stdout(Stdio::piped());
        let mut child = Process::spawn(command).expect("the server starts");
        let mut output = BufReader::new(child.stdout.take().expect("its output"));
        let (sender, log) = mpsc::channel();
        std::thread::spawn(move || {
            let mut line = Vec::new();
            while output.read_until(b'\n', &mut line).is_ok_and(|n| n > 0) {
                // The test may have dropped its end by now.
                let _ = sender.send(String::from_utf8_lossy(&line).into_owned());
                line.clear();
            }
        });
        let mut server = Self { child, port, dir, log };
        server.read_to(text)?;
        Ok(server)
    }

    /// Reads the log up to a line that contains `text`.
    pub fn wait_for(&mut self, text: &str) -> String {
        self.read_to(text).unwrap_or_else(|said| panic!("{said}"))
    }

    fn read_to(&mut self, text: &str) -> Result<String, String> {
        let (mut seen, mut found) = (String::new(), None);
        let mut is_it = |line: &String| {
            seen.push_str(line);
            line.contains(text)
        };
        let waited = self.child.wait_until(|| {
            found = self.log.try_iter().find(&mut is_it);
            found.is_some()
        });
        if waited == Err(NotReady::Ended) {
            // The last lines of the server may still be on their way.
            found = self.log.iter().find(is_it);
        }
        assert!(
            waited != Err(NotReady::Late),
            "waited in vain for the log line {text:?}; the server said\n{seen}"
        );
        found.ok_or_else(|| format!("the server ended without saying {text:?}; it said\n{seen}"))
    }

    pub fn client(&self) -> TestClient {
        TestClient::connect(self.port)
    }

    /// Limits the size of all files of the process, in bytes. This has the effect of a full disk.
    /// `None` makes room again. It needs Linux.
    pub fn limit_files(&self, bytes: Option<u64>) {
        self.limit(Resource::Fsize, bytes);
    }

    /// Sets a soft limit of the process, and returns the old one. `None` stands for the hard limit.
    #[cfg(target_os = "linux")]
    pub fn limit(&self, resource: Resource, current: Option<u64>) -> Option<u64> {
        use rustix::process::{Rlimit, getrlimit, prlimit};
        let maximum = getrlimit(resource).maximum;
        let limit = Rlimit { current: current.or(maximum), maximum };
        prlimit(Some(Pid::from_child(&self.child)), resource, limit).expect("the child is ours").current
    }

    #[cfg(not(target_os = "linux"))]
    pub fn limit(&self, _: Resource, _: Option<u64>) -> Option<u64> {
        panic!("only Linux changes the limits of another process")
    }

    /// Calls `work` while the process stands still.
    pub fn while_stopped<T>(&self, work: impl FnOnce() -> T) -> T {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::STOP).expect("a signal");
        waitpid(Some(pid), WaitOptions::UNTRACED).expect("the server stops");
        let result = work();
        kill_process(pid, Signal::CONT).expect("a signal");
        result
    }

    /// Connects as a replica whose part the test plays, and returns when the server sends it writes.
    /// The server's dump must be small enough for the buffers of a socket.
    pub fn played_replica(&self) -> TestClient {
        let mut replica = self.client();
        assert_eq!(replica.run("REPLCONF capa eof capa psync2"), "+OK");
        replica.send(&[b"PSYNC", b"?", b"-1"]);
        // An acknowledgement before the end of the dump does not start the stream of writes.
        let mut client = self.client();
        wait_for("the dump is sent", || client.run("INFO replication").contains(",state=online,"));
        self.hears_from(&mut replica);
        replica
    }

    /// Lets a played replica acknowledge one byte more than before, and returns when the server has
    /// read this. A server does not wait for a replica that has been silent for long.
    pub fn hears_from(&self, replica: &mut TestClient) {
        let mut client = self.client();
        let mut acknowledged = || {
            let text = client.run("INFO replication");
            let digits = text.split_once(",offset=").and_then(|(_, rest)| rest.split(',').next());
            digits.and_then(|digits| digits.parse::<u64>().ok()).expect("the offset of a replica")
        };
        let next = acknowledged() + 1;
        replica.send(&[b"REPLCONF", b"ACK", next.to_string().as_bytes()]);
        wait_for("the acknowledgement is read", || acknowledged() == next);
    }
}

/// A pseudo-random sequence of numbers (splitmix64). Equal seeds give equal sequences.
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ z >> 31) % n as u64) as usize
    }

    pub fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Returns true in `n` of a hundred cases.
    pub fn percent(&mut self, n: usize) -> bool {
        self.below(100) < n
    }
}

/// Waits until `happened` returns true.
pub fn wait_for(what: &str, mut happened: impl FnMut() -> bool) {
    let start = Instant::now();
    while !happened() {
        assert!(start.elapsed() < PATIENCE, "waited in vain until {what}");
        // A long wait asks less often, and leaves the processors to other tests.
        std::thread::park_timeout((start.elapsed() / 50).clamp(POLL_PAUSE, 10 * POLL_PAUSE));
    }
}

/// Returns the names of the files in a directory, in ascending order.
pub fn files_in(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    let mut names: Vec<String> =
        entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

/// Returns a field of a reply that consists of `name:value` lines. If the field has several values,
/// returns the first one. Returns an empty text if there is none.
pub fn field(client: &mut TestClient, command: &str, name: &str) -> String {
    let text = client.run(command);
    let at = text.split_once(&format!("\\n{name}:")).or_else(|| text.split_once(&format!("\"{name}:")));
    let value = at.map_or("", |(_, rest)| rest);
    value.split(['\\', ',', '"']).next().unwrap_or_default().to_owned()
}

/// Returns a field of INFO that is a number.
pub fn info(client: &mut TestClient, name: &str) -> usize {
    field(client, "INFO everything", name).parse().unwrap_or_else(|e| panic!("{name}: {e}"))
}

/// Sends the requests of a script in their order, and compares the replies. Each line has the form
/// `request -> reply`.
pub fn play(server: &TestServer, script: &str) {
    let mut client = server.client();
    for line in script.lines().filter(|line| !line.is_empty()) {
        let (request, reply) = line.split_once(" -> ").expect("a request and its reply");
        assert_eq!(client.run(request), reply, "{request}");
    }
}

/// A structured reply. The entries of maps and sets have no order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Text(String),
    List(Vec<Self>),
    Set(BTreeSet<Self>),
    Map(BTreeMap<String, Self>),
}

/// A client of a server.
pub struct TestClient {
    pub stream: TcpStream,
    reader: BufReader<TcpStream>,
}

impl TestClient {
    pub fn connect(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
        let reader = BufReader::new(stream.try_clone().expect("a second handle"));
        Self { stream, reader }
    }

    /// Sends the words of a line and returns the reply.
    pub fn run(&mut self, line: &str) -> String {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.send(&words);
        self.reply()
    }

    /// Sends a request with these arguments and returns the reply.
    pub fn run_args(&mut self, args: &[&[u8]]) -> String {
        self.send(args);
        self.reply()
    }

    pub fn send(&mut self, args: &[&[u8]]) {
        let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
        for arg in args {
            bytes.extend(format!("${}\r\n", arg.len()).bytes());
            bytes.extend_from_slice(arg);
            bytes.extend(b"\r\n");
        }
        self.send_raw(&bytes);
    }

    pub fn send_raw(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).expect("sent");
    }

    /// Reads one line, and returns it without its end.
    pub fn line(&mut self) -> Vec<u8> {
        let mut line = Vec::new();
        self.reader.read_until(b'\n', &mut line).expect("a line");
        assert!(line.ends_with(b"\r\n"), "the connection ended after {:?}", String::from_utf8_lossy(&line));
        line.truncate(line.len() - 2);
        line
    }

    /// Reads the length of a bulk string that follows. A master sends line feeds until its dump begins.
    pub fn bulk_head(&mut self) -> usize {
        while self.reader.fill_buf().expect("a length").starts_with(b"\n") {
            self.reader.consume(1);
        }
        let head = String::from_utf8_lossy(&self.line()).into_owned();
        head.strip_prefix('$').and_then(|len| len.parse().ok()).unwrap_or_else(|| panic!("a length: {head}"))
    }

    /// Reads bytes that are not a reply.
    pub fn read_exact(&mut self, bytes: &mut [u8]) {
        self.reader.read_exact(bytes).expect("enough bytes");
    }

    /// Reads a bulk string without converting it.
    pub fn bulk(&mut self) -> Option<Vec<u8>> {
        let head = self.line();
        assert_eq!(head[0], b'$', "{:?}", String::from_utf8_lossy(&head));
        let len: i64 = String::from_utf8_lossy(&head[1..]).parse().expect("a length");
        let mut bytes = vec![0; usize::try_from(len).ok()? + 2];
        self.reader.read_exact(&mut bytes).expect("a bulk string");
        bytes.truncate(bytes.len() - 2);
        Some(bytes)
    }

    /// Reads a reply as text: `+`, `-` and `:` lines are unchanged, others look like `"text"`,
    /// `(nil)`, `[a, b]` or `{k: v}`.
    pub fn reply(&mut self) -> String {
        let head = String::from_utf8_lossy(&self.line()).into_owned();
        let (kind, rest) = head.split_at(1);
        let count = || rest.parse::<i64>().expect("a length");
        match kind {
            "$" | "=" if count() < 0 => "(nil)".into(),
            "$" | "=" => {
                let mut bytes = vec![0; count() as usize + 2];
                self.reader.read_exact(&mut bytes).expect("a bulk string");
                format!("{:?}", String::from_utf8_lossy(&bytes[..bytes.len() - 2]))
            }
            "*" if count() < 0 => "(nil)".into(),
            "*" | "~" | ">" => {
                let items: Vec<String> = (0..count()).map(|_| self.reply()).collect();
                format!("[{}]", items.join(", "))
            }
            "%" => {
                let items: Vec<String> =
                    (0..count()).map(|_| format!("{}: {}", self.reply(), self.reply())).collect();
                format!("{{{}}}", items.join(", "))
            }
            "_" => "(nil)".into(),
            _ => head,
        }
    }

    /// Reads a RESP3 reply as a structure.
    pub fn value(&mut self) -> Value {
        let head = String::from_utf8_lossy(&self.line()).into_owned();
        let (kind, rest) = head.split_at(1);
        let count: usize = rest.parse().unwrap_or(0);
        match kind {
            "$" => {
                let mut bytes = vec![0; count + 2];
                self.reader.read_exact(&mut bytes).expect("a bulk string");
                Value::Text(String::from_utf8_lossy(&bytes[..count]).into_owned())
            }
            "*" => Value::List((0..count).map(|_| self.value()).collect()),
            "~" => Value::Set((0..count).map(|_| self.value()).collect()),
            "%" => Value::Map((0..count).map(|_| (self.key(), self.value())).collect()),
            "+" => Value::Text(rest.into()),
            _ => Value::Text(head),
        }
    }

    fn key(&mut self) -> String {
        match self.value() {
            Value::Text(text) => text,
            other => panic!("the key of a map: {other:?}"),
        }
    }

    /// Returns whether the server has closed the connection.
    pub fn is_closed(&mut self) -> bool {
        match self.reader.read(&mut [0; 1]) {
            Ok(n) => n == 0,
            Err(e) => e.kind() == std::io::ErrorKind::ConnectionReset,
        }
    }
}
