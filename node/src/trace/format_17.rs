//! Reads the first record of format 17, whose jobs lack the fields of hand-overs. Its nodes had no
//! jobs, and all later records have the current layout.

use std::collections::BTreeSet;

use slotproof_model::{Config, NodeId, NodeState};

use super::{Beginning, Decoded, malformed};

/// The fields of the state that stand between those of format 16 and the jobs.
type BeforeJobs = (bool, BTreeSet<(Box<str>, u16)>, BTreeSet<NodeId>, bool, bool);

/// No jobs, as format 17 and the current format write them: a zero for each field.
const NO_JOBS: [u8; 3] = [0; 3];
const NO_JOBS_NOW: [u8; 5] = [0; 5];

pub(super) fn beginning(bytes: &[u8]) -> Decoded<Beginning> {
    let (_, state) = postcard::take_from_bytes::<(u32, u64, u64, Config)>(bytes)?;
    let mut reader = postcard::Deserializer::from_bytes(state);
    NodeState::deserialize_format::<_, 16>(&mut reader)?;
    let (_, jobs) = postcard::take_from_bytes::<BeforeJobs>(reader.finalize()?)?;
    let rest = jobs.strip_prefix(&NO_JOBS).ok_or_else(|| malformed("it has jobs"))?;
    super::format_18::beginning::<18>(&[&bytes[..bytes.len() - jobs.len()], &NO_JOBS_NOW, rest].concat())
}
