//! Loads data files as a starting node does, and writes the result as one RDB file. It opens no
//! socket, and changes none of the files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use slotproof_model::migration::JobName;
use tokio::task::LocalSet;

use crate::cluster::SavedCore;
use crate::commands;
use crate::config::{Config, key};
use crate::data::Overdue;
use crate::engine::{Engine, Offline, Server, Shared};
use crate::observe::{Level, Log};
use crate::persistence::{DumpStep, FileReader};
use crate::storage::{LoadRules, load_aof_parts, load_found_journals, load_rdb};

/// Each database slows every repeated write down a little.
const DATABASES: &[u8] = b"64";
/// The stack of a node's main thread, which scripts need.
const STACK_BYTES: usize = 8 << 20;
const PROGRESS_PERIOD: Duration = Duration::from_millis(200);

/// The data files of one server.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Files {
    /// What it loads with `appendonly yes`.
    AppendOnly {
        /// The files of the manifest in their order, or the single file of Redis 6 and earlier.
        parts: Vec<PathBuf>,
        /// Whether the first part is a base.
        has_base: bool,
    },
    /// What it loads with `appendonly no`.
    Snapshot {
        /// The RDB file, if the server has saved one.
        dump: Option<PathBuf>,
        /// The journals of its imports.
        journals: BTreeMap<JobName, PathBuf>,
    },
}

/// Writes the data with which a server starts from these files, and returns what that leaves out of them.
///
/// `nodes_conf` is the content of that file, or empty. `max_memory` is in bytes, and needs the allocator
/// [`Counting`](crate::memory::Counting). `progress` gets the number of loaded bytes from time to time.
///
/// # Errors
/// If a node would not start from the files, a journal is missing or has no record in `nodes_conf`, the data exceeds
/// `max_memory`, or the output fails.
pub fn write_dump(
    files: &Files,
    nodes_conf: &[u8],
    max_memory: usize,
    output: &mut (dyn Write + Send),
    progress: &mut dyn FnMut(u64),
) -> Result<Vec<String>, String> {
    let (reporter, reports) = mpsc::channel();
    let work = move || {
        let shared = new_engine(max_memory)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        LocalSet::new().block_on(&runtime.map_err(|e| e.to_string())?, async {
            tokio::select! {
                loaded = load(&shared, files, nodes_conf) => loaded,
                () = report_progress(&shared, &reporter) => Err("the caller has stopped".to_owned()),
            }
        })?;
        let mut engine = shared.borrow_mut();
        dump_into(&mut engine.server(), output)?;
        Ok(engine.control.offline.take().map(|it| it.omissions).unwrap_or_default())
    };
    // Memory is counted for each thread, and the caller's thread may have a runtime of its own.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        reports.into_iter().for_each(progress);
        thread.map_err(|e| e.to_string())?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn new_engine(max_memory: usize) -> Result<Shared, String> {
    let (mut config, mut commands) = (Config::default(), commands::table());
    config.put(key::DATABASES, DATABASES);
    // With save points FLUSHALL would write a file, and with MIGRATE a script would open a connection.
    config.put(key::SAVE, b"");
    commands.rename(b"migrate", b"")?;
    let log = Log::open("/dev/null", Level::Warning).map_err(|e| e.to_string())?;
    let mut engine = Engine::new(config, Rc::new(log), commands);
    engine.control.offline = Some(Offline { max_memory, omissions: Vec::new() });
    engine.control.begin_loading(0);
    // A later write may give an overdue key more time.
    engine.data.dbs.iter_mut().for_each(|db| _ = db.set_overdue(Overdue::Kept));
    Ok(Rc::new(RefCell::new(engine)))
}

async fn report_progress(shared: &Shared, reporter: &mpsc::Sender<u64>) {
    while reporter.send(shared.borrow().control.loading.map_or(0, |it| it.loaded_bytes)).is_ok() {
        tokio::time::sleep(PROGRESS_PERIOD).await;
    }
}

async fn load(shared: &Shared, files: &Files, nodes_conf: &[u8]) -> Result<(), String> {
    let core = SavedCore::read(&mut shared.borrow_mut().control, nodes_conf)
        .map_err(|why| format!("nodes.conf can't be read: {why}"))?;
    match files {
        Files::AppendOnly { parts, has_base } => load_aof_parts(shared, parts, *has_base).await?,
        Files::Snapshot { dump, journals } => load_snapshot(shared, dump.as_deref(), journals).await?,
    }
    let mut engine = shared.borrow_mut();
    if let Some(keys @ 1..) = core.map(|core| core.start(&mut engine.server()))
        && let Some(offline) = &mut engine.control.offline
    {
        offline.omissions.push(format!("the keys of slots that nodes.conf gives to another master: {keys}"));
    }
    Ok(())
}

async fn load_snapshot(
    shared: &Shared,
    dump: Option<&Path>,
    journals: &BTreeMap<JobName, PathBuf>,
) -> Result<(), String> {
    if let Some((_, path)) =
        journals.iter().find(|(job, _)| shared.borrow().control.saves.journals.known.is_orphan(job))
    {
        return Err(format!(
            "{}: it has keys of a hand-over that the dump may lack, and no nodes.conf beside it has the record of \
             that hand-over. Add that file, or send SAVE to the node and copy the dump again. To go on without \
             these keys, move this journal away",
            path.display()
        ));
    }
    if let Some(path) = dump {
        let mut file = FileReader::open(path, &shared.borrow().control.garbage).map_err(|e| e.to_string())?;
        let rules = LoadRules { resumes_stream: true, keeps_overdue: true, ..LoadRules::default() };
        load_rdb(shared, &mut file, rules).await?;
    }
    shared.borrow_mut().control.saves.journals.files.clone_from(journals);
    load_found_journals(shared).await?;
    let control = &shared.borrow().control;
    control.saves.journals.missing(&control.moves.imports).map_or(Ok(()), |job| {
        Err(format!(
            "the journal of hand-over {job} is missing. By nodes.conf its slots have moved to this node, and the \
             dump lacks their keys. Add the file whose name ends with .import-{job}, or send SAVE to the node and \
             copy the dump again. If you leave this directory out, the files of its replica count, and --ranges \
             restores other shards. To go on without these keys, move nodes.conf away"
        ))
    })
}

fn dump_into(server: &mut Server<'_>, output: &mut dyn Write) -> Result<(), String> {
    let mut dump = server.start_dump(&[], Arc::default());
    let mut write =
        |piece: Vec<u8>| output.write_all(&piece).map_err(|e| format!("its dump can't be written: {e}"));
    loop {
        match dump.go_on(&mut server.data.dbs) {
            DumpStep::More(piece) => write(piece)?,
            DumpStep::Done(piece) => return write(piece),
            DumpStep::Lost => return Err("its dump is incomplete".to_owned()),
        }
    }
}
