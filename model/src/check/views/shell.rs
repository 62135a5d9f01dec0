//! What a server does around its core: it gives the inputs, and executes the effects.

use super::cores::{Cores, Given, SLOT, Shared};
use super::refine::Refinement;
use super::state::{Content, Entry, Item, Letter, State};
use super::worlds::ViewWorld;
use crate::effect::{Effect, To};
use crate::input::{Dice, Input, Link, Receipt};
use crate::message::Message;
use crate::migration::{self, JobEffect, JobInput, JobName};
use crate::types::id::NodeId;
use crate::views::{self, Call};

/// What all runs of a search have in common.
pub(super) struct Setting {
    pub(super) world: ViewWorld,
    pub(super) ids: Vec<NodeId>,
    pub(super) cores: Cores,
    pub(super) refinement: Option<Refinement>,
}

/// A state that takes steps.
#[derive(Clone)]
pub(super) struct Run<'a> {
    pub(super) setting: &'a Setting,
    pub(super) s: State,
    /// Whether heartbeats, elections and the status of views are sent.
    pub(super) has_bus: bool,
}

pub(super) fn ip_of(n: usize) -> String {
    format!("10.0.0.{n}")
}

impl Run<'_> {
    pub(super) fn position(&self, id: NodeId) -> Option<usize> {
        self.setting.ids.iter().position(|it| *it == id)
    }

    pub(super) fn give_input(&mut self, n: usize, input: Input) {
        self.give(n, &Shared::new(Given::Input(input)), None);
    }

    pub(super) fn give_job(&mut self, n: usize, input: JobInput) {
        self.give_input(n, Input::Job(input));
    }

    pub(super) fn give_view(&mut self, n: usize, input: views::Input) {
        self.give_job(n, JobInput::View(input));
    }

    /// Gives a core one input, which may come from another node.
    pub(super) fn give(&mut self, n: usize, given: &Shared<Given>, from: Option<usize>) {
        let node = self.s.node(n);
        let stepped = self.setting.cores.step(&node.core, given, node.value() != 0);
        let before = core::mem::replace(&mut node.core, stepped.core.clone());
        node.serves = stepped.serves;
        if node.gate.set_duty(stepped.duty.clone()) {
            (node.held, node.tickets, node.unmarked) = Default::default();
        }
        stepped.wrong.iter().for_each(|why| self.s.fail(why));
        if before.has_named_copy() && !stepped.core.has_named_copy() {
            self.lose_data(n);
        }
        self.refine_core(n, &before, given);
        for effect in &stepped.effects {
            match effect {
                Effect::Send { to, message } => self.send_message(n, (*to, from), given, message),
                Effect::Replicate(_) => self.close_streams(n),
                Effect::DropKeys(SLOT) | Effect::FlushAll => self.delete_key(n),
                Effect::Job(effect) => self.execute(n, effect, from),
                _ => {}
            }
        }
        self.pass_on(n);
    }

    fn execute(&mut self, n: usize, effect: &JobEffect, from: Option<usize>) {
        let me = self.setting.ids[n];
        match effect.clone() {
            JobEffect::View(views::Effect::Call(_, Call::Status { .. })) if !self.has_bus => {}
            JobEffect::View(views::Effect::Call(to, call)) => {
                self.send_call(n, to, JobInput::View(views::Input::Called(me, call)));
            }
            JobEffect::View(views::Effect::AwaitGate(ticket)) => {
                let node = self.s.node(n);
                node.tickets.push((node.gate.next_mark(false), ticket));
            }
            JobEffect::Call { to, call } => self.send_call(n, to, JobInput::Called { from: me, call }),
            JobEffect::Connect { job, to } => {
                let other = self.position(to);
                self.s.node(n).connections.extend(other.map(|other| (job, other)));
            }
            JobEffect::Accept(job) => self.s.node(n).connections.extend(from.map(|other| (job, other))),
            JobEffect::Send { job, message } => self.send_on_job(n, job, Item::Message(message)),
            JobEffect::SendSnapshot { job, slots } => {
                let value = self.s.nodes[n].value();
                if slots.contains(SLOT) && value != 0 {
                    self.send_on_job(n, job, Item::Put(value));
                }
                self.send_on_job(n, job, Item::Message(migration::Message::SnapshotEof));
            }
            JobEffect::Close(job) => self.close_job(n, job),
            JobEffect::DeleteKeys(slots) if slots.contains(SLOT) => self.delete_key(n),
            JobEffect::TellReplicas(notice) if self.s.nodes[n].core.is_master() => {
                self.s.node(n).stream.push(Entry::Notice(Shared::new(notice)));
            }
            _ => {}
        }
    }

    fn send_call(&mut self, from: usize, to: NodeId, input: JobInput) {
        if let Some(to) = self.position(to) {
            self.post(Letter {
                from,
                to,
                content: Content::Bus(Shared::new(Given::Input(Input::Job(input)))),
            });
        }
    }

    fn send_message(&mut self, n: usize, to: (To, Option<usize>), cause: &Given, message: &Message) {
        let me = self.setting.ids[n];
        let (to, link) = match (to, cause) {
            _ if !self.has_bus => return,
            ((To::Outbound(id), _), _) => (self.position(id), Link::Inbound(Some(me))),
            ((_, from), Given::Input(Input::Receive { link: Link::Inbound(_), .. })) => {
                (from, Link::Outbound(me))
            }
            ((_, from), _) => (from, Link::Inbound(Some(me))),
        };
        let Some(to) = to else { return };
        let (from_ip, local_ip) = (ip_of(n).into(), ip_of(to).into());
        let receipt = Receipt { from_ip, local_ip, fail_expired: true, ..Receipt::default() };
        let input = Input::Receive { link, message: Box::new(message.clone()), receipt, dice: Dice::Least };
        self.post(Letter { from: n, to, content: Content::Bus(Shared::new(Given::Input(input))) });
    }

    /// Sorts a letter in, so that equal states have equal lists. The items of a connection keep their order.
    pub(super) fn post(&mut self, letter: Letter) {
        let place = |it: &Letter| match &it.content {
            Content::Job(..) => (it.from, it.to, None),
            Content::Bus(given) => (it.from, it.to, Some(given.key())),
        };
        let at = self.s.letters.partition_point(|it| place(it) <= place(&letter));
        let is_repeated =
            matches!(letter.content, Content::Bus(_)) && self.s.letters[..at].last() == Some(&letter);
        if !is_repeated && self.s.runs(letter.to) {
            self.s.letters.insert(at, letter);
        }
    }

    pub(super) fn send_on_job(&mut self, from: usize, job: JobName, item: Item) {
        if let Some(&(_, to)) = self.s.nodes[from].connections.iter().find(|(name, _)| *name == job) {
            self.post(Letter { from, to, content: Content::Job(job, item) });
        }
    }

    pub(super) fn close_job(&mut self, n: usize, job: JobName) {
        self.send_on_job(n, job, Item::End);
        self.s.node(n).connections.retain(|(name, _)| *name != job);
    }

    pub(super) fn deliver(&mut self, Letter { from, to, content }: Letter) {
        let (job, item) = match content {
            Content::Bus(given) => return self.give(to, &given, Some(from)),
            Content::Job(job, item) => (job, item),
        };
        let is_open = |s: &State| s.nodes[to].connections.contains(&(job, from));
        match item {
            Item::Message(message) if message.opens() => {
                self.give(to, &Shared::new(Given::Input(Input::Job(JobInput::Opened(message)))), Some(from));
                if !is_open(&self.s) {
                    self.post(Letter { from: to, to: from, content: Content::Job(job, Item::End) });
                }
            }
            _ if !is_open(&self.s) => {}
            Item::Message(message) => self.give_job(to, JobInput::Received { job, message }),
            Item::Put(value) => self.append(to, Entry::Put(value)),
            Item::End => {
                self.s.node(to).connections.retain(|(name, _)| *name != job);
                self.give_job(to, JobInput::ConnectionLost(job));
            }
        }
    }

    /// Drops the calls about views that can change nothing any more.
    pub(super) fn drop_old_calls(&mut self) {
        let nodes = &self.s.nodes;
        self.s.letters.retain(|letter| {
            let Content::Bus(given) = &letter.content else { return true };
            let Given::Input(Input::Job(JobInput::View(views::Input::Called(_, call)))) = &**given else {
                return true;
            };
            nodes[letter.to].core.may_heed(call)
        });
    }
}
