//! Writes a run in the Informal Trace Format (ITF) of Apalache and Quint. `docs/check/scenarios.md` lists the
//! variables. Each has one type in all states, so the empty text stands for "no node".

use std::collections::BTreeMap;

use super::Story;
use crate::check::explore::Counterexample;
use crate::check::properties::{Cluster, KeyView, NodeView};
use crate::check::world::World;
use crate::migration::Job;
use crate::state::Peer;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

impl World {
    /// Returns a run as JSON, with one state on each line. `story` tells the same run.
    pub(crate) fn itf(&self, run: &Counterexample<Self>, story: &Story) -> String {
        let fixed = self.with_fixed_names(run);
        let run = fixed.as_ref().unwrap_or(run);
        let steps = run.path.steps.iter().chain(run.lasso.iter().flat_map(|cycle| &cycle.steps));
        let later =
            steps.zip(&story.events).map(|(step, event)| (&step.state, event.text.as_str(), &event.scene));
        let all = [(&run.path.start, "start", &story.start)].into_iter().chain(later);
        let mut states = all.enumerate().map(|(index, (state, action, scene))| {
            self.with_cluster(state, |cluster| {
                let mut nodes = cluster
                    .nodes
                    .iter()
                    .zip(&self.contents.configs)
                    .map(|(it, config)| (text(it.name), node(cluster, it, config.rules.shard_ids)));
                let fields = [
                    ("#meta", record(&[("index", index.to_string())])),
                    ("action", text(action)),
                    ("nodes", map(&mut nodes)),
                    ("keys", map(&mut cluster.keys.iter().map(|it| (text(&it.name), key(cluster, it))))),
                    ("messages", list(&mut scene.messages.iter().map(|it| text(it)))),
                ];
                format!("\n{}", record(&fields))
            })
        });
        let meta = [
            ("format", text("ITF")),
            ("source", text(&self.scenario.name)),
            ("rules", text(&self.scenario.rules_in_words())),
            ("property", text(&story.property)),
            ("description", text(&story.complaint)),
        ];
        let vars = r#"["action","nodes","keys","messages"]"#.into();
        let mut fields = vec![("#meta", record(&meta)), ("vars", vars), ("states", list(&mut states))];
        fields.extend(story.repeats_from.map(|index| ("loop", index.to_string())));
        record(&fields) + "\n"
    }
}

fn node(cluster: &Cluster<'_>, NodeView { state, live, .. }: &NodeView<'_>, has_shard_ids: bool) -> String {
    let name = |id: &NodeId| text(cluster.position(id).map_or(id.as_str(), |at| cluster.nodes[at].name));
    let name_of = |id: Option<NodeId>| id.map_or(text(""), |id| name(&id));
    let open = |all: &BTreeMap<Slot, NodeId>| map(&mut all.iter().map(|(at, id)| (slot(*at), name(id))));
    let entry = |peer: &Peer| {
        let shard = if has_shard_ids { state.shard_of(&peer.id).to_string() } else { String::new() };
        let fields = [
            ("is_master", peer.is_master().to_string()),
            ("replica_of", name_of(peer.master.filter(|_| peer.is_replica()))),
            ("epoch", number(peer.config_epoch.0)),
            ("slots", slots(&peer.slots)),
            ("shard", text(&shard)),
            ("pfail", peer.is_pfail().to_string()),
            ("fail", peer.is_fail().to_string()),
        ];
        (name(&peer.id), record(&fields))
    };
    let job = |job: &Job| {
        record(&[
            ("role", word(&job.role)),
            ("stage", text(job.stage.name())),
            ("peer", name_of(job.peer)),
            ("slots", slots(&job.slots)),
        ])
    };
    record(&[
        ("up", live.to_string()),
        ("cluster_ok", state.state_ok().to_string()),
        ("current_epoch", number(state.current_epoch().0)),
        ("last_vote_epoch", number(state.last_vote_epoch().0)),
        ("sees", map(&mut state.peers().iter().filter(|peer| !peer.in_handshake()).map(entry))),
        ("importing", open(state.importing())),
        ("migrating", open(state.migrating())),
        ("jobs", list(&mut state.jobs().iter().map(job))),
    ])
}

fn key(cluster: &Cluster<'_>, key: &KeyView) -> String {
    let mut copies = cluster
        .nodes
        .iter()
        .zip(&key.copies)
        .filter_map(|(at, copy)| Some((text(at.name), word(copy.as_ref()?))));
    record(&[("slot", slot(key.slot)), ("written", key.written.to_string()), ("copies", map(&mut copies))])
}

fn slots(set: &SlotSet) -> String {
    record(&[("#set", list(&mut set.iter().map(slot)))])
}

fn slot(slot: Slot) -> String {
    number(u16::from(slot).into())
}

fn number(value: u64) -> String {
    record(&[("#bigint", text(&value.to_string()))])
}

fn word(variant: &dyn std::fmt::Debug) -> String {
    text(&format!("{variant:?}").to_ascii_lowercase())
}

fn map(pairs: &mut dyn Iterator<Item = (String, String)>) -> String {
    record(&[("#map", list(&mut pairs.map(|(key, value)| format!("[{key},{value}]"))))])
}

fn list(values: &mut dyn Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(values).join(","))
}

fn record(fields: &[(&str, String)]) -> String {
    format!(
        "{{{}}}",
        Vec::from_iter(fields.iter().map(|(name, value)| format!("\"{name}\":{value}"))).join(",")
    )
}

fn text(value: &str) -> String {
    let mut quoted = String::from('"');
    for c in value.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            _ if c.is_control() => quoted += &format!("\\u{:04x}", u32::from(c)),
            _ => quoted.push(c),
        }
    }
    quoted + "\""
}
