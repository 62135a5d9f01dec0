//! Opens the files of release 0.1.3.
//!
//! | name | how that release has made it |
//! |---|---|
//! | `import` | two masters with 200 keys each save. A client writes to a slot, which is handed over in a block. Both crash |
//! | `views` | with `cluster-linearizable yes` and `appendfsync always`, `a` hands that slot over to `b`. Its replica `c` replaces `b`, and gets an INCR. `d` follows `a`. All crash |

use super::{released, start_nodes, start_source_and_target};
use crate::support::folder::Folder;
use crate::support::{TestServer, field, play, wait_for};

const JOURNAL: &str = "dump.rdb.import-d5184c4fde3b06c901b751f1968415ab9f7a14f1";
/// The nodes `b` and `c`.
const MEMBERS: &str = "3bac1bb2ec62c8ddc019f7e4a37983687d09ef23,ac142e7c3959a9de78adb9ddafc7aeeb7eef056f";

fn files_of(node: &str, names: &[impl AsRef<str>]) -> Folder {
    let folder = Folder::empty();
    for name in names.iter().map(AsRef::as_ref) {
        folder.write(name, released(&format!("0.1.3/{node}/{name}")));
    }
    folder
}

fn has_moved_keys(server: &TestServer) {
    play(
        server,
        r#"
GET {a}text -> "hello"
PEXPIRETIME {a}text -> :4102444800000
LRANGE {a}list 0 -1 -> ["a", "b"]
HGETALL {a}hash -> ["f", "v", "g", "2"]
SMEMBERS {a}set -> ["1", "2", "3"]
ZRANGE {a}zset 0 -1 WITHSCORES -> ["a", "1", "b", "2.5"]
XRANGE {a}stream - + -> [["1-1", ["f", "v"]], ["2-1", ["g", "w"]]]
XPENDING {a}stream group -> [:1, "1-1", "1-1", [["reader", "1"]]]
"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_target_has_the_moved_keys_from_the_block_in_its_journal() {
    let folders =
        [files_of("import/source", &["dump.rdb"]), files_of("import/target", &["dump.rdb", JOURNAL])];
    let [_source, target] = start_source_and_target("0.1.3", &folders);
    wait_for("the slot is served", || target.client().run("GET {a}count") == "\"7\"");
    play(&target, "DBSIZE -> :207");
    has_moved_keys(&target);
}

#[test]
#[ignore = "slow"]
fn a_linearizable_cluster_goes_on_with_its_views_and_copies() {
    let names = ["a", "b", "c", "d"];
    let folders = [("a", 1), ("b", 1), ("c", 2), ("d", 2)].map(|(node, n)| {
        let ends = ["manifest".into(), "copy".into(), format!("{n}.base.rdb"), format!("{n}.incr.aof")];
        files_of(&format!("views/{node}"), &ends.map(|end| format!("appendonlydir/appendonly.aof.{end}")))
    });
    // Only the files say that the cluster is linearizable.
    let options = ["--appendfsync", "always", "--repl-diskless-sync-delay", "0"];
    let nodes = start_nodes("0.1.3/views", names, &folders, &options);
    let is_ready = |node: &TestServer| field(&mut node.client(), "CLUSTER INFO", "cluster_view_ready") == "1";
    wait_for("all nodes are members", || nodes.iter().all(is_ready));
    // The member with the longer file is the master of its shard.
    let is_master = |node: &&TestServer| field(&mut node.client(), "INFO replication", "role") == "master";
    let [a, b, c, d] = &nodes;
    let [source, target] = [[a, d], [b, c]].map(|shard| shard.into_iter().find(is_master).expect("a master"));
    play(source, r#"GET {d}stays -> "1""#);
    play(target, r#"GET {a}count -> "8""#);
    has_moved_keys(target);
    let text = target.client().run("CLUSTER INFO");
    let swapped = Vec::from_iter(MEMBERS.rsplit(',')).join(",");
    let has_members =
        [MEMBERS, &swapped].iter().any(|it| text.contains(&format!("cluster_view_members:{it}")));
    assert!(text.contains("cluster_linearizable:on") && has_members, "{text}");
}
