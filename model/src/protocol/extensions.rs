//! What the heartbeats of Redis 7.2 and Valkey carry beside gossip: the shard id of the sender, and
//! the nodes that it has forgotten.
//!
//! The servers send both as extensions. Here they are marked entries at the end of the gossip
//! section. The marks include *handshake*, which the gossip of no server has. A node with the rules
//! `redis_7_0` or `hardened` sends no such entry, and skips those that it receives.

use std::collections::BTreeSet;

use crate::input::{Delay, Timer};
use crate::message::GossipEntry;
use crate::protocol::step::StepContext;
use crate::rules::Rules;
use crate::state::NodeState;
use crate::types::address::{Address, Flags};
use crate::types::id::NodeId;
use crate::types::shard_id::ShardId;

const MARK: Flags = Flags(0x8000).with(Flags::HANDSHAKE).with(Flags::NOADDR);
const FORGOTTEN: Flags = MARK;
const FOUNDER: Flags = MARK.with(Flags::MASTER);
const DRAWN_BY: Flags = MARK.with(Flags::REPLICA);

/// The extensions of one heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Extensions {
    pub(crate) shard: Option<ShardId>,
    pub(crate) forgotten: BTreeSet<NodeId>,
}

impl Extensions {
    /// Returns the gossip of a heartbeat without the marked entries, and what those entries say.
    pub(crate) fn split(entries: &[GossipEntry]) -> (&[GossipEntry], Self) {
        let is_marked = |entry: &&GossipEntry| [FORGOTTEN, FOUNDER, DRAWN_BY].contains(&entry.flags);
        let (gossip, marked) =
            entries.split_at(entries.len() - entries.iter().rev().take_while(is_marked).count());
        let with = |mark: Flags| marked.iter().filter(move |entry| entry.flags == mark);
        let shard = with(FOUNDER).zip(with(DRAWN_BY)).next().map(|(founder, by)| ShardId {
            founder: founder.node,
            drawn_by: by.node,
            number: founder.ping_sent,
        });
        (gossip, Self { shard, forgotten: with(FORGOTTEN).map(|entry| entry.node).collect() })
    }

    /// Returns the marked entries, which follow the gossip.
    pub(crate) fn entries(&self) -> impl Iterator<Item = GossipEntry> {
        let shard =
            self.shard.iter().flat_map(|id| [(id.founder, FOUNDER, id.number), (id.drawn_by, DRAWN_BY, 0)]);
        let all = self.forgotten.iter().map(|&node| (node, FORGOTTEN, 0)).chain(shard);
        all.map(|(node, flags, ping_sent)| GossipEntry {
            node,
            address: Address::default(),
            flags,
            ping_sent,
            pong_received: 0,
        })
    }
}

impl NodeState {
    /// Returns the extensions of a heartbeat that I send now, to a node that I know or to a stranger.
    pub(crate) fn extensions(&self, is_known: bool, rules: &Rules) -> Extensions {
        if !is_known && !rules.extensions_reach_strangers {
            return Extensions::default();
        }
        Extensions {
            shard: rules.shard_ids.then(|| self.shard_of(&self.me)),
            forgotten: if rules.forget_spreads { self.blacklist.clone() } else { BTreeSet::new() },
        }
    }

    /// Like [`Self::extensions`], for one receiver. A node that I meet of my own accord has not shown yet
    /// that it understands extensions, so it gets none.
    pub(crate) fn extensions_for(&self, to: Option<NodeId>, rules: &Rules) -> Extensions {
        match to.and_then(|id| self.peer(&id)).filter(|peer| peer.in_handshake()) {
            Some(peer) if peer.flags.any(Flags::MEET) => Extensions::default(),
            Some(_) => self.extensions(false, rules),
            None => self.extensions(to.is_some(), rules),
        }
    }

    /// Reads the extensions in a heartbeat of a known node. I forget each node that is on the
    /// blacklist of the sender, except myself and my master. A sender without a shard id is in the
    /// shard of its master.
    ///
    /// - **Source**: none, it is `clusterProcessPingExtensions` of Redis 7.2 and Valkey
    /// - **Switches**: `forget_spreads`, `shard_ids`, `extensions_reach_strangers`
    /// - **Worlds**: `redis8-forget-spreads`, `redis8-forget-missed`, `upgrade-failover`
    pub(crate) fn read_extensions(&mut self, sender: &NodeId, told: &Extensions, cx: &mut StepContext<'_>) {
        for id in told.forgotten.iter().filter(|_| cx.config.rules.forget_spreads) {
            if self.index(id).is_some() && *id != self.me && self.myself().master != Some(*id) {
                self.blacklist.insert(*id);
                self.arm(Timer::BlacklistExpires(*id), Delay::Blacklist, cx.out);
                self.forget_peer(id, cx);
            }
        }
        if cx.config.rules.shard_ids {
            let shard = told.shard.unwrap_or_else(|| self.shard_of(&self.top_master(sender)));
            self.update_shard_id(sender, shard, &cx.config.rules);
        }
    }
}
