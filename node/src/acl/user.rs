//! A user: its passwords and its selectors (acl.c `ACLSetUser`).

use sha2::{Digest, Sha256};

use super::{Catalog, Channel, Context, DEFAULT, Denial, KeyUse, Mistake, Request, Selector};

/// A rule that is refused, and why.
#[derive(Debug)]
pub(crate) struct BadRule {
    pub(crate) rule: Vec<u8>,
    pub(crate) mistake: Mistake,
}

/// The passwords of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Passwords {
    /// Whether any password is right (`nopass`).
    pub(crate) accepts_any: bool,
    /// The SHA-256 of each password, in hexadecimal digits.
    pub(crate) hashes: Vec<Vec<u8>>,
}

impl Passwords {
    /// Returns what `requirepass` means. An empty value accepts any password.
    pub(crate) fn required(password: &[u8]) -> Self {
        let hashes = if password.is_empty() { Vec::new() } else { vec![hash(password)] };
        Self { accepts_any: password.is_empty(), hashes }
    }

    /// Whether a password is one of the listed ones.
    pub(crate) fn contain(&self, password: &[u8]) -> bool {
        let given = hash(password);
        self.hashes.iter().fold(false, |found, known| found | equal(known, &given))
    }

    fn add(&mut self, hash: Vec<u8>) {
        self.accepts_any = false;
        if !self.hashes.contains(&hash) {
            self.hashes.push(hash);
        }
    }

    fn remove(&mut self, hash: &[u8]) -> Result<(), Mistake> {
        let at = self.hashes.iter().position(|known| known == hash).ok_or(Mistake::NoSuchPassword)?;
        self.hashes.remove(at);
        Ok(())
    }
}

/// A user with its rights.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct User {
    /// Whether no request has to be checked.
    pub(crate) has_all_rights: bool,
    pub(crate) name: Vec<u8>,
    /// Whether clients can log in as this user.
    pub(crate) is_on: bool,
    pub(crate) passwords: Passwords,
    /// `sanitize-payload` or `skip-sanitize-payload`. It is only shown: payloads are always checked.
    payload_flag: Option<&'static str>,
    /// The rules outside of parentheses.
    pub(crate) root: Selector,
    pub(crate) selectors: Vec<Selector>,
}

impl User {
    /// Returns a user that is off, and may run no command.
    pub(crate) fn new(name: &[u8], context: Context<'_>) -> Self {
        Self {
            has_all_rights: false,
            name: name.to_vec(),
            is_on: false,
            passwords: Passwords::default(),
            payload_flag: None,
            root: Selector::new(context),
            selectors: Vec::new(),
        }
    }

    /// Returns the user `default` of a server whose files do not define it. It has all rights.
    pub(crate) fn implicit(requirepass: &[u8], context: Context<'_>) -> Self {
        let off = Self { passwords: Passwords::required(requirepass), ..Self::new(DEFAULT, context) };
        off.with(&[b"on", b"~*", b"&*", b"+@all"], context).unwrap_or(off)
    }

    /// Returns this user after more rules. A selector may be spread over several words.
    pub(crate) fn with(&self, words: &[&[u8]], context: Context<'_>) -> Result<Self, BadRule> {
        let (mut user, mut rest) = (self.clone(), words);
        while let [first, ..] = rest {
            let last =
                if first.starts_with(b"(") { rest.iter().position(|w| w.ends_with(b")")) } else { Some(0) };
            let last =
                last.ok_or_else(|| BadRule { rule: first.to_vec(), mistake: Mistake::OpenSelector })?;
            let rule = rest[..=last].join(&b' ');
            user.apply(&rule, context).map_err(|mistake| BadRule { rule, mistake })?;
            rest = &rest[last + 1..];
        }
        if let Some(catalog) = context.catalog {
            user.root.compile(catalog);
            user.selectors.iter_mut().for_each(|selector| selector.compile(catalog));
        }
        let has_all_rights = user.all_selectors().any(Selector::allows_all);
        Ok(Self { has_all_rights, ..user })
    }

    fn apply(&mut self, rule: &[u8], context: Context<'_>) -> Result<(), Mistake> {
        match rule.to_ascii_lowercase().as_slice() {
            b"" => {}
            b"on" => self.is_on = true,
            b"off" => self.is_on = false,
            b"sanitize-payload" => self.payload_flag = Some("sanitize-payload"),
            b"skip-sanitize-payload" => self.payload_flag = Some("skip-sanitize-payload"),
            b"nopass" => self.passwords = Passwords::required(b""),
            b"resetpass" => self.passwords = Passwords::default(),
            b"clearselectors" => self.selectors.clear(),
            b"reset" => {
                *self = Self { payload_flag: Some("sanitize-payload"), ..Self::new(&self.name, context) }
            }
            [b'>', ..] => self.passwords.add(hash(&rule[1..])),
            [b'#', ..] => self.passwords.add(checked_hash(&rule[1..])?.to_vec()),
            [b'<', ..] => self.passwords.remove(&hash(&rule[1..]))?,
            [b'!', ..] => self.passwords.remove(checked_hash(&rule[1..])?)?,
            [b'(', .., b')'] => self.selectors.push(Selector::parse(&rule[1..rule.len() - 1], context)?),
            _ => self.root.apply(rule, context)?,
        }
        Ok(())
    }

    fn all_selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// Whether a client is this user without logging in.
    pub(crate) fn is_open(&self) -> bool {
        self.is_on && self.passwords.accepts_any
    }

    /// Whether a client can log in with this password.
    pub(crate) fn admits(&self, password: &[u8]) -> bool {
        self.is_on && (self.passwords.accepts_any || self.passwords.contain(password))
    }

    /// Whether this user is on, and may replicate all data or add a node to the cluster.
    pub(crate) fn may_act_as_node(&self, catalog: &Catalog) -> bool {
        let mut commands = [&b"psync"[..], b"cluster|meet"].into_iter().filter_map(|name| catalog.find(name));
        self.is_on && commands.any(|command| self.all_selectors().any(|it| it.allows_command(command.id)))
    }

    /// Returns why no selector allows a request.
    pub(crate) fn check(&self, request: &impl Request) -> Result<(), Denial> {
        let mut told = Denial::Database;
        for selector in self.all_selectors() {
            let Err(denial) = selector.check(request) else { return Ok(()) };
            told = told.max(denial);
        }
        Err(told)
    }

    /// Whether a request is allowed even if it reads keys that it does not name.
    pub(crate) fn may_read_every_key(&self, request: &impl Request) -> bool {
        let reading = KeyUse { reads: true, writes: false };
        self.all_selectors()
            .any(|selector| selector.allows_every_key(reading) && selector.check(request).is_ok())
    }

    /// Whether it has any right to a key. Then EXISTS may tell it of that key.
    pub(crate) fn may_know_key(&self, key: &[u8]) -> bool {
        self.has_all_rights || self.all_selectors().any(|it| it.allows_key(key, KeyUse::default()))
    }

    pub(crate) fn allows_channel(&self, channel: Channel<'_>) -> bool {
        self.all_selectors().any(|selector| selector.allows_channel(channel))
    }

    /// Returns the flags that ACL GETUSER shows.
    pub(crate) fn flags(&self) -> Vec<&'static str> {
        let state = if self.is_on { "on" } else { "off" };
        [Some(state), self.passwords.accepts_any.then_some("nopass"), self.payload_flag]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the line that defines this user in a file. No word of it has a space.
    pub(crate) fn line(&self) -> Vec<u8> {
        let mut words = vec![b"user".to_vec(), self.name.clone()];
        words.extend(self.flags().into_iter().map(Vec::from));
        words.extend(self.passwords.hashes.iter().map(|hash| [b"#", hash.as_slice()].concat()));
        words.extend(self.root.words());
        words
            .extend(self.selectors.iter().map(|it| [b"(", it.words().join(&b' ').as_slice(), b")"].concat()));
        words.join(&b' ')
    }
}

/// Compares two values in a time that does not reveal how much of them is equal.
pub(crate) fn equal(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |diff, (a, b)| diff | (a ^ b)) == 0
}

fn hash(password: &[u8]) -> Vec<u8> {
    let digit = |n: u8| b"0123456789abcdef"[usize::from(n)];
    Sha256::digest(password).iter().flat_map(|b| [digit(b >> 4), digit(b & 15)]).collect()
}

fn checked_hash(digits: &[u8]) -> Result<&[u8], Mistake> {
    let is_hash = digits.len() == 64 && digits.iter().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    is_hash.then_some(digits).ok_or(Mistake::BadHash)
}
