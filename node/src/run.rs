//! Starts the server from its command line, runs it and ends it.

use std::cell::RefCell;
use std::convert::Infallible;
use std::io::{self, Write};
use std::pin::pin;
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{LocalSet, spawn_local};

use crate::clients::{attend, listen, listen_unix, start_rounds};
use crate::cluster::Inquiry;
use crate::commands;
use crate::config::{Config, Invocation, StartError, key, parse_invocation};
use crate::cron::cron;
use crate::engine::{Commands, Engine, REDIS_VERSION, Shared, reclaim, sweep};
use crate::io_threads::IoThreads;
use crate::net::tls::Tls;
use crate::observe::{Level, Log};
use crate::process::{self, Supervisor, write_pidfile};
use crate::shutdown::finish_shutdown;
use crate::storage::{convert_files, load_at_start, load_journals, write_gathered};

/// The function that makes a server a cluster node. Before clients are served, it puts its hook
/// into [`crate::engine::Control::cluster`], publishes a route table and starts its tasks.
pub(crate) type StartCluster = Box<dyn FnOnce(&Shared) -> Result<Inquiry, StartError>>;

/// Runs a server until it ends. `args` are the command-line arguments without the program's name.
/// `start_cluster` is called if `cluster-enabled` is on.
pub(crate) fn run_with(args: &[String], start_cluster: StartCluster) -> ExitCode {
    process::hide_passwords();
    let mut stdin = Tee { text: Vec::new() };
    let mut commands = commands::table();
    let result = match parse_invocation(args, &mut stdin, &mut |old, new| commands.rename(old, new)) {
        Ok(Invocation::Version) => {
            let version = env!("CARGO_PKG_VERSION");
            say(&format!("Redis server v={REDIS_VERSION} (Slotproof {version}) bits={}", usize::BITS))
        }
        Ok(Invocation::Help) => say(USAGE),
        Ok(Invocation::Serve(config, warnings)) => {
            start(*config, commands, &warnings, &stdin.text, start_cluster)
        }
        Err(e) => Err(e),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            let _ = writeln!(io::stderr(), "{e}");
            ExitCode::FAILURE
        }
    }
}

const USAGE: &str = "\
Usage: slotproof-node [FILE | -] [--DIRECTIVE VALUE ...]
       slotproof-node -v | --version
       slotproof-node -h | --help

FILE is a redis.conf; - reads one from standard input. Every directive can also be
given as an option, which wins over the file:

       slotproof-node --port 7000 --cluster-enabled yes --dir 7000";

fn say(text: &str) -> Result<(), StartError> {
    writeln!(io::stdout(), "{text}").map_err(|e| StartError(format!("can't write to standard output: {e}")))
}

/// Reads standard input and keeps a copy of it for the process in the background.
struct Tee {
    text: Vec<u8>,
}

impl io::Read for Tee {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = io::stdin().read(buf)?;
        self.text.extend_from_slice(&buf[..n]);
        Ok(n)
    }
}

fn start(
    config: Config,
    commands: Commands,
    warnings: &[String],
    stdin: &[u8],
    start_cluster: StartCluster,
) -> Result<(), StartError> {
    config.view_setting().map_err(|why| StartError(why.into()))?;
    if process::starts_daemon(&config) {
        return process::start_daemon(stdin).map_err(|e| StartError(format!("daemonize: {e}")));
    }
    let dir = config.text(key::DIR);
    if !dir.is_empty() {
        std::env::set_current_dir(&*dir).map_err(|e| StartError(format!("Can't chdir to '{dir}': {e}")))?;
    }
    let logfile = config.text(key::LOGFILE);
    let log = Log::open(&logfile, Level::Notice)
        .map_err(|e| StartError(format!("Can't open the log file '{logfile}': {e}")))?;
    log.set_named_level(&config.text(key::LOGLEVEL));
    let log = Rc::new(log);
    crate::memory::join_at_once();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| StartError(format!("can't start: {e}")))?;
    let logged = Rc::clone(&log);
    let result = LocalSet::new()
        .block_on(&runtime, async move { run_server(config, commands, log, warnings, start_cluster).await });
    if let Err(e) = &result {
        logged.warning(&e.to_string());
    }
    // The tasks have ended, and the connections of clients with them.
    result.map(IoThreads::finish)
}

async fn run_server(
    mut config: Config,
    commands: Commands,
    log: Rc<Log>,
    warnings: &[String],
    start_cluster: StartCluster,
) -> Result<IoThreads, StartError> {
    let no_signal = |e: io::Error| StartError(format!("can't handle signals: {e}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(no_signal)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(no_signal)?;
    // A closed terminal (SIGHUP) must not end the server. The standard library ignores SIGPIPE
    // already, which a closed connection raises.
    let _hangup = signal(SignalKind::hangup()).map_err(no_signal)?;
    // A file that grows beyond `ulimit -f` must not end it either. Writing the file fails then, as
    // on a full disk.
    let too_large = SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw());
    let _too_large = signal(too_large).map_err(no_signal)?;

    log.notice("Slotproof is starting");
    for warning in warnings {
        log.warning(&format!("WARNING: {warning}"));
    }
    config.put_working_directory();
    let tls =
        Tls::load(&config, &log).map_err(|why| StartError(format!("Failed to configure TLS: {why}")))?;
    let listeners = listen(&config, &log, &[])?;
    let (unix, _socket_file) = listen_unix(&config)?.unzip();
    let socket_path = unix.is_some().then(|| config.text(key::UNIXSOCKET).into_owned());
    let supervisor = Supervisor::find(&config);
    let port = Some(config.int(key::PORT)).filter(|port| *port != 0).unwrap_or(config.int(key::TLS_PORT));
    let mode = if config.yes(key::CLUSTER_ENABLED) { "cluster" } else { "standalone" };
    log.notice(&format!("Running mode={mode}, port={port}."));
    log.notice(&format!("Slotproof {} PID: {}", env!("CARGO_PKG_VERSION"), std::process::id()));

    let cluster = config.yes(key::CLUSTER_ENABLED);
    let mut engine = Engine::new(config, Rc::clone(&log), commands);
    engine.control.access.failure.take().map_or(Ok(()), |why| Err(StartError(why)))?;
    engine.control.tls = tls;
    engine.control.fit_clients()?;
    let shared: Shared = Rc::new(RefCell::new(engine));
    log.notice("Server initialized");
    let mut inquiry = cluster.then(|| start_cluster(&shared)).transpose()?;
    if listeners.is_empty() && unix.is_none() {
        return Err(StartError("Configured to not listen anywhere, exiting.".into()));
    }
    shared.borrow_mut().control.lock_files_at_start().map_err(StartError)?;
    shared.borrow().control.remove_leftovers();
    shared.borrow().control.make_old_files_private();
    let pidfile = write_pidfile(&shared.borrow().control.config, &log);
    if let Some(inquiry) = &mut inquiry {
        inquiry.ask(&shared).await;
    }
    start_rounds(&shared);
    {
        let control = &mut shared.borrow_mut().control;
        let further = usize::try_from(control.config.int(key::IO_THREADS) - 1).unwrap_or(0);
        control.io_threads = IoThreads::start(further, &control.garbage)
            .map_err(|e| StartError(format!("can't start {further} threads for clients: {e}")))?;
        control.this = Rc::downgrade(&shared);
        control.scripts.attend = attend;
        control.baseline = control.used_memory();
        if control.baseline == 0 {
            log.warning("WARNING: this program does not count its memory, so maxmemory has no effect");
        }
        listeners.into_iter().chain(unix).for_each(|bound| control.listen_on(bound));
    }
    shared.borrow_mut().server().follow_configured();
    spawn_local(cron(Rc::clone(&shared)));
    spawn_local(sweep(Rc::clone(&shared)));
    spawn_local(reclaim(Rc::clone(&shared)));
    spawn_local(write_gathered(Rc::clone(&shared)));
    let loads = async {
        let mut ready = Some(|| {
            log.notice("Ready to accept connections");
            if let Some(path) = socket_path {
                log.notice(&format!("The server is now ready to accept connections at {path}"));
            }
            if let Some(supervisor) = supervisor {
                supervisor.report_ready(&log);
            }
        });
        let mut say_ready = || ready.take().map_or((), |say| say());
        load_at_start(&shared).await?;
        load_journals(&shared).await?;
        shared.borrow_mut().server().note_loaded_copy();
        if let Some(inquiry) = inquiry {
            inquiry.wait(&shared, &mut say_ready).await?;
        }
        convert_files(&shared).await?;
        shared.borrow_mut().server().with_cluster(|cluster, server| cluster.loaded(server)).transpose()?;
        shared.borrow_mut().server().renew_promise();
        say_ready();
        // This future never ends. The loop below decides when the server ends.
        std::future::pending::<Result<Infallible, String>>().await
    };

    let mut loads = pin!(loads);
    let stop = Rc::clone(&shared.borrow().control.stop);
    let signalled = |name, rules| shared.borrow_mut().control.shut_down_by_signal(name, rules);
    #[allow(clippy::disallowed_methods, reason = "no start reads the pid file")]
    let remove_pidfile = || pidfile.iter().for_each(|path| drop(std::fs::remove_file(path)));
    loop {
        tokio::select! {
            Err(why) = &mut loads => {
                remove_pidfile();
                return Err(StartError(why));
            }
            () = stop.notified() => {}
            _ = terminate.recv() => signalled("SIGTERM", key::SHUTDOWN_ON_SIGTERM),
            _ = interrupt.recv() => signalled("SIGINT", key::SHUTDOWN_ON_SIGINT),
        }
        tokio::select! {
            ends = finish_shutdown(&shared) => if ends { break },
            // A second Ctrl+C ends the server without waiting for the disk.
            _ = interrupt.recv() => {
                if shared.borrow().control.shutdown.is_none() {
                    // SHUTDOWN ABORT came first, so this signal counts as the first one.
                    signalled("SIGINT", key::SHUTDOWN_ON_SIGINT);
                    continue;
                }
                shared.borrow_mut().server().abandon_save();
                remove_pidfile();
                return Err(StartError("You insist... exiting now.".to_owned()));
            }
        }
    }
    let_peers_hear(&shared).await;
    let mut engine = shared.borrow_mut();
    // A client that sees its connection end must not get a new one.
    engine.control.listening.iter().for_each(|listening| listening.listener.stop());
    engine.server().with_cluster(|cluster, server| cluster.shutdown(server));
    if pidfile.is_some() {
        log.notice("Removing the pid file.");
        remove_pidfile();
    }
    log.warning("Slotproof is now ready to exit, bye bye...");
    Ok(std::mem::take(&mut engine.control.io_threads))
}

/// Gives a cluster node a moment to tell its peers of the files that it has just saved.
async fn let_peers_hear(shared: &Shared) {
    const LOOKS: usize = 100;
    const BETWEEN: Duration = Duration::from_millis(1);
    for _ in 0..LOOKS {
        if shared.borrow_mut().server().with_cluster(|cluster, server| cluster.may_end(server)) != Some(false)
        {
            return;
        }
        tokio::time::sleep(BETWEEN).await;
    }
}
