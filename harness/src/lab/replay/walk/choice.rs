//! Says which steps a random walk may take: those that a replay can force.

use slotproof_model::check::world::{Deed, JobDeed, JobItem, Step, World, WorldState};
use slotproof_model::{ElectionStage, ManualFailover, NodeState, Peer, Timer};

use crate::lab::replay::bus::kind_name;
use crate::lab::replay::jobs::needs_cron;
use crate::lab::replay::reading::has_circle;

/// What a step is for a walk.
pub(super) enum Rating {
    /// It may be chosen. The text is its kind.
    Free(&'static str),
    /// Real nodes take it by themselves, so it comes before all free steps.
    Urgent(&'static str),
    /// A replay cannot force it. The text names such steps.
    LeftOut(String),
}

/// Whether a running node takes part in a manual failover.
pub(super) fn has_manual_failover(world: &World, state: &WorldState) -> bool {
    let nodes = world.node_states(state);
    (0..nodes.len()).any(|n| !world.is_down(state, n) && nodes[n].0.manual_failover() != ManualFailover::None)
}

/// Returns why real nodes cannot be held in a state.
fn cannot_hold(world: &World, state: &WorldState) -> Option<&'static str> {
    let nodes = world.node_states(state);
    // A line carries one connection.
    let connects_twice = |node: &NodeState| {
        let is_doubled = |a: &Peer| node.peers().iter().any(|b| a.id != b.id && a.address == b.address);
        node.peers().iter().any(|peer| peer.in_handshake() && is_doubled(peer))
    };
    if nodes.iter().any(|(node, _)| connects_twice(node)) {
        return Some("a step after which a node has two connections to one address");
    }
    (0..nodes.len())
        .any(|n| world.has_work_left(state, n))
        .then_some("a step after which a node acts in its next cron")
}

pub(super) fn rate(world: &World, from: &WorldState, step: &Step, to: &WorldState) -> Rating {
    use Rating::{Free, LeftOut, Urgent};
    if let Some(why) = world.cannot_replay(step).or_else(|| cannot_hold(world, to).map(String::from)) {
        return LeftOut(why);
    }
    let deed = world.deed(from, step);
    let is_slow =
        matches!(deed, Deed::Suspects { .. } | Deed::Starts { .. } | Deed::BreaksOff { timed_out: true, .. })
            || matches!(deed, Deed::Timer { timer: Timer::RejoinDelay, .. });
    if is_slow && has_manual_failover(world, from) {
        return LeftOut("a step that takes seconds, during a manual failover".into());
    }
    if needs_cron(world, from, &deed).is_some() {
        return LeftOut("a timer of a node whose failed import waits for its retry".into());
    }
    if let Some(deed) = world.job_deed(from, step) {
        return rate_job(&deed, has_manual_failover(world, from));
    }
    let nodes = world.node_states(from);
    let is_master = |id| nodes.iter().any(|(it, _)| it.me() == id && it.myself().is_master());
    let follows_master = |node: usize| nodes[node].0.myself().master.is_some_and(is_master);
    let knows = |node: usize, other: usize| nodes[node].0.peer(&nodes[other].0.me()).is_some();
    let meets_again = |node: usize, peer| {
        let rules = world.scenario().rules_of(world.scenario().nodes[node].rules.as_deref());
        rules.is_ok_and(|rules| rules.one_sided_peers_get_meet) && nodes.iter().any(|(it, _)| it.me() == peer)
    };
    match deed {
        Deed::Receives { letter, .. }
            if kind_name(letter.kind) == "auth-ack"
                && nodes[letter.to].0.election().stage == ElectionStage::Delayed =>
        {
            LeftOut("a vote for a replica that has planned an election and not asked yet".into())
        }
        // A node rarely has a connection to a node that it has just found to be failing.
        Deed::Receives { letter, .. }
            if kind_name(letter.kind) == "fail" && letter.about == Some(letter.to) =>
        {
            LeftOut("a FAIL about its receiver".into())
        }
        Deed::Receives { letter, .. }
            if kind_name(letter.kind) == "fail" && !knows(letter.from, letter.to) =>
        {
            LeftOut("a FAIL for a node that its sender does not know".into())
        }
        Deed::Receives { letter, .. }
            if kind_name(letter.kind) == "meet" && has_circle(&world.node_states(to)[letter.to].0) =>
        {
            LeftOut("a MEET at a node that sees a circle of replicas, which hangs Redis 8 (H84)".into())
        }
        // The short node timeout would end the handshake.
        Deed::Suspects { node, .. } if nodes[node].0.peers().iter().any(Peer::in_handshake) => {
            LeftOut("a suspicion of a node that is in a handshake".into())
        }
        Deed::Hears { .. } => Free("a new heartbeat arrives"),
        Deed::Receives { letter, .. } => Free(match kind_name(letter.kind) {
            "ping" | "pong" if letter.is_routine => "a stale heartbeat arrives",
            "ping" | "pong" | "meet" => "a MEET, an answer or a broadcast PONG arrives",
            "fail" => "a FAIL arrives",
            "auth-req" => "a request for votes arrives",
            "auth-ack" => "a vote arrives",
            "update" => "an UPDATE arrives",
            _ => "an MFSTART or a PUBLISH arrives",
        }),
        Deed::ToldFail { .. } => Free("a FAIL arrives"),
        Deed::Loses { .. } | Deed::LosesPing { .. } | Deed::Breaks { .. } => Free("messages are lost"),
        Deed::Connects { .. } => Urgent("a node connects to a new peer"),
        Deed::WrongName { .. } => Free("another node answers at an address"),
        Deed::Timer { node, timer: Timer::HandshakeExpires(id) } if meets_again(node, id) => {
            Free("a MEET is repeated")
        }
        Deed::Timer { node, timer } => rate_timer(nodes[node].0.manual_failover(), timer),
        Deed::Suspects { .. } => Free("a node suspects a peer"),
        Deed::HasAllData { node } | Deed::Copies { node } if !follows_master(node) => {
            LeftOut("a replica copies another replica".into())
        }
        Deed::HasAllData { .. } => Urgent("a replica has all data"),
        Deed::Copies { .. } if world.repeated_command(from, step).is_some() => {
            Free("a replica runs SETSLOT before its master")
        }
        Deed::Copies { .. } => Free("a replica copies its master"),
        // Real nodes do not require full coverage, because only the slots of the world have owners.
        Deed::Migrates { from: at, .. } | Deed::Restores { to: at, .. } if !nodes[at].0.state_ok() => {
            LeftOut("MIGRATE at a node for which the cluster is down".into())
        }
        Deed::Command { refused: None, .. } => Free("a command is accepted"),
        Deed::Command { .. } => Free("a command is refused"),
        Deed::Migrates { .. } | Deed::Restores { .. } | Deed::Answered { .. } | Deed::BreaksOff { .. } => {
            Free("a step of MIGRATE")
        }
        Deed::Changes { .. } => Free("a client changes a key"),
        Deed::SentOn { to: Some(_), .. } => Free("a client is redirected"),
        Deed::Crashes { .. } => Free("a node crashes"),
        Deed::Starts { .. } => Free("a node starts"),
        Deed::Pause { .. } => Free("a node is paused or resumed"),
        Deed::Disk { .. } => LeftOut("a full disk, with which Redis and Valkey exit".into()),
        Deed::SentOn { to: None, .. } | Deed::Nothing => Free("nothing that a node notices"),
    }
}

fn rate_job(deed: &JobDeed, has_manual_failover: bool) -> Rating {
    Rating::Free(match deed {
        JobDeed::PauseEnds { .. } | JobDeed::Retries { .. } | JobDeed::Syncs { .. }
            if has_manual_failover =>
        {
            return Rating::LeftOut("a step that takes seconds, during a manual failover".into());
        }
        JobDeed::Command { refused: None, .. } => "a command starts or cancels a job",
        JobDeed::Command { .. } => "a command is refused",
        JobDeed::Delivers { stalls: true, .. } => "a source stalls in its pause",
        JobDeed::Delivers { item: JobItem::Key { .. }, .. } => "a key of a job arrives",
        JobDeed::Delivers { .. } => "a message of a job arrives",
        JobDeed::HearsClose { .. } => "a job notices that its connection is gone",
        JobDeed::Breaks { .. } => "the connection of a job breaks",
        JobDeed::PauseEnds { .. } => "the pause of a job times out",
        JobDeed::Retries { .. } => "a failed import starts again",
        JobDeed::Repeats { .. } => "a replica executes one entry",
        JobDeed::Syncs { .. } => "a replica copies its master",
        JobDeed::LinkLost { .. } => "a replica loses its connection",
        _ => return Rating::LeftOut("an unknown step of a job".into()),
    })
}

fn rate_timer(manual: ManualFailover, timer: Timer) -> Rating {
    let left_out = match timer {
        Timer::ElectionDelay if manual == ManualFailover::None => {
            return Rating::Free("a replica asks for votes");
        }
        Timer::ElectionDelay => return Rating::Urgent("a replica asks for votes"),
        Timer::StartupDelay => return Rating::Urgent("a delay after a start or a partition ends"),
        Timer::RejoinDelay => return Rating::Free("a delay after a start or a partition ends"),
        Timer::ReplicaMigration => return Rating::Urgent("a replica moves to another master"),
        Timer::ElectionTimeout | Timer::ElectionRetry | Timer::AskForVotesAgain => "an election",
        Timer::VoteExpires(_) => "a vote",
        Timer::ReportExpires { .. } => "a failure report",
        Timer::BlacklistExpires(_) => "an entry of the blacklist",
        Timer::HandshakeExpires(_) => "a handshake",
        Timer::ManualFailoverEnds => "a manual failover",
        Timer::PongOverdue(_) => "a PING",
    };
    Rating::LeftOut(format!("{left_out} expires"))
}
