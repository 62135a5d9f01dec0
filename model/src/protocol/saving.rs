//! What a step may change, and may tell others, if nodes.conf can't be written.
//!
//! - **Source**: none, Redis exits
//! - **Worlds**: `gossip-full-disk`, `migration-full-disk`, `migration-full-disk-crash`
//! - **Seeded faults**: `PromisesUnsaved` (S15)
//!
//! A node with a full disk goes on with what it has. **It promises nothing that a restart would
//! forget**: no new epoch of its own, no slot that it did not have, no vote.
//!
//! - A command whose result can't be saved is refused, and changes nothing.
//! - What a packet or a timer teaches is kept in memory: slots that were lost to a greater epoch,
//!   flags, peers. A node that starts again with its old file learns this again, like a node that
//!   was down.
//! - A config epoch that the node took without a command is given back, and the messages that
//!   announce it are not sent. The reason for the new epoch is still there when the next heartbeat
//!   arrives.
//! - A step of the jobs is taken back, as if its input had been lost. Its job fails if it still may.
//!   Only a chosen view, loaded data, and what the master has settled are kept.
//!
//! Under [`crate::Rules::target_outbids_source`] a node keeps a slot that it has imported by taking
//! a greater epoch than the claim of the source. It can't do so while its disk is full. After one
//! node timeout the claim counts, as it does under the rules of redis.

use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects, Reply};
use crate::input::job::JobInput;
use crate::input::{Input, view};
use crate::protocol::step::{StepContext, mutation};
use crate::state::{NodeState, Promise};
use crate::vocabulary::job::JobName;
use crate::vocabulary::stream::Notice;
use crate::vocabulary::view_call;

/// What becomes of a step that cannot be saved.
#[derive(Clone, Copy, PartialEq)]
enum Unsaved {
    /// It is taken back, and its command gets the error.
    Refused,
    /// It is taken back. The job of its input fails, if there is one.
    Lost(Option<JobName>),
    /// It is kept in memory, except for what it has promised.
    Kept,
}

impl Unsaved {
    fn of(input: &Input) -> Self {
        match input {
            Input::Command { .. } | Input::Job(JobInput::Command { .. }) => Self::Refused,
            Input::FromMaster(repeated) => Self::of(repeated),
            Input::Job(
                JobInput::FromMaster(Notice::Settled { .. } | Notice::View { .. })
                | JobInput::Loaded(_)
                | JobInput::View(view::Input::Called(_, view_call::Call::Chosen(_))),
            ) => Self::Kept,
            Input::Job(
                JobInput::Received { job, .. } | JobInput::Proceed(job) | JobInput::Voters { job, .. },
            ) => Self::Lost(Some(*job)),
            Input::Job(_) => Self::Lost(None),
            _ => Self::Kept,
        }
    }
}

impl NodeState {
    /// Notes that this step is about to raise this node's own config epoch.
    pub(crate) fn promises_epoch(&mut self) {
        let before = (self.myself().config_epoch, self.current_epoch);
        self.scratch.promise.epochs.get_or_insert(before);
    }

    /// Notes that this step is about to promise something in an election. Everything that the step
    /// does after that depends on the promise.
    pub(crate) fn promises_all(&mut self, out: &Effects) {
        if self.scratch.promise.whole.is_none() {
            self.scratch.promise.whole = Some((out.0.len(), Box::new(self.clone())));
        }
    }

    /// Takes a step like [`Self::step`], and saves its result before any other effect is executed.
    ///
    /// If the step asks for [`Effect::Persist`], this function calls `save` with the new state, and
    /// with whether it has to be durable. If `save` fails, a command is answered with its error. A
    /// `Persist` that is left in `out` has been executed already, and one that failed is removed.
    ///
    /// After a failure the shell writes [`Self::saved`] again and again until it succeeds. A node
    /// that fails to save its [`Input::Start`] must not go on: it may have taken slots without an
    /// owner.
    pub fn step_and_save(
        &mut self,
        config: &Config,
        input: Input,
        keys: &dyn Keyspace,
        out: &mut Effects,
        save: impl FnOnce(&Self, bool) -> Result<(), Box<str>>,
    ) {
        let (start, unsaved, is_of_bus) = (out.0.len(), Unsaved::of(&input), !matches!(input, Input::Job(_)));
        let before = (unsaved != Unsaved::Kept).then(|| self.clone());
        let jobs = self.jobs_before(&input).filter(|_| is_of_bus);
        let cx = &mut StepContext { config, keys, out };
        self.begin_step(input, cx);
        if let Some(&Effect::Persist { fsync }) = cx.out.0.get(start)
            && let Err(why) = save(self, fsync)
        {
            cx.out.0.remove(start);
            match before {
                _ if is_of_bus && mutation!(config, PromisesUnsaved) => {}
                Some(before) => {
                    *self = before;
                    cx.out.0.truncate(start);
                    self.report_unsaved(unsaved, &why, cx);
                }
                None => {
                    let jobs = jobs.filter(|_| self.scratch.promise.whole.is_some());
                    self.take_back_promise(config, start, cx.out);
                    // What the step has learned before its promise is kept, and may end jobs.
                    if let Some(before) = jobs {
                        self.jobs_after(before, start, cx);
                        let has_changed = core::mem::take(&mut self.scratch.routes_changed);
                        cx.out.0.extend(has_changed.then_some(Effect::RoutesChanged));
                    }
                }
            }
        }
        self.end_step(out);
    }

    /// Gives the error to the command or the job whose step was taken back.
    fn report_unsaved(&mut self, unsaved: Unsaved, why: &str, cx: &mut StepContext<'_>) {
        let (start, text) = (cx.out.0.len(), format!("error saving the cluster node config: {why}"));
        match unsaved {
            Unsaved::Refused => cx.out.push(Effect::Reply(Reply::Error(text.into()))),
            Unsaved::Lost(Some(job)) => {
                self.scratch.promise = Promise::default();
                self.fail_unsaved_job(job, &text, cx);
                if let Some(Effect::Persist { .. }) = cx.out.0.get(start) {
                    cx.out.0.remove(start);
                    self.take_back_promise(cx.config, start, cx.out);
                }
            }
            Unsaved::Lost(None) | Unsaved::Kept => {}
        }
    }

    /// Takes back what the last step did in an election, gives back the epoch that it took, and
    /// drops the messages that announce it.
    fn take_back_promise(&mut self, config: &Config, start: usize, out: &mut Effects) {
        if let Some((effects, before)) = self.scratch.promise.whole.take() {
            *self = *before;
            // The slots without a copy are compared only at the end of a step.
            self.scratch.routes_changed |= config.rules.replicas_redirect_missing_slots
                && out.0.iter().skip(effects).any(|effect| *effect == Effect::RoutesChanged);
            out.0.truncate(effects);
            // What the step has learned before the promise is kept, and may have changed the routes.
            if core::mem::take(&mut self.scratch.routes_changed) {
                out.push(Effect::RoutesChanged);
            }
        }
        let Promise { epochs, kept, .. } = core::mem::take(&mut self.scratch.promise);
        let Some((config_epoch, current_epoch)) = epochs else { return };
        let taken = core::mem::replace(&mut self.myself_mut().config_epoch, config_epoch);
        self.current_epoch = current_epoch;
        for (slot, source) in kept {
            if self.owner_index(slot) == Some(self.my_index()) {
                self.set_recent_import(slot, Some(source));
            }
        }
        let announces =
            |e: &Effect| matches!(e, Effect::Send { message, .. } if message.header.config_epoch == taken);
        let mut step = out.0.split_off(start);
        step.retain(|effect| !announces(effect));
        out.0.append(&mut step);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Dice, Effects, NoKeys, NodeId};

    const FULL: &str = "No space left on device";

    fn command(line: &str) -> Input {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = Command::parse(&words).expect("well formed");
        Input::Command { command, dice: Dice::Least }
    }

    #[test]
    fn a_command_that_cannot_be_saved_changes_nothing() {
        let config = Config::default();
        let mut node = NodeState::new(NodeId::from_seed(1), &config);
        node.step(&config, Input::Start, &NoKeys, &mut Effects::new());
        let before = node.clone();
        for line in ["ADDSLOTS 1", "BUMPEPOCH", "SET-CONFIG-EPOCH 5", "RESET HARD", "SAVECONFIG"] {
            let mut out = Effects::new();
            let mut asked = 0;
            node.step_and_save(&config, command(line), &NoKeys, &mut out, |after, _| {
                asked += 1;
                assert!(line == "SAVECONFIG" || *after != before, "{line}: the new state is to be saved");
                Err(FULL.into())
            });
            let refusal = format!("error saving the cluster node config: {FULL}");
            assert_eq!(out.0, [Effect::Reply(Reply::Error(refusal.into()))], "{line}");
            assert_eq!((asked, &node), (1, &before), "{line}");
            assert_eq!(node.digest(), before.clone().digest(), "{line}");
        }
        let mut out = Effects::new();
        node.step_and_save(&config, command("ADDSLOTS 1"), &NoKeys, &mut out, |_, _| Ok(()));
        assert_eq!((out.reply(), node.myself().slot_count), (Some(&Reply::Ok), 1));
    }

    #[test]
    fn a_command_that_saves_nothing_needs_no_disk() {
        let config = Config::default();
        let mut node = NodeState::new(NodeId::from_seed(1), &config);
        let mut out = Effects::new();
        let refused = command("SETSLOT 1 MIGRATING nobody");
        node.step_and_save(&config, refused, &NoKeys, &mut out, |_, _| unreachable!("nothing to save"));
        assert!(matches!(out.reply(), Some(Reply::Error(text)) if text.contains("not the owner")));
    }
}
