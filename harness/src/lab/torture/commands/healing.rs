//! The broken clusters that a repair of members and addresses begins with, and the state that it must
//! reach. Each has six nodes, and keys in all three shards.

use std::collections::BTreeSet;
use std::{fs, io};

use super::nodes::Nodes;
use super::nodes::Role::{self, Source, SourceReplica, Target, Third, ThirdReplica};
use super::options::Setting;
use super::starts::{self, save_all, wait};
use super::subjects::Subject;
use crate::lab::torture::role;
use crate::lab::torture::rounds::within;

/// Returns the host of a node before [`Subject::FixSpread`]. One host has two masters, and one a
/// whole shard.
pub(super) fn badly_spread(role: Role) -> u8 {
    match role {
        Source | Target => 1,
        Third | ThirdReplica => 2,
        _ => 3,
    }
}

/// Causes the problem that `subject` repairs, unless the cluster was formed with it.
pub(super) fn break_cluster(nodes: &mut Nodes, setting: &Setting<'_>, subject: Subject) -> io::Result<()> {
    let all = Vec::from_iter(nodes.roles());
    if subject.begins_down() {
        save_all(nodes)?;
        all.iter().try_for_each(|it| nodes.kill(*it))?;
    }
    match subject {
        Subject::FixAddresses => {
            all.iter().try_for_each(|it| nodes.relocate(setting, *it))?;
            let suspects = |it| Ok(nodes.text(it, "CLUSTER NODES")?.matches("fail").count() == all.len() - 1);
            // A Slotproof node that finds no peer stays out of the cluster, and suspects none.
            within(3 * setting.node_timeout(), || starts::all(&all, suspects));
            let is_down = |it| Ok(nodes.node(it).info("cluster_state")? == "fail");
            wait("the nodes to miss their peers", || starts::all(&all, is_down))
        }
        Subject::FixConf => all.into_iter().try_for_each(|it| {
            fs::remove_file(nodes.node(it).dir.join("nodes.conf"))?;
            // Without this default, each copy of a shard would accept writes on its own.
            nodes.node_mut(it).set_for_starts("cluster-require-full-coverage", "yes");
            nodes.start_and_identify(it)
        }),
        Subject::FixRecreated => {
            nodes.kill_and_await_failure(SourceReplica)?;
            let dir = &nodes.node(SourceReplica).dir;
            fs::remove_dir_all(dir).and_then(|()| fs::create_dir(dir))?;
            nodes.start_and_identify(SourceReplica)
        }
        _ => Ok(()),
    }
}

/// Whether each node serves, and knows exactly the others at their addresses. Three masters on three
/// hosts must have all slots, and each must have a linked replica on another host.
pub(super) fn is_healed(nodes: &Nodes) -> io::Result<bool> {
    let wanted = BTreeSet::from_iter(nodes.roles().map(|it| (nodes.id(it), nodes.address(it))));
    let host = |id: &str| nodes.roles().find(|it| nodes.id(*it) == id).map(|it| nodes.host(it));
    for node in nodes.roles().map(|it| nodes.node(it)) {
        let view = node.view()?;
        let known = view.iter().map(|it| (&*it.id, it.address.split('@').next().unwrap_or_default().into()));
        let masters = || view.iter().filter(|it| !it.slots.is_empty()).map(|it| &*it.id);
        let has_replica = |id: &str| view.iter().any(|it| it.master == id && host(&it.id) != host(id));
        let is_well = BTreeSet::from_iter(known) == wanted
            && BTreeSet::from_iter(masters().map(host)).len() == 3
            && masters().all(has_replica)
            && role(node)? != (false, false)
            && node.info("cluster_state")? == "ok"
            && node.info("cluster_slots_ok")? == "16384";
        if !is_well {
            return Ok(false);
        }
    }
    Ok(true)
}
