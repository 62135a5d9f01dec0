//! Receives the reply to SYNC, which is an RDB file of any size.

use std::io::{self, BufRead};

use super::{Connection, bad};

/// The length of the mark that follows a dump of unknown size, in bytes.
const MARK: usize = 40;

impl Connection {
    /// Sends SYNC, and passes the dump to `take` in pieces. An empty piece means that the server still
    /// prepares the dump. The connection serves no request afterwards.
    pub(crate) fn dump(mut self, take: &mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        self.push(&["SYNC"]);
        self.flush()?;
        loop {
            self.stream.get_mut().next_reply();
            if self.arrived()?[0] != b'\n' {
                break;
            }
            self.stream.consume(1);
            take(&[])?;
        }
        let line = self.line()?;
        if let Some(error) = line.strip_prefix('-') {
            return Err(io::Error::other(error));
        }
        if let Some(mark) = line.strip_prefix("$EOF:").filter(|mark| mark.len() == MARK) {
            let mut held = Vec::new();
            while held != mark.as_bytes() {
                let before = held.len();
                held.extend_from_slice(self.arrived()?);
                self.stream.consume(held.len() - before);
                take(held.drain(..held.len().saturating_sub(MARK)).as_slice())?;
            }
            return Ok(());
        }
        let mut left: u64 =
            line.strip_prefix('$').and_then(|size| size.parse().ok()).ok_or_else(|| bad("no dump"))?;
        while left > 0 {
            let piece = self.arrived()?;
            let len = piece.len().min(usize::try_from(left).unwrap_or(usize::MAX));
            take(&piece[..len])?;
            self.stream.consume(len);
            left -= len as u64;
        }
        Ok(())
    }

    /// Returns at least one byte, without consuming it.
    fn arrived(&mut self) -> io::Result<&[u8]> {
        Some(self.stream.fill_buf()?)
            .filter(|bytes| !bytes.is_empty())
            .ok_or(io::ErrorKind::UnexpectedEof.into())
    }
}
