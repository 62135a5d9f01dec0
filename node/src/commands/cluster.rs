//! The commands of a cluster node. The cluster hook handles commands that change or show the
//! cluster. Commands that only concern keys are answered here.

use slotproof_model::{SLOTS, Slot, key_slot};

use super::{Spec, help, text};
use crate::engine::{Call, Session};
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("asking", 1, "fast", "fast connection", asking).about(
        "cluster",
        "3.0.0",
        "Lets the next command in on a slot that is being imported.",
    ),
    Spec::new("readonly", 1, "loading stale fast", "fast connection", readonly).about(
        "cluster",
        "3.0.0",
        "Allows reads on a replica.",
    ),
    Spec::new("readwrite", 1, "loading stale fast", "fast connection", readwrite).about(
        "cluster",
        "3.0.0",
        "Takes READONLY back.",
    ),
    Spec::new("cluster", -2, "", "slow", hook)
        .about("cluster", "3.0.0", "Looks at and changes the cluster.")
        .subs(CLUSTER_SUBS),
];

const CLUSTER_SUBS: &[Spec] = &[
    Spec::new("addslots", -3, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Assigns slots to this node.",
    ),
    Spec::new("addslotsrange", -4, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "7.0.0",
        "Assigns ranges of slots to this node.",
    ),
    Spec::new("bumpepoch", 2, "admin stale no_async_loading", "admin slow dangerous", hook)
        .tips("nondeterministic_output")
        .about("cluster", "3.0.0", "Raises the configuration epoch of this node."),
    Spec::new("cancelslotmigrations", -2, "admin stale no_async_loading", "admin slow dangerous", hook)
        .about(
            "cluster",
            "0.1.0",
            "Cancels the atomic migrations of slots that this node has begun. Redis does not have it.",
        ),
    Spec::new("count-failure-reports", 3, "admin stale", "admin slow dangerous", hook)
        .tips("nondeterministic_output")
        .about("cluster", "3.0.0", "Counts the failure reports about a node."),
    Spec::new("countkeysinslot", 3, "stale", "slow", count_keys).about(
        "cluster",
        "3.0.0",
        "Counts the keys of a slot.",
    ),
    Spec::new("delslots", -3, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Forgets the owners of slots.",
    ),
    Spec::new("delslotsrange", -4, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "7.0.0",
        "Forgets the owners of ranges of slots.",
    ),
    Spec::new("failover", -2, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Lets a replica take over from its master.",
    ),
    Spec::new("files", 3, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "0.1.0",
        "Answers how far the data files of a node go, as it has last reported. Redis does not have it.",
    ),
    super::of_masters::FLUSHSLOT,
    Spec::new("flushslots", 2, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Forgets the slots of this node.",
    ),
    Spec::new("forget", 3, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Removes a node from the table of this one.",
    ),
    Spec::new("getkeysinslot", 4, "stale", "slow", get_keys).tips("nondeterministic_output").about(
        "cluster",
        "3.0.0",
        "Lists keys of a slot.",
    ),
    Spec::new("getslotmigrations", 2, "admin stale", "admin slow dangerous", hook)
        .tips("nondeterministic_output")
        .about(
            "cluster",
            "0.1.0",
            "Lists running and ended atomic migrations of slots. Redis does not have it.",
        ),
    Spec::new("help", 2, "loading stale", "slow", cluster_help).about(
        "cluster",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("info", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "3.0.0",
        "Describes the state of the cluster.",
    ),
    Spec::new("keyslot", 3, "stale", "slow", keyslot).about("cluster", "3.0.0", "Answers the slot of a key."),
    Spec::new("links", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "7.0.0",
        "Describes the links to and from peers.",
    ),
    Spec::new("meet", -4, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Introduces another node.",
    ),
    Spec::new("migrateslots", -4, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "0.1.0",
        "Moves slots with their keys to other nodes, each group in one step. Redis does not have it.",
    ),
    Spec::new("myid", 2, "stale", "slow", hook).about("cluster", "3.0.0", "Answers the name of this node."),
    Spec::new("myshardid", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "7.2.0",
        "Answers the name of the master of this node's shard.",
    ),
    Spec::new("nodes", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "3.0.0",
        "Lists the nodes as this one sees them.",
    ),
    Spec::new("replicas", 3, "admin stale", "admin slow dangerous", hook)
        .tips("nondeterministic_output")
        .about("cluster", "5.0.0", "Lists the replicas of a master."),
    Spec::new("replicate", 3, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Makes this node a replica.",
    ),
    Spec::new("reset", -2, "admin noscript stale", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Makes this node leave its cluster.",
    ),
    Spec::new("saveconfig", 2, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Writes the configuration of the cluster to disk.",
    ),
    Spec::new("set-config-epoch", 3, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Sets the configuration epoch of a new node.",
    ),
    Spec::new("setslotsrange", -5, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "0.1.0",
        "Binds ranges of slots to a node, or opens or closes them, in one step. Redis does not have it.",
    ),
    Spec::new("setslot", -4, "admin stale no_async_loading", "admin slow dangerous", hook).about(
        "cluster",
        "3.0.0",
        "Opens, closes or hands over a slot.",
    ),
    Spec::new("shards", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "7.0.0",
        "Describes the shards.",
    ),
    Spec::new("slaves", 3, "admin stale", "admin slow dangerous", hook)
        .tips("nondeterministic_output")
        .about("cluster", "3.0.0", "Lists the replicas of a master."),
    super::slot_stats::SPEC,
    Spec::new("slots", 2, "stale", "slow", hook).tips("nondeterministic_output").about(
        "cluster",
        "3.0.0",
        "Answers which node serves which slots.",
    ),
    Spec::new(
        "syncslots",
        -3,
        "admin noscript stale no_async_loading no_multi",
        "admin slow dangerous",
        hook,
    )
    .about(
        "cluster",
        "0.1.0",
        "Carries a message of an atomic migration between two nodes. Redis 7.0 does not have it.",
    ),
];

/// Returns whether this is a cluster node. Writes an error if it is not.
fn enabled(call: &mut Call<'_>) -> bool {
    let enabled = call.control.cluster_enabled();
    if !enabled {
        call.reply.error(text::NO_CLUSTER);
    }
    enabled
}

fn asking(call: &mut Call<'_>) {
    change(call, |session| session.asking = true);
}

fn readonly(call: &mut Call<'_>) {
    change(call, |session| session.readonly = true);
}

fn readwrite(call: &mut Call<'_>) {
    change(call, |session| session.readonly = false);
}

/// Changes which keys the client may use. A script always uses those of its client (script.c
/// `scriptVerifyClusterState`).
fn change(call: &mut Call<'_>, change: impl FnOnce(&mut Session)) {
    if enabled(call) {
        let session = call.session_mut();
        if !session.in_script {
            change(session);
        }
        call.reply.ok();
    }
}

fn hook(call: &mut Call<'_>) {
    if call.with_cluster(|cluster, call| cluster.command(call)).is_none() {
        call.reply.error(text::NO_CLUSTER);
    }
}

fn cluster_help(call: &mut Call<'_>) {
    if enabled(call) {
        help(call, "cluster");
    }
}

fn keyslot(call: &mut Call<'_>) {
    let args = call.args;
    if enabled(call) {
        call.reply.len(key_slot(&args[2]).index());
    }
}

fn count_keys(call: &mut Call<'_>) {
    let args = call.args;
    if !enabled(call) {
        return;
    }
    match parse_i64(&args[2]) {
        None => call.reply.error(text::NOT_INT),
        Some(n) => match slot(n) {
            Some(slot) => call.reply.len(call.data.dbs[0].slot_len(slot)),
            None => call.reply.error("Invalid slot"),
        },
    }
}

fn get_keys(call: &mut Call<'_>) {
    let args = call.args;
    if !enabled(call) {
        return;
    }
    let (Some(n), Some(count)) = (parse_i64(&args[2]), parse_i64(&args[3])) else {
        return call.reply.error(text::NOT_INT);
    };
    let (Some(slot), Ok(count)) = (slot(n), usize::try_from(count)) else {
        return call.reply.error("Invalid slot or number of keys");
    };
    if call.session().in_exec
        && call.data.dbs[0].slot_len(slot) == 0
        && let Some(text) = call.server().refusal_of_nested_empty_list(slot)
    {
        return call.reply.error(text);
    }
    let keyspace = &call.data.dbs[0];
    call.reply.array(count.min(keyspace.slot_len(slot)));
    for key in keyspace.keys_in_slot(slot).take(count) {
        call.reply.bulk(key);
    }
}

fn slot(n: i64) -> Option<Slot> {
    u16::try_from(n).ok().filter(|&n| n < SLOTS).map(Slot::new)
}
