//! Reads streams (rdb.c `rdbLoadObject`), in all formats up to that of Redis 8.8.
//!
//! A stream consists of runs. A run has entries of equal structure, and their number is known before
//! it. So a file can be read in slices, like other values.
//!
//! Two parts of the later formats are skipped: when a consumer last got an entry, and the counts of
//! idempotent messages. Released entries go to the consumer with the empty name.

use super::extent::Part;
use super::kind;
use super::read::{ELEMENT, Reader};
use crate::data::{Producers, Stream, StreamBuilder, StreamId, StreamPart, Window};

/// What the entries of a run are.
#[derive(Clone, Copy, Debug)]
enum Run {
    Blocks,
    /// The counters of the stream.
    Head,
    Group,
    Pending,
    /// The number of consumers.
    Consumers,
    Consumer,
    /// The ids of a consumer's pending entries.
    Owned,
    /// The number of a group's pending entries that have no consumer (XNACK).
    ReleasedCount,
    /// The ids of these entries.
    Released,
    /// The settings for idempotent producers, and their number.
    Producers,
    Producer,
    /// The messages that are remembered of a producer.
    Messages,
    /// The counters of idempotent messages.
    Totals,
}

/// A stream that is being read.
#[derive(Debug)]
pub(super) struct StreamReader {
    builder: StreamBuilder,
    run: Run,
    /// The type of the value. Each format has all parts of the earlier ones.
    form: u8,
    /// Whether this is at least the format of Redis 7.0, which has more counters.
    is_new: bool,
    /// How many pending entries, or messages of a producer, follow.
    pending: u64,
    /// How many consumers of this group, and how many other groups, are not read yet.
    consumers: u64,
    groups: u64,
    /// How many producers are not read yet.
    producers: u64,
    /// The producers so far, and the name of the last one.
    remembered: Producers,
    producer: Vec<u8>,
}

impl StreamReader {
    /// Creates a reader for a value of this type. Its blocks come first.
    pub(super) fn new(form: u8) -> Self {
        Self {
            builder: StreamBuilder::default(),
            run: Run::Blocks,
            form,
            is_new: form >= kind::STREAM_LISTPACKS_2,
            pending: 0,
            consumers: 0,
            groups: 0,
            producers: 0,
            remembered: Producers::default(),
            producer: Vec::new(),
        }
    }

    /// Returns the number of entries in the next run, and the parts of an entry. Returns `None` if
    /// the stream is complete.
    pub(super) fn next_run(&mut self) -> Option<(u64, &'static [Part])> {
        static NUMBERS: [Part; 9] = [Part::Length; 9];
        static GROUP: [Part; 5] = [Part::Text, Part::Length, Part::Length, Part::Length, Part::Length];
        let (run, entries, parts): (Run, u64, &'static [Part]) = match self.run {
            Run::Blocks => (Run::Head, 1, if self.is_new { &NUMBERS } else { &NUMBERS[..4] }),
            Run::Group => (Run::Pending, self.pending, &[Part::Bytes(24), Part::Length]),
            Run::Pending => (Run::Consumers, 1, &[Part::Length]),
            Run::Consumer => (Run::Owned, self.pending, &[Part::Bytes(16)]),
            Run::Consumers | Run::Owned if self.consumers > 0 => {
                self.consumers -= 1;
                match self.form >= kind::STREAM_LISTPACKS_3 {
                    true => (Run::Consumer, 1, &[Part::Text, Part::Bytes(16), Part::Length]),
                    false => (Run::Consumer, 1, &[Part::Text, Part::Bytes(8), Part::Length]),
                }
            }
            Run::Consumers | Run::Owned if self.form >= kind::STREAM_LISTPACKS_5 => {
                (Run::ReleasedCount, 1, &NUMBERS[..1])
            }
            Run::ReleasedCount => (Run::Released, self.pending, &[Part::Bytes(16)]),
            Run::Head | Run::Consumers | Run::Owned | Run::Released if self.groups > 0 => {
                self.groups -= 1;
                (Run::Group, 1, if self.is_new { &GROUP } else { &GROUP[..4] })
            }
            Run::Head | Run::Consumers | Run::Owned | Run::Released
                if self.form >= kind::STREAM_LISTPACKS_4 =>
            {
                (Run::Producers, 1, &NUMBERS[..3])
            }
            Run::Producers | Run::Messages if self.producers > 0 => {
                self.producers -= 1;
                (Run::Producer, 1, &GROUP[..2])
            }
            Run::Producer => (Run::Messages, self.pending, &GROUP[..3]),
            Run::Producers | Run::Messages => (Run::Totals, 1, &NUMBERS[..2]),
            Run::Head | Run::Consumers | Run::Owned | Run::Released | Run::Totals => return None,
        };
        self.run = run;
        Some((entries, parts))
    }

    /// Reads entries of the current run. Returns `None` if one is malformed.
    pub(super) fn read(&mut self, reader: &mut Reader<'_>, entries: u64) -> Option<()> {
        for _ in 0..entries {
            match self.run {
                Run::Blocks => self.block(reader)?,
                Run::Head => self.head(reader)?,
                Run::Group => self.group(reader)?,
                Run::Pending => {
                    reader.charge(ELEMENT)?;
                    let (id, delivered_ms) = (reader.id()?, reader.time()?);
                    let count = reader.count()?;
                    self.builder.add(StreamPart::Pending { id, delivered_ms, count, consumer: b"" })?;
                }
                Run::Consumers => self.consumers = reader.plain_length()?,
                Run::Consumer => {
                    let (name, seen_ms) = (reader.string()?, reader.time()?);
                    if self.form >= kind::STREAM_LISTPACKS_3 {
                        reader.time()?;
                    }
                    self.pending = reader.plain_length()?;
                    self.builder.add(StreamPart::Consumer { name: &name, seen_ms, pending: 0 })?;
                }
                Run::Owned => {
                    reader.charge(ELEMENT)?;
                    self.builder.add(StreamPart::Owned(reader.id()?))?;
                }
                Run::ReleasedCount => self.pending = reader.plain_length()?,
                Run::Released => {
                    reader.charge(ELEMENT)?;
                    self.builder.release(reader.id()?)?;
                }
                Run::Producers => {
                    let window = Window { seconds: reader.plain_length()?, messages: reader.plain_length()? };
                    let is_valid = Window::SECONDS.contains(&window.seconds)
                        && Window::MESSAGES.contains(&window.messages);
                    self.remembered = is_valid.then(|| Producers::new(window))?;
                    self.producers = reader.plain_length()?;
                }
                Run::Producer => {
                    self.producer = reader.string()?.to_vec();
                    self.pending = reader.plain_length()?;
                }
                Run::Messages => {
                    reader.charge(2 * ELEMENT)?;
                    let (name, id) = (reader.string()?, reader.long_id()?);
                    self.remembered.record(&self.producer, &name, id);
                }
                Run::Totals => {
                    reader.skip_numbers(2)?;
                    self.builder.add(StreamPart::Producers(Some(&self.remembered)))?;
                }
            }
        }
        Some(())
    }

    fn block(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let first = StreamId::from_bytes((*reader.bytes()?).try_into().ok()?);
        self.builder.add(StreamPart::Block { first, listpack: &reader.string()? })
    }

    fn head(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let len = usize::try_from(reader.plain_length()?).ok()?;
        let last_id = reader.long_id()?;
        let (first_id, max_deleted, added) = match self.is_new {
            true => (reader.long_id()?, reader.long_id()?, reader.count()?),
            false => (StreamId::MIN, StreamId::MIN, len as i64),
        };
        self.groups = reader.plain_length()?;
        self.builder.add(StreamPart::Head { len, first_id, last_id, max_deleted, added, groups: 0 })
    }

    fn group(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        let (name, last_id) = (reader.string()?, reader.long_id()?);
        let entries_read = match self.is_new {
            // An unknown number is written as -1.
            true => Some(reader.plain_length()? as i64).filter(|read| *read >= 0),
            false => self.builder.stream().entries.position(last_id),
        };
        self.pending = reader.plain_length()?;
        self.builder.add(StreamPart::Group { name: &name, last_id, entries_read, pending: 0 })
    }

    /// Returns the stream if it is whole.
    pub(super) fn finish(&mut self) -> Option<Stream> {
        self.builder.finish()
    }
}

impl Reader<'_> {
    /// Reads an id of 16 bytes.
    fn id(&mut self) -> Option<StreamId> {
        self.cursor.array().map(StreamId::from_bytes)
    }

    /// Reads an id that is written as two numbers.
    fn long_id(&mut self) -> Option<StreamId> {
        Some(StreamId { ms: self.plain_length()?, seq: self.plain_length()? })
    }

    /// Reads a time in milliseconds.
    pub(super) fn time(&mut self) -> Option<i64> {
        self.cursor.array().map(i64::from_le_bytes)
    }

    fn skip_numbers(&mut self, count: usize) -> Option<()> {
        (0..count).try_for_each(|_| self.plain_length().map(drop))
    }

    /// Reads a number that is not negative.
    fn count(&mut self) -> Option<i64> {
        self.plain_length()?.try_into().ok()
    }
}
