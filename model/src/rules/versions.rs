//! What is known about the versions of Redis and Valkey: their rules, and their bugs.

use core::fmt;

use super::Rules;

/// A server that speaks the protocol of Redis Cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Product {
    /// Redis.
    Redis,
    /// Valkey.
    Valkey,
}

/// The version of a server: `[7, 0, 15]` is 7.0.15.
pub type Version = [u16; 3];

/// Reads a version such as `7.0.15`. A third number that is missing or unreadable counts as 0.
pub fn parse_version(text: &str) -> Option<Version> {
    let mut parts = text.split('.').map(|part| part.parse::<u16>().ok());
    let mut next = || parts.next().flatten();
    Some([next()?, next()?, next().unwrap_or(0)])
}

impl Product {
    /// Returns the major and minor number of the newest version that the tables were compared with.
    pub const fn newest_known(self) -> [u16; 2] {
        let known = self.known_series();
        known[known.len() - 1]
    }

    /// Returns the major and minor numbers of all versions that the tables cover, the oldest first.
    pub(crate) const fn known_series(self) -> &'static [[u16; 2]] {
        match self {
            Self::Redis => &[[6, 2], [7, 0], [7, 2], [7, 4], [8, 0], [8, 2], [8, 4], [8, 6], [8, 8]],
            Self::Valkey => &[[7, 2], [8, 0], [8, 1], [9, 0], [9, 1]],
        }
    }

    /// Returns the oldest version that the tables were compared with.
    pub(crate) const fn oldest_known(self) -> Version {
        match self {
            Self::Redis => [6, 2, 0],
            Self::Valkey => [7, 2, 5],
        }
    }

    /// Returns the bugs of a version. Faults that every version of the protocol has are left out.
    pub fn known_bugs(self, version: Version) -> impl Iterator<Item = &'static KnownBug> {
        KnownBug::ALL.iter().filter(move |bug| {
            Releases { product: bug.product, from: bug.from, until: bug.until }.contain(self, version)
        })
    }
}

/// The rules of a server, as far as the switches can express them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerRules {
    /// The switches.
    pub rules: Rules,
    /// How well they describe the server.
    pub coverage: Coverage,
}

/// How well the switches describe a version of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Coverage {
    /// Counterexamples and random walks are replayed on a server with this major and minor number.
    Exact,
    /// The switches follow from the history of the sources. The version may also differ in ways for
    /// which there is no switch.
    Partial,
    /// The version is newer than [`Product::newest_known`]. It gets the rules of that version.
    Newer,
    /// The version is older than all that are known of its product. It gets the rules of that version.
    Older,
}

impl Rules {
    /// Returns the rules of a version of Redis or Valkey.
    ///
    /// ```
    /// use slotproof_model::rules::{Coverage, Product, Rules};
    ///
    /// let valkey = Rules::of(Product::Valkey, [8, 0, 2]);
    /// assert!(!valkey.rules.meet_once);
    /// assert_eq!(valkey.coverage, Coverage::Partial);
    /// ```
    pub fn of(product: Product, version: Version) -> ServerRules {
        let mut rules = Self::redis_7_0();
        let oldest = product.oldest_known();
        for switch in Self::SWITCHES {
            if switch.changed.iter().any(|releases| releases.contain(product, version.max(oldest))) {
                switch.set(&mut rules, !switch.is_on(&Self::redis_7_0()));
            }
        }
        let coverage = match (product, [version[0], version[1]]) {
            (Product::Redis, [7, 0] | [8, 8]) | (Product::Valkey, [9, 1]) => Coverage::Exact,
            (_, series) if series < [oldest[0], oldest[1]] => Coverage::Older,
            (_, series) if series > product.newest_known() => Coverage::Newer,
            _ => Coverage::Partial,
        };
        ServerRules { rules, coverage }
    }
}

/// A range of versions of one product. `until` is not a part of it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Releases {
    product: Product,
    from: Version,
    until: Option<Version>,
}

impl Releases {
    fn contain(&self, product: Product, version: Version) -> bool {
        self.product == product && self.from <= version && self.until.is_none_or(|until| version < until)
    }
}

impl fmt::Display for Releases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.product)?;
        let from = Some(self.from).filter(|from| *from != [0, 0, 0]);
        for (word, version) in [("since", from), ("before", self.until)] {
            if let Some([a, b, c]) = version {
                write!(f, " {word} {a}.{b}.{c}")?;
            }
        }
        Ok(())
    }
}

pub(super) const fn redis(a: u16, b: u16, c: u16) -> Releases {
    Releases { product: Product::Redis, from: [a, b, c], until: None }
}

pub(super) const fn redis_before(a: u16, b: u16, c: u16) -> Releases {
    Releases { product: Product::Redis, from: [0, 0, 0], until: Some([a, b, c]) }
}

pub(super) const fn valkey(a: u16, b: u16, c: u16) -> Releases {
    Releases { product: Product::Valkey, from: [a, b, c], until: None }
}

pub(super) const fn valkey_between(from: Version, until: Version) -> Releases {
    Releases { product: Product::Valkey, from, until: Some(until) }
}

/// A bug that some versions of a server have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KnownBug {
    /// Its number in `docs/reference/hazards.md`.
    pub hazard: &'static str,
    /// The server that has it.
    pub product: Product,
    /// The first version in which the bug was seen.
    pub from: Version,
    /// The first version without the bug, if one is known.
    pub until: Option<Version>,
}

const fn bug(hazard: &'static str, product: Product, from: Version, until: Option<Version>) -> KnownBug {
    KnownBug { hazard, product, from, until }
}

impl KnownBug {
    /// The hazards that a known version has brought or fixed.
    pub const ALL: &[Self] = {
        use Product::{Redis, Valkey};
        &[
            bug("H02", Redis, [8, 4, 0], None),
            bug("H02", Valkey, [9, 0, 0], None),
            bug("H03", Redis, [8, 4, 0], None),
            bug("H03", Valkey, [9, 0, 0], None),
            bug("H04", Redis, [8, 8, 0], None),
            bug("H10", Redis, [0, 0, 0], Some([7, 0, 13])),
            bug("H11", Valkey, [0, 0, 0], Some([8, 0, 0])),
            bug("H18", Valkey, [8, 0, 0], None),
            bug("H23", Redis, [0, 0, 0], Some([7, 0, 3])),
            bug("H24", Redis, [0, 0, 0], Some([6, 2, 3])),
            bug("H26", Valkey, [9, 0, 5], None),
            bug("H27", Redis, [0, 0, 0], Some([3, 2, 12])),
            bug("H27", Redis, [4, 0, 0], Some([4, 0, 9])),
            bug("H32", Redis, [0, 0, 0], Some([3, 0, 0])),
            bug("H33", Valkey, [8, 0, 0], Some([8, 0, 5])),
            bug("H33", Valkey, [8, 1, 0], Some([8, 1, 4])),
            // Redis 7.4 recognises the old packet, but only 8.12 drops it (redis #15530).
            bug("H35", Redis, [0, 0, 0], Some([8, 12, 0])),
            bug("H36", Valkey, [8, 0, 0], Some([9, 0, 0])),
            bug("H38", Redis, [0, 0, 0], None),
            bug("H38", Valkey, [0, 0, 0], Some([8, 0, 0])),
            bug("H40a", Redis, [0, 0, 0], Some([5, 0, 10])),
            bug("H40a", Redis, [6, 0, 0], Some([6, 0, 5])),
            bug("H40c", Valkey, [0, 0, 0], Some([8, 0, 0])),
            bug("H40d", Redis, [0, 0, 0], Some([7, 2, 0])),
            bug("H45", Redis, [7, 0, 13], None),
            bug("H45", Valkey, [0, 0, 0], None),
            bug("H46", Redis, [0, 0, 0], None),
            bug("H50", Redis, [0, 0, 0], Some([8, 12, 0])),
            bug("H50", Valkey, [0, 0, 0], Some([8, 0, 0])),
            bug("H52", Valkey, [0, 0, 0], Some([8, 0, 0])),
            bug("H55", Valkey, [0, 0, 0], Some([8, 1, 0])),
            bug("H59", Valkey, [0, 0, 0], Some([8, 1, 0])),
            bug("H60", Valkey, [0, 0, 0], Some([8, 1, 0])),
            bug("H65", Valkey, [9, 1, 0], None),
            bug("H66", Valkey, [9, 1, 0], None),
            bug("H67", Redis, [8, 8, 0], None),
            bug("H67", Valkey, [9, 1, 0], None),
            bug("H68", Redis, [8, 8, 0], None),
            bug("H68", Valkey, [9, 1, 0], None),
            bug("H69", Redis, [8, 8, 0], None),
            bug("H69", Valkey, [9, 1, 0], None),
            bug("H70", Redis, [8, 8, 0], None),
            bug("H71", Redis, [8, 8, 0], None),
            bug("H71", Valkey, [9, 1, 0], None),
            bug("H74", Valkey, [9, 1, 0], None),
            bug("H75", Valkey, [9, 1, 0], None),
            bug("H76", Redis, [8, 6, 0], None),
            bug("H80", Redis, [7, 4, 0], None),
            bug("H80", Valkey, [8, 0, 0], Some([8, 1, 0])),
            bug("H81", Valkey, [8, 0, 0], None),
            bug("H82", Valkey, [8, 0, 0], None),
            bug("H83", Valkey, [8, 1, 0], None),
            bug("H84", Redis, [8, 6, 0], None),
            bug("H85", Valkey, [9, 1, 0], None),
            bug("H86", Valkey, [8, 0, 0], None),
            bug("H87", Valkey, [8, 1, 0], None),
            bug("H88", Valkey, [8, 1, 0], None),
            bug("H89", Redis, [8, 4, 0], None),
            bug("H89", Valkey, [8, 0, 0], None),
            bug("H90", Redis, [8, 6, 0], None),
        ]
    };
}

impl fmt::Display for KnownBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until {
            Some([a, b, c]) => write!(f, "{} (not in {a}.{b}.{c})", self.hazard),
            None => write!(f, "{}", self.hazard),
        }
    }
}
