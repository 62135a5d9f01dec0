//! Commands, messages and notices as the words of RESP requests.

use crate::input::job::{Export, JobCommand};
use crate::text::fields::{parse_slots, slots_text};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{SLOTS, Slot, SlotSet};
use crate::vocabulary::command::{CommandError, integer, parse_slot};
use crate::vocabulary::handover::{Outcome, Terms};
use crate::vocabulary::job::JobName;
use crate::vocabulary::stream::{Message, Notice};
use crate::vocabulary::view::View;

/// The messages that are one word.
const BARE: [(&str, Message); 8] = [
    ("HANDOVER", Message::HandOver),
    ("ACK", Message::Ack),
    ("SNAPSHOT-EOF", Message::SnapshotEof),
    ("REQUEST-PAUSE", Message::RequestPause),
    ("PAUSED", Message::Paused),
    ("REQUEST-FAILOVER", Message::RequestFailover),
    ("FAILOVER-GRANTED", Message::FailoverGranted),
    ("STREAM-EOF", Message::StreamEof),
];

impl JobCommand {
    /// Reads the words after CLUSTER. Returns `Ok(None)` if they are no command of a migration.
    ///
    /// # Errors
    /// The server's error, if the words are malformed. A server that finds a second mistake by its
    /// state may report that one first.
    pub fn parse(args: &[&[u8]]) -> Result<Option<Self>, CommandError> {
        let Some((name, rest)) = args.split_first() else { return Ok(None) };
        let command = match (&name.to_ascii_lowercase()[..], rest) {
            (b"migrateslots", [] | [_]) => return Err(CommandError::Arity("migrateslots")),
            (b"migrateslots", _) => Self::MigrateSlots(exports(rest)?),
            (b"cancelslotmigrations", []) => Self::CancelSlotMigrations,
            (b"cancelslotmigrations", [word]) if is(word, "force") => Self::DecideAlone,
            (b"cancelslotmigrations", _) => return Err(CommandError::Arity("cancelslotmigrations")),
            (b"migration", [verb, ..]) if is(verb, "status") => return Ok(None),
            (b"migration", _) => migration(rest)?,
            _ => return Ok(None),
        };
        Ok(Some(command))
    }

    /// Returns the words after CLUSTER.
    pub fn words(&self) -> Vec<String> {
        let rest = match self {
            Self::MigrateSlots(exports) => {
                let group = |e: &Export| format!("SLOTSRANGE {} NODE {}", ranges(&e.slots), e.target);
                exports.iter().map(group).collect::<Vec<_>>().join(" ")
            }
            Self::CancelSlotMigrations => String::new(),
            Self::DecideAlone => "FORCE".into(),
            Self::Import(slots) => format!("IMPORT {}", ranges(slots)),
            Self::Cancel(Some(job)) => format!("CANCEL ID {job}"),
            Self::Cancel(None) => "CANCEL ALL".into(),
        };
        split(&format!("{} {rest}", self.name()))
    }

    /// Returns the sub-command of CLUSTER.
    pub fn name(&self) -> &'static str {
        match self {
            Self::MigrateSlots(_) => "MIGRATESLOTS",
            Self::CancelSlotMigrations | Self::DecideAlone => "CANCELSLOTMIGRATIONS",
            Self::Import(_) | Self::Cancel(_) => "MIGRATION",
        }
    }
}

impl Message {
    /// Reads the words after CLUSTER SYNCSLOTS on a stream of Valkey, and the two ends of a stream of
    /// Redis. Returns `Ok(None)` for CAPA, which is ignored. FINISH is read by [`Notice::parse`].
    ///
    /// # Errors
    /// Valkey's error for a malformed ESTABLISH.
    pub fn parse(args: &[&[u8]]) -> Result<Option<Self>, CommandError> {
        let (name, rest) = args.split_first().ok_or(CommandError::Arity("syncslots"))?;
        if is(name, "establish") {
            return establish(rest).map(Some);
        }
        match rest {
            [terms, epoch] if is(name, "frozen") => {
                let epoch = read(epoch, |text| text.parse().ok().map(Epoch))?;
                return Ok(Some(Self::Frozen { terms: Box::new(read(terms, Terms::parse)?), epoch }));
            }
            [outcome] if is(name, "decided") => {
                return read(outcome, Outcome::parse).map(|it| Some(Self::Decided(it)));
            }
            _ => {}
        }
        let bare = BARE.into_iter().find(|(word, _)| is(name, word)).map(|(_, message)| message);
        Ok((!is(name, "capa")).then(|| bare.unwrap_or(Self::Unknown)))
    }

    /// Returns the words after CLUSTER SYNCSLOTS, on a stream of `job`. Returns `None` for a reply, and
    /// for [`Message::Applied`], whose offset only the shell knows.
    pub fn words(&self, job: JobName) -> Option<Vec<String>> {
        Some(split(&match self {
            Self::Establish { job, source, slots } => {
                format!("ESTABLISH SOURCE {source} NAME {job} SLOTSRANGE {}", ranges(slots))
            }
            Self::Sync { job, slots, .. } => format!("SYNC {job} {}", ranges(slots)),
            Self::Frozen { terms, epoch } => format!("FROZEN {terms} {epoch}"),
            Self::Decided(outcome) => format!("DECIDED {outcome}"),
            Self::RdbChannel => format!("RDBCHANNEL {job}"),
            _ => BARE.into_iter().find(|(_, message)| message == self)?.0.into(),
        }))
    }
}

impl Notice {
    /// Reads the words after CLUSTER SYNCSLOTS in the replication stream of Valkey. Returns `Ok(None)`
    /// for the messages that a replica ignores.
    ///
    /// # Errors
    /// Valkey's error for a malformed ESTABLISH or FINISH.
    pub fn parse(args: &[&[u8]]) -> Result<Option<Self>, CommandError> {
        match args {
            [name, options @ ..] if is(name, "finish") => finish(options).map(Some),
            [name, terms] if is(name, "terms") => {
                Ok(Some(Self::Handover(Box::new(read(terms, Terms::parse)?))))
            }
            [name, view, slots] if is(name, "view") => {
                let (view, slots) = (read(view, View::parse)?, read(slots, parse_slots)?);
                Ok(Some(Self::View { view: Box::new(view), slots }))
            }
            [name, job] if is(name, "copied") => {
                Ok(Some(Self::Copied(JobName::parse(job).ok_or_else(syntax)?)))
            }
            [name, job, outcome] if is(name, "settled") => {
                let job = JobName::parse(job).ok_or_else(syntax)?;
                Ok(Some(Self::Settled { job, outcome: read(outcome, Outcome::parse)? }))
            }
            _ => Ok(match Message::parse(args)? {
                Some(Message::Establish { job, slots, .. }) => Some(Self::Importing { job, slots }),
                _ => None,
            }),
        }
    }

    /// Returns the words after CLUSTER SYNCSLOTS for a notice of Valkey. A replica does not read the
    /// `source` of an import. Returns `None` for a notice of Redis, which has more fields than are kept.
    pub fn words(&self, source: NodeId) -> Option<Vec<String>> {
        match self {
            Self::Importing { job, slots } => {
                Message::Establish { job: *job, source, slots: slots.clone() }.words(*job)
            }
            Self::Finished { job, success } => {
                let state = if *success { "SUCCESS" } else { "FAILED" };
                Some(split(&format!("FINISH STATE {state} NAME {job}")))
            }
            Self::Handover(terms) => Some(split(&format!("TERMS {terms}"))),
            Self::Settled { job, outcome } => Some(split(&format!("SETTLED {job} {outcome}"))),
            Self::Copied(job) => Some(split(&format!("COPIED {job}"))),
            Self::View { view, slots } => Some(split(&format!("VIEW {view} {}", slots_text(slots)))),
            Self::Task(_) => None,
        }
    }
}

fn exports(mut args: &[&[u8]]) -> Result<Vec<Export>, CommandError> {
    let mut exports = Vec::new();
    let mut all = SlotSet::new(SLOTS);
    while let Some((keyword, rest)) = args.split_first() {
        if !is(keyword, "slotsrange") {
            return Err(syntax());
        }
        let (slots, rest) = valkey_ranges(rest)?;
        // This also limits the number of groups.
        if !slots.iter().all(|slot| all.insert(slot)) {
            return Err(text("Slot ranges in migrations overlap".into()));
        }
        let [keyword, name, rest @ ..] = rest else { return Err(syntax()) };
        if !is(keyword, "node") {
            return Err(syntax());
        }
        let what = if name.len() == 40 { "Unknown" } else { "Invalid" };
        let invalid = |_| text(format!("{what} node name: {}", String::from_utf8_lossy(name)));
        exports.push(Export { slots, target: NodeId::parse(name).map_err(invalid)? });
        args = rest;
    }
    Ok(exports)
}

/// Reads pairs of slots up to the first word that is no integer. Returns them, and the other words.
fn valkey_ranges<'a, 'w>(mut args: &'a [&'w [u8]]) -> Result<(SlotSet, &'a [&'w [u8]]), CommandError> {
    let mut slots = SlotSet::new(SLOTS);
    let mut earlier: Vec<(Slot, Slot)> = Vec::new();
    while let Some((first, rest)) = args.split_first().filter(|(word, _)| integer(word).is_some()) {
        let first = parse_slot(first)?;
        let (last, rest) =
            rest.split_first().ok_or_else(|| text("No end slot for final slot range".into()))?;
        let last = parse_slot(last)?;
        if first > last {
            return Err(text(format!("Start slot number {first} is greater than end slot number {last}.")));
        }
        if !between(first, last).all(|slot| slots.insert(slot))
            && let Some((a, b)) = earlier.iter().find(|(a, b)| *a <= last && first <= *b)
        {
            return Err(text(format!("Slot range {first}-{last} overlaps with previous range {a}-{b}.")));
        }
        earlier.push((first, last));
        args = rest;
    }
    if slots.is_empty() { Err(text("No slot ranges specified".into())) } else { Ok((slots, args)) }
}

fn establish(mut args: &[&[u8]]) -> Result<Message, CommandError> {
    let (mut source, mut job, mut slots) = (None, None, None);
    while let Some((option, rest)) = args.split_first() {
        args = match rest {
            _ if is(option, "slotsrange") && slots.is_none() => {
                let (set, rest) = valkey_ranges(rest)?;
                slots = Some(set);
                rest
            }
            [id, rest @ ..] if is(option, "source") && source.is_none() => {
                source = Some(NodeId::parse(id).map_err(|_| syntax())?);
                rest
            }
            [name, rest @ ..] if is(option, "name") && job.is_none() => {
                job = Some(JobName::parse(name).ok_or_else(syntax)?);
                rest
            }
            _ => return Err(syntax()),
        };
    }
    let ((source, job), slots) = source.zip(job).zip(slots).ok_or_else(syntax)?;
    Ok(Message::Establish { job, source, slots })
}

fn finish(options: &[&[u8]]) -> Result<Notice, CommandError> {
    let mut values = [None; 3];
    for pair in options.chunks(2) {
        let at = ["state", "name", "message"].iter().position(|option| is(pair[0], option));
        match (at, pair.get(1)) {
            (Some(at), Some(value)) if values[at].is_none() => values[at] = Some(*value),
            _ => return Err(syntax()),
        }
    }
    let [Some(state), Some(name), _] = values else { return Err(syntax()) };
    let job = JobName::parse(name).filter(|_| is(state, "success") || is(state, "failed"));
    Ok(Notice::Finished { job: job.ok_or_else(syntax)?, success: is(state, "success") })
}

fn migration(args: &[&[u8]]) -> Result<JobCommand, CommandError> {
    let arity = || Err(CommandError::Arity("migration"));
    match args {
        [] | [_] => arity(),
        [verb, pairs @ ..] if is(verb, "import") => match pairs.len() % 2 {
            0 => redis_ranges(pairs).map(JobCommand::Import),
            _ => arity(),
        },
        [verb, which, rest @ ..] if is(verb, "cancel") => match rest {
            [] if is(which, "all") => Ok(JobCommand::Cancel(None)),
            // No job has the name that stands for a malformed one.
            [id] if is(which, "id") => {
                Ok(JobCommand::Cancel(JobName::parse(id).or(JobName::parse(&[b'z'; 40]))))
            }
            _ if rest.len() > 1 || is(which, "all") || is(which, "id") => arity(),
            _ => Err(text("unknown argument".into())),
        },
        _ => Err(text("unknown argument".into())),
    }
}

fn redis_ranges(pairs: &[&[u8]]) -> Result<SlotSet, CommandError> {
    let mut slots = SlotSet::new(SLOTS);
    for pair in pairs.as_chunks::<2>().0 {
        let (first, last) = (parse_slot(pair[0])?, parse_slot(pair[1])?);
        if first > last {
            return Err(text(format!("start slot number {first} is greater than end slot number {last}")));
        }
        if let Some(slot) = between(first, last).find(|slot| !slots.insert(*slot)) {
            return Err(text(format!("Slot {slot} specified multiple times")));
        }
    }
    Ok(slots)
}

fn between(first: Slot, last: Slot) -> impl Iterator<Item = Slot> {
    (u16::from(first)..=u16::from(last)).map(Slot::new)
}

fn ranges(slots: &SlotSet) -> String {
    slots.ranges().map(|(first, last)| format!("{first} {last}")).collect::<Vec<_>>().join(" ")
}

/// Reads a word of a hand-over.
fn read<T>(word: &[u8], parse: impl FnOnce(&str) -> Option<T>) -> Result<T, CommandError> {
    core::str::from_utf8(word).ok().and_then(parse).ok_or_else(syntax)
}

fn split(line: &str) -> Vec<String> {
    line.split_whitespace().map(String::from).collect()
}

fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

fn text(text: String) -> CommandError {
    CommandError::Text(text)
}

fn syntax() -> CommandError {
    text("syntax error".into())
}
