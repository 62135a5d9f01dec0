//! Audits and reshards a cluster as it runs in production, and replaces each of its nodes by a Slotproof
//! node while a client writes. The nodes have TLS alone, and a user for each purpose.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::Command;

use super::data::{Client, assert_written};
use super::link::Login;
use crate::support::certificates::Certificates;
use crate::support::{LIMIT, redis_8, says, tool, valkey};
use slotproof::admin::client::Tls;
use slotproof::lab::cluster::{Process, Program, wait_for};
use slotproof::lab::ports::ReservedPort;
use slotproof::lab::tools::{Output, run};

#[test]
#[ignore = "long: 110 s, needs Valkey 9.1"]
fn a_cluster_of_valkey_becomes_one_of_slotproof() -> io::Result<()> {
    becomes_slotproof(&valkey(), "valkey")
}

#[test]
#[ignore = "long: 140 s, needs Redis 8.8"]
fn a_cluster_of_redis_8_becomes_one_of_slotproof() -> io::Result<()> {
    becomes_slotproof(&redis_8(), "redis")
}

const USERS_PAGE: &str = include_str!("../../../docs/server/users.md");
/// The risks of nodes on one machine, and of the old servers.
const RISKS: &str = "shard-on-one-host,majority-on-one-host,known-bug";

/// Returns the rules that the manual lists below these headings, in the lines for these servers.
fn rights(page: &str, headings: &[&str], servers: &[&str]) -> String {
    let block =
        |heading: &&str| page.split_once(&format!("# {heading}\n")).expect(heading).1.split("```").nth(1);
    let lines = headings.iter().flat_map(|heading| block(heading).expect("a block").lines());
    let lines = lines.filter_map(|line| line.split_once(':'));
    let wanted = lines.filter(|(label, _)| ["all", "at times"].contains(label) || servers.contains(label));
    // Redis refuses a second rule for all keys.
    let rules: BTreeSet<&str> = wanted.flat_map(|(_, rules)| rules.split_whitespace()).collect();
    Vec::from_iter(rules).join(" ")
}

/// Returns the lines of a configuration file for the users. The password of each user is its name.
fn users(servers: &[&str]) -> String {
    let listed = |headings: &[&str]| rights(USERS_PAGE, headings, servers);
    let users = [
        ("admin", "~* &* +@all".to_string()),
        ("app", "~{*}:* +@all -@dangerous".into()),
        ("auditor", listed(&["audit"])),
        ("resharder", listed(&["plan", "each change", "reshard by hand-over", "reshard key by key"])),
        ("replacer", listed(&["replace"])),
        ("replica", listed(&["replica", "migration"])),
    ];
    let lines = users.map(|(name, rights)| format!("user {name} on >{name} {rights}\n"));
    format!("user default off\n{}masteruser replica\nmasterauth replica\n", lines.concat())
}

/// Servers with equal configurations.
struct Site {
    servers: Vec<(Process, [ReservedPort; 2])>,
    /// The label of the old server in the lists of rights.
    label: &'static str,
    certificates: Certificates,
    dir: tempfile::TempDir,
}

impl Site {
    fn login(&self, user: &str) -> io::Result<Login> {
        let tls = Tls::new(self.certificates.for_client("client"))?;
        Ok(Login { user: Some((user.into(), user.into())), tls: Some(tls) })
    }

    /// Starts a server, and returns its address.
    fn start(&mut self, program: &Path, leading: &[&str], is_clustered: bool) -> io::Result<String> {
        let ports = ReservedPort::for_node()?;
        let port = ports[0].number;
        let dir = self.dir.path().join(port.to_string());
        fs::create_dir(&dir)?;
        let mode = if is_clustered { "cluster-enabled yes\n" } else { "" };
        let common = "bind 127.0.0.1\nsave \"\"\nappendonly yes\nrepl-diskless-sync-delay 0\n";
        let servers = if program == tool() { vec![self.label, "slotproof"] } else { vec![self.label] };
        fs::write(dir.join("server.conf"), [common, mode, &users(&servers)].concat())?;
        let (mut command, log) = (Command::new(program), File::create(dir.join("log"))?);
        command.args(leading).arg(dir.join("server.conf")).args(self.certificates.for_tls_only(port));
        command.current_dir(&dir).stdout(log.try_clone()?).stderr(log);
        self.servers.push((Process(command.spawn()?), ports));
        let (address, admin) = (format!("127.0.0.1:{port}"), self.login("admin")?);
        wait_for("the server answers", || admin.open(&address)?.ask("PING").map(|_| true))?;
        Ok(address)
    }

    /// Runs the tool as this user.
    fn tool(&self, user: &str, line: &str) -> io::Result<Output> {
        let words = format!("{line} --user {user} -a {user}");
        let words: Vec<String> =
            words.split(' ').map(String::from).chain(self.certificates.for_tool()).collect();
        let out = run(&tool().to_string_lossy(), &words, "", LIMIT)?.success();
        let out = out.map_err(|e| io::Error::other(format!("{line}: {e}")))?;
        eprintln!("{line}: {}", out.text());
        // No check may lack a right.
        let doubts = out.stdout.lines().filter(|line| line.starts_with("[WARNING]"));
        let doubts =
            doubts.filter(|line| ["NOPERM", "not known", "does not show"].iter().any(|it| line.contains(it)));
        let doubts: Vec<&str> = doubts.collect();
        assert!(doubts.is_empty(), "{line}: {doubts:?}");
        Ok(out)
    }
}

impl Drop for Site {
    /// Prints the end of each log. Cargo shows this only if the test has failed.
    fn drop(&mut self) {
        for (_, ports) in &self.servers {
            let log = fs::read(self.dir.path().join(format!("{}/log", ports[0].number))).unwrap_or_default();
            let end = String::from_utf8_lossy(&log[log.len().saturating_sub(2000)..]);
            eprintln!("The log of {}:\n{end}", ports[0].number);
        }
    }
}

/// `label` marks the rights for this server in the manual.
fn becomes_slotproof(program: &Program, label: &'static str) -> io::Result<()> {
    let Program::Compatible(server) = program else { panic!("the server has no path") };
    let mut site =
        Site { servers: Vec::new(), label, certificates: Certificates::new(), dir: tempfile::tempdir()? };
    let old: Vec<String> = (0..6).map(|_| site.start(server, &[], true)).collect::<Result<_, _>>()?;
    let new: Vec<String> = (0..6).map(|_| site.start(tool(), &["node"], true)).collect::<Result<_, _>>()?;
    let (admin, app) = (site.login("admin")?, site.login("app")?);
    site.tool("admin", &format!("cluster create {} --replicas 1 --yes", old.join(" ")))?;
    let mut shards = Vec::new();
    for replica in &old[3..] {
        let mut link = admin.open(replica)?;
        wait_for("it replicates", || Ok(link.field("INFO replication", "master_link_status")? == "up"))?;
        shards
            .push([format!("127.0.0.1:{}", link.field("INFO replication", "master_port")?), replica.clone()]);
    }
    let seeds = [old.clone(), new.clone()].concat();
    let mut writes = Client::new(&seeds, &app).fill(true)?;
    let mut writer = Client::new(&seeds, &app).start(true);
    writer.goes_on()?;

    says(
        &site.tool("auditor", &format!("audit {} --timeout 60s --ignore {RISKS}", old[0]))?,
        &["Nothing was found."],
    );
    // These slots have the keys of one tag.
    let plan = "--accept-crashes";
    site.tool(
        "resharder",
        &format!(
            "cluster reshard {} --to {} --ranges 3298-3302 --migration atomic --yes {plan}",
            old[0], old[1]
        ),
    )?;
    writer.goes_on()?;

    // In one shard the master goes first, so that the old server also is a replica of a Slotproof node.
    shards.sort_by_key(|[master, _]| *master != old[1]);
    shards[1..].iter_mut().for_each(|shard| shard.reverse());
    for (old, new) in shards.concat().iter().zip(&new) {
        let out = site.tool("replacer", &format!("cluster replace {old} {new} {plan} --pause-time 50s"))?;
        says(&out, &["[OK] The data is equal", &format!("[OK] {new} has replaced {old}.")]);
        writer.goes_on()?;
    }
    writes.extend(writer.finish()?);

    says(
        &site.tool("auditor", &format!("audit {} --timeout 60s --ignore {RISKS}", new[0]))?,
        &["Nothing was found."],
    );
    let view = admin.open(&new[0])?.view()?;
    assert!(
        view.iter().all(|seen| new.iter().any(|new| seen.address.starts_with(&format!("{new}@")))),
        "{view:?}"
    );
    assert_eq!((view.len(), view.iter().filter(|seen| seen.master == "-").count()), (6, 3), "{view:?}");
    let reference = site.start(server, &[], false)?;
    assert_written(&new[0], &admin, &writes, &mut admin.open(&reference)?)
}
