//! The log, in Redis's format: `PID:ROLE DAY MONTH YEAR TIME LEVEL text` (server.c `serverLogRaw`).
//! Times are UTC.

use std::cell::{Cell, RefCell};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::unix_micros;

/// The importance of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// For finding faults.
    Debug,
    /// Details.
    Verbose,
    /// What an operator wants to know.
    Notice,
    /// What an operator has to know.
    Warning,
}

impl Level {
    /// The level of this name, as `loglevel` has it.
    pub(crate) fn named(name: &str) -> Self {
        match name {
            "debug" => Self::Debug,
            "verbose" => Self::Verbose,
            "warning" => Self::Warning,
            _ => Self::Notice,
        }
    }
}

/// Writes lines to a file or to standard output.
#[derive(Debug)]
pub struct Log {
    /// The lowest level that is written. `None` if no line is.
    level: Cell<Option<Level>>,
    file: Option<RefCell<LogFile>>,
    /// `M` for a master, `S` for a replica.
    pub role: Cell<char>,
}

/// The file of the log. It stays open, so that a line needs no free descriptor.
#[derive(Debug)]
struct LogFile {
    /// Absolute, because CONFIG SET may change the working directory.
    path: PathBuf,
    file: File,
}

impl LogFile {
    fn open(path: &Path) -> io::Result<Self> {
        let file = crate::disk::open_private(path, OpenOptions::new().create(true).append(true))?;
        Ok(Self { path: std::path::absolute(path)?, file })
    }

    /// Appends a line to the file that has the path now. If the log was rotated and no new file can be
    /// opened, the line goes to the old one.
    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let identity = |about: io::Result<std::fs::Metadata>| about.ok().map(|it| (it.dev(), it.ino()));
        if identity(std::fs::metadata(&self.path)) != identity(self.file.metadata())
            && let Ok(new) = Self::open(&self.path)
        {
            *self = new;
        }
        self.file.write_all(line)
    }
}

impl Log {
    /// Opens the log. Lines are appended to the file, or written to standard output if the path is
    /// empty.
    pub fn open(path: &str, level: Level) -> io::Result<Self> {
        let file = match path {
            "" => None,
            path => Some(RefCell::new(LogFile::open(Path::new(path))?)),
        };
        Ok(Self { level: Cell::new(Some(level)), file, role: Cell::new('M') })
    }

    /// Sets the level by a value of `loglevel`, which may be `nothing`.
    pub(crate) fn set_named_level(&self, name: &str) {
        self.level.set((name != "nothing").then(|| Level::named(name)));
    }

    /// Writes a line that an operator wants to know.
    pub fn notice(&self, text: &str) {
        self.line(Level::Notice, text);
    }

    /// Writes a line that an operator has to know.
    pub(crate) fn warning(&self, text: &str) {
        self.line(Level::Warning, text);
    }

    /// Writes a line of any level. If the disk is full, the line is lost and the server continues.
    pub(crate) fn line(&self, level: Level, text: &str) {
        if self.level.get().is_none_or(|lowest| level < lowest) {
            return;
        }
        let mark = match level {
            Level::Debug => '.',
            Level::Verbose => '-',
            Level::Notice => '*',
            Level::Warning => '#',
        };
        let (pid, role) = (std::process::id(), self.role.get());
        let line = format!("{pid}:{role} {} {mark} {text}\n", timestamp(unix_micros() / 1000));
        let _ = match &self.file {
            Some(file) => file.borrow_mut().append(line.as_bytes()),
            None => {
                let mut out = io::stdout().lock();
                out.write_all(line.as_bytes()).and_then(|()| out.flush())
            }
        };
    }
}

/// Returns a time as text, such as `24 Nov 2026 03:10:59.755`.
pub(crate) fn timestamp(unix_ms: i64) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let (days, ms) = (unix_ms.div_euclid(86_400_000), unix_ms.rem_euclid(86_400_000));
    let (year, month, day) = civil(days);
    let seconds = ms / 1000;
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let month = MONTHS[month as usize - 1];
    format!("{day:02} {month} {year} {hour:02}:{minute:02}:{second:02}.{:03}", ms % 1000)
}

/// Returns the year, month and day for a number of days since 1970. It uses the Gregorian calendar,
/// and counts in eras of 400 years that begin in March.
fn civil(days: i64) -> (i64, i64, i64) {
    let z = days + 719_468;
    let (era, day_of_era) = (z.div_euclid(146_097), z.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * from_march + 2) / 5 + 1;
    let month = if from_march < 10 { from_march + 3 } else { from_march - 9 };
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

#[cfg(test)]
mod tests {
    use super::timestamp;

    #[test]
    fn timestamps_have_the_format_of_redis() {
        assert_eq!(timestamp(0), "01 Jan 1970 00:00:00.000");
        assert_eq!(timestamp(951_782_400_000), "29 Feb 2000 00:00:00.000");
        assert_eq!(timestamp(1_795_489_859_755), "24 Nov 2026 03:10:59.755");
    }
}
