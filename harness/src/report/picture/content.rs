//! Chooses what a diagram shows: its lanes, the steps that are folded, and the text of its boxes.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::check::world::{
    Change, Channel, Event, Interaction, Participant, Sequence, Story, Topic,
};

/// The sentences in the box of each lane. Those without a lane are about the whole cluster.
pub(super) type Notes = BTreeMap<Option<Participant>, Vec<String>>;

/// Returns all nodes, and the operators and clients that take part, from left to right.
pub(super) fn lanes(story: &Story, sequence: &Sequence) -> Vec<Participant> {
    let mut all: BTreeSet<Participant> = (0..story.nodes.len()).map(Participant::Node).collect();
    for step in &sequence.steps {
        all.extend(step.at.clone());
        all.extend(step.messages.iter().flat_map(|message| [message.from.clone(), message.to.clone()]));
    }
    all.into_iter().collect()
}

pub(super) fn name<'a>(story: &'a Story, lane: &'a Participant) -> &'a str {
    match lane {
        Participant::Operator(name) | Participant::Client(name) => name,
        Participant::Node(node) => story.nodes.get(*node).map_or("?", String::as_str),
        _ => "?",
    }
}

/// Returns how many routine steps follow each other from this position on. Only steps between the
/// deciding one and a cycle count: all others may be a part of the cause.
pub(super) fn routine_steps(story: &Story, sequence: &Sequence, from: usize) -> usize {
    if !story.events[..from].iter().any(|event| event.is_deciding) {
        return 0;
    }
    let steps = story.events.iter().zip(&sequence.steps).take(story.repeats_from.unwrap_or(usize::MAX));
    steps.skip(from).take_while(|(event, step)| is_routine(event, step)).count()
}

/// Whether a step is no fault, repair or command, and changes no key and no node's own role or slots.
fn is_routine(event: &Event, step: &Interaction) -> bool {
    let is_own =
        |change: &Change| change.topic == Topic::Own && ["role", "slots"].contains(&change.name.as_str());
    !event.is_fault
        && !step.concerns_fault
        && step.messages.iter().all(|message| message.channel != Channel::Command)
        && event
            .changes
            .iter()
            .all(|(subject, changes)| key_of(subject).is_none() && !changes.iter().any(is_own))
}

fn key_of(subject: &str) -> Option<&str> {
    subject.strip_prefix("key ")
}

fn node_named(story: &Story, name: &str) -> Option<Participant> {
    story.nodes.iter().position(|node| node == name).map(Participant::Node)
}

/// Returns the state at the start.
pub(super) fn start(story: &Story) -> Notes {
    let mut notes = Notes::new();
    for line in story.start.in_full(&story.nodes) {
        let (subject, facts) = line.split_once(": ").unwrap_or(("", &line));
        let lane = node_named(story, subject);
        let fact = |text: &str| {
            text.strip_prefix("slots ").map_or(text.into(), |slots| format!("slots {}", as_set(slots)))
        };
        let facts = if lane.is_some() { facts.split(", ").map(fact).collect() } else { vec![line.clone()] };
        notes.entry(lane).or_default().extend(facts);
    }
    notes
}

/// Returns what a step changes at each node. The arrows show the progress of operators and of MIGRATE.
pub(super) fn changes(story: &Story, event: &Event, step: &Interaction) -> Notes {
    let mut notes = Notes::new();
    for (subject, changes) in &event.changes {
        if let Some(node) = node_named(story, subject) {
            let by_peer = changes.chunk_by(|a, b| a.topic == b.topic && matches!(a.topic, Topic::Peer(_)));
            notes.entry(Some(node)).or_default().extend(by_peer.map(in_short));
        } else if let Some(key) = key_of(subject) {
            for change in changes {
                if let Some(node) = change.name.strip_prefix("at ").and_then(|name| node_named(story, name)) {
                    notes.entry(Some(node)).or_default().push(format!("{key}: {}", new_value(change)));
                }
            }
        } else if subject == "writes" {
            let confirmed =
                changes.iter().map(|change| format!("{} writes: {}", change.name, new_value(change)));
            notes.entry(step.at.clone()).or_default().extend(confirmed);
        }
    }
    notes
}

/// Puts slots in braces, because "slots 0" reads like a count.
fn as_set(slots: &str) -> String {
    if slots == "none" { slots.into() } else { format!("{{{slots}}}") }
}

fn new_value(change: &Change) -> &str {
    change.after.as_deref().unwrap_or("none")
}

/// Describes one change, or all changes of a node's view of one peer. Only a node's own epoch and
/// slots keep their old value, because the lane shows the others further up.
fn in_short(changes: &[Change]) -> String {
    let now = |change: &Change| match change.name.as_str() {
        "" | "role" | "status" => new_value(change).to_string(),
        "failure reports" => format!("suspected by {}", new_value(change)),
        "slots" => format!("slots {}", as_set(new_value(change))),
        name => format!("{name} {}", new_value(change)),
    };
    let first = &changes[0];
    match (&first.topic, &first.before, &first.after) {
        (Topic::Peer(peer), ..) => {
            format!("sees {peer}: {}", Vec::from_iter(changes.iter().map(now)).join(", "))
        }
        (Topic::Own, ..) if first.name == "role" => format!("becomes {}", now(first)),
        (Topic::Own, Some(before), Some(after)) if first.name == "slots" => {
            format!("slots {} → {}", as_set(before), as_set(after))
        }
        (Topic::Own, Some(before), Some(after)) => format!("{} {before} → {after}", first.name),
        (_, _, Some(_)) => now(first),
        _ => first.to_string(),
    }
}
