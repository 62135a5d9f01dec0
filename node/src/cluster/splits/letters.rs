//! Carries the messages of the splits over the cluster bus.
//!
//! A *letter* has the messages of one turn for one shard, or one call with the values of its keys. It travels in
//! *pieces*, each in a module message, which other servers ignore. A long letter waits for room on its connection,
//! so heartbeats and short letters pass it. Any letter may be lost, and the splits repeat what matters.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use slotproof_model::split::{Call, Key, Message, Parcel, Remark};
use slotproof_model::{Body, NodeId, Slot, key_slot, wire};

use crate::cluster::Cluster;
use crate::cluster::bus::clocks::Millis;
use crate::commands::transfer::{self, Moved};
use crate::config::key;
use crate::data::Outline;
use crate::engine::Server;
use crate::rdb::dump;

const MODULE: [u8; 8] = *b"Slotspl\0";
const VERSION: u8 = 1;
/// The greatest number of bytes in a piece. A further one is sent while fewer than four wait on the connection.
const PIECE: usize = 256 << 10;
/// The values of one call have at most this number of bytes. A letter may have as many again for its messages.
const MOST_VALUES: usize = 1 << 30;
/// A shorter string is not compressed. That would take longer than all other work for its key.
const LEAST_COMPRESSED: usize = 512;

/// The payloads of `values` follow it, as DUMP writes them.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Letter {
    pub(super) from: u64,
    pub(super) to: u64,
    /// Each message, with the slots for which it is the same.
    pub(super) items: Vec<(Message<u64, Key>, Remark, Vec<Slot>)>,
    /// The value of each key of a call, unless that has expired. The list is empty if the
    /// payloads are too long.
    pub(super) values: Option<Vec<Option<Value>>>,
}

/// The expiry of a key, and the length of its payload.
type Value = (Option<i64>, usize);
/// The next piece of a long letter, all its bytes, and the slot whose keys it has.
type Sending = (Place, Vec<u8>, Option<Slot>);

/// What stands before the bytes of a piece.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Place {
    letter: u64,
    offset: usize,
    total: usize,
}

/// The long letters that are on their way.
#[derive(Debug, Default)]
pub(in crate::cluster) struct Mail {
    last: u64,
    /// The letters for each node.
    outgoing: BTreeMap<NodeId, VecDeque<Sending>>,
    /// The letter that each node is sending, and when its last piece has come.
    incoming: BTreeMap<NodeId, (u64, Vec<u8>, Millis)>,
}

impl Mail {
    pub(super) fn is_sending(&self) -> bool {
        !self.outgoing.is_empty()
    }
}

/// Returns the piece in a message of the bus. One of a later version is empty.
pub(in crate::cluster) fn piece_in(body: &Body) -> Option<&[u8]> {
    let Body::Module { id: MODULE, kind, payload } = body else { return None };
    Some(if *kind == VERSION { payload } else { &[] })
}

impl Letter {
    /// Adds the values of these keys, and returns their payloads.
    fn pack(&mut self, server: &Server<'_>, keys: &[Key]) -> Vec<u8> {
        let compresses = server.control.config.yes(key::RDBCOMPRESSION);
        let (mut values, mut payloads) = (Vec::new(), Vec::new());
        for key in keys {
            values.push(server.data.dbs[0].get_even_expired(key).map(|(value, expiry)| {
                let is_short = matches!(Outline::of(value), Outline::Str(len) if len < LEAST_COMPRESSED);
                let payload = dump(value, compresses && !is_short, &server.data.encoding_limits);
                payloads.extend_from_slice(&payload);
                (expiry, payload.len())
            }));
            if payloads.len() > MOST_VALUES {
                (values, payloads) = (Vec::new(), Vec::new());
                break;
            }
        }
        self.values = Some(values);
        payloads
    }

    /// Returns the keys of a call with their values, or the error with which RESTORE would refuse one of them.
    pub(super) fn unpack<'a>(
        &self,
        server: &Server<'_>,
        (slot, keys): (Slot, &'a [Key]),
        mut payloads: &'a [u8],
        replaces: bool,
    ) -> Result<Vec<Moved<'a>>, Box<str>> {
        let values = self.values.as_ref().filter(|values| values.len() == keys.len());
        let values = values.ok_or("ERR The keys of one MIGRATE may have at most 1 GiB")?;
        let mut moved = Vec::new();
        for (key, (expiry, len)) in keys.iter().zip(values).filter_map(|(key, value)| Some((key, (*value)?)))
        {
            let payload = payloads.split_off(..len).filter(|_| key_slot(key) == slot);
            let payload = payload.ok_or("ERR The call is damaged")?;
            moved.push(transfer::check_moved(server, key, payload, expiry, replaces)?);
        }
        Ok(moved)
    }
}

impl Cluster {
    /// Sends the messages that may leave, and further pieces of long letters.
    pub(super) fn send_letters(&mut self, server: &mut Server<'_>) {
        let from = self.core.led_shard().unwrap_or_default();
        let empty = |to| Letter { from, to, items: Vec::new(), values: None };
        let mut letters = BTreeMap::new();
        for Parcel { peer, slot, message, remark } in server.control.splits.table.take_parcels() {
            if let Message::Call { call: Call::Keys(keys), .. } = &message {
                if !self.mail.outgoing.values().flatten().any(|(.., sent)| *sent == Some(slot)) {
                    let mut letter = empty(peer);
                    let payloads = letter.pack(server, keys);
                    letter.items.push((message, remark, vec![slot]));
                    self.send_letter(&letter, &payloads, Some(slot));
                }
                continue;
            }
            let items = &mut letters.entry(peer).or_insert_with(|| empty(peer)).items;
            match items.last_mut().filter(|last| (&last.0, &last.1) == (&message, &remark)) {
                Some((.., slots)) => slots.push(slot),
                None => items.push((message, remark, vec![slot])),
            }
        }
        letters.values().for_each(|letter| self.send_letter(letter, &[], None));
        self.send_pieces();
        let (now, timeout) = (self.now(), self.node_timeout);
        self.mail.incoming.retain(|_, (.., heard)| now - *heard < timeout);
    }

    fn piece_len(&self) -> usize {
        PIECE.min(self.link_limit / 8).max(1024)
    }

    fn send_letter(&mut self, letter: &Letter, payloads: &[u8], keys_of: Option<Slot>) {
        let (Some(node), Ok(mut bytes)) = (self.core.master_of_shard(letter.to), postcard::to_vec(letter))
        else {
            return;
        };
        bytes.extend_from_slice(payloads);
        self.mail.last += 1;
        let place = Place { letter: self.mail.last, offset: 0, total: bytes.len() };
        match bytes.len() <= self.piece_len() {
            true => {
                self.greeted_link(&node).into_iter().for_each(|link| self.send_piece(link, place, &bytes))
            }
            false => self.mail.outgoing.entry(node).or_default().push_back((place, bytes, keys_of)),
        }
    }

    fn send_pieces(&mut self) {
        let (mut outgoing, len) = (std::mem::take(&mut self.mail.outgoing), self.piece_len());
        outgoing.retain(|node, letters| {
            let Some(link) = self.greeted_link(node) else { return false };
            while self.links.get(link).is_some_and(|it| it.channel.queued.get() < 4 * len)
                && let Some((place, bytes, _)) = letters.front_mut()
            {
                let end = place.total.min(place.offset + len);
                self.send_piece(link, *place, &bytes[place.offset..end]);
                place.offset = end;
                letters.pop_front_if(|(place, ..)| place.offset == place.total);
            }
            !letters.is_empty()
        });
        self.mail.outgoing = outgoing;
    }

    fn send_piece(&mut self, link: u64, place: Place, bytes: &[u8]) {
        let payload = [&postcard::to_vec(&place).unwrap_or_default(), bytes].concat().into();
        let body = Body::Module { id: MODULE, kind: VERSION, payload };
        let mut frame =
            wire::encode(&slotproof_model::Message { header: self.core.header(&self.config), body });
        self.add_report(link, &mut frame);
        self.links.send(link, frame, self.link_limit);
    }

    /// Takes a piece that a known node has sent. A letter with a gap is dropped.
    pub(in crate::cluster) fn read_piece(&mut self, server: &mut Server<'_>, from: NodeId, piece: &[u8]) {
        let Ok((Place { letter, offset, total }, bytes)) = postcard::take_from_bytes(piece) else { return };
        let mut whole = Vec::new();
        if offset > 0 || bytes.len() < total {
            match self.mail.incoming.remove(&from) {
                _ if total > 2 * MOST_VALUES || offset.saturating_add(bytes.len()) > total => return,
                Some((earlier, start, _)) if (earlier, start.len()) == (letter, offset) => whole = start,
                _ if offset > 0 => return,
                _ => {}
            }
            if whole.try_reserve(bytes.len()).is_err() {
                return;
            }
            whole.extend_from_slice(bytes);
            if whole.len() < total {
                self.mail.incoming.insert(from, (letter, whole, self.now()));
                return;
            }
        }
        match postcard::take_from_bytes(if whole.is_empty() { bytes } else { &whole }) {
            Ok((letter, payloads)) => self.read_letter(server, &letter, payloads),
            Err(_) => {
                self.log.warning(&format!("Dropped on the cluster bus: a damaged letter of node {from}"))
            }
        }
    }
}
