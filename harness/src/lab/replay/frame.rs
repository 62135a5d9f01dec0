//! A message of the bus together with its bytes, so that a line passes on what the model does not read:
//! extensions, unknown mflags, and packets with Valkey's light header.

use std::io::{self, Read};
use std::ops::{Deref, DerefMut};

use slotproof_model::wire::{decode, encode_like, frame_length, light_packet};
use slotproof_model::{Address, Body, Epoch, Flags, Header, Heartbeat, Message, NodeId, SLOTS, SlotSet};

/// No message of a replay is longer.
const MAX_FRAME_BYTES: usize = 1 << 20;

/// A message, and the packet that it was read from or is modelled on.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    message: Message,
    original: Vec<u8>,
}

impl Frame {
    /// Returns a message whose header has no epochs and no slots. With `like`, it shows the same
    /// abilities of the sender as that packet.
    pub(super) fn forged(sender: NodeId, body: Body, like: Option<&Self>) -> Self {
        let header = Header {
            sender,
            current_epoch: Epoch::ZERO,
            config_epoch: Epoch::ZERO,
            offset: 0,
            slots: SlotSet::new(SLOTS),
            master: None,
            address: Address::default(),
            flags: Flags::MASTER.with(Flags(like.map_or(0, |like| like.header.flags.0 & ABILITIES.0))),
            state_ok: true,
            paused: false,
            force_ack: false,
        };
        Self {
            message: Message { header, body },
            original: like.map_or(Vec::new(), |it| it.original.clone()),
        }
    }

    /// Changes the type of a heartbeat.
    pub(super) fn into_heartbeat(mut self, new: Heartbeat) -> Self {
        if let Body::Heartbeat { kind, .. } = &mut self.message.body {
            *kind = new;
        }
        self
    }

    /// Whether it has a light header. Only the type of such a message is known.
    pub(super) fn is_light(&self) -> bool {
        light_packet(&self.original).is_some()
    }

    /// Returns its bytes, with the changes that were made to the message.
    pub(super) fn encode(&self) -> Vec<u8> {
        if self.is_light() { self.original.clone() } else { encode_like(&self.message, &self.original) }
    }

    fn read(from: &mut impl Read) -> io::Result<Self> {
        let mut original = vec![0; 16];
        from.read_exact(&mut original)?;
        let light = light_packet(&original);
        let length = match light {
            Some((_, length)) => Some(length).filter(|length| *length <= MAX_FRAME_BYTES),
            None => frame_length(&original, MAX_FRAME_BYTES).map_err(io::Error::other)?,
        };
        original.resize(length.ok_or_else(|| io::Error::other("the packet is too long"))?, 0);
        from.read_exact(&mut original[16..])?;
        let message = match light {
            Some((kind, _)) => Self::forged(NodeId::from_seed(u128::MAX), Body::Other(kind), None).message,
            None => decode(&original).map_err(io::Error::other)?,
        };
        Ok(Self { message, original })
    }
}

/// The flags of a header that say what its sender understands: extensions, light headers and a
/// repeated MEET. Valkey takes them from each message.
const ABILITIES: Flags = Flags(1024 | 2048 | 4096);
/// The flag with which a Valkey replica says that its master has failed.
pub(super) const MASTER_FAILED: Flags = Flags(8192);

impl Deref for Frame {
    type Target = Message;

    fn deref(&self) -> &Message {
        &self.message
    }
}

impl DerefMut for Frame {
    fn deref_mut(&mut self) -> &mut Message {
        &mut self.message
    }
}

/// Reads messages until one is invalid, `came` fails, or the connection ends.
pub(super) fn frames(mut from: impl Read, mut came: impl FnMut(Frame) -> io::Result<()>) -> io::Result<()> {
    loop {
        came(Frame::read(&mut from)?)?;
    }
}

#[cfg(test)]
mod tests {
    use slotproof_model::GossipEntry;
    use slotproof_model::wire::{GOSSIP_LEN, HEADER_LEN};

    use super::*;

    #[test]
    fn an_edited_heartbeat_keeps_its_extensions_and_flags() -> io::Result<()> {
        let (node, address) = (NodeId::from_seed(2), Address::default());
        let entry = GossipEntry { node, address, flags: Flags::MASTER, ping_sent: 0, pong_received: 0 };
        let body =
            Body::Heartbeat { kind: Heartbeat::Ping, gossip: vec![entry], hostname: Some("id".into()) };
        let mut sent = Frame::forged(NodeId::from_seed(1), body, None);
        sent.header.flags = Flags::MASTER.with(ABILITIES).with(MASTER_FAILED);
        let mut bytes = sent.encode();
        // The host name becomes an extension of the type 3, which the model does not read.
        bytes[HEADER_LEN + GOSSIP_LEN + 5] = 3;
        let mut frame = Frame::read(&mut &bytes[..])?;
        assert_eq!(frame.encode(), bytes);
        frame.body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        let edited = frame.encode();
        assert_eq!(edited[HEADER_LEN..], bytes[HEADER_LEN + GOSSIP_LEN..]);
        assert_eq!(*Frame::read(&mut &edited[..])?, *frame);
        let forged = Frame::forged(NodeId::from_seed(1), Body::Fail(node), Some(&frame)).encode();
        assert_eq!(Frame::read(&mut &forged[..])?.header.flags, Flags::MASTER.with(ABILITIES));
        Ok(())
    }

    #[test]
    fn a_light_packet_passes_unchanged() -> io::Result<()> {
        let bytes = [b"RCmb".as_slice(), &[0, 0, 0, 24, 0, 1, 0, 0, 0x80, 4, 0, 0], &[0; 8]].concat();
        let frame = Frame::read(&mut &bytes[..])?;
        assert_eq!((frame.type_number(), frame.encode()), (4, bytes));
        Ok(())
    }
}
