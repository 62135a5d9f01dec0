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
}

const LAYERS: &[Layers] = &[
    Layers {
        package: "model",
        folder: "",
        order: "clone_in_place < compact < types < mutation < rules < config < message < note < wire < vocabulary < input < effect \
                < pace < state < text < route < protocol < paxos < migration < shard < views split < migrate < recipe < check",
    },
    Layers {
        package: "model",
        folder: "check",
        order: "limits meanings old_phrases random < cards < explore < spec < properties < questions scenario < environment < world \
                < language retrace < search < compare simulate",
    },
    Layers {
        package: "node",
        folder: "",
        order: "place seeded < disk < memory < resp < data < rdb < acl < config < observe < process_list < process < trace < net < io_threads < lua \
                < persistence < shard < engine < storage < replication < shutdown < clients < commands < cluster < cron < offline run",
    },
    Layers {
        package: "node",
        folder: "engine",
        order: "databases held_parts < clients outbox session tracking call command waiting < names needs hook < evict < reclaim sweep < limits pause \
                < long_values propagate moves < blocks lineage replicas role stream unapplied < held_replies < held_requests \
                < slot_loads slowlog standstill < commit gate < monitor < pubsub < splits < refusals request postponed \
                < access blocked decide dispatch transaction imports < copies repeat settings < shutdown < scripts",
    },
    Layers {
        package: "node",
        folder: "cluster",
        order: "settings < offline recorded < files < admission < bus handover splits views < step < migration < show < hook",
    },
    Layers { package: "harness", folder: "", order: "input < text < report < admin < lab < cli" },
    Layers {
        package: "harness",
        folder: "admin",
        order: "error < resp < client < observe < manager < findings < readiness < audit < reshard < planner < operate < backup",
    },
    Layers {
        package: "harness",
        folder: "lab",
        order: "ports < watchdog < launcher < proxy < random < client < dataset < cluster < gate < tools < solver < history < load < roles < takeover < timings \
                < conform < replay < bench < demo < torture",
    },
];

const PLANNER: Layers = Layers {
    package: "harness",
    folder: "admin/planner",
    order: "accepted < harmful < settings < rules_used < snapshot < faults < strategy < request < options < words < cast < linearizable < draft < crashes < trial < delays \
            < evidence < tried < stored < laboratory < theorem < exposure < notes < doubts < answer < risks < estimate < comparison < reads < report < summary < briefing < saved < part < remedy < study \
            < preflight < unforwarded < unmodified < handover < failover < members < slots < moves < replace < repair < effort < guard < mod",
};

/// The folders in which calls of methods count too.
const INNER_LAYERS: &[Layers] = &[
    Layers {
        package: "node",
        folder: "",
        // What drives the engine adds methods to its types, so the engine could call them without a path.
        order: "place seeded disk memory resp data rdb acl config observe process_list process trace net io_threads lua persistence shard engine \
                < storage < replication < shutdown < clients commands cluster cron offline run",
    },
    Layers {
        package: "model",
        folder: "migration",
        order: "job < shared < copy < handover < control < valkey < redis < words < bus < step < mod",
    },
    Layers {
        package: "model",
        folder: "check/world",
        // First come states and what a run notes, then what can happen, what is said about one step or state,
        // all steps of a state, and what is said about runs.
        order: "links < state store shell extension ballots tried < cluster names < events reduce sample < acted \
                < describe violations < successors < verdict story < init",
    },
    PLANNER,
    Layers { folder: "admin/planner/handover", order: "job < assumptions < risks < mod", ..PLANNER },
    Layers {
        folder: "admin/readiness",
        order: "answer < obstacle < replacement < nodes < keys < context < users < clients < writes < replicas < formats < large < reach < room \
                < shard < moves < successor < needs < prospect < mod",
        ..PLANNER
    },
    Layers { folder: "admin/planner/repair", order: "trouble < shell < search < repairer < mod", ..PLANNER },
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
        let mut downwards = 0;
        for Use { user: file, used, item } in uses {
            let Some((user, used)) = modules.get(file).zip(modules.get(used)) else { continue };
            let Some((from, to)) = self.layer(user).zip(self.layer(used)) else { continue };
            downwards += usize::from(from > to);
            if from < to {
                mistakes.push(format!("{file} -> {used} goes upwards: {item}"));
            }
        }
        assert!(downwards >= 3, "{}: only {downwards} uses were found", self.folder);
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

/// Each file has a layer of its own.
#[test]
fn the_layers_of_the_planner_allow_no_circle() {
    let source = Crate::read(PLANNER.package);
    for file in source.files.iter().filter(|file| file.name.starts_with(PLANNER.folder)) {
        let (folder, name) = file.name.trim_end_matches(".rs").rsplit_once('/').expect("a folder");
        let layers = INNER_LAYERS.iter().find(|it| it.folder == folder).expect(folder);
        assert!(layers.layer(name).is_some(), "{}", file.name);
        assert!(layers.order.split('<').all(|layer| layer.split_whitespace().count() == 1), "{folder}");
    }
}

/// Whether a source file builds a request for INFO.
fn sends_info(source: &str) -> bool {
    String::from_iter(code(source).split_whitespace()).contains("[\"INFO\"")
}

/// Whether a source file judges a field that `admin/observe` has an accessor for.
fn judges_info(source: &str) -> bool {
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
    FIELDS.iter().any(|field| code.contains(&format!("(\"{field}\"")))
}

/// A second reader gives "linked" or "loading" a second meaning, and then commands disagree.
#[test]
fn the_tool_reads_info_through_one_module() {
    assert!(judges_info("node.says(\n\"loading\", \"1\")"));
    for file in Crate::read("harness").files.iter().filter(|file| file.name.starts_with("admin/")) {
        let name = file.name.as_str();
        assert_eq!(sends_info(&file.text), name == "admin/client/info.rs", "{name}: use client::info");
        assert!(
            !judges_info(&file.text) || name.starts_with("admin/observe/"),
            "{name}: use observe::Reading"
        );
    }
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
fn mistakes_with(low: &str) -> Vec<String> {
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
    let layers = Layers { package: "", folder: "x/y", order: "low < high < mod" };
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
        assert_eq!(mistakes_with(code), [format!("x/y/low.rs -> {used} goes upwards: {item}")]);
    }
    for code in
        ["pub(in crate::x::y) fn f() { list.take(1) }", "impl Other {\n    fn f(&self) { self.take() }\n}"]
    {
        assert_eq!(mistakes_with(code), [""; 0]);
    }
}
