//! Controls time in a live replay. Nodes have a very long node timeout, so that nothing happens by
//! itself. If the story needs a timeout, one node gets a short node timeout for a while.

use std::io;
use std::time::{Duration, Instant};

use slotproof_model::check::world::Deed;
use slotproof_model::{ElectionStage, ManualFailover, Peer, Timer};

use super::Trouble;
use super::bus::kind_name;
use super::player::Player;
use super::stage::{CALM, LONG_PATIENCE};
use crate::lab::cluster::{Node, parse_view};

const NODE_TIMEOUT: &str = "cluster-node-timeout";
const NO_FAILOVER: &str = "cluster-replica-no-failover";
/// The shortest node timeout of a node that shall suspect another one.
const HASTY: Duration = Duration::from_millis(700);
/// The node timeout of a replica whose election shall fail, in milliseconds. Its time for votes is
/// then two seconds.
const ELECTION: &str = "1000";
/// The node timeout with which Valkey connects again in a handshake, and does not give it up yet.
const RECONNECTING: &str = "60000";
/// Slightly more than the time for votes, and than the time until the next election.
const VOTES: Duration = Duration::from_millis(2_200);
/// Slightly more than the time for which a forgotten node is not learned again.
const BLACKLIST: Duration = Duration::from_secs(61);
/// Slightly more than the time limit of a manual failover.
const MANUAL: Duration = Duration::from_millis(5_200);
/// Slightly more than the delay after a start.
pub(super) const STARTUP: Duration = Duration::from_millis(2_400);
/// Slightly more than the time between two runs of a node's cron.
pub(super) const CRON: Duration = Duration::from_millis(150);
/// The log messages of servers when a replica starts to wait before it asks for votes.
const DELAYED: [&str; 2] = ["Start of election delayed", "I ask for votes soon"];

/// Waits for a fixed time.
fn pass(time: Duration) {
    std::thread::sleep(time);
}

/// Makes a timer of a node run out.
pub(super) fn passes(player: &Player<'_>, n: usize, node: usize, timer: Timer) -> Result<(), Trouble> {
    let stage = &player.stage;
    match timer {
        Timer::StartupDelay | Timer::RejoinDelay => {
            if stage.world.node_states(player.states[n + 1])[node].0.state_ok() {
                stage.is_ok(node)?;
            } else if timer == Timer::StartupDelay && stage.is_valkey_since(node, 9, 1) {
                pass(STARTUP);
            }
        }
        Timer::ElectionDelay => {
            if elects_again(&player.deeds[n + 1..], node) {
                hurry(player, n, node)?;
            }
            allow_failover(player, node)?;
        }
        Timer::ElectionTimeout if elects_again(&player.deeds[n..], node) => pass(VOTES),
        Timer::ElectionRetry if is_delayed_again(&player.deeds[n..], node) => {
            pass(VOTES);
            // A node that has won its election plans the next one only when it is a replica again.
            let is_replica = player.master_of(n + 1, node).is_some();
            if is_replica {
                plans_election(player, n, node)?;
            }
            // With a long node timeout, a node that has not planned yet would wait for hours.
            let has_planned = is_replica && !stage.world.asks_at_once(player.states[n + 1], node);
            let next = player.deeds[n..].iter().position(|deed| is(deed, node, Timer::ElectionDelay));
            if has_planned && !elects_again(&player.deeds[n + next.unwrap_or(0) + 1..], node) {
                calm_down(player, node)?;
            }
        }
        Timer::VoteExpires(_) if votes_later(&player.deeds[n..], node) => {
            // The votes of several masters expire side by side. A manual failover has no time for their sum.
            let asked = (0..n).rfind(|&at| votes_later(&player.deeds[at..=at], node));
            pass(VOTES.saturating_sub(player.begun[asked.map_or(n, |at| at + 1)].elapsed()));
        }
        Timer::BlacklistExpires(_) => pass(BLACKLIST),
        Timer::ReplicaMigration if stage.data.is_some() => {
            stage.let_migrate(node, true)?;
            stage.look(&[player.states[n + 1]], LONG_PATIENCE)?;
            stage.let_migrate(node, false)?;
        }
        Timer::ManualFailoverEnds => pass(MANUAL),
        Timer::HandshakeExpires(id) => match stage.ids.iter().position(|known| *known == id) {
            Some(peer) if stage.is_valkey_since(node, 8, 1) => meets_again(player, n, node, peer)?,
            Some(_) => return Err(Trouble::Impossible("an invitation is not brought about".into())),
            None => gives_up_handshakes(player, n, node)?,
        },
        // These timers change nothing that a node shows, and nothing in the story depends on them.
        Timer::ElectionTimeout
        | Timer::ElectionRetry
        | Timer::VoteExpires(_)
        | Timer::ReportExpires { .. }
        | Timer::PongOverdue(_)
        | Timer::AskForVotesAgain
        | Timer::ReplicaMigration => {}
    }
    Ok(())
}

/// Breaks a connection, and waits until its node has opened it again. In a handshake Valkey does so only
/// after a twentieth of the node timeout.
pub(super) fn reconnects(player: &Player<'_>, n: usize, node: usize, peer: usize) -> Result<(), Trouble> {
    let stage = &player.stage;
    let is_known = stage.world.node_states(player.states[n])[node].0.peer(&stage.ids[peer]).is_some();
    let waits = !is_known && stage.is_valkey_since(node, 8, 0);
    stage.greet(player.states[n], node);
    if waits {
        stage.set(node, NODE_TIMEOUT, RECONNECTING)?;
    }
    stage.bus.break_line(node, peer);
    stage.bus.is_connected(node, peer)?;
    if waits {
        stage.set(node, NODE_TIMEOUT, CALM)?;
    }
    Ok(())
}

/// Makes Valkey send a MEET to a peer that answers and has no connection of its own.
fn meets_again(player: &Player<'_>, n: usize, node: usize, peer: usize) -> Result<(), Trouble> {
    let bus = &player.stage.bus;
    bus.set_one_sided(Some((node, peer)));
    keeps_election(player, n, node)?;
    hurry(player, n, node)?;
    let sent = bus.has_sent_meet(node, peer);
    ends_haste(player, n, node)?;
    bus.set_one_sided(None);
    Ok(sent?)
}

/// Lets the handshakes of a node run out. A short node timeout ends all of them.
fn gives_up_handshakes(player: &Player<'_>, n: usize, node: usize) -> Result<(), Trouble> {
    let after = &player.stage.world.node_states(player.states[n + 1])[node].0;
    if after.peers().iter().any(Peer::in_handshake) {
        return Err(Trouble::Impossible("one of several handshakes cannot time out alone".into()));
    }
    keeps_election(player, n, node)?;
    hurry(player, n, node)?;
    wait("the handshake times out", || {
        Ok(!player.stage.text(node, &["CLUSTER", "NODES"])?.contains("handshake"))
    })?;
    Ok(ends_haste(player, n, node)?)
}

/// Allows a replica to replace its failed master.
pub(super) fn allow_failover(player: &Player<'_>, node: usize) -> io::Result<()> {
    player.stage.set(node, NO_FAILOVER, "no")
}

/// Allows a replica to replace its failed master, if it asks for votes in this step without a delay.
/// Under the rules of Redis it does so while a manual failover still waits for the master.
pub(super) fn allow_prompt_election(player: &Player<'_>, n: usize) -> io::Result<()> {
    let [before, after] = [n, n + 1].map(|at| player.stage.world.node_states(player.states[at]));
    for (node, ((before, _), (after, _))) in before.iter().zip(&after).enumerate() {
        let asks = after.election().epoch > before.election().epoch;
        if asks && matches!(after.manual_failover(), ManualFailover::Asked | ManualFailover::CatchingUp(_)) {
            allow_failover(player, node)?;
        }
    }
    Ok(())
}

/// Waits until a replica has planned its next election. The story decides when it goes on.
///
/// A replica without a delay would ask at once. So it plans only when it is to ask, and its siblings get
/// other PONGs of it meanwhile.
fn plans_election(player: &Player<'_>, n: usize, node: usize) -> Result<(), Trouble> {
    let (stage, after) = (&player.stage, player.states[n + 1]);
    if stage.world.asks_at_once(after, node) {
        for letter in player.new_pongs(n, node) {
            stage.bus.send(&letter, stage.pong(after, node, letter.to)?);
        }
        return Ok(());
    }
    let before = delays(&stage.cluster.nodes[node])?;
    allow_failover(player, node)?;
    wait("the replica begins a new election", || Ok(delays(&stage.cluster.nodes[node])? > before))?;
    Ok(stage.set(node, NO_FAILOVER, "yes")?)
}

/// Lets each replica plan its election that does so in this step, if the story shows the effects.
pub(super) fn after_new_plans(player: &Player<'_>, n: usize) -> Result<(), Trouble> {
    let [before, after] = [n, n + 1].map(|at| player.stage.world.node_states(player.states[at]));
    let is_planned = |&node: &usize| {
        let [before, after] = [&before, &after].map(|states| states[node].0.election().stage);
        before != ElectionStage::Delayed && after == ElectionStage::Delayed
    };
    if matches!(player.deeds[n], Deed::Starts { .. } | Deed::Timer { .. }) {
        return Ok(());
    }
    // A replica that plans an election sends a PONG to the other replicas of its master.
    (0..before.len()).filter(is_planned).try_for_each(|node| match player.new_pongs(n, node).is_empty() {
        true => plans_early(player, n, node),
        false => plans_election(player, n, node),
    })
}

/// Lets a node plan its election directly after this step, if it gets a vote before it asks for
/// votes. A replica drops the votes that it has when it plans an election.
pub(super) fn plans_early(player: &Player<'_>, n: usize, node: usize) -> Result<(), Trouble> {
    let rest = &player.deeds[n + 1..];
    let is_vote = |deed: &Deed| matches!(deed, Deed::Receives { letter, .. } if letter.to == node && kind_name(letter.kind) == "auth-ack");
    let (vote, asks) =
        (rest.iter().position(is_vote), rest.iter().position(|deed| is(deed, node, Timer::ElectionDelay)));
    match (vote, asks) {
        (Some(vote), Some(asks)) if vote < asks => plans_election(player, n, node),
        _ => Ok(()),
    }
}

/// Prevents a replica that has asked for votes from starting its next election by itself. This is
/// needed if the story lets the current election fail. The last election gets all the time that it needs.
pub(super) fn goes_on(player: &Player<'_>, n: usize, deed: &Deed) -> Result<(), Trouble> {
    let &Deed::Timer { node, timer: Timer::ElectionDelay } = deed else { return Ok(()) };
    let is_retry = |deed: &Deed| is(deed, node, Timer::ElectionRetry);
    if elects_again(&player.deeds[n + 1..], node) {
        let mut until_retry = (n + 1..player.deeds.len()).take_while(|&at| !is_retry(&player.deeds[at]));
        if until_retry.all(|at| player.master_of(at + 1, node).is_some()) {
            player.stage.set(node, NO_FAILOVER, "yes")?;
        }
    } else if player.deeds[..n].iter().any(is_retry) {
        calm_down(player, node)?;
    }
    Ok(())
}

/// Prepares a master that is about to be asked for its vote. If it must vote again later about the
/// same failed master, it gets a short node timeout, so that it may do so soon.
pub(super) fn votes(player: &Player<'_>, n: usize, node: usize) -> Result<(), Trouble> {
    let expires =
        |deed: &Deed| matches!(deed, Deed::Timer { node: at, timer: Timer::VoteExpires(_) } if *at == node);
    if let Some(at) = player.deeds[n..].iter().position(expires)
        && votes_later(&player.deeds[n + at..], node)
    {
        hurry(player, n, node)?;
    }
    Ok(())
}

/// Whether a master is asked for a vote in these steps.
fn votes_later(deeds: &[Deed], node: usize) -> bool {
    deeds.iter().any(|deed| {
        matches!(deed, Deed::Receives { letter, .. } if letter.to == node && kind_name(letter.kind) == "auth-req")
    })
}

/// Makes a node suspect another one. For a moment it has a short node timeout, and hears from all
/// nodes except the suspected one.
pub(super) fn suspects(player: &Player<'_>, n: usize, node: usize, peer: usize) -> Result<(), Trouble> {
    let stage = &player.stage;
    assure(player, node, unsuspected(player, n, node).into_iter().filter(|other| *other != peer).collect())?;
    // A failure report counts for two node timeouts, and those that the node has must outlast this step.
    let timeout = HASTY + player.reports_since[node].map_or(Duration::ZERO, |since| since.elapsed());
    keeps_election(player, n, node)?;
    stage.set(node, NODE_TIMEOUT, &timeout.as_millis().to_string())?;
    let id = stage.ids[peer].to_string();
    let is_suspected = || {
        let view = parse_view(&stage.text(node, &["CLUSTER", "NODES"])?)?;
        let fails = |flags: &str| flags.split(',').any(|flag| matches!(flag, "fail" | "fail?"));
        Ok(view.iter().any(|seen| seen.id == id && fails(&seen.flags)))
    };
    wait_up_to(LONG_PATIENCE + timeout * 2, "the node suspects the other one", is_suspected)?;
    ends_haste(player, n, node)?;
    stage.greet(player.states[n], node);
    // The node may have closed a silent connection, which it opens again in its next cron run.
    pass(CRON);
    Ok(stage.bus.is_connected(node, peer)?)
}

/// Returns the peers that a node must not begin to suspect in a step: those that run, and those that
/// it does not suspect after the step.
fn unsuspected(player: &Player<'_>, n: usize, node: usize) -> Vec<usize> {
    let (running, after) = (player.others(n, node), player.stage.world.node_states(player.states[n + 1]));
    let is_trusted = |other: usize| {
        after[node].0.peer(&player.stage.ids[other]).is_some_and(|peer| !peer.is_pfail() && !peer.is_fail())
    };
    (0..after.len())
        .filter(|&other| other != node && (running.contains(&other) || is_trusted(other)))
        .collect()
}

/// Notes since when each node has had failure reports, if this step may bring its first one.
pub(super) fn note_reports(player: &mut Player<'_>, n: usize) {
    let after = player.stage.world.node_states(player.states[n + 1]);
    for ((state, _), since) in after.iter().zip(&mut player.reports_since) {
        let has_reports = state.peers().iter().any(|peer| !peer.reports.is_empty());
        let is_suspecting = matches!(player.deeds[n], Deed::Suspects { .. });
        *since = if has_reports {
            since.or_else(|| Some(Instant::now()))
        } else {
            since.filter(|_| is_suspecting)
        };
    }
}

/// Holds a candidate back whose election is reset in this step. It would ask again by itself.
pub(super) fn holds_back(player: &Player<'_>, n: usize) -> io::Result<()> {
    let [before, after] = [n, n + 1].map(|at| player.stage.world.node_states(player.states[at]));
    for (node, ((before, _), (after, _))) in before.iter().zip(&after).enumerate() {
        let is_reset = before.election().stage == ElectionStage::Asking
            && matches!(after.election().stage, ElectionStage::None | ElectionStage::Delayed)
            && after.myself().is_replica();
        if is_reset && [n, n + 1].iter().all(|&at| player.stage.answers(player.states[at], node)) {
            player.stage.set(node, NO_FAILOVER, "yes")?;
        }
    }
    Ok(())
}

/// Holds a node back that this step has promoted, because it may become a replica again.
pub(super) fn after_promotion(player: &Player<'_>, n: usize) -> io::Result<()> {
    let [before, after] = [n, n + 1].map(|at| player.stage.world.node_states(player.states[at]));
    let is_promoted = |&node: &usize| {
        before[node].0.myself().is_replica()
            && after[node].0.myself().is_master()
            && player.stage.answers(player.states[n + 1], node)
    };
    (0..before.len()).filter(is_promoted).try_for_each(|node| player.stage.set(node, NO_FAILOVER, "yes"))
}

/// Gives a node a short node timeout, so that elections run out soon. Meanwhile it hears from all
/// other nodes, so that it suspects none.
fn hurry(player: &Player<'_>, n: usize, node: usize) -> io::Result<()> {
    assure(player, node, unsuspected(player, n, node))?;
    player.stage.set(node, NODE_TIMEOUT, ELECTION)
}

/// Tells a node again and again that these peers run, and waits until it has read the first messages.
/// These may come on new connections, which a server accepts in one turn of its event loop and reads in the
/// next. With a short node timeout before that, it would suspect all these peers.
fn assure(player: &Player<'_>, node: usize, peers: Vec<usize>) -> io::Result<()> {
    player.stage.bus.assure(node, peers);
    (0..2).try_for_each(|_| player.stage.text(node, &["CLUSTER", "MYID"]).map(drop))
}

/// Holds a candidate back that gets a short node timeout for one step. It would give its election up.
fn keeps_election(player: &Player<'_>, n: usize, node: usize) -> io::Result<()> {
    if is_asking(player, n, node) { player.stage.set(node, NO_FAILOVER, "yes") } else { Ok(()) }
}

/// Ends the short node timeout that a node had for one step, and lets its election go on.
pub(super) fn ends_haste(player: &Player<'_>, n: usize, node: usize) -> io::Result<()> {
    calm_down(player, node)?;
    let goes_on = is_asking(player, n + 1, node) && !elects_again(&player.deeds[n..], node);
    if goes_on { allow_failover(player, node) } else { Ok(()) }
}

fn is_asking(player: &Player<'_>, at: usize, node: usize) -> bool {
    player.stage.world.node_states(player.states[at])[node].0.election().stage == ElectionStage::Asking
}

/// Gives a node its long node timeout again.
fn calm_down(player: &Player<'_>, node: usize) -> io::Result<()> {
    player.stage.set(node, NODE_TIMEOUT, CALM)?;
    player.stage.bus.assure(node, Vec::new());
    Ok(())
}

/// Prepares a node that takes back the FAIL of a master with slots in this step, which it does only
/// after two node timeouts. Returns that node, for which [`ends_haste`] follows the step.
pub(super) fn forgives(player: &Player<'_>, n: usize) -> io::Result<Option<usize>> {
    let world = player.stage.world;
    let [before, after] = [n, n + 1].map(|at| world.node_states(player.states[at]));
    let node = (0..before.len()).filter(|&node| world.is_up(player.states[n], node)).find(|&node| {
        let mut failed = before[node].0.peers().iter().filter(|peer| peer.is_fail() && peer.is_voting());
        failed.any(|peer| after[node].0.peer(&peer.id).is_some_and(|now| !now.is_fail()))
    });
    let node = node.filter(|&node| world.is_up(player.states[n + 1], node));
    if let Some(node) = node {
        keeps_election(player, n, node)?;
        hurry(player, n, node)?;
        pass(VOTES);
    }
    Ok(node)
}

fn is(deed: &Deed, node: usize, timer: Timer) -> bool {
    *deed == Deed::Timer { node, timer }
}

/// Whether a replica waits once more before it asks for votes.
fn is_delayed_again(deeds: &[Deed], node: usize) -> bool {
    deeds.iter().any(|deed| is(deed, node, Timer::ElectionDelay))
}

/// Whether the current election runs out, and another one follows.
fn elects_again(deeds: &[Deed], node: usize) -> bool {
    let over = deeds.iter().position(|deed| is(deed, node, Timer::ElectionRetry));
    over.is_some_and(|at| is_delayed_again(&deeds[at..], node))
}

/// Counts how often a replica has started to wait before it asks for votes.
fn delays(node: &Node) -> io::Result<usize> {
    let mut all = 0;
    for entry in std::fs::read_dir(&node.dir)? {
        let path = entry?.path();
        if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log-")) {
            let log = std::fs::read(path)?;
            let log = String::from_utf8_lossy(&log);
            all += log.lines().filter(|line| DELAYED.iter().any(|text| line.contains(text))).count();
        }
    }
    Ok(all)
}

/// Checks a condition again and again until it is true.
pub(super) fn wait(what: &str, fact: impl FnMut() -> io::Result<bool>) -> Result<(), Trouble> {
    wait_up_to(LONG_PATIENCE, what, fact)
}

fn wait_up_to(
    limit: Duration,
    what: &str,
    mut fact: impl FnMut() -> io::Result<bool>,
) -> Result<(), Trouble> {
    let mut pace = Pace::up_to(limit);
    while !fact()? {
        if !pace.pause() {
            return Err(Trouble::Differs(format!("waited in vain: {what}")));
        }
    }
    Ok(())
}

/// The pauses between two checks of a condition. They grow, so that a long wait takes little processor
/// time.
pub(super) struct Pace {
    until: Instant,
    next: Duration,
}

impl Pace {
    pub(super) fn up_to(limit: Duration) -> Self {
        Self { until: Instant::now() + limit, next: Duration::from_millis(4) }
    }

    /// Pauses before the next check. Returns false if the time is over.
    pub(super) fn pause(&mut self) -> bool {
        if Instant::now() > self.until {
            return false;
        }
        pass(self.next);
        self.next = (self.next * 2).min(CRON);
        true
    }
}
