//! The slow log notes commands that took long (slowlog.c).

use super::{Command, Control, Place};
use crate::config::{is_secret, key};
use crate::observe::{Slow, unix_micros};
use crate::resp::Args;

/// The largest number of arguments in an entry.
const MAX_ARGS: usize = 32;
/// The largest number of bytes of each argument.
const MAX_BYTES: usize = 128;

/// Notes a command that took long.
pub(super) fn note(
    control: &mut Control,
    client: Place,
    command: &'static Command,
    args: Args<'_>,
    micros: u64,
) {
    let kept = if args.len() > MAX_ARGS { MAX_ARGS - 1 } else { args.len() };
    let mut shown: Vec<Vec<u8>> = args
        .iter()
        .take(kept)
        .enumerate()
        .map(|(i, arg)| match arg {
            _ if redacted(command, args, i) => b"(redacted)".to_vec(),
            arg if arg.len() > MAX_BYTES => {
                let more = format!("... ({} more bytes)", arg.len() - MAX_BYTES);
                [&arg[..MAX_BYTES], more.as_bytes()].concat()
            }
            arg => arg.to_vec(),
        })
        .collect();
    if args.len() > kept {
        shown.push(format!("... ({} more arguments)", args.len() - kept).into_bytes());
    }
    let most = usize::try_from(control.config.int(key::SLOWLOG_MAX_LEN)).unwrap_or(0);
    let entry = Slow {
        id: 0,
        time: unix_micros() / 1_000_000,
        micros,
        args: shown,
        peer: control.clients[client].peer.clone(),
        name: control.clients[client].name.clone(),
    };
    control.slowlog.add(entry, most);
}

/// Whether an argument is a secret, which no log may show.
pub(super) fn redacted(command: &Command, args: Args<'_>, i: usize) -> bool {
    // A key or a name may equal the word too, so each place of it counts.
    let after = |word: &str, most: usize| (i.saturating_sub(most)..i).any(|at| args.is(at, word));
    match command.full_name {
        "auth" => i > 0,
        "acl|setuser" => i > 1,
        "hello" => after("auth", 2),
        "migrate" => i > 5 && (after("auth", 1) || after("auth2", 2)),
        "config|set" => i >= 3 && is_secret(&args[i - 1]),
        _ => false,
    }
}
