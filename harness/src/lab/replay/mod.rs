//! Repeats a counterexample in the model, and with real nodes.
//!
//! With real nodes, each step of the counterexample (the story) is forced to happen in its order.
//! The bus delivers single messages, operators and clients send their commands, and nodes end and
//! start again. After each step all nodes must show the state of the model. At the end all messages
//! are delivered, and the property is checked on the final state of the nodes.

mod all;
mod bus;
mod courier;
mod data;
mod earlier;
mod frame;
mod free_streams;
mod jobs;
mod keys;
mod lines;
mod messages;
mod people;
mod player;
mod reading;
mod replicas;
mod rest;
mod server;
mod stage;
mod storage;
mod time;
mod trial;
mod unset;
mod variant;
mod walk;
mod worlds;

use std::fmt;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use slotproof_model::check::explore::{Path, PathStep};
use slotproof_model::check::meanings::property_as_subject;
use slotproof_model::check::retrace::Told;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::World;

pub use all::{Row, files, replay_all, replay_all_on, table};
pub use earlier::departure_with_advice;
use player::Player;
pub use server::{Servers, Setup};
pub use trial::{Trial, Trials, is_end_of_walk, scenario_in};
pub use variant::Variant;
use variant::with_rules_alone;
pub use walk::{Walked, replay_walks};
pub use worlds::{Replayed, replay_worlds};

/// The result of replaying a story with real nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The nodes behaved like the model, and the property was violated.
    Same,
    /// The nodes behaved like the model, with one difference: the process of a node ended at this
    /// step, because it could not write its nodes.conf. In the story the node crashes a little later.
    SameWithEarlierEnd(usize),
    /// The server does not have the rules of the story. Under its own rules the world violates
    /// the property too, and in that story the nodes behaved like the model.
    SameUnderRedis,
    /// The server does not have the rules of the story. Under its own rules the property holds
    /// in this world, so there is nothing to replay.
    HoldsUnderRedis,
    /// The nodes behaved differently.
    Differs {
        /// The number of the step. 0 stands for the start. The number after the last step stands
        /// for the time after the story.
        step: usize,
        /// What was expected, and what the nodes did.
        why: String,
    },
    /// The story cannot be replayed with these nodes.
    Impossible {
        /// The number of the step.
        step: usize,
        /// The reason.
        why: String,
    },
}

/// Why a step did not happen.
#[derive(Debug)]
enum Trouble {
    Differs(String),
    Impossible(String),
}

impl From<io::Error> for Trouble {
    fn from(e: io::Error) -> Self {
        Self::Differs(e.to_string())
    }
}

impl From<ScenarioError> for Trouble {
    fn from(e: ScenarioError) -> Self {
        Self::Impossible(e.0)
    }
}

impl Verdict {
    /// Whether real nodes have violated the property as the model does.
    pub fn is_same(&self) -> bool {
        matches!(self, Self::Same | Self::SameWithEarlierEnd(_) | Self::SameUnderRedis)
    }
}

impl Trouble {
    fn at(self, step: usize) -> Verdict {
        match self {
            Self::Differs(why) => Verdict::Differs { step, why },
            Self::Impossible(why) => Verdict::Impossible { step, why },
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Same => f.write_str("The real nodes did the same."),
            Self::SameWithEarlierEnd(step) => write!(
                f,
                "The real nodes did the same, but the node with the full disk exited by itself, at step {step}."
            ),
            Self::SameUnderRedis => {
                f.write_str("The real nodes did the same as the model under the rules of their server.")
            }
            Self::HoldsUnderRedis => {
                f.write_str("There is nothing to replay: under the rules of this server the property holds.")
            }
            Self::Differs { step: 0, why } => {
                write!(f, "The real nodes do not begin as the model does, so the run was not tried: {why}")
            }
            Self::Differs { step, why } => {
                write!(f, "The real nodes did NOT do the same, at step {step}: {why}")
            }
            Self::Impossible { step: 0, why } => write!(f, "This can't be tried: {why}"),
            Self::Impossible { step, why } => write!(f, "Step {step} can't be tried: {why}"),
        }
    }
}

/// Returns the scenario of a counterexample: a built-in one, or the one in the text `file`. `rules`
/// replaces the rules of its nodes.
///
/// # Errors
/// If there is no such scenario, or the counterexample was found with other switches.
pub fn scenario(told: &Told, file: Option<&str>, rules: Option<&str>) -> Result<Scenario, ScenarioError> {
    let mut scenario = match (file, &told.world) {
        (Some(text), _) => Scenario::parse(text)?,
        (None, Some(name)) => Scenario::built_in(name)?,
        (None, None) => {
            return Err(ScenarioError("the text does not name its world: give the file with --world".into()));
        }
    };
    let named = told.rules.as_deref().and_then(|words| words.split(", ").next());
    if let Some(rules) = rules.or(named) {
        scenario.rules = rules.to_string();
        scenario.rules_of(None)?;
    }
    if let Some(told) = told.rules.as_ref().filter(|_| rules.is_none())
        && *told != scenario.rules_in_words()
    {
        let own = scenario.rules_in_words();
        return Err(ScenarioError(format!("the text is about the rules {told}, and the world has {own}")));
    }
    Ok(scenario)
}

/// Replays a story with real nodes. `tell` receives a line after each step, and further lines at
/// the end. A mixed world has several servers. If none of them has the rules of any node, the world is
/// explored again under the rules of the first one. A story without a property and a question is a
/// random walk.
pub fn live(
    world: &World,
    told: &Told,
    path: &Path<World>,
    servers: &Servers,
    tell: &mut dyn FnMut(&str),
) -> Verdict {
    let is_walk = told.properties.is_empty() && told.question.is_none();
    if let Some(rules) = servers.rules().filter(|_| !servers.run_a_node_of(world.scenario())) {
        if is_walk {
            return Trouble::Impossible(format!("this server has other rules than the walk: {rules}")).at(0);
        }
        tell(&format!("        this server has other rules, so the world is explored with {rules}"));
        return match variant::under_rules(world.scenario(), told, &rules) {
            Ok(Some((world, told, path))) => match live(&world, &told, &path, servers, tell) {
                Verdict::Same => Verdict::SameUnderRedis,
                Verdict::Differs { step, why } => {
                    Verdict::Differs { step, why: format!("{why} (in the run for the rules {rules})") }
                }
                other => other,
            },
            Ok(None) => Verdict::HoldsUnderRedis,
            Err(e) => Trouble::from(e).at(0),
        };
    }
    if world.has_jobs()
        && !(0..world.scenario().nodes.len()).all(|n| servers.of_node(world.scenario(), n).is_some())
    {
        return Trouble::Impossible("a replay cannot hold back the jobs of a Slotproof node".into()).at(0);
    }
    if servers.lack_shard_ids_of(world.scenario()) {
        return Trouble::Impossible("a Slotproof node has no shard ids".into()).at(0);
    }
    if begins_with_reports(world.scenario()) {
        return Trouble::Impossible("a real node cannot begin with failure reports".into()).at(0);
    }
    let mut numbered = (1..).zip(&path.steps);
    let obstacle = |step: &PathStep<World>| match servers.hold_streams_of(world.scenario()) {
        true => world.cannot_replay_with_held_streams(&step.action, &step.state),
        false => world.cannot_replay(&step.action),
    };
    if let Some((step, why)) = numbered.find_map(|(n, step)| Some((n, obstacle(step)?))) {
        return Verdict::Impossible { step, why };
    }
    let mut stretches = jobs::STRETCHES.into_iter().peekable();
    loop {
        let mut player = match Player::start_nodes(world, path, servers) {
            Ok(player) => player,
            Err(trouble) => return trouble.at(0),
        };
        player.jobs.timers.stretch = stretches.next().unwrap_or(1);
        tell("     0  the nodes run, and are in the initial state");
        let mut verdict = play(&mut player, told, tell);
        if is_walk && verdict.is_same() {
            verdict =
                player.stands_still().map_or_else(|trouble| trouble.at(told.steps.len() + 1), |()| verdict);
        }
        if !verdict.is_same() && player.jobs.timers.may_be_early() && stretches.peek().is_some() {
            tell(&format!("        {verdict}"));
            tell("        a timer of a job may have expired before its step, so the replay begins again");
            continue;
        }
        for (node, line) in player.views() {
            tell(&format!("        {node}: {line}"));
        }
        return unset::blame_start(world, path, verdict);
    }
}

fn begins_with_reports(scenario: &Scenario) -> bool {
    scenario.nodes.iter().flat_map(|node| &node.believes).any(|belief| !belief.reported_by.is_empty())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn play(player: &mut Player<'_>, told: &Told, tell: &mut dyn FnMut(&str)) -> Verdict {
    for (n, step) in told.steps.iter().enumerate() {
        if let Err(trouble) = player.play(n) {
            return trouble.at(n + 1);
        }
        tell(&format!("{:>6}  {}", n + 1, step.text));
    }
    for (property, complaint) in &told.properties {
        let subject = property_as_subject(property);
        if !World::is_asked_at_rest(property) {
            tell(&format!("        {subject} is violated: {complaint}"));
            continue;
        }
        let step = told.steps.len() + 1;
        // The keys of the last state show what a property of streams complains about.
        // The same holds for the part of L5 that is about jobs.
        let world = player.stage.world;
        if world.scenario().streams.is_some() || world.has_jobs() && property == "L5" {
            if let Err(trouble) = player.stays() {
                return trouble.at(step);
            }
            tell(&format!(
                "        all messages flow, the nodes stay as they are, and {subject} is violated: {complaint}"
            ));
            continue;
        }
        if let Some(first) = player.loop_of_timers() {
            tell(&format!(
                "        the nodes are back where they were before step {first}, and {subject} is violated on each round: {complaint}"
            ));
            continue;
        }
        if player.has_no_election_left(property) {
            tell("        no further election is allowed, as in the world; chance would decide its result");
        }
        match player.rests(property, tell) {
            Ok(Some(found)) => {
                tell(&format!("        all messages flow, and {subject} stays violated: {found}"))
            }
            Ok(None) => {
                let why = format!("{subject} holds when all messages flow again");
                return Verdict::Differs { step, why };
            }
            Err(trouble) => return trouble.at(step),
        }
    }
    let mut questions = player.stage.world.questions().iter();
    if let Some(question) = questions.find(|question| told.question.as_ref() == Some(&question.name)) {
        if question.at_rest {
            if let Err(trouble) = player.stays() {
                return trouble.at(told.steps.len() + 1);
            }
            tell("        all messages flow, and the nodes stay as they are");
        }
        tell(&format!("        this has happened: {}", question.name));
    }
    let is_over = |state: &&_| (0..player.stage.ids.len()).any(|node| player.stage.has_ended(state, node));
    player.states.iter().position(is_over).map_or(Verdict::Same, Verdict::SameWithEarlierEnd)
}
