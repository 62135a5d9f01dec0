//! `fix` with the addresses of all nodes. After each repair all values must be there, the audit must
//! find nothing, and a second run must change nothing.

mod without_history;

use std::net::Ipv4Addr;
use std::{fs, io};

use slotproof::admin::resp::Value;
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::dataset::DataSet;
use slotproof::lab::tools::{Output, run};

use self::without_history::{
    a_lost_change, a_lost_file_beside_deletions, a_lost_file_during_the_wait, deletions_before_a_repetition,
    deletions_during_a_repetition, deletions_during_an_introduction, expiry_before_an_introduction,
    two_heirs,
};
use crate::support::{
    LIMIT, done, key_of, redis_8, refused, says, slotproof, tool, valkey, with_default_guarantee,
};

const DATA: DataSet = DataSet(300);
/// The hosts of three masters, and then those of their replicas.
const SPREAD: [u8; 6] = [2, 3, 4, 3, 4, 2];

struct Site {
    cluster: Cluster,
    program: Program,
}

impl Site {
    fn new(program: Program, hosts: &[u8], options: &[&str]) -> io::Result<Self> {
        // In protected mode, some servers accept no replica from another loopback address.
        let usual =
            ["--protected-mode", "no", "--cluster-node-timeout", "4000", "--repl-diskless-sync-delay", "0"];
        let mut site = Self { cluster: Cluster::new(&[&usual, options].concat(), false)?, program };
        hosts.iter().try_for_each(|host| site.start(*host).map(drop))?;
        site.cluster.form(3)?;
        for (master, replica) in site.cluster.nodes.iter().zip(&site.cluster.nodes[3..]) {
            replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
        }
        site.cluster.wait("the replicas are known and linked", |c| {
            c.all(|it| {
                let is_linked = !text(it, "INFO replication")?.contains("link_status:down");
                Ok(is_linked && text(it, "CLUSTER NODES")?.matches("slave").count() == hosts.len() - 3)
            })
        })?;
        site.await_members()?;
        DATA.write(&mut site.client()?)?;
        for (n, master) in site.cluster.nodes[..hosts.len() - 3].iter().enumerate() {
            let mut connection = master.connect()?;
            connection.ask(&["SET", &key_of(6000 * n as u16, 0), "old"])?;
            connection.ask(&["WAIT", "1", "0"])?;
        }
        Ok(site)
    }

    fn await_members(&self) -> io::Result<()> {
        self.cluster.wait("each node with the setting is a member", |c| {
            c.all(|it| Ok(!text(it, "CLUSTER INFO")?.contains("cluster_view_ready:0")))
        })
    }

    fn start(&mut self, host: u8) -> io::Result<usize> {
        self.cluster.add_at(&self.program, Ipv4Addr::new(127, 0, 0, host))
    }

    fn address(&self, node: usize) -> String {
        self.cluster.nodes[node].address()
    }

    fn addresses(&self) -> Vec<String> {
        self.cluster.live().map(Node::address).collect()
    }

    fn client(&self) -> io::Result<Client> {
        Client::new(&self.addresses())
    }

    /// Runs the tool, and checks its status. ALL stands for the running nodes, and ONE for the first.
    fn tool(&self, line: &str, status: i32) -> io::Result<Output> {
        let all = self.addresses();
        let line = line.replace("ALL", &all.join(" ")).replace("ONE", &all[0]);
        let out = run(&tool().to_string_lossy(), &Vec::from_iter(line.split(' ')), "", LIMIT)?;
        eprintln!("$ slotproof {line}\n{}{}", out.stdout, out.stderr);
        assert_eq!(out.status.code(), Some(status), "{line}");
        Ok(out)
    }

    /// A node refuses SAVE until the process of its last synchronisation has ended.
    fn save(&self, nodes: &[usize]) -> io::Result<()> {
        self.cluster.wait("the nodes have saved", |c| {
            nodes.iter().try_for_each(|n| c.nodes[*n].ask("SAVE").map(drop)).map(|()| true)
        })
    }

    fn save_and_kill(&mut self, nodes: &[usize]) -> io::Result<()> {
        self.save(nodes)?;
        nodes.iter().for_each(|n| self.cluster.nodes[*n].kill());
        Ok(())
    }

    /// The replica of the first shard has a newer snapshot than its master.
    fn stop_with_newer_replica(&mut self) -> io::Result<()> {
        self.save(&[0])?;
        let mut master = self.cluster.nodes[0].connect()?;
        master.ask(&["SET", &key_of(0, 0), "new"])?;
        master.ask(&["WAIT", "1", "0"])?;
        self.save_and_kill(&[3, 4, 5, 1, 2])?;
        self.cluster.nodes[0].kill();
        Ok(())
    }

    fn restart_without_conf(&mut self, nodes: &[usize]) -> io::Result<()> {
        for n in nodes {
            fs::remove_file(self.cluster.nodes[*n].dir.join("nodes.conf"))?;
            self.cluster.nodes[*n].restart()?;
        }
        self.await_loading()
    }

    /// Starts a node on another host, with the files of a stopped one.
    fn relocate(&mut self, old: usize, host: u8) -> io::Result<()> {
        let new = self.start(host)?;
        self.cluster.nodes[new].dir = self.cluster.nodes[old].dir.clone();
        self.cluster.nodes[new].restart()
    }

    fn await_append_only_files(&self) -> io::Result<()> {
        self.cluster.wait("the files are whole", |c| {
            c.all(|it| {
                let info = text(it, "INFO persistence")?;
                Ok(info.contains("aof_rewrite_in_progress:0") && info.contains("aof_rewrite_scheduled:0"))
            })
        })
    }

    fn await_loading(&self) -> io::Result<()> {
        self.cluster.wait("all nodes have loaded", |c| c.all(|it| it.ask("DBSIZE").map(|_| true)))
    }

    /// Returns what each node says about its peers, its role and its slots.
    fn roles(&self) -> io::Result<Vec<String>> {
        let role = |node: &Node| {
            let view = node.view()?;
            let own = view.iter().find(|it| it.flags.contains("myself")).expect("its own line");
            Ok(format!("{} {} {:?}", view.len(), own.master, own.slots))
        };
        self.cluster.live().map(role).collect()
    }

    /// Checks that the plan has this text, and that `fix` heals the cluster.
    fn heals(&self, planned: &str) -> io::Result<()> {
        says(&self.tool("plan fix ALL", 1)?, &[planned]);
        self.is_healed_by("cluster fix ALL --yes")
    }

    fn is_healed_by(&self, line: &str) -> io::Result<()> {
        says(&self.tool(line, 0)?, &["[OK] The cluster is in order."]);
        assert!(self.cluster.all(|it| Ok(!text(it, "CLUSTER INFO")?.contains("cluster_view_is_member:0")))?);
        says(&self.tool("audit ONE", 0)?, &["6 nodes answer, 0 do not", "the 3 masters"]);
        DATA.verify(&mut self.client()?)?;
        self.cluster.wait("each MEET is answered", |c| {
            c.all(|it| Ok(!text(it, "CLUSTER NODES")?.contains("handshake")))
        })?;
        let roles = self.roles()?;
        // Any change would need an answer.
        says(&self.tool("cluster fix ALL", 0)?, &["[OK] The cluster is in order."]);
        assert_eq!(self.roles()?, roles);
        Ok(())
    }

    fn first_value(&self) -> io::Result<Value> {
        let key = key_of(0, 0);
        self.client()?.call(key.as_bytes(), &["GET", &key]).done()
    }
}

fn text(node: &Node, request: &str) -> io::Result<String> {
    Ok(node.ask(request)?.text().unwrap_or_default())
}

fn new_addresses(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[3, 4, 5, 0, 1, 2])?;
    (0..6).try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.await_loading()?;
    site.cluster.wait("each node suspects its peers, or waits for one", |c| {
        c.all(|it| {
            Ok(text(it, "CLUSTER NODES")?.matches("fail").count() == 5
                || text(it, "INFO")?.contains("no-witness"))
        })
    })?;
    site.heals("Tell all nodes the new addresses")?;
    assert!(
        site.cluster.all(|it| Ok(!text(it, "CLUSTER INFO")?.contains("auth-req_sent")))?,
        "an election has begun"
    );
    Ok(())
}

/// The members that go on have each write, so `fix` has no doubt.
#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn default_nodes_that_have_all_crashed_are_healed_at_new_addresses() -> io::Result<()> {
    let mut site = Site::new(with_default_guarantee(), &SPREAD, &["--appendonly", "yes"])?;
    site.cluster.nodes.iter_mut().for_each(Node::kill);
    (0..6).try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.cluster
        .wait("all nodes have loaded", |c| c.all(|it| Ok(text(it, "INFO")?.contains("\nloading:0"))))?;
    site.is_healed_by("cluster fix ALL --yes")
}

fn new_addresses_and_newer_replica(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.stop_with_newer_replica()?;
    (0..6).try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.await_loading()?;
    let rescue = format!("cluster failover {} --takeover", site.address(9));
    assert!(site.tool("cluster fix ALL --yes", 1)?.stderr.contains(&rescue));
    assert!(text(&site.cluster.nodes[9], "INFO")?.contains("link_status:down"));
    Ok(())
}

fn one_new_address(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[3])?;
    site.relocate(3, 9)?;
    site.cluster.wait("its peers have the address", |c| {
        c.all(|it| Ok(it.port == c.nodes[6].port || text(it, "CLUSTER NODES")?.contains(&site.address(6))))
    })?;
    site.cluster.wait("it has its link", |c| Ok(text(&c.nodes[6], "INFO")?.contains("link_status:up")))?;
    // With one address, `fix` only reports a replica that is no member yet.
    site.await_members()?;
    site.is_healed_by("cluster fix ONE")
}

/// A replica is recreated at its address, and a master at a new one.
fn recreated_nodes(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    let replica = &mut site.cluster.nodes[4];
    replica.kill();
    fs::remove_dir_all(&replica.dir).and_then(|()| fs::create_dir(&replica.dir))?;
    replica.restart()?;
    site.cluster.nodes[0].kill();
    site.start(SPREAD[0])?;
    site.heals("is not in order")
}

/// The replica does not copy the empty node at once, and no election replaces its master.
fn recreated_master(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.cluster.nodes[3].ask("CONFIG SET cluster-replica-no-failover yes")?;
    let master = &mut site.cluster.nodes[0];
    master.set("repl-diskless-sync-delay", "600")?;
    master.kill();
    fs::remove_dir_all(&master.dir).and_then(|()| fs::create_dir(&master.dir))?;
    master.restart()?;
    says(&site.tool("plan fix ALL", 1)?, &[&format!("Promote {}", site.address(3))]);
    site.tool("cluster fix ALL --yes", 0)?;
    site.cluster.nodes[3].ask("CONFIG SET cluster-replica-no-failover no")?;
    site.cluster
        .wait("all know that", |c| c.all(|it| Ok(!text(it, "CLUSTER NODES")?.contains("nofailover"))))?;
    site.is_healed_by("cluster fix ALL")
}

fn missing_replicas(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    let removed = site.tool(&format!("cluster del-node ONE {}", site.address(3)), 0)?;
    says(&removed, &[&format!("[RISK] New: master-without-replica: {} has", site.address(0))]);
    site.cluster.nodes[3].kill();
    site.start(SPREAD[3])?;
    let planned = format!("Make the empty node {} a replica of {}", site.address(6), site.address(0));
    says(&site.tool("plan fix ALL", 1)?, &[&planned]);
    site.is_healed_by("plan fix ALL --yes")
}

fn crowded_hosts(program: Program) -> io::Result<()> {
    let site = Site::new(program, &[2, 2, 3, 4, 4, 3], &[])?;
    let roles = site.roles()?;
    let plain = site.tool("cluster fix ONE --yes", 0)?;
    says(&plain, &["[RISK] shard-on-one-host", "[RISK] majority-on-one-host"]);
    says(&site.tool("cluster fix ALL", 1)?, &["in a manual failover"]);
    assert_eq!(site.roles()?, roles);
    let audit = site.tool("audit ONE", 1)?.stdout;
    let command = audit.lines().find_map(|line| line.strip_prefix("    Run: slotproof ")).expect("a command");
    site.is_healed_by(&format!("{command} --yes"))
}

fn no_conf(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.stop_with_newer_replica()?;
    site.restart_without_conf(&[0, 1, 2, 3, 4, 5])?;
    let (roles, all) = (site.roles()?, site.addresses());
    refused(&["fix", &all[0], "--yes"], "seems to have lost its nodes.conf");
    refused(&["fix", &all[0], &all[1], &all[3], "--yes"], "a shard seems to be missing");
    assert_eq!(site.roles()?, roles);
    site.heals(&format!("Make {} a replica of {}, which has had all its writes", all[0], all[3]))?;
    assert_eq!(site.first_value()?.text().as_deref(), Some("new"));
    Ok(())
}

/// Append-only files have no history. The copies of two shards are equal, and those of the first differ.
fn no_conf_and_no_history(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &["--appendonly", "yes"])?;
    site.await_append_only_files()?;
    site.cluster.nodes[3..].iter_mut().try_for_each(|it| it.terminate().map(drop))?;
    site.cluster.nodes[0].ask(&format!("SET {} new", key_of(0, 0)))?;
    site.cluster.nodes[..3].iter_mut().try_for_each(|it| it.terminate().map(drop))?;
    site.restart_without_conf(&[0, 1, 2, 3, 4, 5])?;
    let (roles, all) = (site.roles()?, site.addresses());
    assert!(site.tool("cluster fix ALL --yes", 1)?.stderr.contains("Their keys differ"));
    assert_eq!(site.roles()?, roles);
    done(&["fix", &all[0], &all[1], &all[2], &all[4], &all[5], "--yes"])?;
    site.is_healed_by("cluster fix ALL --yes --discard-last-copy")?;
    assert_eq!(site.first_value()?.text().as_deref(), Some("new"));
    Ok(())
}

/// A master comes back before any election, and so does the replica of another one.
fn some_without_conf(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[4, 0])?;
    site.restart_without_conf(&[4, 0])?;
    site.is_healed_by("cluster fix ALL --yes")
}

fn only_copy_without_conf(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD[..3], &[])?;
    site.save_and_kill(&[1])?;
    site.restart_without_conf(&[1])?;
    SPREAD[..3].iter().try_for_each(|host| site.start(*host).map(drop))?;
    site.heals(&format!("Make {} the master of the 5461 slots", site.address(1)))
}

/// An outdated replica has taken over while all nodes were apart.
fn new_addresses_and_stale_successor(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[3])?;
    site.cluster.nodes[0].ask(&format!("SET {} late", key_of(0, 1)))?;
    site.save_and_kill(&[4, 5, 0, 1, 2])?;
    (0..6).try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.await_loading()?;
    site.tool(&format!("cluster failover {} --takeover", site.address(9)), 0)?;
    let (roles, others) = (site.roles()?, site.addresses()[1..].join(","));
    for line in ["cluster fix ALL --yes".into(), format!("cluster fix ONE --node {others} --yes")] {
        assert!(site.tool(&line, 1)?.stderr.contains(&format!("{} would delete its", site.address(6))));
        assert_eq!(site.roles()?, roles);
    }
    Ok(())
}

/// The second master gets the address of the first one, whose replica then copies the wrong shard.
fn reused_address(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[3, 4, 5, 0, 1, 2])?;
    [0, 2, 4, 5].into_iter().try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.cluster.nodes[0].dir = site.cluster.nodes[1].dir.clone();
    site.cluster.nodes[0].restart()?;
    site.relocate(3, SPREAD[3] + 10)?;
    site.cluster
        .wait("the replica has copied", |c| Ok(text(&c.nodes[10], "INFO")?.contains("link_status:up")))?;
    let fixed = site.tool("cluster fix ALL --yes", 0)?;
    assert!(!fixed.text().contains("--takeover"), "{}", fixed.text());
    assert_eq!(site.first_value()?.text().as_deref(), Some("old"));
    DATA.verify(&mut site.client()?)
}

/// No election can replace them, because no voter is left.
fn masters_without_conf(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[0, 1, 2, 3, 4, 5])?;
    site.restart_without_conf(&[0, 1, 2])?;
    site.cluster.nodes[3..].iter_mut().try_for_each(Node::restart)?;
    site.await_loading()?;
    site.is_healed_by("cluster fix ALL --yes")
}

/// The replica has had no link since its start, so it is not elected.
fn new_addresses_and_empty_master(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.save_and_kill(&[3, 4, 5, 0, 1, 2])?;
    (1..6).try_for_each(|n| site.relocate(n, SPREAD[n] + 10))?;
    site.start(SPREAD[0] + 10)?;
    site.await_loading()?;
    site.is_healed_by("cluster fix ALL --yes")
}

fn most_masters_recreated(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    site.cluster.nodes[..2].iter_mut().for_each(Node::kill);
    SPREAD[..2].iter().try_for_each(|host| site.start(*host).map(drop))?;
    assert!(site.tool("cluster fix ALL --yes", 1)?.stderr.contains("promotes their replicas without votes"));
    site.is_healed_by("cluster fix ALL --yes --fix-with-unreachable-masters")
}

fn lost_shard(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    for n in [3, 0] {
        site.cluster.nodes[n].kill();
        site.start(SPREAD[n])?;
    }
    assert!(
        site.tool("cluster fix ALL --yes", 1)?
            .stderr
            .contains("no named node has the keys of the 5461 slots")
    );
    site.tool("cluster fix ALL --yes --fix-with-unreachable-masters", 0)?;
    says(&site.tool("audit ONE", 0)?, &["6 nodes answer, 0 do not", "the 3 masters"]);
    Ok(())
}

/// A node keeps the greatest epoch that it has recorded for a peer.
fn overrated_epoch(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &[])?;
    let view = site.cluster.nodes[3].view()?;
    let lowest =
        view.iter().filter(|it| it.flags.contains("master")).min_by_key(|it| it.epoch).expect("a master");
    site.save_and_kill(&[3])?;
    let conf = site.cluster.nodes[3].dir.join("nodes.conf");
    let raise = |line: &str| match line.starts_with(&lowest.id) {
        true => {
            line.replace(&format!(" {} connected", lowest.epoch), &format!(" {} connected", lowest.epoch + 1))
        }
        false => line.to_owned(),
    };
    fs::write(&conf, String::from_iter(fs::read_to_string(&conf)?.lines().map(|line| raise(line) + "\n")))?;
    site.cluster.nodes[3].restart()?;
    site.cluster.wait("it has its link", |c| Ok(text(&c.nodes[3], "INFO")?.contains("link_status:up")))?;
    site.heals("take a config epoch above")
}

/// Two replicas hear of each other only in gossip, so neither has to suspect the other.
fn old_addresses_of_each_other(program: Program) -> io::Result<()> {
    let mut site = Site::new(program, &SPREAD, &["--cluster-node-timeout", "15000"])?;
    site.save_and_kill(&[3, 4])?;
    for (node, other) in [(3, 4), (4, 3)] {
        let (conf, address) = (site.cluster.nodes[node].dir.join("nodes.conf"), site.address(other));
        let old = address.replace("127.0.0.", "127.0.1.");
        fs::write(&conf, fs::read_to_string(&conf)?.replace(&address, &old))?;
    }
    site.cluster.nodes[3..5].iter_mut().try_for_each(Node::restart)?;
    site.await_loading()?;
    site.is_healed_by("cluster fix ALL --yes")
}

/// A case with `slotproof` turns the guarantee off. It needs old data that a node shows, or a failover that stalls.
macro_rules! on_each_server {
    ($($case:ident: $program:ident, $ours:literal, $valkey:literal;)*) => {$(
        mod $case {
            #[test]
            #[cfg_attr(target_os = "linux", ignore = $ours)]
            #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
            fn slotproof() -> std::io::Result<()> {
                super::$case(super::$program())
            }

            #[test]
            #[cfg_attr(target_os = "linux", ignore = $valkey)]
            #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
            fn valkey() -> std::io::Result<()> {
                super::$case(super::valkey())
            }

            #[test]
            #[cfg_attr(target_os = "linux", ignore = "long: 5 s")]
            #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
            fn redis_8() -> std::io::Result<()> {
                super::$case(super::redis_8())
            }
        }
    )*};
}

on_each_server! {
    new_addresses: slotproof, "long: 5 s", "long: 5 s";
    new_addresses_and_newer_replica: slotproof, "long: 5 s", "long: 5 s";
    deletions_before_a_repetition: slotproof, "long: 5 s", "long: 5 s";
    deletions_during_a_repetition: slotproof, "long: 5 s", "needs Valkey 9.1";
    deletions_during_an_introduction: slotproof, "long: 5 s", "long: 5 s";
    expiry_before_an_introduction: slotproof, "long: 5 s", "long: 5 s";
    one_new_address: with_default_guarantee, "long: 5 s", "needs Valkey 9.1";
    recreated_nodes: with_default_guarantee, "slow", "long: 5 s";
    recreated_master: with_default_guarantee, "long: 5 s", "long: 5 s";
    missing_replicas: with_default_guarantee, "slow", "long: 5 s";
    crowded_hosts: with_default_guarantee, "long: 5 s", "needs Valkey 9.1";
    no_conf: with_default_guarantee, "slow", "long: 5 s";
    no_conf_and_no_history: with_default_guarantee, "long: 5 s", "needs Valkey 9.1";
    some_without_conf: with_default_guarantee, "long: 5 s", "long: 5 s";
    only_copy_without_conf: with_default_guarantee, "long: 5 s", "long: 5 s";
    new_addresses_and_stale_successor: slotproof, "long: 5 s", "needs Valkey 9.1";
    new_addresses_and_empty_master: slotproof, "long: 5 s", "long: 5 s";
    most_masters_recreated: slotproof, "long: 5 s", "long: 5 s";
    lost_shard: with_default_guarantee, "long: 5 s", "long: 5 s";
}

macro_rules! on_valkey {
    ($($case:ident),*) => {
        mod on_valkey {
            $(#[test]
            #[cfg_attr(target_os = "linux", ignore = "long: 5 s, needs Valkey 9.1")]
            #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
            fn $case() -> std::io::Result<()> {
                super::$case(super::valkey())
            })*
        }
    };
}

on_valkey!(
    reused_address,
    masters_without_conf,
    overrated_epoch,
    old_addresses_of_each_other,
    two_heirs,
    a_lost_change,
    a_lost_file_beside_deletions,
    a_lost_file_during_the_wait
);

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 5 s, needs Redis 8.8")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_replica_of_redis_that_has_copied_another_shard_is_not_rescued() -> io::Result<()> {
    reused_address(redis_8())
}

#[test]
#[ignore = "slow"]
fn what_cannot_become_a_healthy_cluster_is_refused() -> io::Result<()> {
    let [one, other] = [(); 2]
        .map(|()| Cluster::start(2, &with_default_guarantee(), &["--cluster-node-timeout", "1000"], false));
    let (one, mut other) = (one?, other?);
    let [first, second, foreign] = [&one.nodes[0], &one.nodes[1], &other.nodes[0]].map(Node::address);
    refused(&["fix", &first, &second, "--yes"], "slotproof cluster create");
    one.form(2)?;
    other.form(2)?;
    refused(&["fix", &first, &foreign, "--yes"], "belong to different clusters");
    other.nodes[0].kill();
    refused(&["fix", &first, &foreign, "--yes"], "Each named node must answer");
    done(&["fix", "127.0.0.1", &one.nodes[0].port.to_string()])?;
    one.nodes[0].ask("CONFIG SET cluster-preferred-endpoint-type hostname")?;
    says(&done(&["fix", &first])?, &["The audit still reports: unreachable-address"]);
    refused(&["fix", &first, &second], "not in order: unreachable-address");
    Ok(())
}
