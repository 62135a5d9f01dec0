//! Prints shell completions and writes man pages. Both are generated from the definition of the
//! command line.

use std::io;
use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;

use super::exit::Exit;
use super::out;

/// Print the completion script for a shell.
#[derive(Args, Debug)]
pub(crate) struct Completions {
    /// The shell that will read the script.
    shell: Shell,
}

/// Write the man pages of all commands into a directory.
#[derive(Args, Debug)]
pub(crate) struct Man {
    /// The directory, for example ~/.local/share/man/man1. It is created if it does not exist.
    dir: PathBuf,
}

pub(crate) fn completions(args: &Completions, mut tool: Command) -> Exit {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut tool, "slotproof", &mut script);
    out::line(String::from_utf8_lossy(&script).trim_end());
    Exit::Success
}

pub(crate) fn man(args: &Man, tool: Command) -> Exit {
    let written = std::fs::create_dir_all(&args.dir).and_then(|()| clap_mangen::generate_to(tool, &args.dir));
    match written {
        Ok(()) => Exit::Success,
        Err(e) => {
            out::mistake(io::Error::new(e.kind(), format!("{}: {e}", args.dir.display())));
            Exit::Failure
        }
    }
}
