//! S26: epochs spread with each message, and a node takes a new config epoch only for a cause.

use super::{Kept, Observed, need};
use crate::input::Input;
use crate::message::Body;
use crate::vocabulary::command::{Command, SetSlot};

pub(super) fn of_peers(s: &Observed<'_>) -> Kept {
    let current = s.new.current_epoch();
    need(current >= s.old.current_epoch() || s.old.me() != s.me(), "lowers its current epoch")?;
    if let Some((packet, _)) = s.heard() {
        let is_light = s.rules().publish_has_light_header && matches!(packet.body, Body::Publish { .. });
        need(
            is_light || current >= packet.header.current_epoch,
            "stays below the current epoch of a sender",
        )?;
    }
    let Some(claim) = s.claim().filter(|it| it.is_current) else { return Ok(()) };
    let recorded = s.new.peer(&claim.by.id).map(|p| p.config_epoch);
    need(recorded.is_none_or(|it| it == claim.epoch), "does not record the config epoch of a master")?;
    need(
        current >= claim.epoch || !matches!(s.input, Input::MasterSlots(_)),
        "stays below the epoch of its master",
    )
}

pub(super) fn own(s: &Observed<'_>) -> Kept {
    let (old, new) = (s.old.myself(), s.new.myself());
    if old.id != new.id || s.is_promoted() || s.is_called_master() {
        return Ok(());
    }
    let rival = s.beat().filter(|(it, sender)| {
        new.is_master()
            && it.header.master.is_none()
            && it.header.config_epoch == old.config_epoch
            && sender.config_epoch <= old.config_epoch
    });
    let breaks_tie = rival.is_some_and(|(_, sender)| {
        old.id < sender.id && !(s.rules().replaced_master_yields && sender.master == Some(old.id))
    });
    let rejoins =
        s.old.has_left_master && s.old.peers().len() == 1 && s.new.peers().len() > 1 && s.packet().is_some();
    if old.config_epoch == new.config_epoch {
        return need(!breaks_tie, "has the smaller name, and keeps the config epoch of another master");
    }
    let has_cause = match s.accepted() {
        Some(Command::SetConfigEpoch(_)) => return Ok(()),
        Some(Command::BumpEpoch) => true,
        Some(Command::SetSlot { action: SetSlot::Node(Ok(to)), .. }) => *to == new.id,
        _ => {
            let defends = s.claim().is_some_and(|it| {
                it.epoch > old.config_epoch
                    && s.old.recent_imports.keys().any(|slot| it.slots.contains(*slot))
            });
            let is_in_time = s.packet().is_some_and(|it| !it.receipt.import_is_old);
            breaks_tie
                || rejoins
                || defends && is_in_time
                || new.slots.iter_beyond(&old.slots).next().is_some()
        }
    };
    need(has_cause, "takes a config epoch without a cause")?;
    let is_new = new.config_epoch > s.old.current_epoch() && new.config_epoch <= s.new.current_epoch();
    need(is_new, "takes a config epoch that is no new current epoch")?;
    need(!s.rules().changes_are_announced || s.announces(), "does not announce its new config epoch")
}
