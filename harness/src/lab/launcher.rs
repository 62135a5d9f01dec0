//! Starts a server as a child process, waits until it is ready, and ends it.
//!
//! The tests of the node include this file and `ports.rs` by their paths, because the node cannot
//! depend on the harness. So neither file uses another module of the harness.

use std::io;
use std::ops::{Deref, DerefMut};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

/// How long to wait for a condition before an error is returned.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A child process that is killed when this value is dropped.
#[derive(Debug)]
pub struct Process(pub Child);

/// Why a process did not become ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotReady {
    Ended,
    /// It still runs after [`PATIENCE`].
    Late,
}

impl Process {
    /// Starts a process. The command is dropped, so that only the process holds its ends of pipes.
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        command.spawn().map(Self)
    }

    /// Asks `is_ready` again and again until it returns true.
    pub(crate) fn wait_until(&mut self, mut is_ready: impl FnMut() -> bool) -> Result<(), NotReady> {
        let begun = Instant::now();
        while !is_ready() {
            if self.0.try_wait().is_ok_and(|status| status.is_some()) {
                return Err(NotReady::Ended);
            }
            if begun.elapsed() > PATIENCE {
                return Err(NotReady::Late);
            }
            std::thread::park_timeout(Duration::from_millis(5));
        }
        Ok(())
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// With these options a server writes no data files, unless later options ask for them.
pub(crate) const NO_FILES: &[&str] = &["--save", "", "--appendonly", "no"];
