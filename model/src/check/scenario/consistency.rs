//! Checks that the parts of a scenario exist and fit together.

use std::collections::BTreeSet;

use super::{MAX_KEYS, MAX_NODES, MAX_OPERATORS, Scenario, ScenarioError, ScriptStep};

impl Scenario {
    /// Refuses what is wrong in the scenario itself. Building its world can find further mistakes.
    pub(in crate::check) fn check(&self) -> Result<(), ScenarioError> {
        let wrong = |text: String| Err(ScenarioError(text));
        let bounded = [
            ("nodes", self.nodes.len(), MAX_NODES),
            ("keys", self.keys.len(), MAX_KEYS),
            ("operators", self.operators.len(), MAX_OPERATORS),
        ];
        for (what, count, most) in bounded {
            if count > most {
                return wrong(format!("{count} {what}: at most {most}"));
            }
        }
        if self.nodes.is_empty() {
            return wrong("there is no node: add a table [[node]]".into());
        }
        if self.slots == 0 || self.slots > 64 {
            return wrong(format!("`slots = {}`: a world has 1 to 64 slots", self.slots));
        }
        let cuts = [&self.faults.cuts_in, &self.faults.cuts_out, &self.faults.link_cuts];
        let has_long_pauses = !self.faults.pauses.is_empty() && !self.options.pauses_below_timeout;
        if self.options.known_failures && (has_long_pauses || cuts.iter().any(|budget| !budget.is_empty())) {
            return wrong(
                "the option `known_failures` is for nodes that are down, so it wants no partitions, and pauses \
                 only with `pauses_below_timeout = true`"
                    .into(),
            );
        }
        if self.options.late_failures && !self.options.known_failures {
            return wrong("the option `late_failures` wants `known_failures = true`".into());
        }
        let recycled = self.nodes.iter().flat_map(|n| &n.believes).any(|b| b.address_of.is_some());
        let broken = !self.faults.resets.is_empty() || !self.faults.lost_pings.is_empty();
        if self.options.fail_bits && (broken || recycled || !self.operators.is_empty()) {
            return wrong(
                "the option `fail_bits` wants no resets, no lost_pings, no address_of and no operators"
                    .into(),
            );
        }
        let clusters: BTreeSet<&str> = self.nodes.iter().map(|n| n.cluster.as_str()).collect();
        if clusters.len() > 1 && !self.keys.is_empty() {
            return wrong(
                "a world with several clusters (`cluster`) can have no keys: remove `[[key]]`".into(),
            );
        }
        let names: BTreeSet<&str> = self.nodes.iter().map(|n| n.name.as_str()).collect();
        if let Some(name) = twice(self.nodes.iter().map(|n| &n.name)) {
            return wrong(format!("two nodes have the same name, {name:?}"));
        }
        let plain = |name: &&&str| name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        if let Some(name) = names.iter().find(|name| name.is_empty() || !plain(name)) {
            return wrong(format!("node {name:?}: a name has letters, digits, `-`, `_` and `.` only"));
        }
        if let Some(name) = twice(self.keys.iter().map(|k| &k.name)) {
            return wrong(format!("two keys have the same name, {name:?}"));
        }
        self.rules_of(None)?;
        for node in &self.nodes {
            self.rules_of(node.rules.as_deref())?;
            let named = node.knows.iter().flatten().chain(node.replica_of.iter());
            let open = node.migrating.iter().chain(&node.importing);
            let beliefs = node.believes.iter().flat_map(|b| std::iter::once(&b.node).chain(&b.address_of));
            for name in named.chain(open.clone().map(|(_, n)| n)).chain(beliefs) {
                self.position(name)?;
            }
            if node.replica_of.as_ref() == Some(&node.name) {
                return wrong(format!("node {:?}: `replica_of` names the node itself", node.name));
            }
            if node.replica_of.is_some() && !node.slots.is_empty() {
                return wrong(format!("node {:?} is a replica (replica_of), so it owns no slots", node.name));
            }
            let believed = node.believes.iter().filter_map(|b| b.slots.as_ref()).flatten();
            for slot in node.slots.iter().chain(open.map(|(s, _)| s)).chain(believed) {
                self.slot(*slot).map_err(|e| e.about("node", &node.name))?;
            }
        }
        for key in &self.keys {
            self.position(&key.at)?;
            self.slot(key.slot).map_err(|e| e.about("key", &key.name))?;
        }
        self.check_start()?;
        self.check_split_votes()?;
        self.check_directives()?;
        self.check_linearizable()?;
        self.check_streams()?;
        self.check_jobs()?;
        self.forgotten.iter().try_for_each(|n| self.position(n).map(drop))?;
        self.all_clients()?;
        let (mut forgets, mut replicates) = (!self.forgotten.is_empty(), false);
        for operator in &self.operators {
            if operator.script.is_empty() {
                return wrong("`script` is empty, so the operator would do nothing".into());
            }
            for script in &operator.recover {
                if !matches!(self.script(script)?.first(), Some(ScriptStep::Wait { .. })) {
                    return wrong("each script of `recover` begins with `wait CONDITION`".into());
                }
            }
            for script in std::iter::once(&operator.script).chain(&operator.resume).chain(&operator.recover) {
                let steps = self.script(script)?;
                forgets |= steps.iter().any(ScriptStep::forgets);
                replicates |= steps.iter().any(ScriptStep::replicates);
            }
        }
        self.check_starts()?;
        // Some budgets depend on the scripts, so a mistake in a line comes first.
        self.accounts()?;
        if !self.faults.nodes.is_empty() && self.faults.kinds().all(|(_, all)| all.0.is_empty()) {
            return wrong(
                "`nodes` of [faults] says where faults strike, but there is none: add one, like `crashes = 1`"
                    .into(),
            );
        }
        if forgets && !self.options.gossip {
            return wrong(
                "`gossip = false` wants no FORGET and no `forgotten`: only gossip brings a forgotten node \
                 back, so the world would say that it stays out. Remove `gossip = false` from [options]"
                    .into(),
            );
        }
        let questions = self.questions()?;
        if self.expect.is_empty() && questions.is_empty() {
            return wrong("the key `expect` is missing: the table [expect] names properties, and [[reach]] or [[never]] ask questions".into());
        }
        if self.expect.contains_key("S6") && self.expect.contains_key("S6m") {
            return wrong(
                "expect: S6 and \"S6m\" can't be judged in one world: with S6m, writes are excused that a \
                 replica did not have yet"
                    .into(),
            );
        }
        self.expect.keys().try_for_each(|name| self.can_be_judged(name, replicates))
    }
}

/// Returns the first name that occurs a second time.
fn twice<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<&'a String> {
    let mut seen = BTreeSet::new();
    names.into_iter().find(|name| !seen.insert(*name))
}
