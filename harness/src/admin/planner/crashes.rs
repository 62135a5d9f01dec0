//! The crashes that a plan explores, alone and together. Each part of a change lists its single
//! crashes. With `--crashes N`, every combination of up to N of them gets worlds of its own, which
//! contain only the nodes that it needs.

use slotproof_model::NodeId;
use slotproof_model::check::scenario::BudgetSpec;

use super::draft::{Draft, FaultKind, replacement_options};

/// What follows a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It is the operator's program that ends. It may be started again.
    Operator,
    /// The node starts again within the node timeout.
    Restart,
    /// The node may stay away for longer. A replica may have replaced it when it starts again.
    Return,
    /// The node never starts again.
    Death,
}

/// The role that the node of a crash has in the change, and what follows the crash. It has no names
/// of nodes, so crashes of different parts of a change can be compared.
pub(super) type Kind = (&'static str, End);

/// One crash.
#[derive(Clone, Debug)]
pub(super) struct Crash {
    pub(super) kind: Kind,
    /// The nodes with this role. A restart strikes any of them that is in the world. For other
    /// crashes one node stands for all: if the crash happens twice, it strikes the first two.
    pub(super) nodes: Vec<NodeId>,
    /// The crash, as part of a sentence.
    pub(super) text: String,
}

/// Crashes that may happen in one run, in any order. Each has the number of times that it may
/// happen.
#[derive(Clone, Debug)]
pub(super) struct Combination<'a>(Vec<(&'a Crash, u8)>);

impl Crash {
    pub(super) fn new(kind: Kind, nodes: Vec<NodeId>, text: impl Into<String>) -> Self {
        Self { kind, nodes, text: text.into() }
    }

    pub(super) fn of_operator() -> Self {
        Self::new(("operator", End::Operator), Vec::new(), "the operator's program crashes at any moment")
    }
}

/// Returns all combinations of up to `most` crashes, the smaller ones first.
pub(super) fn combinations(crashes: &[Crash], most: u8) -> Vec<Combination<'_>> {
    let mut all = vec![Combination(Vec::new())];
    for crash in crashes {
        // A node ends for good only once.
        let limit = if crash.kind.1 == End::Death { crash.nodes.len() } else { usize::MAX };
        for earlier in all.clone() {
            for times in (1..=most - earlier.count()).take(limit) {
                all.push(Combination([&earlier.0[..], &[(crash, times)]].concat()));
            }
        }
    }
    all.remove(0);
    all.sort_by_key(Combination::count);
    all
}

/// Whether all that the crashes `simpler` can do may also happen with the crashes `more`. For the
/// time in which a node is away, it makes no difference whether it returns.
pub(super) fn includes(more: &[Kind], simpler: &[Kind]) -> bool {
    let mut left = more.to_vec();
    let mut take = |kind: Kind| left.iter().position(|it| *it == kind).map(|n| left.remove(n)).is_some();
    simpler.iter().all(|&(role, end)| take((role, end)) || end == End::Death && take((role, End::Return)))
}

impl Combination<'_> {
    pub(super) fn count(&self) -> u8 {
        self.0.iter().map(|(_, times)| times).sum()
    }

    pub(super) fn kinds(&self) -> Vec<Kind> {
        self.0.iter().flat_map(|(crash, times)| vec![crash.kind; usize::from(*times)]).collect()
    }

    /// Whether some crash has this end.
    pub(super) fn has(&self, end: End) -> bool {
        self.0.iter().any(|(crash, _)| crash.kind.1 == end)
    }

    /// Returns the nodes that a crash with this end strikes.
    pub(super) fn victims(&self, end: End) -> Vec<NodeId> {
        let with_end = self.0.iter().filter(|(crash, _)| crash.kind.1 == end);
        with_end.flat_map(|(crash, times)| victims(crash, *times)).copied().collect()
    }

    /// Returns the nodes that may be away for longer than the node timeout.
    pub(super) fn away(&self) -> Vec<NodeId> {
        let mut all = self.victims(End::Death);
        let returning: Vec<NodeId> = self.victims(End::Return);
        all.extend(returning.into_iter().filter(|id| !self.victims(End::Death).contains(id)));
        all
    }

    /// Returns the crashes as part of a sentence.
    pub(super) fn text(&self) -> String {
        let told = |(crash, times): &(&Crash, u8)| match times {
            1 => crash.text.clone(),
            _ => format!("{} (up to {times} times)", crash.text),
        };
        self.0.iter().map(told).collect::<Vec<_>>().join("; and ")
    }
}

fn victims(crash: &Crash, times: u8) -> &[NodeId] {
    let count = if crash.kind.1 == End::Restart { usize::MAX } else { times.into() };
    &crash.nodes[..count.min(crash.nodes.len())]
}

impl Draft<'_> {
    /// Returns this scenario with crashes that no other node notices. So no replica replaces a master.
    pub(super) fn with_unnoticed(&self, crashes: &Combination<'_>) -> Self {
        let mut draft = self.without_suspicions();
        draft.add_budgets(crashes, |it| &mut it.crashes, &[]);
        if crashes.count() > 1 {
            draft.options.early_answers = true;
            draft.options.keep_views_of_dead = false;
        }
        draft
    }

    /// Returns this scenario with crashes that the other nodes notice, if they last long enough. The
    /// nodes `kept` are started again in any case, because no replica may replace them.
    ///
    /// If a master without a replica ends for good, the cluster stays down. Then only the question
    /// remains whether keys of other masters are destroyed.
    pub(super) fn with_noticed(&self, crashes: &Combination<'_>, kept: &[NodeId]) -> Self {
        let mut draft = Self { options: replacement_options(), ..self.clone() };
        draft.add_budgets(crashes, |it| &mut it.absences, kept);
        let dead: Vec<NodeId> =
            crashes.victims(End::Death).into_iter().filter(|id| !kept.contains(id)).collect();
        let all = &self.cast.nodes;
        if crashes.away().len() + all.iter().filter(|n| n.is_down).count() > 1 {
            draft.options.keep_majority = true;
        }
        draft.options.keep_views_of_dead = false;
        draft.options.pauses_below_timeout = true;
        draft.options.early_answers = true;
        let is_alone = |id: &NodeId| !all.iter().any(|n| n.master == Some(*id));
        let is_down = all.iter().any(|n| dead.contains(&n.id) && !n.slots.is_empty() && is_alone(&n.id));
        let reads_keys = |name: &str| ["S6", "S6m"].contains(&name);
        // The operator may be unable to finish, so a slot may stay open.
        draft.properties.retain(|name| *name != "L5" && !(is_down && reads_keys(name)));
        draft
    }

    /// Adds the budgets of these crashes. `returning` is the kind of fault for nodes that may be away for
    /// long.
    fn add_budgets(&mut self, crashes: &Combination<'_>, returning: FaultKind, kept: &[NodeId]) {
        for &(crash, times) in &crashes.0 {
            let is_there = |id: &&NodeId| self.cast.nodes.iter().any(|n| n.id == **id);
            let there: Vec<&NodeId> = victims(crash, times).iter().filter(is_there).collect();
            let kind: FaultKind = match crash.kind.1 {
                End::Operator => {
                    self.deaths = times;
                    continue;
                }
                _ if there.is_empty() => continue,
                End::Restart => |it| &mut it.crashes,
                End::Death if !there.iter().any(|id| kept.contains(id)) => |it| &mut it.deaths,
                End::Death | End::Return => returning,
            };
            let mut names: Vec<String> = there.iter().map(|id| self.cast.name(id)).collect();
            names.sort();
            kind(&mut self.faults).0.push(BudgetSpec { times, nodes: Some(names), links: None });
        }
        self.options.keep_unread_disks &=
            self.faults.crashes.0.is_empty() && self.faults.absences.0.is_empty();
        if crashes.count() > 1 {
            // Each crash can leave messages and a MIGRATE behind.
            self.options.link_capacity = 12;
            self.options.stray_capacity = 3;
        }
    }
}
