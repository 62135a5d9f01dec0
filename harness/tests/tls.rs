//! The tool and clusters that have TLS alone.

use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use slotproof::admin::client::{Access, Tls};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Process, Program, wait_for};
use slotproof::lab::ports::ReservedPort;
use slotproof::lab::tools::{Output, run};
use tempfile::TempDir;

use crate::support::certificates::Certificates;
use crate::support::{LIMIT, key_of, redis_8, tool, valkey, with_default_guarantee};

const PASSWORD: &str = "s3cret/@,x";
const IN_URL: &str = "s3cret%2F%40,x";

/// A node with a password and TLS alone, unless its options add a plain port.
struct Node {
    process: Option<Process>,
    words: Vec<String>,
    dir: TempDir,
    ports: [ReservedPort; 2],
    tls: Tls,
}

impl Node {
    fn start(program: &Program, certificates: &Certificates, options: &str) -> io::Result<Self> {
        let (dir, ports) = (TempDir::new()?, ReservedPort::for_node()?);
        let options = format!(
            "--bind 127.0.0.1 --cluster-enabled yes --cluster-node-timeout 10000 --repl-diskless-sync-delay 0 \
             --requirepass {PASSWORD} --masterauth {PASSWORD} --logfile log {options}"
        );
        let mut words = certificates.for_tls_only(ports[0].number);
        words.extend(options.split_whitespace().map(String::from));
        let tls = Tls::new(certificates.for_client("client"))?;
        let mut node = Self { process: None, words, dir, ports, tls };
        node.run(program).map(|()| node)
    }

    /// Starts a program with the files and the options of this node.
    fn run(&mut self, program: &Program) -> io::Result<()> {
        let (path, first): (&Path, &[String]) = match program {
            Program::Slotproof(path, words) => (path, words),
            Program::Compatible(path) => (path, &[]),
            _ => (Path::new("redis-server"), &[]),
        };
        let mut command = Command::new(path);
        command.args(first).args(&self.words).current_dir(self.dir.path()).stdin(Stdio::null());
        self.process = Some(Process(command.spawn()?));
        wait_for("the node answers", || Ok(self.text("PING").is_ok()))
    }

    fn stop(&mut self) -> io::Result<()> {
        assert!(self.ask("SHUTDOWN SAVE").is_err(), "the connection ends");
        self.process.take().map_or(Ok(()), |mut process| process.wait().map(drop))
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0].number)
    }

    fn url(&self) -> String {
        format!("rediss://default:{IN_URL}@{}/0", self.address())
    }

    fn ask(&self, line: &str) -> io::Result<Value> {
        let access = Access { patience: LIMIT, tls: Some(self.tls.clone()), ..Access::default() };
        let mut connection = access.connect(&self.address())?;
        connection.ask(&["AUTH", PASSWORD])?;
        connection.call(&line.split(' ').collect::<Vec<_>>())
    }

    fn text(&self, line: &str) -> io::Result<String> {
        Ok(self.ask(line)?.ok()?.text().unwrap_or_default())
    }

    fn wait(&self, line: &str, part: &str) -> io::Result<()> {
        let log = || std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
        wait_for(part, || Ok(self.text(line).is_ok_and(|text| text.contains(part))))
            .map_err(|e| io::Error::other(format!("{e}\n{}", log())))
    }
}

/// Runs the tool with the words of a line. It must not print the password.
fn tool_says(line: &str) -> io::Result<Output> {
    let mut words = vec!["-u", "REDISCLI_AUTH", "-u", "VALKEYCLI_AUTH"];
    let (variables, arguments): (Vec<&str>, Vec<&str>) =
        line.split(' ').partition(|word| word.contains("_AUTH="));
    let tool = tool().to_string_lossy();
    words.extend([variables, vec![&tool], arguments].concat());
    let out = run("env", &words, "", LIMIT)?;
    assert!(!out.text().contains("s3cret"), "{}", out.text());
    Ok(out)
}

/// Creates a cluster in which the fourth node is the replica of the first one, and has a key in the
/// first slots. Returns the options of the tool too.
fn formed(programs: [&Program; 4], certificates: &Certificates) -> io::Result<(Vec<Node>, String)> {
    let nodes: Vec<Node> =
        programs.iter().map(|it| Node::start(it, certificates, "")).collect::<Result<_, _>>()?;
    let (urls, options) =
        (nodes.iter().map(Node::url).collect::<Vec<_>>(), certificates.for_tool().join(" "));
    tool_says(&format!("cluster create {} --yes {options}", urls[..3].join(" ")))?.success()?;
    let master = nodes[0].text("CLUSTER MYID")?;
    tool_says(&format!("cluster add-node {} {} --master-id {master} {options}", urls[3], urls[0]))?
        .success()?;
    nodes.iter().try_for_each(|node| node.wait("CLUSTER INFO", "cluster_state:ok"))?;
    nodes[3].wait("INFO replication", "master_link_status:up")?;
    (0..2).try_for_each(|slot| nodes[0].text(&format!("SET {} here", key_of(slot, 0))).map(drop))?;
    Ok((nodes, options))
}

/// Moves a slot to a node, and checks that its key is there.
fn moved(slot: u16, to: &Node, way: &str, options: &str) -> io::Result<()> {
    let url = to.url();
    let line = format!("cluster reshard {url} --ranges {slot} --to {url} --migration {way} --no-plan --yes");
    tool_says(&format!("{line} {options}"))?.success()?;
    assert_eq!(to.text(&format!("GET {}", key_of(slot, 0)))?, "here");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_cluster_is_created_resharded_and_restarted() -> io::Result<()> {
    let (certificates, ours) = (Certificates::new(), with_default_guarantee());
    let (mut nodes, options) = formed([&ours; 4], &certificates)?;
    moved(0, &nodes[1], "key-by-key", &options)?;
    moved(1, &nodes[2], "atomic", &options)?;

    // A node that starts again asks its peers before it joins.
    nodes[1].stop()?;
    nodes[1].run(&ours)?;
    nodes[1].wait(&format!("GET {}", key_of(0, 0)), "here")?;
    tool_says(&format!("cluster failover {} {options}", nodes[3].url()))?.success()?;
    nodes[0].wait("INFO replication", "master_link_status:up")?;
    let out =
        tool_says(&format!("VALKEYCLI_AUTH={PASSWORD} cluster check {} {options}", nodes[0].address()))?;
    assert!(out.success()?.stdout.contains("[OK] 2 keys in 3 masters"));

    let directory = TempDir::new()?;
    let arguments = format!("{} {} {options}", nodes[0].url(), directory.path().display());
    tool_says(&format!("cluster backup {arguments}"))?.success()?;
    nodes[1].text("FLUSHALL")?;
    tool_says(&format!("cluster restore {arguments}"))?.success()?;
    assert_eq!(nodes[1].text(&format!("GET {}", key_of(0, 0)))?, "here");
    Ok(())
}

#[test]
fn an_error_says_what_the_connection_lacks() -> io::Result<()> {
    let (certificates, foreign) = (Certificates::new(), Certificates::of_authority("Another one", |_| ()));
    let node = Node::start(&with_default_guarantee(), &certificates, "")?;
    let (at, url, all) = (node.address(), node.url(), certificates.for_tool().join(" "));
    let own = format!("--cert {} --key {}", certificates.path("client.crt"), certificates.path("client.key"));
    for (line, text) in [
        (format!("audit {at}"), "the server expects TLS: use --tls"),
        (format!("audit redis://:{IN_URL}@{at}"), "the server expects TLS"),
        (format!("audit {url} --cacert {}", certificates.path("ca.crt")), "use --cert and --key"),
        (format!("audit {url} {own} --cacert {}", foreign.path("ca.crt")), "no authority in --cacert"),
        (format!("audit {url} --cacert gone.crt"), "--cacert gone.crt: No such file"),
        (format!("audit {at} {all}"), "NOAUTH"),
        (format!("audit rediss://s3cret@{at} {all}"), "WRONGPASS"),
        (format!("audit rediss://s3cret@{at}/1"), "a URL is not valid"),
        (format!("audit {url} 1 {url}"), "name one node"),
        (format!("cluster add-node {url} rediss://s3cret@{at}"), "the URLs have different logins"),
    ] {
        let out = tool_says(&line)?;
        assert!(out.status.code() == Some(2) && out.stderr.contains(text), "{line}: {}", out.text());
    }
    // The words of a request stay as they are.
    let out = tool_says(&format!("cluster {own} --insecure call {url} ECHO redis://u:p@h"))?.success()?;
    assert!(out.stdout.contains(": redis://u:p@h"), "{}", out.text());
    tool_says(&format!("cluster {all} call {url} CONFIG SET masterauth s3cret"))?.success().map(drop)
}

/// The source of MIGRATE decides which port it needs, whichever the tool uses.
#[test]
#[ignore = "slow"]
fn migrate_gets_the_port_that_its_source_needs() -> io::Result<()> {
    let certificates = Certificates::new();
    for (tls_cluster, config) in [("no", "CONFIG"), ("yes", "HIDDEN")] {
        let start = |plain: &[ReservedPort; 2]| {
            let mut options = format!("--port {} --tls-cluster {tls_cluster}", plain[0].number);
            if config != "CONFIG" {
                options += &format!(" --rename-command CONFIG {config}");
            }
            Node::start(&with_default_guarantee(), &certificates, &options)
        };
        let plain = [ReservedPort::for_node()?, ReservedPort::for_node()?, ReservedPort::for_node()?];
        let nodes: Vec<Node> = plain.iter().map(start).collect::<Result<_, _>>()?;
        // The tool uses the kind of port that the cluster does not use.
        let (urls, options): (Vec<String>, _) = match tls_cluster {
            "no" => (nodes.iter().map(Node::url).collect(), certificates.for_tool().join(" ")),
            _ => (
                plain.iter().map(|it| format!("redis://127.0.0.1:{}", it[0].number)).collect(),
                format!("-a {PASSWORD}"),
            ),
        };
        tool_says(&format!("cluster create {} --yes {options}", urls.join(" ")))?.success()?;
        nodes.iter().try_for_each(|node| node.wait("CLUSTER INFO", "cluster_state:ok"))?;
        nodes[0].text(&format!("SET {} here", key_of(0, 0)))?;
        let line = format!("cluster reshard {0} --ranges 0 --to {0} --timeout 5000 --no-plan --yes", urls[1]);
        tool_says(&format!("{line} {options}"))?.success()?;
        assert_eq!(nodes[1].text(&format!("GET {}", key_of(0, 0)))?, "here");
    }
    Ok(())
}

/// Replaces the files by RSA certificates without extensions and names of hosts, as the script of Redis
/// makes them. OpenSSL gives them version 1, up to its release 3.1.
fn made_by_openssl() -> io::Result<Certificates> {
    let certificates = Certificates::new();
    let script = "cd \"$0\" && openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -subj /CN=CA && \
        for it in node client; do openssl req -newkey rsa:2048 -nodes -keyout $it.key -subj /CN=$it | \
        openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -out $it.crt || exit; done";
    run("sh", &["-c", script, &certificates.path("")], "", LIMIT)?.success()?;
    Ok(certificates)
}

/// Each kind of server is a master of the other one and the source of a move. Then each starts with the
/// nodes.conf of the other one.
fn shares_a_cluster_with(peer: &Program) -> io::Result<()> {
    let (certificates, ours) = (made_by_openssl()?, with_default_guarantee());
    let (mut nodes, options) = formed([peer, &ours, peer, &ours], &certificates)?;
    moved(0, &nodes[1], "key-by-key", &options)?;
    moved(0, &nodes[2], "key-by-key", &options)?;
    tool_says(&format!("cluster failover {} {options}", nodes[3].url()))?.success()?;
    nodes[0].wait("INFO replication", "master_link_status:up")?;
    for program in [&ours, peer] {
        nodes[0].stop()?;
        nodes[0].run(program)?;
        nodes[0].wait("INFO replication", "master_link_status:up")?;
        assert_eq!(nodes[0].ask("DBSIZE")?, Value::Int(1));
    }
    let out = tool_says(&format!("cluster check {} {options}", nodes[0].url()))?.success()?;
    assert!(out.stdout.contains("[OK] 2 keys in 3 masters"), "{}", out.text());
    let out = tool_says(&format!("audit {}", nodes[0].address()))?;
    assert!(out.stderr.contains("the server expects TLS"), "{}", out.text());
    Ok(())
}

#[test]
#[ignore = "needs valkey-server 9.1 and openssl"]
fn nodes_share_a_cluster_with_valkey() -> io::Result<()> {
    shares_a_cluster_with(&valkey())
}

#[test]
#[ignore = "needs redis-server 8.8 and openssl"]
fn nodes_share_a_cluster_with_redis_8() -> io::Result<()> {
    shares_a_cluster_with(&redis_8())
}
