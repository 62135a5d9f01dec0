//! Collects evidence when a cluster does not recover: the views of its nodes, and the ends of their
//! logs.

use std::io;

use crate::lab::cluster::{Cluster, Node};

/// The number of lines that are shown of each log.
const LOG_LINES: usize = 12;

/// Adds the view and the last log lines of each node to an error.
pub(super) fn with_views(cluster: &Cluster, round: u64, error: &io::Error) -> io::Error {
    let views = cluster.nodes.iter().map(|node| {
        let view = node.ask("CLUSTER NODES").map(|reply| reply.text().unwrap_or_default());
        format!("{}:\n{}{}", node.address(), view.unwrap_or_else(|e| e.to_string()), log_end(node))
    });
    io::Error::other(format!("round {round}: {error}\n{}", views.collect::<Vec<_>>().join("\n")))
}

/// Returns the last lines of a node's newest log.
fn log_end(node: &Node) -> String {
    let logs = std::fs::read_dir(&node.dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let newest = logs
        .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log-")))
        .max_by_key(|path| path.metadata().and_then(|m| m.modified()).ok());
    let text = newest.and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].iter().map(|line| format!("  | {line}\n")).collect()
}
