//! Temporary files of a search. They have no name, so they vanish however the process ends.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;

/// A temporary file that grows at its end.
pub(super) struct Scratch {
    file: File,
    len: u64,
}

/// The reason why a temporary file could not be read.
struct Unreadable(io::Error);

impl Scratch {
    pub(super) fn new(folder: &Path) -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile_in(folder)?, len: 0 })
    }

    /// Appends bytes, and returns where they begin. After an error the file has what it had before.
    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<u64> {
        let start = self.len;
        self.file.seek(SeekFrom::Start(start))?;
        self.file.write_all(bytes)?;
        self.len += bytes.len() as u64;
        Ok(start)
    }

    /// Reads bytes that were appended. A search cannot go on without them, so an error ends the
    /// surrounding call of [`reading`].
    pub(super) fn read(&self, start: u64, bytes: &mut [u8]) {
        #[cfg(unix)]
        let result = std::os::unix::fs::FileExt::read_exact_at(&self.file, bytes, start);
        #[cfg(not(unix))]
        let result = (&self.file)
            .seek(SeekFrom::Start(start))
            .and_then(|_| io::Read::read_exact(&mut &self.file, bytes));
        if let Err(error) = result {
            resume_unwind(Box::new(Unreadable(error)));
        }
    }
}

/// Runs work that reads temporary files. So the look-up of a state, which is the hottest path of a
/// search, needs no result that is nearly never an error.
pub(super) fn reading<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|cause| match cause.downcast::<Unreadable>() {
        Ok(unreadable) => unreadable.0,
        Err(panic) => resume_unwind(panic),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_gone_are_an_error() {
        let mut scratch = Scratch::new(&std::env::temp_dir()).expect("a file");
        let start = scratch.append(b"abc").expect("room");
        assert!(reading(|| scratch.read(start, &mut [0; 3])).is_ok());
        scratch.file.set_len(1).expect("a shorter file");
        let error = reading(|| scratch.read(start, &mut [0; 3])).expect_err("two bytes are gone");
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
