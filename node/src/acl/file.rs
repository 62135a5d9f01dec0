//! The file of users that `aclfile` names (acl.c `ACLLoadFromFile`, `ACLSaveToFile`).

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

use super::{BadRule, Context, Mistake, User, Users, check_name};
use crate::disk::replace_file;

/// The largest size of the file in bytes.
const MAX_SIZE: u64 = 64 << 20;
/// An error names at most this many lines.
const MAX_ERRORS: usize = 20;

/// Reads all users of a file. The error names the wrong lines, and never shows a password.
pub(crate) fn load(path: &Path, context: Context<'_>) -> Result<Users, String> {
    let (name, mut text) = (path.display(), Vec::new());
    File::open(path)
        .and_then(|file| file.take(MAX_SIZE + 1).read_to_end(&mut text))
        .map_err(|e| format!("Error loading ACLs, opening file '{name}': {e}."))?;
    if text.len() as u64 > MAX_SIZE {
        return Err(format!("{name} is larger than {MAX_SIZE} bytes."));
    }
    let (mut users, mut errors) = (Users::new(), Vec::new());
    for (index, line) in text.split(|&b| b == b'\n').enumerate() {
        if let Err(why) = add_line(&mut users, line.trim_ascii(), context) {
            errors.push(format!("{name}:{}: {why}.", index + 1));
        }
        if errors.len() == MAX_ERRORS {
            break;
        }
    }
    if errors.is_empty() { Ok(users) } else { Err(errors.join(" ")) }
}

fn add_line(users: &mut Users, line: &[u8], context: Context<'_>) -> Result<(), String> {
    // A comment would hide the lines after it.
    if line.contains(&b'\r') {
        return Err("lines end with CR alone. Save the file with LF or CR LF".into());
    }
    if matches!(line, [] | [b'#', ..]) {
        return Ok(());
    }
    // Quotes have no meaning in this file, and a password may contain a tab.
    let words: Vec<&[u8]> =
        line.split(|&b| b == b' ').map(<[u8]>::trim_ascii).filter(|w| !w.is_empty()).collect();
    match words.as_slice() {
        [b"user", name, rules @ ..] => define(users, name, rules, context),
        _ => Err("the line should start with user keyword followed by the username".into()),
    }
}

/// Adds the user of a line of any file.
pub(crate) fn define(
    users: &mut Users,
    name: &[u8],
    rules: &[&[u8]],
    context: Context<'_>,
) -> Result<(), String> {
    check_name(name)?;
    if users.contains_key(name) {
        return Err(format!(
            "Duplicate user '{}' found: a user can be defined only once",
            name.escape_ascii()
        ));
    }
    let user =
        User::new(name, context).with(rules, context).map_err(|BadRule { rule, mistake }| match mistake {
            Mistake::UnknownName => {
                format!("Error in applying operation '{}': {}", rule.escape_ascii(), mistake.text())
            }
            // Any other rule may be a password.
            _ => mistake.text().to_owned(),
        })?;
    users.insert(name.to_vec(), Rc::new(user));
    Ok(())
}

/// Replaces the file by one with these users.
pub(crate) fn save(path: &Path, users: &Users) -> io::Result<()> {
    let text: Vec<u8> = users.values().flat_map(|user| user.line().into_iter().chain(*b"\n")).collect();
    if text.len() as u64 > MAX_SIZE {
        return Err(io::Error::other(format!("the file would be larger than {MAX_SIZE} bytes")));
    }
    replace_file(path, &text)
}
