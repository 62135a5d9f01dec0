//! Runs a mover as a child process. Both movers take the options of `redis-cli --cluster`.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::MOVER_LOG;
use super::nodes::ENTRY;
use crate::lab::cluster::{Cluster, PATIENCE, Process};
use crate::lab::tools;
use crate::lab::tools::cli_name;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Mover {
    /// slotproof cluster.
    Tool,
    /// valkey-cli or redis-cli.
    Cli,
    /// No slot moves. This shows what a fault costs by itself.
    None,
}

pub(super) struct Programs {
    tool: PathBuf,
    cli: PathBuf,
    cli_name: &'static str,
}

impl Programs {
    /// Checks that the server and the program beside it run.
    pub(super) fn find(tool: &Path, server: &Path) -> io::Result<Self> {
        let cli_name = cli_name(server);
        let cli = server.with_file_name(cli_name);
        for program in [server, &cli] {
            tools::run(&program.to_string_lossy(), &["--version"], "", PATIENCE)?.success()?;
        }
        // A mover runs in the directory of its cluster. A bare name is found in the search path.
        let cli = if cli.components().count() > 1 { std::path::absolute(cli)? } else { cli };
        Ok(Self { tool: std::path::absolute(tool)?, cli, cli_name })
    }

    pub(super) fn name(&self, mover: Mover) -> &'static str {
        match mover {
            Mover::Tool => "slotproof",
            Mover::Cli => self.cli_name,
            Mover::None => "none",
        }
    }

    /// Starts `reshard` or `fix`.
    pub(super) fn start(
        &self,
        mover: Mover,
        cluster: &Cluster,
        verb: &str,
        args: &str,
    ) -> io::Result<Running> {
        let (program, family) = match mover {
            Mover::Tool | Mover::None => (&self.tool, "cluster"),
            Mover::Cli => (&self.cli, "--cluster"),
        };
        let line = format!("{family} {verb} {} --cluster-yes {args}", cluster.nodes[ENTRY].address());
        let mut log = log(cluster)?;
        writeln!(log, "\n$ {} {line}", self.name(mover))?;
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(cluster.dir()).env("XDG_STATE_HOME", cluster.dir());
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let (begun, mut process) = (Instant::now(), Process::spawn(command)?);
        if let Some(mut input) = process.stdin.take() {
            // `--cluster fix` asks three questions despite `--cluster-yes`. It need not read the answers.
            let _ = input.write_all(b"yes\nyes\nyes\n");
        }
        Ok(Running { process, begun, end: None })
    }
}

/// Opens [`MOVER_LOG`] to add text.
pub(super) fn log(cluster: &Cluster) -> io::Result<File> {
    File::options().create(true).append(true).open(cluster.dir().join(MOVER_LOG))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It had status 0 after this time.
    Done(Duration),
    /// It had status 3: the tool has finished, and names keys that may be missing or back.
    InDoubt,
    Failed,
}

/// A mover that is killed when this value is dropped.
pub(super) struct Running {
    pub(super) process: Process,
    begun: Instant,
    end: Option<End>,
}

impl Running {
    /// Returns how it has ended, if it has.
    pub(super) fn end(&mut self) -> io::Result<Option<End>> {
        if let (None, Some(status)) = (self.end, self.process.try_wait()?) {
            self.end = Some(match status.code() {
                Some(0) => End::Done(self.begun.elapsed()),
                Some(3) => End::InDoubt,
                _ => End::Failed,
            });
        }
        Ok(self.end)
    }

    /// Waits for its end, at most for `limit`.
    pub(super) fn wait(&mut self, limit: Duration) -> io::Result<Option<End>> {
        let begun = Instant::now();
        while self.end()?.is_none() && begun.elapsed() < limit {
            // The pause adds about one percent to a measured time.
            let pause = begun.elapsed() / 100;
            std::thread::sleep(pause.clamp(Duration::from_millis(1), Duration::from_millis(20)));
        }
        Ok(self.end)
    }
}
