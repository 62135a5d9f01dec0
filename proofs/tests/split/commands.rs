//! What the slot commands of Redis and a heartbeat do to a shard's table and mark, and the seeded faults
//! of the shell around the rules.

use slotproof_model::split::{Call, Mistake, Record, Role};

use super::state::{EMPTY, Shard, Split, Steering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Importing(usize),
    Migrating(usize),
    Stable,
    Node(usize),
    DelSlots,
    AddSlots,
    /// A heartbeat brings the winning claim of this shard.
    Claim(usize),
}

/// A broken rule, or a broken promise of the shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Rule(Mistake),
    RestartEndsCall,
    RestartForgetsRefusal,
    TimeLimitThawsKeys,
    NodeEndsSplit,
    StableEndsSplit,
    AddSlotsFoundsAtOnce,
    ClaimDeletesKeys,
}

impl Fault {
    pub(crate) const OF_SHELL: [Self; 7] = [
        Self::RestartEndsCall,
        Self::RestartForgetsRefusal,
        Self::TimeLimitThawsKeys,
        Self::NodeEndsSplit,
        Self::StableEndsSplit,
        Self::AddSlotsFoundsAtOnce,
        Self::ClaimDeletesKeys,
    ];
}

/// The shell of one shard.
#[derive(Clone, Copy)]
pub(crate) struct Shell {
    pub(crate) me: usize,
    pub(crate) fault: Option<Fault>,
}

impl Shell {
    pub(crate) fn start(self, record: Record<usize, usize>, steering: Steering) -> Split {
        let mistake = if let Some(Fault::Rule(mistake)) = self.fault { Some(mistake) } else { None };
        Split::new(self.me, record, steering).seeded(mistake)
    }

    /// A restart or a failover keeps only what the shard has committed.
    pub(crate) fn restart(self, shard: &mut Shard) {
        let mut record = shard.split.record().clone();
        match (self.fault, &record.call) {
            (Some(Fault::RestartEndsCall), _)
            | (Some(Fault::TimeLimitThawsKeys), Some((_, Call::Keys(_)))) => {
                record.call = None;
            }
            (Some(Fault::RestartForgetsRefusal), _) => {
                record.seen.values_mut().for_each(|verdict| verdict.is_accepted = true);
            }
            _ => {}
        }
        shard.split = self.start(record, shard.split.steering());
    }

    /// Runs a command. Returns false where Redis answers with an error.
    pub(crate) fn run(self, shard: &mut Shard, command: Command) -> bool {
        let (before, me) = (shard.split.steering(), Some(self.me));
        let claims = before.owner == me;
        let give = |owner| Steering { owner, mark: before.mark.filter(|_| !claims && owner != me) };
        let after = match command {
            Command::Importing(peer) if !claims => Steering { mark: Some(peer), ..before },
            Command::Migrating(peer) if claims => Steering { mark: Some(peer), ..before },
            Command::Stable => Steering { mark: None, ..before },
            Command::Node(owner) if owner == self.me || !claims || shard.host.values == EMPTY => {
                give(Some(owner))
            }
            Command::DelSlots if before.owner.is_some() => give(None),
            Command::AddSlots if before.owner.is_none() => give(me),
            Command::Claim(owner) => give(Some(owner)),
            _ => return false,
        };
        shard.split.steer(after);
        match (self.fault, command, shard.role()) {
            (Some(Fault::NodeEndsSplit), Command::Node(_), Some(Role::Home(_)))
            | (Some(Fault::StableEndsSplit), Command::Stable, Some(_))
            | (Some(Fault::AddSlotsFoundsAtOnce), Command::AddSlots, None)
                if after.owner == me =>
            {
                shard.split =
                    self.start(Record { role: Some(Role::Sole), ..shard.split.record().clone() }, after);
            }
            (Some(Fault::ClaimDeletesKeys), Command::Claim(_), _) if claims => shard.host.values = EMPTY,
            _ => {}
        }
        true
    }
}
