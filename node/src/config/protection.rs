//! Directives that protect a server, and are not implemented.
//!
//! Other directives without an effect only cause a warning. These are refused, because the server
//! would be open while its operator believes it to be closed.

use slotproof_model::views::Setting;

use super::{Config, DIRECTIVES, Directive, LATER_DIRECTIVES, key, later};

impl Config {
    /// Returns why the value of a directive is refused, if it asks for a protection that does not
    /// exist. The default asks for none, and neither does a value that switches something off.
    pub(crate) fn missing_protection(&self, directive: &Directive) -> Option<&'static str> {
        let value = self.value(directive);
        match directive.name {
            _ if directive.used || value == directive.default.as_bytes() => None,
            name if later::refusal(name).is_some() => later::refusal(name),
            name if key::SOCKET_MARK_ID.is(name) => Some("this version marks no sockets for a firewall"),
            _ => None,
        }
    }

    /// Returns a line for each directive that is refused. It has no values, which may be passwords.
    pub(super) fn missing_protections(&self) -> Vec<String> {
        let line = |d: &Directive| Some(format!("'{}': {}", d.name, self.missing_protection(d)?));
        DIRECTIVES.iter().chain(LATER_DIRECTIVES).filter_map(line).collect()
    }
}

impl Config {
    /// Returns what `cluster-linearizable` asks for, or why it can't have its value. `auto` leaves the rules of
    /// another server as they are.
    pub(crate) fn view_setting(&self) -> Result<Setting, &'static str> {
        let rules = slotproof_model::Rules::named(&self.text(key::CLUSTER_RULES)).unwrap_or_default();
        match (&*self.text(key::CLUSTER_LINEARIZABLE), self.yes(key::CLUSTER_ENABLED) && rules.hands_over) {
            ("yes", true) => Ok(Setting::Yes),
            ("yes", false) => {
                Err("cluster-linearizable needs cluster-enabled yes and cluster-rules hardened")
            }
            ("auto", true) => Ok(Setting::Auto),
            _ => Ok(Setting::No),
        }
    }
}
