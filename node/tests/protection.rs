//! Tests of directives that protect a server and are not implemented.

use slotproof_node::config::DIRECTIVES;

use crate::support::folder::Folder;

/// Returns each such directive with a value that asks for the protection.
fn protections() -> Vec<(&'static str, &'static str)> {
    vec![("socket-mark-id", "7"), ("tls-auth-clients-user", "CN")]
}

#[test]
fn a_missing_protection_ends_the_start_and_is_named() {
    let folder = Folder::empty();
    for (name, value) in protections() {
        folder.refuses(&format!("--{name} {value}"), &format!("'{name}': "));
    }
    folder.write("included.conf", "TLS-Auth-Clients-User CN\r\nsocket-mark-id \"7\"\r\n");
    folder.write("node.conf", format!("include {}\n", folder.path("included.conf").display()));
    let args = [folder.path("node.conf").display().to_string()];
    let parsed = slotproof_node::config::parse_invocation(&args, &mut std::io::empty(), &mut |_, _| Ok(()));
    let said = parsed.expect_err("it is refused").to_string();
    assert!(said.contains("'tls-auth-clients-user': ") && said.contains("'socket-mark-id': "), "{said}");
}

#[test]
fn a_password_does_not_vanish_in_a_comment() {
    let mut text = &b"# my node\rrequirepass secret\r"[..];
    let parsed = slotproof_node::config::parse_invocation(&["-".into()], &mut text, &mut |_, _| Ok(()));
    assert!(parsed.expect_err("it is refused").to_string().contains("end with CR alone"));
}

#[test]
fn values_that_switch_a_protection_off_are_accepted() {
    let off = "--tls-port 6380 --tls-port 0 --tls-cluster no --tls-replication no --tls-auth-clients no";
    let folder = Folder::empty();
    let server = folder.start(off);
    let mut client = server.client();
    for directive in DIRECTIVES.iter().filter(|d| d.name.starts_with("tls-")) {
        let request = ["CONFIG", "SET", directive.name, directive.default].map(str::as_bytes);
        assert_eq!(client.run_args(&request), "+OK", "{}", directive.name);
    }
}

#[test]
fn config_set_promises_no_missing_protection() {
    let folder = Folder::empty();
    let server = folder.start("");
    let mut client = server.client();
    let before = client.run("CONFIG GET *");
    for (name, value) in protections() {
        let reply = client.run(&format!("CONFIG SET maxclients 99 {name} {value}"));
        assert!(
            reply.starts_with(&format!("-ERR CONFIG SET failed (possibly related to argument '{name}')"))
        );
    }
    assert_eq!(client.run("CONFIG GET *"), before);
}
