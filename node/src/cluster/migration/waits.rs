//! The waits of a hand-over for files, for replicas and for the target.
//!
//! All that can take long comes before the announcement, where no client waits and no time limit runs.
//! A wait lasts while there is progress, and else fails the job with the node and the reason.

use slotproof_model::migration::{Job, JobInput, JobName, Role, Stage, Wait};

use super::probes::{Lag, Probes};
use super::replicas::Need;
use crate::cluster::Cluster;
use crate::cluster::bus::clocks::Millis;
use crate::config::key;
use crate::engine::{IMPORT_LACKS_MEMORY, Server};
use crate::persistence::Waiter;
use crate::storage::{Barrier, DataFiles};

/// How long an obstacle may last before the announcement. A replica connects again within a second.
const GRACE_MS: Millis = 2000;

/// What the shell keeps for the waits of one job.
#[derive(Default)]
pub(super) struct Waits {
    /// The snapshot of an import, as soon as it has arrived.
    files: Option<Barrier>,
    /// What the current wait needs of the replicas, and when it began.
    pub(super) current: Option<(Need, Millis)>,
    obstructed_since: Option<Millis>,
    pub(super) probes: Probes,
    /// At a replica: whether its journal has had an fsync behind the snapshot.
    pub(super) is_journalled: bool,
    /// At a replica: why its files can't be written.
    pub(super) fault: Option<String>,
}

fn collects_confirmations(job: &Job) -> bool {
    matches!(job.stage, Stage::Announcing | Stage::Securing | Stage::Confirming)
}

impl Cluster {
    /// Ends the wait of a job if it is over, and fails a job that waits in vain.
    pub(super) fn attend_to_wait(&mut self, server: &mut Server<'_>, name: JobName) {
        let (Some(job), Some(transfer)) = (self.core.job(&name).cloned(), self.transfers.open.get_mut(&name))
        else {
            return;
        };
        let mut waits = std::mem::take(&mut transfer.waits);
        let input = self.next_input(server, &job, &mut waits);
        waits.fault = input.as_ref().err().filter(|_| job.role == Role::Tracking).cloned();
        self.transfers.open.entry(name).and_modify(|transfer| transfer.waits = waits);
        match input {
            Ok(Some(input)) => drop(self.job_input(server, input)),
            _ if job.role == Role::Tracking => self.report_to_master(server),
            Ok(None) => {}
            Err(why) => self.fail(server, JobInput::DataRefused(name), name, Some(why)),
        }
    }

    fn next_input(
        &self,
        server: &mut Server<'_>,
        job: &Job,
        waits: &mut Waits,
    ) -> Result<Option<JobInput>, String> {
        if job.is_handover && job.may_give_up() && self.is_obstructed(server, job, waits)? {
            return Ok(None);
        }
        let proceeds = match job.waits_for() {
            Some(Wait::Voters) => {
                let is_near = self.target_is_near(server, job, waits)?;
                return Ok(is_near.then(|| JobInput::Voters { job: job.name, able: self.able_peers() }));
            }
            Some(Wait::EndOfTurn) => true,
            Some(Wait::Durable) => self.is_in_files(server, job, waits)?,
            Some(Wait::CaughtUp) => self.answer_probe(server, job, waits, 0)?,
            _ => {
                if job.stage == Stage::WaitingForPaused
                    && job.is_handover
                    && let Some(number) = self.inflow(server, &job.name).and_then(|inflow| inflow.probe)
                {
                    self.answer_probe(server, job, waits, number)?;
                }
                false
            }
        };
        Ok(proceeds.then_some(JobInput::Proceed(job.name)))
    }

    /// Whether the job has to wait for the end of an obstacle. The error says why it can't succeed.
    fn is_obstructed(&self, server: &Server<'_>, job: &Job, waits: &mut Waits) -> Result<bool, String> {
        if job.role == Role::Target && server.import_lacks_room() {
            return Err(IMPORT_LACKS_MEMORY.to_owned());
        }
        if self.core.is_second_copy(&job.name) {
            return Ok(false);
        }
        self.config_fault().map_or(Ok(()), Err)?;
        let Some(obstacle) = self.obstacle(server, waits.current.map(|(need, _)| need)) else {
            waits.obstructed_since = None;
            return Ok(false);
        };
        let now = self.now();
        let is_new = now - *waits.obstructed_since.get_or_insert(now) < GRACE_MS;
        if obstacle.may_pass && is_new && !collects_confirmations(job) {
            Ok(true)
        } else {
            Err(obstacle.reason)
        }
    }

    /// Fixes the data that the current wait is for, unless that is done.
    fn begin_wait(&self, server: &mut Server<'_>, job: &Job, waits: &mut Waits) -> (Need, Millis) {
        *waits.current.get_or_insert_with(|| {
            server.hand_over();
            // Without a journal, the last writes need a further snapshot.
            waits.files.take_if(|_| job.stage == Stage::Securing);
            waits.files.iter_mut().for_each(|files| server.extend_barrier(files));
            server.control.saves.journals.open.entry(job.name).and_modify(|journal| journal.sync());
            let offset = server.control.replication_offset();
            if job.waits_for() != Some(Wait::Durable) {
                server.ask_for_offsets();
            }
            (Need { offset, saved: (job.role == Role::Target).then_some(job.name) }, self.now())
        })
    }

    /// Whether the files have the import so far. A start can load only a whole journal.
    fn is_in_files(&self, server: &mut Server<'_>, job: &Job, waits: &mut Waits) -> Result<bool, String> {
        let (_, since) = self.begin_wait(server, job, waits);
        let control = &mut *server.control;
        if control.data_files() != DataFiles::Snapshot {
            control.saves.journals.open.remove(&job.name);
        }
        let Some(journal) = control.saves.journals.open.get(&job.name) else {
            waits.is_journalled = false;
            let files = waits.files.get_or_insert_with(|| server.barrier());
            return server.reach_barrier(files, Waiter::Import);
        };
        let is_on_disk = journal.is_on_disk(job.name, &control.config)?;
        waits.is_journalled |= is_on_disk;
        let stall_ms = control.config.int(key::REPL_TIMEOUT).unsigned_abs().saturating_mul(1000);
        if !is_on_disk && !journal.is_whole() && self.now() - since > stall_ms {
            return Err("The journal of the import can't be written: the disk does not answer".to_owned());
        }
        Ok(is_on_disk && (journal.is_whole() || job.waits_for() != Some(Wait::Durable)))
    }

    /// Answers a probe if the files and the replicas of this target have the data before it. Returns
    /// whether they have. The end of the snapshot counts as probe 0.
    fn answer_probe(
        &self,
        server: &mut Server<'_>,
        job: &Job,
        waits: &mut Waits,
        number: u64,
    ) -> Result<bool, String> {
        let (need, _) = self.begin_wait(server, job, waits);
        if !self.is_in_files(server, job, waits)? || self.lagging_replica(server.control, need).is_some() {
            return Ok(false);
        }
        waits.current = None;
        self.inflow(server, &job.name).into_iter().for_each(|inflow| inflow.probe = None);
        self.send_probe(server, job.name, number);
        Ok(true)
    }

    /// Goes on with the rounds of probes. Returns whether both shards have nearly all writes.
    fn target_is_near(&self, server: &mut Server<'_>, job: &Job, waits: &mut Waits) -> Result<bool, String> {
        let Some(outflow) = server.control.moves.outflows.get(&job.name) else { return Ok(false) };
        let (total, probes) = (outflow.total, &mut waits.probes);
        if let Some((need, since)) = waits.current {
            // Of a target that knows no probes, only the bytes that have left are known.
            let has_left = total - outflow.len() as u64 > probes.sent_at;
            let is_answered = probes.answered.map_or(has_left, |number| number == probes.sent);
            if !is_answered || self.lagging_replica(server.control, need).is_some() {
                return Ok(false);
            }
            let took_ms = self.now() - since;
            match probes.end_round(took_ms, total - probes.sent_at) {
                Lag::Small => return Ok(true),
                Lag::Large => waits.current = None,
                Lag::Lasting => {
                    return Err(format!(
                        "The target {} or a replica stays {took_ms} ms behind: clients write faster than it follows",
                        self.describe_peer(job.name)
                    ));
                }
            }
        }
        (probes.sent, probes.sent_at) = (probes.sent + 1, total);
        self.send_probe(server, job.name, probes.sent);
        self.begin_wait(server, job, waits);
        Ok(false)
    }

    fn send_probe(&self, server: &mut Server<'_>, job: JobName, number: u64) {
        self.send_words(server, job, &["ACK".to_owned(), number.to_string()]);
    }
}
