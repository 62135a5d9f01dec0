//! Reads the formats 18 to 21. Their state lacks the fields of later formats, and their jobs have
//! records of their own. All other records have the current layout.

use serde::Deserialize;
use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{Input, NodeState};

use super::{Answer, Beginning, Decoded, Event};

/// The number that a record about jobs has in place of the number of its [`Event`].
pub(super) const JOB_TAG: u32 = 101;

#[derive(Deserialize)]
enum JobEvent {
    Step { input: JobInput, answers: Vec<Answer>, unsaved: Option<Box<str>>, effects: Vec<u8>, digest: u64 },
    Effects(Vec<JobEffect>),
}

/// Reads the first record.
pub(super) fn beginning<const FORMAT: u32>(bytes: &[u8]) -> Decoded<Beginning> {
    let ((version, wall_us, node_timeout_ms, config), state) = postcard::take_from_bytes(bytes)?;
    let state = NodeState::deserialize_format::<_, FORMAT>(&mut postcard::Deserializer::from_bytes(state))?;
    Ok(Beginning { version, wall_us, node_timeout_ms, config, state })
}

/// Reads what follows [`JOB_TAG`].
pub(super) fn job_event(bytes: &[u8]) -> Decoded<Event> {
    Ok(match postcard::from_bytes(bytes)? {
        JobEvent::Step { input, answers, unsaved, effects, digest } => {
            Event::Step { input: Input::Job(input), answers, unsaved, effects, digest }
        }
        JobEvent::Effects(effects) => Event::JobEffects(effects),
    })
}
