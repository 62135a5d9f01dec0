//! Reports about data files: the one that this node sends, and those that it keeps for its peers.
//!
//! A node that starts asks for its own last report (CLUSTER FILES), and learns from it whether its files
//! are an old backup. Backups are often restored after all nodes were down, so the reports are kept in a
//! file beside nodes.conf. That file is never made durable: a lost report only lets a backup pass.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Read;
use std::path::PathBuf;

use slotproof_model::wire::{self, PeerProgram, REPORT_VERSION};
use slotproof_model::{FileReport, NodeId};
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::disk;
use crate::engine::Server;
use crate::persistence::version;
use crate::rdb::crc64;

/// A file that is longer than this has no reports, in bytes. The greatest table of nodes needs half of it.
const MAX_FILE: u64 = 4 << 20;

/// The reports of this node and of its peers.
#[derive(Debug)]
pub(crate) struct Reports {
    /// The report that this node's messages carry.
    pub(crate) own: FileReport,
    /// How many more peers have to get it in a PING of their own.
    untold: usize,
    /// How many such PINGs were sent. The peers take turns.
    turns: usize,
    kept: BTreeMap<NodeId, FileReport>,
    path: PathBuf,
    /// Whether `kept` has changed since the file was written.
    is_changed: bool,
    writing: Option<JoinHandle<()>>,
}

impl Reports {
    /// Reads the reports that were kept beside this nodes.conf. A damaged file has none. A file of a
    /// later version is an error.
    pub(crate) fn load(nodes_conf: &str) -> Result<Self, String> {
        let path = PathBuf::from(format!("{nodes_conf}.reports"));
        // A later CONFIG SET dir must not move the file.
        let path = std::path::absolute(&path).unwrap_or(path);
        let mut bytes = Vec::new();
        let _ = std::fs::File::open(&path).and_then(|file| file.take(MAX_FILE).read_to_end(&mut bytes));
        version::check_line(&bytes).map_err(|later| format!("{} can't be used: {later}", path.display()))?;
        let kept = parse(&String::from_utf8_lossy(&bytes));
        Ok(Self {
            own: FileReport::default(),
            untold: 0,
            turns: 0,
            kept,
            path,
            is_changed: false,
            writing: None,
        })
    }

    /// Returns the last report of a peer.
    pub(crate) fn of(&self, peer: &NodeId) -> FileReport {
        self.kept.get(peer).copied().unwrap_or_default()
    }

    /// Keeps a report in place of the last one. It may promise less, for example after an operator has
    /// switched the append-only file off.
    pub(crate) fn keep(&mut self, peer: NodeId, report: FileReport) {
        self.is_changed |= self.of(&peer) != report;
        match report == FileReport::default() {
            true => self.kept.remove(&peer),
            false => self.kept.insert(peer, report),
        };
    }

    /// Lets another thread write the file, if reports have changed and the last thread is done.
    pub(crate) fn save(&mut self) {
        if self.writing.as_ref().is_none_or(JoinHandle::is_finished) && std::mem::take(&mut self.is_changed) {
            let (path, text) = (self.path.clone(), render(&self.kept));
            // A temporary file would disturb programs that copy the directory. The checksums show
            // lines that a crash has torn.
            // After a failure the next report tries again. A full disk is logged for nodes.conf.
            self.writing =
                Some(tokio::task::spawn_blocking(move || drop(disk::overwrite(&path, text.as_bytes()))));
        }
    }

    /// Whether the file still has to be written.
    fn is_unsaved(&self) -> bool {
        self.is_changed || self.writing.as_ref().is_some_and(|thread| !thread.is_finished())
    }
}

/// What the two ends of a connection know of each other.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Greetings {
    /// Whether this node has greeted.
    is_sent: bool,
    peer: PeerProgram,
}

/// What a frame has said about the files of its sender.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Heard {
    /// Absent if the last report still holds.
    report: Option<FileReport>,
    /// Whether the frame has shown that the sender takes reports.
    is_recognized: bool,
}

impl Cluster {
    /// Returns the peers that have greeted as Slotproof nodes on an open connection.
    pub(crate) fn able_peers(&self) -> Vec<NodeId> {
        let ids = self.core.peers().iter().map(|peer| peer.id);
        ids.filter(|id| self.greeted_link(id).is_some()).collect()
    }

    /// Returns a connection on which this peer has greeted. The one that this node has opened comes first.
    pub(crate) fn greeted_link(&self, peer: &NodeId) -> Option<u64> {
        let has_greeted = |number: &u64| {
            self.links.get(*number).is_some_and(|it| matches!(it.greetings.peer, PeerProgram::Greeted(_)))
        };
        [self.links.outbound(peer), self.links.inbound(peer)].into_iter().flatten().find(has_greeted)
    }

    /// Whether a rule needs to know which peers are Slotproof nodes.
    fn greets(&self) -> bool {
        self.config.rules.start_asks_peers || self.config.rules.hands_over
    }

    /// Adds the greeting to the first heartbeat on a connection, and the report to every frame for a
    /// Slotproof node.
    pub(crate) fn add_report(&mut self, number: u64, frame: &mut Vec<u8>) {
        let greets = self.greets();
        let Some(link) = self.links.get_mut(number).filter(|_| greets) else {
            return;
        };
        link.greetings.is_sent = link.greetings.is_sent || wire::add_greeting(frame);
        if link.greetings.peer.takes_reports() && self.config.rules.start_asks_peers {
            wire::put_file_report(frame, &self.reports.own);
        }
    }

    /// Reads the greeting and the report of a frame. This comes before the step, so that a PONG can
    /// have a report already.
    pub(crate) fn hear_report(&mut self, number: u64, frame: &[u8]) -> Heard {
        let greets = self.greets();
        let Some(link) = self.links.get_mut(number).filter(|_| greets) else {
            return Heard::default();
        };
        let (before, peer) = (link.greetings.peer, &mut link.greetings.peer);
        let report = peer.read(frame);
        let is_recognized = peer.takes_reports() && !before.takes_reports();
        if let PeerProgram::Greeted(later) = *peer
            && later > REPORT_VERSION
            && is_recognized
        {
            self.log.warning(&format!(
                "The node at {} reports about its files in version {later}, and this release reads up to version \
                 {REPORT_VERSION}. Its reports are ignored.",
                link.from_ip
            ));
        }
        Heard { report, is_recognized }
    }

    /// Keeps what a frame has said, after the core has accepted its sender as this peer.
    pub(crate) fn keep_report(&mut self, server: &mut Server<'_>, number: u64, peer: NodeId, heard: Heard) {
        if let Some(report) = heard.report {
            self.reports.keep(peer, report);
        }
        // The PING that opened this connection had no report, and a node of 58f4022 has forgotten the
        // last one because of that.
        if heard.is_recognized
            && self.links.outbound(&peer) == Some(number)
            && self.reports.own != FileReport::default()
        {
            self.ping(server, peer);
        }
    }

    /// Brings the report of this node up to date, and pings one of the peers that lack it. So a busy
    /// master sends one more PING for each cron, however large the cluster is.
    pub(crate) fn report_files(&mut self, server: &mut Server<'_>) {
        let report = server.file_report();
        let is_new = std::mem::replace(&mut self.reports.own, report) != report;
        self.reports.save();
        if !is_new && self.reports.untold == 0 {
            return;
        }
        let witnesses = self.core.told_of_files(&self.config.rules);
        self.reports.untold = if is_new { witnesses.len() } else { self.reports.untold.min(witnesses.len()) };
        while let Some(untold) = self.reports.untold.checked_sub(1) {
            (self.reports.untold, self.reports.turns) = (untold, self.reports.turns.wrapping_add(1));
            let peer = witnesses[self.reports.turns % witnesses.len()];
            if self.links.outbound(&peer).is_some() {
                return self.ping(server, peer);
            }
        }
    }

    /// Sends the last report of this process, and saves those of the peers. It is called again and again
    /// until it returns true, which means that both are done.
    pub(crate) fn finish_reports(&mut self, server: &mut Server<'_>) -> bool {
        self.report_files(server);
        let witnesses = self.core.told_of_files(&self.config.rules);
        let is_sent = |peer: &NodeId| {
            let link = self.links.outbound(peer).and_then(|number| self.links.get(number));
            link.is_none_or(|link| link.channel.queued.get() == 0)
        };
        self.reports.untold == 0 && witnesses.iter().all(is_sent) && !self.reports.is_unsaved()
    }
}

/// Returns the version, and a line for each peer: a checksum of the rest, its name, and its report.
fn render(kept: &BTreeMap<NodeId, FileReport>) -> String {
    kept.iter().fold(version::line() + "\n", |mut text, (peer, report)| {
        let line = format!("{peer} {report}");
        let _ = writeln!(text, "{:016x} {line}", crc64(0, line.as_bytes()));
        text
    })
}

fn parse(text: &str) -> BTreeMap<NodeId, FileReport> {
    let entry = |line: &str| {
        let (sum, line) = line.split_once(' ')?;
        let (peer, report) = line.split_once(' ')?;
        let is_whole = u64::from_str_radix(sum, 16) == Ok(crc64(0, line.as_bytes()));
        is_whole.then_some((peer.parse().ok()?, report.parse().ok()?))
    };
    text.lines().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use slotproof_model::Progress;

    use super::*;

    #[test]
    fn a_damaged_line_is_left_out() {
        let report =
            |offset| FileReport { written: Progress { history: 1, offset }, ..FileReport::default() };
        let mut kept = BTreeMap::from([1, 2].map(|n| (NodeId::from_seed(n.into()), report(n))));
        let text = render(&kept);
        assert_eq!(parse(&text), kept);
        kept.remove(&NodeId::from_seed(1));
        assert_eq!(parse(&text.replace("written=1:1", "written=1:9")), kept);
        assert_eq!(parse("\0\0\0\nx y z"), BTreeMap::new());
    }
}
