//! What a proxy of the bus needs to pass on the parts of a packet that a [`Message`] does not have.

use super::{GOSSIP_LEN, HEADER_LEN, MFLAG_FORCE_ACK, MFLAG_PAUSED, SIGNATURE, at, encode, kind, take};
use crate::message::{Body, Message};

/// The length of Valkey's light header, which has no sender, epochs or slots.
const LIGHT_HEADER_LEN: usize = 16;
/// The bit of the type that marks a light header.
const LIGHT: u16 = 0x8000;

/// Returns the type and the length of the packet that begins with `bytes`, if it has a light header.
pub fn light_packet(bytes: &[u8]) -> Option<(u16, usize)> {
    let header = bytes.first_chunk::<LIGHT_HEADER_LEN>().filter(|header| header.starts_with(&SIGNATURE))?;
    let number = u16::from_be_bytes(take(header, at::TYPE));
    let length = usize::try_from(u32::from_be_bytes(take(header, at::TOTLEN))).ok()?;
    (number & LIGHT != 0 && length >= LIGHT_HEADER_LEN).then_some((number & !LIGHT, length))
}

/// Like [`encode`], with the mflags of `original` that a [`Message`] does not have. If both are
/// heartbeats, the extensions of `original` replace the host name. An `original` that is no whole
/// packet adds nothing.
pub fn encode_like(message: &Message, original: &[u8]) -> Vec<u8> {
    let Some((header, body)) = original.split_first_chunk::<HEADER_LEN>() else { return encode(message) };
    let was_heartbeat = u16::from_be_bytes(take(header, at::TYPE)) <= kind::MEET;
    let gossip_len = usize::from(u16::from_be_bytes(take(header, at::COUNT))) * GOSSIP_LEN;
    let extensions = body.get(gossip_len..).filter(|_| was_heartbeat);
    let mut out = encode(message);
    if let (Body::Heartbeat { .. }, Some(extensions)) = (&message.body, extensions) {
        let count = usize::from(u16::from_be_bytes(take(&out, at::COUNT)));
        out.truncate(HEADER_LEN + count * GOSSIP_LEN);
        out.extend(extensions);
        let Ok(totlen) = u32::try_from(out.len()) else { return encode(message) };
        out[at::TOTLEN..][..4].copy_from_slice(&totlen.to_be_bytes());
        out[at::EXTENSIONS..][..2].copy_from_slice(&header[at::EXTENSIONS..][..2]);
    }
    out[at::MFLAGS] |= header[at::MFLAGS] & !(MFLAG_PAUSED | MFLAG_FORCE_ACK);
    out[at::MFLAGS + 1..HEADER_LEN].copy_from_slice(&header[at::MFLAGS + 1..]);
    out
}
