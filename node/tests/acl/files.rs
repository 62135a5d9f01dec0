//! Users in the configuration file and in the `aclfile`.

use super::no_command;
use crate::support::folder::Folder;
use crate::support::{TestServer, free_port, play, slotproof};

const NOAUTH: &str = "-NOAUTH Authentication required.";

/// Starts a server from the file `node.conf` of a folder.
fn start_from_file(folder: &Folder) -> TestServer {
    let (mut command, port) = (slotproof(), free_port());
    command.arg(folder.path("node.conf")).args(["--port", &port.to_string(), "--dir", folder.name()]);
    TestServer::spawn(command, port)
}

#[test]
fn an_aclfile_closes_the_server() {
    let folder = Folder::empty();
    folder.write("users.acl", "# users\r\nuser default off\r\nuser app on >secret ~* &* +@all\r\n");
    let script = format!("SET key value -> {NOAUTH}\nAUTH app secret -> +OK\nSET key value -> +OK");
    play(&folder.start("--aclfile users.acl"), &script);
    // Redis ignores `requirepass` here.
    folder.write("users.acl", "user app on >secret\n");
    play(&folder.start("--aclfile users.acl --requirepass pw"), &format!("PING -> {NOAUTH}\nAUTH pw -> +OK"));
}

#[test]
fn a_wrong_file_ends_the_start_and_changes_no_running_server() {
    let folder = Folder::empty();
    folder.refuses("--aclfile users.acl", "opening file 'users.acl'");
    folder.write("users.acl", "user app on nopass +get\n");
    folder.refuses("--aclfile users.acl --user other on", "both 'aclfile' and 'user' lines");
    folder.refuses("--user app on -flushal", "Error in user declaration 'app'");
    let server = folder.start("--aclfile users.acl");
    let mut admin = server.client();
    let before = admin.run("ACL LIST");
    for (text, why) in [
        ("user a\nuser b on -flushal", "users.acl:2: Error in applying operation '-flushal'"),
        ("user a on -@dangerus", "Unknown command or category"),
        ("user a on hunter2", "users.acl:1: Syntax error"),
        ("user a on <hunter2", "does not exist"),
        ("user a (+get >hunter2", "Unmatched parenthesis"),
        ("user a\nuser a", "Duplicate user 'a'"),
        ("requirepass hunter2", "should start with user"),
        ("# users\ruser default off\r", "CR alone"),
    ] {
        folder.write("users.acl", text);
        let (said, reply) = (folder.refuses("--aclfile users.acl", why), admin.run("ACL LOAD"));
        assert!(reply.contains(why) && !(said + &reply).contains("hunter2"), "{reply}");
        assert_eq!(admin.run("ACL LIST"), before);
    }
}

#[test]
fn rules_of_newer_servers_grant_nothing_more_and_are_saved_again() {
    let folder = Folder::empty();
    let lines = "user default on nopass ~* &* +@all\n\
                 user few on nopass ~* &* -@all +@array +@json +json.get +vadd +hotkeys|get +cluster|setslot\n\
                 user most on nopass ~* &* +@all -@blocking -commandlog -cluster|setslot -cluster|migration\n\
                 user one on nopass ~* &* db=1 +@all\n";
    folder.write("users.acl", lines.replace("&* +@all\n", "&* alldbs +@all\n"));
    let server = folder.start("--aclfile users.acl");
    let no_database = "-NOPERM this user has no permissions to access the database";
    for (user, request, reply) in [
        ("few", "GET a", &*no_command("get")),
        ("few", "CLUSTER SETSLOTSRANGE 1 2 NODE x", &no_command("cluster|setslotsrange")),
        ("most", "GET a", "(nil)"),
        ("most", "WAIT 0 0", &no_command("wait")),
        ("most", "CLUSTER SETSLOTSRANGE 1 2 NODE x", &no_command("cluster|setslotsrange")),
        ("most", "CLUSTER MIGRATESLOTS SLOTSRANGE 1 2 NODE x", &no_command("cluster|migrateslots")),
        ("one", "GET a", no_database),
        ("one", "SELECT 2", no_database),
        ("one", "FLUSHALL", no_database),
    ] {
        play(&server, &format!("AUTH {user} x -> +OK\n{request} -> {reply}"));
    }
    play(&server, &format!("AUTH one x -> +OK\nSELECT 1 -> +OK\nSET a 1 -> +OK\nMOVE a 0 -> {no_database}"));
    play(&server, "ACL SAVE -> +OK");
    assert_eq!(String::from_utf8_lossy(&folder.read("users.acl")), lines);
}

#[test]
fn acl_load_ends_only_the_connections_of_users_that_are_gone() {
    let folder = Folder::empty();
    folder.write("users.acl", "user stays on nopass +@all\nuser goes on nopass +@all\n");
    let server = folder.start("--aclfile users.acl");
    let (mut stays, mut goes) = (server.client(), server.client());
    assert_eq!([stays.run("AUTH stays x"), goes.run("AUTH goes x")], ["+OK", "+OK"]);
    folder.write("users.acl", "user stays on nopass +ping\n");
    play(&server, "ACL LOAD -> +OK");
    assert_eq!([stays.run("PING"), stays.run("DBSIZE")], ["+PONG", &no_command("dbsize")]);
    assert!(goes.is_closed());
}

#[test]
fn a_failed_save_keeps_the_file() {
    let folder = Folder::empty();
    folder.write("users.acl", "user app on nopass\n");
    let reply = folder.start_on_full_disk("--aclfile users.acl").client().run("ACL SAVE");
    assert!(reply.starts_with("-ERR There was an error trying to save"), "{reply}");
    assert_eq!(folder.read("users.acl"), b"user app on nopass\n");
}

#[test]
fn users_are_the_same_after_config_rewrite_and_a_start() {
    let folder = Folder::empty();
    folder.write("more.conf", "user included on nopass +ping\n");
    let include = format!("include {}", folder.path("more.conf").display());
    folder.write(
        "node.conf",
        format!("save \"\"\nuser gone on\nuser kept on >pw +get ~a (+set ~b)\n{include}\n"),
    );
    let server = start_from_file(&folder);
    let mut admin = server.client();
    for request in [
        "ACL SETUSER ne\"w on >pw %R~* %W~* ~c &'d\\ +select|0 -@all +@read -get (+@write %W~#e db=2)",
        "ACL SETUSER default -flushall",
        "CONFIG SET acl-pubsub-default allchannels",
    ] {
        assert_eq!(admin.run_args(&request.split(' ').map(str::as_bytes).collect::<Vec<_>>()), "+OK");
    }
    assert_eq!([admin.run("ACL DELUSER gone"), admin.run("CONFIG REWRITE")], [":1", "+OK"]);
    let (before, written) = (admin.run("ACL LIST"), folder.read("node.conf"));
    assert_eq!(admin.run("ACL SETUSER included off"), "+OK");
    assert!(admin.run("CONFIG REWRITE").contains("the user 'included' has changed"));
    assert_eq!(folder.read("node.conf"), written);
    drop(server);
    // The included line names no channels, so it follows `acl-pubsub-default`.
    let expected = before.replace("included on nopass resetchannels", "included on nopass &*");
    assert_eq!(start_from_file(&folder).client().run("ACL LIST"), expected);
}
