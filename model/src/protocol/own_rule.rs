//! A rule from another crate. It stands between a node's input and the built-in rules, in a world
//! and in a real node alike.

mod jobs;

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use crate::config::{Config, Keyspace};
use crate::effect::job::JobEffect;
use crate::effect::{Effect, Effects, To};
use crate::input::job::JobInput;
use crate::input::{Dice, Input, Link, Timer};
use crate::message::{Body, Heartbeat, Message};
use crate::protocol::step::StepContext;
use crate::state::own_rule::{Around, Attached, Kept, Stepper};
use crate::state::{NodeState, Todo};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;
use crate::vocabulary::stream;

/// The id of the module messages that [`Turn::send_own`] sends.
const OWN_MESSAGE: [u8; 8] = *b"own-rule";

/// A rule of your own. It gets the inputs of a node in place of the built-in rules, and calls these
/// as it sees fit. `docs/check/own-rule.md` is the manual, and the example `own_rule` shows a whole check.
///
/// A rule does not get the inputs that worlds leave out or replace: [`Input::HeartbeatDue`],
/// [`Input::LinkUp`], [`Input::Publish`], [`Input::Reconfigured`] and [`Input::ReplicaJoined`]. Of the
/// [jobs](crate::migration) these are [`JobInput::DataRefused`], [`JobInput::Flushed`],
/// [`JobInput::Repeat`], [`JobInput::Tidy`], [`JobInput::TidyUp`], [`JobInput::View`] and the message
/// `Ack`. It gets [`JobInput::ProceedAll`] as one [`JobInput::Proceed`] for each wait, and only the
/// content of an [`Input::FromMaster`].
///
/// # Conditions
///
/// A world stands for real nodes only if the rule keeps to these conditions. A world checks them in
/// each step, and reports a breach like a violated property.
///
/// - The result depends only on the arguments of [`Self::step`].
/// - A heartbeat is passed to [`Turn::built_in`], with its link and its kind. Its content may be
///   changed. A PING and a PONG on an inbound connection have the same result.
/// - An [`Input::Timer`] is passed on too, except for [`Timer::PongOverdue`]. At
///   [`Timer::AskForVotesAgain`] the rule only changes or removes requests for votes.
/// - A command gets a reply.
/// - Only the effects that [`Turn::effects`] lists are changed.
/// - [`JobInput::Called`], [`JobInput::ConnectionLost`] and [`JobInput::Loaded`] are passed to
///   [`Turn::built_in`] as they are. No call is made up.
/// - [`JobInput::Opened`] gets one answer. After [`JobInput::Proceed`] the job has left its stage.
/// - The timer `Silence` and a lost connection have the same result.
/// - A call or [`JobInput::Overdue`] that changes nothing in the node gets no further effects.
pub trait OwnRule: Send + Sync + 'static {
    /// What the rule remembers at each node, or `()`. It has its default value after each start of
    /// the node. A counterexample shows it by its `Debug` form.
    type Memory: Clone + Debug + Default + Eq + Hash + Send + Sync + 'static;

    /// Handles one input. `node.built_in(input)` alone changes nothing in the protocol. A timer of a job
    /// that is not passed on starts again.
    fn step(&self, node: &mut Turn<'_>, memory: &mut Self::Memory, input: Input);
}

/// A node during one step of an [`OwnRule`].
///
/// The functions that change the state also ask for nodes.conf to be saved with fsync, and for the
/// cluster state to be computed again.
pub struct Turn<'a> {
    state: &'a mut NodeState,
    around: Around<'a>,
    /// The effects so far. Those for jobs wait in the state, except while the rule looks at them.
    out: Effects,
    /// The effects of the built-in rules that the rule must not change, and their broadcast PONGs.
    built_in: Vec<Effect>,
    /// The heartbeats and timers that the built-in rules have got.
    passed: Vec<Duty>,
    /// The effects for jobs that the rule must not change.
    built_in_of_jobs: Vec<JobEffect>,
    /// The inputs of jobs that the built-in rules have got.
    passed_to_jobs: Vec<JobInput>,
    /// The slots whose keys the built-in rules delete.
    built_in_deletes: Vec<Slot>,
    /// The messages of the built-in rules that the rule may change.
    built_in_messages: Vec<Effect>,
    /// The input of this step, until the built-in rules get it.
    unpassed: Option<Input>,
    /// Whether the rule has set an owner or an epoch, or has used the built-in rules for what it has made
    /// up: any input of the bus, or a step of a job that changes an owner or deletes keys.
    has_intervened: bool,
}

impl<'a> Turn<'a> {
    /// Returns the state of the node, with the changes of this step so far.
    pub fn state(&self) -> &NodeState {
        self.state
    }

    /// Returns the configuration of the node.
    pub fn config(&self) -> &'a Config {
        self.around.config
    }

    /// Returns the keys of the node.
    pub fn keys(&self) -> &'a dyn Keyspace {
        self.around.keys
    }

    /// Lets the built-in rules handle an input. It may be the input of this step, a changed one, one
    /// that the rule has kept in its memory, or one that it has made, such as a command.
    pub fn built_in(&mut self, input: Input) {
        let is_made_up = self.unpassed.take_if(|it| *it == input).is_none();
        match &input {
            Input::Job(input) => self.passed_to_jobs.push(input.clone()),
            input => {
                self.passed.extend(Duty::of(input));
                self.has_intervened |= is_made_up;
            }
        }
        match is_made_up {
            true => self.with_made_up_step(|state, cx| state.step_by_built_in_rules(input, cx)),
            false => self.with_built_in_rules(|state, cx| state.step_by_built_in_rules(input, cx)),
        }
    }

    /// Returns the state and the effects that [`Self::built_in`] would lead to, and changes nothing.
    pub fn preview(&self, input: Input) -> (NodeState, Effects) {
        let (mut state, mut out) = (self.state.clone(), Effects::new());
        state.step(self.around.config, input, self.around.keys, &mut out);
        (state, out)
    }

    /// Returns the effects of this step so far, so that they can be changed.
    ///
    /// A rule may add, change and remove [`Effect::Persist`], [`Effect::DropKeys`],
    /// [`Effect::Disconnect`], [`Effect::Log`], [`Effect::Reply`], and messages
    /// to [`To::Outbound`] that are not heartbeats. For jobs these are [`JobEffect::Send`],
    /// [`JobEffect::DeleteKeys`] and [`JobEffect::Refuse`]. It may also remove a broadcast PONG and
    /// [`JobEffect::Abort`].
    ///
    /// The effects for jobs are executed after the others, wherever the rule puts them.
    pub fn effects(&mut self) -> &mut Vec<Effect> {
        self.out.0.extend(self.state.scratch.jobs.effects.drain(..).map(Effect::Job));
        &mut self.out.0
    }

    /// Sends a message of the protocol to a peer, with the current header of this node.
    pub fn send(&mut self, to: NodeId, body: Body) {
        let message = Box::new(Message { header: self.state.header(self.around.config), body });
        self.out.push(Effect::Send { to: To::Outbound(to), message });
    }

    /// Sends a message of the rule to a peer, which reads it with [`Message::own_payload`]. On the
    /// bus it is a module message.
    pub fn send_own(&mut self, to: NodeId, payload: &[u8]) {
        self.send(to, Body::Module { id: OWN_MESSAGE, kind: 0, payload: payload.into() });
    }

    /// Sends a PONG with the current header of this node to all peers.
    pub fn broadcast_pong(&mut self) {
        self.with_built_in_rules(|state, cx| state.broadcast_pong(Dice::Least, cx));
    }

    /// Sets the current epoch.
    pub fn set_current_epoch(&mut self, epoch: Epoch) {
        self.state.current_epoch = epoch;
        self.changed();
    }

    /// Sets the config epoch of this node, or the one that it has recorded of a peer. Returns
    /// `false`, and changes nothing, if the node is unknown.
    pub fn set_config_epoch(&mut self, node: NodeId, epoch: Epoch) -> bool {
        if node == self.state.me && epoch > self.state.myself().config_epoch {
            self.state.promises_epoch();
        }
        let Some(peer) = self.state.peer_mut(&node) else { return false };
        peer.config_epoch = epoch;
        self.changed();
        true
    }

    /// Records another owner of a slot, or none. No key is deleted. Returns `false`, and changes
    /// nothing, if there is no such slot, or the owner is not a known master.
    pub fn set_owner(&mut self, slot: Slot, owner: Option<NodeId>) -> bool {
        let is_master = |id: NodeId| self.state.peer(&id).is_some_and(|p| p.is_master() && !p.in_handshake());
        if slot.index() >= self.state.owners.len() || !owner.is_none_or(is_master) {
            return false;
        }
        let me = Some(self.state.me);
        let is_mine = owner == me || self.state.owner(slot).map(|p| p.id) == me;
        self.state.unbind(slot);
        self.state.set_not_claiming(slot, false);
        if let Some(at) = owner.and_then(|id| self.state.index(&id)) {
            self.state.bind(slot, at);
        }
        if is_mine {
            self.with_built_in_rules(|state, cx| state.own_slots_changed(cx));
        }
        self.changed();
        true
    }

    fn changed(&mut self) {
        self.has_intervened = true;
        self.state.save_fsync();
        self.state.todo.update_state = true;
    }

    /// Runs built-in code, and notes its effects. All requests to save become one, ahead of the rest.
    fn with_built_in_rules(&mut self, run: impl FnOnce(&mut NodeState, &mut StepContext<'_>)) {
        self.state.defer_job_effects(&mut self.out);
        let earlier = take_persist(&mut self.out.0);
        let (start, start_of_jobs) = (self.out.0.len(), self.state.scratch.jobs.effects.len());
        let Around { config, keys } = self.around;
        run(self.state, &mut StepContext { config, keys, out: &mut self.out });
        self.built_in.extend(self.out.0[start..].iter().filter(|e| !is_free(e)).cloned());
        self.built_in_messages.extend(self.out.0[start..].iter().filter(|e| is_free_message(e)).cloned());
        let of_jobs = self.state.scratch.jobs.effects.get(start_of_jobs..).unwrap_or_default();
        self.built_in_of_jobs.extend(of_jobs.iter().filter(|e| !jobs::is_free(e)).cloned());
        self.built_in_deletes.extend(deleted_slots(&self.out.0[start..], of_jobs));
        save_first(&mut self.out.0, earlier);
    }

    /// Like [`Self::with_built_in_rules`], for a step that no input has asked for.
    fn with_made_up_step(&mut self, run: impl FnOnce(&mut NodeState, &mut StepContext<'_>)) {
        let (owners, deletes) = (self.state.owners.clone(), self.built_in_deletes.len());
        self.with_built_in_rules(run);
        self.has_intervened |= self.state.owners != owners || self.built_in_deletes.len() > deletes;
    }

    /// Does the work that the rule's own changes have put off.
    fn finish(&mut self) {
        let slots = self.state.owners.len();
        self.out.0.retain(|effect| !matches!(effect, Effect::DropKeys(slot) if slot.index() >= slots));
        self.with_built_in_rules(|state, cx| {
            if state.todo != Todo::default() && !cx.config.split_before_sleep {
                state.step_by_built_in_rules(Input::BeforeSleep, cx);
            } else if core::mem::take(&mut state.scratch.routes_changed) {
                cx.out.push(Effect::RoutesChanged);
            }
        });
    }

    /// Returns what this step does that the specification of the hand-over cannot judge. That has neither
    /// other slots, nor the bus, nor the keys and owners before a record is opened.
    fn beyond_specification(&self) -> Option<&'static str> {
        let deletes = deleted_slots(&self.out.0, &self.state.scratch.jobs.effects)
            .any(|it| !self.built_in_deletes.contains(&it));
        if self.out.0.iter().any(|it| is_free_message(it) && !self.built_in_messages.contains(it)) {
            return Some("sends a message of its own, which only a world delivers");
        }
        (deletes || self.has_intervened).then_some(
            "deletes keys, sets an owner or an epoch, or makes up an input of the bus, which only a world judges",
        )
    }

    /// Returns the condition that this step has broken, if there is one.
    fn breach(&self, duty: Option<Duty>, is_command: bool) -> Option<&'static str> {
        let is_made_up = |passed: &Duty| matches!(passed, Duty::Heartbeat(..)) && Some(*passed) != duty;
        let bound = || self.out.0.iter().filter(|effect| !is_free(effect));
        let is_needed = |effect: &&Effect| !is_broadcast(effect);
        if duty.is_some_and(|duty| !self.passed.contains(&duty)) {
            Some("keeps a heartbeat or a timer from the built-in rules")
        } else if self.passed.iter().any(is_made_up) {
            Some("gives the built-in rules a heartbeat that has not arrived")
        } else if is_command && self.out.reply().is_none() {
            Some("gives no reply to a command")
        } else if !bound().filter(is_needed).eq(self.built_in.iter().filter(is_needed))
            || !bound().all(|effect| self.built_in.contains(effect))
        {
            Some("changes a heartbeat, a timer or another effect that belongs to the built-in rules")
        } else {
            None
        }
    }
}

/// Returns the slots whose keys these effects delete.
pub(crate) fn deleted_slots<'a>(
    effects: &[Effect],
    of_jobs: impl IntoIterator<Item = &'a JobEffect>,
) -> impl Iterator<Item = Slot> {
    let dropped =
        effects.iter().filter_map(|it| if let Effect::DropKeys(slot) = it { Some(*slot) } else { None });
    let sets = of_jobs
        .into_iter()
        .filter_map(|it| if let JobEffect::DeleteKeys(slots) = it { Some(slots) } else { None });
    dropped.chain(sets.flat_map(|slots| slots.iter()))
}

/// Removes the requests to save. Returns whether one of them asks for fsync, if there are any.
fn take_persist(effects: &mut Vec<Effect>) -> Option<bool> {
    let mut asked = None;
    effects.retain(|effect| {
        let Effect::Persist { fsync } = effect else { return true };
        asked = asked.max(Some(*fsync));
        false
    });
    asked
}

/// Merges the requests to save, and an `earlier` one, into one ahead of the other effects.
fn save_first(effects: &mut Vec<Effect>, earlier: Option<bool>) {
    if let Some(fsync) = take_persist(effects).max(earlier) {
        effects.insert(0, Effect::Persist { fsync });
    }
}

/// An input that the built-in rules have to get. A world assumes that a running node answers each
/// PING and notes each PONG, and that a timer fires only once.
#[derive(Clone, Copy, PartialEq)]
enum Duty {
    Heartbeat(Link, Heartbeat),
    Timer(Timer),
}

impl Duty {
    fn of(input: &Input) -> Option<Self> {
        match input {
            Input::Receive { link, message, .. } => match message.body {
                Body::Heartbeat { kind, .. } => Some(Self::Heartbeat(*link, kind)),
                _ => None,
            },
            Input::Timer(Timer::PongOverdue(_)) => None,
            Input::Timer(timer) => Some(Self::Timer(*timer)),
            _ => None,
        }
    }
}

/// Returns whether a rule may add and remove an effect: a world does with it what a real node does.
fn is_free(effect: &Effect) -> bool {
    match effect {
        Effect::Send { to, message } => {
            *to != To::SameLink && !matches!(message.body, Body::Heartbeat { .. })
        }
        Effect::Persist { .. }
        | Effect::DropKeys(_)
        | Effect::Disconnect(_)
        | Effect::Log(_)
        | Effect::Reply(_) => true,
        _ => false,
    }
}

fn is_free_message(effect: &Effect) -> bool {
    matches!(effect, Effect::Send { .. }) && is_free(effect)
}

fn is_broadcast(effect: &Effect) -> bool {
    matches!(effect, Effect::Send { to: To::Outbound(_), message } if message.is_heartbeat(Heartbeat::Pong))
}

/// Returns whether an own rule gets an input.
pub(crate) fn is_for_own_rule(input: &Input) -> bool {
    use JobInput::{DataRefused, Flushed, ProceedAll, Received, Repeat, Tidy, TidyUp, View};
    !matches!(
        input,
        Input::HeartbeatDue { .. }
            | Input::LinkUp { .. }
            | Input::Publish { .. }
            | Input::Reconfigured
            | Input::ReplicaJoined
            | Input::Job(DataRefused(_) | Flushed | ProceedAll | Repeat | Tidy | TidyUp(_) | View(_))
            | Input::Job(Received { message: stream::Message::Ack, .. })
    )
}

/// Erases the type of a rule.
pub(crate) fn erased<R: OwnRule>(rule: R) -> Arc<dyn Stepper> {
    erased_with(rule, |_| None)
}

/// Like [`erased`], but a step that the specification of the hand-over cannot judge is a breach.
#[cfg_attr(not(feature = "check"), allow(dead_code))]
pub(crate) fn within_specification<R: OwnRule>(rule: R) -> Arc<dyn Stepper> {
    erased_with(rule, |turn| turn.beyond_specification())
}

/// Returns a further condition that a step has broken.
type Further = fn(&Turn<'_>) -> Option<&'static str>;

fn erased_with<R: OwnRule>(rule: R, further: Further) -> Arc<dyn Stepper> {
    struct Erased<R>(R, Further);
    impl<R: OwnRule> Stepper for Erased<R> {
        fn step(&self, state: &mut NodeState, kept: &mut Kept, input: Input, around: Around<'_>) -> Effects {
            let mut memory: R::Memory = kept.memory().cloned().unwrap_or_default();
            let (out, breach) = take_turn(state, input, around, self.1, &mut |node, input| {
                self.0.step(node, &mut memory, input)
            });
            let breach = kept.breach.or(breach);
            *kept = Kept { memory: (memory != R::Memory::default()).then(|| Arc::new(memory) as _), breach };
            out
        }
    }
    Arc::new(Erased(rule, further))
}

/// Lets a rule handle an input. Returns the effects, and the condition that the rule has broken.
fn take_turn(
    state: &mut NodeState,
    input: Input,
    around: Around<'_>,
    further: Further,
    rule: &mut dyn FnMut(&mut Turn<'_>, Input),
) -> (Effects, Option<&'static str>) {
    let duty = Duty::of(&input);
    let is_command = matches!(input, Input::Command { .. } | Input::Job(JobInput::Command { .. }));
    let of_jobs = if let Input::Job(input) = &input { Some(input.clone()) } else { None };
    let waiting = of_jobs.as_ref().and_then(|input| jobs::waiting(state, input));
    let (built_in, passed, built_in_of_jobs, passed_to_jobs) = Default::default();
    let mut turn = Turn {
        state,
        around,
        out: Effects::new(),
        built_in,
        passed,
        built_in_of_jobs,
        passed_to_jobs,
        built_in_deletes: Vec::new(),
        built_in_messages: Vec::new(),
        unpassed: Some(input.clone()),
        has_intervened: false,
    };
    rule(&mut turn, input);
    if let Some(input) = &of_jobs {
        turn.restart_timer(input);
    }
    turn.finish();
    let breach = turn
        .breach(duty, is_command)
        .or_else(|| turn.breach_of_jobs(of_jobs.as_ref(), waiting.as_ref()))
        .or_else(|| further(&turn));
    (Effects(core::mem::take(turn.effects())), breach)
}

impl NodeState {
    /// Lets a rule of your own take the steps of this node. Neither nodes.conf nor a trace records
    /// the rule, so a shell calls this again at each start.
    pub fn follow_own_rule(&mut self, rule: impl OwnRule) {
        self.own_rule = Some(Attached::new(erased(rule)));
    }

    /// Returns what the rule `R` remembers at this node. That is the default value if the node does
    /// not follow this rule.
    pub fn memory_of<R: OwnRule>(&self) -> R::Memory {
        self.own_rule.as_ref().and_then(|own| own.kept.memory()).cloned().unwrap_or_default()
    }

    /// Takes a step by the rule `own`, which has been taken out of this state.
    pub(super) fn step_by_own_rule(
        &mut self,
        mut own: Box<Attached>,
        input: Input,
        cx: &mut StepContext<'_>,
    ) {
        let mut kept = own.kept.clone();
        // The rule sees only the effects of its own step.
        let of_earlier_steps = core::mem::take(&mut self.scratch.jobs.effects);
        let mut effects = own.rule.step(self, &mut kept, input, Around { config: cx.config, keys: cx.keys });
        self.scratch.jobs.effects = of_earlier_steps;
        self.defer_job_effects(&mut effects);
        if let Some((earlier, before)) = &mut self.scratch.promise.whole {
            // If the step cannot be saved, the rule forgets it too.
            *earlier += cx.out.0.len();
            before.own_rule = Some(own.clone());
        }
        own.kept = kept;
        self.own_rule = Some(own);
        cx.out.0.append(&mut effects.0);
    }

    /// Moves the effects for jobs into the state, where they wait for the end of the step.
    fn defer_job_effects(&mut self, effects: &mut Effects) {
        self.scratch.jobs.effects.extend(effects.of_jobs().cloned());
        effects.0.retain(|effect| effect.as_job().is_none());
    }
}

impl Message {
    /// Returns what [`Turn::send_own`] has sent, if this is such a message.
    pub fn own_payload(&self) -> Option<&[u8]> {
        match &self.body {
            Body::Module { id: OWN_MESSAGE, payload, .. } => Some(payload),
            _ => None,
        }
    }
}
