//! All nodes have started from append-only files at new addresses, so only the keys can show a last copy.
//! Clients and expiry change them too.

use std::fs;
use std::io::{self, Write};

use slotproof::admin::client::Access;
use slotproof::admin::operate::{FixOptions, fix};
use slotproof::admin::planner::MoveOptions;
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Node, Program};

use super::{DATA, SPREAD, Site, text};
use crate::contract::At;
use crate::support::key_of;

/// The replicas start first, so that no master's age excuses it.
const FIRST_REPLICA: usize = 6;
const FIRST_MASTER: usize = 9;

/// `meanwhile` runs while all nodes are stopped.
fn moved(site: &mut Site, meanwhile: impl FnOnce(&Site) -> io::Result<()>) -> io::Result<()> {
    for n in [3, 4, 5, 0, 1, 2] {
        site.cluster.nodes[n].terminate()?;
    }
    meanwhile(site)?;
    [3, 4, 5, 0, 1, 2].into_iter().try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.await_loading()?;
    // With this default of Redis and Valkey, the replicas synchronise after all other steps of `fix`.
    site.cluster.live().try_for_each(|it| it.ask("CONFIG SET repl-diskless-sync-delay 5").map(drop))
}

/// The first shard has one further key.
fn with_doomed_key(program: Program) -> io::Result<Site> {
    let site = Site::new(program, &SPREAD, &["--appendonly", "yes"])?;
    site.await_append_only_files()?;
    let mut master = site.cluster.nodes[0].connect()?;
    master.ask(&["SET", &key_of(0, 1), "doomed"])?;
    master.ask(&["WAIT", "1", "0"])?;
    Ok(site)
}

fn half_introduced(program: Program) -> io::Result<Site> {
    let mut site = with_doomed_key(program)?;
    moved(&mut site, |_| Ok(()))?;
    introduce_masters(&site).map(|()| site)
}

/// Leaves the cluster as an interrupted `fix` does: the masters serve, and their replicas have no link.
fn introduce_masters(site: &Site) -> io::Result<()> {
    let masters = &site.cluster.nodes[FIRST_MASTER..];
    for (one, other) in masters.iter().flat_map(|one| masters.iter().map(move |other| (one, other))) {
        if one.address() != other.address() {
            one.ask(&format!("CLUSTER MEET {} {}", other.address().replace(':', " "), other.bus_port()))?;
        }
    }
    site.cluster.wait("the masters serve", |_| {
        masters.iter().try_fold(true, |all, it| Ok(all && it.info("cluster_state")? == "ok"))
    })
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
    fix(&mut console, &all[0], &Access::default(), &options, &MoveOptions::default())?;
    has_all_writes(&site)
}

pub(super) fn deletions_during_a_repetition(program: Program) -> io::Result<()> {
    deletions_during(program, |it| &mut it.other_nodes)
}

pub(super) fn deletions_during_an_introduction(program: Program) -> io::Result<()> {
    deletions_during(program, |it| &mut it.new_addresses)
}

pub(super) fn expiry_before_an_introduction(program: Program) -> io::Result<()> {
    let is_slotproof = matches!(program, Program::Slotproof(..));
    let mut site = with_doomed_key(program)?;
    let (key, keys) = (key_of(0, 1), site.cluster.nodes[0].ask("DBSIZE")?);
    let expire = format!("*3\r\n$9\r\nPEXPIREAT\r\n${}\r\n{key}\r\n$1\r\n1\r\n", key.len());
    moved(&mut site, |site| [0, 3].into_iter().try_for_each(|n| append(&site.cluster.nodes[n], &expire)))?;
    if is_slotproof {
        // It has not written these files, so it would wait for its replica, and delete nothing meanwhile.
        site.cluster.nodes[FIRST_MASTER].ask("CONFIG SET cluster-start-asks-peers no")?;
    }
    site.cluster.wait("the key has expired", |c| Ok(c.nodes[FIRST_MASTER].ask("DBSIZE")? != keys))?;
    site.is_healed_by("cluster fix ALL --yes")
}

/// The second master has lost its file, and a client deletes a key at the first one.
pub(super) fn a_lost_file_beside_deletions(program: Program) -> io::Result<()> {
    let mut site = with_doomed_key(program)?;
    moved(&mut site, |site| fs::remove_dir_all(site.cluster.nodes[1].dir.join("appendonlydir")))?;
    introduce_masters(&site)?;
    write_and_delete(&site)?;
    let [outdated, last] = [FIRST_REPLICA, FIRST_REPLICA + 1].map(|n| site.address(n));
    let others = site.addresses()[1..].join(",");
    let [all, introducing] = ["cluster fix ALL --yes", &format!("cluster fix ONE --node {others} --yes")]
        .map(|line| site.tool(line, 1).map(|it| it.stderr));
    let (all, introducing) = (all?, introducing?);
    assert!(all.contains(&format!("Likewise the replica {outdated} has")), "{all}");
    for refusal in [all, introducing] {
        let advice = refusal.lines().nth(1).unwrap_or_default();
        assert!(advice.contains(&format!("failover {last} --takeover")), "{refusal}");
    }
    site.tool(&format!("cluster failover {last} --takeover"), 0)?;
    site.tool("cluster fix ALL --yes --discard-last-copy", 3)?;
    has_all_writes(&site)
}

/// The file of the first master lacks a change of a key, which its replica has.
pub(super) fn a_lost_change(program: Program) -> io::Result<()> {
    let mut site = with_doomed_key(program)?;
    let change = format!("*3\r\n$3\r\nSET\r\n${}\r\n{}\r\n$3\r\nnew\r\n", key_of(0, 0).len(), key_of(0, 0));
    moved(&mut site, |site| append(&site.cluster.nodes[3], &change))?;
    let (replica, others) = (&site.cluster.nodes[FIRST_REPLICA], site.addresses()[1..].join(","));
    let rescue = format!("cluster failover {} --takeover", replica.address());
    site.cluster.wait("the replica refuses reads", |_| Ok(replica.info("cluster_state")? == "fail"))?;
    for line in ["cluster fix ALL --yes".into(), format!("cluster fix ONE --node {others} --yes")] {
        let refusal = site.tool(&line, 1)?.stderr;
        assert!(refusal.contains(&rescue) && refusal.matches("their keys differ").count() == 1, "{refusal}");
    }
    let reads = replica.ask("CONFIG GET cluster-allow-reads-when-down")?;
    assert!(matches!(reads, Value::Array(pair) if pair[1].text().as_deref() == Some("no")));
    replica.ask("ACL SETUSER default -type")?;
    assert!(site.tool("cluster fix ALL --yes", 3)?.stderr.contains("cannot be compared"));
    replica.ask("ACL SETUSER default +type")?;
    assert!(text(replica, "INFO")?.contains("link_status:down"));
    site.tool(&rescue, 0)?;
    // Nothing can show that the former master had no later write.
    site.tool("cluster fix ALL --yes --discard-last-copy", 3)?;
    assert_eq!(site.first_value()?.text().as_deref(), Some("new"));
    Ok(())
}

/// The first master is gone. Its two replicas have as many keys, and only the second has the last change.
pub(super) fn two_heirs(program: Program) -> io::Result<()> {
    let mut site = with_doomed_key(program)?;
    let second = site.start(4)?;
    site.tool(&format!("cluster add-node {} ONE --master-id {}", site.address(second), site.address(0)), 0)?;
    site.await_append_only_files()?;
    site.cluster.nodes[3].terminate()?;
    let mut master = site.cluster.nodes[0].connect()?;
    master.ask(&["SET", &key_of(0, 0), "new"])?;
    master.ask(&["WAIT", "1", "0"])?;
    site.cluster.nodes[second].terminate()?;
    site.cluster.nodes[0].kill();
    [3, second].into_iter().try_for_each(|n| site.cluster.nodes[n].restart())?;
    site.start(2)?;
    site.await_loading()?;
    assert!(site.tool("cluster fix ALL --yes", 3)?.stderr.contains("no history shows whether"));
    site.tool(&format!("cluster failover {} --takeover --discard-last-copy", site.address(second)), 0)?;
    assert_eq!(site.cluster.nodes[second].ask("DBSIZE")?, site.cluster.nodes[3].ask("DBSIZE")?);
    site.cluster.wait("it serves the change", |_| Ok(site.first_value()?.text().as_deref() == Some("new")))
}

/// Adds requests to the append-only file of a stopped node.
fn append(node: &Node, requests: &str) -> io::Result<()> {
    let mut files = fs::read_dir(node.dir.join("appendonlydir"))?.flatten().map(|it| it.path());
    let file = files.find(|it| it.to_string_lossy().ends_with(".incr.aof")).expect("a file of writes");
    fs::OpenOptions::new().append(true).open(file)?.write_all(requests.as_bytes())
}

pub(super) fn a_lost_file_during_the_wait(program: Program) -> io::Result<()> {
    let mut site = half_introduced(program)?;
    let all = site.addresses();
    let mut options = FixOptions::default();
    options.other_nodes = all[1..].into();
    site.cluster.nodes[FIRST_MASTER..]
        .iter_mut()
        .try_for_each(|it| it.set("repl-diskless-sync-delay", "600"))?;
    let restart = || {
        let master = &mut site.cluster.nodes[FIRST_MASTER];
        master.kill();
        fs::remove_dir_all(master.dir.join("appendonlydir"))?;
        master.restart()
    };
    let mut console = At("Waiting until the replicas", Some(restart));
    let error = fix(&mut console, &all[0], &Access::default(), &options, &MoveOptions::default());
    let error = error.unwrap_err().to_string();
    assert!(error.starts_with(&format!("the replica {} may have the only copy", all[0])), "{error}");
    Ok(())
}
