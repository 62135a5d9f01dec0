//! One run: a new cluster, the program, the fault, and the reading of all keys.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};

use super::backups;
use super::cases::Case;
use super::faults::Fault;
use super::judge::{Exclusions, Plan, Seen, Struck};
use super::keys::{Keys, Losses};
use super::name;
use super::nodes::{Nodes, Role};
use super::options::Setting;
use super::points::Point;
use super::program::{Running, open_log, placeholders};
use super::starts::{Start, fill_memory, limit_replies, prepare};
use super::subjects::Subject;
use super::tap::{Held, Reply};
use crate::lab::torture::changes::Harm;
use crate::lab::torture::rounds::within;

const LOG: &str = "program.log";
const CONSENT: &str = "--discard-last-copy";
const TICK: Duration = Duration::from_millis(40);
/// How long a request waits for a second program. The first one should not reach a time limit.
const HEAD_START: Duration = Duration::from_secs(3);
/// With an idle timeout, this delay keeps a busy connection open while the idle ones close.
const SLOW_REPLY: Duration = Duration::from_millis(600);
/// A restarted master overwrites its replica if the program waits after this time, which is the
/// default of `repl-diskless-sync-delay`.
const WIPE_DELAY: Duration = Duration::from_secs(5);
/// The time limit is this many times longer while no fault hinders the program.
const BEFORE_FAULT: u32 = 4;
const PLAN_LIMIT: Duration = Duration::from_secs(300);

/// The name and the text of each file that explains a run.
pub(super) type Files = Vec<(String, Vec<u8>)>;

pub(super) fn with_program(setting: &Setting<'_>, case: &Case) -> (io::Result<Seen>, Files) {
    let mut nodes = match Nodes::new(case) {
        Ok(nodes) => nodes,
        Err(e) => return (Err(e), Files::new()),
    };
    let limit = Duration::from_secs(setting.options.time_limit);
    let seen = observe(&mut nodes, setting, case, Some(limit));
    let files =
        if setting.options.keep.is_some() { collect_files(&nodes, seen.as_ref().ok()) } else { Files::new() };
    (seen, files)
}

pub(super) fn without_program(setting: &Setting<'_>, case: &Case) -> io::Result<Losses> {
    Ok(observe(&mut Nodes::new(case)?, setting, case, None)?.losses)
}

/// Asks the tool for its plan, in a cluster like that of the case.
pub(super) fn ask_plan(setting: &Setting<'_>, case: &Case) -> io::Result<Plan> {
    let Some(line) = case.subject.line_of_tool().filter(|_| setting.tests_tool() && case.subject.has_plan())
    else {
        return Ok(Plan::Missing);
    };
    let mut nodes = Nodes::new(case)?;
    prepare(&mut nodes, setting, case)?;
    let line = format!("{{tool}} plan {line} --json");
    let status = Running::of_line(&nodes, setting, case.start, &line, LOG)?.wait(PLAN_LIMIT)?;
    let output = std::fs::read_to_string(nodes.cluster.dir().join(LOG))?;
    let json = output.find("\n{").and_then(|at| {
        serde_json::Deserializer::from_str(&output[at..]).into_iter::<serde_json::Value>().next()?.ok()
    });
    match (status, json) {
        (Some(0), Some(json)) => Ok(Plan::Safe(Exclusions {
            restarts: json["without_append_only_file"].get(0).is_some(),
            early_crash: json["not_tried"].to_string().contains("(H57)"),
        })),
        (Some(1), Some(_)) => Ok(Plan::NotSafe),
        (Some(3), Some(_)) => Ok(Plan::Unknown),
        (Some(2), _) if !case.start.is_healthy_for(case.subject) => Ok(Plan::NotSafe),
        _ => Err(io::Error::other(format!(
            "the plan has no verdict: {}",
            output.lines().last().unwrap_or_default()
        ))),
    }
}

/// Runs a case. Without a time limit no program starts.
fn observe(
    nodes: &mut Nodes,
    setting: &Setting<'_>,
    case: &Case,
    limit: Option<Duration>,
) -> io::Result<Seen> {
    let mut keys = prepare(nodes, setting, case)?;
    let client = nodes.client()?;
    let has_struck = AtomicBool::new(false);
    let mut run = Run {
        failures: nodes.count_failures()?,
        nodes,
        setting,
        case,
        keys: keys.clone(),
        has_struck: &has_struck,
        programs: Vec::new(),
        pending: None,
        seen: Seen { may_refuse: !setting.tests_tool(), ..Seen::default() },
    };
    std::thread::scope(|scope| {
        let (writer, signals) = mpsc::channel();
        let keys = &mut keys;
        let has_struck = &has_struck;
        scope.spawn(move || keys.keep_changing(client, &signals, has_struck));
        limit.map_or(Ok(()), |limit| run.follow_program(limit, &writer))?;
        run.finish_fault()
    })?;
    run.keys = keys;
    run.inspect(limit.is_some())?;
    Ok(run.seen)
}

/// The second half of a fault.
enum Pending {
    Resume(Role, Instant),
    /// The killed program starts again when the nodes have seen its connections close.
    Repeat,
    /// The held request passes when the second program has ended, or at this time.
    Release(Sender<Reply>, Instant),
}

struct Run<'a> {
    nodes: &'a mut Nodes,
    setting: &'a Setting<'a>,
    case: &'a Case,
    keys: Keys,
    has_struck: &'a AtomicBool,
    /// What [`Nodes::count_failures`] was at the beginning.
    failures: u64,
    programs: Vec<Running>,
    pending: Option<Pending>,
    seen: Seen,
}

impl Run<'_> {
    fn follow_program(&mut self, limit: Duration, writer: &Sender<()>) -> io::Result<()> {
        let requests = self.nodes.tap.record(self.case.strike.as_ref().map(|(_, point)| point.clone()));
        self.start_program(false, None)?;
        let begun = Instant::now();
        let mut has_consented = false;
        let mut until = begun + BEFORE_FAULT * limit;
        loop {
            let asked = Instant::now();
            let held = requests.recv_timeout(TICK);
            self.seen.was_slow |= asked.elapsed() > 2 * TICK;
            if asked.elapsed() > self.setting.node_timeout() / 2 {
                return Err(io::Error::other("the machine has stalled for half a node timeout"));
            }
            if let Ok(held) = held {
                // A program is fast, and the client must write between its steps too.
                let _ = writer.send(());
                self.pass(held)?;
                // A program that starts again needs its whole time again.
                if self.seen.struck.is_some()
                    && !matches!(self.case.fault(), Some(Fault::Killed | Fault::Second))
                {
                    let fault_ends = match self.pending {
                        Some(Pending::Resume(_, due)) => due,
                        _ => Instant::now(),
                    };
                    until = until.min(fault_ends + limit);
                }
            }
            self.continue_fault()?;
            self.seen.statuses = self.programs.iter_mut().map(Running::poll).collect::<io::Result<_>>()?;
            if !has_consented && self.needs_consent()? {
                has_consented = true;
                self.programs.clear();
                self.start_program(false, Some(CONSENT))?;
                self.seen.statuses = vec![None];
            }
            if !self.seen.was_stopped() || Instant::now() > until {
                break;
            }
            // After a fault the program may be waiting for something else than the wipe.
            let wipes = self.case.start == Start::RestartedMaster && self.case.strike.is_none();
            if wipes
                && begun.elapsed() > WIPE_DELAY
                && self.nodes.tap.is_polled()
                && !std::mem::replace(&mut self.seen.has_awaited_wipe, true)
            {
                self.note("The restarted master may now overwrite its replica.")?;
                self.nodes.node(Role::Source).ask("CONFIG SET repl-diskless-sync-delay 0")?;
            }
        }
        self.programs.clear();
        self.seen.requests = self.nodes.tap.finish();
        let output = self.output()?;
        // The tool prints advice after its error.
        let error = output.lines().rfind(|line| line.starts_with("slotproof:"));
        let last = error.or(output.lines().rfind(|line| !line.is_empty() && !line.starts_with(['#', '$'])));
        self.seen.last_line = last.unwrap_or_default().chars().take(400).collect();
        self.note(&format!("Exit statuses after {:.1?}: {:?}", begun.elapsed(), self.seen.statuses))
    }

    /// Whether the repeated tool has refused a replica because of keys that the client has deleted at its
    /// restarted master. No server tells that from a loss, so the operator must decide.
    fn needs_consent(&self) -> io::Result<bool> {
        let is_repeated = self.seen.struck.and(self.case.fault()) == Some(Fault::Killed);
        let is_healing = self.case.subject == Subject::FixAddresses && self.setting.tests_tool();
        if !is_repeated || !is_healing || self.seen.statuses != [Some(1)] {
            return Ok(false);
        }
        let output = self.output()?;
        let Some((_, error)) = output.rsplit_once("\nslotproof: ") else { return Ok(false) };
        let is_named = |it: &Role| error.contains(&format!("its master {} has", self.nodes.address(*it)));
        let named = Vec::from_iter(self.nodes.roles().filter(is_named));
        named.iter().try_fold(!named.is_empty() && error.contains(CONSENT), |all, master| {
            Ok(all && self.nodes.text(*master, "INFO commandstats")?.contains("cmdstat_del:"))
        })
    }

    fn output(&self) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&std::fs::read(self.nodes.cluster.dir().join(LOG))?).into())
    }

    fn start_program(&mut self, rival: bool, option: Option<&str>) -> io::Result<()> {
        let mut words = self.setting.words(self.case.subject, self.case.start).unwrap_or_default();
        words.extend(option.map(String::from));
        let values = placeholders(self.nodes, self.setting, self.case.start, rival);
        self.seen.last_start = self.nodes.tap.count();
        self.programs.push(Running::start(self.nodes, &words, &values, LOG)?);
        Ok(())
    }

    /// Lets a held request pass, after the fault if this is its point.
    fn pass(&mut self, Held { request, position, release }: Held) -> io::Result<()> {
        let fault = self.case.strike.as_ref().filter(|(_, point)| *point == request.point).map(|it| it.0);
        if let Some(fault) = fault {
            self.note(&format!("{fault} at {request}"))?;
            self.strike(fault, Some(position))?;
        }
        if request.can_destroy() {
            self.seen.last_copies.push((position, self.keys.only_at(self.nodes, request.node)?));
        }
        let reply = match fault {
            Some(Fault::Second) => {
                self.pending = Some(Pending::Release(release, Instant::now() + HEAD_START));
                return Ok(());
            }
            Some(Fault::ReplyLost) => Reply::Lost,
            _ if self.case.start == Start::IdleTimeout => Reply::Late(SLOW_REPLY),
            _ => Reply::Passes,
        };
        // The connection may have ended.
        let _ = release.send(reply);
        Ok(())
    }

    fn strike(&mut self, fault: Fault, position: Option<usize>) -> io::Result<()> {
        self.require_calm()?;
        self.has_struck.store(true, Ordering::SeqCst);
        match fault {
            Fault::Dies(role) | Fault::Restarts(role) => self.nodes.kill(role)?,
            Fault::Stalls(role) => {
                self.nodes.node(role).pause()?;
                self.nodes.silent.insert(role);
                let failover = 2 * self.setting.node_timeout() + Duration::from_secs(1);
                self.pending = Some(Pending::Resume(role, Instant::now() + failover));
            }
            Fault::Full(role) => fill_memory(self.nodes, role)?,
            Fault::ReplyLost => {}
            Fault::Killed => {
                self.programs.clear();
                self.pending = Some(Pending::Repeat);
            }
            Fault::Second => self.start_program(self.case.subject.moves_slot(), None)?,
        }
        self.seen.struck = Some(Struck { position, sent: self.nodes.tap.count() });
        if let Fault::Restarts(role) = fault { self.nodes.revive(role) } else { Ok(()) }
    }

    fn continue_fault(&mut self) -> io::Result<()> {
        let now = Instant::now();
        match self.pending.take() {
            Some(Pending::Resume(role, due)) if now >= due => {
                self.nodes.node(role).resume()?;
                self.nodes.silent.remove(&role);
            }
            Some(Pending::Repeat) if !self.nodes.tap.has_links() => self.start_program(false, None)?,
            Some(Pending::Release(release, due))
                if now >= due || self.seen.statuses.iter().any(Option::is_some) =>
            {
                drop(release)
            }
            pending => self.pending = pending,
        }
        Ok(())
    }

    /// Strikes after the end of the program, if that is the point, and waits for the end of a stall.
    fn finish_fault(&mut self) -> io::Result<()> {
        if let Some((fault, Point::End)) = self.case.strike {
            self.strike(fault, None)?;
        }
        while let Some(Pending::Resume(_, due)) = self.pending {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            self.continue_fault()?;
        }
        self.pending = None;
        Ok(())
    }

    /// An overloaded machine lets nodes fail by itself. The program must not be blamed for that.
    fn require_calm(&self) -> io::Result<()> {
        // Nodes that find each other again exchange their old suspicions.
        match self.case.subject != Subject::FixAddresses && self.nodes.count_failures()? > self.failures {
            true => Err(io::Error::other("a node was declared failed without a fault")),
            false => Ok(()),
        }
    }

    fn inspect(&mut self, has_program: bool) -> io::Result<()> {
        let subject = self.case.subject;
        let has_failed_node = self.seen.struck.and(self.case.fault()).and_then(Fault::failed_node).is_some();
        if !has_failed_node {
            self.require_calm()?;
        }
        if self.case.start == Start::ReplyLimit {
            limit_replies(self.nodes, "normal 0 0 0")?;
        }
        let has_keys =
            subject != Subject::Create && (subject != Subject::Restore || self.seen.has_succeeded());
        if has_keys {
            self.seen.losses = self.read_at_rest()?;
            self.seen.shuts_client_out = !has_failed_node && self.case.start.shuts_client_out(self.nodes)?;
        }
        if has_program && !has_failed_node {
            let is_due = self.seen.has_succeeded() || self.case.fault() == Some(Fault::Killed);
            let limit = if is_due { 3 * self.setting.node_timeout() } else { Duration::ZERO };
            self.seen.is_done =
                within(limit, || subject.is_done(self.nodes)) || subject.is_done(self.nodes)?;
        }
        if subject == Subject::Backup && self.seen.has_succeeded() {
            let folder = self.nodes.cluster.dir().join(backups::FOLDER);
            self.seen.unsaved = backups::unsaved(&folder, &self.setting.server, &self.keys)?;
        }
        if self.seen.losses.harms.is_empty() {
            return Ok(());
        }
        self.note(&format!("{:?}{}", self.seen.losses, self.nodes.cluster.views()))?;
        let source = self.nodes.answering().find(|it| *it == Role::Source);
        let info = source.and_then(|it| self.nodes.node(it).ask("INFO replication").ok()?.text());
        self.seen.has_unlinked_former_master =
            info.is_some_and(|text| text.lines().any(|line| line == "master_link_down_since_seconds:-1"));
        let moves_keys = subject.moves_slot() || subject.repairs();
        if has_program
            && has_failed_node
            && moves_keys
            && self.setting.tests_tool()
            && !self.seen.has_succeeded()
        {
            // The tool's journal is a copy too, and its manual asks for this repair.
            let entry = name(self.nodes.answering().next().unwrap_or(Role::Third));
            let line = format!("{{tool}} cluster fix {{{entry}}} --yes");
            let limit = Duration::from_secs(self.setting.options.time_limit);
            Running::of_line(self.nodes, self.setting, self.case.start, &line, LOG)?.wait(limit)?;
            self.seen.losses = self.read_at_rest()?;
            self.note(&format!("After the repair: {:?}", self.seen.losses))?;
        }
        Ok(())
    }

    /// Reads the keys. A cluster that does not come to rest is read as it is.
    fn read_at_rest(&self) -> io::Result<Losses> {
        let timeout = self.setting.node_timeout();
        let is_at_rest = within(10 * timeout, || self.nodes.is_at_rest());
        let losses = self.keys.read(self.nodes)?;
        if !is_at_rest || losses.harms.iter().all(|(_, harm)| *harm == Harm::Unconfirmed) {
            return Ok(losses);
        }
        // A node may be loading, or may not have heard of a failover yet.
        std::thread::sleep(timeout);
        within(10 * timeout, || self.nodes.is_at_rest());
        self.keys.read(self.nodes)
    }

    fn note(&self, text: &str) -> io::Result<()> {
        open_log(self.nodes, LOG)?.write_all(format!("# {text}\n").as_bytes())
    }
}

fn collect_files(nodes: &Nodes, seen: Option<&Seen>) -> Files {
    let names = nodes.roles().map(|it| format!("# {}: {} {}\n", name(it), nodes.address(it), nodes.id(it)));
    let requests = seen.iter().flat_map(|it| &it.requests).map(|it| format!("{}  {it}\n", it.point));
    let mut files =
        vec![("requests.log".to_string(), names.chain(requests).collect::<String>().into_bytes())];
    for log in [LOG, "backup.log"] {
        files.extend(std::fs::read(nodes.cluster.dir().join(log)).map(|text| (log.into(), text)));
    }
    for role in nodes.roles() {
        let lives =
            (1..).map_while(|life| std::fs::read(nodes.node(role).dir.join(format!("log-{life}"))).ok());
        files.push((format!("{}.log", name(role)), lives.collect::<Vec<_>>().concat()));
    }
    files
}
