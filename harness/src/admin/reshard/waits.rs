//! Waits for other nodes. The observer can stop the operator during each of them.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use slotproof_model::recipe::Epochs;

use super::{MoveStep, Observer, Operator};
use crate::admin::manager::Move;
use crate::admin::{Error, Result, failed};

/// How long the target of a move may take to learn the epoch of the source, and the pause between
/// two checks.
const EPOCH_LIMIT: Duration = Duration::from_secs(15);
const EPOCH_PAUSE: Duration = Duration::from_millis(10);

/// Tells the observer of a step.
///
/// # Errors
/// When the observer stops the operator. [`or_stopped`] recognises this error.
pub(super) fn tell(it: &Move, observer: Observer<'_>, step: MoveStep) -> Result<()> {
    stopped_if(observer(it, step))
}

/// Returns the error of [`tell`] in place of `Break`.
pub(super) fn stopped_if(flow: ControlFlow<()>) -> Result<()> {
    match flow {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(Error::Interrupted("the operator was stopped".into())),
    }
}

/// Tells the observer of a step that was done for all these slots. It hears of every slot, also if it
/// stops the operator at the first one.
///
/// # Errors
/// As [`tell`].
pub(super) fn tell_all(group: &[Move], observer: Observer<'_>, step: &MoveStep) -> Result<()> {
    let mut told = Ok(());
    for it in group {
        told = told.and(tell(it, observer, step.clone()));
    }
    told
}

/// Waits for this time.
///
/// # Errors
/// As [`tell`].
pub(super) fn pause(it: &Move, observer: Observer<'_>, time: Duration) -> Result<()> {
    tell(it, observer, MoveStep::Waiting)?;
    std::thread::park_timeout(time);
    Ok(())
}

/// Returns `Break` in place of the error of [`tell`].
pub(super) fn or_stopped(ended: Result<ControlFlow<()>>) -> Result<ControlFlow<()>> {
    match ended {
        Err(Error::Interrupted(_)) => Ok(ControlFlow::Break(())),
        ended => ended,
    }
}

impl Operator {
    /// Waits until NODE will make the target's config epoch greater than the source's.
    pub(super) fn wait_epochs(&mut self, it: &Move, observer: Observer<'_>) -> Result<()> {
        let Move { from, to, .. } = it;
        let until = Instant::now() + EPOCH_LIMIT;
        loop {
            let [source, _] = self.master(from)?.epochs()?;
            let [target, current] = self.master(to)?.epochs()?;
            if Epochs::new(source, target, current).claim_wins() {
                return Ok(());
            }
            if Instant::now() >= until {
                let (from, to) = (self.master(from)?.address(), self.master(to)?.address());
                return Err(failed(format!(
                    "{to} (config epoch {target}, current epoch {current}) does not hear of the config epoch {source} of {from}, \
                     so it would lose the slot again. \
                    The keys are at {to}, and clients find them by ASK"
                )));
            }
            pause(it, observer, EPOCH_PAUSE)?;
        }
    }
}
