//! The three parts of an answer: what can be removed, what the change adds, and what exists without it.

use std::io;

use serde_json::Value as Json;

use super::{LIMIT, described_with, directive, id, plan, run, tool};

const VALKEY: &str = "redis_version:7.2.4\r\nvalkey_version:9.1.2\r\naof_enabled:0\r\n";
const VALKEY_WITH_FILE: &str = "redis_version:7.2.4\r\nvalkey_version:9.1.2\r\naof_enabled:1\r\n";
/// The replicas of a cluster, from the worst to the best.
const REPLICAS: [&[usize]; 3] = [&[], &[0], &[0, 1]];
/// Its files, likewise.
const FILES: [(&str, &str); 3] =
    [(VALKEY, "everysec"), (VALKEY_WITH_FILE, "everysec"), (VALKEY_WITH_FILE, "always")];

fn cluster(replicas: &[usize], (info, policy): (&'static str, &'static str)) -> io::Result<String> {
    let differs = move |_, request: &str| match request {
        "CONFIG GET appendfsync" => Some(directive(policy)),
        "CONFIG GET no-appendfsync-on-rewrite" => Some(directive("no")),
        _ => None,
    };
    Ok(described_with(3, replicas, info, differs)?.0)
}

fn json(entry: &str, crashes: &str) -> io::Result<Json> {
    let out = plan(&[entry, "reshard", "--to", &id(1), "--ranges", "0", "--crashes", crashes, "--json"])?;
    serde_json::from_str(&out.stdout).map_err(|_| io::Error::other(out.text()))
}

fn removable(answer: &Json) -> &[Json] {
    answer["risks"]["removable"].as_array().expect("a list")
}

#[test]
#[ignore = "long: 40 s"]
fn a_better_cluster_never_gets_a_worse_answer() -> io::Result<()> {
    let mut ranks = [[[0; 3]; FILES.len()]; REPLICAS.len()];
    for (replicas, files) in (0..REPLICAS.len()).flat_map(|n| (0..FILES.len()).map(move |files| (n, files))) {
        let answer = json(&cluster(REPLICAS[replicas], FILES[files])?, "1")?;
        let harms = ["none", "untidy", "key-returns", "unreachable", "key-lost"];
        let harm = harms.iter().position(|harm| answer["with_faults"] == *harm).expect("a known harm");
        ranks[replicas][files] =
            [harm, usize::from(answer["needs_accept_crashes"] == true), removable(&answer).len()];
        assert!(!answer["verdict"].to_string().contains("if a restart keeps"), "{}", answer["verdict"]);
        let worse = [ranks[replicas.saturating_sub(1)][files], ranks[replicas][files.saturating_sub(1)]];
        let is_no_worse = |other: [usize; 3]| ranks[replicas][files].iter().zip(other).all(|(a, b)| *a <= b);
        assert!(worse.into_iter().all(is_no_worse), "{replicas} {files}: {ranks:?}");
    }
    assert_eq!([ranks[0][0][2], ranks[2][2][2]], [2, 0]);
    Ok(())
}

#[test]
#[ignore = "slow"]
fn each_removable_risk_has_its_command_and_no_option_hides_it() -> io::Result<()> {
    let entry = cluster(&[], FILES[0])?;
    let commands = [
        format!("slotproof cluster call {entry} CONFIG SET appendonly yes appendfsync always"),
        format!("slotproof cluster add-node NEW_NODE {entry} --master-id {entry}"),
    ];
    for crashes in ["0", "1"] {
        let answer = json(&entry, crashes)?;
        assert!(removable(&answer).iter().map(|it| &it["commands"][0]).eq(&commands), "{}", answer["risks"]);
        assert_eq!(answer["risks"]["existing"].as_array().map(Vec::len), Some(2), "{}", answer["risks"]);
        let way = &answer["migration"];
        assert!(way["clients_notice"].to_string().contains("TRYAGAIN"), "{way}");
        assert!(way["atomic_advice"].to_string().contains("--migration atomic"), "{way}");
    }
    for option in ["--verbose", "--accept-crashes", "--no-plan"] {
        let words = ["cluster", "reshard", &entry, "--to", &id(1), "--ranges", "0", "--yes", option];
        let text = run(&tool().to_string_lossy(), &words, "", LIMIT)?.text();
        assert!(commands.iter().all(|command| text.contains(command)), "{option}: {text}");
    }
    Ok(())
}
