//! Removes the temporary files that killed processes have left.
//!
//! The name of such a file has the id of its process. That id says nothing about a process in another
//! container, so each server also locks the name [`mark`] in its directory for as long as it runs.

use std::path::{Path, PathBuf};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use crate::config::key;
use crate::disk;
use crate::engine::Control;

/// Returns the name whose lock says that the temporary files of a process are in use.
pub(super) fn mark(pid: u32) -> PathBuf {
    format!("temp-{pid}").into()
}

fn number<T: std::str::FromStr>(digits: &str) -> Option<T> {
    digits.bytes().all(|b| b.is_ascii_digit()).then(|| digits.parse().ok())?
}

/// Returns the process that has written a temporary snapshot, dump or append-only file of this name.
fn writer_of(name: &str) -> Option<u32> {
    let (middle, extension) = name.strip_prefix("temp-")?.rsplit_once('.')?;
    let pid = match (extension, middle.split_once('.')) {
        ("rdb" | "part", Some((time, pid))) => number::<u64>(time).map(|_| pid)?,
        ("rdb" | "part", None) => middle.strip_prefix("sync-").unwrap_or(middle),
        ("aof", None) => middle.strip_prefix("rewriteaof-bg-").or(middle.strip_prefix("rewriteaof-"))?,
        _ => return None,
    };
    number(pid)
}

/// Whether a process has ended. An earlier process may have had the id of this one.
fn has_ended(pid: u32) -> bool {
    let other = i32::try_from(pid).ok().and_then(Pid::from_raw);
    pid == std::process::id() || other.is_some_and(|pid| test_kill_process(pid) == Err(Errno::SRCH))
}

impl Control {
    /// Removes the temporary files of processes that have ended. It is called at the start, before this
    /// server writes any.
    pub(crate) fn remove_leftovers(&self) {
        self.remove_from(Path::new("."), writer_of);
        let others =
            [key::CLUSTER_CONFIG_FILE, key::ACLFILE].map(|key| PathBuf::from(&*self.config.text(key)));
        for file in self.config.file.iter().chain(&others) {
            let (Some(directory), Some(name)) = (file.parent(), file.file_name()) else { continue };
            let start = format!("{}.tmp-", name.to_string_lossy());
            self.remove_from(&Path::new(".").join(directory), |name| number(name.strip_prefix(&start)?));
        }
    }

    /// Keeps other users from the data files that Redis or an earlier release has left open to all. Kept
    /// files and journals are among them, because their names begin with that of the original.
    pub(crate) fn make_old_files_private(&self) {
        let stems =
            [key::DBFILENAME, key::APPENDFILENAME, key::APPENDDIRNAME].map(|key| self.config.text(key));
        let is_own = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            stems
                .iter()
                .filter_map(|stem| name.strip_prefix(&**stem))
                .any(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        let own_in = |directory: &Path| {
            std::fs::read_dir(directory)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
                .filter(is_own)
        };
        for path in own_in(Path::new(".")) {
            own_in(&path).for_each(|file| disk::make_private(&file));
            disk::make_private(&path);
        }
    }

    fn remove_from(&self, directory: &Path, writer_of: impl Fn(&str) -> Option<u32>) {
        let configured = [key::DBFILENAME, key::APPENDFILENAME].map(|key| self.config.text(key));
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(name) = entry.file_name().into_string() else { continue };
            let is_left = writer_of(&name).is_some_and(|pid| {
                has_ended(pid) && [mark(pid), entry.path()].iter().all(|it| !self.saves.locks.is_in_use(it))
            });
            if is_left
                && !configured.iter().any(|it| *it == name)
                && entry.file_type().is_ok_and(|kind| kind.is_file())
            {
                match disk::remove_file(entry.path()) {
                    Ok(()) => self.log.notice(&format!("Removed {name}, which a killed process has left")),
                    Err(e) => self.log.warning(&format!("Can't remove the temporary file {name}: {e}")),
                }
            }
        }
    }
}
