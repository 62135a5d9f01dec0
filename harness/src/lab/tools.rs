//! Runs programs such as `redis-cli` and `redis-benchmark` within a time limit, and collects their
//! output.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::lab::cluster::Process;

/// The number of bytes that are kept of each output stream. The rest is read and dropped.
const MAX_OUTPUT: u64 = 16 << 20;

/// The output of a program, and its exit status.
#[derive(Clone, Debug)]
pub struct Output {
    /// Its exit status.
    pub status: ExitStatus,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

impl Output {
    /// Returns the status and both streams as one text, for error messages.
    pub fn text(&self) -> String {
        format!("{}\n{}{}", self.status, self.stdout, self.stderr)
    }

    /// Returns the output if the program ended with status 0.
    ///
    /// # Errors
    /// The status and the whole output, if it ended with another status.
    pub fn success(self) -> io::Result<Self> {
        if self.status.success() { Ok(self) } else { Err(io::Error::other(self.text())) }
    }
}

/// Runs a program with `input` on its standard input, and kills it after `limit`.
///
/// # Errors
/// When it cannot be started, or was killed. In the second case the error contains the output so
/// far.
pub fn run<A: AsRef<OsStr>>(program: &str, args: &[A], input: &str, limit: Duration) -> io::Result<Output> {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().map_err(|e| io::Error::new(e.kind(), format!("running {program}: {e}")))?;
    let mut child = Process(child);
    let (done, ends) = mpsc::channel();
    let stdout = child.0.stdout.take().map(|s| collect(s, done.clone()));
    let stderr = child.0.stderr.take().map(|s| collect(s, done));
    if let Some(mut stdin) = child.0.stdin.take() {
        // An error is ignored: a program need not read its whole input.
        let _ = stdin.write_all(input.as_bytes());
    }
    let deadline = Instant::now() + limit;
    let mut in_time = true;
    for _ in 0..2 {
        in_time &= ends.recv_timeout(deadline.saturating_duration_since(Instant::now())).is_ok();
    }
    if !in_time {
        child.0.kill()?;
    }
    let status = child.0.wait()?;
    let text = |t: Option<thread::JoinHandle<String>>| t.and_then(|t| t.join().ok()).unwrap_or_default();
    let output = Output { status, stdout: text(stdout), stderr: text(stderr) };
    if in_time {
        return Ok(output);
    }
    let said = output.text();
    Err(io::Error::new(io::ErrorKind::TimedOut, format!("{program} did not end in {limit:?}: {said}")))
}

/// Returns the name of the client program that comes with a server.
pub(crate) fn cli_name(server: &std::path::Path) -> &'static str {
    let is_valkey = server.file_name().is_some_and(|name| name.to_string_lossy().starts_with("valkey"));
    if is_valkey { "valkey-cli" } else { "redis-cli" }
}

/// Runs `redis-cli` with these arguments and this input.
///
/// # Errors
/// As [`run`].
pub fn redis_cli(args: &[&str], input: &str, limit: Duration) -> io::Result<Output> {
    run("redis-cli", args, input, limit)
}

fn collect(mut stream: impl Read + Send + 'static, done: mpsc::Sender<()>) -> thread::JoinHandle<String> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // After a failure, the output up to then is still useful.
        let _ = stream.by_ref().take(MAX_OUTPUT).read_to_end(&mut bytes);
        let _ = io::copy(&mut stream, &mut io::sink());
        let _ = done.send(());
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_status_and_time_limit() -> io::Result<()> {
        let ended = run("sh", &["-c", "cat; echo no >&2; exit 3"], "yes", Duration::from_secs(60))?;
        assert_eq!(
            (ended.status.code(), ended.stdout.as_str(), ended.stderr.as_str()),
            (Some(3), "yes", "no\n")
        );
        assert!(ended.success().is_err());
        let late = run("sh", &["-c", "echo here; exec sleep 600"], "", Duration::from_millis(300));
        let late = late.map(|o| o.text()).unwrap_err();
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
        assert!(late.to_string().contains("here"), "{late}");
        Ok(())
    }
}
