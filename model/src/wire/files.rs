//! The report about a node's files, in 30 reserved bytes of the header. Other servers may give these bytes
//! a meaning, so they are written and read only between Slotproof nodes ([`super::PeerProgram`]).
//!
//! An extension of a heartbeat would be the usual place, but Redis 7.0 logs a warning for each one that
//! it does not know. No step of the core reads the report, so it is no part of a [`crate::Message`].
//!
//! The bytes are a signature (2), the boot (4), and the history (6) and the offset (6) of what is
//! written and of what is durable. All are big-endian.

use super::{HEADER_LEN, at};
use crate::types::files::{FileReport, Progress};

const SIGNATURE: [u8; 2] = [0x51, 0x07];
/// How many bytes a history and an offset have.
const NUMBER_LEN: usize = 6;

/// Where the report is in a frame.
pub const FILE_REPORT: core::ops::Range<usize> = at::UNUSED..at::PPORT;

/// Writes a report into an encoded message. A number that is too great is written as the greatest
/// one, which only promises less.
///
/// # Panics
/// If `frame` is shorter than a header.
pub fn put_file_report(frame: &mut [u8], report: &FileReport) {
    let FileReport { written, durable, boot } = report;
    let numbers = [written.history, written.offset, durable.history, durable.offset];
    let numbers = numbers.map(|number| number.min((1 << (8 * NUMBER_LEN)) - 1).to_be_bytes());
    let numbers = numbers.iter().flat_map(|bytes| &bytes[8 - NUMBER_LEN..]).copied();
    let bytes = SIGNATURE.into_iter().chain(boot.to_be_bytes()).chain(numbers);
    frame[FILE_REPORT].iter_mut().zip(bytes).for_each(|(place, byte)| *place = byte);
}

/// Returns the report in a frame, if it has one. The bytes of another server may look like a report:
/// [`super::PeerProgram::read`] tells them apart.
pub fn file_report(frame: &[u8]) -> Option<FileReport> {
    let bytes = frame.first_chunk::<HEADER_LEN>()?[FILE_REPORT].strip_prefix(&SIGNATURE)?;
    let (boot, numbers) = bytes.split_first_chunk::<4>()?;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    let mut numbers = numbers.chunks(NUMBER_LEN).map(number);
    let mut progress = || Some(Progress { history: numbers.next()?, offset: numbers.next()? });
    Some(FileReport { written: progress()?, durable: progress()?, boot: u32::from_be_bytes(*boot) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{decode, encode};
    use crate::{Body, Config, Message, NodeId, NodeState};

    #[test]
    fn a_report_travels_beside_the_message() {
        let config = Config::default();
        let header = NodeState::new(NodeId::from_seed(1), &config).header(&config);
        let message = Message { header, body: Body::AuthAck };
        let mut frame = encode(&message);
        assert_eq!(file_report(&frame), None);
        let written = Progress { history: 1_800_000_000_000, offset: u64::MAX };
        let report = FileReport { written, durable: Progress { history: 3, offset: 4 }, boot: u32::MAX };
        put_file_report(&mut frame, &report);
        let written = Progress { offset: 0xffff_ffff_ffff, ..written };
        assert_eq!(file_report(&frame), Some(FileReport { written, ..report }));
        assert_eq!(decode(&frame), Ok(message));
        assert_eq!(file_report(&frame[..HEADER_LEN - 1]), None);
    }
}
