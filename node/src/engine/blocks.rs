//! Keeps the blocks of an import, and the messages of idempotent producers, from the replicas that cannot read
//! them. [`OwnPart`] has the rules.
//!
//! All replicas share one stream. So a master puts such a request there only if all readers have named the
//! capability, and pass it on to none that has not. A reader without it that comes later gets a dump.

use slotproof_model::shard::OwnPart;

use super::{Control, Place, Server};

/// The capability of REPLCONF.
pub(crate) const BLOCKS_CAPABILITY: &str = "slotproof-blocks";

impl Control {
    /// Whether this server can execute a block.
    pub(crate) fn knows_blocks(&self) -> bool {
        self.commands.find(b"restore").is_some_and(|command| command.full_name == "restore")
    }

    /// Whether the stream may get a block. That of a master is passed on in any case.
    pub(crate) fn replicas_take_blocks(&self) -> bool {
        OwnPart::may_grow(self.replication.master.is_some(), self.has_plain_readers())
    }

    /// Whether a replica, or a replica of that one, cannot read blocks.
    pub(crate) fn has_plain_readers(&self) -> bool {
        let mut readers = self.replicas().filter(|(_, replica)| !replica.only_dump);
        readers.any(|(session, replica)| !session.reads_blocks || replica.report.has_plain_readers)
    }

    /// Whether a client that has the stream up to this offset cannot read the rest.
    pub(crate) fn misses_block(&self, client: Place, position: u64) -> bool {
        self.replication.blocks.part.bars(self.clients[client].reads_blocks, position)
    }
}

impl Server<'_> {
    /// Notes the end of the stream if it has just got a block, and disconnects the readers that cannot read it.
    pub(crate) fn note_blocks(&mut self) {
        let control = &mut *self.control;
        if !std::mem::take(&mut control.replication.blocks.is_coming) {
            return;
        }
        let end = control.replication.position();
        control.replication.blocks.part.note(end);
        for client in control.replication.replicas.clone() {
            let position = control.clients[client].replica.as_ref().and_then(|replica| replica.needs());
            if position.is_some_and(|position| control.misses_block(client, position)) {
                let name = control.clients[client].replica_name();
                control.log.warning(&format!(
                    "Replica {name} cannot read a part of the stream that only Slotproof has, so it needs a new dump"
                ));
                control.clients[client].kill();
            }
        }
    }
}
