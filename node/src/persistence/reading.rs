//! Reads a file from its start to its end in a thread of its own.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::Account;
use crate::data::Garbage;

/// The size of a piece, in bytes.
const PIECE: usize = 128 * 1024;
/// How many pieces are read ahead.
const AHEAD: usize = 4;

/// A file that a thread reads piece by piece, a little ahead of its user.
#[derive(Debug)]
pub(crate) struct FileReader {
    pieces: Receiver<io::Result<Vec<u8>>>,
    len: u64,
}

impl FileReader {
    /// Opens a file and begins to read it. The thread reports its use of memory to `accounts`.
    pub(crate) fn open(path: &Path, accounts: &Arc<Garbage>) -> io::Result<Self> {
        let file = File::open(path)?;
        let about = file.metadata()?;
        if about.is_dir() {
            return Err(io::Error::from(io::ErrorKind::IsADirectory));
        }
        let (sender, pieces) = channel(AHEAD);
        let accounts = Arc::clone(accounts);
        std::thread::Builder::new().name("read-file".into()).spawn(move || read(file, &sender, &accounts))?;
        Ok(Self { pieces, len: about.len() })
    }

    /// The size of the file when it was opened, in bytes.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Returns the next piece, or `None` at the end of the file.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.pieces.recv().await.transpose()
    }
}

fn read(mut file: File, pieces: &Sender<io::Result<Vec<u8>>>, accounts: &Garbage) {
    let mut account = Account::new(accounts);
    loop {
        let mut piece = vec![0; PIECE];
        let read = loop {
            match file.read(&mut piece) {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        let next = match read {
            Ok(0) => break,
            Ok(len) => {
                piece.truncate(len);
                Ok(piece)
            }
            Err(e) => Err(e),
        };
        // The main thread frees the piece.
        account.report();
        let is_over = next.is_err();
        if pieces.blocking_send(next).is_err() || is_over {
            break;
        }
    }
    account.report();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(path: &Path) -> io::Result<Vec<u8>> {
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let mut reader = FileReader::open(path, &Arc::default())?;
        runtime.block_on(async {
            let mut all = Vec::new();
            while let Some(piece) = reader.next().await? {
                all.extend(piece);
            }
            assert_eq!(reader.len(), all.len() as u64);
            Ok(all)
        })
    }

    #[test]
    fn a_file_arrives_whole() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        for len in [0, 1, PIECE, PIECE * (AHEAD + 3) + 5] {
            let bytes: Vec<u8> = (0..len).map(|i| (i / 251) as u8).collect();
            std::fs::write(&path, &bytes).expect("written");
            assert!(read_all(&path).expect("read") == bytes, "{len} bytes");
        }
        assert_eq!(read_all(&dir.path().join("none")).expect_err("none").kind(), io::ErrorKind::NotFound);
        assert_eq!(read_all(dir.path()).expect_err("a directory").kind(), io::ErrorKind::IsADirectory);
    }
}
