//! How Slotproof nodes recognize each other, before they write a report into reserved bytes.
//!
//! Valkey plans a checksum in those bytes, and would drop a frame that has a report there (valkey
//! pull request 4201). So the first heartbeat on each connection has a *greeting*: a gossip entry about
//! a node that does not exist and has no address. Every server ignores such an entry without a line in
//! its log, which does not hold for an unknown extension. The name ends with the version of the report.
//!
//! What is learned holds for one connection, because another program may have the same name after a
//! restart. A node of release 58f4022 sends no greeting, but has a report in every frame.

use std::borrow::Cow;

use super::{
    FILE_REPORT, GOSSIP_LEN, HEADER_LEN, ID_LEN, MFLAG_EXTENSIONS, at, file_report, gossip_at, kind, take,
};
use crate::message::{Body, Message};
use crate::types::address::Flags;
use crate::types::files::FileReport;

/// The version of the report that is written, and the latest one that is read.
pub const REPORT_VERSION: u16 = 1;

/// How the name in a greeting begins. Four hexadecimal digits follow.
const NAME_START: &[u8; ID_LEN - 4] = b"510700000000000000000000000000000000";
/// The flags of nodes that Redis 7.0 does not have. With them later servers announce what they support.
const FOREIGN_FLAGS: Flags = Flags(!0 << 10);
/// A history is a time in milliseconds, of which a replication id has this number of bits.
const HISTORY_BITS: u32 = 44;

/// What the frames on one connection have shown of the program at its other end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerProgram {
    /// No frame has shown it yet.
    #[default]
    Unknown,
    /// A Slotproof node that has greeted, with the version of its reports.
    Greeted(u16),
    /// A Slotproof node that does not greet. All its frames have had a report.
    Reporting,
    /// Another server, or a Slotproof node whose rules need no reports.
    Other,
}

impl PeerProgram {
    /// Whether a report may be written into frames on this connection.
    pub fn takes_reports(self) -> bool {
        matches!(self, Self::Greeted(_) | Self::Reporting)
    }

    /// Learns from a frame that has arrived. Returns the report that holds from now on: the default
    /// for a peer whose reports cannot be read, and `None` if the last report still holds.
    pub fn read(&mut self, frame: &[u8]) -> Option<FileReport> {
        let header = frame.first_chunk::<HEADER_LEN>()?;
        let report = file_report(frame);
        // A Slotproof node may send other messages before its first heartbeat.
        let says_nothing = !is_heartbeat(header) && header[FILE_REPORT].iter().all(|byte| *byte == 0);
        *self = match (*self, greeting(frame)) {
            (_, Some(version)) => Self::Greeted(version),
            (Self::Unknown, None) if says_nothing => Self::Unknown,
            (Self::Unknown | Self::Reporting, None) => {
                let is_ours = report.is_some_and(|it| is_possible(&it)) && !has_foreign_flags(header);
                if is_ours { Self::Reporting } else { Self::Other }
            }
            (known, None) => known,
        };
        match *self {
            Self::Unknown => None,
            Self::Greeted(..=REPORT_VERSION) | Self::Reporting => report,
            Self::Greeted(_) | Self::Other => Some(FileReport::default()),
        }
    }
}

/// Whether a node can have written this report. One of 65,536 checksums begins like a report, but a
/// checksum of eight bytes leaves the last four bytes of the first history zero.
fn is_possible(report: &FileReport) -> bool {
    let FileReport { written, durable, .. } = report;
    *report == FileReport::default()
        || written.history >> HISTORY_BITS == 0 && written.history as u32 != 0 && durable <= written
}

/// Whether a header announces what no Slotproof node does. Redis 8 and Valkey do so in every frame.
fn has_foreign_flags(header: &[u8; HEADER_LEN]) -> bool {
    let offers_extensions = header[at::MFLAGS] & MFLAG_EXTENSIONS != 0 && number(header, at::EXTENSIONS) == 0;
    offers_extensions || Flags(number(header, at::FLAGS)).any(FOREIGN_FLAGS)
}

/// Clears the flags in gossip that have no meaning here, so that this node does not pass them on. It
/// would never update them, and go on to announce features that a node has lost.
pub fn drop_foreign_flags(message: &mut Message) {
    if let Body::Heartbeat { gossip, .. } = &mut message.body {
        gossip.iter_mut().for_each(|entry| entry.flags = entry.flags.without(FOREIGN_FLAGS));
    }
}

/// Adds a greeting to an encoded heartbeat, as its first gossip entry. Returns false if the frame is
/// no heartbeat, or has no room.
pub fn add_greeting(frame: &mut Vec<u8>) -> bool {
    let header = frame.first_chunk().filter(|header| is_heartbeat(header));
    let Some(count) = header.and_then(|header| number(header, at::COUNT).checked_add(1)) else {
        return false;
    };
    let mut entry = [0; GOSSIP_LEN];
    entry[..ID_LEN].copy_from_slice(&[NAME_START, format!("{REPORT_VERSION:04x}").as_bytes()].concat());
    entry[gossip_at::FLAGS..][..2].copy_from_slice(&Flags::NOADDR.0.to_be_bytes());
    frame.splice(HEADER_LEN..HEADER_LEN, entry);
    set_lengths(frame, count);
    true
}

/// Returns a frame as it was before [`add_greeting`].
pub fn without_greeting(frame: &[u8]) -> Cow<'_, [u8]> {
    if greeting(frame).is_none() {
        return frame.into();
    }
    let mut plain = [&frame[..HEADER_LEN], &frame[HEADER_LEN + GOSSIP_LEN..]].concat();
    set_lengths(&mut plain, number(frame, at::COUNT) - 1);
    plain.into()
}

/// Returns the version in the greeting of a frame, if it has one.
fn greeting(frame: &[u8]) -> Option<u16> {
    let (header, body) = frame.split_first_chunk()?;
    version_in(body.first_chunk().filter(|_| is_heartbeat(header) && number(header, at::COUNT) > 0)?)
}

/// Returns the version in a gossip entry that is a greeting.
pub(super) fn version_in(entry: &[u8; GOSSIP_LEN]) -> Option<u16> {
    let digits = core::str::from_utf8(entry[..ID_LEN].strip_prefix(NAME_START)?).ok()?;
    u16::from_str_radix(digits, 16).ok().filter(|_| number(entry, gossip_at::FLAGS) == Flags::NOADDR.0)
}

fn is_heartbeat(header: &[u8; HEADER_LEN]) -> bool {
    matches!(number(header, at::TYPE), kind::PING | kind::PONG | kind::MEET)
}

fn number(bytes: &[u8], at: usize) -> u16 {
    u16::from_be_bytes(take(bytes, at))
}

/// Writes the number of gossip entries, and the length that the frame has.
fn set_lengths(frame: &mut [u8], count: u16) {
    let totlen = u32::try_from(frame.len()).unwrap_or(u32::MAX);
    frame[at::TOTLEN..][..4].copy_from_slice(&totlen.to_be_bytes());
    frame[at::COUNT..][..2].copy_from_slice(&count.to_be_bytes());
}
