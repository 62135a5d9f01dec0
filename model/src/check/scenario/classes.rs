//! The class of each option, and the kind of evidence that follows from the classes.

use std::fmt;

use serde::Serialize;

use super::bounds::MESSAGE_MILLIS;
use super::{Options, Scenario, StreamSpec};

/// What a search shows about the properties that it has not found violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Evidence {
    /// They hold in all orders of this world, within its budgets and assumptions.
    Explored,
    /// They hold in some orders.
    Sampled,
    /// A bound or a limit has left states out.
    CutOff,
}

impl Evidence {
    /// Counts the three kinds apart, as in "3 explored to the end, 1 sampled, 0 cut off".
    pub fn totals(all: &[Self]) -> String {
        let count = |kind: Self| format!("{} {kind}", all.iter().filter(|it| **it == kind).count());
        [Self::Explored, Self::Sampled, Self::CutOff].map(count).join(", ")
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Explored => "explored to the end",
            Self::Sampled => "sampled",
            Self::CutOff => "cut off",
        })
    }
}

/// What an option does to a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Class {
    /// It changes the number of states, and keeps the verdicts.
    Reduction,
    /// It leaves out the runs that break a condition. The verdict names the condition.
    Assumption,
    /// It leaves out orders that any real cluster has. The verdict is [`Evidence::Sampled`].
    Sample,
    /// A search that reaches it is [`Evidence::CutOff`].
    Capacity,
    /// It says how the nodes are configured, and leaves nothing out.
    Setting,
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reduction => "reduction",
            Self::Assumption => "assumption",
            Self::Sample => "sample",
            Self::Capacity => "capacity",
            Self::Setting => "setting",
        })
    }
}

/// An option of one scenario. It has a sentence if it leaves runs out there.
pub(in crate::check) struct Row {
    key: &'static str,
    class: Class,
    pub(in crate::check) assumed: Option<String>,
    pub(super) untried: Option<String>,
}

impl Class {
    fn of(self, key: &'static str) -> Row {
        Row { key, class: self, assumed: None, untried: None }
    }
}

impl Row {
    fn assumes(self, is_in_force: bool, condition: &str) -> Self {
        Self { assumed: is_in_force.then(|| format!("{condition} (`{}`)", self.key)), ..self }
    }

    fn omits(self, is_in_force: bool, what: impl Into<String>) -> Self {
        Self { untried: is_in_force.then(|| what.into()), ..self }
    }
}

impl Scenario {
    /// Returns each key of `[options]` and `[streams]` with its class.
    pub fn classes(&self) -> Vec<(&'static str, Class)> {
        self.option_rows().map(|row| (row.key, row.class)).collect()
    }

    /// Returns the options that make this world a sample.
    pub fn sampled_by(&self) -> Vec<&'static str> {
        let samples = self.option_rows().filter(|row| row.class == Class::Sample && row.untried.is_some());
        samples.map(|row| row.key).collect()
    }

    /// Returns the evidence of a search of this world that nothing has cut off.
    pub fn best_evidence(&self) -> Evidence {
        if self.sampled_by().is_empty() { Evidence::Explored } else { Evidence::Sampled }
    }

    /// Returns the table. A test compares its keys with the fields of [`Options`] and [`StreamSpec`].
    pub(in crate::check) fn option_rows(&self) -> impl Iterator<Item = Row> {
        let reductions = [
            "clear_reports",
            "fail_bits",
            "fail_to_subject",
            "gossip_sets",
            "keep_unread_disks",
            "keep_unread_reports",
            "keep_views_of_dead",
            "memoize",
            "outdated_messages",
            "split_before_sleep",
        ];
        let capacities = ["epoch_capacity", "link_capacity", "offset_capacity", "stray_capacity"];
        let settings = [
            "all_sync",
            "allow_replica_migration",
            "auto",
            "files",
            "first_views",
            "masters_sync",
            "replica_validity_factor",
            "require_full_coverage",
        ];
        (self.samples().into_iter().chain(self.assumptions()).chain(self.budgets()))
            .chain(reductions.map(|key| Class::Reduction.of(key)))
            .chain(capacities.map(|key| Class::Capacity.of(key)))
            .chain(settings.map(|key| Class::Setting.of(key)))
    }

    fn samples(&self) -> Vec<Row> {
        let Options {
            schedules, scheduled_ends, one_order, one_at_a_time, two_links, update_at_once, ..
        } = self.options;
        let row = |key| Class::Sample.of(key);
        vec![
            row("schedules").omits(schedules > 0, format!(
                "other orders of the steps of nodes than those of `schedules = {schedules}`; add \
                 `--sweep schedules={schedules},0` to try all"
            )),
            row("scheduled_ends").omits(schedules > 0 && scheduled_ends,
                "other moments at which a fault ends; remove `scheduled_ends` to try them"),
            row("one_order").omits(one_order && self.has_jobs(),
                "other orders of calls and routine heartbeats; add `--sweep one_order=true,false`"),
            row("one_at_a_time").omits(one_at_a_time,
                "races of commands, requests and faults with messages; add `--sweep one_at_a_time=true,false`"),
            row("instant").omits(!self.options.instant.is_empty(), format!(
                "races with the steps that take no time here ({}); remove them from `instant` to try them",
                self.instant_steps()
            )),
            row("two_links").omits(!two_links,
                "messages that overtake others on a second connection; remove `two_links = false` to try them"),
            row("update_at_once").omits(update_at_once,
                "UPDATE messages that arrive late; remove `update_at_once = true` to try them"),
        ]
    }

    fn assumptions(&self) -> Vec<Row> {
        let (options, row) = (&self.options, |key| Class::Assumption.of(key));
        let of_streams = |is_so: fn(&StreamSpec) -> bool| self.streams.as_ref().is_some_and(is_so);
        let hands_over = self.has_jobs() && self.rules_of_nodes().any(|rules| rules.hands_over);
        vec![
            row("gossip").assumes(!options.gossip, "gossip about healthy nodes changes nothing"),
            row("pauses_below_timeout").assumes(
                options.pauses_below_timeout,
                "pauses, partitions and crashes end within the node timeout",
            ),
            row("known_failures").assumes(options.known_failures, "only nodes that are down become FAIL"),
            row("late_failures")
                .assumes(options.late_failures, "messages arrive before a failure is noticed"),
            row("late_retries").assumes(options.late_retries, "all news spreads between two elections"),
            row("early_answers")
                .assumes(options.early_answers, "a node that starts hears its peers within two seconds"),
            row("keep_majority").assumes(options.keep_majority, "a majority of the masters keeps running"),
            row("suspicion_of").assumes(options.suspicion_of.is_some(), "only the named nodes are suspected"),
            row("blacklist_outlasts_messages")
                .assumes(options.blacklist_outlasts_messages, "no message takes a minute"),
            row("early_tidy").assumes(
                hands_over && !options.early_tidy,
                "records of hand-overs are forgotten in turn, when all is quiet",
            ),
            row("clocks_set_back").assumes(of_streams(|it| !it.clocks_set_back), "clocks agree"),
            row("votes_split_again").omits(
                options.votes_split_again,
                format!(
                    "messages that take longer than {MESSAGE_MILLIS} ms when replicas ask for votes again; a \
                 world with `votes_split_again` can't try them"
                ),
            ),
            row("ranks_decide").omits(
                of_streams(|it| it.ranks_decide),
                "a replica that is so slow that one with a worse rank asks first; remove `ranks_decide` to \
                 try it",
            ),
            row("redeliver_stale").omits(
                !options.redeliver_stale,
                "stale heartbeats that arrive twice; remove `leave_it_there = false` to try them",
            ),
            row("queues").omits(
                options.queues.is_some(),
                "more heartbeats on a connection than its queue holds; remove `queues` to try them",
            ),
        ]
    }

    /// Returns the assumptions that limit how often something happens.
    fn budgets(&self) -> Vec<Row> {
        let row = |key, what: &str, most: Option<u8>| {
            let untried = most.map(|now| {
                let next = now.saturating_add(1);
                format!("more {what} than {now}; add `--sweep {key}={now}..{next}` to try another one")
            });
            Row { untried, ..Class::Assumption.of(key) }
        };
        let has_clients = self.clients + self.client_kinds.len() > 0;
        let of_streams = self.streams.as_ref().filter(|_| has_clients).map(|streams| streams.writes);
        let of_jobs = (has_clients && self.has_jobs() && self.streams.is_none())
            .then_some(self.options.migration_writes);
        vec![
            row("most_faults", "faults in one run", self.options.most_faults),
            row(
                "writes",
                if self.linearizable { "requests of clients" } else { "writes of clients" },
                of_streams,
            ),
            row("migration_writes", "writes of clients", of_jobs),
        ]
    }
}
