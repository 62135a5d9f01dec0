//! Prints to standard output and standard error. No other module of the tool does. Control
//! characters in any text are escaped here, so no server and no file can command the terminal.
#![allow(clippy::print_stdout)]

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use indicatif::{ProgressBar, ProgressStyle};
use slotproof::text::printable;

static IS_MUTED: AtomicBool = AtomicBool::new(false);
static BAR: Mutex<Option<ProgressBar>> = Mutex::new(None);
/// The number of positions of the bar.
const BAR_STEPS: u64 = 1000;

/// Leaves standard error to another process, which has the same things to say.
pub(crate) fn mute() {
    IS_MUTED.store(true, Ordering::Relaxed);
}

fn to_stderr(text: std::fmt::Arguments<'_>) {
    if !IS_MUTED.load(Ordering::Relaxed) {
        let _ = std::io::stderr().write_fmt(text);
    }
}

fn shown(text: impl std::fmt::Display) -> String {
    printable(&text.to_string()).into_owned()
}

/// Prints a line on standard output.
pub(crate) fn line(text: impl std::fmt::Display) {
    // The tool goes on with its work if its output is no longer read.
    let _ = write!(std::io::stdout(), "{}", shown(format_args!("{text}\n")));
}

/// Prints an error message on standard error.
pub(crate) fn mistake(text: impl std::fmt::Display) {
    to_stderr(format_args!("slotproof: {}\n", shown(text)));
}

/// Writes a line on standard error that the next one overwrites. Without a terminal it writes
/// nothing.
pub(crate) fn passing(text: impl std::fmt::Display) {
    if std::io::stderr().is_terminal() {
        to_stderr(format_args!("\r\x1b[2K{}", shown(text).replace('\n', " ")));
    }
}

/// Like [`passing`], but a log gets the line too.
pub(crate) fn progress(text: impl std::fmt::Display) {
    if std::io::stderr().is_terminal() { passing(text) } else { aside(text) }
}

/// Draws a text on standard error, behind a bar if the share of the work that is done is known.
pub(crate) fn bar(share: Option<f64>, text: impl std::fmt::Display) {
    let mut bar = BAR.lock().unwrap_or_else(PoisonError::into_inner);
    let length = share.map(|_| BAR_STEPS);
    bar.take_if(|bar| bar.length() != length).iter().for_each(ProgressBar::finish_and_clear);
    let bar = bar.get_or_insert_with(|| {
        let template = if share.is_some() { "[{bar:12}] {wide_msg}" } else { "{wide_msg}" };
        let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
        length.map_or_else(ProgressBar::no_length, ProgressBar::new).with_style(style.progress_chars("#."))
    });
    bar.set_message(shown(text).replace('\n', " "));
    bar.set_position((share.unwrap_or(0.0) * BAR_STEPS as f64) as u64);
}

/// Removes what [`bar`] has drawn.
pub(crate) fn remove_bar() {
    BAR.lock().unwrap_or_else(PoisonError::into_inner).take().iter().for_each(ProgressBar::finish_and_clear);
}

/// Prints a line on standard error that stays, and removes the line of [`passing`].
pub(crate) fn aside(text: impl std::fmt::Display) {
    passed();
    to_stderr(format_args!("{}\n", shown(text)));
}

/// Removes the line of [`passing`].
pub(crate) fn passed() {
    passing("");
}

/// Prints a question without a line break, so that the answer can follow on its line.
pub(crate) fn question(text: &str) {
    let mut out = std::io::stdout();
    let _ = write!(out, "{}", shown(text));
    let _ = out.flush();
}

/// Whether standard output and standard error are both terminals.
pub(crate) fn watched() -> bool {
    std::io::stdout().is_terminal() && std::io::stderr().is_terminal()
}
