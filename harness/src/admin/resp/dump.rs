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
            if arrived(&mut self.stream)?[0] != b'\n' {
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
            return read_to_mark(&mut self.stream, mark.as_bytes(), take);
        }
        let mut left: u64 =
            line.strip_prefix('$').and_then(|size| size.parse().ok()).ok_or_else(|| bad("no dump"))?;
        while left > 0 {
            let piece = arrived(&mut self.stream)?;
            let len = piece.len().min(usize::try_from(left).unwrap_or(usize::MAX));
            take(&piece[..len])?;
            self.stream.consume(len);
            left -= len as u64;
        }
        Ok(())
    }
}

/// Passes on the bytes before the mark. Nodes of Slotproof 0.1.2 send writes after it.
fn read_to_mark(
    stream: &mut dyn BufRead,
    mark: &[u8],
    take: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut held = Vec::new();
    loop {
        let before = held.len();
        held.extend_from_slice(arrived(stream)?);
        stream.consume(held.len() - before);
        if let Some(end) = memchr::memmem::find(&held, mark) {
            return take(&held[..end]);
        }
        take(held.drain(..held.len().saturating_sub(MARK)).as_slice())?;
    }
}

/// Returns at least one byte, without consuming it.
fn arrived(stream: &mut dyn BufRead) -> io::Result<&[u8]> {
    Some(stream.fill_buf()?).filter(|bytes| !bytes.is_empty()).ok_or(io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_ends_at_its_mark_whatever_follows() -> io::Result<()> {
        let mark = "0123456789abcdefghij".repeat(2);
        let dump = format!("REDIS{}.", &mark[..MARK - 1]);
        for (rest, piece) in
            ["", "*1\r\n$4\r\nPING\r\n"].into_iter().flat_map(|it| (1..100).map(move |n| (it, n)))
        {
            let (sent, mut taken) = (format!("{dump}{mark}{rest}"), Vec::new());
            let mut stream = io::BufReader::with_capacity(piece, sent.as_bytes());
            read_to_mark(&mut stream, mark.as_bytes(), &mut |bytes| io::Write::write_all(&mut taken, bytes))?;
            assert_eq!(taken, dump.as_bytes(), "in pieces of {piece} bytes");
        }
        Ok(())
    }
}
