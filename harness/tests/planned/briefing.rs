//! What a command does before its question: it searches no world of a healthy cluster, prints at
//! most ten lines, and gives only advice that leads to the change.

use std::io;

use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::{Output, run};

use super::{OWN, VALKEY, described, described_with, id};
use crate::support::script::bulk;
use crate::support::{LIMIT, redis_8, says, slotproof, tool, valkey};

const REDIS_8: &str = "redis_version:8.8.0\r\naof_enabled:0\r\n";
const QUESTION: &str = "Do you want to proceed";

/// Runs `slotproof cluster`, and answers its first question with no.
fn command(line: &str) -> io::Result<Output> {
    let words = Vec::from_iter(["cluster"].into_iter().chain(line.split_whitespace()));
    run(&tool().to_string_lossy(), &words, "no\n", LIMIT)
}

/// Checks the lines before the one with the text `end`, and returns them.
#[track_caller]
fn brief<'a>(out: &'a Output, end: &str) -> Vec<&'a str> {
    says(out, &[end]);
    let lines = Vec::from_iter(out.stdout.lines().take_while(|line| !line.contains(end)));
    let is_plain = ["orld", "explain", "(H", "(S", "--no-plan"].iter().all(|it| !lines.concat().contains(it));
    assert!(lines.len() <= 10 && is_plain, "{}", out.text());
    lines
}

#[track_caller]
fn has_searched_nothing(out: &Output) {
    let stored = out.stdout.lines().filter(|line| line.ends_with(" states).")).count();
    says(out, &[&format!("Worlds: {stored} explored to the end")]);
}

/// Returns the options with which a refused change is said to be made.
#[track_caller]
fn advised(out: &Output) -> &str {
    let advice = out.stderr.split_once("With ").and_then(|(_, rest)| rest.split_once(" the slots are moved"));
    advice.unwrap_or_else(|| panic!("no advice in {}", out.text())).0
}

#[test]
#[ignore = "slow"]
fn a_move_on_a_healthy_cluster_is_proposed_in_ten_lines_without_a_search() -> io::Result<()> {
    for info in [VALKEY, REDIS_8, OWN] {
        for (replicas, slots) in [(0, "--ranges 0"), (1, "--from all --slots 90"), (2, "--ranges 0-4095")] {
            let line = format!(
                "reshard {} --to {} {slots}",
                described(4, &[0, 1, 2, 3].repeat(replicas), info)?,
                id(1)
            );
            let out = command(&line)?;
            let lines = brief(&out, QUESTION);
            // A described node cannot be claimed, so a warning comes first.
            let lines = Vec::from_iter(lines.into_iter().skip_while(|it| it.contains("another run")));
            assert!(lines[0].starts_with("To move: ") && lines[1].contains(" takes about "), "{lines:?}");
            assert!(lines[lines.len() - 1].contains("Remaining risk: a crash"), "{lines:?}");
            assert!(!out.stdout.contains("no stored verdict"), "{lines:?}");
            assert_eq!(out.stdout.contains("SAFE"), info == OWN, "{lines:?}");
            assert_eq!(out.stdout.contains("(cost: a node"), replicas == 0, "{lines:?}");
            if info != OWN {
                has_searched_nothing(&command(&format!("{line} --verbose"))?);
            }
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn each_refusal_names_the_options_that_pass_it_and_no_other_risk_does() -> io::Result<()> {
    let user = || {
        format!("*2\r\n{}{}", bulk("user default on nopass ~* &* +@all"), bulk("user app on nopass ~* +@all"))
    };
    let msetex = || bulk("cmdstat_msetex:calls=1,usec=1\r\n");
    let cases: [(_, fn() -> String, _, _); 6] = [
        ("ACL LIST", user, "", "users"),
        ("ACL LIST", user, "--migration atomic", "users --accept-crashes"),
        ("INFO commandstats", msetex, "", "lost-writes"),
        ("INFO commandstats", msetex, "--migration atomic", "lost-writes --accept-crashes"),
        ("INFO commandstats", || "-NOPERM no\r\n".into(), "", "unchecked"),
        // No table has a world in which only one node has this setting.
        (
            "CONFIG GET cluster-require-full-coverage",
            || super::directive("no"),
            "--plan-time 0s",
            "unexplored",
        ),
    ];
    for (request, reply, options, expected) in cases {
        let (entry, _) =
            described_with(3, &[], VALKEY, move |node, it| (node == 0 && it == request).then(reply))?;
        let line = format!("reshard {entry} --to {} --ranges 0 {options}", id(1));
        let refused = command(&format!("{line} --accept-risk room,races"))?;
        assert_eq!(advised(&refused), format!("--accept-risk {expected}"));
        let accepted = command(&format!("{line} {}", advised(&refused)))?;
        assert!(!brief(&accepted, QUESTION).concat().contains("[OK]"), "{}", accepted.text());
        let notices = accepted.stdout.matches("has no stored verdict. The search may take 0").count();
        assert_eq!(notices, usize::from(expected == "unexplored"), "{}", accepted.text());
    }
    Ok(())
}

fn each_command_is_brief_and_its_advice_works(program: &Program) -> io::Result<()> {
    let options = ["--cluster-node-timeout", "5000", "--repl-diskless-sync-delay", "0"];
    let cluster = Cluster::start(5, program, &options, false)?;
    let [a, b, c, spare, new] = [0, 1, 2, 3, 4].map(|n| cluster.nodes[n].address());
    let made = |line: String| command(&line)?.success();
    brief(&command(&format!("create {a} {b} {c}"))?, "Can I set");
    made(format!("create {a} {b} {c} --yes"))?;
    cluster.nodes[0].ask("SET {06S} value")?;

    let reshard = |slot: u16| format!("reshard {a} --to {b} --ranges {slot}");
    let proposal = command(&reshard(0))?;
    let advice =
        brief(&proposal, QUESTION).into_iter().filter_map(|it| it.strip_prefix("  slotproof cluster "));
    let [files, replica] = Vec::from_iter(advice)[..] else { panic!("{}", proposal.text()) };
    made(files.into())?;
    made(reshard(0) + " --yes")?;
    let joined = made(replica.replace("NEW_NODE", &spare))?;
    brief(&joined, "[OK] New node");
    made(reshard(1) + " --yes")?;
    made(reshard(2) + " --yes --migration atomic --accept-crashes")?;

    // The checks before each step accept the risk too.
    cluster.nodes[0].ask("ACL SETUSER app on nopass ~* +@all")?;
    made(format!("{} --yes {}", reshard(3), advised(&command(&reshard(3))?)))?;
    cluster.nodes[0].ask("ACL DELUSER app")?;

    cluster.nodes[2].ask("CLUSTER DELSLOTS 16383")?;
    let repaired = made(format!("fix {a} --yes --accept-empty-slots"))?;
    assert!(!repaired.stdout.contains("\nM: "), "{}", repaired.text());
    brief(&made(format!("rebalance {a} --threshold 0.01"))?, "Remaining risk");
    brief(&made(format!("replace {c} {new} --yes"))?, ">>> Waiting until");
    brief(&made(format!("del-node {a} {spare}"))?, "has left the cluster");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn commands_are_brief_and_their_advice_works() -> io::Result<()> {
    each_command_is_brief_and_its_advice_works(&slotproof())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn commands_are_brief_and_their_advice_works_on_valkey() -> io::Result<()> {
    each_command_is_brief_and_its_advice_works(&valkey())
}

#[test]
#[ignore = "long: 10 s, needs Redis 8.8"]
fn commands_are_brief_and_their_advice_works_on_redis_8() -> io::Result<()> {
    each_command_is_brief_and_its_advice_works(&redis_8())
}
