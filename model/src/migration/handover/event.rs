//! What can happen to the job of a hand-over. Each role has one function of its stage and the event.

use crate::config::Config;
use crate::migration::copy::{DATA_REFUSED, SILENT, UNKNOWN};
use crate::migration::shared;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::job::{End, Job, JobName, Role, Stage};
use crate::vocabulary::stream::Message;

pub(super) const UNDONE: &str =
    "The hand-over was undone. Check CLUSTER GETSLOTMIGRATIONS on the other node for more information.";

pub(in crate::migration) enum Event<'a> {
    /// Both sides have agreed on the hand-over.
    Agreed,
    Received(Message),
    /// What the stage waits for at this node has happened.
    Proceed,
    /// The shell names the peers that can vote.
    Voters(&'a [NodeId]),
    /// All replicas of this node have confirmed the terms.
    Confirmed,
    ConnectionLost,
    /// The job cannot go on, for this reason.
    Fails(&'a str),
    Cancelled,
    /// The outcome is that the slots stay.
    Undone,
    /// The slots have moved, and the job has nothing left to do.
    Done,
}

impl From<shared::Event> for Event<'_> {
    fn from(event: shared::Event) -> Self {
        match event {
            shared::Event::Received(Message::Unknown) => Self::Fails(UNKNOWN),
            shared::Event::Received(message) => Self::Received(message),
            shared::Event::Proceed => Self::Proceed,
            shared::Event::ConnectionLost => Self::ConnectionLost,
            shared::Event::DataRefused => Self::Fails(DATA_REFUSED),
            shared::Event::Timer(_) => Self::Fails(SILENT),
        }
    }
}

/// Defines `At`, the stages of one role. So the compiler checks that its function is total.
macro_rules! own_stages {
    ($($stage:ident),+) => {
        #[derive(Clone, Copy)]
        enum At {
            $($stage),+
        }

        impl At {
            fn of(job: &Job) -> Result<Self, String> {
                match job.stage {
                    $(Stage::$stage => Ok(Self::$stage),)+
                    _ => Err(crate::migration::copy::UNEXPECTED.into()),
                }
            }
        }
    };
}
pub(super) use own_stages;

impl Job {
    /// Whether the events of this job are those of a hand-over. A replica is not told which protocol its
    /// master has agreed on. Without a record it acts like one of Valkey.
    pub(in crate::migration) fn follows_handover(&self, config: &Config) -> bool {
        self.is_handover || self.role == Role::Tracking && config.rules.hands_over
    }

    /// Whether this message of Valkey's handshake says that the other side wants a hand-over too.
    pub(in crate::migration) fn becomes_handover(&self, message: &Message, config: &Config) -> bool {
        config.rules.hands_over
            && matches!(
                (self.stage, message),
                (Stage::Establishing, Message::Offered) | (Stage::WaitingForAck, Message::HandOver)
            )
    }

    /// Whether this job can still end without the voters: its source has not frozen the slots, or its
    /// target has not proposed the move. No node can propose the move then.
    pub fn may_give_up(&self) -> bool {
        self.role != Role::Tracking
            && !matches!(self.stage, Stage::Frozen | Stage::Withdrawing | Stage::Deciding)
    }
}

impl NodeState {
    pub(in crate::migration) fn begin_handover(&mut self, name: JobName, cx: &mut StepContext<'_>) {
        self.jobs.open.iter_mut().filter(|job| job.name == name).for_each(|job| job.is_handover = true);
        self.handover_event(name, Event::Agreed, cx);
    }

    /// Tells a job that it cannot go on. One of Valkey ends. A hand-over may have to await its outcome.
    pub(in crate::migration) fn fail_job(&mut self, job: &Job, message: &str, cx: &mut StepContext<'_>) {
        match job.role {
            _ if job.follows_handover(cx.config) => self.handover_event(job.name, Event::Fails(message), cx),
            Role::Source => self.end_export(job, End::Failed, message),
            Role::Target | Role::Tracking => self.end_import(job, End::Failed, message, cx),
        }
    }

    /// Gives an event to the function of my role. An error of that function ends the job.
    pub(in crate::migration) fn handover_event(
        &mut self,
        name: JobName,
        event: Event<'_>,
        cx: &mut StepContext<'_>,
    ) {
        let Some(job) = self.job(&name).filter(|job| job.follows_handover(cx.config)).cloned() else {
            return;
        };
        let result = match job.role {
            Role::Source => self.at_source(&job, event, cx),
            Role::Target => self.at_target(&job, event, cx),
            Role::Tracking => self.at_replica(&job, event, cx),
        };
        if let Err(why) = result {
            self.give_up(&job, End::Failed, &why, cx);
        }
    }
}
