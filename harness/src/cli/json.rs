//! `slotproof cluster --json`: prints each event as one line of JSON.

use std::time::{Duration, Instant};
use std::{fmt, io};

use serde::Serialize;
use slotproof::admin::manager::{Console, Event, EventKind, Progress, Work};

use super::console::{is_stopped, read_answer};
use super::out;

/// The least time between two lines of progress.
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);

/// A line of the output. `docs/reference/json.md` says which events have which fields.
#[derive(Default, Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    event: Event,
    #[serde(skip_serializing_if = "Option::is_none")]
    slot: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<&'a str>,
}

impl JsonLine<'_> {
    fn new(kind: EventKind, text: impl fmt::Display, keys: Option<u64>) -> Self {
        let mut event = Event::new(kind, text);
        event.keys = keys;
        Self { event, ..Self::default() }
    }

    fn print(&self) {
        serde_json::to_string(self).map_or_else(out::mistake, out::line);
    }
}

/// Prints the last line. `error` is empty after a success.
pub(super) fn end(status: u8, error: &str, next: Option<&str>) {
    JsonLine { status: Some(status), next, ..JsonLine::new(EventKind::End, error, None) }.print();
}

/// The console of a program.
pub(super) struct JsonLines {
    verbose: bool,
    last_progress: Instant,
}

impl JsonLines {
    pub(super) fn new(verbose: bool) -> Self {
        Self { verbose, last_progress: Instant::now() }
    }

    fn show(&mut self, text: impl fmt::Display, keys: Option<u64>, share: Option<f64>) {
        if self.last_progress.elapsed() >= PROGRESS_PERIOD {
            self.last_progress = Instant::now();
            JsonLine { share, ..JsonLine::new(EventKind::Progress, text, keys) }.print();
        }
    }
}

impl Console for JsonLines {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        JsonLine::new(EventKind::Note, text, None).print();
    }

    fn event(&mut self, event: &Event) {
        if self.verbose || !event.is_detail {
            JsonLine { event: event.clone(), ..JsonLine::default() }.print();
        }
    }

    fn is_verbose(&self) -> bool {
        self.verbose
    }

    fn status(&mut self, text: fmt::Arguments<'_>) {
        self.show(text, None, None);
    }

    fn advance(&mut self, work: &Work<'_>) {
        self.show(work, work.keys, work.share);
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        read_answer(|| JsonLine::new(EventKind::Question, question.trim(), None).print())
    }

    fn progress(&mut self, at: &Progress<'_>) {
        if let Progress { slot, from, to, keys, done: true, .. } = *at {
            let text = format!("Moved slot {slot} from {from} to {to}");
            let line = JsonLine::new(EventKind::Moved, text, Some(keys as u64));
            JsonLine { slot: Some(slot), from: Some(from), to: Some(to), ..line }.print();
        }
    }

    fn stopped(&mut self) -> bool {
        is_stopped()
    }
}
