//! Compresses the pieces of an RDB file, and computes its checksum. Both need no data set, so another thread does
//! this while clients are served.

use std::ops::Range;

use super::write::compressed;
use super::{crc64, lzf};

/// A part of a file that is not sealed yet.
#[derive(Debug, Default)]
pub(crate) struct Piece {
    pub(super) bytes: Vec<u8>,
    /// The strings that may be compressed, in their order. Each place begins with the length of its string.
    pub(super) strings: Vec<Range<usize>>,
    /// Whether the checksum follows.
    pub(super) ends_file: bool,
}

impl Piece {
    /// Returns the number of bytes before they are compressed.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.bytes.capacity() + self.strings.capacity() * size_of::<Range<usize>>()
    }
}

/// Bytes that stay as they are.
impl From<Vec<u8>> for Piece {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, ..Self::default() }
    }
}

/// Turns the pieces of one file into its bytes. The default computes no checksum.
#[derive(Debug, Default)]
pub(crate) struct Sealer {
    pub(super) crc: Option<u64>,
}

impl Sealer {
    /// Returns the bytes of the next piece.
    pub(crate) fn seal(&mut self, Piece { mut bytes, strings, ends_file }: Piece) -> Vec<u8> {
        let (mut out, mut copied, mut packer) = (Vec::new(), 0, lzf::Packer::default());
        for place in strings {
            let head = match bytes[place.start] >> 6 {
                0 => 1,
                1 => 2,
                _ => 5,
            };
            let text = &bytes[place.start + head..place.end];
            if let Some(packed) = packer.compress(text) {
                out.reserve(if copied == 0 { bytes.len() } else { 0 });
                out.extend_from_slice(&bytes[copied..place.start]);
                compressed(&mut out, packed, text.len());
                copied = place.end;
            }
        }
        if copied > 0 {
            out.extend_from_slice(&bytes[copied..]);
            bytes = out;
        }
        self.crc = self.crc.map(|crc| crc64(crc, &bytes));
        if ends_file {
            bytes.extend_from_slice(&self.crc.take().unwrap_or(0).to_le_bytes());
        }
        bytes
    }
}
