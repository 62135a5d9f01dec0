//! Recognises likely slips in a command line, and names the line that was probably meant. Such a line
//! is only printed, and never run.

use std::path::Path;

use clap::Command;
use slotproof::admin::resp::split_address;

use super::url::after_scheme;

/// Returns advice for arguments that the parser of `tool` has refused. They lack the program's name.
pub(crate) fn advice(tool: &Command, arguments: &[String]) -> Option<String> {
    let is_of_cluster = |name: &str| has(tool, "cluster", name);
    let words = Vec::from_iter(arguments.iter().map(String::as_str));
    let after_cluster = words.strip_prefix(&["cluster"]).unwrap_or(&words);
    if after_cluster.first()?.starts_with('-')
        && let Some(at) = after_cluster.iter().position(|word| *word == "--cluster")
    {
        let (options, rest) = (&after_cluster[..at], &after_cluster[at + 1..]);
        return Some(match rest.first().filter(|name| is_of_cluster(name)) {
            Some(_) => {
                run("write `cluster` without dashes, as the first word", &[&["cluster"], options, rest])
            }
            None => run("the commands of --cluster are those of `cluster`", &[&["cluster", "--help"]]),
        });
    }
    match words[..] {
        ["check", ref rest @ ..] if rest.iter().any(|word| is_node(word)) => Some(to_audit(rest)),
        ["cluster", "plan", ..] => Some(run("`plan` stands in the place of `cluster`", &[&words[1..]])),
        ["repair", ref rest @ ..] | ["cluster", "repair", ref rest @ ..] => {
            Some(run("the command that repairs is `fix`", &[&["cluster", "fix"], rest]))
        }
        ["cluster", "import", ..] => Some(run(
            "there is no `import`, but `restore` loads a server's dump",
            &[&["cluster", "restore", "--help"]],
        )),
        ["cluster", "set-timeout", node, milliseconds] => Some(run(
            "there is no `set-timeout`, but `call` sends a command to each node",
            &[&["cluster", "call", node, "CONFIG", "SET", "cluster-node-timeout", milliseconds]],
        )),
        ["cluster", name, ..] if words.contains(&"--dry-run") && has(tool, "plan", name) => {
            let rest = Vec::from_iter(words[1..].iter().copied().filter(|word| *word != "--dry-run"));
            Some(run("`plan` shows what a change would do", &[&["plan"], &rest]))
        }
        ["cluster", ..] if words.contains(&"-y") => {
            let long = Vec::from_iter(words.iter().map(|word| if *word == "-y" { "--yes" } else { word }));
            Some(run("-y is written --yes", &[&long]))
        }
        ["cluster" | "plan", "reshard", ..] if with_ranges(&words) != words => {
            Some(run("--slots takes a count, and --ranges the numbers of slots", &[&with_ranges(&words)]))
        }
        ["reshard", ..] => {
            Some(run("`reshard` is a command of `cluster`", &[&["cluster"], &with_ranges(&words)]))
        }
        [name, ..] if is_of_cluster(name) && name != "help" && tool.find_subcommand(name).is_none() => {
            Some(run(&format!("`{name}` is a command of `cluster`"), &[&["cluster"], &words]))
        }
        _ => None,
    }
}

/// Returns advice for `-h HOST -p PORT`, which the parser takes for a request for help.
pub(crate) fn host_as_help(arguments: &[String]) -> Option<String> {
    let mut words = Vec::from_iter(arguments.iter().map(String::as_str));
    let mut take = |option: &str| {
        let at = words.windows(2).position(|pair| pair[0] == option && !pair[1].starts_with('-'))?;
        words.drain(at..at + 2).nth(1)
    };
    let node = [take("-h")?, take("-p")?].join(":");
    Some(run("-h asks for help, and a node is written HOST:PORT", &[&words, &[&node]]))
}

/// Returns advice if `check` was given a node in the place of worlds.
pub(super) fn node_as_world(worlds: &[String], is_json: bool) -> Option<String> {
    let mut words = Vec::from_iter(worlds.iter().map(String::as_str));
    let is_slip = match words[..] {
        // The directory of a node often has the name of its port.
        [_, port] if port.parse::<u16>().is_ok() => !Path::new(port).is_file(),
        _ => !words.is_empty() && words.iter().all(|word| is_node(word)),
    };
    words.extend(is_json.then_some("--json"));
    is_slip.then(|| to_audit(&words))
}

fn has(tool: &Command, command: &str, below: &str) -> bool {
    tool.find_subcommand(command).is_some_and(|it| it.find_subcommand(below).is_some())
}

fn is_node(word: &str) -> bool {
    (split_address(word).is_some() || after_scheme(word).is_some()) && !Path::new(word).exists()
}

fn to_audit(words: &[&str]) -> String {
    // These options belong to the check of redis-cli, and `audit` lacks them.
    let is_of_redis_cli = words.iter().any(|word| word.ends_with("search-multiple-owners"));
    let command: &[&str] = if is_of_redis_cli { &["cluster", "check"] } else { &["audit"] };
    run("`check` explores a model of the protocol, and not a running cluster", &[command, words])
}

/// Renames `--slots` if it has ranges, because `cluster reshard --slots` takes a count.
fn with_ranges<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let has_ranges = |at: usize| words.get(at + 1).is_some_and(|value| value.contains(['-', ',']));
    let renamed =
        |(at, word): (usize, &&'a str)| if *word == "--slots" && has_ranges(at) { "--ranges" } else { *word };
    words.iter().enumerate().map(renamed).collect()
}

/// Returns the reason, and a command line of these parts without passwords.
fn run(reason: &str, parts: &[&[&str]]) -> String {
    let (mut line, mut is_secret) = (String::new(), false);
    for word in parts.concat() {
        let shown = if is_secret { "PASSWORD".into() } else { without_password(word) };
        is_secret = !is_secret && super::passwords::OPTIONS.contains(&word);
        let is_plain =
            !shown.is_empty() && shown.chars().all(|c| c.is_alphanumeric() || "-_.,:/=@+%".contains(c));
        line += &if is_plain { format!(" {shown}") } else { format!(" '{}'", shown.replace('\'', r"'\''")) };
    }
    format!("{reason}. Run:\n  slotproof{line}")
}

fn without_password(word: &str) -> String {
    if let Some((option, _)) =
        word.split_once('=').filter(|(option, _)| super::passwords::OPTIONS.contains(option))
    {
        return format!("{option}=PASSWORD");
    }
    if word.len() > 2 && word.starts_with("-a") {
        return "-aPASSWORD".into();
    }
    let url = word.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?)));
    let Some((scheme, (login, place))) = url else { return word.into() };
    let user = login.find(':').map_or("", |at| &login[..=at]);
    // In a list of URLs, the first colon may belong to the port of an earlier one.
    format!("{scheme}://{}PASSWORD@{place}", if user.contains('@') { "" } else { user })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(String::from).collect()
    }

    #[test]
    fn a_slip_leads_to_a_line_that_the_parser_accepts() {
        let mut tool = crate::Cli::command();
        for (typed, meant) in [
            ("fix h:1 --yes", "cluster fix h:1 --yes"),
            ("add-node h:2 h:1", "cluster add-node h:2 h:1"),
            (
                "reshard h:1 --from all --to b --slots 100",
                "cluster reshard h:1 --from all --to b --slots 100",
            ),
            ("reshard h:1 --to b --slots 0-99 --yes", "cluster reshard h:1 --to b --ranges 0-99 --yes"),
            ("--cluster create h:1 --cluster-yes", "cluster create h:1 --cluster-yes"),
            ("cluster --cluster info h:1", "cluster info h:1"),
            ("-a secret --tls --cluster check h:1", "cluster -a PASSWORD --tls check h:1"),
            ("repair h:1", "cluster fix h:1"),
            ("cluster repair h:1 --yes", "cluster fix h:1 --yes"),
            ("cluster set-timeout h:1 5000", "cluster call h:1 CONFIG SET cluster-node-timeout 5000"),
            ("cluster rebalance h:1 --dry-run", "plan rebalance h:1"),
            ("cluster fix h:1 -y", "cluster fix h:1 --yes"),
            ("cluster reshard h:1 --to b --slots 0-99", "cluster reshard h:1 --to b --ranges 0-99"),
            ("cluster plan rebalance h:1", "plan rebalance h:1"),
            ("check h:1 --pass=secret", "audit h:1 --pass=PASSWORD"),
            ("check h:1 -asecret", "audit h:1 -aPASSWORD"),
            ("check h:1 --search-multiple-owners", "cluster check h:1 --search-multiple-owners"),
            ("info redis://me:sec@ret@h:1", "cluster info redis://me:PASSWORD@h:1"),
            ("info redis://secret@h:1", "cluster info redis://PASSWORD@h:1"),
        ] {
            assert!(tool.try_get_matches_from_mut(words(&format!("slotproof {typed}"))).is_err(), "{typed}");
            let (text, meant) = (advice(&tool, &words(typed)).expect(typed), format!("slotproof {meant}"));
            assert!(text.ends_with(&format!("Run:\n  {meant}")), "{typed}: {text}");
            tool.try_get_matches_from_mut(words(&meant)).expect(&meant);
        }
        let text = advice(&tool, &words("--cluster import h:1")).expect("advice");
        assert!(text.ends_with("slotproof cluster --help"), "{text}");
        for other in ["audti h:1", "check --wrong", "audit --wrong", "cluster", "--wrong", "help wrong"] {
            assert_eq!(advice(&tool, &words(other)), None, "{other}");
        }
    }

    #[test]
    fn the_host_option_of_redis_cli_is_no_request_for_help() {
        let text = host_as_help(&words("cluster info -h a -p 1 -a secret")).expect("advice");
        assert!(text.ends_with("slotproof cluster info -a PASSWORD a:1"), "{text}");
        for help in ["-h", "cluster -h info", "audit -h -p 1"] {
            assert_eq!(host_as_help(&words(help)), None, "{help}");
        }
    }

    #[test]
    fn a_node_is_not_taken_for_a_world() {
        for node in ["10.0.0.1:7000", "localhost 7000", "rediss://h"] {
            let text = node_as_world(&words(node), true).expect(node);
            assert!(text.ends_with(&format!("slotproof audit {node} --json")), "{text}");
        }
        for worlds in [vec![], words("gossip-2"), words("gossip-2 mine.toml"), words("gossip-2 h:1")] {
            assert_eq!(node_as_world(&worlds, false), None);
        }
    }
}
