//! Writes the reference of the command line and of the exit statuses, and tests that the manual has
//! their present text.

use std::path::{Path, PathBuf};

use clap::{Arg, Command};

use super::topics::{TOPICS, Topic};
use super::{CONNECTION, topics_below};
use crate::cli::exit::{Exit, Statuses};

const BEGIN: &str =
    "<!-- from the code (SLOTPROOF_WRITE_TABLES=1 cargo test --bin slotproof reference) -->\n";
const END: &str = "<!-- end -->\n";
const OPTIONS: &str = "\n| argument | meaning |\n|---|---|\n";

#[test]
fn the_page_of_the_command_line_is_current() {
    compare("command-line.md", &command_line(&crate::tool()));
}

#[test]
fn the_page_of_exit_statuses_is_current() {
    compare("exit-statuses.md", &exit_statuses());
}

pub(super) fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs")
}

fn compare(name: &str, generated: &str) {
    let path = docs().join("reference").join(name);
    let page = std::fs::read_to_string(&path).expect(name);
    let (before, rest) = page.split_once(BEGIN).expect("the first mark");
    let (_, after) = rest.split_once(END).expect("the second mark");
    let current = format!("{before}{BEGIN}{generated}\n{END}{after}");
    if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some() {
        std::fs::write(path, current).expect(name);
    } else {
        assert!(page == current, "{name} is out of date: repeat this test with SLOTPROOF_WRITE_TABLES=1");
    }
}

fn exit_statuses() -> String {
    let mut text = String::new();
    let mut shown: Vec<Statuses> = Vec::new();
    for topic in topics_below("").into_iter().flat_map(with_those_below) {
        if !shown.contains(&topic.statuses) {
            shown.push(topic.statuses);
            text += &format!("\n## {}\n\n| status | meaning |\n|---|---|\n", topic.path);
            let row = |(exit, meaning): &(Exit, &str)| format!("| {} | {} |\n", *exit as u8, cell(meaning));
            text.extend(topic.statuses.iter().map(row));
        }
    }
    text
}

fn with_those_below(topic: &'static Topic) -> Vec<&'static Topic> {
    [vec![topic], topics_below(topic.path)].concat()
}

fn command_line(tool: &Command) -> String {
    let mut text = list("");
    let audit = tool.find_subcommand("audit").expect("a command");
    text += "\n## Connection options\n\n`audit`, `plan`, `cluster` and `simulate` take these options.\n";
    text += OPTIONS;
    text.extend(audit.get_arguments().filter(|it| it.get_help_heading() == Some(CONNECTION)).map(row));
    for topic in topics_below("").into_iter().flat_map(with_those_below) {
        text += &section(tool, topic);
    }
    text
}

/// Returns the table of the commands below a path.
fn list(path: &str) -> String {
    let topics = topics_below(path);
    let mut text = match topics.first().map(|topic| topic.group) {
        None => return String::new(),
        Some("") => String::from("\n| command | summary |\n|---|---|\n"),
        Some(_) => String::from("\n| task | command | summary |\n|---|---|---|\n"),
    };
    for group in topics.chunk_by(|a, b| a.group == b.group) {
        for (at, topic) in group.iter().enumerate() {
            if !topic.group.is_empty() {
                text += &format!("| {} ", if at == 0 { topic.group } else { "" });
            }
            text += &format!("| {} | {} |\n", link(topic.path), topic.summary);
        }
    }
    text
}

fn link(path: &str) -> String {
    format!("[`{path}`](#{})", path.replace(' ', "-"))
}

fn find<'a>(tool: &'a Command, path: &str) -> Option<&'a Command> {
    path.split(' ').try_fold(tool, |command, name| command.find_subcommand(name))
}

fn section(tool: &Command, topic: &Topic) -> String {
    let (command, (parent, name)) = (find(tool, topic.path).expect("a command"), topic.parent_and_name());
    let mut text = format!("\n{} {}\n\n", if parent.is_empty() { "##" } else { "###" }, topic.path);
    if topic.path == "cluster audit" {
        return text + &format!("This is another name of {}.\n", link("audit"));
    }
    let description = command.get_long_about().map_or(topic.summary.into(), ToString::to_string);
    let paragraphs = Vec::from_iter(description.trim_end_matches('.').split("\n\n").map(markdown));
    text += &format!("{}.\n\n```sh\n", paragraphs.join("\n\n"));
    text.extend(topic.examples.iter().map(|example| format!("slotproof {example}\n")));
    let with_statuses = TOPICS.iter().find(|it| it.statuses == topic.statuses).unwrap_or(topic);
    let anchor = with_statuses.path.replace(' ', "-");
    text += &format!(
        "```\n\nSee the [manual](../{}) and the [exit statuses](exit-statuses.md#{anchor}).",
        topic.page
    );
    let mut own = rows(command);
    // A command of `plan` has the options of the change that it plans.
    if let Some(change) = find(tool, &format!("cluster {name}")).filter(|_| parent == "plan") {
        let shared = Vec::from_iter(rows(change).into_iter().filter(|row| row.starts_with("| `-")));
        let is_whole = |row: &String| own.iter().any(|it| it.split(" | ").next() == row.split(" | ").next());
        if !shared.is_empty() && shared.iter().all(is_whole) {
            own.retain(|row| !shared.contains(row));
            text += &format!(" It also takes the options of {}.", link(&format!("cluster {name}")));
        }
    }
    if command.has_subcommands() && command.get_arguments().any(Arg::is_global_set) {
        text += " Each of its commands takes the options below.";
    }
    text.push('\n');
    if !own.is_empty() {
        text += &format!("{OPTIONS}{}", own.concat());
    }
    text + &list(topic.path)
}

/// Returns the rows of a command's own arguments, the positional ones first.
fn rows(command: &Command) -> Vec<String> {
    let options = command.get_arguments().filter(|it| !it.is_positional());
    let all = command.get_positionals().chain(options);
    all.filter(|it| !it.is_hide_set() && it.get_help_heading() != Some(CONNECTION)).map(row).collect()
}

fn row(argument: &Arg) -> String {
    let takes_values = argument.get_action().takes_values();
    let mut words = Vec::from_iter(argument.get_short().map(|short| format!("-{short},")));
    words.extend(argument.get_long().map(|long| format!("--{long}")));
    match argument.get_value_names().filter(|_| takes_values) {
        Some(names) => words.extend(names.iter().map(|name| format!("<{name}>"))),
        None => {
            words.extend(takes_values.then(|| format!("<{}>", argument.get_id().as_str().to_uppercase())))
        }
    }
    let mut usage = words.join(" ");
    if argument.is_positional() && !argument.is_required_set() {
        usage = usage.replace('<', "[").replace('>', "]");
    }
    if argument.is_positional() && matches!(argument.get_action(), clap::ArgAction::Append) {
        usage += "...";
    }
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut meaning = format!("{}.", cell(help.trim_end_matches('.')));
    if takes_values {
        let values =
            Vec::from_iter(argument.get_possible_values().iter().map(|it| format!("`{}`", it.get_name())));
        if !values.is_empty() {
            meaning += &format!(" Values: {}.", values.join(", "));
        }
        if let Some(value) =
            argument.get_default_values().first().filter(|_| !argument.is_hide_default_value_set())
        {
            meaning += &format!(" Default: `{}`.", value.display());
        }
    }
    let aliases = argument.get_all_aliases().unwrap_or_default();
    if !aliases.is_empty() {
        meaning += &format!(" Also `--{}`.", aliases.join("`, `--"));
    }
    format!("| `{}` | {meaning} |\n", usage.replace('|', "\\|"))
}

fn cell(text: &str) -> String {
    markdown(text).replace('|', "\\|")
}

/// Returns a text on one line. Options and other words that Markdown would change become code.
fn markdown(text: &str) -> String {
    let word = |word: &str| {
        let bare = word.trim_start_matches('(').trim_end_matches([',', '.', ';', ':', ')']);
        let is_code = bare.starts_with("--")
            || bare.contains(['<', '*', '_', '{', '~', '$', '@'])
            || bare.contains("://");
        if is_code { word.replacen(bare, &format!("`{bare}`"), 1) } else { word.replace('[', "\\[") }
    };
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => Vec::from_iter(part.split(' ').map(word)).join(" "),
        _ => part.into(),
    };
    Vec::from_iter(line.split('`').enumerate().map(part)).join("`")
}
