//! Asks the operator questions, shows progress and handles Ctrl-C, at a terminal or in a script.

use std::fmt;
use std::io::{self, BufRead, Read};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use slotproof::admin::manager::{Console, JobProgress, MAX_LISTED_SLOTS, Progress, Work};
use tokio::signal::unix::{SignalKind, signal};

use super::exit::Exit;
use super::out;

/// The longest answer, in bytes.
const MAX_ANSWER: u64 = 64 << 10;
/// The greatest number of keys that is shown as dots. More keys are shown as a number.
const MAX_DOTS: usize = 64;
/// How often the progress of a job is printed as a line, if no terminal shows it.
const JOB_PERIOD: Duration = Duration::from_secs(5);
/// The longest pause between two lines of progress in a log.
const LONGEST_PERIOD: Duration = Duration::from_secs(300);

/// No slot is moving, so a signal ends the process at once.
const IDLE: u8 = 0;
/// Slots are moving: a signal requests that the move stops after the current step.
const MOVING: u8 = 1;
/// A signal has requested the end. Another one ends the process at once.
const STOPPING: u8 = 2;

static STATE: AtomicU8 = AtomicU8::new(IDLE);

/// Standard input and output.
pub(super) struct Terminal {
    watched: bool,
    /// Whether each step is printed.
    pub(super) verbose: bool,
    /// When a short answer has last shown progress, and how long it waits until the next time.
    pace: Option<(Instant, Duration)>,
    /// What the last line about a job has said that it does, and when.
    job: Option<(String, Instant)>,
    /// Whether the command reports its whole work, which says more than a slot or a job does.
    has_work: bool,
}

impl Terminal {
    /// Takes over Ctrl-C and SIGTERM.
    pub(super) fn new() -> io::Result<Self> {
        handle_signals()?;
        Ok(Self { watched: out::watched(), verbose: true, pace: None, job: None, has_work: false })
    }

    /// Shows progress as a bar on a terminal, and otherwise as a line from time to time.
    fn show(&mut self, share: Option<f64>, text: fmt::Arguments<'_>) {
        let (last, pause) = *self.pace.get_or_insert_with(|| (Instant::now(), JOB_PERIOD));
        if self.watched {
            out::bar(share, text);
        } else if last.elapsed() >= pause {
            // The pauses double, so that an hour of work takes seventeen lines of a log.
            self.pace = Some((Instant::now(), LONGEST_PERIOD.min(pause * 2)));
            out::line(text);
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        out::remove_bar();
    }
}

/// Takes over Ctrl-C and SIGTERM.
pub(super) fn handle_signals() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let guard = runtime.enter();
    let (mut ctrl_c, mut term) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    drop(guard);
    std::thread::spawn(move || {
        runtime.block_on(async {
            loop {
                tokio::select! {
                    _ = ctrl_c.recv() => interrupt(),
                    _ = term.recv() => interrupt(),
                }
            }
        });
    });
    Ok(())
}

/// Lets `ask` print a question, and reads its answer.
pub(super) fn read_answer(ask: impl FnOnce()) -> io::Result<String> {
    STATE.store(IDLE, Ordering::SeqCst);
    ask();
    let mut answer = String::new();
    if io::stdin().lock().take(MAX_ANSWER).read_line(&mut answer)? == 0 {
        let text = "the question was not answered, so nothing was done. Give the answer as an option: --from, --to, --slots or --yes";
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
    }
    Ok(answer.trim_end_matches(['\n', '\r']).to_string())
}

/// See [`Console::stopped`].
pub(super) fn is_stopped() -> bool {
    // This keeps the state `STOPPING`: an earlier request to stop stays valid.
    let _ = STATE.compare_exchange(IDLE, MOVING, Ordering::SeqCst, Ordering::SeqCst);
    STATE.load(Ordering::SeqCst) == STOPPING
}

fn interrupt() {
    out::remove_bar();
    if STATE.compare_exchange(MOVING, STOPPING, Ordering::SeqCst, Ordering::SeqCst).is_ok() {
        out::mistake("stopping after this step; press Ctrl-C again to exit at once");
        return;
    }
    if STATE.load(Ordering::SeqCst) == STOPPING {
        out::mistake(
            "stopped in the middle of a step. slotproof cluster check shows what is open, and fix finishes \
             it. To finish create or add-node, run the same command again",
        );
    }
    std::process::exit(Exit::Interrupted as i32);
}

fn share(done: usize, all: usize) -> Option<f64> {
    (all > 0).then(|| done as f64 / all as f64)
}

impl Console for Terminal {
    fn say(&mut self, text: fmt::Arguments<'_>) {
        out::remove_bar();
        out::line(text);
    }

    fn is_verbose(&self) -> bool {
        self.verbose
    }

    fn status(&mut self, text: fmt::Arguments<'_>) {
        if self.verbose { self.say(text) } else { self.show(None, text) }
    }

    fn advance(&mut self, work: &Work<'_>) {
        self.has_work = true;
        self.show(work.share, format_args!("{work}"));
    }

    fn ask(&mut self, question: &str) -> io::Result<String> {
        out::remove_bar();
        read_answer(|| out::question(question)).inspect_err(|_| out::line(""))
    }

    fn progress(&mut self, at: &Progress<'_>) {
        let Progress { slot, from, to, keys, done, slots: (ready, all) } = *at;
        if self.watched || !self.verbose {
            if !self.has_work {
                self.show(
                    share(ready, all),
                    format_args!("{ready} of {all} slots; slot {slot}, {keys} keys"),
                );
            }
        } else if done {
            let dots = ".".repeat(keys.min(MAX_DOTS));
            let more = if keys > MAX_DOTS { format!(" ({keys} keys)") } else { String::new() };
            out::line(format_args!("Moving slot {slot} from {from} to {to}: {dots}{more}"));
        }
    }

    fn job_progress(&mut self, at: &JobProgress<'_>) {
        let JobProgress { from, to, doing, keys: (copied, keys), slots: (ready, all), .. } = *at;
        if self.watched || !self.verbose {
            if !self.has_work {
                self.show(
                    share(copied, keys),
                    format_args!("{ready} of {all} slots; this job: {doing}, {copied} of {keys} keys"),
                );
            }
        } else if self.job.as_ref().is_none_or(|(said, when)| said != doing || when.elapsed() >= JOB_PERIOD) {
            out::line(format_args!("Job from {from} to {to}: {doing} ({copied} of {keys} keys)"));
            self.job = Some((doing.into(), Instant::now()));
        }
    }

    fn job_done(&mut self, slots: &[Progress<'_>]) {
        match slots {
            [.., last] if self.watched || !self.verbose => self.progress(last),
            [.., Progress { from, to, slots: (_, all), .. }] if *all > MAX_LISTED_SLOTS => {
                let keys = slots.iter().map(|slot| slot.keys).fold(0, usize::saturating_add);
                out::line(format_args!("Moved {} slots with {keys} keys from {from} to {to}", slots.len()));
            }
            _ => slots.iter().for_each(|slot| self.progress(slot)),
        }
    }

    fn stopped(&mut self) -> bool {
        is_stopped()
    }
}
