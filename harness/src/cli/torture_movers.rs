//! `slotproof torture movers`: runs the rounds, and prints their table.

use std::io;
use std::path::Path;

use slotproof::lab::cluster::Cluster;
use slotproof::lab::torture::movers::{self, MOVER_LOG, Options, Outcome};

use super::exit::Exit;
use super::out;
use super::torture::keep;

/// A loss is a result. Only a round without a result makes the command fail.
pub(super) fn run(options: &Options, kept: Option<&Path>) -> Exit {
    match all(options, kept) {
        Ok(true) => return Exit::Success,
        Ok(false) => out::mistake("some rounds have no result, and the table leaves them out"),
        Err(e) => out::mistake(e),
    }
    Exit::Failure
}

fn all(options: &Options, kept: Option<&Path>) -> io::Result<bool> {
    if let Some(kept) = kept {
        std::fs::create_dir_all(kept).map_err(|e| io::Error::other(format!("{}: {e}", kept.display())))?;
    }
    let ended = |outcome: &Outcome, cluster: &Cluster| {
        out::aside(outcome);
        if let Some(kept) = kept.filter(|_| !outcome.is_clean()) {
            let (directory, log) = (kept.join(outcome.name()), cluster.dir().join(MOVER_LOG));
            keep(cluster, &directory)?;
            if log.exists() {
                std::fs::copy(log, directory.join(MOVER_LOG))?;
            }
        }
        Ok(())
    };
    let table = movers::run(&std::env::current_exe()?, options, ended)?;
    out::line(table.to_string().trim_end());
    Ok(table.is_complete())
}
