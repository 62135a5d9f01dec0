//! Lets a linearizable shard go on without a member that shuts down.

use std::time::{Duration, Instant};

use slotproof_model::migration::JobInput;
use slotproof_model::views::{Input, Membership, Resignation};

use super::failover::fail_over_before_shutdown;
use crate::config::key;
use crate::engine::{Shared, with_server};

const LOOK: Duration = Duration::from_millis(10);
/// How long a member waits for a view without it. When all nodes shut down at once, none may come.
const BALLOT_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until the shard has another member, gives it the slots, and asks for a view without this node.
pub(super) async fn leave_view(shared: &Shared) {
    let membership = || {
        let control = &shared.borrow().control;
        let waits = control.shutdown.is_some_and(|rules| !rules.now) && control.loading.is_none();
        control.cluster.as_ref().filter(|it| waits && it.has_joined())?.place_in_view()
    };
    let has_reader = || shared.borrow().control.replicas().any(|(session, _)| session.node.is_some());
    let patience =
        Duration::from_secs(shared.borrow().control.config.int(key::SHUTDOWN_TIMEOUT).unsigned_abs());
    wait_while(patience, || membership() == Some(Membership::AwaitsReplica) && has_reader()).await;
    if membership() == Some(Membership::Shared) {
        fail_over_before_shutdown(shared).await;
    }
    if membership() == Some(Membership::Shared) {
        let resigns = JobInput::View(Input::Resigns(Some(Resignation::Leaves)));
        with_server(shared, |server| server.tell_jobs(resigns));
        wait_while(BALLOT_TIMEOUT, || membership() == Some(Membership::Shared)).await;
    }
    if membership().is_some_and(|it| it != Membership::Outside) {
        shared.borrow().control.log.warning("I am still a member of my shard. It may need me to go on.");
    }
}

async fn wait_while(patience: Duration, lasts: impl Fn() -> bool) {
    let begun = Instant::now();
    while lasts() && begun.elapsed() < patience {
        tokio::time::sleep(LOOK).await;
    }
}
