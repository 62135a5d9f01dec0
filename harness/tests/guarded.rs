//! Tests of the guarded move on unmodified servers.

mod broken;
mod connections;
mod databases;
mod files;
mod former;
mod pace;
mod reads;

use std::io;
use std::ops::ControlFlow;
use std::process::{Command, Stdio};

use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Process, Program};

use crate::support::{PLAN_LIMIT, done, redis_8, refused, says, tool, valkey};

const KEYS: i64 = 35;
const SOURCE: usize = 0;
const TARGET: usize = 1;
const REPLICA: usize = 3;

/// Three masters and one replica. The source has keys in slot 0.
struct Stage(Cluster);

fn shows(node: &Node, request: &str, text: &str) -> io::Result<bool> {
    Ok(node.ask(request)?.text().is_some_and(|reply| reply.contains(text)))
}

impl Stage {
    fn new(program: &Program, followed: usize) -> io::Result<Self> {
        Self::with(program, followed, &[])
    }

    fn with(program: &Program, followed: usize, more: &[&str]) -> io::Result<Self> {
        let options = ["--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"];
        let cluster = Cluster::start(4, program, &[&options, more].concat(), false)?;
        cluster.form(3)?;
        let nodes = &cluster.nodes;
        nodes[REPLICA].ask(&format!("CLUSTER REPLICATE {}", nodes[followed].id()?))?;
        (0..KEYS).try_for_each(|n| nodes[SOURCE].ask(&format!("SET {{06S}}{n} {n} EX 9000")).map(drop))?;
        cluster.wait("the replica is known and follows", |c| {
            // The writes behind a dump may arrive a second after the link is up.
            Ok(shows(&nodes[REPLICA], "INFO", "link_status:up")?
                && nodes[REPLICA].ask("DBSIZE")? == nodes[followed].ask("DBSIZE")?
                && c.all(|it| shows(it, "CLUSTER NODES", "slave"))?)
        })?;
        Ok(Self(cluster))
    }

    fn reshard(&self, options: &str) -> String {
        let [from, to] = [SOURCE, TARGET].map(|n| self.0.nodes[n].address());
        format!("reshard {from} --to {to} --ranges 0 --yes {options}")
    }

    fn start(&self, line: &str) -> io::Result<Process> {
        let mut command = Command::new(tool());
        command.arg("cluster").args(words(line)).env("XDG_STATE_HOME", self.0.dir());
        Ok(Process(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?))
    }

    fn journals(&self) -> usize {
        self.files("journal")
    }

    fn files(&self, extension: &str) -> usize {
        let files = std::fs::read_dir(self.0.dir().join("slotproof")).into_iter().flatten().flatten();
        files.filter(|file| file.path().extension().is_some_and(|it| it == extension)).count()
    }

    /// Starts a move, and returns when keys have moved that the replica has not heard of.
    fn stall(&self) -> io::Result<Process> {
        let nodes = &self.0.nodes;
        nodes[TARGET].ask("CONFIG SET min-replicas-to-write 2")?;
        let mover = self.start(&self.reshard("--no-plan"))?;
        self.0
            .wait("a refused MIGRATE", |_| shows(&nodes[SOURCE], "INFO commandstats", "cmdstat_migrate:"))?;
        nodes[REPLICA].ask("CLIENT PAUSE 600000 WRITE")?;
        nodes[TARGET].ask("CONFIG SET min-replicas-to-write 0")?;
        self.0.wait("a saved journal", |_| Ok(self.journals() == 1))?;
        assert_ne!(nodes[SOURCE].ask("DBSIZE")?, Value::Int(KEYS));
        Ok(mover)
    }

    fn replace(&mut self, master: usize) -> io::Result<()> {
        self.0.nodes[master].kill();
        let replica = &self.0.nodes[REPLICA];
        replica.ask("CLIENT KILL TYPE master")?;
        replica.ask("CLIENT UNPAUSE")?;
        assert_eq!(shows(replica, "INFO keyspace", "keys=")?, master == SOURCE);
        replica.ask("CLUSTER FAILOVER FORCE")?;
        self.0.wait("the failover", |c| c.all(|it| Ok(!shows(it, "CLUSTER NODES", "slave")?)))
    }

    /// Moves the slot beside a stalled replica, which replaces the source after 20 keys. Then `clients` get the
    /// target, the new source, and the moved keys. Returns these keys when the move is done.
    fn lose_source(
        &mut self,
        clients: impl Fn(&Node, &Node, &[String]) -> io::Result<()>,
    ) -> io::Result<Vec<String>> {
        let mut operator = Operator::connect(&self.0.nodes[TARGET].address(), &Access::default())?;
        operator.batch = Some(10);
        let (to, mut moved) = (self.0.nodes[TARGET].id()?.parse().expect("an id"), Vec::new());
        let mut strike = |step| -> io::Result<()> {
            if step == MoveStep::Migrating && moved.is_empty() {
                self.0.nodes[REPLICA].ask("CLIENT PAUSE 600000 WRITE")?;
            }
            if step == MoveStep::Keys(10) && moved.len() < 20 {
                let Value::Array(keys) = self.0.nodes[TARGET].ask("CLUSTER GETKEYSINSLOT 0 99")? else {
                    panic!()
                };
                moved = keys.iter().filter_map(Value::text).collect();
                if moved.len() == 20 {
                    // The target takes the writes of `clients` even if it still names the dead source (H43).
                    self.0.nodes[TARGET].ask("CONFIG SET cluster-require-full-coverage no")?;
                    self.replace(SOURCE)?;
                    clients(&self.0.nodes[TARGET], &self.0.nodes[REPLICA], &moved)?;
                }
            }
            Ok(())
        };
        let mut observer = |_: &Move, step| {
            strike(step).expect("the fault");
            ControlFlow::Continue(())
        };
        operator.bring(&[0], None, to, &mut observer)?;
        Ok(moved)
    }

    fn has_all_keys(&self, at: usize) -> io::Result<()> {
        let owner = &self.0.nodes[at];
        for n in 0..KEYS {
            assert_eq!(owner.ask(&format!("GET {{06S}}{n}"))?.text(), Some(n.to_string()));
            assert!(matches!(owner.ask(&format!("TTL {{06S}}{n}"))?, Value::Int(1..=9001)));
        }
        assert_eq!((owner.ask("DBSIZE")?, self.journals(), self.files("early")), (Value::Int(KEYS), 0, 0));
        Ok(())
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn on_each_server(test: impl Fn(Stage) -> io::Result<()>) -> io::Result<()> {
    [Program::Redis, redis_8(), valkey()].iter().try_for_each(|program| test(Stage::new(program, TARGET)?))
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn a_batch_outlives_its_target() -> io::Result<()> {
    on_each_server(|mut stage| {
        let mut mover = stage.stall()?;
        stage.replace(TARGET)?;
        if shows(&stage.0.nodes[SOURCE], "INFO", "valkey_version")? {
            stage.0.wait("the restored batch", |_| Ok(stage.journals() == 0))?;
            stage.0.nodes[TARGET].restart()?;
        }
        assert_eq!(mover.0.wait()?.code(), Some(3), "the target may have lost writes of clients");
        stage.has_all_keys(REPLICA)
    })
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn fix_restores_the_journal_of_a_killed_tool() -> io::Result<()> {
    on_each_server(|mut stage| {
        drop(stage.stall()?);
        stage.replace(TARGET)?;
        let line = format!("fix {} --yes --fix-with-unreachable-masters", stage.0.nodes[SOURCE].address());
        assert!(stage.start(&line)?.0.wait()?.success());
        stage.has_all_keys(REPLICA)
    })
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn the_same_command_finishes_and_brings_no_deleted_key_back() -> io::Result<()> {
    on_each_server(|stage| {
        drop(stage.stall()?);
        let target = &stage.0.nodes[TARGET];
        let Value::Array(moved) = target.ask("CLUSTER GETKEYSINSLOT 0 1")? else { panic!("no list") };
        let mut client = target.connect()?;
        client.ask(&["ASKING"])?;
        client.ask(&["DEL", &moved[0].text().expect("a key")])?;
        stage.0.nodes[REPLICA].ask("CLIENT UNPAUSE")?;
        assert!(stage.start(&stage.reshard("--no-plan"))?.0.wait()?.success());
        assert_eq!((stage.0.nodes[REPLICA].ask("DBSIZE")?, stage.journals()), (Value::Int(KEYS - 1), 0));
        Ok(())
    })
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn the_default_move_passes_expired_keys_and_ends_in_agreement() -> io::Result<()> {
    on_each_server(|stage| {
        let source = &stage.0.nodes[SOURCE];
        source.ask("DEBUG SET-ACTIVE-EXPIRE 0")?;
        (0..15).try_for_each(|n| source.ask(&format!("SET {{06S}}old{n} v PX 1")).map(drop))?;
        let out = done(&words(&stage.reshard("--no-plan")))?;
        assert!(!out.stdout.contains("job") && !out.stdout.contains("WARNING"), "{}", out.text());
        assert!(stage.0.all(|it| shows(it, "CLUSTER NODES", "connected 0 "))?);
        assert!(stage.0.all(|it| shows(it, "INFO commandstats", "cmdstat_publish:"))?);
        stage.has_all_keys(TARGET)
    })
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn fix_does_not_bring_back_the_old_copies_of_a_promoted_replica() -> io::Result<()> {
    let mut stage = Stage::new(&Program::Redis, SOURCE)?;
    drop(stage.stall()?);
    stage
        .0
        .wait("all nodes know the new owner", |c| c.all(|it| shows(it, "CLUSTER NODES", "connected 0 ")))?;
    stage.replace(SOURCE)?;
    let [target, successor] = [TARGET, REPLICA].map(|n| &stage.0.nodes[n]);
    target.ask("DEL {06S}0")?;
    for (option, left) in [("", 1), ("--replace", 0)] {
        let line = format!(
            "fix {} --yes --accept-misplaced --fix-with-unreachable-masters {option}",
            target.address()
        );
        assert_eq!(stage.start(&line)?.0.wait()?.success(), left == 0);
        assert_eq!([target.ask("DBSIZE")?, successor.ask("DBSIZE")?], [KEYS - 1, left].map(Value::Int));
    }
    assert_eq!(stage.journals(), 0);
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0, Redis 8.8 and Valkey 9.1"]
fn an_old_copy_hides_no_write_and_a_new_one_stays() -> io::Result<()> {
    for program in [Program::Redis, redis_8(), valkey()] {
        let mut stage = Stage::new(&program, SOURCE)?;
        let keys = stage.lose_source(|target, source, keys| {
            let mut client = target.connect()?;
            for request in [&["SET", &keys[0], "new"][..], &["DEL", &keys[1]], &["DEL", &keys[2]]] {
                client.ask(&["ASKING"])?;
                client.ask(request)?;
            }
            source.ask(&format!("SET {} {} KEEPTTL", keys[2], &keys[2][5..])).map(drop)
        })?;
        let target = &stage.0.nodes[TARGET];
        for (key, value) in keys.iter().zip([Some("new"), None, Some(&keys[2][5..])]) {
            assert_eq!(target.ask(&format!("GET {key}"))?.text().as_deref(), value, "{program:?}");
        }
        assert_eq!(target.ask("DBSIZE")?, Value::Int(KEYS - 1));
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn an_old_copy_stays_if_it_may_be_the_last_one_or_is_not_tracked() -> io::Result<()> {
    for doubt in 0..3 {
        let mut stage = Stage::new(&valkey(), SOURCE)?;
        stage.lose_source(|target, source, keys| {
            let mut client = target.connect()?;
            client.ask(&["ASKING"])?;
            client.ask(&["DEL", &keys[0]])?;
            let (node, request) =
                [(target, "FLUSHALL"), (target, "DEBUG CHANGE-REPL-ID"), (source, "CLIENT KILL TYPE pubsub")]
                    [doubt];
            node.ask(request).map(drop)
        })?;
        stage.has_all_keys(TARGET)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_slot_stays_open_until_its_former_target_is_removed() -> io::Result<()> {
    let mut stage = Stage::new(&valkey(), TARGET)?;
    let (former, entry) = (stage.0.nodes[TARGET].id()?, stage.0.nodes[SOURCE].address());
    let mut mover = stage.stall()?;
    stage.replace(TARGET)?;
    assert!(!mover.0.wait()?.success() && shows(&stage.0.nodes[SOURCE], "CLUSTER NODES", "[0->-")?);
    done(&["del-node", &entry, &former])?;
    done(&["fix", &entry, "--yes"])?;
    stage.has_all_keys(REPLICA)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_missing_right_switches_no_guard_off_in_silence() -> io::Result<()> {
    let stage = Stage::new(&valkey(), TARGET)?;
    let line = stage.reshard("--no-plan");
    let allow = |rule: &str| {
        stage.0.live().try_for_each(|it| it.ask(&format!("ACL SETUSER default +@all {rule}")).map(drop))
    };
    for rule in ["-multi", "-exec", "-dump", "-pttl", "-asking", "-restore"] {
        allow(rule)?;
        let out = refused(&words(&line), &format!("ACL SETUSER default +{}.", &rule[1..]));
        assert!(out.stderr.contains("this change has not begun"), "{}", out.text());
    }
    allow("-publish")?;
    let planned = stage.reshard(&format!("--accept-crashes --plan-time {PLAN_LIMIT}"));
    says(&refused(&words(&planned), "Grant +publish"), &["no slot is open"]);
    stage.has_all_keys(SOURCE)?;
    says(&done(&words(&format!("{planned} --accept-risk unchecked")))?, &["Grant +publish"]);
    allow("-cluster|setslot")?;
    says(
        &done(&words(&line.replace("--ranges 0", "--ranges 1")))?,
        &["so the slots move by atomic migration"],
    );
    stage.has_all_keys(TARGET)
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn no_slot_moves_away_from_clients_that_valkey_does_not_redirect() -> io::Result<()> {
    let stage = Stage::new(&valkey(), TARGET)?;
    stage.0.nodes[SOURCE].ask("MSETEX 1 {06S}0 0 EX 9000")?;
    let line = stage.reshard(&format!("--accept-crashes --plan-time {PLAN_LIMIT}"));
    says(&refused(&words(&line), "even if nothing fails"), &["MSETEX"]);
    stage.has_all_keys(SOURCE)
}
