//! The place in the history at which the data was saved that a server has loaded at its start.
//!
//! A master compares it with what its replicas have. An RDB file names its place. In an append-only
//! file, a cluster node writes a *mark* after each group of writes. It is an annotation, which Redis
//! skips.

use slotproof_model::Progress;

use super::history::Signature;

/// How a mark begins. The start of the replication id and the offset follow.
const MARK: &[u8] = b"#AT:";
/// How many digits of the replication id a mark has. There may be a mark for each write, so it is short.
const ID_DIGITS: usize = Signature::DIGITS;
/// Fewer digits than this do not tell histories apart.
const LEAST_DIGITS: usize = 12;

/// Where the loaded data comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// No file names a place, and there are no keys.
    Empty,
    /// No file names a place.
    #[default]
    Unknown,
    /// The data contains the writes of a history up to an offset, and no others.
    At {
        /// The replication id, or its first digits.
        id: String,
        /// The offset.
        offset: u64,
    },
}

impl Origin {
    /// The field of an RDB file that has a mark, if there was no stream whose place it could name.
    pub const FIELD: &str = "slotproof-place";

    /// Returns the line that marks a place.
    pub fn mark(id: &str, offset: u64) -> Vec<u8> {
        [MARK, format!("{id:.ID_DIGITS$}:{offset}\r\n").as_bytes()].concat()
    }

    /// Reads a mark.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let (id, offset) = std::str::from_utf8(line.strip_prefix(MARK)?).ok()?.trim_end().split_once(':')?;
        (id.len() >= LEAST_DIGITS).then_some(Self::At { id: id.to_owned(), offset: offset.parse().ok()? })
    }

    /// Returns the replication id, or an empty text if there is none.
    pub fn id(&self) -> &str {
        if let Self::At { id, .. } = self { id } else { "" }
    }

    /// Returns how far the data goes, if that can be compared with other data.
    pub fn progress(&self) -> Option<Progress> {
        match self {
            Self::Empty => Some(Progress::default()),
            Self::Unknown => None,
            Self::At { id, offset } => progress(id, *offset),
        }
    }

    /// Compares the files of the master with the name `me` and the data of its replica. If the replica
    /// has later writes, it returns how far they go.
    pub fn newer_data(&self, me: &str, replica: &ReplicaData<'_>) -> Option<Progress> {
        let theirs = Signature::of(replica.id);
        let is_newer = match self {
            Self::Empty => replica.has_keys,
            Self::Unknown => false,
            Self::At { id, offset } => {
                // Either id may come from a mark, which has only the first digits.
                let is_mine = |other: &str| other.starts_with(id) || id.starts_with(other);
                let has_all = is_mine(replica.id)
                    || replica.second.is_some_and(|(second, end)| is_mine(second) && end > *offset);
                // A history that this node has begun after its files were written shows that they are old.
                // That of another node shows nothing: this one may have replaced it since.
                let both = Signature::of(id).zip(theirs);
                match has_all {
                    true => replica.offset > *offset,
                    false => both.is_some_and(|(mine, it)| it.time > mine.time && me.starts_with(it.name)),
                }
            }
        };
        is_newer.then(|| Progress { history: theirs.map_or(0, |it| it.time), offset: replica.offset })
    }
}

/// Returns how far data goes that is at this place. `None` means that no cluster node has signed the id.
pub fn progress(id: &str, offset: u64) -> Option<Progress> {
    Signature::of(id).map(|signature| Progress { history: signature.time, offset })
}

/// How far the data of a replica goes.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaData<'a> {
    /// The replication id, or its first digits.
    pub id: &'a str,
    /// The offset after the last write.
    pub offset: u64,
    /// The former id, and the first offset that does not belong to it.
    pub second: Option<(&'a str, u64)>,
    /// Whether it has any keys.
    pub has_keys: bool,
}

impl<'a> ReplicaData<'a> {
    /// Reads INFO of a replica. `None` means that it has no data of its shard.
    ///
    /// The offset of a replica also grows by PINGs, so only that of its last write counts. A
    /// redis-server does not tell that offset, and may seem to have more data than it has.
    pub fn from_info(info: &'a str) -> Option<Self> {
        let id = |name| info_field(info, name).map(|id| Some(id).filter(|id| id.len() >= LEAST_DIGITS));
        let number = |name| info_field(info, name)?.parse::<u64>().ok();
        Some(Self {
            id: id("slave_data_replid").or_else(|| id("master_replid"))??,
            offset: number("slave_last_write_offset").or_else(|| number("slave_repl_offset"))?,
            second: id("master_replid2").flatten().zip(number("second_repl_offset")),
            has_keys: info_field(info, "db0").is_some(),
        })
    }
}

/// With which data a master has joined the cluster. It tells this in each dump, because a replica that
/// was down at that time could not say that it has newer data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Start {
    /// The first history that it has begun.
    pub id: String,
    /// Where its data came from.
    pub origin: Origin,
}

impl Start {
    /// The field of an RDB file that has this.
    pub const FIELD: &'static str = "slotproof-start";

    /// Returns the value of that field.
    pub fn text(&self) -> Vec<u8> {
        let origin = match &self.origin {
            Origin::Empty => b"empty".to_vec(),
            Origin::Unknown => Vec::new(),
            Origin::At { id, offset } => Origin::mark(id, *offset),
        };
        [self.id.as_bytes(), b" ", origin.trim_ascii_end()].concat()
    }

    /// Reads the value of that field.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (id, origin) = std::str::from_utf8(text).ok()?.split_once(' ')?;
        let origin = if origin == "empty" { Origin::Empty } else { Origin::parse(origin.as_bytes())? };
        Some(Self { id: id.to_owned(), origin })
    }

    /// Whether a replica has writes from before this start, which the master has not loaded.
    pub fn lacks(&self, replica: &ReplicaData<'_>) -> bool {
        Signature::of(&self.id).is_some_and(|start| {
            let is_older = Signature::of(replica.id).is_none_or(|theirs| theirs.time < start.time);
            is_older && self.origin.newer_data(start.name, replica).is_some()
        })
    }
}

/// Returns the value of a field in a text of INFO.
pub fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: &str = "abcdef";

    /// Returns INFO of a replica whose history has branched from `second` at the offset `branch`.
    fn info(id: &str, second: &str, branch: i64, write: u64) -> String {
        format!(
            "master_replid:{id}\r\nmaster_replid2:{second}\r\nsecond_repl_offset:{branch}\r\n\
             slave_repl_offset:900\r\nslave_last_write_offset:{write}\r\ndb0:keys=1\r\n"
        )
    }

    fn id(time: u64, name: &str) -> String {
        format!("5107{time:011x}{name}{}", "c".repeat(20))
    }

    fn newer_data(origin: &Origin, info: &str) -> Option<Progress> {
        origin.newer_data(ME, &ReplicaData::from_info(info)?)
    }

    fn is_behind(origin: &Origin, info: &str) -> bool {
        newer_data(origin, info).is_some()
    }

    #[test]
    fn a_replica_with_all_loaded_writes_and_more_is_newer() {
        let (mine, other) = ("a".repeat(40), "b".repeat(40));
        let origin = Origin::parse(&Origin::mark(&mine, 100)).expect("a mark");
        assert!(is_behind(&origin, &info(&mine, &other, -1, 101)));
        assert!(!is_behind(&origin, &info(&mine, &other, -1, 100)), "only PINGs have followed");
        assert!(!is_behind(&origin, &info(&other, &other, 500, 800)), "another history");
        assert!(is_behind(&origin, &info(&other, &mine, 101, 800)));
        assert!(!is_behind(&origin, &info(&other, &mine, 100, 800)), "it has left the history too early");
        assert!(!is_behind(&Origin::Unknown, &info(&mine, &other, -1, 101)));
        assert!(is_behind(&Origin::Empty, &info(&other, &other, -1, 0)));
        let of_redis = |offset: u64| format!("master_replid:{mine}\r\nslave_repl_offset:{offset}\r\n");
        assert!(is_behind(&origin, &of_redis(101)) && !is_behind(&origin, &of_redis(100)));
        assert!(!is_behind(&Origin::Empty, &of_redis(1)), "it has no keys");
        let with_data = |id: &str| format!("slave_data_replid:{id}\r\n{}", info(&other, &other, -1, 101));
        assert!(
            is_behind(&origin, &with_data(&mine[..ID_DIGITS])),
            "it has started from an append-only file"
        );
        assert!(!is_behind(&Origin::Empty, &with_data("none")), "its keys are those of another shard");
        for wrong in ["#AT:", "#AT::1", "#AT:aaaaaaaaaaaa:x", "#TS:1"] {
            assert_eq!(Origin::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn a_replica_that_has_followed_a_later_life_of_its_master_is_newer() {
        let origin = Origin::parse(&Origin::mark(&id(50, "12345"), 100)).expect("a mark");
        let found = |id: &str, write| newer_data(&origin, &info(id, &"0".repeat(40), -1, write));
        assert_eq!(found(&id(49, "abcde"), 800), None, "it has missed the history of the files");
        assert_eq!(found(&id(51, "12345"), 800), None, "it has followed another master");
        let newer = [found(&id(50, "12345"), 800), found(&id(51, "abcde"), 0), found(&id(51, "abcde"), 1)];
        assert!(newer[0].is_some() && newer.is_sorted_by(|a, b| a < b), "{newer:?}");
    }

    #[test]
    fn a_late_replica_learns_whether_its_master_has_started_without_its_writes() {
        let lacks = |origin: &Origin, time: u64, offset: u64| {
            let text = Start { id: id(60, "abcde"), origin: origin.clone() }.text();
            let replica = ReplicaData { id: &id(time, "abcde"), offset, second: None, has_keys: true };
            Start::parse(&text).is_some_and(|start| start.lacks(&replica))
        };
        let file = Origin::At { id: id(50, "abcde"), offset: 100 };
        assert!(lacks(&file, 50, 101) && lacks(&file, 55, 0) && lacks(&Origin::Empty, 50, 0));
        assert!(!lacks(&file, 50, 100) && !lacks(&file, 49, 800) && !lacks(&Origin::Unknown, 50, 101));
        assert!(
            !lacks(&file, 60, 800) && !lacks(&Origin::Empty, 61, 800),
            "it has followed this master since"
        );
    }
}
