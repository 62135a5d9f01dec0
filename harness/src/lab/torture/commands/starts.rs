//! The states in which a program begins, and how a new cluster gets into each.

use std::io;
use std::time::Duration;

use clap::ValueEnum;

use super::backups;
use super::cases::Case;
use super::healing::break_cluster;
use super::keys::Keys;
use super::nodes::Nodes;
use super::nodes::Role::{
    self, Former, New, NewReplica, Source, SourceReplica, Spare, Target, TargetReplica, Third, ThirdReplica,
};
use super::options::{Jobs, Setting};
use super::program::Running;
use super::subjects::Subject;
use crate::admin::resp::info_field;
use crate::lab::cluster::{Node, PATIENCE};
use crate::lab::torture::role;
use crate::lab::torture::rounds::within;

pub(super) const PASSWORD: &str = "sweep";
/// What the manual of 0.1.1 asks for, and the commands that assign slots. A script that worked must
/// keep working, so this list does not grow with the tool.
const PERMISSIONS: &str = "~* &slotproof:barrier &__redis__:invalidate +@read +@write +info +config|get +ping \
    +time +select +multi +exec +watch +unwatch +wait +asking +readonly +eval_ro +publish +subscribe +acl|list \
    +acl|dryrun +command|info +module|list +function|list +function|dump +client|id +client|tracking \
    +client|pause +client|unpause +cluster|nodes +cluster|info +cluster|slots +cluster|myid \
    +cluster|countkeysinslot +cluster|getkeysinslot +cluster|setslot +cluster|setslotsrange +cluster|bumpepoch \
    +cluster|getslotmigrations +cluster|migrateslots +cluster|cancelslotmigrations +cluster|migration \
    +cluster|meet +cluster|replicate +cluster|failover +cluster|forget +cluster|reset +cluster|addslots \
    +cluster|addslotsrange +cluster|delslots +cluster|set-config-epoch +sync +replconf";
/// The user of an application in [`Start::UnlikeUsers`].
const APPLICATION: &str = "app";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Start {
    /// Each node has an append-only file with `appendfsync always`.
    Healthy,
    /// Slot 0 has more keys than a usual batch. `healthy` includes one run from this start.
    CrowdedSlot,
    /// Each node has only a snapshot, which lacks the last writes.
    DefaultFiles,
    /// Nodes close a connection after one idle second, and the replies to changes are slow.
    IdleTimeout,
    /// Two keys are larger than the limit on replies.
    ReplyLimit,
    /// The target has reached `maxmemory`.
    FullNode,
    /// Replicas have another limit of memory, eviction policy and `appendfsync` than masters.
    UnlikeSettings,
    /// Only the masters have the user of an application.
    UnlikeUsers,
    /// Only the masters have a user for monitoring, which may touch no key.
    KeylessUser,
    /// The source's replica has a login that no node accepts, but its link is still up.
    StaleLogin,
    /// The source's replica has restarted with such a login, and gets no link.
    LockedOutReplica,
    /// A second replica of the source has failed permanently, and is still a member.
    DeadReplica,
    /// A further master has no slots.
    EmptyMaster,
    /// The program's user has only the permissions that the manual asks for.
    RestrictedUser,
    /// The source has restarted without keys, and its replica has not copied that yet.
    RestartedMaster,
    /// The other shards have forgotten the target, which still has its slots and keys.
    ForgottenMaster,
    /// The source has replaced a master, which was removed while it was down, and runs again.
    RemovedMaster,
    /// The source has just replaced its present replica.
    RecentFailover,
    /// An atomic migration has just moved a slot from the source to the target.
    RecentJob,
    /// Slot 0 is open, and some of its keys have moved.
    KilledReshard,
}

impl Start {
    pub(super) fn fits(self, subject: Subject, setting: &Setting<'_>) -> bool {
        match self {
            Self::Healthy | Self::DefaultFiles | Self::IdleTimeout | Self::KeylessUser => true,
            // These repairs bring their own damage.
            _ if subject.heals() => false,
            Self::CrowdedSlot => subject.handles_keys(),
            // This state lasts only because the master sends no dump, so no backup could end.
            Self::RestartedMaster if subject == Subject::Backup => false,
            Self::RecentJob if setting.jobs.is_none() => false,
            Self::RestartedMaster
            | Self::ForgottenMaster
            | Self::RemovedMaster
            | Self::RecentFailover
            | Self::RecentJob
            | Self::StaleLogin
            | Self::LockedOutReplica
            | Self::DeadReplica
            | Self::EmptyMaster
            | Self::KilledReshard => subject != Subject::Create,
            _ => true,
        }
    }

    /// Whether nothing in this state is a reason to refuse the command.
    pub(super) fn is_healthy_for(self, subject: Subject) -> bool {
        use Subject::{AddMaster, AddReplica, Backup, DelMaster, DelReplica, Failover, Reshard, Restore};
        match self {
            Self::Healthy
            | Self::CrowdedSlot
            | Self::DefaultFiles
            | Self::IdleTimeout
            | Self::RestrictedUser
            | Self::EmptyMaster
            | Self::RecentFailover
            | Self::RecentJob => true,
            // The only node of the shard that has this user would leave.
            Self::KeylessUser => subject != Subject::Replace,
            Self::ReplyLimit | Self::FullNode => {
                matches!(subject, AddMaster | AddReplica | DelMaster | DelReplica | Failover | Backup)
            }
            Self::UnlikeSettings | Self::UnlikeUsers => {
                subject.moves_slot()
                    || subject.repairs()
                    || matches!(subject, AddMaster | DelMaster | DelReplica | Backup | Restore)
            }
            Self::StaleLogin | Self::LockedOutReplica | Self::DeadReplica => {
                matches!(subject, AddMaster | AddReplica | DelMaster | DelReplica | Backup)
            }
            Self::KilledReshard => subject == Reshard || subject.repairs(),
            Self::RestartedMaster | Self::ForgottenMaster | Self::RemovedMaster => false,
        }
    }

    pub(super) fn has_append_only_files(self) -> bool {
        !matches!(self, Self::DefaultFiles | Self::RestartedMaster)
    }

    pub(super) fn has_unlinked_replica(self) -> bool {
        matches!(self, Self::RestartedMaster | Self::LockedOutReplica)
    }

    /// Returns the node that this state has besides those of the command.
    fn further_role(self) -> Option<Role> {
        match self {
            Self::RemovedMaster | Self::DeadReplica => Some(Former),
            Self::EmptyMaster => Some(Spare),
            _ => None,
        }
    }

    /// Returns the directives of a node. A later one replaces an earlier one.
    pub(super) fn directives(self, role: Role) -> Vec<(&'static str, &'static str)> {
        let mut all = vec![
            // Otherwise the servers move a new replica to a master without one, and undo the change.
            ("cluster-migration-barrier", "9"),
            ("repl-diskless-sync-delay", "0"),
            // A shard that is down must not hide the keys of the others from the judge.
            ("cluster-require-full-coverage", "no"),
        ];
        match self.has_append_only_files() {
            true => all.extend([("appendonly", "yes"), ("appendfsync", "always")]),
            false => all.push(("save", "3600 1")),
        }
        match self {
            Self::IdleTimeout => all.push(("timeout", "1")),
            Self::ReplyLimit => all.push(("rdbcompression", "no")),
            Self::UnlikeSettings if matches!(role, SourceReplica | TargetReplica) => {
                all.extend([
                    ("maxmemory", "1gb"),
                    ("maxmemory-policy", "allkeys-lru"),
                    ("appendfsync", "no"),
                ]);
            }
            _ => {}
        }
        all
    }

    pub(super) fn user(self) -> &'static str {
        if self == Self::RestrictedUser { "operator" } else { "default" }
    }

    /// Splits a line of the tool or of redis-cli into words, and adds the login that it needs.
    pub(super) fn with_login(self, line: &str) -> Vec<String> {
        let login = if self == Self::RestrictedUser { "--user {user} -a {password}" } else { "" };
        line.split_whitespace().chain(login.split_whitespace()).map(String::from).collect()
    }

    pub(super) fn add_users(self, node: &Node, role: Role) -> io::Result<()> {
        if self == Self::RestrictedUser {
            let mut connection = node.connect()?;
            connection.ask(&["ACL", "SETUSER", self.user(), "on", &format!(">{PASSWORD}")])?;
            for permission in PERMISSIONS.split(' ') {
                // Each server rejects the commands that only the others have.
                connection.call(&["ACL", "SETUSER", self.user(), permission])?;
            }
        } else if self == Self::UnlikeUsers && matches!(role, Source | Target | Third) {
            node.ask(&format!("ACL SETUSER {APPLICATION} on >{PASSWORD} ~* +@all"))?;
        } else if self == Self::KeylessUser && matches!(role, Source | Target | Third) {
            node.ask(&format!("ACL SETUSER monitor on >{PASSWORD} +info +ping"))?;
        }
        Ok(())
    }

    /// Whether a master with slots refuses the login of an application.
    pub(super) fn shuts_client_out(self, nodes: &Nodes) -> io::Result<bool> {
        for role in nodes.answering().filter(|_| self == Self::UnlikeUsers) {
            let node = nodes.node(role);
            let has_slots = node.owners()?.iter().any(|(_, owner)| owner == nodes.id(role));
            if has_slots && node.connect()?.call(&["AUTH", APPLICATION, PASSWORD])?.ok().is_err() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Starts the nodes of a case, writes its keys, and brings the cluster into its first state.
pub(super) fn prepare(nodes: &mut Nodes, setting: &Setting<'_>, case: &Case) -> io::Result<Keys> {
    std::fs::create_dir(nodes.cluster.dir().join(backups::FOLDER))?;
    for role in case.subject.roles().into_iter().chain(case.start.further_role()) {
        nodes.add(setting, role)?;
    }
    let mut keys = Keys::new(case);
    if case.subject != Subject::Create {
        form(nodes, setting, case)?;
        keys.fill(nodes)?;
        if case.subject == Subject::Restore {
            back_up_and_empty(nodes, setting)?;
        }
        if case.start == Start::DefaultFiles {
            save_all(nodes)?;
        }
        keys.overwrite(nodes)?;
    }
    if case.subject.repairs() || case.start == Start::KilledReshard {
        nodes.node(Target).ask(&format!("CLUSTER SETSLOT 0 IMPORTING {}", nodes.id(Source)))?;
        nodes.node(Source).ask(&format!("CLUSTER SETSLOT 0 MIGRATING {}", nodes.id(Target)))?;
        keys.move_some(nodes)?;
    }
    damage(nodes, case.start)?;
    break_cluster(nodes, setting, case.subject)?;
    Ok(keys)
}

pub(super) fn save_all(nodes: &Nodes) -> io::Result<()> {
    nodes.roles().try_for_each(|role| wait("a snapshot", || nodes.node(role).ask("SAVE").map(|_| true)))
}

fn form(nodes: &mut Nodes, setting: &Setting<'_>, case: &Case) -> io::Result<()> {
    let first = match case.start {
        Start::RecentFailover => SourceReplica,
        Start::RemovedMaster => Former,
        _ => Source,
    };
    let border = 5461 + u16::from(case.start == Start::RecentJob);
    for (master, from, end) in [(first, 0, border), (Target, border, 10922), (Third, 10922, 16384)] {
        nodes.node(master).ask(&format!("CLUSTER ADDSLOTSRANGE {from} {}", end - 1))?;
    }
    let mut members: Vec<_> =
        nodes.roles().filter(|it| *it != New || case.subject == Subject::DelMaster).collect();
    for (at, member) in members.iter().enumerate() {
        nodes.node(*member).ask(&format!("CLUSTER SET-CONFIG-EPOCH {}", members.len() - at))?;
        for peer in &members[..at] {
            nodes.node(*member).ask(&format!("CLUSTER MEET {} {}", nodes.host(*peer), nodes.port(*peer)))?;
        }
    }
    wait("the nodes to meet", || all_know(nodes, &members, &[]))?;
    for (replica, master) in replicas(&members, first) {
        let command = format!("CLUSTER REPLICATE {}", nodes.id(master));
        wait("a replica", || nodes.node(replica).ask(&command).map(|_| true))?;
    }
    await_health(nodes, &members, first)?;
    if first != Source {
        // A replica without any write of its master may refuse to replace it.
        Keys::touch(nodes, first)?;
        nodes.node(Source).ask("CLUSTER FAILOVER")?;
        for (sibling, _) in replicas(&members, first).into_iter().filter(|it| it.1 == first && it.0 != Source)
        {
            wait("a replica to follow the new master", || follows_source(nodes, sibling))?;
        }
        await_health(nodes, &members, Source)?;
    }
    if first == Former {
        nodes.kill(Former)?;
        members.retain(|it| *it != Former);
        forget(nodes, &members, Former)?;
        nodes.revive(Former)?;
    }
    if case.start == Start::DeadReplica {
        nodes.kill_and_await_failure(Former)?;
    }
    if case.start == Start::RecentJob {
        match setting.jobs {
            Some(Jobs::MigrationImport) => nodes.node(Target).ask("CLUSTER MIGRATION IMPORT 5461 5461")?,
            _ => nodes
                .node(Source)
                .ask(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 5461 5461 NODE {}", nodes.id(Target)))?,
        };
        wait("the job", || {
            all(&members, |it| Ok(nodes.node(it).owners()?.iter().any(|(range, _)| range == "5461-10921")))
        })?;
    }
    Ok(())
}

/// Returns each replica with its master, while `first` is the master of the source's shard.
fn replicas(members: &[Role], first: Role) -> Vec<(Role, Role)> {
    let all = [
        (Source, first),
        (SourceReplica, first),
        (Former, first),
        (TargetReplica, Target),
        (ThirdReplica, Third),
        (NewReplica, New),
    ];
    all.into_iter().filter(|(replica, _)| *replica != first && members.contains(replica)).collect()
}

/// Whether a replica follows the source. After a failover, one of Redis 8 can stay a replica of the former master.
fn follows_source(nodes: &Nodes, replica: Role) -> io::Result<bool> {
    let (node, source) = (nodes.node(replica), nodes.id(Source));
    let follows = node.view()?.iter().any(|it| it.id == nodes.id(replica) && it.master == source);
    Ok(follows || node.ask(&format!("CLUSTER REPLICATE {source}")).is_ok())
}

fn all_know(nodes: &Nodes, members: &[Role], replicas: &[(Role, Role)]) -> io::Result<bool> {
    all(members, |member| {
        let view = nodes.node(member).view()?;
        let is_right = |peer: &Role| {
            let master = replicas.iter().find(|it| it.0 == *peer).map_or("-", |it| nodes.id(it.1));
            view.iter()
                .any(|it| it.id == nodes.id(*peer) && it.master == master && !it.flags.contains("fail"))
        };
        let owners = view.iter().filter(|it| !it.slots.is_empty()).count();
        Ok(view.len() == members.len() && owners == 3 && members.iter().all(is_right))
    })
}

fn await_health(nodes: &Nodes, members: &[Role], first: Role) -> io::Result<()> {
    for &member in members {
        wait("a node to serve", || Ok(nodes.node(member).info("cluster_state")? == "ok"))?;
    }
    let replicas = replicas(members, first);
    wait("equal views", || all_know(nodes, members, &replicas))?;
    for (replica, _) in replicas {
        wait("the link of a replica", || Ok(role(nodes.node(replica))?.1))?;
        wait("the files of a replica", || {
            let info = nodes.text(replica, "INFO persistence")?;
            Ok(["aof_rewrite_in_progress", "aof_rewrite_scheduled"]
                .iter()
                .all(|it| info_field(&info, it) != Some("1")))
        })?;
    }
    Ok(())
}

fn forget(nodes: &Nodes, members: &[Role], gone: Role) -> io::Result<()> {
    for member in members {
        // A node may have learned the ban from its peers, and then rejects the id.
        nodes.node(*member).connect()?.call(&["CLUSTER", "FORGET", nodes.id(gone)])?;
    }
    wait("the nodes to forget one", || {
        all(members, |it| Ok(nodes.node(it).view()?.iter().all(|it| it.id != nodes.id(gone))))
    })
}

fn back_up_and_empty(nodes: &Nodes, setting: &Setting<'_>) -> io::Result<()> {
    let line = "{tool} cluster backup {third} {dir}/backup";
    if Running::of_line(nodes, setting, Start::Healthy, line, "backup.log")?.wait(PATIENCE)? != Some(0) {
        return Err(io::Error::other("the backup has failed"));
    }
    for master in [Source, Target] {
        nodes.node(master).ask("FLUSHALL")?;
        Keys::touch(nodes, master)?;
    }
    Ok(())
}

/// Does what a start does to a cluster that has its keys.
fn damage(nodes: &mut Nodes, start: Start) -> io::Result<()> {
    match start {
        Start::ReplyLimit => limit_replies(nodes, "normal 200000 0 0"),
        Start::FullNode => fill_memory(nodes, Target),
        Start::StaleLogin | Start::LockedOutReplica => {
            nodes.node_mut(SourceReplica).set("masteruser", "retired")?;
            nodes.node_mut(SourceReplica).set("masterauth", PASSWORD)?;
            if start == Start::LockedOutReplica {
                nodes.kill(SourceReplica)?;
                nodes.start_and_identify(SourceReplica)?;
                wait("the restarted replica", || {
                    all(&[Source, Target, Third, SourceReplica], |it| {
                        let view = nodes.node(it).view()?;
                        Ok(view.iter().all(|it| it.link == "connected" && !it.flags.contains("fail")))
                    })
                })?;
            }
            Ok(())
        }
        Start::RestartedMaster => {
            nodes.kill(Source)?;
            nodes.node_mut(Source).set_for_starts("repl-diskless-sync-delay", "3600");
            nodes.node_mut(Source).set_for_starts("dbfilename", "empty.rdb");
            nodes.revive(Source)?;
            wait("the restarted master", || {
                Ok(nodes.node(Source).info("cluster_state")? == "ok" && nodes.is_at_rest()?)
            })?;
            // With more keys than its replica, the master does not look empty.
            let mut client = nodes.client()?;
            (0..30)
                .try_for_each(|n| client.call(b"b", &["SET", &format!("{{b}}new{n}"), ""]).done().map(drop))
        }
        Start::ForgottenMaster => {
            let others: Vec<_> = nodes.roles().filter(|it| !matches!(it, Target | TargetReplica)).collect();
            forget(nodes, &others, Target)
        }
        _ => Ok(()),
    }
}

pub(super) fn limit_replies(nodes: &mut Nodes, limit: &str) -> io::Result<()> {
    for role in Vec::from_iter(nodes.answering()) {
        nodes.node(role).connect()?.ask(&["CONFIG", "SET", "client-output-buffer-limit", limit])?;
        nodes.node_mut(role).set_for_starts("client-output-buffer-limit", limit);
    }
    Ok(())
}

pub(super) fn fill_memory(nodes: &Nodes, role: Role) -> io::Result<()> {
    nodes.node(role).ask("CONFIG SET maxmemory-policy noeviction maxmemory 1").map(drop)
}

pub(super) fn all(members: &[Role], fact: impl Fn(Role) -> io::Result<bool>) -> io::Result<bool> {
    members.iter().try_fold(true, |all, member| Ok(all && fact(*member)?))
}

pub(super) fn wait(what: &str, fact: impl Fn() -> io::Result<bool>) -> io::Result<()> {
    match within(Duration::from_secs(40), &fact) || fact()? {
        true => Ok(()),
        false => Err(io::Error::other(format!("the setup has waited in vain for {what}"))),
    }
}
