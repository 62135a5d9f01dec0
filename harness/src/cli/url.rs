//! Addresses in the form `redis://user:password@host:port`, and `rediss://` for TLS.
//!
//! They become `host:port` before the command line is parsed. So every argument that takes an address
//! takes a URL, and no error about an argument can print a password.

use std::ffi::OsString;

use percent_encoding::percent_decode_str;

/// The schemes, and whether each has TLS.
const SCHEMES: [(&str, bool); 4] =
    [("redis://", false), ("rediss://", true), ("valkey://", false), ("valkeys://", true)];
/// The commands that connect to a cluster.
const COMMANDS: [&str; 3] = ["audit", "cluster", "plan"];
/// The options whose values are any text.
const FREE_TEXT: [&str; 4] = ["-a", "--auth", "--pass", "--user"];

/// What the URLs of a command line say about all connections.
#[derive(Default)]
pub(super) struct FromUrls {
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) tls: Option<bool>,
}

/// Replaces the URLs among the arguments, which begin with the name of the program. An error quotes
/// no part of a URL.
pub(super) fn take_urls(arguments: &mut [OsString]) -> Result<FromUrls, String> {
    let mut found = FromUrls::default();
    if !arguments.get(1).is_some_and(|command| COMMANDS.iter().any(|it| command == it)) {
        return Ok(found);
    }
    let (mut is_free_text, mut is_call) = (false, false);
    for argument in arguments {
        let Some(word) = argument.to_str().filter(|_| !std::mem::take(&mut is_free_text)) else { continue };
        let (option, value) = match word.find('=').filter(|_| word.starts_with("--")) {
            Some(at) => word.split_at(at + 1),
            None => ("", word),
        };
        is_free_text = FREE_TEXT.contains(&word);
        if FREE_TEXT.contains(&option.trim_end_matches('=')) {
            continue;
        }
        is_call |= word == "call";
        let replaced = format!("{option}{}", found.take_list(value)?);
        // The words after the address of `cluster call` are a request.
        let ends =
            is_call && !word.starts_with('-') && slotproof::admin::resp::split_address(&replaced).is_some();
        *argument = replaced.into();
        if ends {
            break;
        }
    }
    Ok(found)
}

/// Returns the rest of a URL, and whether its scheme has TLS.
pub(super) fn after_scheme(text: &str) -> Option<(&str, bool)> {
    SCHEMES.iter().find_map(|(scheme, tls)| {
        let (start, rest) = text.split_at_checked(scheme.len())?;
        start.eq_ignore_ascii_case(scheme).then_some((rest, *tls))
    })
}

impl FromUrls {
    /// Replaces the URLs of a list with commas. A password may have commas too.
    fn take_list(&mut self, list: &str) -> Result<String, String> {
        if let Some((at, _)) = list.match_indices(',').find(|(at, _)| after_scheme(&list[at + 1..]).is_some())
        {
            return Ok(format!("{},{}", self.take_list(&list[..at])?, self.take_list(&list[at + 1..])?));
        }
        let Some((rest, tls)) = after_scheme(list) else { return Ok(list.to_owned()) };
        agree(&mut self.tls, tls, "use either redis:// or rediss:// for all nodes")?;
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        // A parser of URLs would end a password at `/`, `?` or `#`. As in redis-cli, a single word is the password.
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        for (kept, text) in [(&mut self.user, user), (&mut self.password, password)] {
            if !text.is_empty() {
                let decoded = percent_decode_str(text).decode_utf8();
                let decoded = decoded.map_err(|_| "the login of a URL is not valid: write % as %25")?;
                agree(
                    kept,
                    decoded.into(),
                    "the URLs have different logins, and all nodes need the same one",
                )?;
            }
        }
        let (place, others) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
        let place = place.strip_suffix("/0").or(place.strip_suffix('/')).unwrap_or(place);
        let has_port = place.contains(':') && !place.ends_with(']');
        let address = if has_port { place.to_owned() } else { format!("{place}:6379") };
        if place.contains(['/', '?', '#']) || slotproof::admin::resp::split_address(&address).is_none() {
            return Err("a URL is not valid: use redis://user:password@host:port, or rediss://".into());
        }
        Ok(address + others)
    }
}

fn agree<T: PartialEq>(kept: &mut Option<T>, new: T, conflict: &str) -> Result<(), String> {
    if kept.as_ref().is_some_and(|old| *old != new) {
        return Err(conflict.into());
    }
    *kept = Some(new);
    Ok(())
}
