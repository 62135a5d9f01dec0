//! Drives the [append-only file](crate::persistence::appending): writes, rewrites and loads it.

mod barrier;
mod convert;
mod load;
mod name;
mod rewrite;
mod write;

use crate::engine::Server;
use crate::persistence::version;

pub(crate) use barrier::AofBarrier;
pub(crate) use convert::convert_files;
pub(crate) use load::{load_aof, load_aof_parts};
pub(crate) use rewrite::RewriteOutcome;
pub(crate) use write::write_gathered;

impl Server<'_> {
    /// Ends the gathered writes with their place in the history, if this is a cluster node. After a
    /// restart the marks show whether a master or its replica has the newer data.
    fn gather_mark(&mut self) {
        let is_cluster = self.control.cluster_enabled();
        if is_cluster && self.control.aof.gathers() && std::mem::take(&mut self.control.aof.needs_mark) {
            if let Some(mark) = self.control.replication.lineage().log_mark(&self.stream()) {
                let aof = &mut self.control.aof;
                if !std::mem::replace(&mut aof.has_version, true) {
                    aof.guards.annotate(&mut aof.gathered, format!("{}\r\n", version::line()).as_bytes());
                }
                aof.guards.annotate(&mut aof.gathered, &mark);
            }
            self.control.aof.reached.gathered = self.progress();
        }
    }

    /// Does the periodic work for the file, a few times a second.
    pub(crate) fn aof_cron(&mut self) {
        self.aof_file_cron();
        self.aof_rewrite_cron();
        self.renew_promise();
    }
}
