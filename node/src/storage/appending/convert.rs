//! Converts the files that a start has loaded into the kind that `appendonly` asks for.
//!
//! The loaded files stay until the new ones are whole, so a crash in between loses nothing.

use std::rc::Rc;
use std::time::Duration;

use super::name::forget_name;
use crate::config::key;
use crate::engine::{Control, Shared};
use crate::persistence::aof::reason;
use crate::persistence::appending::State;
use crate::storage::saving::run_save;

/// How often the end of the rewrite is looked for.
const LOOK: Duration = Duration::from_millis(5);

/// Converts the files if that is needed, and returns whether it was. Clients get the error LOADING meanwhile.
/// An error ends the start.
pub(crate) async fn convert_files(shared: &Shared) -> Result<bool, String> {
    let wants_aof = shared.borrow().control.config.yes(key::APPENDONLY);
    if wants_aof == shared.borrow().control.aof.is_on() {
        return Ok(false);
    }
    shared.borrow_mut().control.begin_loading(0);
    match wants_aof {
        true => write_aof(shared).await?,
        false => write_snapshot(shared).await,
    }
    shared.borrow_mut().control.end_loading();
    Ok(true)
}

async fn write_aof(shared: &Shared) -> Result<(), String> {
    {
        let mut engine = shared.borrow_mut();
        engine.control.log.notice("I have loaded the snapshot, and write an append-only file with its data");
        engine.control.disown_old_aof()?;
        engine.server().begin_aof(false);
    }
    while shared.borrow().control.aof.is_rewriting() {
        tokio::time::sleep(LOOK).await;
    }
    let control = &mut shared.borrow_mut().control;
    if control.aof.state != State::On {
        let why = "its first rewrite has failed";
        (control.aof.state, control.aof.scheduled) = (State::Beginning, true);
        control.aof.fsync_failure = Some(why.to_owned());
        control
            .log
            .warning("The snapshot can't be converted. Writes are refused until the AOF has been rewritten.");
    }
    Ok(())
}

/// If the save fails, the append-only file stays the newest one.
async fn write_snapshot(shared: &Shared) {
    let number = {
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        server.control.log.notice(
            "I have loaded the append-only file, because it is my newest one. As appendonly is no, I save a snapshot",
        );
        server.stop_aof(false);
        server.finish_writing();
        server.begin_save(Vec::new(), true)
    };
    if let Some(number) = number {
        run_save(Rc::clone(shared), number).await;
    }
}

impl Control {
    /// Prepares for a first rewrite beside append-only files that were not loaded.
    fn disown_old_aof(&mut self) -> Result<(), String> {
        // The start has locked the directory, but has not read its manifest.
        self.aof.directory = None;
        forget_name(&self.find_old_files()?)
            .map_err(|e| format!("Can't remove the name of the old AOF: {}", reason(&e)))
    }
}
