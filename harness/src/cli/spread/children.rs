//! Starts the further processes of `--processes`. Each is this program with the same arguments.
//!
//! The parent binds all ports on the loopback address, so no other program can take one in between.
//! A child gets its socket as standard input. It ends by itself when it loses its parent.

use std::env;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use super::connect::Hosts;

/// The variable that tells a child its number, and on further lines the addresses of all processes.
const PLACE: &str = "SLOTPROOF_PLACE_IN_SEARCH";

/// The processes from number 1 on. A drop ends them.
#[derive(Default)]
pub(super) struct Children(Vec<Child>);

impl Children {
    /// Starts all processes but this one, which is process 0.
    pub(super) fn start(processes: usize) -> io::Result<(Self, Hosts, TcpListener)> {
        let bind = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let (own, others) = (bind()?, (1..processes).map(|_| bind()).collect::<io::Result<Vec<_>>>()?);
        let addresses = [&own].into_iter().chain(&others).map(|it| Ok(it.local_addr()?.to_string()));
        let addresses = addresses.collect::<io::Result<Vec<String>>>()?;
        let mut children = Self(Vec::new());
        for (process, listener) in (1..).zip(others) {
            let mut command = Command::new(env::current_exe()?);
            command.args(slotproof_node::process_list::arguments().iter().skip(1));
            command.env(PLACE, format!("{process}\n{}", addresses.join("\n")));
            // Ctrl-C reaches only the parent, which then ends the search in all processes.
            command.process_group(0).stdin(OwnedFd::from(listener)).stdout(Stdio::null());
            let child = command.spawn();
            children
                .0
                .push(child.map_err(|e| io::Error::other(format!("can't start process {process}: {e}")))?);
        }
        Ok((children, Hosts { addresses, process: 0 }, own))
    }

    /// Returns an error if a child has ended.
    pub(super) fn all_run(&mut self) -> io::Result<()> {
        for (process, child) in (1..).zip(&mut self.0) {
            if let Some(status) = child.try_wait()? {
                return Err(io::Error::other(format!("process {process} is lost: {status}")));
            }
        }
        Ok(())
    }

    /// Waits for the children of a search that is over.
    pub(super) fn wait(&mut self) {
        for child in &mut self.0 {
            // The result is complete, so it does not matter how a child ends.
            let _ = child.wait();
        }
    }
}

impl Drop for Children {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // A child that has ended already can't be killed.
            let _ = child.kill();
        }
        self.wait();
    }
}

/// Returns whether `--processes` has started this process. Its parent prints and writes all results then.
pub(in crate::cli) fn is_child() -> bool {
    env::var_os(PLACE).is_some()
}

/// Returns the place and the socket of this process, if it is a child.
pub(super) fn inherited() -> io::Result<Option<(Hosts, TcpListener)>> {
    let Ok(place) = env::var(PLACE) else { return Ok(None) };
    let wrong = |why: String| io::Error::other(format!("{PLACE}: {why}"));
    let (process, addresses) = place.split_once('\n').unwrap_or_default();
    let process = process.parse().map_err(|_| wrong("only `--processes` may set it".into()))?;
    let hosts = Hosts::parse(addresses, process).map_err(wrong)?;
    Ok(Some((hosts, io::stdin().as_fd().try_clone_to_owned()?.into())))
}
