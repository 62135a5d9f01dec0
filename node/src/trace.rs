//! The trace of a run: the inputs of the protocol core, the effects that it asked for, and what the
//! server did with them. Between these records stand those of the shard ([`ShardEvent`]).
//!
//! A trace needs no other file. Its first record holds the configuration, with the rules, and the
//! state in which the node began. A record consists of its length, its CRC-32 (4 bytes each,
//! little-endian) and the data in postcard format. So a reader can name the record that is damaged.

mod format_16;
mod format_17;
mod format_18;
mod format_3;
mod gate;
mod shard;
mod tracer;

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use slotproof_model::migration::JobEffect;
use slotproof_model::{Config, Effect, Input, NodeId, NodeState, Slot, wire};

pub use gate::GateEvent;
pub use shard::{Entry, ShardEvent};
pub(crate) use tracer::Tracer;

type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;
/// A value that was read from the bytes of a record.
type Decoded<T> = Result<T, DecodeError>;

fn malformed(why: impl std::fmt::Display) -> DecodeError {
    serde::de::Error::custom(why)
}

/// The version of the format. It rises when the layout of a record changes, and when a step of the
/// protocol changes. So a reader knows whether the steps of a trace are those of its own model.
/// A new switch changes neither, because a trace names its switches.
pub(crate) const VERSION: u32 = 22;

/// The formats of releases, each with the release that writes it. The formats 16 and 17 are read
/// too, although no release writes them. Format 16 has the layout of format 15.
const EARLIER: [(u32, &str); 6] =
    [(3, "e9cefd9"), (15, "58f4022"), (18, "b8132e00"), (19, "3b75ccbe"), (20, "84a72863"), (21, "58ce8bce")];

/// Returns the release that writes an earlier format, or `None` for any other number.
pub fn release_of(version: u32) -> Option<&'static str> {
    EARLIER.into_iter().find(|(format, _)| *format == version).map(|(_, release)| release)
}

/// The largest size of a record, in bytes. A greater length means that the file is damaged.
const MAX_RECORD: usize = 64 << 20;

/// The first record: how the run began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Beginning {
    /// The format of the file: `VERSION` or an earlier one. Records of an earlier format are read
    /// into the current types. Only the digests of format 3 differ: see
    /// [`NodeState::digest_of_format`].
    pub version: u32,
    /// The Unix time in microseconds when the trace began (`at_us` is 0).
    pub wall_us: u64,
    /// `cluster-node-timeout` in milliseconds.
    pub node_timeout_ms: u64,
    /// The configuration, which includes the rules.
    pub config: Config,
    /// The state before the first input.
    pub state: NodeState,
}

/// An event and its time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// Microseconds since the beginning. This number never decreases.
    pub at_us: u64,
    /// The event.
    pub what: Event,
}

/// An event of a trace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Event {
    /// The protocol core made a step.
    Step {
        /// The input of the step.
        input: Input,
        /// The answers of the keyspace, in the order in which the step asked for them.
        answers: Vec<Answer>,
        /// Why the step could not write nodes.conf, if it tried and failed.
        unsaved: Option<Box<str>>,
        /// The effects of the step: a `Vec<Effect>` in postcard format.
        effects: Vec<u8>,
        /// The digest of the state after the step.
        digest: u64,
    },
    /// A frame was queued on a connection, for a `Send` of the last step.
    Sent {
        /// The number of the connection.
        link: u64,
        /// The hash of the frame's bytes.
        frame: u64,
        /// The time stamps that the server wrote into the gossip entries of the frame: when a ping
        /// was sent and when a pong was received, in seconds.
        stamps: Vec<(u32, u32)>,
    },
    /// A `Send` of the last step found no connection. In format 3 it also stands for a `Persist` that
    /// failed.
    Unsent,
    /// A well-formed frame arrived. The next step handles it.
    Received {
        /// The number of the connection.
        link: u64,
        /// The node name in the header of the frame.
        from: NodeId,
        /// The hash of the frame's bytes.
        frame: u64,
    },
    /// nodes.conf was replaced, for the `Persist` of the last step.
    Written,
    /// The replaced nodes.conf is durable.
    Synced,
    /// Keys were deleted, for a `DropKeys` of the last step.
    Dropped {
        /// The slot of the keys.
        slot: Slot,
        /// The number of keys.
        keys: u64,
    },
    /// MIGRATE deleted keys that the target took.
    Migrated {
        /// The slot of the keys.
        slot: Slot,
        /// The number of keys.
        keys: u64,
    },
    /// RESTORE added a key.
    Restored {
        /// The slot of the key.
        slot: Slot,
    },
    /// The configuration changed.
    Config(Box<Config>),
    /// `cluster-node-timeout` changed, in milliseconds.
    NodeTimeout(u64),
    /// The node shut down normally.
    End,
    /// nodes.conf is written and durable. An earlier step had failed to write it.
    SavedLate,
    /// The shell has taken the effects for jobs of the last step, after it has executed the others. Only
    /// the formats up to 21 have this record, and their steps lack these effects.
    JobEffects(Vec<JobEffect>),
}

/// An answer of the keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The number of keys in a slot.
    InSlot(Slot, u64),
    /// The number of all keys.
    Total(u64),
    /// Whether a slot is pinned. The nodes of earlier formats had no splits, and gave no such answer.
    Pin(Slot, slotproof_model::Pin),
}

/// Returns a quick hash of a frame's bytes, without the report about files, which no step reads.
pub fn frame_hash(bytes: &[u8]) -> u64 {
    if wire::file_report(bytes).is_none() {
        return hash(bytes);
    }
    let mut plain = bytes.to_vec();
    plain[wire::FILE_REPORT].fill(0);
    hash(&plain)
}

/// Four chains run side by side, and each of them takes every fourth word of eight bytes.
fn hash(bytes: &[u8]) -> u64 {
    fn add(hash: u64, word: u64) -> u64 {
        let mixed = (hash.rotate_left(5) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ mixed >> 29
    }
    let mut chains = [0xcbf2_9ce4_8422_2325u64; 4];
    let (blocks, rest) = bytes.as_chunks::<32>();
    for block in blocks {
        let (words, _) = block.as_chunks::<8>();
        for (chain, word) in chains.iter_mut().zip(words) {
            *chain = add(*chain, u64::from_le_bytes(*word));
        }
    }
    let whole = chains.into_iter().fold(bytes.len() as u64, add);
    rest.iter().fold(whole, |hash, &b| add(hash, u64::from(b) + 256))
}

/// Writes a trace.
#[derive(Debug)]
pub struct TraceWriter {
    file: BufWriter<File>,
    begun: Instant,
}

impl TraceWriter {
    /// Begins a trace. An existing file is replaced.
    pub fn create(
        path: &str,
        wall_us: u64,
        node_timeout_ms: u64,
        config: &Config,
        state: &NodeState,
    ) -> io::Result<Self> {
        let begun = Instant::now();
        let file = crate::disk::open_private(
            path.as_ref(),
            File::options().write(true).create(true).truncate(true),
        )?;
        let file = BufWriter::with_capacity(64 << 10, file);
        let mut writer = Self { file, begun };
        let beginning = Beginning {
            version: VERSION,
            wall_us,
            node_timeout_ms,
            config: config.clone(),
            state: state.clone(),
        };
        writer.frame(&beginning)?;
        writer.flush()?;
        Ok(writer)
    }

    /// Appends a record.
    pub fn write(&mut self, what: Event) -> io::Result<()> {
        self.frame(&Record { at_us: self.now_us(), what })
    }

    /// Appends a record about the shard.
    pub fn shard(&mut self, what: &ShardEvent) -> io::Result<()> {
        self.frame(&(self.now_us(), shard::TAG, what))
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Appends the record of a step.
    pub fn step(
        &mut self,
        input: Input,
        answers: Vec<Answer>,
        unsaved: Option<Box<str>>,
        effects: &Vec<Effect>,
        digest: u64,
    ) -> io::Result<()> {
        let effects = postcard::to_vec(effects).map_err(io::Error::other)?;
        self.write(Event::Step { input, answers, unsaved, effects, digest })
    }

    /// Writes all buffered records to the file.
    pub fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }

    fn frame(&mut self, value: &impl Serialize) -> io::Result<()> {
        let bytes = postcard::to_vec(value).map_err(io::Error::other)?;
        if bytes.len() > MAX_RECORD {
            return Err(io::Error::other(format!("a record has more than {MAX_RECORD} bytes")));
        }
        self.file.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_le_bytes())?;
        self.file.write_all(&crc32fast::hash(&bytes).to_le_bytes())?;
        self.file.write_all(&bytes)
    }
}

/// A problem in a trace, and where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceError {
    /// The number of the record. The first record has the number 0.
    pub record: u64,
    /// The offset in bytes where the record begins.
    pub offset: u64,
    /// A description of the problem.
    pub problem: String,
}

impl std::fmt::Display for TraceError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "record {} (byte {}): {}", self.record, self.offset, self.problem)
    }
}

impl std::error::Error for TraceError {}

/// Reads a trace. As an iterator it leaves out the records about the shard, and [`Self::next_entry`]
/// returns all.
#[derive(Debug)]
pub struct TraceReader<R> {
    input: R,
    record: u64,
    offset: u64,
    version: u32,
    ended: bool,
    is_cut_off: bool,
}

impl<R: Read> TraceReader<R> {
    /// Reads the first record.
    pub fn new(input: R) -> Result<(Beginning, Self), TraceError> {
        let mut reader =
            Self { input, record: 0, offset: 0, version: VERSION, ended: false, is_cut_off: false };
        let bytes = reader.frame()?.ok_or_else(|| reader.error("the file is empty"))?;
        let unreadable = |e| reader.error(format!("not the beginning of a trace: {e}"));
        // Every format begins with its number. Nothing else is known about a later one.
        let beginning: Beginning = match postcard::from_bytes(&bytes).map_err(unreadable)? {
            3 => format_3::beginning(&bytes).map_err(unreadable)?,
            15 | 16 => format_16::beginning(&bytes).map_err(unreadable)?,
            17 => format_17::beginning(&bytes).map_err(unreadable)?,
            18 => format_18::beginning::<18>(&bytes).map_err(unreadable)?,
            // Format 20 only adds an event of the lineage.
            19 | 20 => format_18::beginning::<20>(&bytes).map_err(unreadable)?,
            21 => format_18::beginning::<21>(&bytes).map_err(unreadable)?,
            VERSION => postcard::from_bytes(&bytes).map_err(unreadable)?,
            other => {
                return Err(reader.error(format!("format {other}; this program reads 3 and 15 to {VERSION}")));
            }
        };
        reader.version = beginning.version;
        if usize::from(beginning.config.slots) != usize::from(beginning.state.slot_count()) {
            return Err(reader.error("the configuration and the state have different numbers of slots"));
        }
        reader.advance(bytes.len());
        Ok((beginning, reader))
    }

    /// Returns the number of the next record.
    pub fn position(&self) -> u64 {
        self.record
    }

    /// Whether the file has ended inside a record, as the trace of a killed node may.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    /// Returns the next record of either protocol. After an error it returns no more.
    pub fn next_entry(&mut self) -> Option<Result<Entry, TraceError>> {
        if self.ended {
            return None;
        }
        let entry = self.frame().transpose()?.and_then(|bytes| {
            let entry = self.decode(&bytes).map_err(|e| self.error(format!("not a record: {e}")))?;
            self.advance(bytes.len());
            Ok(entry)
        });
        self.ended = entry.is_err();
        Some(entry)
    }

    fn decode(&self, bytes: &[u8]) -> Decoded<Entry> {
        match (self.version, postcard::take_from_bytes(bytes)?) {
            (3, _) => format_3::record(bytes).map(Entry::Bus),
            (15 | 16, _) => format_16::record(bytes).map(Entry::Bus),
            (_, ((at_us, shard::TAG), rest)) => postcard::from_bytes(rest).map(|it| Entry::Shard(at_us, it)),
            (..=21, ((at_us, format_18::JOB_TAG), rest)) => {
                format_18::job_event(rest).map(|what| Entry::Bus(Record { at_us, what }))
            }
            _ => postcard::from_bytes(bytes).map(Entry::Bus),
        }
    }

    fn cut_off(&mut self) -> TraceError {
        self.is_cut_off = true;
        self.error("the file ends inside a record")
    }

    fn error(&self, problem: impl Into<String>) -> TraceError {
        TraceError { record: self.record, offset: self.offset, problem: problem.into() }
    }

    fn advance(&mut self, bytes: usize) {
        self.record += 1;
        self.offset += 8 + bytes as u64;
    }

    /// Checks the next record and returns its bytes. Returns `None` at the end of the file.
    fn frame(&mut self) -> Result<Option<Vec<u8>>, TraceError> {
        let mut head = [0; 8];
        let got = read_some(&mut self.input, &mut head).map_err(|e| self.error(e.to_string()))?;
        if got == 0 {
            return Ok(None);
        }
        if got < head.len() {
            return Err(self.cut_off());
        }
        let len = u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let crc = u32::from_le_bytes([head[4], head[5], head[6], head[7]]);
        if len > MAX_RECORD {
            return Err(self.error(format!("a length of {len} bytes, above {MAX_RECORD}: damaged")));
        }
        // The length may be damaged. So memory is allocated only for bytes that are really there.
        let mut bytes = vec![0; len.min(64 << 10)];
        let got = read_some(&mut self.input, &mut bytes).map_err(|e| self.error(e.to_string()))?;
        bytes.truncate(got);
        let rest = (len - got) as u64;
        (&mut self.input).take(rest).read_to_end(&mut bytes).map_err(|e| self.error(e.to_string()))?;
        if bytes.len() < len {
            return Err(self.cut_off());
        }
        if crc32fast::hash(&bytes) != crc {
            return Err(self.error("the checksum is wrong: damaged"));
        }
        Ok(Some(bytes))
    }
}

impl<R: Read> Iterator for TraceReader<R> {
    type Item = Result<Record, TraceError>;

    fn next(&mut self) -> Option<Self::Item> {
        std::iter::from_fn(|| self.next_entry()).find_map(|entry| match entry {
            Ok(Entry::Bus(record)) => Some(Ok(record)),
            Ok(Entry::Shard(..)) => None,
            Err(e) => Some(Err(e)),
        })
    }
}

/// Reads until the buffer is full or the input ends. Returns the number of bytes.
fn read_some(input: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut got = 0;
    while got < buffer.len() {
        match input.read(&mut buffer[got..])? {
            0 => break,
            n => got += n,
        }
    }
    Ok(got)
}

#[cfg(test)]
mod tests {
    use super::*;
    use slotproof_model::{Effects, NoKeys};

    /// Returns a short trace as bytes, and the offsets of its records.
    fn sample() -> (Vec<u8>, Vec<usize>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("t.trace");
        let config = Config::default();
        let mut state = NodeState::new(NodeId::from_seed(7), &config);
        let mut writer = TraceWriter::create(path.to_str().unwrap(), 5, 15_000, &config, &state).unwrap();
        let mut out = Effects::new();
        state.step(&config, Input::Start, &NoKeys, &mut out);
        writer.step(Input::Start, vec![Answer::Total(0)], None, &out.0, state.digest()).unwrap();
        writer.write(Event::Dropped { slot: Slot::new(9), keys: 3 }).unwrap();
        writer.write(Event::End).unwrap();
        writer.flush().unwrap();
        let bytes = std::fs::read(path).unwrap();
        let mut offsets = vec![];
        let mut at = 0;
        while at < bytes.len() {
            offsets.push(at);
            at += 8 + u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
        }
        (bytes, offsets)
    }

    /// Returns the number of records that are read, and the error that ends them.
    fn read(bytes: &[u8]) -> (u64, Option<TraceError>) {
        let mut reader = match TraceReader::new(bytes) {
            Ok((_, reader)) => reader,
            Err(e) => return (0, Some(e)),
        };
        let error = reader.by_ref().find_map(Result::err);
        (reader.position(), error)
    }

    #[test]
    fn a_trace_is_read_as_it_was_written() {
        let (bytes, offsets) = sample();
        let (beginning, reader) = TraceReader::new(&bytes[..]).unwrap();
        assert_eq!((beginning.wall_us, beginning.node_timeout_ms), (5, 15_000));
        assert_eq!(beginning.state.me(), NodeId::from_seed(7));
        let records: Vec<Record> = reader.map(Result::unwrap).collect();
        assert_eq!(records.len() + 1, offsets.len());
        let Event::Step { input: Input::Start, answers, effects, .. } = &records[0].what else { panic!() };
        assert_eq!(answers, &[Answer::Total(0)]);
        assert!(!postcard::from_bytes::<Vec<Effect>>(effects).unwrap().is_empty());
        assert_eq!(records[2].what, Event::End);
        assert!(records.is_sorted_by_key(|r| r.at_us));
    }

    #[test]
    fn each_damaged_byte_is_named_at_its_record() {
        let (bytes, offsets) = sample();
        for at in (0..bytes.len()).filter(|at| at % 7 == 0 || *at > offsets[1]) {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x10;
            let record = offsets.iter().rposition(|o| *o <= at).unwrap();
            let (read, error) = read(&damaged);
            let error = error.unwrap_or_else(|| panic!("byte {at} passed"));
            assert_eq!(
                (read, error.record, error.offset),
                (record as u64, record as u64, offsets[record] as u64)
            );
        }
    }

    #[test]
    fn a_cut_is_named_unless_it_falls_between_two_records() {
        let (bytes, offsets) = sample();
        for cut in offsets[1]..bytes.len() {
            let (_, error) = read(&bytes[..cut]);
            let whole = offsets.contains(&cut);
            assert_eq!(error.is_none(), whole, "cut at {cut}");
            assert!(error.is_none_or(|e| e.problem.contains("ends inside a record")));
        }
        assert_eq!(read(&[]).1.unwrap().problem, "the file is empty");
    }

    #[test]
    fn a_file_that_is_not_a_trace_is_refused() {
        let (_, error) = read(b"*1\r\n$4\r\nPING\r\n and more of the same");
        assert!(error.unwrap().problem.contains("damaged"));
        assert!(
            TraceWriter::create(
                "/no/such/dir/t",
                0,
                1,
                &Config::default(),
                &NodeState::new(NodeId::from_seed(1), &Config::default())
            )
            .is_err()
        );
    }
}
