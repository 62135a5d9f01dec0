//! The timers that the core has armed, and when they fire.

use std::collections::BTreeMap;

use super::Millis;
use crate::input::{Delay, Timer};

/// Armed timers, each with its end and the delay that it was armed with.
#[derive(Debug, Default)]
pub struct Timers(BTreeMap<Timer, (Millis, Delay)>);

impl Timers {
    /// Starts a timer, or starts it again.
    pub fn arm(&mut self, timer: Timer, deadline: Millis, delay: Delay) {
        self.0.insert(timer, (deadline, delay));
    }

    /// Lets all timers end as if they had been armed with the new node timeout. Redis does so too,
    /// because it compares time stamps with the current value.
    pub fn change_node_timeout(&mut self, old: Millis, new: Millis) {
        for (deadline, delay) in self.0.values_mut() {
            *deadline = deadline.saturating_sub(delay.millis(old)).saturating_add(delay.millis(new));
        }
    }

    /// Stops a timer.
    pub fn cancel(&mut self, timer: Timer) {
        self.0.remove(&timer);
    }

    /// Returns when the first timer ends.
    pub fn first_end(&self) -> Option<Millis> {
        self.0.values().map(|(at, _)| *at).min()
    }

    /// Returns the timers whose time has come, the earliest first.
    pub fn due(&self, now: Millis) -> Vec<Timer> {
        let mut due: Vec<_> =
            self.0.iter().filter(|(_, (at, _))| *at <= now).map(|(timer, (at, _))| (*at, *timer)).collect();
        due.sort_unstable();
        due.into_iter().map(|(_, timer)| timer).collect()
    }

    /// Removes a timer if it is still armed and its time has come. Returns whether it was removed.
    pub fn take(&mut self, timer: Timer, now: Millis) -> bool {
        let over = self.0.get(&timer).is_some_and(|(at, _)| *at <= now);
        if over {
            self.0.remove(&timer);
        }
        over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_node_timeout_moves_the_timers_that_depend_on_it() {
        let mut timers = Timers::default();
        timers.arm(Timer::ElectionTimeout, 100 + 120_000, Delay::ElectionTimeout);
        timers.arm(Timer::ManualFailoverEnds, 100 + 5_000, Delay::ManualFailover);
        timers.change_node_timeout(60_000, 1_500);
        assert_eq!(timers.first_end(), Some(100 + 3_000));
        timers.change_node_timeout(1_500, 60_000);
        assert_eq!(timers.first_end(), Some(100 + 5_000));
    }

    #[test]
    fn timers_fire_once_and_the_earliest_first() {
        let mut timers = Timers::default();
        assert_eq!(timers.first_end(), None);
        timers.arm(Timer::StartupDelay, 30, Delay::Startup);
        timers.arm(Timer::RejoinDelay, 20, Delay::Rejoin);
        assert_eq!(timers.first_end(), Some(20));
        assert_eq!(timers.due(19), []);
        assert_eq!(timers.due(20), [Timer::RejoinDelay]);
        assert_eq!(timers.due(30), [Timer::RejoinDelay, Timer::StartupDelay]);
        assert!(timers.take(Timer::RejoinDelay, 30));
        assert!(!timers.take(Timer::RejoinDelay, 30));
        assert_eq!(timers.due(99), [Timer::StartupDelay]);
    }

    #[test]
    fn a_cancelled_or_rearmed_timer_does_not_fire() {
        let mut timers = Timers::default();
        timers.arm(Timer::StartupDelay, 10, Delay::Startup);
        timers.arm(Timer::RejoinDelay, 10, Delay::Rejoin);
        let due = timers.due(10);
        timers.cancel(Timer::StartupDelay);
        timers.arm(Timer::RejoinDelay, 50, Delay::Rejoin);
        assert!(due.into_iter().all(|timer| !timers.take(timer, 10)));
        assert_eq!(timers.due(50), [Timer::RejoinDelay]);
    }
}
