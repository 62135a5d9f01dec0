//! Asks a node on its port of the cluster bus for its name and its role.
//!
//! The bus has no password and no limit of clients, so it answers when the port for clients refuses.
//! The PING has an unknown name, and changes nothing there.

use std::io;

use slotproof_model::shard::{Bus, Limit};
use slotproof_model::{
    Address, Body, Epoch, Flags, Header, Heartbeat, Message, NodeId, SLOTS, SlotSet, wire,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The greatest length of an answer, in bytes.
const MAX_ANSWER: usize = 4 << 20;

/// Returns the header of the PONG of the node at this address.
pub(crate) async fn header_at(ip: &str, bus_port: u16) -> io::Result<Header> {
    let ask = async {
        let mut stream = TcpStream::connect((ip, bus_port)).await?;
        stream.write_all(&ping()).await?;
        let mut frame = vec![0; 8];
        stream.read_exact(&mut frame).await?;
        frame.resize(frame_length(&frame)?, 0);
        stream.read_exact(&mut frame[8..]).await?;
        header_of(&frame)
    };
    tokio::time::timeout(crate::cluster::limit(Limit::Answer), ask).await?
}

/// Returns the result of a question as the model takes it.
pub(crate) fn shown(result: io::Result<Header>) -> Bus {
    match result.map_err(|e| e.kind()) {
        Ok(header) => Bus::Node { name: header.sender, master: header.master },
        Err(io::ErrorKind::ConnectionRefused) => Bus::Closed,
        // The time limit of a blocked read ends in this error.
        Err(io::ErrorKind::WouldBlock) => Bus::Silent,
        Err(_) => Bus::Unknown,
    }
}

/// Returns the frame of the question.
pub(crate) fn ping() -> Vec<u8> {
    let word = || u128::from(ahash::RandomState::new().hash_one(0u8));
    let header = Header {
        sender: NodeId::from_seed(word() << 64 | word()),
        current_epoch: Epoch::ZERO,
        config_epoch: Epoch::ZERO,
        offset: 0,
        slots: SlotSet::new(SLOTS),
        master: None,
        address: Address::default(),
        flags: Flags::MASTER,
        state_ok: false,
        paused: false,
        force_ack: false,
    };
    let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
    wire::encode(&Message { header, body })
}

/// Returns the length of the answer that begins with these eight bytes.
pub(crate) fn frame_length(head: &[u8]) -> io::Result<usize> {
    Ok(wire::frame_length(head, MAX_ANSWER).ok().flatten().ok_or(io::ErrorKind::InvalidData)?)
}

/// Reads the answer.
pub(crate) fn header_of(frame: &[u8]) -> io::Result<Header> {
    Ok(wire::decode(frame).map_err(|_| io::ErrorKind::InvalidData)?.header)
}
