//! A run as the content of a sequence diagram: which participant sends what to which other one, and
//! in which step it was sent. [`Story`] has the same steps as sentences.

mod in_flight;
mod steps;

use super::Story;
use crate::check::explore::{Counterexample, Path, PathStep};
use crate::check::world::{World, WorldState};
use in_flight::InFlight;

/// The participants and messages of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Sequence {
    /// One entry for each event of the run's [`Story`].
    pub steps: Vec<Interaction>,
}

/// What the participants do in one step.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Interaction {
    /// The participant at which the step happens, if it is known.
    pub at: Option<Participant>,
    /// What happens there, unless the messages say all of it.
    pub action: Option<String>,
    /// Whether a fault begins, goes on or ends, as when a partition heals or a node restarts.
    pub concerns_fault: bool,
    /// The messages that arrive or are lost, in their order.
    pub messages: Vec<Transmission>,
}

/// The owner of a lane. Participants are ordered as their lanes are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Participant {
    /// An operator, by its name.
    Operator(String),
    /// A node, by its position.
    Node(usize),
    /// A client, by its name. Clients that the world does not tell apart share one name.
    Client(String),
}

/// A message from one participant to another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transmission {
    /// The sender.
    pub from: Participant,
    /// The receiver.
    pub to: Participant,
    /// The content, in a few words.
    pub label: String,
    /// What carries the message.
    pub channel: Channel,
    /// When it left its sender.
    pub sent: SentAt,
    /// Whether it never arrives.
    pub is_lost: bool,
}

/// What carries a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Channel {
    /// A client or an operator sends a command.
    Command,
    /// A node answers a command.
    Reply,
    /// The cluster bus.
    Bus,
    /// The connection of a MIGRATE, a job or a replica.
    Data,
}

/// When a message left its sender. Steps are counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SentAt {
    /// In the step in which it arrives.
    Now,
    /// In this step.
    In(usize),
    /// Before this step. A stale heartbeat left before the step that made it stale.
    Before(usize),
}

impl Transmission {
    fn new(from: Participant, to: Participant, channel: Channel, label: impl Into<String>) -> Self {
        Self { from, to, label: label.into(), channel, sent: SentAt::Now, is_lost: false }
    }

    fn between_nodes(from: usize, to: usize, channel: Channel, label: impl Into<String>) -> Self {
        Self::new(Participant::Node(from), Participant::Node(to), channel, label)
    }
}

impl From<&Story> for Sequence {
    /// Returns what a story alone says: it knows neither clients nor when a message was sent.
    fn from(story: &Story) -> Self {
        let steps = story.events.iter().map(|event| match event.arrow {
            Some(arrow) => {
                let channel = if arrow.is_migrate { Channel::Data } else { Channel::Bus };
                Transmission::between_nodes(arrow.from, arrow.to, channel, &event.text).into()
            }
            None => Interaction { action: Some(event.text.clone()), ..Interaction::default() },
        });
        Self { steps: steps.collect() }
    }
}

impl From<Transmission> for Interaction {
    fn from(message: Transmission) -> Self {
        Self { at: Some(message.to.clone()), messages: vec![message], ..Self::default() }
    }
}

impl World {
    /// Returns the participants and messages of the run that [`Self::story`] tells.
    pub fn sequence(&self, found: &Counterexample<Self>) -> Sequence {
        let fixed = self.with_fixed_names(found);
        let found = fixed.as_ref().unwrap_or(found);
        let cycle = found.lasso.as_ref().map_or(&[][..], |lasso| &lasso.steps);
        self.sequence_of(&found.path.start, [&found.path.steps, cycle])
    }

    /// Returns the participants and messages of the run that [`Self::story_so_far`] tells.
    pub fn sequence_so_far(&self, path: &Path<Self>) -> Sequence {
        self.sequence_of(&path.start, [&path.steps, &[]])
    }

    fn sequence_of(&self, start: &WorldState, parts: [&[PathStep<Self>]; 2]) -> Sequence {
        let mut in_flight = InFlight::at_start(self, start);
        let mut steps = Vec::new();
        let mut before = start;
        for step in parts.into_iter().flatten() {
            let mut interaction = self.interaction(before, step, &mut in_flight);
            let lost = in_flight.advance(self, steps.len() + 1, step, interaction.at.as_ref());
            interaction.messages.extend(lost);
            steps.push(interaction);
            before = &step.state;
        }
        Sequence { steps }
    }
}
