//! Tests of the table of commands and of its documentation.

use slotproof_node::commands::{self, Command};

use super::Node;

/// Returns all commands and subcommands.
pub(crate) fn everything() -> impl Iterator<Item = &'static Command> {
    commands::all().into_iter().flat_map(|command| std::iter::once(command).chain(command.subs.values()))
}

#[test]
fn a_command_has_one_name() {
    let mut commands = commands::table();
    let all = commands.sorted().len();
    assert_eq!(commands.rename(b"flushall", b"Wipe"), Ok(()));
    assert_eq!(commands.rename(b"KEYS", b""), Ok(()));
    assert!(commands.find(b"FLUSHALL").is_none() && commands.find(b"keys").is_none());
    assert_eq!(commands.find(b"WIPE").map(|c| c.full_name), Some("flushall"));
    assert!(commands.find(b"get").is_some());
    assert_eq!(commands.sorted().len(), all - 1, "KEYS has no name");
    assert!(commands.rename(b"config", b"cfg").is_ok());
    assert_eq!(commands.named(b"CFG|GET").map(|c| c.full_name), Some("config|get"));
    assert!(commands.named(b"config|get").is_none());
    assert!(commands.rename(b"flushall", b"x").is_err());
    assert!(commands.rename(b"get", b"set").is_err());
}

#[test]
fn every_line_of_the_documentation_is_of_a_command() {
    for line in include_str!("../../src/commands/arguments.txt").lines() {
        let name = line.split(' ').next();
        assert!(everything().any(|command| Some(command.full_name) == name), "no command {name:?}");
    }
}

#[test]
fn commands_with_more_than_their_name_have_arguments() {
    // Redis 7.0 has no documentation of these commands.
    let undocumented = ["command|getkeys", "command|getkeysandflags", "debug", "replconf"];
    let mut node = Node::new(&[]);
    for command in everything().filter(|c| c.subs.is_empty() && !undocumented.contains(&c.full_name)) {
        let name_alone = 1 + i32::from(command.full_name.contains('|'));
        let docs = node.run(&format!("COMMAND DOCS {}", command.full_name));
        let is_documented = docs.contains("\r\n$9\r\narguments\r\n");
        assert!(is_documented || command.spec.arity.abs() <= name_alone, "{}", command.full_name);
    }
}
