//! Adds summaries, examples, exit statuses and groups to the help that clap derives. A command's doc
//! comment stays its description, which `--help` and the man page show.

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
mod topics;

use clap::Command;

use topics::{TOPICS, Topic};

/// The heading of the options with which a command reaches the nodes.
pub(super) const CONNECTION: &str = "Connection options";
/// The greatest length of a line that is laid out here, and not wrapped by clap.
const COLUMNS: usize = 79;
/// The greatest width of the help in a wide terminal.
const WIDEST: usize = 100;

/// Returns the tool with its whole help, for a terminal of this width.
pub(crate) fn complete(tool: Command, terminal: Option<usize>) -> Command {
    describe(tool, "", terminal.map_or(COLUMNS, |width| width.min(COLUMNS))).max_term_width(WIDEST)
}

/// Completes the help of a command and of those below it. `path` is like `cluster fix`.
fn describe(command: Command, path: &str, columns: usize) -> Command {
    let mut command = command.mut_subcommands(|below| {
        let path = path_below(path, &below);
        describe(below, &path, columns)
    });
    if let Some(topic) = topic(path) {
        let description = command.get_long_about().or(command.get_about()).cloned();
        command = command.about(topic.summary).after_help(topic.after_options(columns));
        if let Some(description) = description {
            command = command.long_about(description);
        }
    }
    match overview(&command, path, columns) {
        Some(text) => command.help_template(text),
        None => command,
    }
}

fn path_below(path: &str, below: &Command) -> String {
    format!("{path} {}", below.get_name()).trim_start().into()
}

fn topic(path: &str) -> Option<&'static Topic> {
    TOPICS.iter().find(|topic| topic.path == path)
}

/// Returns the commands directly below a path, in the order of the help.
fn topics_below(path: &str) -> Vec<&'static Topic> {
    TOPICS.iter().filter(|topic| topic.parent_and_name().0 == path).collect()
}

/// Returns the template of a help that lists commands in groups, and fits a screen of 24 lines
/// unless that is narrow.
/// Returns `None` if the commands below this one have no groups.
fn overview(command: &Command, path: &str, columns: usize) -> Option<String> {
    let topics = topics_below(path);
    let group_width = topics.iter().map(|topic| topic.group.len()).max().filter(|width| *width > 0)?;
    let name_width = topics.iter().map(|topic| topic.parent_and_name().1.len()).max()?;
    let mut text = String::from("{about}\n{usage-heading} {usage}\n\n");
    for group in topics.chunk_by(|a, b| a.group == b.group) {
        for (at, topic) in group.iter().enumerate() {
            let (label, name) = (if at == 0 { topic.group } else { "" }, topic.parent_and_name().1);
            if columns < COLUMNS {
                text.extend((at == 0).then(|| format!("{label}\n")));
                text += &hanging(&format!("  {name:<name_width$} "), topic.summary, columns);
            } else {
                text += &format!("{label:<group_width$}  {name:<name_width$}  {}\n", topic.summary);
            }
        }
    }
    text.push('\n');
    for option in command.get_arguments().filter(|option| option.get_help_heading().is_none()) {
        if let Some((name, help)) = option.get_long().zip(option.get_help()) {
            text += &hanging(&format!("      --{name:<8}"), &help.to_string(), columns);
        }
    }
    let has_connection = command.get_arguments().any(|option| option.get_help_heading() == Some(CONNECTION));
    let last = if has_connection { "connection options" } else { "exit statuses" };
    text +=
        &hanging("  -h, --help    ", &format!("After a command: its example, options and {last}"), columns);
    if command.get_version().is_some() {
        text += "  -V, --version  Print the version\n";
    }
    text.extend(topic(path).map(|own| format!("Example: slotproof {}\n", own.examples[0])));
    Some(text)
}

impl Topic {
    fn parent_and_name(&self) -> (&'static str, &'static str) {
        self.path.rsplit_once(' ').unwrap_or(("", self.path))
    }

    /// Returns the end of the help. The examples come last, so that they stay on the screen.
    fn after_options(&self, columns: usize) -> String {
        let mut text = String::from("Exit status:\n");
        for (exit, meaning) in self.statuses {
            text += &hanging(&format!("  {:<4}", *exit as u8), meaning, columns);
        }
        text += if self.examples.len() == 1 { "\nExample:\n" } else { "\nExamples:\n" };
        text.extend(self.examples.iter().map(|example| format!("  slotproof {example}\n")));
        text + &format!("\nManual: docs/{}", self.page)
    }
}

/// Wraps a text behind a label, and indents its further lines as far.
fn hanging(label: &str, text: &str, columns: usize) -> String {
    let (mut lines, mut line) = (String::new(), label.to_string());
    for word in text.split(' ') {
        if line.len() + 1 + word.len() > columns {
            lines += &format!("{line}\n");
            line = " ".repeat(label.len());
        }
        line += &format!(" {word}");
    }
    format!("{lines}{line}\n")
}
