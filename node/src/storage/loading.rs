//! Loads the data set from a disk while clients are connected. Until the end they get the error
//! LOADING.
//!
//! Code that loads data calls [`Control::begin_loading`] before it, and [`Control::end_loading`]
//! after it.

use std::path::Path;
use std::time::{Duration, Instant};

use slotproof_model::Progress;
use slotproof_model::shard::newest::Kind;

use super::appending::load_aof;
use super::{LoadRules, LoadStep, RdbLoad};
use crate::config::key;
use crate::engine::{Control, Server, Shared};
use crate::observe::unix_micros;
use crate::persistence::{FileReader, Loading};

impl Control {
    /// Notes that loading begins. Until it ends, only commands that may run while data is loaded
    /// are accepted. `total_bytes` is the size of all files.
    pub(crate) fn begin_loading(&mut self, total_bytes: u64) {
        let started_unix = unix_micros() / 1_000_000;
        self.loading = Some(Loading { started_unix, total_bytes, ..Loading::default() });
    }

    /// Notes that the data is loaded. All commands run again.
    pub(crate) fn end_loading(&mut self) {
        self.loading = None;
    }
}

/// Loads an RDB file from a reader that has just been opened. Other tasks run in between. The bytes
/// after the file stay in the reader and in [`RdbLoad::rest`]. The error says why the file cannot
/// be loaded; some of its keys may be in the databases then.
pub(crate) async fn load_rdb(
    shared: &Shared,
    file: &mut FileReader,
    rules: LoadRules,
) -> Result<RdbLoad, String> {
    let mut load = RdbLoad::new(&shared.borrow_mut().server(), rules);
    loop {
        let step = {
            let mut engine = shared.borrow_mut();
            let mut server = engine.server();
            server.tick();
            load.go_on(&mut server).map_err(|bad| bad.to_string())?
        };
        match step {
            LoadStep::More => tokio::task::yield_now().await,
            LoadStep::Delayed(time) => tokio::time::sleep(time).await,
            LoadStep::Done => break,
            LoadStep::NeedsInput => match file.next().await {
                Ok(Some(piece)) => load.feed(&piece),
                Ok(None) => return Err(format!("Unexpected end of the file at offset {}", load.offset())),
                Err(e) => return Err(format!("The file cannot be read: {e}")),
            },
        }
    }
    if !rules.only_checks {
        let mut engine = shared.borrow_mut();
        engine.control.log.notice(&load.summary());
        load.imports.iter().for_each(|notice| engine.server().note_loaded_notice(notice.clone()));
        // DEBUG RELOAD keeps the records, on which peers rely.
        if engine.control.cluster.as_ref().is_none_or(|cluster| !cluster.has_joined()) {
            engine.control.load_records(load.records.as_ref());
        }
    }
    Ok(load)
}

/// Loads the newest saved data before clients get any. An error ends the start.
pub(crate) async fn load_at_start(shared: &Shared) -> Result<(), String> {
    let (kind, position) = shared.borrow_mut().control.newest_files()?;
    if kind == Kind::Log {
        load_aof(shared).await?;
        let mut engine = shared.borrow_mut();
        let aof = &mut engine.control.aof;
        if let Some(position) = position.or(aof.stream_end.take()).filter(|_| !aof.was_cut) {
            engine.server().resume_stream(&position);
        }
        return Ok(());
    }
    shared.borrow_mut().control.survey_files(None)?;
    let begun = Instant::now();
    let path = shared.borrow().control.config.text(key::DBFILENAME).into_owned();
    let opened = FileReader::open(Path::new(&path), &shared.borrow().control.garbage);
    let mut file = match opened {
        Ok(file) => file,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(format!("Fatal error loading the DB: {path}: {e}. Exiting.")),
    };
    shared.borrow_mut().control.begin_loading(file.len());
    let rules = LoadRules { resumes_stream: true, ..LoadRules::default() };
    load_rdb(shared, &mut file, rules)
        .await
        .map_err(|why| format!("Fatal error loading the DB: {path}: {why}. Exiting."))?;
    let mut engine = shared.borrow_mut();
    engine.control.end_loading();
    engine.server().counts_as_saved();
    let seconds = begun.elapsed().max(Duration::from_micros(1)).as_secs_f64();
    engine.control.log.notice(&format!("DB loaded from disk: {seconds:.3} seconds"));
    Ok(())
}

impl Server<'_> {
    /// Notes that the data comes from the files of this node, and no other data has replaced it yet.
    pub(crate) fn note_loaded(&mut self) {
        self.note_loaded_keys();
        let loaded = self.own_data(false).loaded.unwrap_or_default();
        let is_appended = self.control.aof.is_on();
        self.control.note_loaded_snapshot(if is_appended { Progress::default() } else { loaded });
        if is_appended {
            self.control.aof.note_loaded(loaded);
        }
    }
}
