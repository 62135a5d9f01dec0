//! Sends MIGRATE to the port at which the source can reach the target, and tries this route without
//! moving a key.

use std::time::Duration;

use crate::admin::client::{Access, Peer, short};
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// The port of the bus is by default this much above the port that the cluster uses.
pub(crate) const BUS_OFFSET: u16 = 10_000;

/// The words with which MIGRATE quotes an error of its target.
pub(crate) const TARGET_REPLIED: &str = "ERR Target instance replied with error: ";

/// The host and the port that MIGRATE names.
pub(crate) type Route = (String, u16);

/// The result of [`Peer::try_route`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reached {
    /// The target has accepted the login, and has refused the key because of its slot.
    Yes,
    /// The source has got no answer from the target. Holds the error.
    NoAnswer(String),
    /// The target has answered something else. Holds the answer.
    Refused(String),
    /// The source has not tried it. Holds its answer.
    NotTried(String),
}

impl Peer {
    /// Whether the node speaks TLS in MIGRATE. If it does not report `tls-cluster`, its ports show it.
    ///
    /// # Errors
    /// When the node has both kinds of ports, and nothing shows which kind the cluster uses.
    pub(crate) fn migrates_with_tls(&mut self) -> Result<bool> {
        if let Some(value) = self.directive("tls-cluster")? {
            return Ok(value == "yes");
        }
        let [Some(plain), Some(tls)] = self.announced_ports()? else { return self.has_tls() };
        let saved = self.view()?.saved;
        let me = saved.nodes.iter().find(|node| node.id == saved.me);
        match me.and_then(|me| me.address.cport.checked_sub(BUS_OFFSET)) {
            Some(port) if port == tls || port == plain => Ok(port == tls),
            _ => Err(self.wrong(
                "CONFIG GET tls-cluster",
                &"it is refused, so it is unknown whether MIGRATE needs the plain port or that for TLS",
            )),
        }
    }

    /// Returns the route to this node. A source that speaks TLS to a plain port would wait for the
    /// whole timeout of MIGRATE, and send no heartbeat meanwhile.
    ///
    /// # Errors
    /// When this node names no port of the kind that the source needs.
    pub(crate) fn route(&mut self, with_tls: bool) -> Result<Route> {
        // A node tells each client the ports of the client's own kind.
        let (host, port) = self.for_nodes()?;
        if with_tls == self.has_tls()? {
            return Ok((host, port));
        }
        let (speaks, names) = match with_tls {
            true => ("TLS in MIGRATE (tls-cluster yes)", ["cluster-announce-tls-port", "tls-port"]),
            false => ("no TLS in MIGRATE (tls-cluster no)", ["cluster-announce-port", "port"]),
        };
        for name in names {
            if let Some(port @ 1..) = self.directive(name)?.and_then(|port| port.parse().ok()) {
                return Ok((host, port));
            }
        }
        let (name, at) = (names[1], self.address());
        let missing =
            || failed(format!("the source speaks {speaks}, and CONFIG GET {name} at {at} names no port"));
        Ok((host, self.announced_ports()?[usize::from(with_tls)].ok_or_else(missing)?))
    }

    /// Returns the node's plain port and its port for TLS, as far as CLUSTER SHARDS shows them.
    fn announced_ports(&mut self) -> Result<[Option<u16>; 2]> {
        let shards = self.call(&["CLUSTER", "SHARDS"])?;
        let nodes = items(&shards).iter().filter_map(|shard| field(shard, "nodes")).flat_map(items);
        let nodes: Vec<&Value> = nodes.collect();
        if nodes.is_empty() {
            return Ok([None; 2]);
        }
        let id = self.view()?.saved.me.to_string();
        let me = nodes.into_iter().find(|node| field(node, "id").and_then(Value::text).as_ref() == Some(&id));
        Ok(["port", "tls-port"].map(|name| match field(me?, name)? {
            Value::Int(port @ 1..) => u16::try_from(*port).ok(),
            _ => None,
        }))
    }

    /// Sends MIGRATE for these keys, and returns the reply. `option` is COPY or REPLACE.
    pub(crate) fn migrate(
        &mut self,
        route: &Route,
        login: &Access,
        timeout_ms: u64,
        option: Option<&str>,
        keys: &[Vec<u8>],
    ) -> Result<Value> {
        let words = migrate_words((route, self.database()), login, timeout_ms, option, keys);
        self.call_slow(&words, migrate_time(timeout_ms))
    }

    /// Offers a copy of a key to a node that neither owns nor imports its slot. That node answers
    /// with a redirection, so no data changes at either node.
    pub(crate) fn try_route(
        &mut self,
        route: &Route,
        login: &Access,
        timeout_ms: u64,
        key: &[u8],
    ) -> Result<Reached> {
        Ok(reached(&self.migrate(route, login, timeout_ms, Some("COPY"), &[key.to_vec()])?))
    }
}

/// Returns the request of [`Peer::migrate`], which writes to this database of the target.
pub(crate) fn migrate_words(
    ((host, port), database): (&Route, u32),
    login: &Access,
    timeout_ms: u64,
    option: Option<&str>,
    keys: &[Vec<u8>],
) -> Vec<Vec<u8>> {
    let (port, database, timeout) = (port.to_string(), database.to_string(), timeout_ms.to_string());
    let mut words: Vec<&[u8]> =
        vec![b"MIGRATE", host.as_bytes(), port.as_bytes(), b"", database.as_bytes(), timeout.as_bytes()];
    words.extend(option.map(str::as_bytes));
    words.extend(login.for_migrate());
    words.push(b"KEYS");
    words.into_iter().map(Vec::from).chain(keys.iter().cloned()).collect()
}

/// Returns how long a MIGRATE can take. It applies its timeout to connecting, writing and reading. It does
/// all of this twice if it has used an old connection.
pub(crate) fn migrate_time(timeout_ms: u64) -> Duration {
    Duration::from_millis(timeout_ms.saturating_mul(6))
}

fn items(array: &Value) -> &[Value] {
    if let Value::Array(items) = array { items } else { &[] }
}

/// Returns a value of an array that has names and values in turn.
fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    let mut pairs = items(map).as_chunks().0.iter();
    pairs.find(|[key, _]| key.text().as_deref() == Some(name)).map(|[_, value]| value)
}

fn reached(reply: &Value) -> Reached {
    match reply {
        Value::Error(e) => match e.strip_prefix(TARGET_REPLIED) {
            // A node that has just joined considers the cluster down for a while.
            Some(own) if matches!(own.split(' ').next(), Some("MOVED" | "CLUSTERDOWN")) => Reached::Yes,
            Some(own) => Reached::Refused(short(own)),
            None if e.starts_with("IOERR") => Reached::NoAnswer(short(e)),
            None => Reached::NotTried(short(e)),
        },
        Value::Status(s) if s == "OK" => {
            Reached::Refused("it has taken a key of a slot that is not open".into())
        }
        other => Reached::NotTried(short(&other.text().unwrap_or_else(|| format!("{other:?}")))),
    }
}
