//! Tries the addresses to which nodes send clients. A node may announce another address than the one
//! at which it listens, or a hostname that leads nowhere.

use std::collections::BTreeMap;

use slotproof_model::{Flags, NodeId};

use super::{Findings, Kind};
use crate::admin::client::info::refusal;
use crate::admin::client::{Access, Peer, short};
use crate::admin::manager::facts::Endpoint;
use crate::admin::manager::parallel::side_by_side;
use crate::admin::manager::{Member, Seen, Survey, moved};
use crate::admin::resp::Value;

/// The greatest number of addresses that are tried for one node.
const MAX_FOR_NODE: usize = 4;
/// The length of the longest host name.
const MAX_HOST: usize = 255;
/// The host that a node names if it prefers hostnames, and knows none.
const NO_HOSTNAME: &str = "?";

/// What was found at an endpoint.
enum Found {
    TheNode,
    /// Clients do not find the node there, for this reason.
    Nothing(String),
    /// A server answers there, and does not tell its name.
    Unknown(String),
}

fn visit((id, host, port): &Endpoint, access: &Access) -> Found {
    if host == NO_HOSTNAME {
        return Found::Nothing(
            "cluster-preferred-endpoint-type is hostname, and that node announces none".into(),
        );
    }
    match Peer::open(host, *port, access).and_then(|mut peer| peer.call(&["CLUSTER", "MYID"])) {
        Ok(Value::Bulk(name)) if name == id.as_bytes() => Found::TheNode,
        Ok(Value::Bulk(name)) => {
            Found::Nothing(format!("another node answers there, {}", short(&String::from_utf8_lossy(&name))))
        }
        Ok(other) => Found::Unknown(format!("CLUSTER MYID: {}", refusal(&other))),
        Err(e) => Found::Nothing(short(e.to_string().trim_start_matches(&format!("{host}:{port}: ")))),
    }
}

/// Tries each endpoint of a node that answers, unless the survey has reached the node there. A node
/// that does not answer is a finding already.
pub(crate) fn examine(survey: &Survey, findings: &mut Findings) {
    let members: BTreeMap<NodeId, &Member> = survey.members.iter().map(|m| (m.id, m)).collect();
    let mut tellers: BTreeMap<&Endpoint, &Member> = BTreeMap::new();
    for teller in &survey.members {
        for endpoint @ (id, host, port) in &teller.facts.endpoints {
            if members.get(id).is_some_and(|node| (&node.peer.host, node.peer.port) != (host, *port)) {
                tellers.entry(endpoint).or_insert(teller);
            }
        }
    }
    let all: Vec<&Endpoint> = tellers.keys().copied().collect();
    let mut tried: Vec<Endpoint> = Vec::new();
    for of_node in all.chunk_by(|a, b| a.0 == b.0) {
        tried.extend(of_node.iter().take(MAX_FOR_NODE).map(|endpoint| (*endpoint).clone()));
        if of_node.len() > MAX_FOR_NODE {
            let node = survey.called(&of_node[0].0);
            let text =
                format!("{node} has {} further addresses, and {MAX_FOR_NODE} were tried", of_node.len());
            findings.add(Kind::RefusedRequest, &[of_node[0].0], text);
        }
    }
    let (access, limit) = (survey.access.clone(), survey.access.patience.saturating_mul(3));
    let found = side_by_side(tried.clone(), limit, move |endpoint| visit(&endpoint, &access));
    for (endpoint @ (id, host, port), found) in tried.iter().zip(found) {
        let (teller, node) = (tellers[endpoint].address(), survey.called(id));
        let address = format!("{}:{port}", String::from_iter(host.chars().take(MAX_HOST)));
        match found.unwrap_or_else(|| Found::Nothing("no reply in time".into())) {
            Found::TheNode => {}
            Found::Unknown(why) => {
                findings.add(Kind::RefusedRequest, &[*id], format!("{address}: {why}"));
            }
            Found::Nothing(why) => {
                let text =
                    format!("{teller} sends clients to {address} for the node that answers at {node}: {why}");
                findings.add(Kind::UnreachableAddress, &[tellers[endpoint].id, *id], text);
            }
        }
    }
}

/// Whether a node gives clients another address than its peers have for it, and does not answer there.
pub(crate) fn has_outdated_address(survey: &Survey) -> bool {
    let differing = survey.members.iter().filter(|node| moved::other_address(survey, node).is_some());
    let mut own =
        differing.filter_map(|node| node.peer.known_as.clone().map(|(ip, port)| (node.id, ip, port)));
    own.any(|endpoint| matches!(visit(&endpoint, &survey.access), Found::Nothing(_)))
}

/// Finds the wrong addresses that views show without a connection: two for one node, or one for two.
pub(crate) fn compare(survey: &Survey, findings: &mut Findings) {
    let members = survey.addresses();
    let has_address = |it: &&Seen| !it.address.ip.is_empty() && !it.flags.any(Flags::NOADDR);
    let (mut of_node, mut of_address) =
        (BTreeMap::<_, BTreeMap<_, _>>::new(), BTreeMap::<_, BTreeMap<_, _>>::new());
    for viewer in survey.viewers() {
        for seen in viewer.view.iter().filter(has_address).filter(|it| members.contains_key(&it.id)) {
            // With TLS, the port for clients depends on how a view was read. That of the bus does not.
            of_node
                .entry(seen.id)
                .or_default()
                .entry((&seen.address.ip, seen.address.cport))
                .or_insert((viewer, seen));
            of_address
                .entry((&seen.address.ip, seen.address.port, seen.address.cport))
                .or_default()
                .insert(seen.id, seen);
        }
    }
    for (id, lines) in of_node.iter().filter(|(_, lines)| lines.len() > 1) {
        let line = |(viewer, seen): &(&Member, &Seen)| match viewer.id == *id {
            true => format!("{} in its own view", seen.at()),
            false => format!("{} in the view of {}", seen.at(), viewer.address()),
        };
        let lines = Vec::from_iter(lines.values().take(MAX_FOR_NODE).map(line)).join(", and ");
        findings.add(Kind::UnreachableAddress, &[*id], format!("{id} has the address {lines}"));
    }
    for nodes in of_address.values() {
        if let [first, second, ..] = Vec::from_iter(nodes.values())[..] {
            let text = format!("{} and {} both have the address {}", first.id, second.id, first.at());
            findings.add(Kind::UnreachableAddress, &[], text).nodes = vec![first.at()];
        }
    }
}
