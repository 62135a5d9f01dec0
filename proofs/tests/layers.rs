//! Claim: the modules of the three crates use each other in one direction, as ARCHITECTURE.md says,
//! and the core uses no clock, socket, file, thread, randomness or float.
//!
//! The test reads formatted source files, and knows no types. It sees each path that leads into the
//! crate, also through the re-exports of a folder. In the folders of [`INNER_LAYERS`] it also sees
//! `self.method()` and `Type::method`. It sees `value.some_method()` there if the name has several
//! words, and only one method of the crate has it.
//!
//! It does not see other calls, fields, what a macro adds, or unit tests. It does not check the own
//! file of a folder, unless the list has `mod`.

mod sources;

use std::collections::{BTreeMap, BTreeSet};

use sources::{Crate, Use, code, module_of, paths};

/// The modules of one folder, from the lowest layer to the highest. `<` separates the layers. A
/// module may use its own layer and those below it. A folder stands for all its files, except those
/// that the list names, as in `folder/file`. `mod` is the folder's own file.
#[derive(Clone, Copy)]
struct Layers {
    package: &'static str,
    folder: &'static str,
    order: &'static str,
    /// The uses that go upwards, as `file -> module` or `module -> module`.
    exceptions: &'static [&'static str],
}

const LAYERS: &[Layers] = &[
    Layers {
        package: "model",
        folder: "",
        order: "clone_in_place < compact < types < mutation < rules < config < message < note < wire < input < effect < pace \
                < state < text < route < protocol < paxos < migration < shard < views < migrate < recipe < check",
        // An input holds a command or a report, which stand beside their rules. Seeded faults name the
        // effects that they drop. The state holds the jobs of migrations, and a rule of another crate gets
        // their inputs.
        exceptions: &[
            "state/fields.rs -> migration",
            "state/mod.rs -> migration",
            "state/own_rule.rs -> migration",
            "protocol/own_rule.rs -> migration",
            "protocol/own_rule/jobs.rs -> migration",
            "state/fields.rs -> views",
            "migration/step.rs -> views",
            "migration/vocabulary.rs -> views",
            "migration/words.rs -> views",
            "input.rs -> protocol",
            "mutation.rs -> effect",
            "mutation.rs -> input",
        ],
    },
    Layers {
        package: "model",
        folder: "check",
        order: "limits meanings old_phrases random < cards < explore < spec < properties < language questions scenario < environment views < world < compare < retrace < hunt < simulate",
        // A scenario is checked by building its world, and its scripts name the nodes of that world.
        exceptions: &["check/scenario.rs -> world", "check/scenario/script.rs -> world"],
    },
    Layers {
        package: "node",
        folder: "",
        order: "seeded < disk < memory < resp < data < rdb < acl < config < observe < process_list < process < trace < net < io_threads < lua < engine \
                < persistence replication < clients < commands < cluster < offline run",
        // The engine holds the state of persistence and replication, and calls them at these places.
        exceptions: &[
            "engine/dispatch.rs -> replication",
            "engine/limits.rs -> replication",
            "engine/mod.rs -> persistence",
            "engine/mod.rs -> replication",
            "engine/scripts/running.rs -> replication",
            "engine/session.rs -> replication",
            "engine/shutdown.rs -> persistence",
            "engine/shutdown.rs -> replication",
        ],
    },
    Layers {
        package: "node",
        folder: "engine",
        order: "databases held_parts < clients outbox session tracking call command < names needs < evict < reclaim sweep < limits < long_values propagate moves \
                < slot_loads slowlog standstill < commit gate < monitor < pubsub < access blocked dispatch transaction imports waits < repeat < shutdown < scripts",
        // A session holds what its client waits for, and its open transaction.
        exceptions: &["engine/session.rs -> blocked", "engine/session.rs -> transaction"],
    },
    Layers {
        package: "node",
        folder: "cluster",
        order: "settings < offline recorded < files < admission < bus handover views < step < migration < show < hook",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "",
        order: "input < text < report < admin < lab < cli",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "admin",
        order: "resp < reshard observe < manager < readiness < audit < planner < operate < backup",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "lab",
        order: "ports < watchdog < launcher < proxy < random < client < dataset < cluster < gate < tools < solver < history < load < roles < takeover < timings \
                < conform < replay < bench < demo < torture",
        exceptions: &[],
    },
];

const PLANNER: Layers = Layers {
    package: "harness",
    folder: "admin/planner",
    order: "accepted < harmful < settings < server < snapshot < cluster < faults < strategy < request < options < words < cast < draft < crashes < trial < delays \
            < evidence < tried < stored < laboratory < theorem < exposure < notes < doubts < answer < risks < estimate < comparison < reads < report < summary < briefing < saved < part < remedy < study \
            < preflight < unforwarded < unmodified < handover < failover < members < slots < moves < replace < repair < effort < guard < mod",
    exceptions: &[],
};

/// The folders in which calls of methods count too.
const INNER_LAYERS: &[Layers] = &[
    Layers {
        package: "model",
        folder: "migration",
        order: "job vocabulary < shared < copy < handover < valkey < redis < words < bus < step < mod",
        // The state holds the records of hand-overs, and inputs hold their calls. A hand-over begins as a
        // job of Valkey's stream, so what begins or ends such a job asks the records and passes the end on.
        exceptions: &["job -> handover", "vocabulary -> handover", "copy -> handover"],
    },
    Layers {
        package: "model",
        folder: "check/world",
        // First come states and what a run notes, then the steps, and what is said about them. Some files
        // of `store` put the steps together, and some of `verdict` take part in them.
        order: "state store shell extension verdict/ballots verdict/tried < names \
                < events reduce sample store/successors store/direct store/travel store/search verdict/moment \
                < verdict story < hunt init sets",
        exceptions: &[
            // An edit reads the numbers of links, which stand beside their steps.
            "check/world/store/edit.rs -> events",
            // `World::without` names steps by their text.
            "check/world/store/successors.rs -> story",
            // Conditions, notes and properties of other crates read a state as the properties do.
            "extension -> verdict",
            "verdict/moment -> verdict",
            "verdict/tried -> verdict",
            // A promotion excuses the writes that lag explains, and changes their labels.
            "verdict/ballots -> events",
            "verdict/ballots -> verdict",
        ],
    },
    PLANNER,
    Layers { folder: "admin/planner/handover", order: "job < assumptions < risks < mod", ..PLANNER },
    Layers {
        folder: "admin/readiness",
        order: "answer < nodes < keys < context < users < clients < writes < replicas < formats < large < reach < room \
                < shard < moves < successor < needs < prospect < mod",
        ..PLANNER
    },
    Layers { folder: "admin/planner/repair", order: "trouble < shell < search < checked < mod", ..PLANNER },
    Layers {
        folder: "admin/planner/slots",
        order: "script < pair < jobs < crashes < reads < mod",
        ..PLANNER
    },
];

impl Layers {
    fn layer(&self, module: &str) -> Option<usize> {
        self.order.split('<').position(|layer| layer.split_whitespace().any(|name| name == module))
    }

    /// Returns the module of this folder that a file counts for.
    fn module(&self, file: &str) -> Option<String> {
        let (path, folder) = (module_of(file), Vec::from_iter(self.folder.split_terminator('/')));
        let inside = path.strip_prefix(&folder[..])?;
        let own = if inside.is_empty() { "mod".into() } else { inside[..inside.len().min(2)].join("/") };
        self.layer(&own).map(|_| own).or(inside.first().map(ToString::to_string))
    }

    fn mistakes(&self, source: &Crate, uses: &BTreeSet<Use<'_>>) -> Vec<String> {
        let modules = BTreeMap::from_iter(
            source.files.iter().filter_map(|it| Some((&*it.name, self.module(&it.name)?))),
        );
        let listed = BTreeSet::from_iter(self.order.split_whitespace().filter(|word| *word != "<"));
        let misplaced = &listed ^ &modules.values().map(String::as_str).collect();
        let mut mistakes =
            Vec::from_iter(misplaced.iter().map(|it| format!("{it} is not in both the folder and the list")));
        let (mut needless, mut downwards) = (self.exceptions.to_vec(), 0);
        for Use { user: file, used, item } in uses {
            let Some((user, used)) = modules.get(file).zip(modules.get(used)) else { continue };
            let Some((from, to)) = self.layer(user).zip(self.layer(used)) else { continue };
            downwards += usize::from(from > to);
            if from < to {
                let names = [format!("{file} -> {used}"), format!("{user} -> {used}")];
                match self.exceptions.iter().find(|it| names.contains(&it.to_string())) {
                    Some(exception) => needless.retain(|it| it != exception),
                    None => mistakes.push(format!("{file} -> {used} goes upwards: {item}")),
                }
            }
        }
        assert!(downwards >= 3, "{}: only {downwards} uses were found", self.folder);
        mistakes.extend(needless.iter().map(|it| format!("the exception {it} is not needed")));
        mistakes
    }
}

/// Checks the folders of one crate.
fn modules_use_only_their_own_layer_and_those_below(package: &str) {
    let source = Crate::read(package);
    let (mut uses, mut mistakes) = (BTreeSet::new(), Vec::new());
    for (folders, further) in [(LAYERS, source.named()), (INNER_LAYERS, source.called())] {
        uses.extend(further);
        for layers in folders.iter().filter(|it| it.package == package) {
            let found = layers.mistakes(&source, &uses);
            mistakes.extend(found.iter().map(|it| format!("{package}/src/{}: {it}", layers.folder)));
        }
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

#[test]
fn the_model_has_layers() {
    modules_use_only_their_own_layer_and_those_below("model");
}

#[test]
fn the_node_has_layers() {
    modules_use_only_their_own_layer_and_those_below("node");
}

#[test]
fn the_harness_has_layers() {
    modules_use_only_their_own_layer_and_those_below("harness");
}

/// Each file has a layer of its own, and none has an exception.
#[test]
fn the_layers_of_the_planner_allow_no_circle() {
    let source = Crate::read(PLANNER.package);
    for file in source.files.iter().filter(|file| file.name.starts_with(PLANNER.folder)) {
        let (folder, name) = file.name.trim_end_matches(".rs").rsplit_once('/').expect("a folder");
        let layers = INNER_LAYERS.iter().find(|it| it.folder == folder).expect(folder);
        assert!(layers.layer(name).is_some() && layers.exceptions.is_empty(), "{}", file.name);
        assert!(layers.order.split('<').all(|layer| layer.split_whitespace().count() == 1), "{folder}");
    }
}

/// Whether a source file sends INFO, or judges a field that `admin/observe` has an accessor for.
fn reads_info_itself(source: &str) -> bool {
    const FIELDS: [&str; 7] = [
        "role",
        "master_link_status",
        "loading",
        "aof_enabled",
        "paused_actions",
        "evicted_keys",
        "slave_unapplied_write",
    ];
    let code: String = code(source).split_whitespace().collect();
    code.contains("[\"INFO\"") || FIELDS.iter().any(|field| code.contains(&format!("(\"{field}\"")))
}

/// A second reader gives "linked" or "loading" a second meaning, and then commands disagree.
#[test]
fn the_tool_reads_info_through_one_module() {
    const EXCEPTIONS: [&str; 7] = [
        // It counts keys inside a transaction.
        "admin/manager/hidden.rs",
        // It names the request for the limit of its reply, and reads no field.
        "admin/reshard/limits.rs",
        // These need the raw reply: each replica's offset, a refusal, a new connection, each database.
        "admin/reshard/confirm.rs",
        "admin/reshard/guard/mod.rs",
        "admin/reshard/peer.rs",
        "admin/reshard/scan.rs",
        // It reads a long section in place of refused counts.
        "admin/reshard/withheld.rs",
    ];
    assert!(reads_info_itself("node.says(\n\"loading\", \"1\")"));
    let source = Crate::read("harness");
    let readers =
        source.files.iter().filter(|file| reads_info_itself(&file.text)).map(|file| file.name.as_str());
    let outside = readers.filter(|name| name.starts_with("admin/") && !name.starts_with("admin/observe/"));
    assert_eq!(BTreeSet::from_iter(outside), EXCEPTIONS.into(), "use observe::Reading");
}

/// `operate/destroy.rs` gets these commands from the model, after a fresh reading.
#[test]
fn the_tool_spells_out_no_command_that_empties_a_node() {
    let empties = |source: &str| {
        let code = code(source);
        ["RESET", "REPLICATE", "REPLICAOF", "FAILOVER", "FLUSHALL", "FLUSHDB", "FLUSHSLOT"]
            .iter()
            .any(|word| code.contains(&format!("\"{word}\"")))
    };
    assert!(empties(r#"peer.command(&["CLUSTER", "RESET"])"#));
    for file in Crate::read("harness").files.iter().filter(|file| file.name.starts_with("admin/")) {
        assert!(!empties(&file.text), "{}: use destroy::send", file.name);
    }
}

/// Returns the words of a source file that a pure function has no use for.
fn impure(source: &str) -> Vec<String> {
    const WORDS: [&str; 8] =
        ["Instant", "SystemTime", "f32", "f64", "HashMap", "HashSet", "RandomState", "thread_local"];
    const MODULES: [&str; 5] = ["env", "fs", "io", "process", "thread"];
    const SOCKETS: [&str; 4] = ["TcpStream", "TcpListener", "UdpSocket", "ToSocketAddrs"];
    let code = code(source);
    let words = code.split(|c: char| !c.is_alphanumeric() && c != '_');
    let mut found: Vec<String> =
        words.filter(|w| WORDS.contains(w) || SOCKETS.contains(w)).map(String::from).collect();
    let of_std = paths(&code).into_iter().filter(|p| p[0] == "std" && MODULES.contains(&p[1].as_str()));
    found.extend(of_std.map(|path| path.join("::")));
    found
}

#[test]
fn the_core_is_pure() {
    let model = Crate::read("model");
    let core: Vec<_> = model.files.iter().filter(|file| !file.name.starts_with("check/")).collect();
    assert!(core.len() > 40, "only {} files were found", core.len());
    for file in core {
        assert_eq!(impure(&file.text), [""; 0], "{}", file.name);
    }
}

#[test]
fn a_clock_or_a_file_is_seen() {
    assert_eq!(
        impure("use std::{fmt, fs::File};\nfn f() { Instant::now(); } // f64"),
        ["Instant", "std::fs::File"]
    );
}

#[test]
fn uses_are_seen_through_lists_and_re_exports() {
    let source = Crate::of([
        ("lib.rs", "mod a; mod b; mod c; pub use c::Thing;"),
        (
            "a/mod.rs",
            "// crate::c\nuse crate::{Thing, b::{self, X}};\n#[cfg(test)]\nmod tests { use crate::d; }",
        ),
        ("b/deep.rs", "fn f() { super::super::a::g(); }"),
        ("b/mod.rs", ""),
        ("c.rs", ""),
        ("d.rs", ""),
    ]);
    let uses = BTreeSet::from_iter(source.named().iter().map(|it| format!("{} -> {}", it.user, it.used)));
    assert_eq!(
        Vec::from_iter(uses),
        ["a/mod.rs -> b/mod.rs", "a/mod.rs -> c.rs", "b/deep.rs -> a/mod.rs", "lib.rs -> c.rs"]
    );
}

/// Returns the mistakes of a small folder whose lowest file has this code.
fn mistakes_with(low: &str, exceptions: &'static [&'static str]) -> Vec<String> {
    let source = Crate::of([
        ("x/y/mod.rs", "pub use high::Item;\nuse low::{A, B};\nstruct Top;"),
        ("x/y/high/mod.rs", "pub use deep::Item;"),
        (
            "x/y/high/deep.rs",
            "impl<'a> World<'a> {\n    pub fn take(&self) {}\n    pub fn two_words(&self) {}\n}",
        ),
        ("x/y/low.rs", low),
        ("x/mod.rs", ""),
    ]);
    let layers = Layers { package: "", folder: "x/y", order: "low < high < mod", exceptions };
    layers.mistakes(&source, &source.named().into_iter().chain(source.called()).collect())
}

#[test]
fn each_kind_of_use_that_goes_upwards_is_a_mistake() {
    for (code, used, item) in [
        ("use super::Item;", "high", "super::Item"),
        ("fn f() { crate::x::y::high::deep::g() }", "high", "crate::x::y::high::deep::g"),
        ("use super::Top;", "mod", "super::Top"),
        ("use super::*;", "mod", "super::*"),
        ("impl World {\n    fn f(&self) { self\n        .take() }\n}", "high", "take()"),
        ("impl Drop for World {\n    fn drop(&mut self) { Self::take(self) }\n}", "high", "take()"),
        ("fn f() { all.map(World::take) }", "high", "take()"),
        ("fn f() { first().two_words() }", "high", "two_words()"),
    ] {
        assert_eq!(mistakes_with(code, &[]), [format!("x/y/low.rs -> {used} goes upwards: {item}")]);
    }
    for code in
        ["pub(in crate::x::y) fn f() { list.take(1) }", "impl Other {\n    fn f(&self) { self.take() }\n}"]
    {
        assert_eq!(mistakes_with(code, &[]), [""; 0]);
    }
}

#[test]
fn an_exception_must_be_needed() {
    for exception in [&["x/y/low.rs -> high"], &["low -> high"]] {
        assert_eq!(mistakes_with("use super::Item;", exception), [""; 0]);
        assert_eq!(mistakes_with("", exception), [format!("the exception {} is not needed", exception[0])]);
    }
}
