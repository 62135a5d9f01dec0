//! Opens the files of release 0.1.2.
//!
//! | name | how that release has made it |
//! |---|---|
//! | `import` | two masters with 200 keys each save. A client writes to a slot, which is handed over. Both crash |
//! | `outdated` | a node rewrites a trimmed stream as requests, turns `appendonly` off, gets a key, and saves |

use super::{released, set_time, start_source_and_target};
use crate::support::folder::Folder;
use crate::support::{field, info, play, wait_for};

const JOURNAL: &str = "dump.rdb.import-ecebb270e213bf67b08ad066e567f2bb6544a16b";
const LOG: [&str; 3] = [
    "appendonlydir/appendonly.aof.manifest",
    "appendonlydir/appendonly.aof.2.base.aof",
    "appendonlydir/appendonly.aof.2.incr.aof",
];

fn files_of(node: &str, names: &[&str]) -> Folder {
    let folder = Folder::empty();
    names.iter().for_each(|name| folder.write(name, released(&format!("0.1.2/{node}/{name}"))));
    folder
}

#[test]
#[ignore = "slow"]
fn a_target_has_the_moved_keys_from_its_journal_alone() {
    let folders =
        [files_of("import/source", &["dump.rdb"]), files_of("import/target", &["dump.rdb", JOURNAL])];
    let [source, target] = start_source_and_target("0.1.2", &folders);
    wait_for("the slot is served", || target.client().run("EXISTS {a}text") == ":1");
    wait_for("the source has no old keys", || source.client().run("DBSIZE") == ":200");
    play(
        &target,
        r#"
DBSIZE -> :204
MGET {a}count {a}deleted {a}text -> ["8", (nil), "hello"]
PEXPIRETIME {a}text -> :4102444800000
LRANGE {a}list 0 -1 -> ["a", "b"]
HGETALL {a}hash -> ["f", "v", "g", "2"]
"#,
    );
}

#[test]
fn the_requests_of_a_stream_restore_a_pending_entry_that_was_trimmed() {
    let folder = files_of("outdated", &LOG);
    play(&folder.start("--appendonly yes"), "XLEN s -> :1\nXACK s g 1-1 2-1 -> :2");
}

#[test]
fn the_register_says_which_append_only_files_are_outdated() {
    for is_unchanged in [true, false] {
        let folder = files_of("outdated", &[&LOG[..], &["dump.rdb", "dump.rdb.own"]].concat());
        let register = String::from_utf8(folder.read("dump.rdb.own")).expect("a text");
        let line = register.lines().find_map(|line| line.strip_prefix("covers ")).expect("its line");
        let words = Vec::from_iter(line.split(' '));
        set_time(&folder, "dump.rdb", words[1]);
        if is_unchanged {
            LOG.iter().for_each(|name| set_time(&folder, name, words[3]));
        }
        let server = folder.start("");
        play(&server, "DBSIZE -> :2\nCONFIG SET appendonly yes -> +OK");
        let mut client = server.client();
        wait_for("the files are rewritten", || {
            ["aof_rewrite_scheduled", "aof_rewrite_in_progress"]
                .iter()
                .all(|name| field(&mut client, "INFO", name) == "0")
        });
        assert_eq!(info(&mut client, "kept_files_bytes") == 0, is_unchanged);
    }
}
