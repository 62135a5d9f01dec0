//! The tasks of the cluster bus: they accept and open connections, read and write frames, and run
//! the cron.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use slotproof_model::wire;
use tokio::task::spawn_local;
use tokio::time::MissedTickBehavior;

use super::channel::{Channel, MAX_FRAME};
use super::clocks::Millis;
use super::guard::Standing;
use super::links::Link;
use crate::clients::AcceptErrors;
use crate::cluster::Cluster;
use crate::cluster::files::reports::Greetings;
use crate::engine::{Control, Server, Shared};
use crate::net::tls::{is_tls_error, log_failure};
use crate::net::{self, Dialer, NewSocket, PortListener};

/// The greatest length of a channel name and a message together that are sent, in bytes.
pub(crate) const MAX_PUBLISHED: usize = MAX_FRAME - 4096;
/// How many connections of the bus may be open at once.
const MAX_LINKS: usize = 32 << 10;
/// How long a PONG that answers no PING waits for the next frame. Such a PONG tells all nodes that
/// this node has taken over a slot. While an operator moves slots, the operator's own SETSLOT then
/// reaches the other nodes first. A node that knows the new owner already needs no fsync for the
/// PONG.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(10);
/// How often a replica checks its offset after its master has stopped all writes for it.
const CATCH_UP: Duration = Duration::from_millis(2);
/// The cron runs ten times a second.
pub(crate) const CRON: Duration = Duration::from_millis(slotproof_model::pace::CRON_MS);

/// The node, which its tasks share.
pub(crate) type Node = Rc<RefCell<Cluster>>;

/// Accepts connections to the bus forever.
pub(crate) async fn accept(shared: Shared, node: Node, listener: Rc<PortListener>) {
    let log = Rc::clone(&shared.borrow().control.log);
    let mut errors = AcceptErrors::default();
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                errors.accepted();
                welcome(&shared, &node, &shared.borrow().control, stream, peer);
                // If another connection was closed to make room, its descriptor is free only after
                // its task has run once more.
                tokio::task::yield_now().await;
            }
            Err(e) => errors.failed(&log, "Error accepting cluster node", &e).await,
        }
    }
}

/// Adds a connection that was accepted.
pub(crate) fn welcome(shared: &Shared, node: &Node, control: &Control, stream: NewSocket, peer: SocketAddr) {
    let mut cluster = node.borrow_mut();
    if cluster.links.len() >= MAX_LINKS {
        control.log.warning("Too many connections on the cluster bus: one is refused");
        return;
    }
    cluster.links.drop_old_strangers(control.max_strangers);
    let _ = stream.set_nodelay(true);
    keep_alive(&stream, cluster.node_timeout);
    let channel = Rc::new(Channel::default());
    let link = Link {
        outbound: false,
        peer: None,
        opened: cluster.now(),
        unanswered: 0,
        answered: 0,
        is_awaited: false,
        from_ip: peer.ip().to_canonical().to_string().into(),
        local_ip: local_ip(&stream),
        greetings: Greetings::default(),
        standing: Standing::default(),
        channel: Rc::clone(&channel),
        task: None,
    };
    match cluster.accepted(stream) {
        Ok(connection) => channel.open(connection),
        Err(e) => return control.log.warning(&format!("Error accepting cluster node: {e}")),
    }
    let number = cluster.links.add(link);
    let task = spawn_local(run(Rc::clone(shared), Rc::clone(node), number, false, channel));
    if let Some(link) = cluster.links.get_mut(number) {
        link.task = Some(task.abort_handle());
    }
}

/// Opens a connection to a peer. Frames for the peer can be queued on it from now on.
pub(crate) fn connect(shared: &Shared, node: &Node, cluster: &mut Cluster, peer: slotproof_model::NodeId) {
    let Some(address) = cluster.core.peer(&peer).map(|p| p.address.clone()) else { return };
    let channel = Rc::new(Channel::default());
    let link = Link {
        outbound: true,
        peer: Some(peer),
        opened: cluster.now(),
        unanswered: 0,
        answered: 0,
        is_awaited: false,
        from_ip: address.ip.clone(),
        local_ip: Box::default(),
        greetings: Greetings::default(),
        standing: Standing::default(),
        channel: Rc::clone(&channel),
        task: None,
    };
    let number = cluster.links.add(link);
    let patience = Duration::from_millis(cluster.node_timeout.max(1));
    let (shared, node) = (Rc::clone(shared), Rc::clone(node));
    let task = spawn_local(async move {
        let dialer = {
            let control = &shared.borrow().control;
            Dialer::for_cluster(&control.config, &control.tls)
        };
        match dialer.dial(&address.ip, address.cport, patience).await {
            Ok(stream) => {
                {
                    let mut cluster = node.borrow_mut();
                    if let Some(link) = cluster.links.get_mut(number) {
                        link.local_ip = local_ip(&stream.socket);
                        if let Ok(peer) = stream.socket.peer_addr() {
                            link.from_ip = peer.ip().to_canonical().to_string().into();
                        }
                    }
                    cluster.link_up(&mut shared.borrow_mut().server(), number);
                }
                channel.open(stream);
                run(shared, node, number, true, channel).await;
            }
            Err(e) => node.borrow_mut().connect_failed(number, was_attempted(&e)),
        }
    });
    if let Some(link) = cluster.links.get_mut(number) {
        link.task = Some(task.abort_handle());
    }
}

fn local_ip(stream: &NewSocket) -> Box<str> {
    stream.local_addr().map(|a| a.ip().to_canonical().to_string().into()).unwrap_or_default()
}

/// Whether a failed connection was refused, reset or timed out by the other side or by the network.
/// Otherwise this machine could not even try to connect.
fn was_attempted(e: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, TimedOut};
    matches!(e.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | TimedOut)
}

/// Sets TCP keepalive, so that a peer which has vanished is noticed after two node timeouts
/// (cluster.c `clusterAcceptHandler`).
fn keep_alive(stream: &NewSocket, node_timeout: Millis) {
    net::keep_alive(stream, Duration::from_millis(node_timeout.saturating_mul(2).clamp(1_000, 3_600_000)));
}

/// Reads and writes until either side ends the connection.
async fn run(shared: Shared, node: Node, number: u64, outbound: bool, channel: Rc<Channel>) {
    let failure = match channel.handshake().await {
        Err(e) => Some(e),
        Ok(()) => tokio::select! {
            e = write_frames(outbound, &channel) => Some(e),
            e = read_frames(&shared, &node, number, &channel) => e,
        }
        .filter(is_tls_error),
    };
    let mut cluster = node.borrow_mut();
    if let (Some(e), Some(link)) = (failure, cluster.links.get(number)) {
        let direction = if outbound { "to" } else { "from" };
        log_failure(&cluster.log, &format!("Connection of the cluster bus {direction} {}", link.from_ip), &e);
    }
    cluster.warn_if_refused(&shared.borrow().control, number);
    cluster.links.close(number);
}

/// Writes the queued frames in order. On a connection that this node has opened (`announces`), a
/// PONG is an announcement. A PONG that answers a PING is sent on the connection of the PING.
async fn write_frames(announces: bool, channel: &Channel) -> io::Error {
    loop {
        channel.has_frames(1).await;
        if announces && channel.next_type().is_some_and(is_pong) {
            let _ = tokio::time::timeout(ANNOUNCEMENT_DELAY, channel.has_frames(2)).await;
        }
        if let Err(e) = channel.write().await {
            return e;
        }
    }
}

fn is_pong(kind: u16) -> bool {
    wire::TYPE_NAMES.get(usize::from(kind)) == Some(&"pong")
}

/// Handles frames until the connection has to end. Returns the error of the socket, if that is the cause.
async fn read_frames(shared: &Shared, node: &Node, number: u64, channel: &Channel) -> Option<io::Error> {
    let (turn, log) = (Rc::clone(&node.borrow().links.turn), Rc::clone(&node.borrow().log));
    loop {
        let passes = node.borrow_mut().lets_pass(&shared.borrow().control, number, channel);
        match channel.next_length() {
            Ok(Some(_)) if passes => {
                // A MEET takes long, because nodes.conf is written. So frames from unknown peers are
                // handled one after the other, and clients are served in between.
                let is_stranger = node.borrow().links.is_stranger(number);
                let _turn = if is_stranger { Some(turn.lock().await) } else { None };
                if is_stranger {
                    tokio::task::yield_now().await;
                }
                if !handle_frame(shared, node, &mut shared.borrow_mut().server(), number, channel) {
                    return None;
                }
            }
            Ok(_) => {
                let unread = channel.compact();
                if !node.borrow().links.may_hold(number, unread) {
                    log.warning("Strangers on the cluster bus leave too much unfinished: closing one");
                    return None;
                }
                if let Err(e) = channel.read().await {
                    return Some(e);
                }
            }
            Err(e) => {
                log.warning(&format!("Bad message on the cluster bus: {e}"));
                return None;
            }
        }
    }
}

/// Handles the next frame of a connection, if there is a whole one that may pass. Returns whether the
/// connection is still open.
pub(crate) fn handle_frame(
    shared: &Shared,
    node: &Node,
    server: &mut Server<'_>,
    number: u64,
    channel: &Channel,
) -> bool {
    if !node.borrow_mut().lets_pass(server.control, number, channel) {
        return node.borrow().links.get(number).is_some();
    }
    let is_stranger = node.borrow().links.is_stranger(number);
    let caught_up_before = node.borrow().catches_up();
    let stays_open = channel.take(|frame| {
        let mut cluster = node.borrow_mut();
        let stays_open = cluster.frame(server, number, frame);
        cluster.note_sender(server.control, number, frame);
        stays_open
    });
    if stays_open == Some(false) {
        return false;
    }
    if !caught_up_before && node.borrow().catches_up() {
        spawn_local(catch_up(Rc::clone(shared), Rc::clone(node)));
    }
    if is_stranger {
        connect_back(shared, node, number);
    }
    true
}

/// Opens a connection to the node that has just sent its first message on this one, if the message
/// has a known name and there is no connection yet. A replica that has restarted can ask for a vote
/// before the next cron. The vote is sent on my own connection, and would be lost without one.
fn connect_back(shared: &Shared, node: &Node, number: u64) {
    let mut cluster = node.borrow_mut();
    let peer = cluster.links.get(number).and_then(|link| cluster.core.peer(&link.peer?));
    let unlinked = peer.filter(|peer| cluster.lacks_link(peer)).map(|peer| peer.id);
    if let Some(peer) = unlinked {
        connect(shared, node, &mut cluster, peer);
    }
}

/// Tells the core the offset of this replica until the replica has all data. Its master has stopped
/// all writes for it.
async fn catch_up(shared: Shared, node: Node) {
    while node.borrow().catches_up() {
        node.borrow_mut().report_replication(&mut shared.borrow_mut().server());
        tokio::time::sleep(CATCH_UP).await;
    }
}

/// Fires timers that end before the next cron. One of them is the delay before a replica asks for
/// votes. Until it has won, the cluster may refuse all clients.
pub(crate) async fn fire_soon(shared: Shared, node: Node) {
    let armed = Rc::clone(&node.borrow().armed_soon);
    loop {
        let wait = node.borrow().next_timer();
        let Some(wait) = wait.filter(|wait| *wait < CRON) else {
            armed.notified().await;
            continue;
        };
        // A timer that is armed meanwhile may end first.
        if tokio::time::timeout(wait, armed.notified()).await.is_err() {
            let (mut cluster, mut engine) = (node.borrow_mut(), shared.borrow_mut());
            let mut server = engine.server();
            cluster.report_replication(&mut server);
            cluster.fire_timers(&mut server);
        }
    }
}

/// The cron of the cluster, ten times a second (cluster.c `clusterCron`).
pub(crate) async fn cron(shared: Shared, node: Node) {
    let mut ticks = tokio::time::interval(CRON);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // After a pause of this process, the messages that have arrived are read before any peer
        // counts as silent.
        tokio::task::yield_now().await;
        let mut cluster = node.borrow_mut();
        for peer in cluster.unlinked() {
            connect(&shared, &node, &mut cluster, peer);
        }
        cluster.cron(&mut shared.borrow_mut().server());
    }
}
