//! The subcommands of CLUSTER. Those that change something are inputs of the core. The others show
//! the state of the core.

use std::collections::BTreeMap;

use slotproof_model::shard::confirmation::{Phase, Replica, Subject, Verdict, Wait};
use slotproof_model::view::{Endpoint, View};
use slotproof_model::{Command, CommandError, Failover, Input, NodeId, Reply as Answer, Slot};

use super::Cluster;
use super::bus::clocks::Shown;
use crate::engine::Call;
use crate::resp::Reply;

/// Runs a subcommand. The arguments of the call begin with CLUSTER.
pub(super) fn command(cluster: &mut Cluster, call: &mut Call<'_>) {
    let words: Vec<&[u8]> = call.args.from(1).iter().collect();
    match Command::parse(&words) {
        Ok(mut command) => {
            if let Some(text) = cluster
                .refusal_of_splits(&call.server(), &command)
                .or_else(|| refusal(cluster, call, &command))
            {
                return call.reply.error(text);
            }
            if let Command::Failover(Failover::Agreed { connected }) = &mut command {
                let master = cluster.core.myself().master;
                *connected = master.is_some_and(|id| cluster.links.outbound(&id).is_some());
            }
            if command == Command::SaveConfig {
                cluster.file.catch_up();
            }
            let (dice, slots) = (cluster.roll(), cluster.core.myself().slots.len());
            if !call.session().in_exec {
                call.control.splits.table.release(&command);
            }
            let answer = cluster.input(&mut call.server(), Input::Command { command, dice }, None);
            // The successor of a linearizable master has each slot for which that has said OK.
            call.session_mut().outbox.shows_data |=
                cluster.core.shard_view().is_some() && cluster.core.myself().slots.len() > slots;
            let is_refused = matches!(answer, Some(Answer::Error(_)));
            match answer {
                Some(Answer::Ok) | None => call.reply.ok(),
                Some(Answer::Status(text)) => call.reply.status(&text),
                Some(Answer::Error(text)) => call.reply.error(&*text),
            }
            if is_refused && call.session().has_told_slots {
                // The replicas were told of slots that this node has not taken.
                cluster.input(&mut call.server(), Input::ReplicaJoined, None);
            }
        }
        Err(CommandError::Unknown) => {
            if let [name, node] = words[..]
                && name.eq_ignore_ascii_case(b"files")
            {
                return files(cluster, call, node);
            }
            if words.first().is_some_and(|name| name.eq_ignore_ascii_case(b"info")) {
                return info(cluster, call);
            }
            let offset = call.control.cluster_offset();
            let is_at_main_port = call.session().is_at_main_port(&call.control.config);
            let imports = call.control.splits.table.unmarked_imports(&cluster.core, &call.data.dbs[0]);
            show(cluster, (offset, imports), is_at_main_port, call.reply, &words);
        }
        Err(CommandError::Arity(name)) => {
            call.reply.error(format!("wrong number of arguments for 'cluster|{name}' command"));
        }
        Err(CommandError::Text(text)) => call.reply.error(text),
    }
}

/// Returns the error for a command that the state of replication does not allow.
fn refusal(cluster: &Cluster, call: &Call<'_>, command: &Command) -> Option<String> {
    let (core, rules) = (&cluster.core, &cluster.config.rules);
    match command {
        Command::Failover(_) => call.control.replication.incomplete_error(),
        // Within a transaction or a script, no replica can hear of the slots first.
        Command::SetSlot { .. }
            if call.session().in_exec && core.own_slots_before(command, rules).is_some() =>
        {
            let replicas = Replica::all(&core.listed_replicas(), &call.control.streams(i64::MAX));
            let text = "SETSLOT has to wait for a replica, so it can't run in a transaction or a script";
            let verdict = cluster.decide_reply(&Wait::new(Subject::of(command), Phase::CannotWait, replicas));
            (verdict != Verdict::Send).then(|| text.to_owned())
        }
        _ => None,
    }
}

impl Cluster {
    fn shown(&self, my_offset: u64, tls_client: bool) -> View<'_> {
        View {
            state: &self.core,
            endpoint: self.config.endpoint,
            tls_cluster: self.tls_cluster,
            tls_client,
            my_offset,
        }
    }
}

fn info(cluster: &Cluster, call: &mut Call<'_>) {
    let mut statistics = cluster.statistics;
    statistics.links_over_limit = cluster.links.over_limit;
    let mut info = cluster.shown(call.control.cluster_offset(), true).info();
    info.state_ok &=
        !(cluster.config.require_full_coverage && call.control.splits.table.awaits_founding(&cluster.core));
    let ordinary = info.text(&statistics);
    let is_current = call.control.current_data().is_some() && !call.control.is_ending();
    call.reply.verbatim(
        ordinary + &cluster.core.view_info(is_current) + &call.control.splits.table.info(&cluster.core),
    );
}

fn show(
    cluster: &Cluster,
    (my_offset, imports): (u64, BTreeMap<Slot, NodeId>),
    is_at_main_port: bool,
    reply: &mut Reply,
    words: &[&[u8]],
) {
    let Some((name, rest)) = words.split_first() else { return reply.error("syntax error") };
    let view = cluster.shown(my_offset, is_at_main_port);
    let connected = |id: &NodeId| cluster.links.outbound(id).is_some();
    let stamps = Shown { clocks: &cluster.clocks, connected: &connected, imports };
    let node = rest.first().copied().unwrap_or_default();
    match name.to_ascii_lowercase().as_slice() {
        b"nodes" => reply.verbatim(view.nodes(&stamps)),
        b"myid" => reply.bulk(cluster.core.me().as_bytes()),
        b"myshardid" => reply.bulk(cluster.core.myself().master.unwrap_or(cluster.core.me()).as_bytes()),
        b"slots" => slots(&view, reply),
        b"shards" => shards(&view, reply),
        b"slaves" | b"replicas" => match view.replicas_of(node, &stamps) {
            Ok(lines) => {
                reply.array(lines.len());
                lines.iter().for_each(|l| reply.bulk(l));
            }
            Err(text) => reply.error(text),
        },
        b"count-failure-reports" => match view.count_failure_reports(node) {
            Ok(n) => reply.int(i64::try_from(n).unwrap_or(i64::MAX)),
            Err(text) => reply.error(text),
        },
        b"links" => links(cluster, reply),
        _ => reply.error(format!("unknown subcommand '{}'. Try CLUSTER HELP.", shown(name))),
    }
}

/// Answers the last report of a peer about its files, or the one that this node would send now.
fn files(cluster: &Cluster, call: &mut Call<'_>, node: &[u8]) {
    let report = match NodeId::parse(node).ok().filter(|id| cluster.core.peer(id).is_some()) {
        Some(id) if id == cluster.core.me() => call.server().file_report(),
        Some(id) => cluster.reports.of(&id),
        None => return call.reply.error(format!("Unknown node {}", shown(node))),
    };
    call.reply.bulk(report.to_string());
}

/// Returns the beginning of a word, for an error.
fn shown(word: &[u8]) -> String {
    String::from_utf8_lossy(word).chars().take(128).collect()
}

fn slots(view: &View<'_>, reply: &mut Reply) {
    let ranges = view.slots();
    reply.array(ranges.len());
    for range in &ranges {
        reply.array(3 + range.replicas.len());
        reply.int(i64::from(u16::from(range.first)));
        reply.int(i64::from(u16::from(range.last)));
        for node in std::iter::once(&range.owner).chain(&range.replicas) {
            endpoint(node, reply);
        }
    }
}

fn endpoint(node: &Endpoint<'_>, reply: &mut Reply) {
    reply.array(4);
    match node.endpoint {
        Some(text) => reply.bulk(text),
        None => reply.null(),
    }
    reply.int(node.port.into());
    reply.bulk(node.id.as_bytes());
    reply.map(node.metadata.len());
    for (key, value) in &node.metadata {
        reply.bulk(key);
        reply.bulk(value);
    }
}

fn shards(view: &View<'_>, reply: &mut Reply) {
    let shards = view.shards();
    reply.array(shards.len());
    for shard in &shards {
        reply.map(2);
        reply.bulk("slots");
        reply.array(2 * shard.slots.len());
        for (first, last) in &shard.slots {
            reply.int(i64::from(u16::from(*first)));
            reply.int(i64::from(u16::from(*last)));
        }
        reply.bulk("nodes");
        reply.array(shard.nodes.len());
        for node in &shard.nodes {
            let ports = [("port", node.port), ("tls-port", node.tls_port)];
            let known = ports.iter().filter(|(_, p)| p.is_some()).count();
            reply.map(6 + known + usize::from(node.hostname.is_some()));
            reply.bulk("id");
            reply.bulk(node.id.as_bytes());
            for (name, port) in ports {
                if let Some(port) = port {
                    reply.bulk(name);
                    reply.int(port.into());
                }
            }
            reply.bulk("ip");
            reply.bulk(node.ip);
            reply.bulk("endpoint");
            reply.bulk(node.endpoint);
            if let Some(hostname) = node.hostname {
                reply.bulk("hostname");
                reply.bulk(hostname);
            }
            reply.bulk("role");
            reply.bulk(node.role);
            reply.bulk("replication-offset");
            reply.int(i64::try_from(node.replication_offset).unwrap_or(i64::MAX));
            reply.bulk("health");
            reply.bulk(node.health);
        }
    }
}

fn links(cluster: &Cluster, reply: &mut Reply) {
    let links = &cluster.links;
    let of_peer = |id: NodeId| {
        let numbers = [links.outbound(&id), links.inbound(&id)];
        numbers.into_iter().flatten().filter_map(move |n| Some((links.get(n)?, id)))
    };
    let tied: Vec<_> = cluster.core.peers().iter().flat_map(|p| of_peer(p.id)).collect();
    reply.array(tied.len());
    for (link, peer) in tied {
        let waiting = i64::try_from(link.channel.queued.get()).unwrap_or(i64::MAX);
        reply.map(6);
        reply.bulk("direction");
        reply.bulk(if link.outbound { "to" } else { "from" });
        reply.bulk("node");
        reply.bulk(peer.as_bytes());
        reply.bulk("create-time");
        reply.int(i64::try_from(link.opened).unwrap_or(i64::MAX));
        reply.bulk("events");
        reply.bulk(if waiting > 0 { "rw" } else { "r" });
        reply.bulk("send-buffer-allocated");
        reply.int(waiting);
        reply.bulk("send-buffer-used");
        reply.int(waiting);
    }
}
