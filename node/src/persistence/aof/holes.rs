//! Finds holes: sectors that a power failure has left as zeros, although later ones have reached the disk.
//!
//! A hole breaks the format, unless it lies within one argument. So a *guard* stands before each request
//! that can hold a sector. It is an annotation with the number of zeros in that request. Unlike a checksum,
//! it lets an operator edit the file.
//!
//! A guard also says how much of the file was durable. That tells a hole from damage to older data.

use std::io::{self, BufRead, Read};

use slotproof_model::shard::durability::{GUARD_DISTANCE, Hole};

use super::AofReader;
use crate::resp::parse_i64;

/// A disk writes at least this number of bytes as a whole.
const SECTOR: usize = 512;
/// A guard extends the line of the version, because release b8132e00 takes other annotations for marks.
const START: &[u8] = b"#slotproof-format 1 ";

/// What an annotation says about the request after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guard {
    len: u64,
    zeros: u64,
    /// All of the file before the guard was durable, except for this number of bytes at most.
    unsynced: u64,
}

impl Guard {
    pub(super) fn parse(line: &[u8]) -> Option<Self> {
        let mut words = line.strip_prefix(START)?.strip_suffix(b"\r\n")?.split(|&byte| byte == b' ');
        let mut number = || u64::try_from(parse_i64(words.next()?)?).ok();
        Some(Self { len: number()?, zeros: number()?, unsynced: number()? })
    }

    fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(START);
        for (number, end) in [(self.len, " "), (self.zeros, " "), (self.unsynced, "\r\n")] {
            out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
            out.extend_from_slice(end.as_bytes());
        }
    }

    /// Whether the next request has a hole. If its length differs, it has been edited or replaced.
    pub(super) fn finds_hole(self, request: &[u8]) -> bool {
        request.len() as u64 == self.len
            && zeros(request) > self.zeros
            && memchr::memmem::find(request, &[0; SECTOR]).is_some()
    }
}

fn zeros(bytes: &[u8]) -> u64 {
    memchr::memchr_iter(0, bytes).count() as u64
}

/// Puts guards between the requests for a file.
#[derive(Debug, Default)]
pub(crate) struct Guards {
    /// The number of bytes after the last request with a guard.
    distance: usize,
}

impl Guards {
    /// Adds an annotation to the unwritten bytes.
    pub(crate) fn annotate(&mut self, out: &mut Vec<u8>, line: &[u8]) {
        self.distance += line.len();
        out.extend_from_slice(line);
    }

    /// Adds whole requests to the unwritten bytes. Before those, `unsynced` bytes may not be durable.
    pub(crate) fn append(&mut self, out: &mut Vec<u8>, requests: &[u8], unsynced: u64) {
        let (mut copied, mut at) = (0, 0);
        while self.needs_guard(requests.len() - at)
            && let Some(request) = first_request(&requests[at..])
        {
            if self.needs_guard(request.len()) {
                out.extend_from_slice(&requests[copied..at]);
                let unsynced = unsynced + out.len() as u64;
                Guard { len: request.len() as u64, zeros: zeros(request), unsynced }.write(out);
                (copied, self.distance) = (at, 0);
            } else {
                self.distance += request.len();
            }
            at += request.len();
        }
        self.distance += requests.len() - at;
        out.extend_from_slice(&requests[copied..]);
    }

    fn needs_guard(&self, len: usize) -> bool {
        len >= SECTOR || self.distance + len >= GUARD_DISTANCE
    }
}

/// Returns the first of some requests. This server has encoded them, so they need no checks.
fn first_request(bytes: &[u8]) -> Option<&[u8]> {
    let number_and_end = |start: usize| {
        let (mut number, mut at) = (0, start + 1);
        while let digit @ b'0'.. = *bytes.get(at)? {
            (number, at) = (number * 10 + usize::from(digit - b'0'), at + 1);
        }
        Some((number, at + 2))
    };
    let (count, at) = number_and_end(0)?;
    bytes.get(..(0..count).try_fold(at, |at, _| number_and_end(at).map(|(len, at)| at + len + 2))?)
}

/// Whether a hole is what damages the entry at `offset`. `rest` is the file from there on.
pub(crate) fn is_hole(mut rest: impl Read, offset: u64, max_bulk: i64) -> io::Result<bool> {
    let (mut reader, mut sector) = (AofReader::new(offset, max_bulk), Vec::new());
    // The first part of a sector may have reached the disk with an earlier write.
    let mut len = SECTOR as u64 - offset % SECTOR as u64;
    while rest.by_ref().take(len).read_to_end(&mut sector)? > 0 {
        if sector.iter().all(|&byte| byte == 0) {
            return Ok(true);
        }
        reader.feed(&sector);
        if reader.read() != Ok(false) {
            break;
        }
        sector.clear();
        len = SECTOR as u64;
    }
    Ok(false)
}

/// Collects what follows an entry with a hole. `rest` is the file from that entry on.
///
/// No parser can go on after a hole, so this reads lines. Those of a value can hide no guard.
pub(crate) fn survey(mut rest: impl BufRead) -> io::Result<Hole> {
    let (mut hole, mut line) = (Hole::default(), Vec::new());
    let (mut at, mut guarded_until, mut first_unguarded) = (0, 1, None);
    while !hole.was_durable && rest.by_ref().take(1 << 16).read_until(b'\n', &mut line)? > 0 {
        // An entry may begin where a hole ends.
        let start = memchr::memrchr(0, &line).map_or(0, |last| last + 1);
        let (entry, begin, end) = (&line[start..], at + start as u64, at + line.len() as u64);
        let count = || parse_i64(entry.strip_prefix(b"*")?.strip_suffix(b"\r\n")?);
        if let Some(guard) = Guard::parse(entry) {
            (hole.was_durable, hole.unguarded) = (guard.unsynced < begin, 0);
            (guarded_until, first_unguarded) = (end + guard.len, None);
        } else if begin >= guarded_until && count().is_some() {
            hole.unguarded = begin - *first_unguarded.get_or_insert(begin);
        }
        at = end;
        line.clear();
    }
    Ok(hole)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of requests, and the offset of the first entry that cannot be read.
    fn read(file: &[u8]) -> (usize, Option<u64>) {
        let mut reader = AofReader::new(0, 1 << 20);
        reader.feed(file);
        let count = (0..).take_while(|_| reader.read() == Ok(true)).count();
        (count, reader.finish().err().map(|damage| damage.offset))
    }

    #[test]
    fn each_lost_sector_is_found_and_is_cut_off_unless_it_was_durable() {
        let request = |len: usize| format!("*1\r\n${}\r\n{}\r\n", 2 * len, "x\0".repeat(len));
        for shift in (0..256).step_by(25) {
            let (mut guards, mut file, mut later) = (Guards::default(), Vec::new(), Vec::new());
            let requests = [request(shift), request(3000), request(256), request(9).repeat(200)].concat();
            guards.append(&mut file, requests.as_bytes(), 0);
            guards.append(&mut later, request(300).as_bytes(), 0);
            assert_eq!(read(&file), (203, None));
            for start in (0..file.len() - SECTOR).step_by(SECTOR) {
                let mut torn = file.clone();
                torn[start..][..SECTOR].fill(0);
                let offset = read(&torn).1.expect("damage");
                let rest = &torn[offset as usize..];
                assert!(offset <= start as u64 && is_hole(rest, offset, 1 << 20).expect("read"));
                let may_cut = |more: &[u8]| survey(rest.chain(more)).expect("read").may_be_cut();
                assert_eq!([&[][..], &later, requests.as_bytes()].map(may_cut), [true, false, false]);
            }
        }
    }
}
