//! Introduces nodes again that run at new addresses.
//!
//! A node tells its peers a new address only if it can reach them. If all addresses have changed, no
//! node can. Then the operator names the new ones. **CLUSTER MEET goes only to nodes whose names the
//! cluster knows**, because it would join any other cluster with this one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use slotproof_model::recipe::membership::Consent;
use slotproof_model::{Address, Flags, NodeId};

use super::survey::{Member, Seen, Survey};
use super::{Console, JOINING, reunion, within};
use crate::admin::client::info::directive;
use crate::admin::observe::{Link, Reading};
use crate::admin::{Result, failed};

/// A node at an address that the operator has named.
struct Named {
    member: Member,
    /// The address at which other nodes reach it.
    address: Address,
    /// The IP address for CLUSTER MEET. The node may announce a name.
    numeric: String,
}

impl Named {
    fn ask(given: &str, survey: &Survey) -> Result<Self> {
        let mut member = Member::at(given, &survey.access)?;
        // The IP address in its own line is the old one from its nodes.conf, until a node meets it.
        let announced = directive(&mut member.peer, "cluster-announce-ip")?.ok().filter(|ip| !ip.is_empty());
        let ip = announced.map_or_else(|| member.peer.ip(), Ok)?;
        let own = member.seen(&member.id).map(|own| own.address.clone()).unwrap_or_default();
        let numeric = member.peer.numeric(&ip)?;
        Ok(Self { address: Address { ip: ip.into(), ..own }, numeric, member })
    }

    fn is_loopback(&self) -> bool {
        self.numeric.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// Tells all nodes the addresses of those at `given` (`host:port`), and waits until they use them.
///
/// # Errors
/// When no node of this cluster answers at one of the addresses, or a master would lose keys that the
/// operator has not given up. Nothing was sent then. Also when the nodes do not reach each other.
pub(crate) fn introduce(
    console: &mut dyn Console,
    survey: &mut Survey,
    given: &[String],
    consent: Consent,
) -> Result<()> {
    let named = verified(survey, given)?;
    let (mut all, access) = (survey.addresses(), survey.access.clone());
    all.extend(named.iter().map(|(id, it)| (*id, it.member.address())));
    reunion::spare_masters(&all, &access, consent)?;
    reunion::without_strays(&all, &access, || tell_masters_first(console, survey, named))
}

/// Returns the replicas among these nodes (`host:port`) that have an old address of their master. They keep
/// their data until they are introduced.
pub(crate) fn estranged(survey: &Survey, given: &[String]) -> BTreeSet<NodeId> {
    let named = Vec::from_iter(given.iter().filter_map(|address| Named::ask(address, survey).ok()));
    let is_estranged = |replica: &&Member| {
        let master = named.iter().find(|it| Some(it.member.id) == replica.master);
        master.is_some_and(|it| replica.seen(&it.member.id).is_some_and(|seen| !is_at(seen, &it.address)))
    };
    named.iter().map(|it| &it.member).filter(is_estranged).map(|it| it.id).collect()
}

fn tell_masters_first(
    console: &mut dyn Console,
    survey: &mut Survey,
    mut named: BTreeMap<NodeId, Named>,
) -> Result<()> {
    // Masters that meet share their old suspicions, and mark others as failed. A replica that heard of
    // that would be elected, perhaps without the last writes. So replicas come when the marks are gone.
    let nodes = || survey.members.iter().chain(named.values().map(|it| &it.member));
    let owner = nodes().find(|it| !it.slots.is_empty()).map(Member::address);
    if let Some(owner) = owner.filter(|_| nodes().any(|it| !it.is_master())) {
        let mut core = Survey::take(&owner, &survey.access)?;
        let (mut first, rest) =
            named.into_iter().partition(|(id, it)| it.member.is_master() || core.member(id).is_some());
        tell(console, &mut core, &mut first)?;
        within(JOINING, || {
            let now = core.again()?;
            Ok(now.masters().all(|it| !now.is_suspected(&it.id)))
        })?;
        named = first.into_iter().chain(rest).collect();
    }
    tell(console, survey, &mut named)
}

/// Returns the replicas that still dial an old address of their masters, each with its master. Redis
/// does so if it has learnt the new address from gossip.
pub(crate) fn misdirected(survey: &mut Survey) -> Vec<(NodeId, NodeId)> {
    let pair = |replica: &mut Member| {
        let master = replica.seen(&replica.master?).filter(|it| !it.flags.any(Flags::NOADDR))?.clone();
        let reading = Reading::take_sections(&mut replica.peer, &["replication"]).ok()?;
        let is_right = reading.field("master_host")? == &*master.address.ip
            && [master.address.port, master.address.pport]
                .map(u64::from)
                .contains(&reading.number("master_port")?);
        (reading.link()? == Link::Down && !is_right).then_some((replica.id, master.id))
    };
    let mut pairs = Vec::from_iter(survey.members.iter_mut().filter_map(pair));
    pairs.retain(|(_, master)| survey.member(master).is_some_and(Member::is_master));
    pairs
}

fn tell(console: &mut dyn Console, survey: &mut Survey, named: &mut BTreeMap<NodeId, Named>) -> Result<()> {
    let addresses: BTreeMap<NodeId, Address> =
        named.iter().map(|(id, it)| (*id, it.address.clone())).collect();
    let numeric: BTreeMap<NodeId, String> = named.iter().map(|(id, it)| (*id, it.numeric.clone())).collect();
    let others = survey.members.iter_mut().filter(|m| !addresses.contains_key(&m.id));
    for viewer in others.chain(named.values_mut().map(|it| &mut it.member)) {
        for (id, address) in &addresses {
            if *id != viewer.id && viewer.seen(id).is_some_and(|seen| !is_at(seen, address)) {
                meet(console, viewer, id, &Address { ip: numeric[id].clone().into(), ..address.clone() })?;
            }
        }
    }
    let (mut problem, mut answered) = (None, BTreeSet::new());
    within(JOINING, || {
        let mut now = survey.again()?;
        problem = match unfinished(&now, &addresses) {
            None => unanswered(&mut now, &addresses, &mut answered)?,
            problem => problem,
        };
        Ok(problem.is_none())
    })?;
    match problem {
        Some(problem) => Err(failed(format!(
            "{JOINING:?} after CLUSTER MEET, {problem}. See that the nodes reach each other's bus ports, and that \
             cluster-announce-ip has the new address"
        ))),
        None => correct_own_addresses(console, &mut survey.again()?),
    }
}

/// Asks the nodes at these addresses for their names, and checks that the cluster knows each of them.
fn verified(survey: &Survey, given: &[String]) -> Result<BTreeMap<NodeId, Named>> {
    let refuse = |why: String| failed(format!("no node was introduced: {why}"));
    let known: BTreeSet<NodeId> =
        survey.members.iter().map(|m| m.id).chain(survey.absent.iter().map(|a| a.id)).collect();
    let mut named: BTreeMap<NodeId, Named> = BTreeMap::new();
    for address in given {
        let it = Named::ask(address, survey).map_err(|e| refuse(e.to_string()))?;
        let id = it.member.id;
        if !known.contains(&id) {
            return Err(refuse(format!(
                "the node at {address} has the name {id}, which this cluster does not know. slotproof cluster add-node adds a new node"
            )));
        }
        let elsewhere = named.get(&id).map(|other| &other.member).or(survey.member(&id));
        if let Some(other) = elsewhere.filter(|other| other.address() != it.member.address()) {
            let other = other.address();
            return Err(refuse(format!(
                "the name {id} answers at {other} and at {address}. If these are two nodes, stop one"
            )));
        }
        named.insert(id, it);
    }
    let is_remote = |host: &str| host.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback());
    let hosts = survey.members.iter().map(|m| &*m.peer.host).chain(named.values().map(|it| &*it.address.ip));
    if let (Some(local), Some(remote)) =
        (named.values().find(|it| it.is_loopback()), hosts.into_iter().find(|h| is_remote(h)))
    {
        return Err(refuse(format!(
            "{} is a loopback address, at which {remote} may find another node. Name the address that the nodes use",
            local.member.address()
        )));
    }
    Ok(named)
}

fn is_at(seen: &Seen, address: &Address) -> bool {
    !seen.flags.any(Flags::NOADDR) && seen.address == *address
}

fn meet(console: &mut dyn Console, viewer: &mut Member, id: &NodeId, address: &Address) -> Result<()> {
    let Address { ip, port, cport, .. } = address;
    console.step(format_args!("Send CLUSTER MEET to node {}: {id} runs at {ip}:{port}.", viewer.address()));
    viewer.peer.command(&["CLUSTER", "MEET", ip, &port.to_string(), &cport.to_string()])
}

/// Describes one way in which the introduced nodes do not work together yet.
fn unfinished(survey: &Survey, addresses: &BTreeMap<NodeId, Address>) -> Option<String> {
    if let Some(absent) = survey.absent.iter().find(|a| addresses.contains_key(&a.id)) {
        return Some(format!(
            "{} is not found at the address that the nodes have for it: {}",
            absent.id, absent.why
        ));
    }
    let doubted = Flags::PFAIL.with(Flags::NOADDR);
    for (viewer, node) in survey.members.iter().flat_map(|v| survey.members.iter().map(move |n| (v, n))) {
        let Some(seen) = viewer.seen(&node.id).filter(|_| viewer.id != node.id) else { continue };
        // The nodes that were not named have told all their peers one address.
        let first = || survey.members.iter().find(|m| m.id != node.id)?.seen(&node.id).map(|it| &it.address);
        let is_old = addresses.get(&node.id).or_else(first).is_some_and(|address| !is_at(seen, address));
        if is_old || seen.flags.any(doubted) {
            return Some(format!("{} does not reach {} at {}", viewer.address(), node.id, seen.address));
        }
    }
    None
}

/// Describes a node that was not named, and whose PONG a named node still waits for. Until the node
/// timeout, nothing else shows that all peers have an old address for it. `answered` collects the pairs
/// without an open PING, because some PING is nearly always under way in a large cluster.
fn unanswered(
    survey: &mut Survey,
    addresses: &BTreeMap<NodeId, Address>,
    answered: &mut BTreeSet<(NodeId, NodeId)>,
) -> Result<Option<String>> {
    let unnamed: Vec<NodeId> =
        survey.members.iter().map(|m| m.id).filter(|id| !addresses.contains_key(id)).collect();
    let mut problem = None;
    for viewer in survey.members.iter_mut().filter(|m| addresses.contains_key(&m.id)) {
        let links = viewer.peer.view()?.beside;
        for (id, link) in unnamed.iter().filter_map(|id| Some((id, links.get(id)?))) {
            if link.connected && link.ping_sent_ms == 0 {
                answered.insert((viewer.id, *id));
            } else if !answered.contains(&(viewer.id, *id)) {
                problem = Some(format!("{} gets no answer from {id} on the bus", viewer.address()));
            }
        }
    }
    Ok(problem)
}

/// Returns a peer and its address for a node, if the node itself has another IP address.
pub(crate) fn other_address<'a>(survey: &'a Survey, node: &Member) -> Option<(&'a Member, &'a Address)> {
    let mut lines =
        survey.viewers().filter(|it| it.id != node.id).filter_map(|it| Some((it, it.seen(&node.id)?)));
    let (peer, seen) = lines.find(|(_, seen)| !seen.flags.any(Flags::NOADDR))?;
    (node.seen(&node.id)?.address.ip != seen.address.ip).then_some((peer, &seen.address))
}

/// A node without `cluster-announce-ip` learns its own address from a MEET, and gives it to clients.
/// So each node that still has an old one gets a MEET from a peer.
pub(crate) fn correct_own_addresses(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    let meeting =
        |node: &Member| other_address(survey, node).map(|(peer, at)| (peer.id, node.id, at.clone()));
    let meetings = Vec::from_iter(survey.members.iter().filter_map(meeting));
    for (peer, id, address) in &meetings {
        if let Some(viewer) = survey.members.iter_mut().find(|m| m.id == *peer) {
            meet(console, viewer, id, address)?;
        }
    }
    let has_learnt = |now: &Survey, id: &NodeId, address: &Address| {
        now.member(id).and_then(|m| m.seen(id)).is_some_and(|own| own.address.ip == address.ip)
    };
    let learnt = within(JOINING, || {
        let now = survey.again()?;
        Ok(meetings.iter().all(|(_, id, address)| has_learnt(&now, id, address)))
    })?;
    if learnt {
        Ok(())
    } else {
        Err(failed("a node still gives clients its old address: slotproof audit names it"))
    }
}
