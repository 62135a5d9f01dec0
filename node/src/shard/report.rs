//! What a cluster node tells its master for hand-overs and views, in words that other servers ignore.
//!
//! It names itself as a capability of REPLCONF. Its report follows the offset of REPLCONF ACK, as pairs
//! of words: `saving JOB`, `saved JOB`, `fault TEXT`, `readers plain`, `confirms CONFIRMATION` and `lease TIME`.

use std::collections::BTreeMap;

use slotproof_model::NodeId;
use slotproof_model::migration::{JobName, MAX_RECORDS};
use slotproof_model::views::Confirmation;

use crate::resp::{Args, parse_i64, write_request};

/// How the capability begins that has the name of a node.
pub(crate) const NAME_CAPABILITY: &str = "slotproof-node=";
/// The greatest length of a fault, in bytes.
const MAX_FAULT: usize = 256;

/// How far a replica is with the hand-overs of its master.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// The imports whose snapshot it has, each with whether that is in its files.
    pub(crate) imports: BTreeMap<JobName, bool>,
    /// Why it can't write a file that a hand-over needs.
    pub(crate) fault: Option<String>,
    /// Whether it passes the stream on to a server that cannot read blocks. Only the master's copy has this.
    pub(crate) has_plain_readers: bool,
    /// What it confirms to a linearizable shard. Only the master's copy has this.
    pub(crate) confirmation: Option<Confirmation>,
    /// The time from which it wants a lease for reads. Only the master's copy has this.
    pub(crate) lease_ms: Option<i64>,
}

impl Report {
    /// Reads the words after the offset. Unknown pairs are ignored.
    pub(crate) fn parse(words: Args<'_>) -> Self {
        let mut report = Self::default();
        for at in (1..words.len()).step_by(2).take(MAX_RECORDS) {
            let (value, is_saved) = (&words[at], words.is(at - 1, "saved"));
            if words.is(at - 1, "fault") {
                let text = String::from_utf8_lossy(&value[..value.len().min(MAX_FAULT)]);
                report.fault = Some(text.replace(char::is_control, " "));
            } else if words.is(at - 1, "confirms") {
                report.confirmation = Confirmation::parse(value);
            } else if words.is(at - 1, "lease") {
                report.lease_ms = parse_i64(value);
            } else if words.is(at - 1, "readers") {
                report.has_plain_readers = true;
            } else if is_saved || words.is(at - 1, "saving") {
                report.imports.extend(JobName::parse(value).map(|job| (job, is_saved)));
            }
        }
        report
    }

    /// Returns the request that acknowledges an offset. Other servers expect the durable one right after it.
    pub(crate) fn acknowledgement(
        &self,
        offset: i64,
        durable: Option<i64>,
        has_plain_readers: bool,
        confirmation: Option<Confirmation>,
        lease_ms: Option<i64>,
    ) -> Vec<u8> {
        let lease_ms = lease_ms.map(|time| time.to_string());
        let confirmation = confirmation.map(|it| it.to_string());
        let durable = durable.map(|offset| offset.to_string());
        let (offset, mut request) = (offset.to_string(), Vec::new());
        let mut words = vec!["REPLCONF", "ACK", &offset];
        words.extend(durable.iter().flat_map(|offset| ["FACK", offset]));
        words.extend(confirmation.iter().flat_map(|text| ["confirms", text]));
        words.extend(lease_ms.iter().flat_map(|time| ["lease", time]));
        words.extend(self.fault.iter().flat_map(|why| ["fault", why]));
        words.extend(["readers", "plain"].into_iter().filter(|_| has_plain_readers));
        for (job, is_saved) in &self.imports {
            words.extend([if *is_saved { "saved" } else { "saving" }, job.as_str()]);
        }
        write_request(&mut request, words.iter());
        request
    }
}

/// Returns the node that a capability names.
pub(crate) fn named_node(capability: &[u8]) -> Option<NodeId> {
    NodeId::parse(capability.strip_prefix(NAME_CAPABILITY.as_bytes())?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::OwnedArgs;

    #[test]
    fn a_report_is_read_within_limits() {
        let (job, fault) = ("j".repeat(40), "a\r\n".repeat(200));
        let words = OwnedArgs::new(["fack", "7", "saved", "short", "saving", &job, "fault", &fault, "saved"]);
        let report = Report::parse(words.args());
        assert_eq!(report.imports.into_values().collect::<Vec<_>>(), [false]);
        assert_eq!(report.fault.as_deref(), Some(&"a  ".repeat(200)[..MAX_FAULT]));
    }
}
