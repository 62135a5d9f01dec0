//! What INFO shows of hand-overs.

use std::time::Instant;

use slotproof_model::migration::{End, Job, Role, Stage};

use crate::cluster::Cluster;
use crate::engine::Control;

/// The version of the hand-over. Nodes of version 1 do not show it.
const VERSION: u32 = 2;

/// Counts the hand-overs of which this process was the source or the target.
#[derive(Debug, Default)]
pub(super) struct Counters {
    started: u64,
    succeeded: u64,
    failed: u64,
    cancelled: u64,
    freezes: u64,
    freeze_total_us: u128,
    freeze_max_us: u128,
}

/// What the counters know of one job.
#[derive(Debug, Default)]
pub(super) struct Counted {
    has_started: bool,
    frozen_since: Option<Instant>,
}

impl Counters {
    /// Notes the state of a job. `is_held` says whether the clients of its slots wait.
    pub(super) fn note(&mut self, counted: &mut Counted, job: &Job, is_held: bool) {
        if job.is_handover && job.role != Role::Tracking && !counted.has_started {
            counted.has_started = true;
            self.started += 1;
        }
        if is_held && matches!(job.stage, Stage::Frozen | Stage::Withdrawing) {
            counted.frozen_since.get_or_insert_with(Instant::now);
        } else if let Some(since) = counted.frozen_since.take() {
            let took_us = since.elapsed().as_micros();
            self.freezes += 1;
            self.freeze_total_us += took_us;
            self.freeze_max_us = self.freeze_max_us.max(took_us);
        }
    }

    pub(super) fn note_end(&mut self, mut counted: Counted, job: &Job, end: End) {
        self.note(&mut counted, job, false);
        let count = match end {
            End::Success => &mut self.succeeded,
            End::Cancelled => &mut self.cancelled,
            _ => &mut self.failed,
        };
        *count += u64::from(counted.has_started);
    }
}

impl Cluster {
    /// Returns the fields of INFO. A node whose rules lack the hand-over has none.
    pub(in crate::cluster) fn handover_info(&self, control: &Control) -> Vec<(&'static str, String)> {
        if !self.config.rules.hands_over {
            return Vec::new();
        }
        let (counters, records) = (&self.transfers.counters, self.core.handovers());
        vec![
            ("handover_version", VERSION.to_string()),
            ("handover_files", control.data_files().name().to_owned()),
            ("handover_jobs_started", counters.started.to_string()),
            ("handover_jobs_succeeded", counters.succeeded.to_string()),
            ("handover_jobs_failed", counters.failed.to_string()),
            ("handover_jobs_cancelled", counters.cancelled.to_string()),
            ("handover_records", records.len().to_string()),
            ("handover_open_records", records.iter().filter(|it| it.is_open()).count().to_string()),
            ("handover_freezes", counters.freezes.to_string()),
            ("handover_freeze_total_us", counters.freeze_total_us.to_string()),
            ("handover_freeze_max_us", counters.freeze_max_us.to_string()),
        ]
    }
}
