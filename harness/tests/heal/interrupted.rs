//! A `fix` has stopped after it introduced the masters. They serve, and their replicas have no link.

use std::io;

use slotproof::admin::manager::MoveOptions;
use slotproof::admin::operate::{FixOptions, fix_with};
use slotproof::admin::reshard::Access;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::Program;

use super::{DATA, SPREAD, Site, text};
use crate::contract::At;
use crate::support::key_of;

/// The replicas start first, so that no master's age excuses it.
const FIRST_REPLICA: usize = 6;
const FIRST_MASTER: usize = 9;

fn half_introduced(program: Program) -> io::Result<Site> {
    let mut site = Site::new(program, &SPREAD, &["--appendonly", "yes"])?;
    site.await_append_only_files()?;
    let mut master = site.cluster.nodes[0].connect()?;
    master.ask(&["SET", &key_of(0, 1), "doomed"])?;
    master.ask(&["WAIT", "1", "0"])?;
    for n in [3, 4, 5, 0, 1, 2] {
        site.cluster.nodes[n].terminate()?;
    }
    [3, 4, 5, 0, 1, 2].into_iter().try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.await_loading()?;
    let masters = &site.cluster.nodes[FIRST_MASTER..];
    // With this default of Redis and Valkey, the replicas synchronise after all other steps of `fix`.
    masters.iter().try_for_each(|it| it.ask("CONFIG SET repl-diskless-sync-delay 5").map(drop))?;
    for (one, other) in masters.iter().flat_map(|one| masters.iter().map(move |other| (one, other))) {
        if one.address() != other.address() {
            one.ask(&format!("CLUSTER MEET {} {}", other.address().replace(':', " "), other.bus_port()))?;
        }
    }
    site.cluster.wait("the masters serve", |_| {
        masters.iter().try_fold(true, |all, it| Ok(all && it.info("cluster_state")? == "ok"))
    })?;
    Ok(site)
}

/// Leaves the first master with newer data than its replica, and with fewer keys.
fn write_and_delete(site: &Site) -> io::Result<()> {
    let master = &site.cluster.nodes[FIRST_MASTER];
    master.ask(&format!("SET {} new", key_of(0, 0)))?;
    assert_eq!(master.ask(&format!("DEL {}", key_of(0, 1)))?, Value::Int(1));
    Ok(())
}

fn has_all_writes(site: &Site) -> io::Result<()> {
    assert_eq!(site.first_value()?.text().as_deref(), Some("new"));
    let [master, replica] = [FIRST_MASTER, FIRST_REPLICA].map(|n| &site.cluster.nodes[n]);
    assert_eq!(master.ask(&format!("EXISTS {}", key_of(0, 1)))?, Value::Int(0));
    assert_eq!(replica.ask("DBSIZE")?, master.ask("DBSIZE")?);
    DATA.verify(&mut site.client()?)
}

pub(super) fn deletions_before_a_repetition(program: Program) -> io::Result<()> {
    let site = half_introduced(program)?;
    write_and_delete(&site)?;
    let refusal = site.tool("cluster fix ALL --yes", 1)?;
    assert!(text(&site.cluster.nodes[FIRST_REPLICA], "INFO")?.contains("link_status:down"));
    for message in [&refusal.stdout, &refusal.stderr] {
        let [keep, take_over] = ["let the replica synchronise", "--takeover"].map(|it| message.find(it));
        assert!(keep.is_some() && keep < take_over, "{message}");
    }
    // Nothing can show that the replica's further key was deleted.
    site.tool("cluster fix ALL --yes --discard-last-copy", 3)?;
    site.is_healed_by("cluster fix ALL")?;
    has_all_writes(&site)
}

/// The client acts after the first reading of `fix`, and before the replicas are introduced.
fn deletions_during(program: Program, name: fn(&mut FixOptions) -> &mut Vec<String>) -> io::Result<()> {
    let site = half_introduced(program)?;
    let all = site.addresses();
    let mut options = FixOptions::default();
    name(&mut options).extend_from_slice(&all[1..]);
    let moment = if options.other_nodes.is_empty() { "Send CLUSTER MEET" } else { "Make these changes?" };
    let mut console = At(moment, Some(|| write_and_delete(&site)));
    fix_with(&mut console, &all[0], &Access::default(), &options, &MoveOptions::default())?;
    has_all_writes(&site)
}

pub(super) fn deletions_during_a_repetition(program: Program) -> io::Result<()> {
    deletions_during(program, |it| &mut it.other_nodes)
}

pub(super) fn deletions_during_an_introduction(program: Program) -> io::Result<()> {
    deletions_during(program, |it| &mut it.new_addresses)
}
