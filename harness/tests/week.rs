//! An operator's ordinary week. The nodes run on three hosts with their default settings and mixed data, and
//! a client never stops. No command has an option that waives a check or changes a method.

mod application;
mod restarts;
mod servers;

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::dataset::{DataSet, Difference, Entry, Kind, Words};
use slotproof::lab::tools::{Output, run};

use self::application::{Application, is_between};
use crate::support::{redis_8, slotproof, tool, valkey};

const SMALL: DataSet = DataSet(3000);
const LARGE: DataSet = DataSet(1_000_000);
const COMMAND_LIMIT: Duration = Duration::from_secs(3600);

/// Runs a line of the tool, which must succeed.
fn succeeds(line: &str) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &Vec::from_iter(line.split(' ')), "", COMMAND_LIMIT)?.success()
}

fn change(line: &str) -> io::Result<()> {
    eprintln!("$ slotproof cluster {line} --yes");
    let out = succeeds(&format!("cluster {line} --yes"))?;
    eprint!("{}{}", out.stdout, out.stderr);
    assert!(out.stdout.contains("[OK]"), "{}", out.text());
    Ok(())
}

fn is_master(node: &Node) -> io::Result<bool> {
    Ok(node.ask("INFO replication")?.text().is_some_and(|it| it.contains("role:master")))
}

struct Site {
    cluster: Cluster,
    program: Program,
}

impl Site {
    /// Creates three shards. Each host has a master and a replica.
    fn create(program: &Program, options: &[&str]) -> io::Result<Self> {
        let mut site = Self { cluster: Cluster::with_defaults(options)?, program: program.clone() };
        let nodes = (0..6).map(|at| site.start_node(at % 3)).collect::<io::Result<Vec<_>>>()?;
        change(&format!("create {} --replicas 1", nodes.join(" ")))?;
        Ok(site)
    }

    fn start_node(&mut self, host: u8) -> io::Result<String> {
        let at = self.cluster.add_at(&self.program, Ipv4Addr::new(127, 0, 0, 2 + host))?;
        Ok(self.address(at))
    }

    fn address(&self, at: usize) -> String {
        self.cluster.nodes[at].address()
    }

    fn entry(&self) -> String {
        self.cluster.live().next().expect("a node runs").address()
    }

    fn client(&self) -> io::Result<Client> {
        Client::new(&[self.entry()])
    }

    /// Waits until the audit finds no problem, as an operator does before the next node restarts.
    fn await_health(&self) -> io::Result<()> {
        self.await_audit("")
    }

    fn await_audit(&self, options: &str) -> io::Result<()> {
        self.cluster.wait_settled()?;
        let is_linked = |node: &Node| {
            Ok(node.ask("INFO replication")?.text().is_some_and(|it| !it.contains("link_status:down")))
        };
        self.cluster.wait("each replica has its link", |all| all.all(is_linked))?;
        // Of four masters on three hosts, two always share one.
        let audit = format!("audit {} --ignore majority-on-one-host{options}", self.entry());
        self.cluster.wait("the audit passes", |_| succeeds(&audit).map(|_| true))
    }

    /// Checks that this number of masters have equal shares of the slots.
    fn has_shards(&self, shards: usize) -> io::Result<()> {
        let client = self.client()?;
        let mut owners =
            Vec::from_iter((0..16_384).map(|slot| client.home(slotproof_model::Slot::new(slot))));
        owners.sort();
        let shares = Vec::from_iter(owners.chunk_by(|a, b| a == b).map(<[_]>::len));
        assert!(shares.iter().all(|share| share.abs_diff(16_384 / shards) <= 1), "{shares:?}");
        Ok(())
    }
}

fn week(program: &Program, data: DataSet) -> io::Result<()> {
    week_with(program, &[], data)
}

fn week_with(program: &Program, options: &[&str], data: DataSet) -> io::Result<()> {
    let mut site = Site::create(program, options)?;
    let entry = site.address(0);
    data.write(&mut site.client()?)?;
    let application = Application::start(site.client()?);
    let is_whole = |site: &Site, shards| {
        application.check()?;
        site.await_health()?;
        site.has_shards(shards)?;
        data.verify(&mut site.client()?)
    };

    // Grow. Each command follows the one before it at once, as in a script.
    let (master, replica) = (site.start_node(0)?, site.start_node(1)?);
    change(&format!("add-node {master} {entry}"))?;
    change(&format!("add-node {replica} {entry} --master-id {master}"))?;
    change(&format!("reshard {entry} --to {master} --ranges 0-99"))?;
    change(&format!("rebalance {entry}"))?;
    change(&format!("failover {replica}"))?;
    assert!(is_master(&site.cluster.nodes[7])?);
    is_whole(&site, 4)?;

    for at in 0..site.cluster.nodes.len() {
        eprintln!("{} restarts", site.address(at));
        assert!(site.cluster.nodes[at].terminate()?.success());
        site.cluster.nodes[at].restart()?;
        site.await_health()?;
        application.check()?;
    }

    let (old, new) = (site.address(1), site.start_node(1)?);
    change(&format!("replace {old} {new}"))?;
    site.cluster.nodes[1].terminate()?;

    let backup = site.cluster.dir().join("backup");
    let before_backup = application.check()?;
    change(&format!("backup {entry} {}", backup.display()))?;
    let after_backup = application.check()?;

    // Shrink. A restart may have changed the roles in the fourth shard.
    let leaving = if is_master(&site.cluster.nodes[7])? { [6, 7] } else { [7, 6] };
    change(&format!("rebalance {entry} --weight {}=0", site.address(leaving[1])))?;
    for at in leaving {
        change(&format!("del-node {entry} {}", site.address(at)))?;
        site.cluster.nodes[at].terminate()?;
    }
    is_whole(&site, 3)?;

    let second = Site::create(program, options)?;
    change(&format!("restore {} {}", second.address(0), backup.display()))?;
    is_whole(&second, 3)?;
    is_between(&mut second.client()?, &before_backup, &after_backup)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_small_week_on_slotproof() -> io::Result<()> {
    week(&slotproof(), SMALL)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 80 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_small_week_without_the_guarantee() -> io::Result<()> {
    week_with(&slotproof(), &["--cluster-linearizable", "no"], SMALL)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 275 s, needs Valkey 9.1")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_small_week_on_valkey() -> io::Result<()> {
    week(&valkey(), SMALL)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 200 s, needs Redis 8.8")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_small_week_on_redis() -> io::Result<()> {
    week(&redis_8(), SMALL)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 1800 s")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_week_with_a_million_keys_on_slotproof() -> io::Result<()> {
    week(&slotproof(), LARGE)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 1500 s, needs Valkey 9.1")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_week_with_a_million_keys_on_valkey() -> io::Result<()> {
    week(&valkey(), LARGE)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 1500 s, needs Redis 8.8")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_week_with_a_million_keys_on_redis() -> io::Result<()> {
    week(&redis_8(), LARGE)
}

fn send(connection: &mut Connection, requests: &[Words]) -> io::Result<Vec<Value>> {
    requests.iter().map(|words| connection.call(words)).collect()
}

#[test]
#[ignore = "slow"]
fn the_comparison_notices_each_change_of_an_entry() -> io::Result<()> {
    let cluster = Cluster::start(1, &slotproof(), &[], false)?;
    cluster.form(1)?;
    let (node, mut connection) = (&cluster.nodes[0], cluster.nodes[0].connect()?);
    let of_values = [
        (Kind::String, "SETRANGE k 9 xyz"),
        (Kind::Counter, "INCR k"),
        (Kind::Hash, "HSET k field:1 x"),
        (Kind::List, "LMOVE k k LEFT RIGHT"),
        (Kind::Set, "SPOP k"),
        (Kind::SetOfNumbers, "SADD k -1"),
        (Kind::SortedSet, "ZPOPMAX k"),
        (Kind::Stream, "XDEL k 2-1"),
        (Kind::Stream, "XACK k workers 1-1"),
        (Kind::Stream, "XGROUP SETID k workers 0"),
    ];
    for (kind, of_value) in of_values {
        let entry = Entry::new("k".into(), kind, 3, true);
        send(&mut connection, &entry.writes())?;
        for (line, wanted) in [
            ("PING", None),
            ("PERSIST k", Some(Difference::Expiry)),
            (of_value, Some(Difference::Value)),
            ("DEL k", Some(Difference::Missing)),
        ] {
            node.ask(line)?;
            assert_eq!(entry.difference(&send(&mut connection, &entry.reads())?), wanted, "{kind:?}: {line}");
        }
    }
    Ok(())
}
