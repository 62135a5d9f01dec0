//! Reads the first record of the formats 18 to 21, whose state lacks the fields of later formats. All
//! later records have the current layout.

use slotproof_model::NodeState;

use super::{Beginning, Decoded};

pub(super) fn beginning<const FORMAT: u32>(bytes: &[u8]) -> Decoded<Beginning> {
    let ((version, wall_us, node_timeout_ms, config), state) = postcard::take_from_bytes(bytes)?;
    let state = NodeState::deserialize_format::<_, FORMAT>(&mut postcard::Deserializer::from_bytes(state))?;
    Ok(Beginning { version, wall_us, node_timeout_ms, config, state })
}
