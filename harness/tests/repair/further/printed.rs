//! The commands that `plan fix` prints keep foreign text as text.

use std::io;
use std::net::TcpListener;

use slotproof::admin::resp::Value;
use slotproof::lab::tools::run;

use super::{formed, has, slotproof_says};
use crate::support::script::{Heard, bulk, scripted};
use crate::support::{LIMIT, PLAN_LIMIT, key_of, ours};

#[test]
fn a_printed_command_quotes_the_user_and_has_no_announced_name() -> io::Result<()> {
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let [first, second] = [listeners[0].local_addr()?.port(), listeners[1].local_addr()?.port()];
    let [a, b] = ["a", "b"].map(|letter| letter.repeat(40));
    let line_of_b = |flags| format!("{b} 127.0.0.1:{second}@2 {flags} - 0 0 2 connected\n");
    // The second node does not know the first one.
    let own = format!("{a} $(true):{first}@1 myself,master - 0 0 1 connected 0-16383\n");
    let views = [own + &line_of_b("master"), line_of_b("myself,master")];
    for (listener, view) in listeners.into_iter().zip(views) {
        scripted(listener, 'N', &Heard::default(), move |line, _| match line {
            "CLUSTER NODES" => bulk(&view),
            line if line.starts_with("INFO") => bulk(""),
            _ => ":0\r\n".into(),
        });
    }
    let out = slotproof_says(&["plan", &format!("127.0.0.1:{first}"), "fix", "--user", "a b"])?;
    // CLUSTER MEET takes no name, so the command has the address at which the node has answered.
    has(&out, &format!("-p {second} --user 'a b' cluster meet 127.0.0.1 {first} 1"));
    assert!(!out.stdout.contains("$(true)"), "{}", out.stdout);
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
