//! Claim: the modules of the three crates use each other in one direction, as ARCHITECTURE.md says,
//! and the core uses no clock, socket, file, thread, randomness or float.

mod sources;

use std::collections::BTreeSet;

use sources::{Crate, code, paths};

/// The modules of one folder, from the lowest layer to the highest. `<` separates the layers. A
/// module may use its own layer and those below it.
struct Layers {
    package: &'static str,
    folder: &'static str,
    order: &'static str,
    /// The uses that go upwards, as `file -> module`.
    exceptions: &'static [&'static str],
}

const LAYERS: &[Layers] = &[
    Layers {
        package: "model",
        folder: "",
        order: "clone_in_place < types < mutation < rules < config < message < note < wire < input < effect < pace \
                < state < text < route < protocol < migration < shard < migrate < recipe < check",
        // An input holds a command or a report, which stand beside their rules. Seeded faults name the
        // effects that they drop. The state holds the jobs of migrations.
        exceptions: &[
            "state/fields.rs -> migration",
            "state/mod.rs -> migration",
            "input.rs -> protocol",
            "mutation.rs -> effect",
            "mutation.rs -> input",
        ],
    },
    Layers {
        package: "model",
        folder: "check",
        order: "limits < cards < explore < spec < properties < language questions scenario < environment < world < renamed < retrace < simulate",
        // A scenario is checked by building its world, and its scripts name the nodes of that world.
        exceptions: &["check/scenario.rs -> world", "check/scenario/script.rs -> world"],
    },
    Layers {
        package: "node",
        folder: "",
        order: "seeded < disk < memory < resp < data < rdb < acl < config < observe < process < trace < net < io_threads < lua < engine \
                < persistence replication < released < clients < commands < cluster < run",
        // The engine holds the state of persistence and replication, and calls them at these places.
        // The last two keep released paths.
        exceptions: &[
            "engine/dispatch.rs -> replication",
            "engine/limits.rs -> replication",
            "engine/scripts/running.rs -> replication",
            "engine/session.rs -> replication",
            "engine/shutdown.rs -> persistence",
            "engine/shutdown.rs -> replication",
            "engine/mod.rs -> released",
            "replication/mod.rs -> released",
        ],
    },
    Layers {
        package: "node",
        folder: "engine",
        order: "databases < clients outbox session tracking call command < names needs < evict < sweep < limits < long_values propagate moves \
                < slowlog < monitor < pubsub < access blocked dispatch transaction imports < repeat < shutdown < scripts",
        // A session holds what its client waits for, and its open transaction.
        exceptions: &["engine/session.rs -> blocked", "engine/session.rs -> transaction"],
    },
    Layers {
        package: "node",
        folder: "cluster",
        order: "settings < recorded < files < admission < bus handover < step < migration < show < hook",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "",
        order: "input < text < report < admin < lab < released < cli",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "admin",
        order: "resp < reshard < manager < audit < planner < operate",
        exceptions: &[],
    },
    Layers {
        package: "harness",
        folder: "lab",
        order: "ports < watchdog < launcher < proxy < random < client < cluster < gate < tools < solver < history < load < roles < takeover < timings \
                < conform < replay < bench < demo < torture",
        exceptions: &[],
    },
];

impl Layers {
    fn layer(&self, module: &str) -> Option<usize> {
        self.order.split('<').position(|layer| layer.split_whitespace().any(|name| name == module))
    }
}

#[test]
fn modules_use_only_their_own_layer_and_those_below() {
    let mut mistakes = Vec::new();
    for layers in LAYERS {
        let (source, place) =
            (Crate::read(layers.package), format!("{}/src/{}", layers.package, layers.folder));
        let listed: BTreeSet<&str> = layers.order.split_whitespace().filter(|word| *word != "<").collect();
        let modules = source.modules_in(layers.folder);
        mistakes.extend(
            listed
                .symmetric_difference(&modules)
                .map(|m| format!("{place}: {m} is not in both the folder and the list")),
        );

        let uses = source.uses_in(layers.folder);
        assert!(uses.len() >= 3, "{place}: only {} uses were found", uses.len());
        let upwards = uses.iter().filter(|u| layers.layer(&u.user) < layers.layer(&u.used));
        let upwards: BTreeSet<String> = upwards.map(|u| format!("{} -> {}", u.file, u.used)).collect();
        let allowed: BTreeSet<String> = layers.exceptions.iter().map(ToString::to_string).collect();
        mistakes.extend(upwards.difference(&allowed).map(|u| format!("{place}: {u} goes upwards")));
        mistakes.extend(
            allowed.difference(&upwards).map(|u| format!("{place}: the exception {u} is not needed")),
        );
    }
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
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
        ("c.rs", ""),
        ("d.rs", ""),
    ]);
    let uses: Vec<String> = source.uses_in("").iter().map(|u| format!("{} -> {}", u.user, u.used)).collect();
    assert_eq!(uses, ["a -> b", "a -> c", "b -> a"]);
}
