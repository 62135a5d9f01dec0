//! Compares a step of the model with one of a trace in format 3. The nodes that wrote this format had
//! no elections and no log of the protocol, so their traces say less about a step.

use slotproof_model::{Command, Config, Effect, Effects, Input, Stamp, Timer};

/// The number of the format.
pub(super) const VERSION: u32 = 3;

/// Changes the effects of a step into those that format 3 records for it.
pub(super) fn as_recorded(config: &Config, input: &Input, out: &mut Effects) {
    out.0.retain(|effect| match effect {
        Effect::Log(_) => false,
        Effect::Arm { timer, .. } | Effect::Cancel(timer) => is_known(timer),
        _ => true,
    });
    if !matches!(input, Input::Command { command: Command::SetSlot { .. }, .. }) {
        return;
    }
    // These nodes made every SETSLOT durable, also one that the model only writes.
    if let Some(Effect::Persist { fsync }) = out.0.first_mut() {
        *fsync |= config.rules.setslot_fsyncs;
    }
    // They noted the time of a takeover after they had announced it. The model does it before.
    let is_takeover = |effect: &Effect| matches!(effect, Effect::Stamp { stamp: Stamp::TookOver, .. });
    if let Some(stamp) = out.0.iter().position(is_takeover) {
        let sends = out.0[stamp + 1..].iter().take_while(|e| matches!(e, Effect::Send { .. })).count();
        out.0[stamp..=stamp + sends].rotate_left(1);
    }
}

/// Whether format 3 has this timer. The others never fire in its traces, so no election begins.
fn is_known(timer: &Timer) -> bool {
    matches!(
        timer,
        Timer::PongOverdue(_)
            | Timer::HandshakeExpires(_)
            | Timer::ReportExpires { .. }
            | Timer::BlacklistExpires(_)
            | Timer::StartupDelay
            | Timer::RejoinDelay
    )
}
