//! A directory in which several servers start, one after the other or at the same time.

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

use super::{READY, TestServer, free_port, on_port, slotproof};

/// The directory, which is removed when the test ends.
pub struct Folder(TempDir);

impl Folder {
    pub fn empty() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    pub fn name(&self) -> &str {
        self.0.path().to_str().expect("a name")
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).expect(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("created");
        std::fs::write(path, content).expect(name);
    }

    /// Starts a server with options that spaces separate. It has no save points, unless they say so.
    #[track_caller]
    pub fn start(&self, options: &str) -> TestServer {
        self.try_start("", options).unwrap_or_else(|said| panic!("{said}"))
    }

    /// Starts a server that cannot write a single byte to any file.
    #[track_caller]
    pub fn start_on_full_disk(&self, options: &str) -> TestServer {
        self.try_start("ulimit -S -f 0;", options).unwrap_or_else(|said| panic!("{said}"))
    }

    /// Checks that a server does not start, and that its output has this text. Returns the output.
    #[track_caller]
    pub fn refuses(&self, options: &str, text: &str) -> String {
        let Err(said) = self.try_start("", options) else { panic!("the server has started with {options}") };
        let (_, said) = said.split_once('\n').unwrap_or_default();
        assert!(said.contains(text) && !said.contains("panicked"), "{options}: no {text:?} in {said}");
        said.to_owned()
    }

    /// Returns the command for a server in this directory, and its port.
    pub fn command(&self, program: Command) -> (Command, u16) {
        let port = free_port();
        let mut command = on_port(program, port);
        command.args(["--dir", self.name()]);
        (command, port)
    }

    /// Runs a server that is expected to end by itself.
    pub fn output(&self, options: &[&str]) -> Output {
        self.command(slotproof()).0.args(options).stdin(Stdio::null()).output().expect("it ends")
    }

    /// Starts a server after some commands of the shell. The error has the output of the server.
    pub fn try_start(&self, limits: &str, options: &str) -> Result<TestServer, String> {
        let mut shell = Command::new("sh");
        shell.args([
            "-c",
            &format!("{limits} exec \"$0\" \"$@\" 2>&1"),
            env!("CARGO_BIN_EXE_slotproof-node"),
        ]);
        let (mut command, port) = self.command(shell);
        command
            .args(["--bind", "127.0.0.1", "--cluster-port", &free_port().to_string()])
            .args(["--enable-protected-configs", "yes"])
            .args(options.split_whitespace());
        TestServer::spawn_to(command, port, READY)
    }
}
