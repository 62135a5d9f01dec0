//! The subcommands, one file each.

pub(crate) mod audit;
pub(crate) mod bench;
pub(crate) mod check;
pub(crate) mod cluster;
pub(crate) mod conform;
mod console;
pub(crate) mod demo;
pub(crate) mod entry;
pub(crate) mod explain;
pub(crate) mod explore;
mod interrupt;
pub(crate) mod out;
mod pages;
pub(crate) mod plan;
pub(crate) mod prove;
mod replace;
pub(crate) mod replay;
pub(crate) mod reshard;
pub(crate) mod shell;
pub(crate) mod simulate;
mod spread;
mod storage;
mod table;
pub(crate) mod torture;
mod torture_handovers;
mod url;
