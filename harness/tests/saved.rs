//! Tests of `audit` and `plan` on saved CLUSTER NODES and `nodes.conf`.

mod broken;

use std::io;
use std::net::TcpListener;

use serde_json::Value as Json;
use slotproof::admin::audit::audit_saved;
use slotproof::admin::manager::SavedViews;
use slotproof::lab::tools::{Output, run};
use slotproof_model::{NodeId, Saved, nodes_conf};

use crate::support::{LIMIT, PLAN_LIMIT, fits_a_screen, says, tool};

const SLOTS: [&str; 3] = ["0-5460 16000", "5461-10922", "10923-15999 16001-16383"];

fn id(node: usize) -> NodeId {
    NodeId::from_seed(node as u128)
}

/// Returns CLUSTER NODES of one of three masters and their replicas. `more` follows each address.
fn view_with(me: usize, more: &str) -> String {
    let line = |n: usize| {
        let myself = if n == me { "myself," } else { "" };
        let (role, slots) = match SLOTS.get(n) {
            Some(slots) => ("master -".into(), format!(" {slots}")),
            None => (format!("slave {}", id(n - 3)), String::new()),
        };
        format!(
            "{} 127.0.0.{}:7000@17000{more} {myself}{role} 0 1798531200123 {} connected{slots}\n",
            id(n),
            n + 1,
            n % 3 + 1
        )
    };
    (0..6).map(|n| line((n + me + 2) % 6)).collect()
}

fn view(me: usize) -> String {
    view_with(me, "")
}

fn with_open_slot(text: &str) -> String {
    text.replace(" 16000\n", &format!(" 16000 [77->-{}]\n", id(1)))
}

fn read(text: &str) -> io::Result<SavedViews> {
    let mut saved = SavedViews::default();
    saved.add(text)?;
    Ok(saved)
}

#[track_caller]
fn means(pasted: &str, originals: &[&str]) {
    let parsed = |text: &&str| nodes_conf::parse(text.as_bytes()).expect("valid").expect("a view").saved;
    let saved = read(pasted).unwrap_or_else(|e| panic!("{e}\n{pasted}"));
    assert!(saved.views() == originals.iter().map(parsed).collect::<Vec<Saved>>(), "{pasted}");
}

fn each_line(text: &str, changed: impl Fn(&str) -> String) -> String {
    text.lines().map(|line| changed(line) + "\n").collect()
}

/// Wraps lines as a terminal does.
fn cut_at(width: usize, text: &str) -> String {
    each_line(text, |line| {
        Vec::from_iter(line.as_bytes().chunks(width).map(String::from_utf8_lossy)).join("\n")
    })
}

fn slotproof(line: &str, input: &str) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &Vec::from_iter(line.split(' ')), input, LIMIT)
}

#[test]
fn the_marks_of_tickets_and_terminals_change_no_view() {
    let (one, other) = (with_open_slot(&view(0)), view(4));
    let forms: [fn(&str) -> String; 12] = [
        |it| it.into(),
        |it| it.replace('\n', "\r\n"),
        |it| it.replace('\n', "\n\n"),
        |it| it.replace('\n', " "),
        |it| it.replace(' ', "\u{a0}").replace('>', "&gt;"),
        |it| format!("We have 3 masters:\n```\n$ redis-cli -p 7000 cluster nodes\n{it}```\n\n7001\n-----\n"),
        |it| format!("127.0.0.1:7000> CLUSTER NODES\n{it:?}\n127.0.0.1:7000> \n"),
        |it| format!("127.0.0.1:7000: {it}"),
        |it| format!("{{code}}txt:{}{{code}}\n", it.trim_end()),
        |it| each_line(it, |line| format!("> > {line}  ")),
        |it| each_line(it, |line| format!("  \u{201c}{line}\u{201d},")),
        |it| each_line(it, |line| format!("\x1b[35m7000/nodes.conf\x1b[0m:{line}")),
    ];
    for form in forms {
        means(&(form(&one) + &form(&other)), &[&one, &other]);
    }
}

#[test]
#[ignore = "slow"]
fn a_line_may_be_wrapped_at_any_column() {
    let more = format!(",cache-master,tls-port=0,shard-id={}", id(9));
    let file = view_with(0, &more) + "vars currentEpoch 12 lastVoteEpoch 0\n";
    for text in [view(0), file].map(|it| with_open_slot(&it)) {
        for width in 30..200 {
            let cut = cut_at(width, &text);
            means(&each_line(&cut, |line| format!("> {}", line.trim())), &[&text]);
            means(&cut_at(width, &format!("{text:?}")), &[&text]);
        }
        means(&text.replace(' ', "\n"), &[&text]);
    }
}

#[test]
fn a_damaged_or_ambiguous_text_is_refused_with_its_line() {
    let stranger = format!("{} 127.0.0.9:7000@17000 master - 0 0 0 connected\n", id(9));
    for (text, why) in [
        ("ERR This instance has cluster support disabled".into(), "it has no line of CLUSTER NODES"),
        (view(0)[5..].into(), "line 1: the line of a node is truncated"),
        (each_line(&view(0), |line| line[..80].into()), "line 1: the line of a node is truncated"),
        (view(0).replace("myself,", ""), "no node has the flag myself"),
        (view(0).replace("-16383", "-16384"), "line 1: \"16001-16384\" does not fit"),
        (view(0).replace("0-5460", "0-5461"), "lines 5 and 6 both have slot 5461"),
        (view(0).replace("0-5460", "0-54\n59"), "line 5: its wrapped slots can be read in two ways"),
        (view(0) + &stranger + &view(1), "line 7 may belong to either of two views"),
    ] {
        let error = read(&text).expect_err(why).to_string();
        assert!(error.contains(why), "{error}");
    }
    let other = stranger + &view(1);
    means(&format!("{}\n{other}", view(0)), &[&view(0), &other]);
}

#[test]
fn an_audit_reports_only_what_the_views_show() -> io::Result<()> {
    let found = |text: String| -> io::Result<Vec<String>> {
        let findings = audit_saved(&read(&text)?)?.findings;
        Ok(findings
            .iter()
            .flat_map(|it| it.details.iter().map(|case| format!("{}: {}", it.kind, case.text)))
            .collect())
    };
    assert_eq!(found(view(0) + &view(4))?, [""; 0]);
    assert_eq!(
        found(with_open_slot(&view(0)))?,
        [
            "open-slot: slot 77: 127.0.0.1:7000 is giving it to 127.0.0.2:7000. The text does not show where its keys are"
        ]
    );
    let flagged = |flag: &str| found(view(0).replacen(" slave ", &format!(" slave,{flag} "), 1));
    assert_eq!(flagged("fail?")?, ["suspected-node: 127.0.0.1:7000 suspects 127.0.0.4:7000"]);
    assert!(flagged("fail")?[0].starts_with("unreachable-node: 127.0.0.4:7000 has the flags slave,fail"));
    let outdated = found(view(1).replace(" 16000\n", "\n").replace("15999 16001-", "") + &view(0))?;
    assert!(
        outdated.len() == 2 && outdated.iter().all(|it| it.starts_with("different-owners: 127.0.0.2:7000")),
        "{outdated:?}"
    );
    Ok(())
}

#[test]
fn no_address_of_a_file_is_dialled() -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let at = listener.local_addr()?;
    let own = format!("{at}@{}", at.port());
    let text = (1..=6).fold(view(0), |text, n| text.replace(&format!("127.0.0.{n}:7000@17000"), &own));
    let (plan, to, replica) = ("plan --crashes 0 --max-time 0s", id(1), id(3));
    for (line, status) in [
        ("audit".into(), 1),
        (format!("{plan} reshard --to {to} --ranges 0-9"), 3),
        (format!("{plan} {at} rebalance --weight {to}=2 --server slotproof"), 3),
        (format!("{plan} failover {replica}"), 3),
        (format!("{plan} del-node {replica}"), 3),
        (format!("{plan} add-node {at}"), 2),
        (format!("{plan} replace {at} {at}"), 2),
        (format!("{plan} fix {at} --yes"), 2),
    ] {
        let out = slotproof(&format!("{line} --file -"), &text)?;
        assert_eq!(out.status.code(), Some(status), "{line}: {}", out.text());
        let why = if status == 2 { "saved views do not show" } else { "The saved text cannot tell:" };
        assert!(out.text().contains(why), "{line}: {}", out.text());
        assert_eq!(listener.accept().expect_err(&line).kind(), io::ErrorKind::WouldBlock);
    }
    Ok(())
}

#[test]
fn files_are_read_together_and_also_in_utf_16() -> io::Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(
        &file,
        Vec::from_iter(format!("\u{feff}{}", view(1)).encode_utf16().flat_map(u16::to_le_bytes)),
    )?;
    let out = slotproof(&format!("audit --file {} --file -", file.path().display()), &view(0))?.success()?;
    says(&out, &["The cluster of 127.0.0.2:7000: 6 nodes", "the open slots of 4 nodes"]);
    assert!(slotproof(&format!("audit {}", file.path().display()), "")?.stderr.contains("write --file"));
    Ok(())
}

#[test]
fn a_folder_and_several_files_are_read_like_one_text() -> io::Result<()> {
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name);
    std::fs::create_dir(path("7001"))?;
    for (name, text) in [("one.txt", view(0)), ("7001/nodes.conf", view(1)), ("7001/old.log", view(2))] {
        std::fs::write(path(name), text)?;
    }
    std::fs::write(path("ticket.md"), "The cluster is slow.")?;
    let files = format!("{} {}", path("one.txt").display(), path("7001/nodes.conf").display());
    for named in [files, folder.path().display().to_string()] {
        says(&slotproof(&format!("audit --file {named}"), "")?.success()?, &["the open slots of 4 nodes"]);
    }
    Ok(())
}

#[test]
fn a_host_name_may_have_any_legal_length() -> io::Result<()> {
    let host = format!("{0}.{0}.{0}.{1}.", "h".repeat(63), "d".repeat(59));
    let out = slotproof("audit --file -", &view(0).replace("127.0.0.", &host))?.success()?;
    says(&out, &[&format!("The cluster of {host}1:7000: 6 nodes")]);
    Ok(())
}

#[test]
fn millions_of_lines_are_refused_before_they_are_read() {
    let error = read(&"a\n".repeat(4_000_000)).expect_err("too many lines").to_string();
    assert!(error.contains("more than 500000 lines"), "{error}");
}

#[test]
#[ignore = "slow"]
fn a_plan_builds_no_further_worlds_when_its_time_is_over() -> io::Result<()> {
    const MASTERS: usize = 200;
    let line = |n: usize| {
        let (myself, slots) = (if n == 0 { "myself," } else { "" }, [n, n + 1].map(|n| n * 16384 / MASTERS));
        let address = format!("192.0.2.{}:7000@17000", n + 1);
        format!(
            "{} {address} {myself}master - 0 0 {} connected {}-{}\n",
            id(n),
            n + 1,
            slots[0],
            slots[1] - 1
        )
    };
    let how = "--slots 1000 --crashes 0 --max-time 0s --json";
    let plan = format!("plan reshard --file - --from all --to {} {how}", id(1));
    let out = slotproof(&plan, &String::from_iter((0..MASTERS).map(line)))?;
    let json: Json = serde_json::from_str(&out.stdout)?;
    let verdict = json["verdict"].as_str().expect("a verdict");
    assert!(verdict.starts_with("UNKNOWN") && verdict.contains("the time was over"), "{verdict}");
    assert!(out.stdout.contains(&format!("{} further parts of the change", MASTERS - 2)), "{json}");
    assert!(json["evidence"] == "cut-off" && json["complete"] == false, "{json}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_plan_of_saved_views_finds_a_loss_and_is_never_safe() -> io::Result<()> {
    let plan =
        format!("plan reshard --file - --to {} --ranges 0-9 --crashes 0 --max-time {PLAN_LIMIT}", id(1));
    for server in ["valkey-9.1.0", "slotproof"] {
        let out = slotproof(&format!("{plan} --server {server} --json"), &view(0))?;
        let json: Json = serde_json::from_str(&out.stdout)?;
        assert!(
            json["safe"] == true && json["complete"] == false && json["worlds"]["cut_off"] == 0,
            "{json}"
        );
        assert!(out.status.code() == Some(3) && !out.stdout.contains("SAFE"), "{json}");
    }
    // Both masters have the greatest epoch, so the claim of the target is not newer.
    let equal = view(0).replace(" 1 connected", " 9 connected").replace(" 2 connected", " 9 connected");
    let equal = equal.replace(id(0).as_str(), &"0".repeat(40));
    let out = slotproof(&format!("{plan} --server redis-7.0.15 --by redis-cli"), &equal)?;
    says(&out, &["\nNOT SAFE, even without a fault", "  slotproof plan reshard 127.0.0.1:7000 --to "]);
    fits_a_screen(&out);
    Ok(())
}

#[test]
fn views_show_wrong_addresses() -> io::Result<()> {
    let others = String::from_iter((1..6).map(|me| format!("\n{}", view(me))));
    for (text, found) in [
        (view(0).replace("127.0.0.1:", "127.0.0.9:") + &others, "127.0.0.9:7000 in its own view"),
        (view(0).replace("127.0.0.5:", "127.0.0.1:"), "both have the address 127.0.0.1:7000"),
    ] {
        let report = audit_saved(&read(&text)?)?;
        assert_eq!(Vec::from_iter(report.findings.iter().map(|it| it.kind)), ["unreachable-address"]);
        assert!(report.to_string().contains(found), "{report}");
    }
    // A node that has never been met does not know its address.
    assert!(audit_saved(&read(&(view(0).replace("127.0.0.1:", ":") + &others))?)?.findings.is_empty());
    Ok(())
}

#[test]
fn a_finding_has_its_command_with_real_addresses() -> io::Result<()> {
    let crowded = view(0).replace("127.0.0.2:7000@17000", "127.0.0.1:7001@17001");
    let all = "127.0.0.1:7000 127.0.0.1:7001 127.0.0.3:7000 127.0.0.4:7000 127.0.0.5:7000 127.0.0.6:7000";
    for (text, action, nodes) in
        [(crowded, "arrange", all), (with_open_slot(&view(0)), "repair", "127.0.0.1:7000")]
    {
        let (audit, command) = (audit_saved(&read(&text)?)?, format!("slotproof cluster fix {nodes}"));
        let remedies = &serde_json::to_value(&audit)?["findings"][0]["remedies"];
        assert_eq!(*remedies, serde_json::json!([{ "action": action, "command": command }]));
        assert!(audit.to_string().contains(&format!("    Run: {command}\n")), "{audit}");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_command_has_a_placeholder_for_an_unknown_host() -> io::Result<()> {
    let lone = format!("{} :7000@17000 myself,master - 0 0 0 connected\n", id(9));
    let audit = audit_saved(&read(&(lone + "\n" + &view(0)))?)?.to_string();
    let made_up = format!("{}:7000", &id(9).as_str()[..8]);
    assert!(audit.contains(&format!("Run: slotproof cluster fix HOST-OF-{made_up}")), "{audit}");
    assert!(!audit.contains(&format!(" {made_up}")), "{audit}");
    Ok(())
}
