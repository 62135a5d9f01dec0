//! Runs clusters of real nodes as processes of this machine. Each node has reserved ports and a
//! directory of its own, and ends at the latest with this process.

use std::fs::File;
use std::io::{self, PipeReader};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};

use crate::admin::resp::{Connection, Value, info_field};
use crate::lab::launcher::{NO_FILES, NotReady};
use crate::lab::ports::{BUS_OFFSET, ReservedPort};
use crate::lab::watchdog::{Leash, Watchdog};

pub use crate::lab::launcher::{PATIENCE, Process};

/// The options with which Slotproof replicates as Redis and Valkey do.
const ORDINARY: [&str; 2] = ["--cluster-linearizable", "no"];

/// Which program a node runs.
#[derive(Clone, Debug)]
pub enum Program {
    /// Slotproof: the program, and the arguments before the options (`["node"]` for the tool).
    Slotproof(PathBuf, Vec<String>),
    /// The `redis-server` of the search path.
    Redis,
    /// Another program that takes the options of redis-server.
    Compatible(PathBuf),
}

/// A node of a cluster, which runs as a process.
#[derive(Debug)]
pub struct Node {
    program: Program,
    /// The loopback address at which its next process listens.
    pub(crate) host: Ipv4Addr,
    /// The port for clients. The port of the cluster bus is greater by 10000.
    pub port: u16,
    /// Its directory, which contains nodes.conf, the logs and the traces.
    pub dir: PathBuf,
    /// The options that replace the program's defaults for data files.
    files: &'static [&'static str],
    extra: Vec<String>,
    leash: Leash,
    process: Option<Process>,
    /// The thread that writes the trace of the process to its file.
    tracer: Option<JoinHandle<io::Result<u64>>>,
    lives: u32,
    /// The boot id that its next process sees in the place of that of the machine.
    pub(crate) boot_id: Option<u32>,
    /// A time just before its latest process started.
    pub(crate) started: Instant,
}

/// Nodes that run on this machine.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes, in the order in which they were added.
    pub nodes: Vec<Node>,
    /// Kills the nodes and removes the directory if this process is killed.
    watchdog: Watchdog,
    /// The ports of all nodes that were added. Their peers look for them there, also after their end.
    ports: Vec<ReservedPort>,
    dir: tempfile::TempDir,
    files: &'static [&'static str],
    options: Vec<String>,
    traced: bool,
}

impl Cluster {
    /// Creates a cluster without nodes. Nodes that are added get these options (`--name value`),
    /// and write traces if `traced` is set. Unless the options say otherwise, all programs get equal
    /// settings: no data files, and on Slotproof `cluster-linearizable no`.
    pub fn new(options: &[&str], traced: bool) -> io::Result<Self> {
        let dir = tempfile::Builder::new().prefix("slotproof-").tempdir()?;
        Ok(Self {
            nodes: Vec::new(),
            watchdog: Watchdog::start(Some(dir.path()))?,
            ports: Vec::new(),
            dir,
            files: NO_FILES,
            options: options.iter().map(ToString::to_string).collect(),
            traced,
        })
    }

    /// Like [`Self::new`], but each node has the default settings of its program.
    pub fn with_defaults(options: &[&str]) -> io::Result<Self> {
        Ok(Self { files: &[], ..Self::new(options, false)? })
    }

    /// Starts `n` nodes of one program, which do not know each other yet.
    pub fn start(n: usize, program: &Program, options: &[&str], traced: bool) -> io::Result<Self> {
        let mut cluster = Self::new(options, traced)?;
        for _ in 0..n {
            cluster.add(program)?;
        }
        Ok(cluster)
    }

    /// Starts another node, and returns its position in `nodes`.
    pub fn add(&mut self, program: &Program) -> io::Result<usize> {
        let mut node = self.new_node(program)?;
        node.start()?;
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    /// Like [`Self::add`], on a host of its own: the node listens at this loopback address, and dials from it.
    pub fn add_at(&mut self, program: &Program, host: Ipv4Addr) -> io::Result<usize> {
        let mut node = self.new_node(program)?;
        node.host = host;
        node.set_for_starts("bind-source-addr", &host.to_string());
        // Each cluster on several hosts needs this, or a password.
        node.set_for_starts("protected-mode", "no");
        node.start()?;
        self.nodes.push(node);
        Ok(self.nodes.len() - 1)
    }

    /// Adds a node that has its ports and its directory. It runs after [`Node::restart`].
    pub(crate) fn add_stopped(&mut self, program: &Program) -> io::Result<()> {
        let node = self.new_node(program)?;
        self.nodes.push(node);
        Ok(())
    }

    fn new_node(&mut self, program: &Program) -> io::Result<Node> {
        let ports = ReservedPort::for_node()?;
        let port = ports[0].number;
        self.ports.extend(ports);
        let dir = self.dir.path().join(format!("node-{port}"));
        std::fs::create_dir_all(&dir)?;
        let mut extra = self.options.clone();
        if self.traced && matches!(program, Program::Slotproof(..)) {
            extra.push("--trace".into());
        }
        let (program, leash) = (program.clone(), self.watchdog.leash());
        Ok(Node {
            program,
            host: Ipv4Addr::LOCALHOST,
            port,
            dir,
            files: self.files,
            extra,
            leash,
            process: None,
            tracer: None,
            lives: 0,
            boot_id: None,
            started: Instant::now(),
        })
    }

    /// Returns the directory that contains those of all nodes.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns a handle for further processes that must end with the nodes.
    pub(crate) fn leash(&self) -> Leash {
        self.watchdog.leash()
    }

    /// Introduces all nodes to each other through the first one, and waits until each node knows
    /// all.
    pub fn meet(&self) -> io::Result<()> {
        let mut first = self.nodes[0].connect()?;
        for node in &self.nodes[1..] {
            first.ask(&["CLUSTER", "MEET", &node.host.to_string(), &node.port.to_string()])?;
        }
        let n = self.nodes.len();
        self.wait("everybody knows everybody", |c| {
            c.all(|node| Ok(node.view()?.iter().filter(|p| !p.flags.contains("handshake")).count() == n))
        })
    }

    /// Forms a cluster. The first `masters` nodes get equal shares of the slots, and config epochs
    /// of their own. Waits until all nodes agree and report the state ok.
    pub fn form(&self, masters: usize) -> io::Result<()> {
        let ends: Vec<usize> = (1..=masters).map(|n| 16384 * n / masters).collect();
        self.form_up_to(&ends)
    }

    /// Like [`Self::form`], with unequal shares: `ends` holds for each master the number behind its
    /// last slot.
    pub fn form_up_to(&self, ends: &[usize]) -> io::Result<()> {
        let mut first = 0;
        for (i, (node, end)) in self.nodes.iter().zip(ends).enumerate() {
            let mut c = node.connect()?;
            c.ask(&["CLUSTER", "SET-CONFIG-EPOCH", &(i + 1).to_string()])?;
            c.ask(&["CLUSTER", "ADDSLOTSRANGE", &first.to_string(), &(end - 1).to_string()])?;
            first = *end;
        }
        self.meet()?;
        self.wait_settled()
    }

    /// Waits until all running nodes see the same owners of all slots, and report the state ok.
    pub fn wait_settled(&self) -> io::Result<()> {
        self.wait("all views are equal and ok", |c| {
            let mut views = Vec::new();
            for node in c.live() {
                views.push((node.owners()?, node.info("cluster_state")? == "ok"));
            }
            Ok(views.iter().all(|v| v.1 && v.0 == views[0].0))
        })
    }

    /// Whether a condition holds at all running nodes.
    pub fn all(&self, fact: impl Fn(&Node) -> io::Result<bool>) -> io::Result<bool> {
        self.live().try_fold(true, |all, node| Ok(all && fact(node)?))
    }

    /// Returns the nodes that run.
    pub fn live(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| n.process.is_some())
    }

    /// Waits until a condition is true. `what` names the condition in the error if it stays false.
    /// The error also has the view of each node, because the directories do not outlive the cluster.
    pub fn wait(&self, what: &str, fact: impl Fn(&Self) -> io::Result<bool>) -> io::Result<()> {
        wait_for(what, || fact(self)).map_err(|e| io::Error::new(e.kind(), format!("{e}{}", self.views())))
    }

    /// Returns the reply of each running node to CLUSTER NODES, as text for a person.
    pub(crate) fn views(&self) -> String {
        let view = |node: &Node| match node.ask("CLUSTER NODES") {
            Ok(reply) => {
                format!("\n{} sees:\n{}", node.address(), reply.text().unwrap_or_default().trim_end())
            }
            Err(e) => format!("\n{} does not answer: {e}", node.address()),
        };
        self.live().map(view).collect()
    }

    /// Returns the trace files that exist so far.
    pub fn traces(&self) -> io::Result<Vec<PathBuf>> {
        let mut traces = Vec::new();
        for node in &self.nodes {
            for entry in std::fs::read_dir(&node.dir)? {
                let path = entry?.path();
                if path.extension().is_some_and(|e| e == "trace") {
                    traces.push(path);
                }
            }
        }
        traces.sort();
        Ok(traces)
    }
}

/// Checks a condition again and again until it is true. An error counts as false.
pub fn wait_for(what: &str, mut fact: impl FnMut() -> io::Result<bool>) -> io::Result<()> {
    let until = Instant::now() + PATIENCE;
    let mut last = None;
    while Instant::now() < until {
        match fact() {
            Ok(true) => return Ok(()),
            Ok(false) => last = None,
            Err(e) => last = Some(e),
        }
        std::thread::park_timeout(Duration::from_millis(20));
    }
    let why = last.map_or(String::new(), |e| format!(" ({e})"));
    Err(io::Error::new(io::ErrorKind::TimedOut, format!("waited for: {what}{why}")))
}

/// A node as another one sees it: a line of CLUSTER NODES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its name.
    pub id: String,
    /// `ip:port@cport`.
    pub address: String,
    /// Its flags, separated by commas.
    pub flags: String,
    /// Its master, or `-`.
    pub master: String,
    /// Its config epoch.
    pub epoch: u64,
    /// `connected` or `disconnected`.
    pub link: String,
    /// Ranges and open slots, as printed.
    pub slots: Vec<String>,
}

impl Node {
    fn start(&mut self) -> io::Result<()> {
        self.lives += 1;
        self.started = Instant::now();
        let log = File::create(self.dir.join(format!("log-{}", self.lives)))?;
        let mut command = match &self.program {
            Program::Slotproof(path, leading) => {
                let mut c = Command::new(path);
                // Without a subcommand for a node, the program only wraps another server.
                let is_own = leading.first().is_some_and(|it| it.ends_with("node"));
                let has_value = self.files.is_empty() || leading.iter().any(|it| it == ORDINARY[0]);
                c.args(leading).args(ORDINARY.iter().filter(|_| is_own && !has_value));
                c
            }
            Program::Redis => Command::new("redis-server"),
            Program::Compatible(path) => Command::new(path),
        };
        command.args(self.files).args([
            "--port",
            &self.port.to_string(),
            "--bind",
            &self.host.to_string(),
            "--cluster-enabled",
            "yes",
            "--dir",
            &self.dir.to_string_lossy(),
        ]);
        command.args(&self.extra).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        command.envs(self.boot_id.map(|id| ("SLOTPROOF_BOOT_ID", format!("{id:08x}"))));
        let mut trace = None;
        if self.extra.last().is_some_and(|option| option == "--trace") {
            // The node writes to a pipe, so that a full disk does not end its trace.
            let (reader, writer) = io::pipe()?;
            command.arg("/dev/stdin").stdin(writer);
            trace =
                Some((reader, File::create(self.dir.join(format!("{}-{}.trace", self.port, self.lives)))?));
        }
        let mut process = Process::spawn(command)?;
        let pid = process.id();
        self.leash.watch(pid);
        if let Some((trace, file)) = trace {
            self.tracer = Some(std::thread::spawn(move || copy_trace(trace, file)));
        }
        // Only an answer of this very process counts.
        let is_ready = || self.field("INFO server", "process_id").is_ok_and(|told| told == pid.to_string());
        let ready = process.wait_until(is_ready);
        self.process = Some(process);
        if ready.is_err() {
            self.kill();
            let log = std::fs::read_to_string(self.dir.join(format!("log-{}", self.lives)))?;
            return Err(io::Error::other(format!("the node at port {} did not start:\n{log}", self.port)));
        }
        Ok(())
    }

    /// Returns what its latest process has written to its log.
    pub fn log(&self) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&std::fs::read(self.dir.join(format!("log-{}", self.lives)))?)
            .into_owned())
    }

    /// Returns its address, `127.0.0.1:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the port of its cluster bus.
    pub fn bus_port(&self) -> u16 {
        self.port + BUS_OFFSET
    }

    /// Opens a connection to the node.
    pub fn connect(&self) -> io::Result<Connection> {
        Connection::open(&self.address(), Duration::from_secs(10))
    }

    /// Sends one command and returns its reply. An error reply is returned as an error.
    pub fn ask(&self, line: &str) -> io::Result<Value> {
        let words: Vec<&str> = line.split_whitespace().collect();
        self.connect()?.ask(&words)
    }

    /// Returns the name of the node.
    pub fn id(&self) -> io::Result<String> {
        Ok(self.ask("CLUSTER MYID")?.text().unwrap_or_default())
    }

    /// Returns a field of CLUSTER INFO.
    pub fn info(&self, field: &str) -> io::Result<String> {
        self.field("CLUSTER INFO", field)
    }

    /// Returns a field of a reply that consists of `name:value` lines.
    fn field(&self, command: &str, field: &str) -> io::Result<String> {
        let text = self.ask(command)?.text().unwrap_or_default();
        let value =
            info_field(&text, field).ok_or_else(|| io::Error::other(format!("{command} has no {field}")))?;
        Ok(value.to_string())
    }

    /// Returns all nodes as this node sees them.
    pub fn view(&self) -> io::Result<Vec<Seen>> {
        let text = self.ask("CLUSTER NODES")?.text().unwrap_or_default();
        parse_view(&text)
    }

    /// Returns the ranges of slots with their owners, sorted. Open slots are not marked.
    pub fn owners(&self) -> io::Result<Vec<(String, String)>> {
        let view = self.view()?;
        let ranges = view
            .iter()
            .flat_map(|n| n.slots.iter().filter(|s| !s.starts_with('[')).map(|s| (s.clone(), n.id.clone())));
        let mut owners: Vec<_> = ranges.collect();
        owners.sort();
        Ok(owners)
    }

    /// Returns the processor time that the node has used.
    pub(crate) fn processor_time(&self) -> io::Result<Duration> {
        processor_time(&self.running()?.to_string())
    }

    /// Returns the resident memory of the node.
    pub(crate) fn resident_bytes(&self) -> io::Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.running()?))?;
        let field = status.lines().find_map(|l| l.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
        let kilobytes: Option<u64> = field.and_then(|number| number.parse().ok());
        kilobytes
            .map(|kb| kb * 1024)
            .ok_or_else(|| io::Error::other("the system does not tell a process's memory"))
    }

    /// Returns the id of its process.
    pub(crate) fn running(&self) -> io::Result<u32> {
        let process = self.process.as_ref().ok_or_else(|| io::Error::other("the node does not run"))?;
        Ok(process.0.id())
    }

    /// Kills the process (SIGKILL).
    pub fn kill(&mut self) {
        if let Some(process) = self.process.take() {
            self.leash.release(process.0.id());
            drop(process);
        }
        self.finish_trace();
    }

    /// Waits until the whole trace of an ended process is in its file. Errors are ignored here,
    /// because the reader of a trace notices a missing part.
    fn finish_trace(&mut self) {
        drop(self.tracer.take().map(JoinHandle::join));
    }

    /// Sets a directive, for the running process and for later starts.
    pub fn set(&mut self, directive: &str, value: &str) -> io::Result<()> {
        self.ask(&format!("CONFIG SET {directive} {value}"))?;
        self.set_for_starts(directive, value);
        Ok(())
    }

    /// Sets a directive for later starts only.
    pub(crate) fn set_for_starts(&mut self, directive: &str, value: &str) {
        let name = format!("--{directive}");
        if let Some(at) = self.extra.iter().position(|option| *option == name) {
            self.extra.drain(at..at + 2);
        }
        // The option `--trace` stays the last one.
        self.extra.splice(0..0, [name, value.to_string()]);
    }

    /// Prevents all files of the process from growing, as if the disk were full, until
    /// [`Self::free_disk`].
    pub fn fill_disk(&self) -> io::Result<()> {
        self.limit_files(Some(0))
    }

    /// Allows files to grow again.
    pub fn free_disk(&self) -> io::Result<()> {
        self.limit_files(getrlimit(Resource::Fsize).current)
    }

    /// Only Linux changes the limits of another process.
    #[cfg(not(target_os = "linux"))]
    fn limit_files(&self, _: Option<u64>) -> io::Result<()> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "a full disk can be simulated only on Linux"))
    }

    #[cfg(target_os = "linux")]
    fn limit_files(&self, current: Option<u64>) -> io::Result<()> {
        use rustix::process::{Pid, Rlimit, prlimit};

        let pid = Pid::from_raw(self.running()?.cast_signed());
        let limit = Rlimit { current, maximum: getrlimit(Resource::Fsize).maximum };
        prlimit(pid, Resource::Fsize, limit)?;
        Ok(())
    }

    /// Asks the process to end (SIGTERM), and waits until it has ended.
    pub fn terminate(&mut self) -> io::Result<ExitStatus> {
        let Some(mut process) = self.process.take() else { return Err(io::Error::other("it does not run")) };
        self.leash.release(process.0.id());
        signal(process.0.id(), "TERM")?;
        if process.wait_until(|| false) == Err(NotReady::Late) {
            return Err(io::Error::other("it does not end on SIGTERM"));
        }
        self.finish_trace();
        process.wait()
    }

    /// Kills the node if it runs, and starts it again in the same directory and on the same ports.
    pub fn restart(&mut self) -> io::Result<()> {
        self.kill();
        let until = Instant::now() + PATIENCE;
        loop {
            match self.start() {
                // A child of the killed process may still listen for a moment.
                Err(e) if e.to_string().contains("in use") && Instant::now() < until => {
                    std::thread::park_timeout(Duration::from_millis(100));
                }
                other => return other,
            }
        }
    }

    /// Like [`Self::restart`], with another program. Only Slotproof writes traces.
    pub fn restart_as(&mut self, program: &Program) -> io::Result<()> {
        self.program = program.clone();
        if !matches!(program, Program::Slotproof(..)) {
            self.extra.retain(|option| option != "--trace");
        }
        self.restart()
    }

    /// Lets this replica replace its master by CLUSTER FAILOVER, without the checks of the tool.
    pub fn fail_over(&self) -> io::Result<()> {
        let mut asked: Option<Instant> = None;
        wait_for("the replica replaces its master", || {
            let info = self.ask("INFO replication")?.text().unwrap_or_default();
            // An attempt lasts five seconds, and a new one would end it.
            if info.contains("master_link_status:up") && asked.is_none_or(|at| at.elapsed().as_secs() > 6) {
                self.ask("CLUSTER FAILOVER")?;
                asked = Some(Instant::now());
            }
            Ok(info.contains("role:master"))
        })
    }

    /// Pauses the process (SIGSTOP) until [`Self::resume`].
    pub fn pause(&self) -> io::Result<()> {
        self.process.as_ref().map_or(Ok(()), |p| signal(p.0.id(), "STOP"))
    }

    /// Lets a paused process continue.
    pub fn resume(&self) -> io::Result<()> {
        self.process.as_ref().map_or(Ok(()), |p| signal(p.0.id(), "CONT"))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

fn copy_trace(mut trace: PipeReader, mut file: File) -> io::Result<u64> {
    io::copy(&mut trace, &mut file)
}

/// Returns the processor time that the threads of a process have used. `self` stands for this
/// process.
pub fn processor_time(pid: &str) -> io::Result<Duration> {
    let mut nanos = 0;
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may have ended meanwhile.
        let Ok(text) = std::fs::read_to_string(thread?.path().join("schedstat")) else { continue };
        nanos += text.split(' ').next().and_then(|word| word.parse::<u64>().ok()).unwrap_or(0);
    }
    Ok(Duration::from_nanos(nanos))
}

/// Sends a signal to a process with the shell's `kill`. A minimal system has no program of that name.
pub fn signal(pid: u32, name: &str) -> io::Result<()> {
    let status =
        Command::new("/bin/sh").args(["-c", r#"kill "-$0" "$1""#, name, &pid.to_string()]).status()?;
    if status.success() { Ok(()) } else { Err(io::Error::other(format!("kill -{name} {pid}: {status}"))) }
}

/// Reads the reply of CLUSTER NODES.
pub fn parse_view(text: &str) -> io::Result<Vec<Seen>> {
    let wrong = |l: &str| io::Error::other(format!("not a line of CLUSTER NODES: {l}"));
    text.lines().map(|l| parse_line(l).ok_or_else(|| wrong(l))).collect()
}

fn parse_line(line: &str) -> Option<Seen> {
    let mut words = line.split(' ').map(str::to_string);
    Some(Seen {
        id: words.next()?,
        address: words.next()?,
        flags: words.next()?,
        master: words.next()?,
        epoch: words.nth(2)?.parse().ok()?,
        link: words.next()?,
        slots: words.collect(),
    })
}
