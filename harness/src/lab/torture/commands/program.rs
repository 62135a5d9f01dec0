//! Runs the program under test, and tells it the nodes by placeholders and its environment.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use super::name;
use super::nodes::{Nodes, Role};
use super::options::Setting;
use super::starts::{PASSWORD, Start};
use crate::lab::cluster::Process;
use crate::lab::watchdog::Leash;

/// Returns the name and the value of each placeholder. For a `rival`, the target and the third
/// master change places, so that it moves the same slot to another master.
pub(super) fn placeholders(
    nodes: &Nodes,
    setting: &Setting<'_>,
    start: Start,
    rival: bool,
) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for role in nodes.roles() {
        let name = name(match role {
            Role::Target if rival => Role::Third,
            Role::Third if rival => Role::Target,
            _ => role,
        });
        all.push((format!("{name}-id"), nodes.id(role).into()));
        all.push((format!("{name}-host"), nodes.host(role).to_string()));
        all.push((format!("{name}-port"), nodes.port(role).to_string()));
        all.push((name, nodes.address(role)));
    }
    let paths = [("tool", &*setting.tool), ("cli", &setting.cli), ("dir", nodes.cluster.dir())];
    all.extend(paths.map(|(name, path)| (name.into(), path.display().to_string())));
    let words = [("slot", "0"), ("user", start.user()), ("password", PASSWORD)];
    all.extend(words.map(|(name, value)| (name.into(), value.into())));
    all
}

/// Opens a file in the directory of the cluster to add text.
pub(super) fn open_log(nodes: &Nodes, name: &str) -> io::Result<File> {
    File::options().create(true).append(true).open(nodes.cluster.dir().join(name))
}

/// A program that is killed with all its children when this value is dropped.
pub(super) struct Running {
    process: Process,
    leash: Leash,
    status: Option<i32>,
}

impl Running {
    pub(super) fn start(
        nodes: &Nodes,
        words: &[String],
        values: &[(String, String)],
        log: &str,
    ) -> io::Result<Self> {
        let fill = |word: &String| {
            values
                .iter()
                .fold(word.clone(), |word, (name, value)| word.replace(&format!("{{{name}}}"), value))
        };
        let words: Vec<String> = words.iter().map(fill).collect();
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut log = open_log(nodes, log)?;
        writeln!(log, "$ {}", words.join(" "))?;
        let mut command = Command::new(program);
        command.args(arguments).process_group(0).env("XDG_STATE_HOME", nodes.cluster.dir());
        // Otherwise redis-cli writes colours even into a file.
        command.env("TERM", "dumb");
        // These passwords are meant for the user's real clusters.
        command.env_remove("REDISCLI_AUTH").env_remove("VALKEYCLI_AUTH");
        for (name, value) in values {
            command.env(format!("SWEEP_{}", name.to_uppercase().replace('-', "_")), value);
        }
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let mut process = Process::spawn(command).map_err(|e| io::Error::other(format!("{program}: {e}")))?;
        let leash = nodes.cluster.leash();
        leash.watch_group(process.id());
        if let Some(mut input) = process.stdin.take().filter(|_| words.iter().any(|it| it == "--cluster-yes"))
        {
            // `--cluster fix` asks three questions despite that flag. It need not read the answers.
            let _ = input.write_all(b"yes\nyes\nyes\n");
        }
        Ok(Self { process, leash, status: None })
    }

    /// Starts a command that the sweep itself needs.
    pub(super) fn of_line(
        nodes: &Nodes,
        setting: &Setting<'_>,
        start: Start,
        line: &str,
        log: &str,
    ) -> io::Result<Self> {
        Self::start(nodes, &start.with_login(line), &placeholders(nodes, setting, start, false), log)
    }

    /// Returns its exit status as a shell shows it, if it has ended.
    pub(super) fn poll(&mut self) -> io::Result<Option<i32>> {
        if let (None, Some(status)) = (self.status, self.process.try_wait()?) {
            self.kill_group();
            self.status = status.code().or(status.signal().map(|signal| 128 + signal));
        }
        Ok(self.status)
    }

    pub(super) fn wait(&mut self, limit: Duration) -> io::Result<Option<i32>> {
        let begun = Instant::now();
        while self.poll()?.is_none() && begun.elapsed() < limit {
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(self.status)
    }

    fn kill_group(&self) {
        // The group may be empty already.
        let _ = kill_process_group(Pid::from_child(&self.process), Signal::KILL);
        self.leash.release_group(self.process.id());
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.status.is_none() {
            self.kill_group();
        }
    }
}
