//! How far the data files of a node go. A node reports this in its heartbeats, so that its peers can
//! tell it when it starts from an old backup.

use core::fmt;
use core::str::FromStr;

/// How far data goes in the life of a shard. Data with later writes has the greater value. The default
/// is the value of no data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Progress {
    /// The number of a history of writes. A later history has a greater number.
    pub history: u64,
    /// The position in that history.
    pub offset: u64,
}

/// What a node has reported about the files from which it would start. The default promises nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FileReport {
    /// The operating system has these writes. They survive the end of the process.
    pub written: Progress,
    /// These writes are on the disk. They survive a power failure too.
    pub durable: Progress,
    /// A number that changes with each start of the machine, or 0 if the node does not know one.
    pub boot: u32,
}

impl FileReport {
    /// Returns how far the files go at least, whatever crash has happened since the report. `boot` is
    /// the number that the machine has now.
    pub fn promised(&self, boot: u32) -> Progress {
        if boot != 0 && boot == self.boot { self.written } else { self.durable }
    }
}

/// Writes `history:offset`.
impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.history, self.offset)
    }
}

/// Writes `written=history:offset durable=history:offset boot=number`.
impl fmt::Display for FileReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "written={} durable={} boot={}", self.written, self.durable, self.boot)
    }
}

impl FromStr for FileReport {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let field = |name: &str| text.split_whitespace().find_map(|word| word.strip_prefix(name));
        let progress = |name: &str| {
            let (history, offset) = field(name)?.split_once(':')?;
            Some(Progress { history: history.parse().ok()?, offset: offset.parse().ok()? })
        };
        let read = || {
            let boot = field("boot=")?.parse().ok()?;
            Some(Self { written: progress("written=")?, durable: progress("durable=")?, boot })
        };
        read().ok_or("this is no report about files")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durable_writes_are_promised_after_a_start_of_the_machine() {
        let [written, durable] = [9, 5].map(|offset| Progress { history: 1, offset });
        let report = FileReport { written, durable, boot: 7 };
        assert_eq!([7, 8, 0].map(|boot| report.promised(boot)), [written, durable, durable]);
        assert_eq!(FileReport { boot: 0, ..report }.promised(0), durable);
        assert_eq!(report.to_string().parse(), Ok(report));
        for wrong in ["", "-ERR unknown subcommand", "written=1:9 durable=1 boot=7"] {
            assert!(wrong.parse::<FileReport>().is_err(), "{wrong}");
        }
    }
}
