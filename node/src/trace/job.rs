//! The records of a trace about atomic slot migrations: the steps of [`slotproof_model::migration`].

use serde::{Deserialize, Serialize};
use slotproof_model::migration::{JobEffect, JobInput};

use super::Answer;

/// The number that stands where other records have the number of their [`super::Event`].
pub(super) const TAG: u32 = 101;

/// Something that has happened to the jobs of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum JobEvent {
    /// The core made a step of its jobs. The records of its ordinary effects follow.
    #[allow(missing_docs, reason = "the fields are those of `Event::Step`")]
    Step { input: JobInput, answers: Vec<Answer>, unsaved: Option<Box<str>>, effects: Vec<u8>, digest: u64 },
    /// The shell has taken these effects of the last step of either kind. It has executed the ordinary
    /// ones before. An empty list has no record.
    Effects(Vec<JobEffect>),
}
