//! The role of a node, its link, and its place in the stream of its shard.

use slotproof_model::NodeId;
use slotproof_model::recipe::Holding;

use super::Reading;

/// The link of a replica, to whichever master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    Up,
    /// The replica receives or loads a full copy.
    Copying,
    Down,
}

impl Reading {
    pub(crate) fn is_master(&self) -> Option<bool> {
        Some(self.field("role")? == "master")
    }

    /// Returns `None` for a master too.
    pub(crate) fn link(&self) -> Option<Link> {
        let is_copying = self.says("master_sync_in_progress", "1") || self.is_loading() == Some(true);
        Some(match self.field("master_link_status")? {
            "up" => Link::Up,
            _ if is_copying => Link::Copying,
            _ => Link::Down,
        })
    }

    /// Returns the seconds since a replica lost its link. They are `u64::MAX` if it has had none
    /// since it started or joined its shard.
    pub(crate) fn unlinked_seconds(&self) -> Option<u64> {
        Some(self.field("master_link_down_since_seconds")?.parse().unwrap_or(u64::MAX))
    }

    /// Whether this replica is known to read the stream of this master. A link that is up may still
    /// lead to a former master, or to the process that ran before the master's restart.
    pub(crate) fn is_linked_to(&self, master: &Self) -> bool {
        self.link() == Some(Link::Up) && self.field("master_replid") == master.field("master_replid")
    }

    /// Returns the addresses that the readers of its stream announce. A backup announces no port.
    pub(crate) fn replica_addresses(&self) -> Vec<String> {
        self.readers().filter_map(address_in).collect()
    }

    /// Whether this master is known not to count a replica for `min-replicas-to-write`: all that it
    /// counts have a smaller lag.
    pub(crate) fn disregards(&self, replica: &str) -> bool {
        let lag = |line| part_of(line, "lag=")?.parse::<u64>().ok();
        let own = self.readers().find(|line| address_in(line).as_deref() == Some(replica)).and_then(lag);
        let better = self.online_readers().filter_map(lag).filter(|other| Some(*other) < own).count();
        self.number("min_slaves_good_slaves").is_some_and(|good| better as u64 >= good)
    }

    /// Returns the position of each replica that follows the stream of this master, or `None` if the
    /// master does not say which replicas it has.
    pub(crate) fn online_offsets(&self) -> Option<Vec<Option<u64>>> {
        self.field("connected_slaves")?;
        Some(self.online_readers().map(|line| part_of(line, "offset=")?.parse().ok()).collect())
    }

    fn online_readers(&self) -> impl Iterator<Item = &str> {
        self.readers().filter(|line| part_of(line, "state=") == Some("online"))
    }

    fn readers(&self) -> impl Iterator<Item = &str> {
        (0..).map_while(|n| self.field(&format!("slave{n}")))
    }

    /// Whether the node is known to have had no write since it loaded its snapshot.
    pub(crate) fn is_unwritten(&self) -> bool {
        self.unsaved_writes() == Some(0) && self.says("rdb_saves", "0")
    }

    /// Counts the changes since its last snapshot.
    pub(crate) fn unsaved_writes(&self) -> Option<u64> {
        self.number("rdb_changes_since_last_save")
    }

    /// Returns the end of the node's own stream.
    pub(crate) fn offset(&self) -> Option<u64> {
        self.number("master_repl_offset")
    }

    /// Returns how far this replica has applied the stream of this master.
    pub(crate) fn applied_of(&self, master: &Self) -> Option<u64> {
        self.number("slave_repl_offset").filter(|_| self.is_linked_to(master))
    }

    /// Returns how many requests of its masters a server of Redis or Valkey has refused, if there are any.
    pub(crate) fn discarded_writes(&self) -> Option<u64> {
        self.number("unexpected_error_replies").filter(|count| *count > 0 && !self.is_slotproof())
    }

    /// Returns the write of its master that a Slotproof replica could not apply.
    pub(crate) fn unapplied_write(&self) -> Option<String> {
        self.sentence("slave_unapplied_write").filter(|write| !write.is_empty())
    }

    /// Returns what decides whether the node may have a last copy. `master` is the node that it
    /// follows, and `of_master` is the reading of that node, if it answers.
    pub(crate) fn holding(&self, master: Option<NodeId>, of_master: Option<&Self>) -> Holding {
        let mut holding = Holding::default();
        holding.master = master;
        holding.keys = self.keys();
        holding.is_linked = of_master.is_some_and(|master| self.is_linked_to(master));
        holding.position = self.field("master_replid").map(String::from).zip(self.offset());
        holding
    }
}

fn part_of<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split(',').find_map(|part| part.strip_prefix(name))
}

fn address_in(line: &str) -> Option<String> {
    Some(format!("{}:{}", part_of(line, "ip=")?, part_of(line, "port=").filter(|port| *port != "0")?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::client::info::Info;
    use crate::admin::resp::Value;

    #[test]
    fn a_refused_info_does_not_mean_that_there_is_no_replica() {
        let reading = |reply| Reading { info: Info::of(&reply), ..Reading::default() };
        assert!(reading(Value::Error("NOPERM no".into())).online_offsets().is_none());
        assert!(reading(Value::Bulk(b"role:master\r\n".to_vec())).online_offsets().is_none());
        let text = "connected_slaves:2\r\nslave0:state=wait_bgsave,offset=0\r\n\
                    slave1:state=online,offset=7\r\nmaster_repl_offset:9\r\n";
        let found = reading(Value::Bulk(text.into()));
        assert_eq!((found.offset(), found.online_offsets()), (Some(9), Some(vec![Some(7)])));
    }

    #[test]
    fn only_a_replica_behind_all_good_ones_is_disregarded() {
        let text = "min_slaves_good_slaves:1\r\nslave0:ip=a,port=1,state=online,lag=1\r\n\
                    slave1:ip=b,port=1,state=online,lag=20\r\n";
        let master = Reading { info: Info::of(&Value::Bulk(text.into())), ..Reading::default() };
        assert_eq!(["a:1", "b:1", "c:1"].map(|replica| master.disregards(replica)), [false, true, false]);
    }
}
