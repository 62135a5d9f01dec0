//! Decides whether a message is inert: its arrival changes no node, now or later.
//!
//! No rule of the protocol stands here. The core handles the message in each future of its receiver.

use std::collections::BTreeSet;

use super::futures::{Futures, Local, Span};
use crate::check::explore::{Mix, Table};
use crate::check::world::World;
use crate::check::world::links::{is_reply, link, source, target};
use crate::check::world::shell::{In, Outcome};
use crate::check::world::store::messages::{Item, What};

/// A message under way, with the nodes at the ends of its link.
#[derive(Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(super) struct Delivery {
    pub(super) item: Item,
    pub(super) sender: Local,
    pub(super) receiver: Local,
    /// Whether the receiver may answer it with UPDATEs that are inert themselves.
    pub(super) may_be_answered: bool,
    /// Whether a broadcast PONG is under way between the two.
    pub(super) pong_waits: bool,
}

/// The numbers of the UPDATEs with which a node answers a message, or `None` if the message does more.
type Answers = Option<BTreeSet<u32>>;

/// Judges deliveries by what was known when a pass began.
pub(super) struct Judge<'w> {
    world: &'w World,
    pub(super) futures: Futures,
    /// The PONGs that nodes have broadcast, each with the state of its sender before that step.
    pub(super) broadcasts: Vec<(Item, u32)>,
    reached: Table<(Local, Span), Vec<Local>, Mix>,
    answers: Table<(Item, Local, Span), Answers, Mix>,
    held_up: Table<(Local, Local, Span, bool), bool, Mix>,
    verdicts: Table<Delivery, bool, Mix>,
}

impl<'w> Judge<'w> {
    pub(super) fn new(world: &'w World, futures: Futures) -> Self {
        Self {
            world,
            futures,
            broadcasts: world.contents.broadcasts.entries().map(|(pong, ())| *pong).collect(),
            reached: Table::new(),
            answers: Table::new(),
            held_up: Table::new(),
            verdicts: Table::new(),
        }
    }

    /// Returns the deliveries that were found inert.
    pub(super) fn assumptions(&self) -> impl Iterator<Item = Delivery> {
        self.verdicts.entries().filter(|(_, is_inert)| *is_inert).map(|(delivery, _)| *delivery)
    }

    pub(super) fn is_inert(&self, delivery: Delivery) -> bool {
        let Delivery { item, sender, receiver, may_be_answered, pong_waits } = delivery;
        *self.verdicts.answer(delivery, |_| {
            self.changes_no_node(item, sender, receiver, may_be_answered)
                && !self.can_hold_up_news(sender, receiver, Span::ThisLife, pong_waits)
                && !self.can_hold_up_news(receiver, sender, Span::AllLives, pong_waits)
        })
    }

    fn changes_no_node(&self, item: Item, sender: Local, receiver: Local, may_be_answered: bool) -> bool {
        // The sender may have started again by the time of the answer.
        let is_ignored = |&id: &u32| {
            let back = link(target(item.link), source(item.link), false);
            let update = Item { link: back, what: What::Message(id), twice: false };
            self.later_answers(update, sender, Span::AllLives).is_some_and(BTreeSet::is_empty)
        };
        self.later_answers(item, receiver, Span::ThisLife).is_some_and(|all| {
            all.is_empty() || may_be_answered && self.heartbeats_are_free() && all.iter().all(is_ignored)
        })
    }

    /// A node can leave its header ahead of an answer. Without the answer, a heartbeat has to bring it.
    fn heartbeats_are_free(&self) -> bool {
        let scenario = &self.world.scenario;
        scenario.stale_headers == 0 || !(scenario.options.one_order || self.world.shape.pings)
    }

    /// Whether a broadcast PONG between these nodes can tell nothing at first, and something later. A world
    /// delivers such a PONG at once, unless a message is ahead of it. So that message has an effect.
    fn can_hold_up_news(&self, sender: Local, receiver: Local, span: Span, pong_waits: bool) -> bool {
        let own = link(sender.actor().at, receiver.actor().at, false);
        let may_come =
            |before: u32| pong_waits || self.reached(sender, Span::AllLives).any(|it| it.state == before);
        let becomes_news = |pong: Item| {
            self.reached(receiver, span).filter(|it| !it.has_ended).any(|receiver| {
                self.is_known(pong, receiver) && !self.changes_no_node(pong, sender, receiver, true)
            })
        };
        *self.held_up.answer((sender, receiver, span, pong_waits), |_| {
            self.broadcasts
                .iter()
                .any(|&(pong, before)| pong.link == own && may_come(before) && becomes_news(pong))
        })
    }

    fn is_known(&self, pong: Item, receiver: Local) -> bool {
        let What::Pong(header) = pong.what else { return false };
        self.world.contents.beats(receiver.actor(), header, false, source(pong.link)).is_empty()
    }

    fn reached(&self, now: Local, span: Span) -> impl Iterator<Item = Local> {
        self.reached.answer((now, span), |_| self.futures.of(now, span)).iter().copied()
    }

    /// Returns the answers to a message in all futures of its receiver.
    fn later_answers(&self, item: Item, receiver: Local, span: Span) -> Option<&BTreeSet<u32>> {
        let all = self.answers.answer((item, receiver, span), |_| {
            let mut all = BTreeSet::new();
            for later in self.reached(receiver, span).filter(|it| !it.has_ended) {
                all.extend(self.answers_now(item, later)?);
            }
            Some(all)
        });
        all.as_ref()
    }

    fn answers_now(&self, item: Item, receiver: Local) -> Answers {
        let (contents, actor, from) = (&self.world.contents, receiver.actor(), source(item.link));
        if receiver.suspectable >> from & 1 == 1 || contents.node_living_at(receiver.state, from).is_some() {
            return None;
        }
        let outcomes: Vec<&Outcome> = match item.what {
            What::Parked(header) | What::Pong(header) => {
                let beats = contents.all_beats(actor, header, is_reply(item.link), from);
                beats.into_iter().map(|(.., step)| contents.outcome(step)).collect()
            }
            What::Message(id) => vec![contents.step(actor, In::Message(id))],
            What::HandshakeRequest(..) | What::Answer(..) => return None,
        };
        let mut all = BTreeSet::new();
        for outcome in outcomes {
            let updates =
                || self.world.updates(&outcome.sent).filter(|(to, _)| *to == from).map(|(_, id)| id);
            if !only_sends(outcome, receiver.state) || updates().count() < outcome.sent.len() {
                return None;
            }
            all.extend(updates());
        }
        Some(all)
    }
}

/// Whether a step leaves everything but the messages as it is. The pattern names each field, so that a new
/// kind of effect cannot be overlooked.
fn only_sends(outcome: &Outcome, before: u32) -> bool {
    matches!(
        outcome,
        Outcome {
            to,
            epoch_beyond: false,
            persist: None,
            unsaved: false,
            sent: _,
            drops: 0,
            flushes: false,
            closed: 0,
            refused: None,
            wrong: 0,
            ballot: None,
            demotes: false,
            replicates: None,
            joins_shard: false,
            tells_replicas: false,
            is_unrefined: false,
            jobs,
            broken,
            statuses: _,
            leaves_views_unsaved: false,
        } if *to == before && broken.is_empty() && jobs.is_empty()
    )
}
