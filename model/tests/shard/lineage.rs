//! Histories, both sides of PSYNC, and the places in files.

use slotproof_model::shard::{
    Event, FilePlace, FullSync, History, Lineage, Mismatch, NoSync, Origin, Outcome, Seed, Stream,
    file_report,
};
use slotproof_model::{FileReport, NodeId, Progress, Validity};

/// A server without its data and its sockets. Its clock stands still.
#[derive(Clone)]
struct Server {
    lineage: Lineage,
    stream: Stream,
    random: u128,
}

impl Server {
    /// Starts a node, which joins its cluster.
    fn start(name: u128, is_replica: bool, file: Option<FilePlace>) -> Self {
        let lineage = Lineage::new(Seed::new(1, name));
        let mut server = Self { lineage, stream: Stream::default(), random: name << 32 };
        if is_replica {
            server.step(Event::Follows);
        }
        let (has_keys, seed) = (file.is_some(), server.seed());
        file.map(|file| server.step(Event::Loaded(file)));
        server.step(Event::Named(NodeId::from_seed(name)));
        server.step(Event::Joins { has_keys, seed });
        server
    }

    fn seed(&mut self) -> Seed {
        self.random += 1;
        Seed::new(1, self.random)
    }

    fn step(&mut self, event: Event) -> Outcome {
        self.lineage.step(&mut self.stream, event)
    }

    fn promote(&mut self) {
        let seed = self.seed();
        assert_eq!(self.step(Event::Promoted(seed)), Outcome::DisconnectReplicas);
    }

    /// Adds a write of ten bytes to the stream of this master and of these replicas.
    fn write(&mut self, replicas: &mut [&mut Self]) {
        self.step(Event::Writes);
        self.stream.offset += 10;
        for replica in replicas {
            replica.step(Event::Repeats(self.stream.offset));
            replica.stream.offset += 10;
        }
    }

    /// Connects this replica with a master, and returns how the master has judged its PSYNC.
    fn connect(&mut self, master: &mut Self) -> Result<u64, FullSync> {
        assert_eq!(master.lineage.sync_refusal(), None);
        let (id, offset) = self.lineage.request(self.stream.offset);
        let answer = master.lineage.continuation(&master.stream, id.as_bytes(), offset);
        let seed = master.seed();
        master.step(Event::Serves { with_stream: true, seed });
        let id = master.lineage.history().id().to_owned();
        if answer.is_ok() {
            assert_ne!(self.step(Event::Continues(Some(id))), Outcome::Refused);
        } else {
            self.step(Event::DumpBegins(id.clone()));
            self.step(Event::DataDropped);
            self.step(Event::DumpLoaded { id, offset: master.stream.offset });
        }
        self.step(Event::LinkUp);
        answer
    }

    fn announced(&self) -> (u64, bool) {
        let validity = Validity { factor: 10, node_timeout_ms: 1_000, ping_period_ms: 1_000 };
        (self.lineage.announced_offset(self.stream.offset), self.lineage.is_outdated(validity, 0))
    }

    fn progress(&self) -> Progress {
        self.lineage.progress(&self.stream)
    }

    fn snapshot(&self) -> Option<FilePlace> {
        Some(self.lineage.snapshot_place(&self.stream))
    }
}

const OTHER_HISTORY: Result<u64, FullSync> = Err(FullSync::History(Mismatch::Id));

/// Returns a master and two replicas, which have one write.
fn shard() -> [Server; 3] {
    let [mut a, mut b, mut c] = [1, 2, 3].map(|name| Server::start(name, name > 1, None));
    assert_eq!([b.connect(&mut a), c.connect(&mut a)], [OTHER_HISTORY; 2]);
    a.write(&mut [&mut b, &mut c]);
    [a, b, c]
}

#[test]
fn a_replica_continues_while_the_backlog_has_its_next_byte() {
    let [mut a, mut b, mut c] = shard();
    a.write(&mut []);
    a.stream.backlog_start = Some(10);
    assert_eq!(b.connect(&mut a), Ok(10));
    a.stream.backlog_start = Some(11);
    assert_eq!(c.connect(&mut a), Err(FullSync::Backlog));
    let id = a.lineage.history().id().to_uppercase();
    let answers =
        [i64::MIN, 0, 21, 22].map(|offset| a.lineage.continuation(&a.stream, id.as_bytes(), offset).ok());
    assert_eq!(answers, [None, None, Some(20), None]);
    let seed = a.seed();
    a.step(Event::DropsBacklog(seed));
    assert_eq!(c.connect(&mut a), OTHER_HISTORY);
}

#[test]
fn a_promoted_replica_continues_only_streams_that_are_not_ahead_of_it() {
    let [mut a, mut b, mut c] = shard();
    let mut behind = c.clone();
    a.write(&mut [&mut c]);
    b.promote();
    b.write(&mut []);
    assert_eq!(behind.connect(&mut b), Ok(10));
    assert_eq!(behind.lineage.history().id(), b.lineage.history().id());
    a.step(Event::Follows);
    let ahead = Err(FullSync::History(Mismatch::Offset(11)));
    assert_eq!([a.connect(&mut b), c.connect(&mut b)], [ahead; 2]);
}

#[test]
fn a_replaced_master_continues_from_its_file_unless_it_has_written() {
    let [a, mut b, _] = shard();
    b.promote();
    let mut unchanged = Server::start(1, false, a.snapshot());
    let mut changed = unchanged.clone();
    changed.write(&mut []);
    assert_eq!(
        [&mut unchanged, &mut changed].map(|it| it.step(Event::Follows)),
        [Outcome::BackAtFile, Outcome::Done]
    );
    assert_eq!([unchanged.connect(&mut b), changed.connect(&mut b)], [Ok(10), OTHER_HISTORY]);
}

#[test]
fn a_replica_announces_only_complete_data_of_its_shard() {
    let [a, b, _] = shard();
    let after = |events: &[Event]| {
        let mut replica = b.clone();
        events.iter().for_each(|event| _ = replica.step(event.clone()));
        replica.announced()
    };
    let same = Event::DumpBegins(a.lineage.history().id().to_owned());
    assert_eq!(after(&[Event::LinkDown, same.clone()]), (10, false));
    assert_eq!(after(&[Event::DumpBegins("f".repeat(40))]).0, 0);
    assert_eq!(after(&[same, Event::DataDropped, Event::LinkDown]), (0, true));
    assert_eq!(after(&[Event::StreamBroken, Event::LinkDown]), (0, false), "it still has its data");
    assert_eq!(after(&[Event::Follows, Event::JoinedShard]), (0, true));
    assert_eq!(after(&[Event::JoinedShard]), (10, false), "its link is up");
    assert_eq!(after(&[Event::WriteFailed]), (0, true));
    assert_eq!(
        Server::start(2, true, b.snapshot()).announced(),
        (10, true),
        "no master has confirmed its file"
    );
}

#[test]
fn a_replica_that_lacks_a_write_passes_nothing_on_and_asks_a_new_master_for_a_dump() {
    let [mut a, mut b, _] = shard();
    assert_eq!(b.step(Event::WriteFailed), Outcome::DisconnectReplicas);
    assert_eq!(b.lineage.sync_refusal(), Some(NoSync::LacksWrite));
    assert!(matches!(b.snapshot(), Some(FilePlace::Mark(_))));
    b.step(Event::LinkDown);
    assert_eq!(b.lineage.sync_refusal(), Some(NoSync::NoLink));
    assert_eq!(b.connect(&mut a), Ok(10));
    b.step(Event::Follows);
    assert_eq!(b.lineage.request(10), ("?", -1));
    assert_eq!((b.connect(&mut a), b.announced()), (OTHER_HISTORY, (10, false)));
    b.step(Event::StreamBroken);
    assert_eq!(b.step(Event::Continues(None)), Outcome::Refused);
}

#[test]
fn progress_grows_by_writes_alone() {
    let [mut a, mut b, _] = shard();
    let written = a.progress();
    a.stream.offset += 14;
    assert!(a.progress() == written && b.progress() >= written, "a PING changes nothing");
    a.write(&mut []);
    assert!(a.progress() > b.progress());
    let before = b.progress();
    b.promote();
    assert_eq!(b.progress(), before);
    b.write(&mut []);
    assert!(b.progress() > a.progress(), "its history is the later one");

    let mut alone = Server::start(4, false, None);
    alone.stream.changes = 3;
    let counted = alone.progress();
    assert_eq!(counted.offset, 3);
    assert_eq!(Server::start(5, true, None).connect(&mut alone), OTHER_HISTORY);
    assert_eq!(alone.progress(), counted);
}

#[test]
fn a_promoted_replica_comes_after_its_append_only_file_even_if_the_clock_is_behind() {
    let [_, b, _] = shard();
    let (id, offset) = b.lineage.mark(&b.stream).expect("it has the data of its shard");
    let mut again = Server::start(2, true, Some(FilePlace::Mark(Origin::At { id: id.to_owned(), offset })));
    again.promote();
    assert!(again.progress() > b.progress());
}

#[test]
fn a_node_promises_the_file_that_a_start_would_load() {
    let [old, new] = [5, 9].map(|offset| Progress { history: 1, offset });
    assert_eq!(file_report(new, None, 7), FileReport { written: new, durable: new, boot: 7 });
    assert_eq!(file_report(new, Some((old, new)), 7), FileReport { written: old, durable: old, boot: 7 });
    assert_eq!(file_report(Progress { history: 0, offset: 9 }, None, 7), FileReport::default());
    let fresh = Lineage::new(Seed::new(1, 1));
    let loaded =
        [(false, false), (false, true), (true, false)].map(|(keys, log)| fresh.loaded_progress(keys, log));
    assert_eq!(loaded, [Some(Progress::default()), None, None]);
}

#[test]
fn a_replica_saves_the_writes_that_its_master_has_lost() {
    let [mut a, mut b, c] = shard();
    let file = a.snapshot();
    a.write(&mut [&mut b]);
    let again = Server::start(1, false, file);
    let start = again.lineage.start().expect("it has joined as a master");
    assert_eq!([b, c].map(|it| it.lineage.saves_before_dump(it.stream.offset, true, start)), [true, false]);
}

#[test]
fn a_master_that_has_copied_its_replica_lets_it_continue() {
    let [_, mut b, _] = shard();
    let mut a = Server { lineage: Lineage::new(Seed::new(1, 9)), stream: Stream::default(), random: 9 };
    let id = b.lineage.history().id().to_owned();
    let (origin, seed) = (Origin::At { id: id.clone(), offset: 10 }, a.seed());
    a.step(Event::DataDropped);
    a.step(Event::DumpLoaded { id, offset: 10 });
    assert_eq!(a.step(Event::CopiedReplica { origin, seed }), Outcome::StreamBegins);
    assert_eq!(a.lineage.loaded_progress(true, false), Some(b.progress()));
    a.step(Event::Named(NodeId::from_seed(1)));
    a.step(Event::Joins { has_keys: true, seed: Seed::new(1, 99) });
    assert_eq!(b.connect(&mut a), Ok(10));
}

#[test]
fn signed_ids_are_ordered_even_if_the_clock_is_behind() {
    let seed = Seed::new(1, 1);
    let mut history = History::new(seed);
    let none = "0".repeat(40);
    assert_eq!((history.second_id(), history.second_offset()), (&none[..], -1));
    assert_eq!(history.check(none.as_bytes(), 1), Err(Mismatch::Id), "no id is no former id");
    history.sign_as("abcdef".repeat(6));
    history.begin_after("5107f000000000012345", seed);
    assert!(history.id().starts_with("5107f0000000001abcde"), "{}", history.id());
    history.renew(seed);
    history.branch(7, seed);
    assert_eq!(history.time(), Some(0xf00_0000_0003));
    history.begin_after("5107fffffffffff12345", seed);
    assert_eq!(history.id().len(), 40);
    for unsigned in ["", "5107", "5107xxxxxxxxxxx12345", "5107ööööööööööööö", &none] {
        history.adopt(unsigned);
        assert_eq!(history.time(), None, "{unsigned}");
    }
}
