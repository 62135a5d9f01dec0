//! Tests of exit statuses, and of slips that must lead to the right command. None needs a server.

use std::io;
use std::path::Path;

use slotproof::lab::tools::{Output, run};

use crate::support::{LIMIT, tool};

/// A saved view in which slot 0 has no owner.
const VIEW: &str = "\
aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 127.0.0.1:7001@17001 myself,master - 0 0 1 connected 1-16383\n";

/// Runs the tool. `DIR` in the line stands for the directory.
fn says(line: &str, dir: &Path) -> io::Result<Output> {
    let words = Vec::from_iter(line.split(' ').map(|word| word.replace("DIR", &dir.to_string_lossy())));
    run(&tool().to_string_lossy(), &Vec::from_iter(words.iter().map(String::as_str)), "", LIMIT)
}

#[test]
fn commands_end_with_statuses_that_their_help_lists() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("view"), VIEW)?;
    std::fs::write(
        dir.path().join("w.toml"),
        "like = 'gossip-2'\nnever = [{ name = 'up', state = 'A.up' }]",
    )?;
    for (command, arguments, status) in [
        ("explain", "S6", 0),
        ("explain", "qqqq", 2),
        ("audit", "--file DIR/view", 1),
        ("audit", "--file DIR/none", 2),
        ("cluster audit", "--file DIR/view", 1),
        ("cluster info", "no-address", 1),
        ("plan fix", "no-address", 2),
        ("check", "gossip-2", 0),
        ("check", "DIR/w.toml", 1),
        ("check", "DIR/none.toml", 2),
        ("check", "gossip-2 --max-states 2", 3),
        ("explore", "DIR/none.toml", 2),
        ("simulate", "DIR/none.toml", 2),
        ("prove", "--write DIR/view", 2),
        ("replay", "DIR/none", 2),
        ("conform", "DIR/none", 2),
        ("torture", "--node-timeout 2m", 2),
        ("torture commands", "--server DIR/none", 2),
        ("torture movers", "--server DIR/none", 1),
        ("node", "DIR/none.conf", 1),
        ("man", "DIR/view", 1),
    ] {
        let ended = says(&format!("{command} {arguments}"), dir.path())?;
        assert_eq!(ended.status.code(), Some(status), "{command} {arguments}: {}", ended.text());
        let help = says(&format!("help {command}"), dir.path())?.success()?.stdout;
        let (_, statuses) = help.split_once("\nExit status:").expect(command);
        assert!(statuses.contains(&format!("\n  {status}  ")), "{help}");
    }
    Ok(())
}

#[test]
fn a_slip_names_the_right_command_and_no_password() -> io::Result<()> {
    for (typed, meant) in [
        ("check 127.0.0.1:1", "audit 127.0.0.1:1"),
        ("check redis://me:secret@127.0.0.1:1", "audit redis://me:PASSWORD@127.0.0.1:1"),
        ("-a secret --cluster fix 127.0.0.1:1", "cluster -a PASSWORD fix 127.0.0.1:1"),
        ("rebalance 127.0.0.1:1", "cluster rebalance 127.0.0.1:1"),
        ("reshard 127.0.0.1:1 --to b --slots 100", "cluster reshard 127.0.0.1:1 --to b --slots 100"),
        ("reshard 127.0.0.1:1 --to b --slots 0-99", "cluster reshard 127.0.0.1:1 --to b --ranges 0-99"),
    ] {
        let ended = says(typed, Path::new(""))?;
        assert_eq!((ended.status.code(), ended.stdout.as_str()), (Some(2), ""), "{typed}");
        assert!(ended.stderr.ends_with(&format!("\n  slotproof {meant}\n")), "{}", ended.stderr);
        assert!(!ended.stderr.contains("secret"), "{}", ended.stderr);
    }
    Ok(())
}

#[test]
fn cluster_audit_prints_what_audit_prints() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("view"), VIEW)?;
    let wanted = says("audit --file DIR/view --json", dir.path())?.stdout;
    assert!(wanted.starts_with('{'), "{wanted}");
    for line in ["cluster audit --file DIR/view --json", "cluster --json audit --file DIR/view"] {
        assert_eq!(says(line, dir.path())?.stdout, wanted, "{line}");
    }
    Ok(())
}

#[test]
fn explain_knows_the_three_sweeps() -> io::Result<()> {
    let text = says("explain sweep", Path::new(""))?.success()?.stdout;
    assert!(
        ["torture commands", "check WORLD --sweep", "bench --sweep"].iter().all(|it| text.contains(it)),
        "{text}"
    );
    Ok(())
}

#[test]
#[cfg(target_os = "linux")]
fn the_list_of_processes_shows_no_password() -> io::Result<()> {
    use std::io::Read;
    let node = std::net::TcpListener::bind("127.0.0.1:0")?;
    let url = format!("redis://me:secret@{}", node.local_addr()?);
    let mut command = std::process::Command::new(tool());
    let mut child =
        command.args(["audit", &url, "-a", "secret"]).stderr(std::process::Stdio::null()).spawn()?;
    let (mut connection, mut request) = (node.accept()?.0, [0; 34]);
    let shown = connection
        .read_exact(&mut request)
        .and_then(|()| std::fs::read_to_string(format!("/proc/{}/cmdline", child.id())));
    child.kill().and_then(|()| child.wait())?;
    assert!(request.ends_with(b"me\r\n$6\r\nsecret\r\n"), "{}", request.escape_ascii());
    let shown = shown?;
    assert!(shown.contains("redis://*********@127.0.0.1") && shown.ends_with("-a\0******\0"), "{shown}");
    Ok(())
}
