//! Lets one run at a time change a shard.
//!
//! A run subscribes to a channel at each node of the shard, and then counts the subscribers. Of two
//! runs, the one that counts last sees the other. A subscription writes no key, ends with its
//! process, and is exempt from the directive `timeout`.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;

use crate::admin::client::{Access, Peer};
use crate::admin::manager::Console;
use crate::admin::manager::sightings::Addresses;
use crate::admin::observe::Reading;
use crate::admin::reshard::BARRIER_CHANNEL;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

const CHANNEL: &str = "slotproof:claim";
/// How long a run waits for another one.
const WAIT_LIMIT: Duration = Duration::from_secs(30);
/// How often a subscription is repeated, so that it outlives a closed connection or a restart.
const RENEWAL: Duration = Duration::from_secs(1);

/// The nodes that this run has claimed. A subscription ends when its sender is dropped.
#[derive(Default)]
pub(super) struct Claim(BTreeMap<NodeId, Option<Sender<()>>>);

impl Claim {
    /// Claims further nodes. Returns whether it had to wait for another run.
    ///
    /// # Errors
    /// When that run does not end in time, or a node does not answer.
    pub(super) fn extend(
        &mut self,
        console: &mut dyn Console,
        nodes: &Addresses,
        access: &Access,
    ) -> Result<bool> {
        let new = Vec::from_iter(nodes.iter().filter(|(id, _)| !self.0.contains_key(id)));
        let deadline = Instant::now() + WAIT_LIMIT;
        let mut has_waited = false;
        let held = loop {
            let contested = match attempt(new.iter().map(|(_, address)| *address), access, has_waited)? {
                Ok(held) => break held,
                Err(address) => address,
            };
            if Instant::now() >= deadline {
                return Err(failed(format!(
                    "another run of slotproof is changing the shard of {contested}. Run this command again when it has \
                     ended. CLIENT LIST TYPE pubsub at that node shows its address and its process"
                )));
            }
            if !std::mem::replace(&mut has_waited, true) {
                console.step(format_args!(
                    "Another run is changing the shard of {contested}. Waiting up to {WAIT_LIMIT:?} for its end."
                ));
            }
            // Two runs that have seen each other must not try again at the same moment.
            thread::park_timeout(Duration::from_millis(100 + RandomState::new().hash_one(0) % 900));
        };
        if held.iter().any(|it| it.as_ref().is_none_or(|it| it.channel != CHANNEL)) {
            console.warn(format_args!(
                "It is not known whether another run changes these shards. To exclude that, grant \
                 +subscribe +pubsub|numsub &{CHANNEL}."
            ));
        }
        for ((id, _), subscription) in new.into_iter().zip(held) {
            self.0.insert(*id, subscription.map(|it| it.keep(access.clone())).transpose()?);
        }
        Ok(has_waited)
    }

    /// Releases all nodes but these.
    pub(super) fn retain(&mut self, nodes: &Addresses) {
        self.0.retain(|id, _| nodes.contains_key(id));
    }
}

/// Subscribes at each node, or else returns the address of a node that another run has claimed.
fn attempt<'a>(
    addresses: impl Iterator<Item = &'a String>,
    access: &Access,
    had_rival: bool,
) -> Result<Result<Vec<Option<Subscription>>, String>> {
    let mut held = Vec::new();
    for address in addresses {
        match Subscription::counted(address, access).or_else(|_| Subscription::counted(address, access))? {
            Some((_, 2..)) => return Ok(Err(address.clone())),
            found => held.push(found.map(|(subscription, _)| subscription)),
        }
    }
    if had_rival {
        // The other run may only have lost its connections. Then it is back after a renewal.
        thread::sleep(RENEWAL * 2);
        for subscription in held.iter().flatten() {
            if subscribers(&subscription.peer.address(), subscription.channel, access)? > Some(1) {
                return Ok(Err(subscription.peer.address()));
            }
        }
    }
    Ok(Ok(held))
}

struct Subscription {
    peer: Peer,
    channel: &'static str,
}

impl Subscription {
    /// Subscribes, and counts the subscribers. Returns `None` without the permissions. Users who
    /// have only those of a guarded move exclude each other on its channel.
    fn counted(address: &str, access: &Access) -> Result<Option<(Self, i64)>> {
        for channel in [CHANNEL, BARRIER_CHANNEL] {
            if let Some(subscription) = Self::open(address, channel, access)?
                && let Some(count) = subscribers(address, channel, access)?
            {
                return Ok(Some((subscription, count)));
            }
        }
        Ok(None)
    }

    fn open(address: &str, channel: &'static str, access: &Access) -> Result<Option<Self>> {
        let mut it = Self { peer: Peer::at(address, access)?, channel };
        // Unlike CLIENT SETNAME, this needs no permission.
        it.peer.call(&["HELLO", "2", "SETNAME", &format!("slotproof-pid-{}", std::process::id())])?;
        Ok(it.renew()?.then_some(it))
    }

    /// Subscribes, and skips the messages that have come. Returns whether the node accepts it.
    fn renew(&mut self) -> Result<bool> {
        let mut reply = self.peer.call(&["SUBSCRIBE", self.channel])?;
        loop {
            let Value::Array(words) = reply else { return Ok(false) };
            match words.first().and_then(Value::text).as_deref() {
                Some("message") => reply = self.peer.next_message()?,
                kind => return Ok(kind == Some("subscribe")),
            }
        }
    }

    /// Keeps the subscription until the result is dropped.
    fn keep(mut self, access: Access) -> Result<Sender<()>> {
        let (keeper, released) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            while released.recv_timeout(RENEWAL) == Err(RecvTimeoutError::Timeout) {
                if self.renew().is_err()
                    && let Ok(Some(new)) = Self::open(&self.peer.address(), self.channel, &access)
                {
                    self = new;
                }
            }
        })?;
        Ok(keeper)
    }
}

/// Counts the subscribers of a channel at one node, if the user may.
fn subscribers(address: &str, channel: &str, access: &Access) -> Result<Option<i64>> {
    let mut peer = Peer::at(address, access)?;
    let count = match peer.call(&["PUBSUB", "NUMSUB", channel])? {
        Value::Array(mut pair) => pair.pop(),
        // PUBLISH also counts the clients that subscribe to a pattern.
        _ if Reading::take_sections(&mut peer, &["stats"])?.says("pubsub_patterns", "0") => {
            Some(peer.call(&["PUBLISH", channel, "claim"])?)
        }
        _ => None,
    };
    Ok(if let Some(Value::Int(count)) = count { Some(count) } else { None })
}
