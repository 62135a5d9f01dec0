//! Opens the worlds, traces and counterexamples that releases have written.
//!
//! `released/RELEASE` holds the files. They never change; a new format gets a new folder. The traces
//! are of three masters and a replica: the nodes meet, move a slot with a key, change a directive, and
//! lose a master. In the last step of `e9cefd9`'s trace `a`, nodes.conf can't be written. Those of
//! `b8132e00` are of two masters, with and without a hand-over. In `upgrades/OLD-NEW`, two masters
//! of one release meet, and are replaced in turn by those of a later one. In `0.1.2`, `a` hands a slot
//! over to `b`, whose replica `c` then replaces it. A unit test of the guarded move reads the journal there.
//! In `0.1.3` the same happens with `cluster-linearizable yes`, and `d` is a replica of `a`.

#[path = "released/3b75ccbe.rs"]
mod of_3b75ccbe;

use std::fs;
use std::path::{Path, PathBuf};

use slotproof::lab::conform::{conform, find};
use slotproof_model::check::language::{self, current_name};
use slotproof_model::check::retrace;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::mutation::Mutation;
use slotproof_model::{Body, Input};
use slotproof_node::trace::{self, TraceReader};

use crate::foreign_input::run;

const RELEASES: [(&str, u32); 2] = [("e9cefd9", 3), ("58f4022", 15)];

fn released(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(path)
}

fn files(folder: &str) -> Vec<PathBuf> {
    let all: Vec<PathBuf> =
        fs::read_dir(released(folder)).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!all.is_empty(), "{folder}");
    all
}

/// Splits a trace into its records, each with its length and checksum.
fn records(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut all = Vec::new();
    while let Some(length) = bytes.first_chunk() {
        all.push(bytes.split_off(..8 + u32::from_le_bytes(*length) as usize).unwrap());
    }
    all
}

#[test]
fn traces_are_replayed_under_their_own_rules() {
    let runs = [
        ("e9cefd9/traces/redis_7_0", 262, 156),
        ("e9cefd9/traces/hardened", 259, 154),
        ("58f4022/traces/redis_7_0", 442, 274),
        ("58f4022/traces/hardened", 381, 237),
    ];
    // The numbers are those that the release reports.
    for (run, steps, frames) in runs {
        let report = conform(&find(&[released(run)]).unwrap()).unwrap_or_else(|e| panic!("{run}: {e}"));
        assert_eq!(
            (report.traces, report.steps, report.frames, report.untraced),
            (4, steps, frames, 0),
            "{run}"
        );
        assert!(report.violations.is_empty() && report.cut_off.is_empty(), "{run}: {report}");
    }
}

#[test]
fn traces_of_b8132e00_are_read_whole_and_differ_only_in_a_hand_over() {
    let report = conform(&files("b8132e00/traces/plain")).unwrap();
    assert_eq!((report.steps, report.frames, report.violations.len()), (30, 14, 0));
    let moved = files("b8132e00/traces/handover");
    for file in &moved {
        let (_, mut reader) = TraceReader::new(fs::File::open(file).unwrap()).unwrap();
        let read = std::iter::from_fn(|| reader.next_entry()).collect::<Result<Vec<_>, _>>().unwrap();
        assert_eq!(1 + read.len(), records(&fs::read(file).unwrap()).len());
    }
    let difference = conform(&moved).unwrap_err();
    assert!(difference.problem.contains("release b8132e00 wrote this trace, in format 18"), "{difference}");
    assert!(difference.problem.starts_with("this hand-over can't be compared"), "{difference}");
    assert!(difference.problem.contains("`slotproof conform` of b8132e00"), "{difference}");
}

#[test]
fn traces_of_0_1_2_and_0_1_3_conform() {
    for (release, counts) in [("0.1.2", (3, 152, 73, 0)), ("0.1.3", (4, 825, 518, 6))] {
        let report = conform(&files(&format!("{release}/traces"))).unwrap();
        assert_eq!((report.traces, report.steps, report.frames, report.untraced), counts);
        // The nodes of 0.1.3 were killed.
        assert_eq!(report.cut_off.len(), if release == "0.1.3" { 4 } else { 0 });
        assert!(report.violations.is_empty(), "{report}");
    }
}

#[test]
fn traces_of_a_rolling_upgrade_conform() {
    // The numbers are the sums of what b8132e00 reports for each trace alone.
    for (run, frames) in [("e9cefd9-58f4022", 37), ("58f4022-b8132e00", 48)] {
        let report = conform(&files(&format!("upgrades/{run}"))).unwrap_or_else(|e| panic!("{run}: {e}"));
        assert_eq!((report.traces, report.frames, report.untraced), (4, frames, 0), "{run}");
        assert!(report.violations.is_empty() && report.cut_off.is_empty(), "{run}: {report}");
    }
}

#[test]
fn an_old_node_must_not_receive_what_no_trace_of_its_peer_has() {
    let traces = ["a-old", "b-old"].map(|name| released(&format!("upgrades/58f4022-b8132e00/{name}.trace")));
    let difference = conform(&traces).unwrap_err();
    assert_eq!(difference.trace, "b-old.trace");
    assert!(difference.problem.contains("its peer never sent"), "{difference}");
}

#[test]
fn an_old_trace_may_end_between_a_greeting_and_its_step() {
    let trace = |name: &str| released(&format!("upgrades/58f4022-b8132e00/{name}.trace"));
    let bytes = fs::read(trace("b-old")).unwrap();
    // Two nodes have no other gossip.
    let greets = |record: trace::Record| match record.what {
        trace::Event::Step { input: Input::Receive { message, .. }, .. } => {
            matches!(message.body, Body::Heartbeat { gossip, .. } if !gossip.is_empty())
        }
        _ => false,
    };
    let step = TraceReader::new(&bytes[..]).unwrap().1.map(Result::unwrap).position(greets).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let (cut, end) = (dir.path().join("cut.trace"), records(&bytes)[..=step].concat().len());
    for end in [end, end + 9] {
        fs::write(&cut, &bytes[..end]).unwrap();
        assert_eq!(conform(&[trace("a-old"), trace("a-new"), cut.clone()]).unwrap().cut_off, ["cut.trace"]);
    }
}

#[test]
fn a_difference_in_an_old_trace_names_the_release() {
    let dir = tempfile::tempdir().unwrap();
    for (release, format) in RELEASES {
        let bytes = fs::read(released(&format!("{release}/traces/hardened/a.trace"))).unwrap();
        let (beginning, mut reader) = TraceReader::new(&bytes[..]).unwrap();
        assert_eq!(beginning.version, format);
        // Without its first step, the node has not started.
        assert!(matches!(reader.next().unwrap().unwrap().what, trace::Event::Step { .. }));
        let mut records = records(&bytes);
        records.remove(1);
        let path = dir.path().join("a.trace");
        fs::write(&path, records.concat()).unwrap();
        let difference = conform(&[path]).unwrap_err();
        let says = format!("release {release} wrote this trace, in format {format}");
        assert!(difference.problem.contains(&says), "{difference}");
    }
}

#[test]
fn worlds_are_read_with_and_without_their_version() {
    for (release, version) in [("e9cefd9", 1), ("58f4022", 2), ("b8132e00", 2), ("0.1.2", 2), ("0.1.3", 2)] {
        for file in files(&format!("{release}/worlds")) {
            let text = fs::read_to_string(&file).unwrap();
            for text in [format!("version = {version}\n{text}"), text] {
                let scenario = Scenario::parse(&text).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
                assert_eq!(Some(scenario.name.as_ref()), file.file_stem());
            }
        }
    }
}

#[test]
fn an_old_world_has_its_old_result_and_the_field_d() {
    let file = released("e9cefd9/worlds/gossip-forget-late.toml");
    let (status, text) = run(&["check", "--json", "--quiet", file.to_str().unwrap()]);
    let json: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!((status, json["verdict"].as_str()), (0, Some("as expected")));
    assert_eq!([&json["states"], &json["d"], &json["stale_headers"]], [278, 1, 1]);
}

#[test]
fn each_key_of_version_1_keeps_its_meaning() {
    let text = "like = 'fd-3-2-deaths'\nd = 1\nfurther_d = [2]\nalike = [['A', 'B']]\nfault = 'fail_forever'\n\
                [options]\npatient = true\nidle_reports = false\nfail_bits = true\n\
                [switches]\npersist_first = false\nmeet_errors_say_tcp = false";
    let s = Scenario::parse(text).unwrap();
    assert_eq!((s.stale_headers, &s.also_with[..], s.symmetric.len()), (1, &[2][..], 1));
    assert_eq!(s.mutation, Some(Mutation::FailForever));
    assert!(s.options.pauses_below_timeout && !s.options.keep_unread_reports && s.switches.is_empty());

    let text = "like = 'gossip-2'\n[options]\ntwo_links = false\nleave_it_there = false\nqueues = 2\n\
                split_before_sleep = true\ndirect = true\nupdate_at_once = true\ngossip_sets = true";
    for s in [Scenario::parse(text).unwrap(), Scenario::parse_changed(text, "d", "0").unwrap()] {
        let o = &s.options;
        assert_eq!([o.two_links, o.redeliver_stale, o.memoize], [false; 3]);
        assert_eq!([o.split_before_sleep, o.update_at_once, o.gossip_sets], [true; 3]);
        assert_eq!(o.queues, Some(2));
        let left_out = s.beyond_bounds(&Default::default()).join("\n");
        assert!(left_out.contains("`two_links = false`"), "{left_out}");
    }
}

#[test]
fn version_1_allows_what_it_allowed() {
    let world = "like = 'gossip-collision-2'\n[expect]\nS13 = 'holds'\n[faults]\nnodes = ['A']";
    assert!(Scenario::parse(world).is_err());
    let scenario = Scenario::parse(&format!("version = 1\n{world}")).unwrap();
    assert!(!scenario.expect.contains_key("S13"), "a world of one cluster proves nothing about two");
}

#[test]
fn a_mistake_with_an_old_key_has_its_line() {
    for (text, says) in [
        ("like = 'gossip-2'\nd = 0\nstale_headers = 1", "line 2: `d` is another name of `stale_headers`"),
        ("like = 'gossip-2'\n[options]\ndirect = 1", "line 3: `direct` is `true` or `false`"),
        ("name = 'w'\nd = 'many'", "line 2"),
        ("version = 2\nlike = 'gossip-2'\nd = 0", "there is no key `d`"),
        ("version = 'two'", "line 1: `version` is a number"),
    ] {
        let error = Scenario::parse(text).unwrap_err().to_string();
        assert!(error.contains(says), "{text}: {error}");
    }
}

#[test]
fn old_names_of_worlds_and_keys_are_found() {
    let worlds = "gossip-3-hub gossip-3-in hardened-h09 hardened-h21 hardened-tug migration-again migration-h09 \
                  migration-h12 migration-h21 mixed-h09-source mixed-h09-target";
    for old in worlds.split(' ') {
        assert_eq!(Scenario::built_in(old).unwrap().name, current_name(old));
    }
    let (status, text) = run(&["check", "--explain", "all"]);
    assert_eq!((status, text.lines().count()), (0, language::keys().len()));
    assert!(run(&["check", "--explain", "d"]).1.starts_with("a scenario stale_headers (u8): How many"));
    assert_eq!(run(&["check", "--explain", "nothing"]).0, 2);
    assert_eq!(run(&["explain", "migration-h12"]), run(&["explain", "abort-during-ask"]));
}

#[test]
fn counterexamples_are_replayed() {
    // In 58f4022 a restarted replica was a candidate at once. The changelog gives this step.
    let dir = tempfile::tempdir().unwrap();
    let world = dir.path().join("liar-old-backup.toml");
    fs::write(&world, "like = 'liar-old-backup'\n[options]\nreplica_validity_factor = 0").unwrap();
    for file in ["58f4022", "b8132e00", "0.1.2"].map(|it| files(&format!("{it}/counterexamples"))).concat() {
        let mut words = vec!["replay", file.to_str().unwrap()];
        if file.ends_with("liar-old-backup-L1.txt") {
            let (status, text) = run(&words);
            assert!(status == 1 && text.contains("Step 2 has other consequences"), "{text}");
            words.extend(["--world", world.to_str().unwrap()]);
        }
        let (status, text) = run(&words);
        assert!(status == 0 && text.contains("The model does the same"), "{}: {text}", file.display());
    }
}

#[test]
fn a_counterexample_of_a_corrected_loss_says_that_the_model_has_changed() {
    let file = released("b8132e00/changed/shard-restart-both-S18.txt");
    let (status, text) = run(&["replay", file.to_str().unwrap()]);
    assert!(status == 1 && text.contains("the model may have changed since then"), "{text}");
}

#[test]
fn a_counterexample_of_the_first_hand_over_names_the_cause_and_the_way() {
    let file = released("b8132e00/changed/freezes-nothing-S6.txt");
    let world = released("b8132e00/worlds/freezes-nothing.toml");
    let (status, text) = run(&["replay", file.to_str().unwrap(), "--world", world.to_str().unwrap()]);
    assert!(
        status == 1 && text.contains("b8132e00 wrote this file: the hand-over has other steps"),
        "{text}"
    );
    assert!(text.contains("run `slotproof check` on its world"), "{text}");
}

#[test]
fn a_later_version_is_refused_by_its_number() {
    let dir = tempfile::tempdir().unwrap();
    let refused = |command: &str, bytes: &[u8], says: String| {
        let path = dir.path().join("later");
        fs::write(&path, bytes).unwrap();
        let (status, text) = run(&[command, path.to_str().unwrap()]);
        assert!(status == 2 && text.contains(&says), "{text}");
    };
    let later = language::VERSION + 1;
    refused("check", format!("new_key = 1\nversion = {later}").as_bytes(), format!("has version {later},"));

    let (_, saved) = run(&["check", "abort-during-ask"]);
    let later = retrace::VERSION + 1;
    let saved = saved.replace(&retrace::version_line(), &format!("counterexample version {later}"));
    refused("replay", saved.as_bytes(), format!("has version {later},"));

    // A first record that has only the number 99, with its length and its CRC-32.
    refused("conform", &[1, 0, 0, 0, 0x6f, 0xdf, 0xb9, 0x06, 99], "format 99;".into());
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ (0xedb8_8320 * (crc & 1));
    !bytes.iter().fold(!0, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}

/// Format 16 differs from format 15 only in its number.
#[test]
fn rules_without_names_are_read_from_formats_15_and_16() {
    let bytes = fs::read(released("58f4022/traces/hardened/a.trace")).unwrap();
    let first = &records(&bytes)[0][8..];
    let (_, config) = postcard::take_from_bytes::<(u32, u64, u64)>(first).unwrap();
    // The record of a changed configuration: its time, the number of its variant, and the data.
    let changed = [&[0, 9], config].concat();
    for format in [15, 16] {
        let framed = [[&[format], &first[1..]].concat(), changed.clone()].map(|data| {
            [&(data.len() as u32).to_le_bytes()[..], &crc32(&data).to_le_bytes(), &data].concat()
        });
        let trace = framed.concat();
        let (beginning, mut reader) = TraceReader::new(&trace[..]).unwrap();
        let rules = beginning.config.rules;
        assert_eq!(beginning.version, u32::from(format));
        assert!(!rules.elections_wait && rules.votes_repeat() && rules.setslot_fsyncs, "{rules:?}");
        assert!(rules.not_claiming && !rules.unanswered_ping_needs_silence, "{rules:?}");
        assert_eq!(reader.next().unwrap().unwrap().what, trace::Event::Config(Box::new(beginning.config)));
    }
}
