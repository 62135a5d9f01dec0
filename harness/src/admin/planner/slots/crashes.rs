//! Builds the worlds in which nodes, or the operator's program, crash while a slot moves.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::NodeId;
use slotproof_model::check::scenario::MAX_NODES;
use slotproof_model::recipe::{Attempt, Epochs, Stage, Step, Wait};

use super::pair::Pair;
use crate::admin::planner::cast::{Cast, Opened};
use crate::admin::planner::crashes::{Combination, Crash, End, combinations};
use crate::admin::planner::delays::awaited_replica;
use crate::admin::planner::draft::{Draft, NOT_FINISHED};
use crate::admin::planner::snapshot::{Node, Snapshot};
use crate::admin::planner::trial::{Round, Trial};
use crate::admin::planner::{Tool, Way};

/// With this number of masters, a replica can be elected without the vote of the target, or while two
/// masters are away.
const MANY_VOTERS: usize = 5;

/// Makes the worlds of one pair of masters.
pub(super) struct Worlds<'a> {
    pair: &'a Pair,
    snapshot: &'a Snapshot,
    way: &'a Way,
    /// The masters that neither give nor take the slot.
    observers: &'a [&'a Node],
    /// How many of them a world without replicas includes.
    present: usize,
    /// Many worlds have the same nodes, and it takes long to find the classes of their slots.
    casts: BTreeMap<Vec<NodeId>, Cast<'a>>,
    /// The masters that have a replica which may replace them by itself.
    followed: BTreeSet<NodeId>,
    /// The number of masters with slots.
    voters: usize,
}

/// The masters that vote in a world.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Voters {
    /// Three masters. They have a majority while one is away.
    Three,
    /// Three masters beside the target, which does not vote. They stand for a larger cluster, whose
    /// other masters are a majority without the target.
    WithoutTarget,
    /// Five masters. They have a majority while two are away.
    Five,
}

impl<'a> Worlds<'a> {
    pub(super) fn new(
        pair: &'a Pair,
        snapshot: &'a Snapshot,
        way: &'a Way,
        observers: &'a [&'a Node],
        present: usize,
    ) -> Self {
        let candidates = snapshot.nodes.iter().filter(|n| !n.is_down && !n.no_failover);
        let (followed, voters) = (candidates.filter_map(|n| n.master).collect(), snapshot.voters().count());
        Self { pair, snapshot, way, observers, present, casts: BTreeMap::new(), followed, voters }
    }

    /// Returns the worlds with up to `most` crashes.
    pub(super) fn all(mut self, most: u8) -> Vec<Trial> {
        let (single, mut trials) = (self.single_crashes(), Vec::new());
        let has_many = self.voters >= MANY_VOTERS;
        for crashes in combinations(&single, most) {
            trials.extend(self.with(&crashes, Voters::Three));
            match self.masters_away(&crashes)[..] {
                [one]
                    if has_many
                        && crashes.victims(End::Death).contains(&self.pair.from)
                        && self.is_replaced(&one, &crashes) =>
                {
                    trials.extend(self.with(&crashes, Voters::WithoutTarget));
                }
                [_, _, ..] if has_many => trials.extend(self.with(&crashes, Voters::Five)),
                _ => {}
            }
        }
        trials
    }

    fn has_slots(&self, master: &NodeId) -> bool {
        self.snapshot.voters().any(|n| n.id == *master)
    }

    /// Whether the rules of its replica let it replace this master, as the master is at the start.
    fn may_have_successor(&self, master: &NodeId) -> bool {
        self.has_slots(master)
            || self
                .snapshot
                .replica_of(master)
                .is_some_and(|n| n.server.all_rules().slotless_masters_are_replaced)
    }

    /// Whether a replica replaces this master by itself. Two masters have no majority without one.
    fn is_replaceable(&self, master: &NodeId) -> bool {
        let is_new = !self.has_slots(master) && self.may_have_successor(master);
        self.followed.contains(master) && (self.voters > 2 || is_new)
    }

    /// Whether the source or the target can end for good without the loss of all its keys. This does not
    /// depend on `cluster-replica-no-failover`: the directive does not keep a master alive.
    fn may_die(&self, master: &NodeId) -> bool {
        [self.pair.from, self.pair.to].contains(master)
            && self.snapshot.replica_of(master).is_some()
            && (self.voters > 2 || !self.has_slots(master))
    }

    /// Whether a replica may replace this master when it is away in these crashes. If the master ends for
    /// good, the operator has to promote even a replica that would not ask for votes by itself.
    fn is_replaced(&self, master: &NodeId, crashes: &Combination<'_>) -> bool {
        self.is_replaceable(master) || self.may_die(master) && crashes.victims(End::Death).contains(master)
    }

    /// Returns the crashes that can happen. Replicas of other masters have none: the move waits for
    /// none of them, and they do not vote. If such a replica ends, its master is like one without a
    /// replica.
    fn single_crashes(&self) -> Vec<Crash> {
        let (snapshot, pair) = (self.snapshot, self.pair);
        let ids = |nodes: &[&Node]| nodes.iter().map(|n| n.id).collect::<Vec<_>>();
        let masters = [&[pair.from, pair.to][..], &ids(self.observers)].concat();
        let text = match self.way.atomic {
            None => "a master crashes and restarts at once",
            Some(_) => "a master crashes and restarts, perhaps after the pause of the writes has expired",
        };
        let restart = Crash::new(("master", End::Restart), masters, text);
        let mut all = vec![Crash::of_operator(), restart];
        let mut add = |kind, nodes: &[NodeId], text: String| {
            all.extend((!nodes.is_empty()).then(|| Crash::new(kind, nodes.to_vec(), text)));
        };
        for (role, of_replica, master) in [("source", "source's", pair.from), ("target", "target's", pair.to)]
        {
            let (address, replicas) = (snapshot.address(&master), ids(&snapshot.replicas_of(&master)));
            if self.may_die(&master) {
                add((role, End::Death), &[master], format!("the {role} {address} fails permanently"));
            }
            add(
                (role, End::Return),
                &[master],
                format!("the {role} {address} crashes and restarts only after the node timeout"),
            );
            let replica = replicas.first().map_or("", |id| snapshot.address(id));
            add((of_replica, End::Death), &replicas, format!("the replica {replica} fails permanently"));
            add((of_replica, End::Return), &replicas, format!("the replica {replica} crashes and restarts"));
        }
        // A replica of another master takes a new epoch while the target does.
        let (replaced, alone): (Vec<NodeId>, Vec<NodeId>) =
            ids(self.observers).into_iter().partition(|id| self.is_replaceable(id));
        for (role, nodes, how) in
            [("other", replaced, "its replica replaces it"), ("alone", alone, "is not replaced")]
        {
            add((role, End::Death), &nodes, format!("another master fails permanently, and {how}"));
            add(
                (role, End::Return),
                &nodes,
                format!("another master crashes and restarts only after the node timeout, and {how}"),
            );
        }
        all
    }

    fn masters_away(&self, crashes: &Combination<'_>) -> Vec<NodeId> {
        let is_master = |id: &NodeId| self.snapshot.node(id).is_some_and(Node::is_master);
        crashes.away().into_iter().filter(is_master).collect()
    }

    /// Returns the masters that are away, and that no replica may replace because of the way in which
    /// the change is made. The operator starts them again. Under some rules a master without
    /// slots is not replaced in any case, so that way changes nothing for it.
    fn kept(&self, crashes: &Combination<'_>) -> Vec<NodeId> {
        let is_kept = |id: &NodeId| {
            self.way.no_failover && self.pair.masters.contains(id) && self.may_have_successor(id)
        };
        self.masters_away(crashes).into_iter().filter(is_kept).collect()
    }

    /// Returns the nodes that a world with these crashes needs. The replicas of the masters `kept` are
    /// left out.
    fn nodes(&self, crashes: &Combination<'_>, voters: Voters, kept: &[NodeId]) -> Vec<NodeId> {
        let (away, masters_away) = (crashes.away(), self.masters_away(crashes));
        let mut ids = vec![self.pair.from, self.pair.to];
        ids.extend(masters_away.iter().filter(|id| ![self.pair.from, self.pair.to].contains(id)));
        for master in ids.clone() {
            let is_replaced = away.contains(&master) && self.is_replaced(&master, crashes);
            let replicas = self.snapshot.replicas_of(&master);
            let ending = replicas.iter().filter(|n| away.contains(&n.id)).count();
            let needed = if kept.contains(&master) { 0 } else { ending + usize::from(is_replaced) };
            ids.extend(replicas.iter().take(needed).map(|n| n.id));
        }
        let votes =
            |id: &&NodeId| self.has_slots(id) && (voters != Voters::WithoutTarget || **id != self.pair.to);
        let needed = if voters == Voters::Five { MANY_VOTERS } else { 3 };
        let missing = match (masters_away.is_empty(), away.is_empty()) {
            (false, _) => needed.saturating_sub(ids.iter().filter(votes).count()),
            (true, true) => self.present,
            (true, false) => usize::from(crashes.has(End::Restart)),
        };
        let others: Vec<NodeId> =
            self.observers.iter().map(|n| n.id).filter(|id| !ids.contains(id)).collect();
        ids.extend(others.into_iter().take(missing));
        ids
    }

    /// Returns the worlds with these crashes. There is none if it would have too many nodes.
    fn with(&mut self, crashes: &Combination<'_>, voters: Voters) -> Vec<Trial> {
        if self.nodes(crashes, voters, &[]).len() > MAX_NODES {
            return Vec::new();
        }
        let (pair, kept) = (self.pair, self.kept(crashes));
        let ids = self.nodes(crashes, voters, &kept);
        let mut cast = self.casts.entry(ids).or_insert_with_key(|ids| pair.cast(self.snapshot, ids)).clone();
        if voters == Voters::WithoutTarget {
            cast = cast.without_own_slots(&pair.to);
        }
        cast.forced = crashes.victims(End::Death).into_iter().filter(|id| self.may_die(id)).collect();
        let mut quiet = pair.draft(&cast, self.way);
        let (away, masters_away) = (crashes.away(), self.masters_away(crashes));
        let has_replicas = cast.nodes.iter().any(|n| !n.is_master());
        // With clients, the other worlds that have replicas would take many times as long.
        let is_small = crashes.count() == 1 && masters_away.is_empty() && crashes.has(End::Death);
        quiet.clients = usize::from(!has_replicas || is_small);
        let holders = [pair.from, pair.to];
        if masters_away.is_empty() {
            // No master acts on the suspicion of a replica.
            let mut trials = Trial::of_crashes(crashes, &quiet.with_unnoticed(crashes), &holders);
            if self.way.atomic.is_some() && crashes.kinds() == [("master", End::Restart)] {
                trials.iter_mut().for_each(|trial| trial.hazard = Some("H03"));
            }
            return trials;
        }
        // L4 is about masters that have a replica and never return.
        let is_dead = |id: &NodeId| crashes.victims(End::Death).contains(id) && !kept.contains(id);
        quiet.properties.extend(
            masters_away.iter().any(|id| is_dead(id) && self.is_replaced(id, crashes)).then_some("L4"),
        );
        let replaced: Vec<NodeId> =
            holders.into_iter().filter(|id| away.contains(id) && self.is_replaced(id, crashes)).collect();
        if !replaced.is_empty() {
            quiet.properties.iter_mut().filter(|p| **p == "S6").for_each(|p| *p = "S6m");
            quiet.script.retain(|line| !self.is_needless_wait(&cast, line));
        }
        if self.way.atomic.is_some() {
            return self.with_job(crashes, &quiet, &kept, &replaced);
        }
        if replaced == [pair.from] && (voters == Voters::WithoutTarget || !self.has_slots(&pair.to)) {
            // With two observers, the commands after the target has taken the slot make the world
            // several times as large.
            let owns = quiet.script.iter().position(|line| line.contains(" NODE "));
            quiet.script.truncate(owns.map_or(0, |n| n + 1));
        }
        if self.way.tool == Tool::Slotproof {
            quiet.recover = pair.commands(&cast).recoveries(self.way, &away, false);
        }
        let draft = quiet.with_noticed(crashes, &kept);
        let mut trials = Trial::of_crashes(crashes, &draft, &holders);
        if let [master] = replaced[..]
            && crashes.count() == 1
            && crashes.has(End::Death)
        {
            // The whole move comes later, and only with three voters.
            trials.retain(|_| voters == Voters::Three);
            trials.iter_mut().for_each(|trial| trial.round = Round::Second);
            trials.extend(self.by_stages(crashes, &draft, master));
        }
        if replaced.contains(&pair.from) && !crashes.has(End::Operator) {
            let recover = pair.commands(&cast).recoveries(self.way, &away, true);
            let open =
                Draft { script: vec![NOT_FINISHED.into()], recover, clients: 1, ..self.opened(&draft) };
            let stage = self.at_stage(crashes, &open, "while clients change keys of an open slot", "H48");
            let is_one_death = crashes.count() == 1 && crashes.has(End::Death);
            let replica = awaited_replica(self.snapshot, &pair.from).filter(|_| is_one_death);
            let slow = replica.zip(stage.first()).map(|(replica, it)| it.and_slow_replica(&open, replica));
            trials.extend(stage.into_iter().chain(slow));
        }
        with_kept(trials, crashes, &kept)
    }

    /// Returns the worlds of an atomic migration in which masters are away. The servers do all steps, so
    /// there are no stages, and the operator has nothing to recover.
    fn with_job(
        &self,
        crashes: &Combination<'_>,
        quiet: &Draft<'_>,
        kept: &[NodeId],
        replaced: &[NodeId],
    ) -> Vec<Trial> {
        let draft = quiet.with_noticed(crashes, kept);
        let trials = match *replaced {
            [master] if crashes.count() == 1 && crashes.has(End::Death) => {
                self.at_stage(crashes, &draft, "while the job runs", self.pair.hazard_of_failover(master))
            }
            _ => Trial::of_crashes(crashes, &draft, &[self.pair.from, self.pair.to]),
        };
        with_kept(trials, crashes, kept)
    }

    /// Splits the commands between two worlds, because the loss of one master has different causes in
    /// them: those until the keys have moved, and the others.
    fn by_stages(&self, crashes: &Combination<'_>, whole: &Draft<'_>, master: NodeId) -> Vec<Trial> {
        let moved = whole.script.iter().position(|line| line.contains(" -> ")).map_or(0, |n| n + 1);
        let script = [&whole.script[..moved], &[NOT_FINISHED.into()]].concat();
        let first = Draft { script, clients: 0, ..whole.clone() };
        let mut last = Draft { script: whole.script[moved..].to_vec(), clients: 0, ..self.opened(whole) };
        last.keys.iter_mut().for_each(|key| key.at = whole.cast.name(&self.pair.to));
        let is_hardened = self.snapshot.node(&master).is_some_and(|n| n.server.rules == "hardened");
        let [early, late] = match (master == self.pair.to, is_hardened && !self.may_have_successor(&master)) {
            (true, true) => ["H52", "H52"],
            (true, false) => ["H47", "H05"],
            (false, _) => ["H11", "H01"],
        };
        let mut trials = self.at_stage(crashes, &first, "while keys move", early);
        trials.extend(self.at_stage(crashes, &last, "when the slot gets its new owner", late));
        // The source holds no reply in these worlds, because they have no clients.
        if let Some(replica) = awaited_replica(self.snapshot, &master).filter(|_| master == self.pair.to) {
            // With races, the second world would have a million states.
            last.options.one_at_a_time = true;
            let slow =
                |(trial, draft): (&Trial, Draft<'_>)| trial.and_slow_replica(&self.reopened(draft), replica);
            let slow: Vec<Trial> = trials.iter().zip([first, last]).map(slow).collect();
            trials.extend(slow);
        }
        let commands = self.pair.commands(whole.cast);
        let keys = commands.recipe(self.way, self.pair.from, self.pair.to).steps_of(&[Stage::Keys]);
        if master == self.pair.to && matches!(keys[..], [_, Step::MoveKeysWithJournal { .. }]) {
            let script = [commands.lines(&keys, Attempt::First), vec![NOT_FINISHED.into()]].concat();
            let draft = self.reopened(Draft { script, clients: 1, ..self.opened(whole) });
            trials.extend(self.at_stage(crashes, &draft, "while clients change keys of the journal", early));
        }
        trials
    }

    /// Returns this scenario with an operator that only opens the slot again when the target is replaced.
    /// It could repeat a MIGRATE to a paused node without end.
    fn reopened<'b>(&self, mut draft: Draft<'b>) -> Draft<'b> {
        if !draft.recover.is_empty() {
            draft.recover = self.pair.commands(draft.cast).recoveries(self.way, &[self.pair.to], true);
        }
        // Both nodes have a key until it is moved again.
        draft.properties.retain(|name| *name != "S7");
        draft
    }

    /// Returns this scenario with the slot open at the start.
    fn opened<'b>(&self, draft: &Draft<'b>) -> Draft<'b> {
        let opened =
            Opened { slot: self.pair.commands(draft.cast).slot, from: self.pair.from, to: self.pair.to };
        Draft { opened: Some(opened), ..draft.clone() }
    }

    /// Returns the trials of a world that has only one stage of the move. `when` names the stage, and
    /// `hazard` explains what the death of one master can lose in it.
    fn at_stage(
        &self,
        crashes: &Combination<'_>,
        draft: &Draft<'_>,
        when: &str,
        hazard: &'static str,
    ) -> Vec<Trial> {
        let (fault, hazard) = match crashes.victims(End::Death)[..] {
            [master] if crashes.count() == 1 => {
                let address = self.snapshot.address(&master);
                let role = if master == self.pair.to { "target" } else { "source" };
                let replica = self.snapshot.replica_of(&master).map_or("?", |n| &n.address);
                let condition = match (self.may_have_successor(&master), self.is_replaceable(&master)) {
                    (true, true) => "",
                    (true, false) => " after CLUSTER FAILOVER FORCE",
                    (false, _) => " only if it has a slot by then",
                };
                let text = format!(
                    "the {role} {address} fails permanently {when}, and its replica {replica} replaces \
                     it{condition}"
                );
                (text, Some(hazard))
            }
            _ => (format!("{}, {when}", crashes.text()), None),
        };
        let trials = Trial::of_crashes(crashes, draft, &[self.pair.from, self.pair.to]);
        trials.into_iter().map(|trial| Trial { fault: fault.clone(), hazard, ..trial }).collect()
    }

    /// Whether a line of the script is the wait for the epoch of the source, and the target knows
    /// that epoch already. A world without this line is smaller.
    fn is_needless_wait(&self, cast: &Cast<'_>, line: &str) -> bool {
        let (from, to) = (&self.pair.from, &self.pair.to);
        let Some((source, target)) = self.snapshot.node(from).zip(self.snapshot.node(to)) else {
            return false;
        };
        let wait = Step::Wait(Wait::Epochs { from: *from, to: *to });
        self.pair.commands(cast).lines(&[wait], Attempt::First) == [line]
            && !self.way.bump_first
            && Epochs::new(source.epoch, target.epoch, target.current_epoch).claim_wins()
            // One of two masters with one epoch takes another one.
            && target.epoch != source.epoch
    }
}

/// Marks the trials of a world in which the masters `kept` start again in any case.
fn with_kept(mut trials: Vec<Trial>, crashes: &Combination<'_>, kept: &[NodeId]) -> Vec<Trial> {
    let spares_a_death = crashes.victims(End::Death).iter().any(|id| kept.contains(id));
    for trial in trials.iter_mut().filter(|_| !kept.is_empty()) {
        (trial.hazard, trial.spares_a_death) = (None, spares_a_death);
    }
    trials
}
