//! Writes keys to a master. A key appears whole or not at all, and no existing key is changed.
//!
//! A small key is one RESTORE with a payload of Redis 7.0, which all servers read. Any other key is built
//! under the name of a draft, and is renamed at the end.

use slotproof_node::data::{EncodingLimits, ValueRef};
use slotproof_node::persistence::aof::AofReader;
use slotproof_node::persistence::requests_for_key;
use slotproof_node::rdb;

use super::file::Entry;
use super::target::Master;
use crate::admin::client::Peer;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// A larger value is sent in parts, because RESTORE would block its node. No `proto-max-bulk-len` is lower.
const MAX_PAYLOAD: usize = 1 << 20;
/// Replies are read when the requests have this number of bytes.
const PIPELINE_BYTES: usize = 256 << 10;

/// Requests that have not been sent yet.
struct Pipeline<'p> {
    peer: &'p mut Peer,
    requests: Vec<Vec<Vec<u8>>>,
    bytes: usize,
}

impl Pipeline<'_> {
    fn add<'w>(&mut self, words: impl IntoIterator<Item = &'w [u8]>) -> Result<()> {
        let words: Vec<Vec<u8>> = words.into_iter().map(<[u8]>::to_vec).collect();
        self.bytes += words.iter().map(Vec::len).sum::<usize>();
        self.requests.push(words);
        if self.bytes >= PIPELINE_BYTES { self.send() } else { Ok(()) }
    }

    fn send(&mut self) -> Result<()> {
        /// The key is there already, or its draft has expired. The comparison at the end judges both.
        const HARMLESS: [&str; 2] = ["BUSYKEY", "ERR no such key"];
        let requests = std::mem::take(&mut self.requests);
        self.bytes = 0;
        for (words, reply) in requests.iter().zip(self.peer.call_all(&requests)?) {
            if matches!(&reply, Value::Error(e) if !HARMLESS.iter().any(|start| e.starts_with(start))) {
                // The further words are the user's data.
                return Err(self.peer.unexpected(&words[..2], &reply));
            }
        }
        Ok(())
    }
}

/// Writes those of the keys that the master does not have.
pub(super) fn write(master: &mut Master, entries: &[&Entry]) -> Result<()> {
    let mut pipeline = Pipeline { peer: &mut master.peer, requests: Vec::new(), bytes: 0 };
    for entry in entries {
        if entry.has_producers() {
            // Slotproof 0.1.3 has this command, but would drop the producers. It alone does not miss the key.
            pipeline.add([b"XCFGSET", master.drafts[&entry.slot].as_bytes()])?;
            pipeline.send()?;
        }
        // No request creates a pending entry that is deleted from its stream.
        let limit = if matches!(entry.value(), ValueRef::Stream(_)) { master.max_bulk } else { MAX_PAYLOAD };
        if entry.bytes <= limit && !entry.has_expiring_fields() {
            let payload = rdb::dump(entry.value(), false, &EncodingLimits::default());
            let expiry = entry.expiry.unwrap_or(0).to_string();
            pipeline.add([&b"RESTORE"[..], &entry.key, expiry.as_bytes(), &payload, b"ABSTTL"])?;
            continue;
        }
        let draft = master.drafts[&entry.slot].as_bytes();
        let mut reader = AofReader::new(0, i64::from(u32::MAX));
        for piece in requests_for_key(draft, entry.value(), entry.expiry).chunks(PIPELINE_BYTES) {
            reader.feed(piece);
            while reader.read().map_err(|damage| failed(damage.to_string()))? {
                pipeline.add(reader.request().iter())?;
            }
        }
        // A node that has refused a part, for example for lack of memory, would still rename the rest.
        pipeline.send()?;
        pipeline.add([&b"RENAMENX"[..], draft, &entry.key])?;
        pipeline.add([&b"UNLINK"[..], draft])?;
    }
    pipeline.send()
}

/// Sends EXISTS or UNLINK for each draft that an interrupted run may have left. Returns their number.
pub(super) fn for_drafts(master: &mut Master, command: &str) -> Result<usize> {
    let requests: Vec<Vec<&str>> = master.drafts.values().map(|name| vec![command, name]).collect();
    let replies = master.peer.call_all(&requests)?;
    let count = |reply: &Value| match reply {
        Value::Int(count) => Ok(usize::from(*count > 0)),
        other => Err(master.peer.unexpected(&[command], other)),
    };
    replies.iter().map(count).sum()
}
