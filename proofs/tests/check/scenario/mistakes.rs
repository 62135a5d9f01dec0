//! Tests with mistakes that a new user makes in a scenario file. Each error message must name the
//! line and help to correct it.

use slotproof_model::check::scenario::Scenario;

/// A correct scenario with two masters. Each test changes one thing in it.
const RIGHT: &str = r#"name = "mine"
family = "slot-migration"
about = "one slot moves"
slots = 3
stale_headers = 0
clients = 1
[[node]]
name = "A"
epoch = 1
slots = [0, 1]
[[node]]
name = "B"
epoch = 2
slots = [2]
[[key]]
name = "k"
slot = 1
at = "A"
[[operator]]
script = ["B: SETSLOT 1 IMPORTING A", "A: SETSLOT 1 MIGRATING B", "A -> B: MOVE 1", "B: SETSLOT 1 NODE B"]
[expect]
S6 = "holds"
"#;

#[track_caller]
fn answered(from: &str, to: &str, line: usize, leads: &str) {
    assert!(RIGHT.contains(from), "{from:?} is in the file");
    let error = Scenario::parse(&RIGHT.replacen(from, to, 1)).expect_err(to).to_string();
    assert!(error.contains(&format!("line {line}")), "{to}: line {line} is named: {error}");
    assert!(error.contains(leads), "{to}: {leads:?} leads to the right file: {error}");
}

#[test]
fn the_file_without_a_mistake_is_read() {
    assert!(Scenario::parse(RIGHT).is_ok());
}

#[test]
fn a_wrong_word_in_a_script_is_explained() {
    answered("IMPORTING", "IMPORTNG", 20, "SETSLOT SLOT IMPORTING NODE");
    answered("B: SETSLOT 1 IMPORTING A", "B: SETSLTO 1 IMPORTING A", 20, "did you mean \"SETSLOT\"?");
    answered("B: SETSLOT 1 IMPORTING A", "B SETSLOT 1 IMPORTING A", 20, "NODE: COMMAND");
    answered("B: SETSLOT 1 IMPORTING A", "D: SETSLOT 1 IMPORTING A", 20, "there are A, B");
    answered("SETSLOT 1 IMPORTING A", "SETSLOT 1 IMPORTING C", 20, "there are A, B");
    answered("SETSLOT 1 IMPORTING A", "SETSLOT 1 IMPORTING", 20, "SETSLOT SLOT IMPORTING NODE");
    answered("SETSLOT 1 IMPORTING A", "SETSLOT 5 IMPORTING A", 20, "the slots are 0 to 2");
    answered("SETSLOT 1 IMPORTING A", "SETSLOT one IMPORTING A", 20, "SETSLOT SLOT IMPORTING NODE");
    answered("SETSLOT 1 IMPORTING A", "MEET 10.0.0.1 7000", 20, "there are A, B");
    answered("SETSLOT 1 IMPORTING A", "GET k", 20, "there is no command \"GET\"");
    answered("SETSLOT 1 IMPORTING A", "ADDSLOTSRANGE 2 1", 20, "greater than end slot");
    answered("SETSLOT 1 IMPORTING A", "RESET SOFTLY", 20, "RESET SOFT");
    answered("SETSLOT 1 IMPORTING A", "", 20, "there is no command behind");
}

#[test]
fn a_wrong_move_of_keys_is_explained() {
    answered("A -> B: MOVE 1", "A: MOVE 1 B", 20, "`A -> B: MOVE 0`");
    answered("A -> B: MOVE 1", "A: MIGRATE 1", 20, "`A -> B: MOVE 0`");
    answered("A -> B: MOVE 1", "A -> B: MOVE k", 20, "\"k\" is no slot");
    answered("A -> B: MOVE 1", "A -> A: MOVE 1", 20, "to itself");
    answered("A -> B: MOVE 1", "A -> C: MOVE 1", 20, "there are A, B");
    answered("A -> B: MOVE 1", "A~ -> B: MOVE 1", 20, "as in `A -> B~: MOVE 0`");
}

#[test]
fn a_wrong_key_or_table_is_explained() {
    answered("[[node]]\nname = \"A\"", "[[nodes]]\nname = \"A\"", 7, "`node`");
    answered("clients = 1", "client = 1", 6, "a list is expected");
    answered("clients = 1", "clients = -1", 6, "-1");
    let switch = "clients = 1\nswitches = { importing_ignore_claims = true }";
    answered("clients = 1", switch, 7, "did you mean \"importing_ignores_claims\"?");
    answered("script = [", "steps = [", 20, "`script`");
    answered("family = \"slot-migration\"", "family = \"migration\"", 2, "slot-migration");
    answered("epoch = 1", "epoch = \"1\"", 9, "a whole number");
    answered("slots = 3", "slots = 0", 4, "1 to 64 slots");
    answered("slots = 3", "slots = [3]", 4, "`slots` is a number. How many slots the cluster has");
    answered("slots = [2]", "slots = 2", 14, "`slots` is a list of numbers");
    answered("slots = [2]", "slots = [2]\nimporting = ['1 A']", 15, "slots with nodes, like [[0, \"B\"]]");
    answered("slots = [2]", "slots = [\n2,\n'3']", 16, "`slots` is a list of numbers");
    answered("stale_headers = 0\n", "", 1, "0 gives the smallest world");
    answered("[[node]]\nname = \"A\"", "[[node]]", 7, "Its name in the protocol follows from the order");
    answered("name = \"B\"", "name = \"A\"", 8, "same name");
    answered("name = \"B\"", "name = \"B 1\"", 12, "letters, digits");
    answered("slots = [2]", "slots = [3]", 12, "the slots are 0 to 2");
    answered("at = \"A\"", "at = \"a\"", 18, "there are A, B");
}

/// In TOML a key belongs to the last header above it.
#[test]
fn a_key_of_the_world_below_a_table_is_explained() {
    let answer =
        |table: &str| format!("here it belongs to {table}. Write it above the first line in brackets");
    for key in ["clients = 2", "about = \"y\"", "forgotten = [\"B\"]"] {
        answered("S6 = \"holds\"", &format!("S6 = \"holds\"\n{key}"), 23, &answer("[expect]"));
    }
    let faults = "[faults]\ncrashes = 1\nclients = 2\n[expect]";
    answered("[expect]", faults, 23, &answer("[faults]"));
    answered("[expect]", "[switches]\nstale_headers = 1\n[expect]", 22, &answer("[switches]"));
    answered("at = \"A\"", "at = \"A\"\nclients = 2", 19, &answer("[[key]]"));
    let like = "like = \"abort-during-ask\"\n[expect]\nclients = 2\n";
    let error = Scenario::parse(like).expect_err("a key of the world").to_string();
    assert!(error.contains("line 3") && error.contains(&answer("[expect]")), "{error}");
}

#[test]
fn a_key_at_a_node_without_its_slot_is_explained() {
    answered("at = \"A\"", "at = \"B\"", 16, "slot 1 belongs to \"A\"");
    let misplaced = RIGHT.replace("at = \"A\"", "at = \"B\"");
    for (from, to) in [
        ("at = \"B\"", "at = \"B\"\nmisplaced = true"),
        ("at = \"B\"", "at = \"B\"\nexists = \"no\""),
        ("slots = [2]", "slots = [2]\nimporting = [[1, \"A\"]]"),
    ] {
        assert!(Scenario::parse(&misplaced.replace(from, to)).is_ok(), "{to}");
    }
}

/// Only gossip brings a forgotten node back, so without it the answers would be wrong.
#[test]
fn a_node_is_forgotten_in_a_world_without_gossip() {
    let script = "A: FORGET B\"]\n[options]\ngossip = false";
    answered("B: SETSLOT 1 NODE B\"]", script, 22, "Remove `gossip = false`");
    let key = "clients = 1\nforgotten = [\"B\"]\noptions = { gossip = false }";
    answered("clients = 1", key, 8, "only gossip brings a forgotten node");
}

#[test]
fn an_option_without_the_one_that_it_needs_is_explained() {
    answered("[expect]", "[options]\nlate_failures = true\n[expect]", 22, "`known_failures = true`");
}

#[test]
fn a_wrong_expectation_is_explained() {
    answered("S6 = \"holds\"", "S6 = \"hold\"", 22, "`holds`");
    answered("S6 = \"holds\"", "S6 = \"holds\"\nS6m = \"holds\"", 23, "can't be judged in one world");
    answered("S6 = \"holds\"", "SX = \"holds\"", 22, "there are S1, S2");
    answered("S6 = \"holds\"", "S11 = \"holds\"", 22, "`replica_of`");
    let replicates = RIGHT.replace("S6 = ", "S11 = ").replace("B: SETSLOT 1 IMPORTING A", "B: REPLICATE A");
    assert!(Scenario::parse(&replicates).is_ok(), "an operator makes B a replica");
    for property in ["S2", "S3", "L4"] {
        answered("S6 = \"holds\"", &format!("{property} = \"holds\""), 22, "`replica_of`");
    }
    answered("S6 = \"holds\"", "S15 = \"holds\"", 22, "`power_failures`");
    answered("S6 = \"holds\"", "S14 = \"holds\"", 22, "two keys of one slot");
    answered("S6 = \"holds\"", "L7 = \"holds\"", 22, "`forgotten`");
    answered("S6 = \"holds\"", "S13 = \"holds\"", 22, "`cluster`");
    let error = Scenario::parse(&RIGHT.replace("S6 = \"holds\"\n", "").replace("[expect]\n", ""));
    assert!(error.expect_err("no table").to_string().contains("the key `expect` is missing"));
}

#[test]
fn a_value_of_another_form_is_explained() {
    answered("slots = [0, 1]", "slots = [0-1]", 10, "There are no ranges");
    answered("slots = [0, 1]", "slots = [0..1]", 10, "There are no ranges");
    answered("slots = [0, 1]", "slots = \"0-1\"", 10, "a list is expected");
    answered("S6 = \"holds\"", "S6 = true", 22, "`holds` or `violated`");
    answered("slot = 1\n", "slot = \"1\"\n", 17, "a whole number from 0 to 65535");
    answered("stale_headers = 0", "stale_headers = 300", 5, "a whole number from 0 to 255");
    answered("epoch = 1", "epoch = 1 // the first", 9, "a comment begins with `#`");
    answered("slots = [0, 1]", "slots = [0, 1", 11, "the list above has no `]`");
}

#[test]
fn a_wrong_header_is_explained() {
    answered("[[node]]\nname = \"A\"", "[node]\nname = \"A\"", 11, "begins with the line [[node]]");
    let nodes = "[[node]]\nname = \"A\"\nepoch = 1\nslots = [0, 1]\n[[node]]\nname = \"B\"";
    let named = "[node.A]\nepoch = 1\nslots = [0, 1]\n[node.B]";
    answered(nodes, named, 7, "a list of tables, like [[node]]");
    answered("[[operator]]", "[operator]", 19, "a list of tables, like [[operator]]");
    let twice = "S6 = \"holds\"\n[expect]\nS7 = \"holds\"";
    answered("S6 = \"holds\"", twice, 23, "`expect` can stand here only once");
}

#[test]
fn a_key_of_another_name_is_found() {
    answered("epoch = 2", "epoch = 2\nrole = \"replica\"", 14, "did you mean \"replica_of\"?");
    answered("epoch = 2", "epoch = 2\nmaster = \"A\"", 14, "did you mean \"replica_of\"?");
    answered("[expect]", "[faults]\npartitions = 1\n[expect]", 22, "{ times = 1, nodes = [\"A\"] }");
    let budget = "[faults]\ncrashes = { times = 1, node = \"A\" }\n[expect]";
    answered("[expect]", budget, 22, "(did you mean \"nodes\"?)\n");
}

#[test]
fn a_script_that_would_do_nothing_useful_is_refused() {
    answered("SETSLOT 1 IMPORTING A", "SETSLOT 1 IMPORTING B", 20, "IMPORTING is followed by the source");
    answered("SETSLOT 1 MIGRATING B", "SETSLOT 1 MIGRATING A", 20, "MIGRATING by the target");
    answered("A -> B: MOVE 1", "wait: A.epoch == 1", 20, "without a colon");
    answered("A -> B: MOVE 1", "A: SET k 1", 20, "add `clients = 1`");
    answered("A -> B: MOVE 1", "", 20, "NODE: COMMAND");
    let start = RIGHT.find("[\"B: SETSLOT").expect("a script");
    let end = RIGHT.find("\n[expect]").expect("its end");
    answered(&RIGHT[start..end], "[]", 20, "`script` is empty");
    let lower = RIGHT.replace("B: SETSLOT 1 IMPORTING A", "B: cluster setslot 1 importing A");
    assert!(Scenario::parse(&lower).is_ok(), "a command as it is typed into redis-cli");
}

/// Each of these files would describe a world in which less happens than its author believes.
#[test]
fn a_key_without_effect_is_explained() {
    answered("[expect]", "[faults]\nnodes = [\"A\"]\n[expect]", 22, "add one, like `crashes = 1`");
    answered("[expect]", "[[client]]\ndoes = []\n[expect]", 22, "`does` is empty");
    let itself = "epoch = 1\nbelieves = [{ node = \"A\", epoch = 0 }]";
    answered("epoch = 1", itself, 8, "`believes` is about other nodes");
    answered("slots = [2]", "replica_of = \"B\"", 12, "`replica_of` names the node itself");
}

#[test]
fn what_does_not_fit_together_is_found_when_the_file_is_read() {
    let failed = "epoch = 1\nbelieves = [{ node = \"B\", flag = \"failed\" }]";
    answered("epoch = 1", failed, 10, "`pfail` or `fail`");
    answered("[expect]", "[options]\nsuspicion_of = [\"X\"]\n[expect]", 22, "there are A, B");
    let alike = "clients = 1\nsymmetric = [[\"A\", \"B\"]]";
    answered("clients = 1", alike, 7, "without operators, clients and keys");
    let nil = "[[reach]]\nstate = \"A.get(k) == nil\"\n[expect]";
    answered("[expect]", nil, 22, "it stands in quotes: 'nil'");
}

#[test]
fn a_mistake_in_a_file_that_is_like_another_one_is_explained() {
    for (text, answer) in [
        ("like = 'abort-during-ask.toml'", "line 1: `like` is the name of a built-in world"),
        ("like = 'model/scenarios/abort-during-ask.toml'", "(did you mean \"abort-during-ask\"?)"),
        ("like = ['abort-during-ask']", "line 1: `like` is text"),
        ("like = 'abort-during-ask'\nslots = 10\n[options]\ngossip = 1", "line 4: here stands `1`"),
        ("like = 'abort-during-ask'\n[[node]]\nname = 'C'", "in this file replaces all nodes of that world"),
        ("like = 'abort-during-ask'\nslots = 1", "This part comes from \"abort-during-ask\""),
    ] {
        let error = Scenario::parse(text).expect_err(text).to_string();
        assert!(error.contains(answer), "{text}: {error}");
    }
}
