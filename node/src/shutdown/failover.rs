//! Gives the slots of a master to a replica before the master ends (SHUTDOWN FAILOVER).
//!
//! The master does what an operator would do: it sends CLUSTER FAILOVER to a replica. So this adds no
//! rule to the protocol, loses no write, and works with replicas of any kind. If `masteruser` may not
//! send that command, the request travels in the replication stream, as in Valkey. It gets no answer
//! there, and Redis does not know it.

use std::cmp::Reverse;
use std::io;
use std::time::Duration;

use slotproof_model::{NodeId, SLOTS, Slot};
use tokio::time::{sleep, timeout};

use crate::engine::{Control, Shared, with_server};
use crate::net::{Client, Dialer, Login};
use crate::replication::REQUEST;
use crate::resp::OwnedArgs;

/// How long a replica may take to accept the request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the master waits for the election. The replica gives up after 5 seconds.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(6);
/// How often the master checks whether it still has slots.
const LOOK: Duration = Duration::from_millis(10);
/// The longest reply in bytes.
const MAX_REPLY: usize = 1024;

impl Control {
    /// Whether this server is a cluster node that owns slots.
    pub(super) fn owns_slots(&self) -> bool {
        self.routes.as_ref().is_some_and(|routes| (0..SLOTS).any(|n| routes.is_mine(Slot::new(n))))
    }

    /// Returns the replicas that may take over. Those that have acknowledged most come first.
    fn successors(&self) -> Vec<(NodeId, (String, u16))> {
        let mut all = self.cluster.as_ref().map(|cluster| cluster.live_replicas()).unwrap_or_default();
        all.sort_by_cached_key(|(_, address)| {
            let connected = self.replicas().filter(|(session, _)| session.replica_address() == *address);
            Reverse(connected.filter_map(|(_, it)| it.progress().in_memory()).max())
        });
        all
    }
}

/// Lets a replica take over, and waits until it has. The log says why if none does.
pub(super) async fn fail_over_before_shutdown(shared: &Shared) {
    let is_due = || {
        let control = &shared.borrow().control;
        control.shutdown.is_some() && !control.stopping && control.loading.is_none() && control.owns_slots()
    };
    if !is_due() {
        return;
    }
    let (log, successors) = {
        let control = &shared.borrow().control;
        (std::rc::Rc::clone(&control.log), control.successors())
    };
    for (name, (host, port)) in successors {
        if !is_due() {
            return;
        }
        let asked = timeout(REPLY_TIMEOUT, ask(shared, name, &host, port)).await;
        match asked.unwrap_or_else(|late| Err(late.into())) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::PermissionDenied && is_due() => {
                log.notice(&format!("I ask replica {name} in the replication stream, because {e}"));
                ask_in_stream(shared, name);
            }
            Err(e) => {
                log.warning(&format!("Replica {name} does not take over before the shutdown: {e}"));
                continue;
            }
        }
        log.notice(&format!("Perform auto failover to replica {name} on shutdown."));
        let has_ended = async {
            while is_due() {
                sleep(LOOK).await;
            }
        };
        if timeout(FAILOVER_TIMEOUT, has_ended).await.is_err() {
            log.warning(&format!("Replica {name} has not taken over in time."));
        }
        return;
    }
    log.warning("Unable to find a replica to perform the auto failover on shutdown.");
}

/// Sends CLUSTER FAILOVER to the server at an address, if it is the node `name`.
async fn ask(shared: &Shared, name: NodeId, host: &str, port: u16) -> io::Result<()> {
    let (dialer, login) = {
        let control = &shared.borrow().control;
        (Dialer::for_replication(&control.config, &control.tls), Login::new(&control.config))
    };
    let mut client = Client::new(dialer.dial(host, port, REPLY_TIMEOUT).await?);
    if let Some(login) = login {
        expect(&mut client, &login.request(), "+OK").await?;
    }
    expect(&mut client, &[b"CLUSTER", b"MYID"], &name.to_string()).await?;
    expect(&mut client, &[b"CLUSTER", b"FAILOVER"], "+OK").await
}

async fn expect(client: &mut Client, request: &[&[u8]], wanted: &str) -> io::Result<()> {
    match client.ask(request, MAX_REPLY).await? {
        reply if reply == wanted.as_bytes() => Ok(()),
        reply => {
            let kind = match reply.split(|&byte| byte == b' ').next() {
                Some(b"-NOPERM" | b"-NOAUTH" | b"-WRONGPASS") => io::ErrorKind::PermissionDenied,
                _ => io::ErrorKind::Other,
            };
            Err(io::Error::new(kind, format!("it answers {}", reply.escape_ascii())))
        }
    }
}

fn ask_in_stream(shared: &Shared, name: NodeId) {
    let request = OwnedArgs::new([&REQUEST[..], &[name.to_string().as_str()]].concat());
    with_server(shared, |server| {
        server.control.propagation.add_for_replicas(request.args());
        server.hand_over();
    });
}
