//! The command `call`, and the arguments of `add-node`, which its plan takes too.

use super::{Console, Event, EventKind, Survey};
use crate::admin::client::Access;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// A node that is to join.
#[derive(Clone, Debug, Default)]
pub struct Add {
    /// Its address, `host:port`.
    pub node: String,
    /// A node of the cluster, `host:port`.
    pub entry: String,
    /// Whether it becomes a replica.
    pub replica: bool,
    /// The master of this replica. If none is named, `Survey::neediest_master` is taken.
    pub master: Option<String>,
}

/// Selects the nodes to which `call` sends a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeFilter {
    /// All of them.
    All,
    /// Masters only.
    Masters,
    /// Replicas only.
    Replicas,
}

/// `call`: sends a command to each node, and prints all replies.
///
/// # Errors
/// When a node does not answer, or answers with an error. The other nodes are still asked.
pub fn call(
    console: &mut dyn Console,
    entry: &str,
    words: &[String],
    which: NodeFilter,
    access: &Access,
) -> Result<()> {
    let (shown, hidden) = words.split_at(crate::admin::client::before_passwords(words));
    console.step(format_args!("Calling {}{}", shown.join(" "), if hidden.is_empty() { "" } else { " ..." }));
    let mut survey = Survey::take(entry, access)?;
    let mut failures: Vec<String> = survey.absent.iter().map(|a| a.why.to_string()).collect();
    let replicas = Vec::from_iter(survey.members.iter().map(|it| survey.replicas_of(&it.id)));
    for (member, replicas) in survey.members.iter_mut().zip(replicas) {
        if which != NodeFilter::All && member.is_master() != (which == NodeFilter::Masters) {
            continue;
        }
        let address = member.address();
        let (text, reply, error) = match member.peer.call(words) {
            Ok(Value::Error(e)) => (format!("{address}: {e}"), None, Some(e)),
            Ok(reply) => {
                let mut text = String::new();
                plain(&reply, &mut text);
                let text = text.trim_end_matches('\n');
                (format!("{address}: {text}"), Some(text.into()), None)
            }
            Err(e) => (e.to_string(), None, Some(e.to_string())),
        };
        failures.extend(error.is_some().then(|| text.clone()));
        console.event(&Event { reply, error, ..Event::new(EventKind::Reply, text).about(member, replicas) });
    }
    match &failures[..] {
        [] => Ok(()),
        [first, ..] => {
            Err(failed(format!("the command failed at {} nodes, for example {first}", failures.len())))
        }
    }
}

/// Formats a reply as lines, as `redis-cli` does without a terminal. The depth of a reply was
/// limited when it was read.
fn plain(reply: &Value, out: &mut String) {
    match reply {
        Value::Status(s) | Value::Error(s) => out.push_str(s),
        Value::Int(n) => out.push_str(&n.to_string()),
        Value::Bulk(bytes) => out.push_str(&String::from_utf8_lossy(bytes)),
        Value::Nil => {}
        Value::Array(values) => return values.iter().for_each(|v| plain(v, out)),
    }
    out.push('\n');
}
