//! Handles Ctrl-C during a long search. The first one ends the search, which then reports its
//! results so far. The second one ends the process.

use std::io;
use std::process::exit;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use super::exit::Exit;
use super::out;

/// Returns a flag that becomes true at the first SIGINT. The second SIGINT ends the process.
///
/// # Errors
/// If signals can't be handled.
pub(crate) fn flag() -> io::Result<Arc<AtomicBool>> {
    let flag = Arc::new(AtomicBool::new(false));
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let mut interrupts = {
        let _within = runtime.enter();
        signal(SignalKind::interrupt())?
    };
    let asked = Arc::clone(&flag);
    thread::spawn(move || {
        runtime.block_on(async {
            interrupts.recv().await;
            asked.store(true, Ordering::Relaxed);
            out::aside("the search ends; a second Ctrl-C ends it at once");
            interrupts.recv().await;
            exit(Exit::Interrupted as i32);
        });
    });
    Ok(flag)
}
