//! Tests that walk through all commands of the tool.

use clap::error::ErrorKind;

use super::*;

/// Returns each command that the help lists, with its path.
fn visible(command: &Command, path: &str) -> Vec<(String, Command)> {
    let listed = command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help");
    let with_those_below = |below: &Command| {
        let path = path_below(path, below);
        [vec![(path.clone(), below.clone())], visible(below, &path)].concat()
    };
    listed.flat_map(with_those_below).collect()
}

/// Returns what the parser prints for these arguments in a terminal of 80 columns.
fn printed(arguments: &str) -> (ErrorKind, String) {
    let words = ["slotproof"].into_iter().chain(arguments.split_whitespace());
    let error = crate::tool().term_width(80).try_get_matches_from(words).expect_err(arguments);
    (error.kind(), error.to_string())
}

#[test]
fn each_command_has_one_topic_and_is_in_one_group() {
    let mut commands = Vec::from_iter(visible(&crate::tool(), "").into_iter().map(|(path, _)| path));
    let mut topics = Vec::from_iter(TOPICS.iter().map(|topic| topic.path));
    commands.sort();
    topics.sort_unstable();
    assert_eq!(commands, topics);
    for parent in ["", "cluster"] {
        let below = topics_below(parent);
        let groups = Vec::from_iter(below.chunk_by(|a, b| a.group == b.group).map(|it| it[0].group));
        for (at, group) in groups.iter().enumerate() {
            assert!(!group.is_empty() && !groups[..at].contains(group), "{groups:?}");
        }
    }
}

#[test]
fn the_lists_of_commands_fit_one_screen_with_a_line_for_each_summary() {
    for parent in ["", "cluster", "plan", "torture"] {
        let help = printed(&format!("{parent} --help")).1;
        for topic in topics_below(parent) {
            let name = format!(" {} ", topic.parent_and_name().1);
            let is_its_line = |line: &&str| line.contains(&name) && line.ends_with(topic.summary);
            assert_eq!(help.lines().filter(is_its_line).count(), 1, "{}:\n{help}", topic.path);
        }
        // The last line of the screen has the prompt.
        assert!(help.lines().count() < 24 || !["", "cluster"].contains(&parent), "{help}");
    }
}

#[test]
fn each_help_fits_eighty_columns_and_has_an_example() {
    for topic in TOPICS {
        let (kind, help) = printed(&format!("help {}", topic.path));
        assert_eq!(kind, ErrorKind::DisplayHelp, "{help}");
        // clap does not wrap the line of usage.
        for line in help.lines().filter(|line| !line.starts_with("Usage: ")) {
            assert!(line.chars().count() <= 80, "{}: {line}", topic.path);
        }
        let example = format!(" slotproof {}\n", topic.examples[0]);
        assert!(help.contains(&example), "{help}");
    }
}

#[test]
fn the_parser_accepts_each_example_as_one_of_its_command() {
    let mut tool = crate::tool();
    for topic in TOPICS {
        for example in topic.examples {
            assert!(example.starts_with(topic.path), "{example}");
            let words = ["slotproof"].into_iter().chain(example.split(' '));
            let matches = tool.try_get_matches_from_mut(words).unwrap_or_else(|e| panic!("{example}: {e}"));
            <crate::Cli as clap::FromArgMatches>::from_arg_matches(&matches).expect(example);
        }
        assert!(reference::docs().join(topic.page).is_file(), "{}", topic.page);
    }
}

#[test]
fn only_the_connection_options_stand_under_their_heading() {
    for command in ["audit", "plan reshard", "cluster fix", "cluster audit", "simulate"] {
        let help = printed(&format!("{command} -h")).1;
        let (before, below) = help.split_once("\nConnection options:\n").expect(command);
        let below = below.split("\n\n").next().unwrap_or_default();
        assert!(before.contains("--json") && !before.contains("--cacert"), "{help}");
        assert!(
            below.contains("--auth") && below.contains("--insecure") && !below.contains("--json"),
            "{help}"
        );
    }
}

#[test]
fn a_mistyped_word_gets_a_suggestion() {
    for (typed, meant) in
        [("audti", "'audit'"), ("cluster rebalanse", "'rebalance'"), ("audit --jsno", "'--json'")]
    {
        let text = printed(typed).1;
        assert!(text.contains("tip:") && text.contains(meant), "{text}");
    }
}

#[test]
fn each_option_for_a_time_takes_a_unit() {
    let mut count = 0;
    for (path, command) in visible(&crate::tool(), "") {
        for option in command.get_arguments() {
            let Some(name) = option.get_long() else { continue };
            if name.split('-').any(|word| ["time", "timeout", "delay", "fsync"].contains(&word)) {
                let (kind, text) = printed(&format!("{path} --{name} 2s --help"));
                assert_eq!(kind, ErrorKind::DisplayHelp, "{path} --{name}: {text}");
                count += 1;
            }
        }
    }
    assert!(count > 20, "{count}");
}

#[test]
fn the_lists_of_commands_wrap_to_a_narrow_terminal() {
    for line in ["slotproof --help", "slotproof cluster --help"] {
        let tool = complete(<crate::Cli as clap::CommandFactory>::command(), Some(60));
        let help = tool.term_width(60).try_get_matches_from(line.split(' ')).expect_err(line).to_string();
        let is_example = |line: &str| line.starts_with("Example");
        assert!(help.lines().all(|line| line.len() <= 60 || is_example(line)), "{help}");
    }
}
