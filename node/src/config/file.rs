//! Makes a configuration from the command line: redis.conf files, `include`, and options `--name
//! value`.

use std::fmt;
use std::io::Read;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::{Config, find, is_secret, key};
use crate::data::glob_match;
use crate::resp::{quote, split_quoted};

/// How deeply files may include each other.
const MAX_INCLUDES: usize = 16;
/// Reading ends after this number of wrong lines, because the file is probably no configuration.
const MAX_MISTAKES: usize = 200;

/// What the command line asks for.
#[derive(Debug)]
pub enum Invocation {
    /// `-v` or `--version`.
    Version,
    /// `-h` or `--help`.
    Help,
    /// A server with this configuration, and warnings for its log.
    Serve(Box<Config>, Vec<String>),
}

/// Why the server does not start. The text names each wrong line and its file.
#[derive(Debug)]
pub struct StartError(pub String);

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for StartError {}

/// Reads the arguments after the program's name: `[FILE | -] [--name value ...]`. Options override
/// the file. `stdin` is read if `-` is given.
pub fn parse_invocation(
    args: &[String],
    stdin: &mut dyn Read,
    rename: &mut Rename<'_>,
) -> Result<Invocation, StartError> {
    match args.first().map(String::as_str) {
        Some("-v" | "--version") => return Ok(Invocation::Version),
        Some("-h" | "--help") => return Ok(Invocation::Help),
        _ => {}
    }
    let (warnings, mistakes, saves) = Default::default();
    let mut loader = Loader { config: Config::default(), warnings, mistakes, saves, rename };
    if let Err(StartError(last)) = loader.arguments(args, stdin) {
        loader.mistakes.push(last);
    }
    let source = loader.config.text(key::BIND_SOURCE_ADDR);
    if !source.is_empty() && source.parse::<std::net::IpAddr>().is_err() {
        loader
            .warnings
            .push(format!("'bind-source-addr' has no effect, because '{source}' is no IP address"));
    }
    // Only the last value counts: an option may switch off what the file asks for.
    let missing = loader.config.missing_protections();
    if !missing.is_empty() {
        loader.mistakes.push(format!(
            "{}\nThe server would run without what is asked for here, so it does not start.",
            missing.join("\n")
        ));
    }
    if !loader.mistakes.is_empty() {
        let all = loader.mistakes.join("\n\n");
        return Err(StartError(format!("*** FATAL CONFIG FILE ERROR (Slotproof, Redis 7.0.15) ***\n{all}")));
    }
    Ok(Invocation::Serve(Box::new(loader.config), loader.warnings))
}

/// Returns a wrong line as its error shows it.
fn without_secret(line: &[u8]) -> String {
    match line.iter().position(u8::is_ascii_whitespace).map(|end| &line[..end]) {
        Some(name) if is_secret(name) => format!("{} (redacted)", name.escape_ascii()),
        _ => String::from_utf8_lossy(line).into_owned(),
    }
}

/// Gives a command another name (`rename-command`). The error says why that is not possible.
pub type Rename<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), &'static str> + 'a;

struct Loader<'a> {
    config: Config,
    warnings: Vec<String>,
    /// The lines that are refused. Reading goes on after them, so that one start names them all.
    mistakes: Vec<String>,
    /// The values of all `save` lines so far. They add up, but replace the default.
    saves: Vec<Vec<u8>>,
    rename: &'a mut Rename<'a>,
}

impl Loader<'_> {
    /// Reads all sources. An error is a mistake after which reading cannot go on.
    fn arguments(&mut self, mut rest: &[String], stdin: &mut dyn Read) -> Result<(), StartError> {
        if let [file, tail @ ..] = rest
            && !file.starts_with('-')
        {
            let path = std::path::absolute(file).unwrap_or_else(|_| PathBuf::from(file));
            self.file(&path, 0)?;
            self.config.file = Some(path);
            rest = tail;
        }
        if let [dash, tail @ ..] = rest
            && dash == "-"
        {
            let mut text = Vec::new();
            if let Err(e) = stdin.read_to_end(&mut text) {
                return Err(StartError(format!("Can't read the configuration from standard input: {e}")));
            }
            self.text(&text, "standard input", 0)?;
            rest = tail;
        }
        self.options(rest)
    }

    fn note(&mut self, StartError(mistake): StartError) -> Result<(), StartError> {
        self.mistakes.push(mistake);
        match self.mistakes.len() < MAX_MISTAKES {
            true => Ok(()),
            false => Err(StartError("The rest is not read.".into())),
        }
    }

    fn file(&mut self, path: &Path, depth: usize) -> Result<(), StartError> {
        let text = read(path).map_err(StartError)?;
        self.text(&text, &path.display().to_string(), depth)
    }

    fn text(&mut self, text: &[u8], source: &str, depth: usize) -> Result<(), StartError> {
        // Such a file is one line. If it begins with a comment, its password would be ignored.
        if text.trim_ascii().contains(&b'\r') && !text.trim_ascii().contains(&b'\n') {
            return Err(StartError(format!(
                "The lines of the configuration file {source} end with CR alone. Save it with LF or CR LF."
            )));
        }
        for (i, line) in text.split(|&b| b == b'\n').enumerate() {
            let line = line.trim_ascii();
            if line.is_empty() || line[0] == b'#' {
                continue;
            }
            let wrong = |why: &str| {
                let line = without_secret(line);
                StartError(format!(
                    "Reading the configuration file {source}, at line {}\n>>> '{line}'\n{why}",
                    i + 1
                ))
            };
            let Some(words) = split_quoted(line) else {
                self.note(wrong("Unbalanced quotes in configuration line"))?;
                continue;
            };
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            if let [name, path] = words[..]
                && name.eq_ignore_ascii_case(b"include")
            {
                if depth == MAX_INCLUDES {
                    return Err(wrong("Files include each other too deeply"));
                }
                for path in included(&String::from_utf8_lossy(path)).map_err(|e| wrong(&e))? {
                    match read(&path) {
                        Ok(text) => self.text(&text, &path.display().to_string(), depth + 1)?,
                        Err(e) => self.note(wrong(&e))?,
                    }
                }
                continue;
            }
            self.directive(&words).or_else(|e| self.note(wrong(&e)))?;
        }
        Ok(())
    }

    fn options(&mut self, args: &[String]) -> Result<(), StartError> {
        for line in option_lines(args)? {
            let words: Vec<&[u8]> = line.iter().map(Vec::as_slice).collect();
            self.directive(&words).or_else(|e| {
                let mut shown = words[0].to_vec();
                for word in &line[1..] {
                    shown.push(b' ');
                    quote(&mut shown, word);
                }
                let shown = without_secret(&shown);
                self.note(StartError(format!("Reading the options of the command line\n>>> '{shown}'\n{e}")))
            })?;
        }
        Ok(())
    }

    fn directive(&mut self, words: &[&[u8]]) -> Result<(), String> {
        let [name, values @ ..] = words else { return Ok(()) };
        if name.eq_ignore_ascii_case(b"rename-command") {
            let [old, new] = values else { return Err("Bad directive or wrong number of arguments".into()) };
            return (self.rename)(old, new).map_err(Into::into);
        }
        if name.eq_ignore_ascii_case(b"user") {
            return self.config.declare_user(values);
        }
        if name.eq_ignore_ascii_case(b"loadmodule") {
            return Err("There are no modules in this version".into());
        }
        let Some(directive) = find(name) else {
            return Err("Bad directive or wrong number of arguments".into());
        };
        // `save` alone means that nothing is saved.
        let may_be_alone = key::SAVE.is(directive.name) || matches!(directive.kind, super::Kind::Words(_));
        if values.is_empty() && !may_be_alone {
            return Err("wrong number of arguments".into());
        }
        if key::SAVE.is(directive.name) {
            if values.iter().all(|v| v.is_empty()) {
                self.saves.clear();
            }
            self.saves.extend(values.iter().map(|v| v.to_vec()));
            let all: Vec<&[u8]> = self.saves.iter().map(Vec::as_slice).collect();
            if let Err(e) = self.config.set(directive, &all) {
                // The later lines are judged without this one.
                self.saves.clear();
                return Err(e.to_string());
            }
        } else {
            self.config.set(directive, values).map_err(|e| e.to_string())?;
            there(directive.name, self.config.value(directive))?;
        }
        if !directive.used {
            let warning = format!("'{}' is accepted, and has no effect in this version", directive.name);
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
        Ok(())
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|e| format!("Fatal error, can't open config file '{}': {e}", path.display()))
}

/// Checks that the directory of `dir` or `logfile` exists. If it does not, the error belongs to the
/// line that names it.
fn there(name: &str, value: &[u8]) -> Result<(), String> {
    let path = Path::new(std::ffi::OsStr::from_bytes(value));
    let directory = match () {
        () if key::DIR.is(name) && !value.is_empty() => path,
        // The working directory, at which a relative path begins, is not known yet.
        () if key::LOGFILE.is(name) && path.is_absolute() => path.parent().unwrap_or(path),
        () => return Ok(()),
    };
    match std::fs::metadata(directory) {
        Ok(found) if found.is_dir() => Ok(()),
        Ok(_) => Err(format!("'{}': not a directory", directory.display())),
        Err(e) => Err(format!("'{}': {e}", directory.display())),
    }
}

/// Returns the options of the command line as lines of a file. The argument after an option's name
/// is its value, even if it begins with `--` (except after `save`). After that, an argument with
/// `--` is the next option. Name and values may also be in one argument.
fn option_lines(args: &[String]) -> Result<Vec<Vec<Vec<u8>>>, StartError> {
    let mut lines: Vec<Vec<Vec<u8>>> = Vec::new();
    // Whether the last argument was the name of an option without a value.
    let mut name_alone = false;
    for arg in args {
        let option = arg.strip_prefix("--").filter(|name| !name.is_empty());
        let saves = lines.last().is_some_and(|l| l.len() == 1 && l[0].eq_ignore_ascii_case(b"save"));
        match (lines.last_mut(), option) {
            (Some(line), None) => line.push(arg.clone().into_bytes()),
            (Some(line), Some(_)) if name_alone && !saves => line.push(arg.clone().into_bytes()),
            (_, option) => {
                let text = option.unwrap_or(arg);
                let words = split_quoted(text.as_bytes())
                    .filter(|words| !words.is_empty())
                    .ok_or_else(|| StartError(format!("Unbalanced quotes in the option '{arg}'")))?;
                name_alone = words.len() == 1;
                lines.push(words);
                continue;
            }
        }
        name_alone = false;
    }
    Ok(lines)
}

/// Returns the parts of a command line that may be secrets: the position of each such argument, and a
/// range of its bytes. It divides the arguments as [`option_lines`] does. Of `user` and `rename-command`
/// all values count.
pub(crate) fn secrets_in_options(args: &[&[u8]]) -> Vec<(usize, Range<usize>)> {
    let (mut parts, mut hides, mut needs_value) = (Vec::new(), false, false);
    for (position, arg) in args.iter().enumerate() {
        let is_value = std::mem::take(&mut needs_value);
        let mut start = 0;
        if let Some(option) = arg.strip_prefix(b"--").filter(|it| !it.is_empty() && !is_value) {
            let name = option.split(u8::is_ascii_whitespace).next().unwrap_or_default();
            let is = |other: &str| name.eq_ignore_ascii_case(other.as_bytes());
            hides = is_secret(name) || is("user") || is("rename-command");
            needs_value = option.trim_ascii_end() == name && !is("save");
            start = arg.len() - option.len() + name.len() + 1;
        }
        parts.extend((hides && start < arg.len()).then_some((position, start..arg.len())));
    }
    parts
}

/// Returns the files that an `include` names. The last part of the path may be a pattern, which may
/// match none. A relative path starts at the working directory, as in Redis.
fn included(path: &str) -> Result<Vec<PathBuf>, String> {
    let path = Path::new(path);
    let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    if !name.contains(['*', '?', '[']) {
        return Ok(vec![path.to_path_buf()]);
    }
    let parent = match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    let entries = std::fs::read_dir(parent).map_err(|e| format!("can't list {}: {e}", parent.display()))?;
    let mut found: Vec<PathBuf> = entries
        .filter_map(Result::ok)
        .filter(|e| glob_match(name.as_bytes(), e.file_name().to_string_lossy().as_bytes()))
        .map(|e| e.path())
        .collect();
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::key;

    fn load(args: &[&str], stdin: &str) -> Result<(Config, Vec<String>), String> {
        let args: Vec<String> = args.iter().map(|a| (*a).to_owned()).collect();
        match parse_invocation(&args, &mut stdin.as_bytes(), &mut |_, _| Ok(())) {
            Ok(Invocation::Serve(config, warnings)) => Ok((*config, warnings)),
            Ok(other) => Err(format!("{other:?}")),
            Err(e) => Err(e.to_string()),
        }
    }

    #[test]
    fn options_win_over_the_file() {
        let (config, warnings) = load(
            &["-", "--port", "7001", "--save", "1", "2", "--save", "3 4", "--list-compress-depth", "1"],
            "# comment\n  port 7000\r\nrequirepass \"a b\\x41\"\nsave 60 1\nsave 70 1\ndisable-thp yes\n",
        )
        .expect("a configuration");
        assert_eq!(config.int(key::PORT), 7001);
        assert_eq!(config.text(key::REQUIREPASS), "a bA");
        assert_eq!(config.text(key::SAVE), "60 1 70 1 1 2 3 4");
        assert_eq!(warnings.len(), 2, "{warnings:?}");
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let error = load(&["-"], "port 1\n\nfoo bar\n").expect_err("foo");
        assert!(
            error.contains("at line 3") && error.contains("'foo bar'") && error.contains("Bad directive")
        );
        assert!(load(&["-"], "port \"1").expect_err("quotes").contains("Unbalanced quotes"));
        assert!(load(&["-"], "port").expect_err("none").contains("wrong number of arguments"));
        assert!(load(&["-"], "port 1 2").expect_err("two").contains("wrong number of arguments"));
        assert!(load(&["/nonexistent/file"], "").expect_err("file").contains("/nonexistent/file"));
        for missing in ["include /nonexistent/file", "dir /nonexistent/file", "logfile /nonexistent/file/log"]
        {
            let error = load(&["-"], &format!("port 1\n{missing}\n")).expect_err(missing);
            assert!(error.contains("at line 2") && error.contains("'/nonexistent/file'"), "{error}");
        }
        for (line, why) in [
            ("loadmodule /usr/lib/x.so", "no modules"),
            ("user alice on nopass ~* &* all", "Syntax error"),
            ("user", "wrong number of arguments"),
        ] {
            let error = load(&["-"], &format!("port 1\n{line}\n")).expect_err(line);
            assert!(error.contains("at line 2") && error.contains(why), "{error}");
        }
        let twice = "user default on nopass ~* &* +@all\n".repeat(2);
        assert!(load(&["-"], &twice).expect_err("twice").contains("only once"));
        assert!(load(&["--foo", "1"], "").expect_err("option").contains("'foo \"1\"'"));
    }

    #[test]
    fn files_include_files_but_not_for_ever() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::write(path("a.conf"), format!("port 1\ninclude {}\n", path("b*.conf"))).expect("written");
        std::fs::write(path("b1.conf"), "port 2\n").expect("written");
        std::fs::write(path("b2.conf"), "port 3\n").expect("written");
        assert_eq!(load(&[&path("a.conf")], "").expect("a configuration").0.int(key::PORT), 3);
        std::fs::write(path("c.conf"), format!("include {}\n", path("c.conf"))).expect("written");
        assert!(load(&[&path("c.conf")], "").expect_err("a loop").contains("too deeply"));
    }
}
