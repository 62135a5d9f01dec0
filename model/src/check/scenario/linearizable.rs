//! The key `cluster-linearizable`, and the options that only such a world has.

use serde::{Deserialize, Serialize};

use super::{Does, FaultKind, Refusal, Scenario, ScenarioError, ScriptStep, promises};
use crate::input::Input;
use crate::migration::JobInput;
use crate::views::Setting;

/// The greatest number of requests. A value has a bit for each, and one for the value at the start.
const MAX_REQUESTS: u8 = 15;
/// The greatest number of ballots in a world that is compared with the specification.
const MAX_COMPARED_BALLOTS: usize = 6;

/// The property that compares each step with `views.spec`.
pub(crate) const S46: &str = "S46";

pub(super) const CONFIG: &str = "CONFIG SET cluster-linearizable yes, auto or no";

/// How far a linearizable cluster has come when its world begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(rename_all = "kebab-case")]
pub enum FirstViews {
    /// Each replica is a member, if its shard has enough voters.
    #[default]
    Ready,
    /// Also, no node has saved its boot id yet.
    Clean,
    /// Each master is the only member of its shard.
    Alone,
    /// No shard has a view.
    None,
}

/// A kind of steps that the nodes take by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(rename_all = "kebab-case")]
pub enum Instant {
    /// A master writes a mark, or tells its core that one has passed.
    Marks,
    /// A node names its copy, or saves its boot id.
    Names,
    /// A file gets writes, is made durable, or is rewritten.
    Files,
    /// A replica connects, and loads a dump.
    Links,
    /// A replica repeats an entry.
    Streams,
    /// A master hears a confirmation.
    Acks,
    /// A call arrives, or is repeated.
    Calls,
    /// A heartbeat arrives, or the status that goes with it, or another message of the bus. It waits only for
    /// earlier calls between the same two nodes.
    Heartbeats,
    /// A replica that is no member takes a step of its link, its stream or its files, or its master hears of that.
    Outsiders,
    /// A node that has crashed starts again, and its first two seconds pass.
    Restarts,
}

impl Instant {
    /// The number of kinds.
    pub(super) const COUNT: usize = Self::Restarts as usize + 1;
    /// The kinds that lead to the start of a world.
    pub(crate) const BEFORE_START: &[Self] =
        &[Self::Names, Self::Calls, Self::Streams, Self::Acks, Self::Files, Self::Marks, Self::Heartbeats];

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Scenario {
    /// Returns the kinds of steps that take no time, as in `marks, files`.
    pub fn instant_steps(&self) -> String {
        Vec::from_iter(self.options.instant.iter().map(|kind| kind.name())).join(", ")
    }

    /// Whether the node at this position has `cluster-linearizable` at the start.
    pub fn is_linearizable(&self, node: usize) -> bool {
        self.linearizable && self.directive(node, |it| it.linearizable) != Some(false)
    }

    /// Whether each step is compared with the specification of the views.
    pub fn is_compared_with_views(&self) -> bool {
        self.expect.contains_key(S46)
    }

    /// Returns the greatest number of ballots in one run, if there is one.
    pub(crate) fn most_ballots(&self) -> Option<usize> {
        let (early, own) = (&self.faults.early_ballots, &self.faults.ballots);
        (!own.0.is_empty()).then(|| early.times() + own.times())
    }

    /// Reads `CONFIG SET cluster-linearizable`.
    pub(super) fn setting_step(
        &self,
        at: usize,
        words: &[&str],
        refusal: Refusal,
    ) -> Result<ScriptStep, ScenarioError> {
        let text = words.join(" ");
        let setting = match text.to_ascii_lowercase().strip_prefix("config set cluster-linearizable ") {
            Some("yes") => Setting::Yes,
            Some("auto") => Setting::Auto,
            Some("no") => Setting::No,
            _ => return Err(ScenarioError(format!("it reads {CONFIG}"))),
        };
        if !self.linearizable {
            return Err(ScenarioError("it wants `cluster-linearizable = true` above the first table".into()));
        }
        let input = Input::Job(JobInput::View(setting.input()));
        Ok(ScriptStep::Command { at, input, text, refusal })
    }

    /// Refuses what a world lacks for its key `cluster-linearizable`, or has without it.
    pub(in crate::check) fn check_linearizable(&self) -> Result<(), ScenarioError> {
        for property in self.expect.keys().filter(|it| self.lacks_for_views(it).is_some()) {
            self.can_be_judged(property, true)?;
        }
        if !self.linearizable {
            let reads = |does: &Vec<Does>| does.contains(&Does::Read);
            let keys = [
                (self.mistake.is_some(), "`mistake`"),
                (self.options.auto, "`auto`"),
                (!self.options.instant.is_empty(), "`instant`"),
                (self.options.first_views != FirstViews::default(), "`first_views`"),
                (!self.faults.ballots.0.is_empty(), "`ballots`"),
                (self.directives.iter().any(|it| it.linearizable.is_some()), "`linearizable`"),
                (
                    self.client_kinds.iter().filter_map(|it| it.does.as_ref()).any(reads),
                    "`does = [\"read\"]`",
                ),
            ];
            return keys.into_iter().find(|(is_given, _)| *is_given).map_or(Ok(()), |(_, key)| {
                Err(ScenarioError(format!("{key} wants `cluster-linearizable = true` above the first table")))
            });
        }
        let has_history = |key: &super::KeySpec| !key.old_at.is_empty() || !key.unsaved_at.is_empty();
        let needs = [
            (self.rules_of_nodes().all(|rules| rules.hands_over), "`rules = \"hardened\"` at all nodes"),
            (self.streams.is_some(), "a table [streams]"),
            (self.streams.iter().all(|it| it.writes <= MAX_REQUESTS), "at most 15 `writes`"),
            (
                self.all_steps().all(|step| !matches!(step, ScriptStep::Move { .. })),
                "ATOMIC behind each MOVE, because a linearizable shard moves no slot key by key",
            ),
            (
                !self.keys.iter().any(has_history),
                "no `old_at` or `unsaved_at`, because each member has each write at the start",
            ),
            (
                self.nodes.iter().all(|node| node.disk.is_none()),
                "no `disk`, because an older nodes.conf would have no views",
            ),
            (
                self.options.keep_views_of_dead && self.options.keep_unread_disks,
                "no `keep_views_of_dead = false` or `keep_unread_disks = false`, because its properties read both",
            ),
        ];
        let lacking = needs.into_iter().find(|(is_met, _)| !is_met);
        lacking.map_or(Ok(()), |(_, what)| Err(ScenarioError(format!("`cluster-linearizable` wants {what}"))))
    }

    /// Returns what this world lacks for a property of linearizable shards, or for one of ordinary shards.
    pub(super) fn lacks_for_views(&self, property: &str) -> Option<&'static str> {
        let has = |kind| self.given_faults().any(|it| it == kind);
        match property {
            "S44" | "S45" | S46 | "L13" if !self.linearizable => {
                Some("views: add `cluster-linearizable = true`")
            }
            "S44" if self.keys.is_empty() => Some("a key: add a table [[key]]"),
            S46 if self.options.auto => Some("shards that accept no loss: remove `auto`"),
            S46 if self.options.first_views == FirstViews::None => Some("a first view: remove `first_views`"),
            S46 if self.most_ballots().is_none_or(|it| it > MAX_COMPARED_BALLOTS) => {
                Some("a limit: give it the budget `ballots`, and at most 6 ballots with its `early_ballots`")
            }
            "L13" if has(FaultKind::PermanentPartition) => {
                Some("partitions that heal: use `partitions` in place of `permanent_partitions`")
            }
            "S18" | "S19" if self.linearizable => {
                Some("writes that only WAIT confirms: a linearizable shard confirms each, so use S21 and S44")
            }
            "S6m" if self.linearizable => Some("a loss to excuse: a linearizable shard has none, so use S6"),
            _ if self.linearizable && promises::of_nodes().any(|code| code == property) => {
                Some("the ordinary rules: a view replaces their promises")
            }
            _ => None,
        }
    }
}
