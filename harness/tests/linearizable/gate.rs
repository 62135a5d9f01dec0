//! What the gate holds, and what it lets pass.

use std::io::{self, Write};
use std::net::TcpStream;

use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::cluster::{PATIENCE, wait_for};
use slotproof::lab::torture::linearizable::Traffic;
use slotproof_model::views::Mistake;

use super::replies::code;
use super::*;

/// The commands that the manual exempts. Their replies show no data.
const EXEMPT: &str = "acl asking auth bgrewriteaof bgsave client cluster command config discard echo failover hello \
    info lastsave latency module monitor multi ping psubscribe psync publish pubsub punsubscribe quit readonly readwrite \
    replconf replicaof reset role save script select shutdown slaveof slowlog spublish ssubscribe subscribe sunsubscribe sync \
    time unsubscribe unwatch watch";

/// A request whose reply is awaited without blocking.
pub(super) struct Sent(TcpStream);

impl Sent {
    pub(super) fn to(rig: &Rig, at: usize, line: &str) -> io::Result<Self> {
        let mut stream = TcpStream::connect(rig.node(at).address())?;
        stream.write_all(format!("{line}\r\n").as_bytes())?;
        let address = format!(" addr={} ", stream.local_addr()?);
        wait_for("the node has executed a request", || {
            let clients = rig.node(at).ask("CLIENT LIST")?.text().unwrap();
            Ok(clients.lines().any(|it| it.contains(&address) && !it.contains("cmd=NULL")))
        })?;
        Ok(Self(stream))
    }

    pub(super) fn reply(self) -> io::Result<Value> {
        Connection::over(self.0, PATIENCE)?.read()
    }
}

/// Returns a request for each command of the table that is not exempt.
pub(super) fn lines_with_data(rig: &Rig) -> io::Result<Vec<String>> {
    let key = key();
    let Value::Array(commands) = rig.node(0).ask("COMMAND")? else { panic!("a list of commands") };
    let mut lines = Vec::from(["CLUSTER GETKEYSINSLOT 0 1", "CLUSTER COUNTKEYSINSLOT 0"].map(String::from));
    for command in &commands {
        let Value::Array(about) = command else { panic!("{command:?}") };
        let (name, Value::Int(arity)) = (about[0].text().unwrap(), &about[1]) else { panic!("{about:?}") };
        lines.push(match name.as_str() {
            _ if EXEMPT.split(' ').any(|it| it == name) => continue,
            "memory" | "object" | "xinfo" => {
                format!(
                    "{name} {} {key}",
                    ["usage", "encoding", "stream"]
                        [usize::from(name != "memory") + usize::from(name == "xinfo")]
                )
            }
            "xgroup" => format!("XGROUP DESTROY {key} group"),
            "function" => "FUNCTION LIST".into(),
            _ => name + &format!(" {key}").repeat(arity.unsigned_abs() as usize - 1),
        });
    }
    assert!(lines.len() > 190, "{lines:?}");
    Ok(lines)
}

#[test]
#[ignore = "slow"]
fn a_stopped_replica_holds_each_command_that_is_not_exempt() -> io::Result<()> {
    let rig = start_patient()?;
    let mut lines = lines_with_data(&rig)?;
    lines.push("CLUSTER DELSLOTS 9".into());
    rig.network.isolate(&[0]);
    let sent = lines.iter().map(|line| Sent::to(&rig, 0, line)).collect::<io::Result<Vec<_>>>()?;
    // The remedies for a shut gate pass it.
    for line in ["PING", "INFO", "HELLO 2", "CONFIG SET maxmemory 0", "CLUSTER INFO", "REPLCONF capa eof"] {
        rig.node(0).ask(line)?;
    }
    assert!(
        error_of(&rig, 0, "SCRIPT KILL").contains("NOTBUSY")
            && error_of(&rig, 0, "AUTH a b").contains("WRONGPASS")
    );
    for (line, sent) in lines.iter().zip(sent) {
        let reply = code(&sent.reply()?);
        assert!(["INDOUBT", "TRYAGAIN"].contains(&&*reply), "{line}: {reply}");
    }
    Ok(())
}

#[test]
fn a_deposed_master_confirms_nothing_and_its_successor_has_each_write() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    rig.node(0).ask(&format!("SET {key} acknowledged"))?;
    rig.network.isolate(&[0]);
    let write = Sent::to(&rig, 0, &format!("SET {key} doubtful"))?;
    rig.node(3).ask("CLUSTER FAILOVER FORCE")?;
    wait_for("the replica serves", || Ok(rig.node(3).ask(&format!("GET {key}"))? == bulk("acknowledged")))?;
    let read = Sent::to(&rig, 0, &format!("GET {key}"))?;
    rig.network.heal(false);
    assert_eq!([code(&write.reply()?), code(&read.reply()?)], ["INDOUBT", "TRYAGAIN"]);
    rig.wait_ready()?;
    has_members(&rig, &[3, 0])?;
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("acknowledged"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn slots_change_only_through_the_gate_and_stay_so_after_a_failover() -> io::Result<()> {
    let mut rig = start()?;
    rig.node(0).ask("CLUSTER DELSLOTS 0")?;
    rig.process(0).kill();
    has_members(&rig, &[3])?;
    let mine = rig.node(3).view()?.into_iter().find(|it| it.flags.contains("myself")).unwrap();
    assert_eq!(mine.slots, ["1-5460"]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn min_replicas_to_write_counts_at_the_gate() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    rig.node(0).ask("CONFIG SET min-replicas-to-write 1")?;
    rig.network.isolate(&[3]);
    let write = Sent::to(&rig, 0, &format!("SET {key} 1"))?;
    has_members(&rig, &[0])?;
    assert_eq!(code(&write.reply()?), "INDOUBT", "only one copy has the write");
    assert!(error_of(&rig, 0, &format!("SET {key} 2")).contains("NOREPLICAS"));
    // A request that changes nothing gets its reply, although it could have written.
    let mut client = rig.node(0).connect()?;
    wait_for("reads pass", || Ok(client.ask(&["GET", &key])? == bulk("1")))?;
    let script = |command| format!("return redis.call('{command}', KEYS[1])");
    assert_eq!(client.call(&["EVAL", &script("GET"), "1", &key])?, bulk("1"));
    assert_eq!(code(&client.call(&["EVAL", &script("INCR"), "1", &key])?), "NOREPLICAS");
    assert_eq!(client.call(&["PFCOUNT", &format!("{key}none")])?, Value::Int(0));
    assert_eq!(client.call(&["PUBLISH", "channel", "message"])?, Value::Int(0));
    client.ask(&["MULTI"])?;
    client.ask(&["GET", &key])?;
    assert_eq!(client.call(&["EXEC"])?, Value::Array(vec![bulk("1")]));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_former_master_that_is_no_member_redirects_reads() -> io::Result<()> {
    let (rig, key) = (start_patient()?, key());
    let mut reader = rig.node(0).connect()?;
    reader.ask(&["READONLY"])?;
    rig.network.block_only(Traffic::Data, &[0, 3], &[0, 3]);
    rig.node(3).ask("CLUSTER FAILOVER FORCE")?;
    shows(&rig, 0, "view_is_member", "0")?;
    assert!(matches!(reader.call(&["GET", &key])?, Value::Error(e) if e.starts_with("MOVED")));
    Ok(())
}

/// Returns the number of keys at the replica, after a client has seen that both have expired.
fn keys_after_expiry(mistake: Option<Mistake>) -> io::Result<Value> {
    let (rig, key) = (Rig::start(tool(), Shape { mistake, ..Shape::default() })?, key());
    rig.node(0).ask("DEBUG SET-ACTIVE-EXPIRE 0")?;
    rig.node(0).ask(&format!("SET {key} x PX 20"))?;
    rig.node(0).ask(&format!("SET {key}listed x PX 20"))?;
    wait_for("the key expires", || Ok(rig.node(0).ask(&format!("OBJECT ENCODING {key}"))? == Value::Nil))?;
    wait_for("the other key expires", || Ok(rig.node(0).ask("KEYS *listed")? == Value::Array(Vec::new())))?;
    rig.node(3).ask("DBSIZE")
}

/// A successor with a slower clock would else bring it back.
#[test]
#[ignore = "slow"]
fn each_member_has_deleted_a_key_that_a_client_has_missed() -> io::Result<()> {
    assert_eq!(keys_after_expiry(None)?, Value::Int(0));
    assert_eq!(keys_after_expiry(Some(Mistake::ExpiryStaysHidden))?, Value::Int(2));
    Ok(())
}
