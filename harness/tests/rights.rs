//! Runs each task with just the rights that docs/server/users.md lists for it, and then without each of them.
//!
//! The user `default` keeps all rights, so that the test can look at the nodes.

mod nodes;

use std::io;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, PLAN_LIMIT, redis_8, slotproof, tool, valkey};

const PAGE: &str = include_str!("../../docs/server/users.md");
const PASSWORD: &str = "secret";

const PLAN: &str = "plan FROM reshard --from FROM --to TO --crashes 0";
/// A time limit that leaves out the search of a plan. The search asks no node.
const NO_SEARCH: &str = "0s";
/// The exit status of a plan that has left something out.
const NOT_FINISHED: i32 = 3;

/// The risks that each cluster of these tests has.
const RISKS: &str =
    "master-without-replica,shard-on-one-host,majority-on-one-host,known-bug,master-not-replaceable";

/// Writes that make one key of each type in slot 0.
const WRITES: [&str; 6] = [
    "SET {06S}string v",
    "RPUSH {06S}list v",
    "SADD {06S}set v",
    "HSET {06S}hash f v",
    "ZADD {06S}zset 1 v",
    "XADD {06S}stream 1-1 f v",
];

/// Returns the rules in the lines with these labels, in the block below a heading of the page.
fn listed(task: &str, labels: &[&str]) -> Vec<&'static str> {
    let (_, section) = PAGE.split_once(&format!("\n### {task}\n")).expect(task);
    let lines = section.split("```").nth(1).expect("a block").lines().filter_map(|line| line.split_once(':'));
    lines
        .filter(|(label, _)| labels.contains(label))
        .flat_map(|(_, rules)| rules.split_whitespace())
        .collect()
}

/// Three masters and a replica of the first one. Slot 0 has keys, and goes back and forth between the
/// first two masters.
struct Stage {
    cluster: Cluster,
    /// The label of their program on the page.
    server: &'static str,
}

impl Stage {
    fn new(program: &Program, server: &'static str) -> io::Result<Self> {
        let options = [
            ["--cluster-node-timeout", "60000"],
            ["--repl-diskless-sync-delay", "0"],
            ["--cluster-replica-no-failover", "yes"],
            ["--masteruser", "node"],
            ["--masterauth", PASSWORD],
        ];
        let stage = Self { cluster: Cluster::start(4, program, &options.concat(), false)?, server };
        let of_nodes =
            if server == "redis" { &["replica"][..] } else { &["replica", "node that starts", "migration"] };
        stage.grant("node", &stage.rights(of_nodes, true))?;
        stage.cluster.form(3)?;
        let [first, .., replica] = &stage.cluster.nodes[..] else { unreachable!("there are four nodes") };
        replica.ask(&format!("CLUSTER REPLICATE {}", first.id()?))?;
        WRITES.iter().try_for_each(|write| first.ask(write).map(drop))?;
        stage.cluster.wait("all nodes know the replica, and it has the keys", |c| {
            // A new connection brings a heartbeat at once.
            for master in &c.nodes[..3] {
                replica.ask(&format!("CLUSTER MEET 127.0.0.1 {}", master.port))?;
            }
            let is_known = c.all(|node| Ok(node.view()?.iter().any(|seen| seen.flags.contains("slave"))))?;
            Ok(is_known && keys(replica)? == WRITES.len())
        })?;
        Ok(stage)
    }

    /// Returns the rights that these tasks always need, or also those that they need at times.
    fn rights(&self, tasks: &[&str], at_times: bool) -> Vec<&'static str> {
        let labels = ["all", "journal", self.server, if at_times { "at times" } else { "all" }];
        let mut rights: Vec<_> = tasks.iter().flat_map(|task| listed(task, &labels)).collect();
        rights.sort_unstable();
        rights.dedup();
        rights
    }

    /// Gives a user just these rights at all nodes.
    fn grant(&self, user: &str, rights: &[&str]) -> io::Result<()> {
        let request = format!("ACL SETUSER {user} reset on >{PASSWORD} {}", rights.join(" "));
        self.cluster.live().try_for_each(|node| node.ask(&request).and(node.ask("ACL LOG RESET")).map(drop))
    }

    /// Returns the master that has the keys, and the other one.
    fn ends(&self) -> io::Result<[&Node; 2]> {
        let [first, second] = [0, 1].map(|n| &self.cluster.nodes[n]);
        let owns = |seen: &slotproof::lab::cluster::Seen| {
            seen.flags.contains("myself") && seen.slots.iter().any(|it| it == "0" || it.starts_with("0-"))
        };
        Ok(if first.view()?.iter().any(owns) { [first, second] } else { [second, first] })
    }

    /// Runs the tool as the user `tool`. `FROM` and `TO` stand for the addresses of [`Self::ends`].
    fn tool(&self, line: &str) -> io::Result<Output> {
        let [from, to] = self.ends()?.map(Node::address);
        let verbose = if line.starts_with("audit") { "" } else { " --verbose" };
        let line =
            format!("{line}{verbose} --user tool -a {PASSWORD}").replace("FROM", &from).replace("TO", &to);
        run(&tool().to_string_lossy(), &line.split(' ').collect::<Vec<_>>(), "", LIMIT)
    }

    /// Finishes a move that has stopped, and checks that one master has all keys.
    fn has_all_keys(&self) -> io::Result<()> {
        let is_open =
            |node: &Node| Ok(node.view()?.iter().flat_map(|seen| &seen.slots).any(|it| it.contains('[')));
        if !self.cluster.all(|node| is_open(node).map(|is_open| !is_open))? {
            self.grant("tool", &["~*", "+@all"])?;
            self.tool("cluster fix FROM --yes")?.success()?;
        }
        self.cluster.wait_settled()?;
        let [owner, other] = self.ends()?;
        assert_eq!(keys(owner)?, WRITES.len());
        self.cluster.wait("the copies are deleted", |c| {
            Ok(keys(other)? == 0 && keys(&c.nodes[3])? == keys(&c.nodes[0])?)
        })
    }

    /// Runs a command of the tool with the rights of these tasks, and then without each right of `tried`.
    /// The tool must say more than it says to an administrator then, and only then.
    fn try_rights(&self, tasks: &[&str], tried: &[&str], line: &str) -> io::Result<()> {
        let mut mistakes = Vec::new();
        let run_with = |rights: &[&str]| {
            self.grant("tool", rights)?;
            let out = self.tool(line)?;
            let denied = self.cluster.live().map(denied).collect::<io::Result<Vec<_>>>()?.concat();
            self.has_all_keys().map(|()| (out, denied))
        };
        let (usual, _) = run_with(&["~*", "&*", "+@all"])?;
        assert!(matches!(usual.status.code(), Some(0 | NOT_FINISHED)), "{}", usual.text());
        let is_usual = |out: &Output| out.status == usual.status && complaints(out) == complaints(&usual);
        let needed = self.rights(tasks, false);
        for (rights, is_complete) in [(&self.rights(tasks, true), true), (&needed, false)] {
            let (out, denied) = run_with(rights)?;
            if !is_usual(&out) || is_complete && !denied.is_empty() {
                mistakes.push(format!("with {rights:?}, the nodes deny {denied:?}:\n{}", out.text()));
            }
        }
        for right in tried {
            let (out, denied) = run_with(&without(&needed, right))?;
            let has_failed = !out.status.success() && out.status != usual.status;
            let says_more = complaints(&out).iter().zip(complaints(&usual)).any(|(now, usual)| *now > usual);
            if denied.is_empty() || !has_failed && !says_more {
                mistakes.push(format!("{right} is not needed, or is not missed:\n{}", out.text()));
            }
        }
        assert!(mistakes.is_empty(), "{} at {}:\n{}", line, self.server, mistakes.join("\n"));
        Ok(())
    }

    fn try_audit(&self) -> io::Result<()> {
        let line = format!("audit FROM --timeout 60s --ignore {RISKS}");
        self.try_rights(&["audit"], &self.rights(&["audit"], false), &line)
    }

    fn try_plan(&self) -> io::Result<()> {
        let line = format!("{PLAN} --max-time {NO_SEARCH}");
        self.try_rights(&["plan"], &self.rights(&["plan"], false), &line)
    }

    fn try_atomic(&self) -> io::Result<()> {
        self.try_rights(&["plan", "each change"], &self.rights(&["plan"], false), &reshard("atomic"))
    }

    fn try_key_by_key(&self) -> io::Result<()> {
        let tasks = [
            "plan",
            "each change",
            if self.server == "slotproof" { "reshard key by key" } else { "guarded move" },
        ];
        // These rights serve only to find out whether a job is possible.
        let mut tried =
            without(&without(&self.rights(&tasks, false), "+acl|dryrun"), "+cluster|migrateslots");
        // Only one direction has a journal here. `guarded.rs` takes each of its rights away.
        tried.retain(|right| !listed("guarded move", &["journal"]).contains(right));
        // PUBLISH counts the subscribers too.
        tried.retain(|right| self.server == "slotproof" || *right != "+pubsub|numsub");
        self.try_rights(&tasks, &tried, &reshard("key-by-key"))
    }

    fn try_tool(&self) -> io::Result<()> {
        self.try_audit()?;
        self.try_plan()?;
        self.try_atomic()?;
        self.try_key_by_key()
    }
}

fn reshard(way: &str) -> String {
    let options = format!("--migration {way} --yes --accept-crashes --plan-time {PLAN_LIMIT}");
    format!("cluster reshard FROM --to TO --ranges 0 {options}")
}

fn without<'a>(rights: &[&'a str], right: &str) -> Vec<&'a str> {
    rights.iter().copied().filter(|it| *it != right).collect()
}

/// Counts each phrase with which the tool says that something is not known or not possible.
fn complaints(out: &Output) -> [usize; 4] {
    ["not known", "does not show", "refuses CLUSTER", "does not list its jobs"]
        .map(|text| out.text().matches(text).count())
}

/// Returns the commands and keys that a node has denied.
fn denied(node: &Node) -> io::Result<Vec<String>> {
    let Value::Array(entries) = node.ask("ACL LOG")? else { return Ok(Vec::new()) };
    let object = |entry: &Value| if let Value::Array(fields) = entry { fields.get(7)?.text() } else { None };
    Ok(entries.iter().filter_map(object).collect())
}

/// Returns the number of keys that a node holds. A node that loads its data holds none.
fn keys(node: &Node) -> io::Result<usize> {
    Ok(match node.connect()?.call(&["DBSIZE"])? {
        Value::Int(keys) => keys as usize,
        _ => 0,
    })
}

#[test]
#[ignore = "slow"]
fn audit_and_plan_need_the_listed_rights() -> io::Result<()> {
    let stage = Stage::new(&slotproof(), "slotproof")?;
    stage.try_audit()?;
    stage.try_plan()?;
    stage.grant("tool", &stage.rights(&["plan"], false))?;
    stage.tool(&format!("{PLAN} --max-time {PLAN_LIMIT}"))?.success().map(drop)
}

#[test]
#[ignore = "long: 10 s"]
fn a_hand_over_needs_the_listed_rights() -> io::Result<()> {
    Stage::new(&slotproof(), "slotproof")?.try_atomic()
}

#[test]
#[ignore = "long: 25 s"]
fn a_move_key_by_key_needs_the_listed_rights() -> io::Result<()> {
    Stage::new(&slotproof(), "slotproof")?.try_key_by_key()
}

#[test]
#[ignore = "long: 30 s, needs Valkey 9.1"]
fn valkey_needs_the_listed_rights() -> io::Result<()> {
    Stage::new(&valkey(), "valkey")?.try_tool()
}

#[test]
#[ignore = "long: 25 s, needs Redis 8.8"]
fn redis_needs_the_listed_rights() -> io::Result<()> {
    Stage::new(&redis_8(), "redis")?.try_tool()
}

#[test]
fn no_command_passes_over_jobs_that_it_may_not_list() -> io::Result<()> {
    let stage = Stage::new(&slotproof(), "slotproof")?;
    stage.grant("tool", &["~*", "+@all", "-cluster|getslotmigrations"])?;
    let replica = stage.cluster.nodes[3].address();
    let says = |line: &str, text: &str| -> io::Result<()> {
        let out = stage.tool(line)?;
        assert!(out.text().contains(text) && out.text().contains("NOPERM"), "{line}: {}", out.text());
        Ok(())
    };
    for (line, text) in [
        ("plan FROM fix".to_string(), "not known whether a node has jobs"),
        (
            format!("plan {replica} failover --max-time {NO_SEARCH}"),
            "not known whether an atomic migration is under way",
        ),
    ] {
        says(&line, text)?;
    }
    let out = stage.tool(&format!("cluster failover {replica}"))?;
    assert!(out.status.code() == Some(3) && out.stderr.contains("nothing was sent"), "{}", out.text());
    assert!(
        stage.cluster.nodes[3].ask("INFO replication")?.text().is_some_and(|it| it.contains("role:slave"))
    );
    says(&format!("cluster del-node TO {replica}"), "not known whether a node has jobs")
}
