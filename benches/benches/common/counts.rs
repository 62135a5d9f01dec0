//! Compares what the model predicts for a move with what real nodes do: messages, round trips and fsyncs.
//!
//! Relays between the nodes note the messages, and INFO has the fsyncs. This is a move of its own, which is not timed.

use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use slotproof::admin::resp::info_field;
use slotproof::lab::cluster::Node;
use slotproof_model::{Effect, Effects};

/// What a move costs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Costs {
    /// The sender and the name of each message, in their order. The source is 0, and the target 1.
    pub(crate) messages: Vec<(usize, String)>,
    /// The fsyncs of the source and of the target.
    pub(crate) fsyncs: [u64; 2],
}

impl Costs {
    /// Notes the saves that a step of the model asks to be durable.
    pub(crate) fn note_saves(&mut self, node: usize, out: &Effects) {
        self.fsyncs[node] += out.0.iter().filter(|it| **it == Effect::Persist { fsync: true }).count() as u64;
    }

    /// Returns how often the source has had to hear from the target.
    fn round_trips(&self) -> usize {
        self.messages.windows(2).filter(|pair| (pair[0].0, pair[1].0) == (0, 1)).count()
    }

    fn figures(&self) -> [u64; 4] {
        [self.messages.len() as u64, self.round_trips() as u64, self.fsyncs[0], self.fsyncs[1]]
    }
}

/// Returns how many fsyncs a node has made.
pub(crate) fn fsyncs(node: &Node) -> u64 {
    let info = node.ask("INFO persistence").expect("INFO").text().unwrap_or_default();
    info_field(&info, "total_fsyncs").and_then(|count| count.parse().ok()).expect("a number of fsyncs")
}

/// Prints the predicted and the counted costs, and writes them beside Criterion's report of this group.
///
/// # Panics
/// If they differ.
pub(crate) fn report(group: &str, title: &str, predicted: &Costs, counted: &Costs) {
    let names = ["messages", "round trips", "fsyncs of the source", "fsyncs of the target"];
    let mut text = format!("{title:<40} {:>9} {:>9}\n", "predicted", "counted");
    for ((name, predicted), counted) in names.iter().zip(predicted.figures()).zip(counted.figures()) {
        let _ = writeln!(text, "    {name:<36} {predicted:>9} {counted:>9}");
    }
    eprint!("{text}");
    // Criterion has its directory beside the one for temporary files.
    let beside = || PathBuf::from(env!("CARGO_TARGET_TMPDIR")).with_file_name("criterion");
    let directory = std::env::var_os("CRITERION_HOME").map_or_else(beside, PathBuf::from);
    std::fs::create_dir_all(&directory).expect("a directory");
    std::fs::write(directory.join(format!("{group}-costs.txt")), text).expect("a report");
    assert_eq!(predicted, counted, "the model and the nodes differ");
}

/// Splits the first message off some bytes: its length, and its name if it counts. `None` means that it is incomplete.
pub(crate) type Split = fn(&[u8]) -> Option<(usize, Option<String>)>;

/// The messages that have passed the relays.
pub(crate) type Log = Arc<Mutex<Vec<(usize, String)>>>;

/// Returns the length of the first request or reply in RESP 2, and its words. A line such as `+OK` is one word.
pub(crate) fn resp(bytes: &[u8]) -> Option<(usize, Vec<&[u8]>)> {
    let (mut at, mut words, mut awaited) = (0, Vec::new(), 1);
    while awaited > 0 {
        let line = &bytes[at..at + bytes[at..].windows(2).position(|pair| pair == b"\r\n")?];
        let number = || std::str::from_utf8(&line[1..]).ok()?.parse::<usize>().ok();
        (at, awaited) = (at + line.len() + 2, awaited - 1);
        match line.first()? {
            b'*' => awaited += number()?,
            b'$' => {
                let start = at;
                at += number()? + 2;
                words.push(bytes.get(start..at)?.strip_suffix(b"\r\n")?);
            }
            _ => words.push(line),
        }
    }
    Some((at, words))
}

/// Carries each connection to `port` of the node `to`, for as long as the process lives. Returns its own port.
///
/// Replies wait while the log has some messages, but fewer than `pipeline`. So a sender that waits for a reply before
/// it has sent so many is noticed by its time limit, and one that does not has one round trip in the log.
pub(crate) fn relay(to: usize, port: u16, split: Split, log: &Log, pipeline: &Arc<AtomicUsize>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (own, log, pipeline) =
        (listener.local_addr().expect("an address").port(), Arc::clone(log), Arc::clone(pipeline));
    std::thread::spawn(move || {
        for caller in listener.incoming().map_while(Result::ok) {
            let Ok(called) = TcpStream::connect(("127.0.0.1", port)) else { continue };
            for (sender, ends, least) in [
                (1 - to, [&caller, &called], Arc::default()),
                (to, [&called, &caller], Arc::clone(&pipeline)),
            ] {
                let (ends, log) = (ends.map(|end| end.try_clone().expect("a descriptor")), Arc::clone(&log));
                std::thread::spawn(move || carry(sender, ends, split, &log, &least));
            }
        }
    });
    own
}

fn carry(sender: usize, [mut from, mut to]: [TcpStream; 2], split: Split, log: &Log, least: &AtomicUsize) {
    let (mut unsent, mut piece) = (Vec::new(), vec![0; 1 << 16]);
    let _ = to.set_nodelay(true);
    while let Ok(len @ 1..) = from.read(&mut piece) {
        while (1..least.load(Ordering::Relaxed)).contains(&log.lock().expect("the log").len()) {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        unsent.extend_from_slice(&piece[..len]);
        while let Some((len, name)) = split(&unsent) {
            log.lock().expect("the log").extend(name.map(|name| (sender, name)));
            let _ = to.write_all(unsent.drain(..len).as_slice());
        }
    }
    let _ = to.shutdown(Shutdown::Write);
}
