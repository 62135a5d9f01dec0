//! What a replay has to know about the nodes of earlier releases.

use slotproof_model::{Input, wire};
use slotproof_node::trace::{Entry, Event, Record, frame_hash, release_of};

/// The last format whose nodes may not know the greeting of a later release.
pub(super) const BEFORE_GREETINGS: u32 = 16;

/// The last format in which the effects for jobs are no part of the record of their step.
pub(super) const JOBS_APART: u32 = 21;
/// The last format without records about the gate.
pub(super) const WITHOUT_GATE: u32 = 21;

/// The format whose nodes have the hand-over without its repairs.
const FIRST_HANDOVER: u32 = 18;

/// Returns the hash that the sender has recorded for the message that a step takes.
///
/// A sender hashes a frame before it adds its greeting and its report about files. A receiver that does
/// not know these has hashed them too, so only the message itself identifies the frame.
pub(super) fn hash_at_sender(step: &Entry) -> Option<u64> {
    let Entry::Bus(Record { what: Event::Step { input: Input::Receive { message, .. }, .. }, .. }) = step
    else {
        return None;
    };
    Some(frame_hash(&wire::without_greeting(&wire::encode(message))))
}

/// Adds to a problem in the trace of a release what may have caused it, and how to check that trace.
pub(super) fn explained(problem: String, format: u32, is_in_handover: bool) -> String {
    let Some(release) = release_of(format) else { return problem };
    let writer = format!("release {release} wrote this trace, in format {format}");
    let way = format!(
        "Use `slotproof conform` of {release}. In a run of several versions, give each trace alone to its own"
    );
    if format == FIRST_HANDOVER && is_in_handover {
        format!(
            "this hand-over can't be compared: {writer}, and the hand-over has other steps since then. {way}. \
             The first difference: {problem}"
        )
    } else {
        format!("{problem} ({writer}; a later version may have corrected the step). {way}")
    }
}
