//! Gives the small worlds of linearizable shards their views and gates.

use slotproof_model::check::scenario::{Instant, Scenario, StreamSpec};
use slotproof_model::views::Setting;

use super::cast::Cast;

/// Even three nodes have too many orders for a whole search. So the nodes follow a schedule, and these steps take no
/// time. Commands and faults come at any moment.
const INSTANT: [Instant; 9] = [
    Instant::Marks,
    Instant::Names,
    Instant::Files,
    Instant::Links,
    Instant::Streams,
    Instant::Acks,
    Instant::Calls,
    Instant::Heartbeats,
    Instant::Outsiders,
];

/// Each replica begins as a member. The commands wait for that, and a verdict names a master that is still alone.
pub(super) fn with_views(mut scenario: Scenario, cast: &Cast<'_>) -> Scenario {
    let is_auto = cast.nodes.iter().all(|it| it.views == Setting::Auto);
    let options = &mut scenario.options;
    (options.auto, options.schedules, options.instant) = (is_auto, 1, INSTANT.into());
    (options.keep_views_of_dead, options.keep_unread_disks) = (true, true);
    // A world has no clock, so a master would else try to add a silent replica without end.
    let restarts = scenario.faults.crashes.0.iter().fold(0, |sum: u8, it| sum.saturating_add(it.times));
    scenario.faults.ballots = restarts.max(1).saturating_mul(2).saturating_add(2).into();
    // As in each world of a plan, a write is durable at once.
    let mut streams = StreamSpec::default();
    (streams.writes, streams.all_sync) = (0, true);
    Scenario { linearizable: true, streams: Some(streams), ..scenario }
}
