//! Tests of who may read the files of a node.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::support::folder::Folder;
use crate::support::{TestClient, TestServer, field, wait_for};

const DATA: &str = "--appendonly yes --cluster-enabled yes --cluster-require-full-coverage no";

/// Returns the mode of each file in a directory and below it.
fn modes(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a directory").flatten() {
        match entry.metadata() {
            Ok(about) if about.is_dir() => all.extend(modes(&entry.path())),
            Ok(about) => drop(all.insert(entry.path(), about.permissions().mode() & 0o777)),
            // The node has removed it meanwhile.
            Err(_) => {}
        }
    }
    all
}

/// Returns the modes of the dumps and the append-only files.
fn modes_of_data(folder: &Folder) -> Vec<u32> {
    let is_data = |path: &Path| path.extension().is_some_and(|it| it == "rdb" || it == "aof");
    modes(&folder.path("")).into_iter().filter(|(path, _)| is_data(path)).map(|(_, mode)| mode).collect()
}

fn set_all(folder: &Folder, mode: u32) {
    for path in modes(&folder.path("")).keys() {
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("a file of this user");
    }
}

fn start(folder: &Folder, options: &str) -> TestServer {
    folder.try_start("umask 0;", options).unwrap_or_else(|said| panic!("{said}"))
}

fn save_all(client: &mut TestClient) {
    assert_eq!(client.run("SAVE"), "+OK");
    assert!(client.run("BGREWRITEAOF").starts_with("+Background"));
    wait_for("the rewrite", || field(client, "INFO persistence", "aof_rewrite_in_progress") == "0");
}

#[test]
fn no_file_of_a_node_is_open_to_others_whatever_the_umask_is() {
    let folder = Folder::empty();
    let server = start(&folder, &format!("{DATA} --trace node.trace"));
    save_all(&mut server.client());
    let all = modes(&folder.path(""));
    assert!(["dump.rdb", "node.trace", "nodes.conf"].iter().all(|name| all.contains_key(&folder.path(name))));
    assert!(all.len() >= 6 && all.values().all(|mode| *mode == 0o600), "{all:?}");
}

#[test]
fn a_log_is_private_and_so_is_the_one_after_a_rotation() {
    let folder = Folder::empty();
    let path = folder.path("node.log");
    let log =
        slotproof_node::observe::Log::open(path.to_str().unwrap(), slotproof_node::observe::Level::Notice);
    fs::rename(&path, folder.path("node.log.1")).expect("rotated");
    log.expect("a log").notice("a line");
    assert_eq!(Vec::from_iter(modes(&folder.path("")).into_values()), [0o600; 2]);
}

#[test]
fn new_files_keep_the_mode_that_an_operator_has_set() {
    let folder = Folder::empty();
    let server = start(&folder, "--appendonly yes");
    let mut client = server.client();
    assert_eq!(client.run("SAVE"), "+OK");
    set_all(&folder, 0o640);
    save_all(&mut client);
    let modes = modes_of_data(&folder);
    assert!(modes.len() >= 3 && modes.iter().all(|mode| *mode == 0o640), "{modes:?}");
}

#[test]
fn a_start_closes_data_files_that_are_open_to_all_and_no_other_file() {
    let folder = Folder::empty();
    assert_eq!(start(&folder, "--appendonly yes").client().run("SAVE"), "+OK");
    folder.write("dump.rdb.kept-1", "old keys");
    folder.write("notes.txt", "of the operator");
    set_all(&folder, 0o644);
    let _server = start(&folder, "--appendonly yes");
    let open = Vec::from_iter(modes(&folder.path("")).into_iter().filter(|(_, mode)| *mode != 0o600));
    assert_eq!(open, [(folder.path("notes.txt"), 0o644)]);
}

#[test]
fn files_that_get_passwords_are_not_left_open_to_all() {
    let folder = Folder::empty();
    folder.write("users.acl", "");
    folder.write("node.conf", "aclfile users.acl\n");
    set_all(&folder, 0o644);
    let mut program = crate::support::slotproof();
    program.arg(folder.path("node.conf"));
    let (command, port) = folder.command(program);
    let server = TestServer::spawn(command, port);
    let mut client = server.client();
    for request in ["CONFIG SET masterauth secret", "CONFIG REWRITE", "ACL SAVE"] {
        assert_eq!(client.run(request), "+OK");
    }
    let all = modes(&folder.path(""));
    assert_eq!(["users.acl", "node.conf"].map(|name| all[&folder.path(name)]), [0o600; 2]);
}
