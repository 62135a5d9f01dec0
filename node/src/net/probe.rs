//! Asks a node on its port of the cluster bus for its name and its role.
//!
//! The bus answers this without a password and has no limit of clients, so it answers when the port for
//! clients refuses.
//! The PING has an unknown name, and changes nothing there.

use std::io::{self, ErrorKind};
use std::time::Duration;

use slotproof_model::shard::{Bus, Limit};
use slotproof_model::{
    Address, Body, Epoch, Flags, Header, Heartbeat, Message, NodeId, SLOTS, SlotSet, wire,
};

use super::client::Found;
use super::{Client, Dialer};

/// The greatest length of an answer, in bytes.
const MAX_ANSWER: usize = 4 << 20;

/// Returns what the bus at this address shows.
pub(crate) async fn ask(dialer: &Dialer, ip: &str, bus_port: u16) -> Bus {
    let limit = Duration::from_millis(Limit::Answer.millis(0));
    let ask = async {
        let mut client = Client::new(dialer.dial(ip, bus_port, limit).await?);
        client.write(&ping()).await?;
        client.read(header).await
    };
    shown(tokio::time::timeout(limit, ask).await.unwrap_or_else(|late| Err(late.into())))
}

/// Like [`ask`], but the thread waits, and the connection and the answer each have a time limit.
pub(crate) fn ask_blocking(dialer: &Dialer, ip: &str, bus_port: u16) -> Bus {
    let [connect, answer] = [Limit::Connect, Limit::Answer].map(|it| Duration::from_millis(it.millis(0)));
    shown(dialer.dial_blocking(ip, bus_port, connect).and_then(|mut connection| {
        let mut client = Client::new(&mut connection);
        client.write_within(&ping(), answer)?;
        client.read_within(answer, header)
    }))
}

/// Returns the result of a question as the model takes it.
fn shown(result: io::Result<Header>) -> Bus {
    match result.map_err(|e| e.kind()) {
        Ok(header) => Bus::Node { name: header.sender, master: header.master },
        Err(ErrorKind::ConnectionRefused) => Bus::Closed,
        // The time limit of a blocked read ends in this error.
        Err(ErrorKind::WouldBlock) => Bus::Silent,
        Err(_) => Bus::Unknown,
    }
}

/// Returns the frame of the question.
fn ping() -> Vec<u8> {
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

/// Reads the header of a frame.
fn header(bytes: &[u8]) -> Found<Header> {
    let len = wire::frame_length(bytes, MAX_ANSWER).map_err(|_| ErrorKind::InvalidData)?;
    let Some(frame) = len.and_then(|len| bytes.get(..len)) else { return Ok(None) };
    Ok(Some((wire::decode(frame).map_err(|_| ErrorKind::InvalidData)?.header, frame.len())))
}
