//! The directives of a node that the protocol reads.

use slotproof_model::Rules;

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// A directive that the protocol reads. Its value is a number: 0 is `no`, and 1 is `yes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Directive {
    AllowReplicaMigration,
    RequireFullCoverage,
    ValidityFactor,
    MigrationBarrier,
    AllowReadsWhenDown,
    StartAsksPeers,
}

/// No world has so many replicas of one master that a greater barrier would differ from this one.
const MAX_BARRIER: u64 = 7;

/// The values of the directives at one node. `None` is a value that is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Settings([Option<u64>; Directive::ALL.len()]);

impl Directive {
    /// All directives, in the order of their declaration.
    pub(crate) const ALL: [Self; 6] = [
        Self::AllowReplicaMigration,
        Self::RequireFullCoverage,
        Self::ValidityFactor,
        Self::MigrationBarrier,
        Self::AllowReadsWhenDown,
        Self::StartAsksPeers,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::AllowReplicaMigration => "cluster-allow-replica-migration",
            Self::RequireFullCoverage => "cluster-require-full-coverage",
            Self::ValidityFactor => "cluster-replica-validity-factor",
            Self::MigrationBarrier => "cluster-migration-barrier",
            Self::AllowReadsWhenDown => "cluster-allow-reads-when-down",
            Self::StartAsksPeers => "cluster-start-asks-peers",
        }
    }

    pub(crate) fn default_value(self) -> u64 {
        match self {
            Self::ValidityFactor => 10,
            Self::AllowReadsWhenDown => 0,
            _ => 1,
        }
    }

    /// Returns it with a value, as in a configuration file.
    pub(crate) fn line(self, value: u64) -> String {
        match self {
            Self::ValidityFactor | Self::MigrationBarrier => format!("{} {value}", self.name()),
            _ => format!("{} {}", self.name(), if value == 0 { "no" } else { "yes" }),
        }
    }

    /// Values that no world can tell apart become equal.
    fn parse(self, text: &str) -> Option<u64> {
        let number = text.parse::<u64>().ok();
        match (self, text) {
            (Self::ValidityFactor, _) => number.map(|it| if it > 0 { self.default_value() } else { 0 }),
            (Self::MigrationBarrier, _) => number.map(|it| it.clamp(1, MAX_BARRIER)),
            (_, "yes") => Some(1),
            (_, "no") => Some(0),
            _ => None,
        }
    }
}

impl Settings {
    /// Asks a node. A directive that the node does not have has the value that this server behaves like.
    ///
    /// # Errors
    /// When the connection fails.
    pub(super) fn read(peer: &mut Peer) -> Result<Self> {
        let requests = Directive::ALL.map(|it| vec!["CONFIG", "GET", it.name()]);
        let mut settings = Self::default();
        for (directive, reply) in Directive::ALL.into_iter().zip(peer.call_all(&requests)?) {
            settings.0[directive as usize] = match reply {
                Value::Array(pair) if pair.is_empty() && directive == Directive::StartAsksPeers => Some(0),
                Value::Array(pair) if pair.is_empty() => Some(directive.default_value()),
                Value::Array(pair) => pair.get(1).and_then(Value::text).and_then(|it| directive.parse(&it)),
                _ => None,
            };
        }
        Ok(settings)
    }

    /// Returns the settings of a node whose configuration names none of the directives.
    #[cfg(test)]
    pub(crate) fn defaults() -> Self {
        Self(Directive::ALL.map(|it| Some(it.default_value())))
    }

    /// Sets a directive from its text.
    #[cfg(test)]
    pub(crate) fn set(&mut self, name: &str, text: &str) {
        let directive = Directive::ALL.into_iter().find(|it| it.name() == name).expect("a directive");
        self.0[directive as usize] = directive.parse(text);
    }

    pub(crate) fn get(self, directive: Directive) -> Option<u64> {
        self.0[directive as usize]
    }

    /// Returns these settings without a directive that has no effect under the rules of the node.
    pub(crate) fn under(mut self, rules: &Rules) -> Self {
        if !rules.start_asks_peers {
            self.0[Directive::StartAsksPeers as usize] = Some(Directive::StartAsksPeers.default_value());
        }
        self
    }

    /// Whether `cluster-start-asks-peers` is known to be on.
    pub(crate) fn start_asks_peers(self) -> bool {
        self.get(Directive::StartAsksPeers) == Some(1)
    }

    /// Returns the names of the directives that are not known.
    pub(crate) fn unknown(self) -> impl Iterator<Item = &'static str> {
        Directive::ALL.into_iter().filter(move |it| self.get(*it).is_none()).map(Directive::name)
    }

    /// Returns the directives that differ from their defaults, with their values.
    pub(crate) fn changed(self) -> impl Iterator<Item = (Directive, u64)> {
        let known = Directive::ALL.into_iter().filter_map(move |it| Some((it, self.get(it)?)));
        known.filter(|(it, value)| *value != it.default_value())
    }
}
