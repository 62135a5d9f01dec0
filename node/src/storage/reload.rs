//! DEBUG RELOAD: saves the data set and loads it again, as a restart would.
//!
//! Other clients get the error LOADING meanwhile, because writes after the save would be lost.

use std::path::Path;

use super::LoadRules;
use super::loading::load_rdb;
use super::saving::run_save;
use crate::config::key;
use crate::engine::{Server, Shared};
use crate::persistence::FileReader;

/// The options of DEBUG RELOAD.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReloadRules {
    /// The data is saved first.
    pub(crate) saves: bool,
    /// All keys and functions are dropped before the file is loaded.
    pub(crate) flushes: bool,
    /// Keys of the file replace those that are there.
    pub(crate) merges: bool,
}

impl Server<'_> {
    /// Begins to reload the data set. The client of this id waits for the end. Returns false if
    /// there is no runtime for it.
    pub(crate) fn reload(&mut self, client: u64, rules: ReloadRules) -> bool {
        let Some(shared) = self.control.this.upgrade() else { return false };
        self.control.begin_loading(0);
        tokio::task::spawn_local(async move {
            let result = reload(&shared, rules).await;
            let mut engine = shared.borrow_mut();
            let mut server = engine.server();
            server.control.end_loading();
            if result.is_ok() {
                server.control.log.warning("DB reloaded by DEBUG RELOAD");
            }
            server.answer_waiting(client, result.as_ref().map_err(String::as_str).copied());
        });
        true
    }
}

async fn reload(shared: &Shared, rules: ReloadRules) -> Result<(), String> {
    if rules.saves {
        let number = shared.borrow_mut().server().begin_save(Vec::new(), false);
        let is_saved = match number {
            Some(number) => run_save(shared.clone(), number).await,
            None => false,
        };
        if !is_saved {
            return Err("-ERR".to_owned());
        }
    }
    let path = shared.borrow().control.config.text(key::DBFILENAME).into_owned();
    let open = || {
        let mut engine = shared.borrow_mut();
        let file = FileReader::open(Path::new(&path), &engine.control.garbage);
        engine.control.begin_loading(file.as_ref().map_or(0, FileReader::len));
        drop(engine);
        file.map_err(|e| failed(shared, &e.to_string()))
    };
    let mut load = LoadRules { replaces: rules.merges, ..LoadRules::default() };
    if !rules.saves {
        // This file can come from anywhere. So the whole file is checked before any key is dropped.
        load.only_checks = true;
        load_rdb(shared, &mut open()?, load).await.map_err(|why| failed(shared, &why))?;
        load.only_checks = false;
    }
    let mut file = open()?;
    if rules.flushes {
        let mut engine = shared.borrow_mut();
        engine.data.dbs.iter_mut().for_each(|db| db.clear(false));
        engine.server().finish_invalidations();
        engine.server().flush_libraries();
    }
    load_rdb(shared, &mut file, load).await.map_err(|why| failed(shared, &why))?;
    if rules.saves {
        shared.borrow_mut().server().counts_as_saved();
    }
    Ok(())
}

/// Writes to the log why the file was not loaded. Returns the reply.
fn failed(shared: &Shared, why: &str) -> String {
    shared.borrow().control.log.warning(&format!("DEBUG RELOAD: {why}"));
    "Error trying to load the RDB dump".to_owned()
}
