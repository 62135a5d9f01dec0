//! The commands that `plan fix` prints keep foreign text as text.

use std::io;

use slotproof::resp::Value;
use slotproof::tools::run;

use super::{formed, has, slotproof_says};
use crate::support::{LIMIT, PLAN_LIMIT, key_of, ours};

#[test]
fn an_announced_address_is_quoted() -> io::Result<()> {
    let cluster = formed(&ours(), &[])?;
    let nodes = &cluster.nodes;
    nodes[1].ask(&format!("CLUSTER FORGET {}", nodes[0].id()?))?;
    nodes[2].ask(&format!("CLUSTER FORGET {}", nodes[0].id()?))?;
    nodes[0].ask("CONFIG SET cluster-announce-ip $(true)")?;
    cluster.wait("it announces the text", |c| {
        Ok(c.nodes[0].view()?.iter().any(|seen| seen.address.starts_with("$(true)")))
    })?;
    let out = slotproof_says(&["plan", &nodes[0].address(), "fix"])?;
    has(&out, &format!("cluster meet '$(true)' {} ", nodes[0].port));
    Ok(())
}

#[test]
#[ignore = "needs redis-cli"]
fn a_script_works_with_any_password() -> io::Result<()> {
    const PASSWORD: &str = "a b \"c' \\n $slot é";
    let cluster = formed(&ours(), &[])?;
    let nodes = &cluster.nodes;
    let (mut source, mut target) = (nodes[0].connect()?, nodes[1].connect()?);
    for n in 0..2 {
        source.ask(&["SET", &key_of(42, n), "v"])?;
    }
    target.ask(&["CLUSTER", "SETSLOT", "42", "IMPORTING", &nodes[0].id()?])?;
    source.ask(&["CLUSTER", "SETSLOT", "42", "MIGRATING", &nodes[1].id()?])?;
    source.ask(&["MIGRATE", "127.0.0.1", &nodes[1].port.to_string(), &key_of(42, 0), "0", "60000"])?;
    for node in nodes {
        node.connect()?.ask(&["CONFIG", "SET", "requirepass", PASSWORD])?;
    }
    let entry = nodes[2].address();
    let words = ["plan", &entry, "fix", "-a", PASSWORD, "--user", "default", "--max-time", PLAN_LIMIT];
    let printed = slotproof_says(&words)?.stdout;
    let lines = printed.lines().skip_while(|line| line.trim() != "(").take_while(|line| line.trim() != ")");
    let script = format!("export REDISCLI_AUTH=\"$1\"\n{}\n)", lines.collect::<Vec<_>>().join("\n"));
    assert!(script.contains(" migrate ") && !script.contains(PASSWORD), "{printed}");
    run("sh", &["-c", &script, "sh", PASSWORD], "", LIMIT)?.success()?;
    let mut sizes = Vec::new();
    for node in [&mut source, &mut target] {
        node.ask(&["AUTH", PASSWORD])?;
        sizes.push(node.ask(&["DBSIZE"])?);
    }
    assert!(sizes.contains(&Value::Int(2)) && sizes.contains(&Value::Int(0)), "{sizes:?}");
    slotproof_says(&["cluster", "check", &entry, "-a", PASSWORD])?.success().map(drop)
}
