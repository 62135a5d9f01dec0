//! Checks that the target and its replicas can read the keys of the source. MIGRATE sends dumps, which
//! end with the RDB version of the source, and the target passes them on to its replicas unchanged.

use std::collections::BTreeSet;

use slotproof_node::data::EncodingLimits;
use slotproof_node::rdb::{self, BadPayload};

use super::context::{Check, Transfer, key_name};
use super::nodes::Node;
use crate::admin::Result;
use crate::admin::client::short;
use crate::admin::findings::{Kind, Weight};
use crate::admin::resp::Value;

/// The last RDB version that Redis and Valkey have in common, and the first one of Valkey alone.
const LAST_COMMON: u16 = 11;
const FIRST_OF_VALKEY: u16 = 80;
/// The types that need no module.
pub(super) const CORE_TYPES: [&str; 7] = ["string", "list", "set", "zset", "hash", "stream", "none"];
/// The greatest number of keys of each type that are dumped for a Slotproof node.
const DUMPS_OF_TYPE: usize = 20;

impl Check<'_> {
    pub(super) fn target_reads_keys(&mut self, transfer: &Transfer<'_>) -> Result<()> {
        let Transfer { source, target, keys, .. } = transfer;
        let names: Vec<Vec<u8>> =
            keys.samples.iter().chain(keys.large.iter().map(|(_, key)| key).take(100)).cloned().collect();
        let types = self.survey.peer(&source.id)?.types(&names)?;
        let typed: Vec<(&[u8], &str)> =
            names.iter().zip(&types).filter_map(|(key, kind)| Some((&key[..], kind.as_deref()?))).collect();
        let mut is_mixed = false;
        for reader in self.nodes.shard(target.id) {
            let is_alike = reader.is_same_program(source);
            is_mixed |= !is_alike;
            let mut problem = if is_alike { None } else { self.version_problem(transfer, reader)? };
            if problem.is_none() {
                problem = self.producer_problem(source, reader)?;
            }
            if problem.is_none() {
                problem = self.module_problem(source, reader, &typed)?;
            }
            if problem.is_none() && !is_alike && reader.is_slotproof() {
                let small = typed.iter().copied().take(keys.samples.len());
                problem = self.encoding_problem(source, reader, small)?;
            }
            // Two Slotproof nodes may be of different releases.
            if problem.is_none() && keys.count > 0 && (!is_alike || reader.is_slotproof()) {
                self.note_expiring_fields(source, reader)?;
            }
            let Some(problem) = problem else { continue };
            let text = format!(
                "{} ({}) cannot read the keys of {} ({}): {problem}. Upgrade it, or choose another target",
                reader.address,
                reader.program(),
                source.address,
                source.program()
            );
            // Slots without keys can move, unless a client writes meanwhile.
            let weight = if keys.count > 0 { Weight::Obstacle } else { Weight::Warning };
            self.answer.weigh(weight, Kind::Data, reader.id, text);
        }
        // Servers of one program may have different modules.
        if typed.len() < names.len() && (is_mixed || !source.is_slotproof()) {
            self.answer.doubt(
                Kind::Data,
                source.id,
                format!("which types the keys of {} have, because it refuses TYPE", source.address),
            );
        }
        if keys.count > names.len() {
            self.answer.leave_out("the types of keys beyond a sample");
        }
        Ok(())
    }

    /// Says why the reader refuses the version of the source's dumps.
    fn version_problem(&mut self, transfer: &Transfer<'_>, reader: &Node) -> Result<Option<String>> {
        let source = transfer.source;
        let mut version = self.written_version(source)?;
        if let (None, Some(key)) = (version, transfer.keys.samples.first()) {
            version = version_of(&self.survey.peer(&source.id)?.call(&[&b"DUMP"[..], &key[..]])?);
        }
        let accepts = match version {
            Some(version) => self.accepts(reader, version)?,
            None => None,
        };
        if accepts.is_none() && transfer.keys.count > 0 {
            self.answer.doubt(
                Kind::Data,
                reader.id,
                format!(
                    "whether {} ({}) reads the dumps of {} ({})",
                    reader.address,
                    reader.program(),
                    source.address,
                    source.program()
                ),
            );
        }
        Ok(version
            .filter(|_| accepts == Some(false))
            .map(|version| format!("it refuses dumps of RDB version {version}")))
    }

    /// Returns the RDB version of the dumps that a node writes. FUNCTION DUMP shows it without a key.
    pub(super) fn written_version(&mut self, node: &Node) -> Result<Option<u16>> {
        if let Some(known) = self.versions.get(&node.id) {
            return Ok(*known);
        }
        let version = version_of(&self.survey.peer(&node.id)?.call(&["FUNCTION", "DUMP"])?);
        self.versions.insert(node.id, version);
        Ok(version)
    }

    /// Whether a node accepts dumps of this version, if that can be found out.
    pub(super) fn accepts(&mut self, node: &Node, version: u16) -> Result<Option<bool>> {
        if node.is_slotproof() {
            return self.slotproof_accepts(node, version);
        }
        let Some(own) = self.written_version(node)? else { return Ok(None) };
        if reads(own, version) {
            return Ok(Some(true));
        }
        // Valkey can be told to try dumps of any version. Then each type decides.
        let check = self.survey.peer(&node.id)?.directive("rdb-version-check")?;
        Ok((check.as_deref() != Some("relaxed")).then_some(false))
    }

    /// A Slotproof node reads more versions than it writes, and its version does not say which. So a
    /// master gets a payload that has this RDB version and no valid content. It refuses the payload in
    /// any case, and the error shows why.
    fn slotproof_accepts(&mut self, node: &Node, version: u16) -> Result<Option<bool>> {
        if reads(FIRST_OF_VALKEY, version) {
            return Ok(Some(true));
        }
        if !node.is_master() {
            return Ok(None);
        }
        let payload = rdb::with_right_checksum(&[&[0][..], &version.to_le_bytes(), &[0; 8]].concat());
        let reply = self.survey.peer(&node.id)?.call(&[&b"FUNCTION"[..], b"RESTORE", &payload])?;
        let is = |error: BadPayload| reply == Value::Error(format!("ERR {error}"));
        Ok(is(BadPayload::Format).then_some(true).or(is(BadPayload::VersionOrChecksum).then_some(false)))
    }

    /// Names a key whose type may belong to a module that the reader lacks.
    fn module_problem(
        &mut self,
        source: &Node,
        reader: &Node,
        typed: &[(&[u8], &str)],
    ) -> Result<Option<String>> {
        let Some((key, kind)) = typed.iter().find(|(_, kind)| !CORE_TYPES.contains(kind)) else {
            return Ok(None);
        };
        let has = format!("the key {} has the type {}", key_name(key), short(kind));
        if reader.is_slotproof() {
            return Ok(Some(has));
        }
        let (Some(needed), Some(loaded)) = (self.modules(source)?, self.modules(reader)?) else {
            self.answer.doubt(
                Kind::Data,
                reader.id,
                format!("whether {} has the modules of {}: {has}", reader.address, source.address),
            );
            return Ok(None);
        };
        let missing: Vec<&str> = needed.difference(&loaded).map(String::as_str).collect();
        Ok((!missing.is_empty())
            .then(|| format!("{has}, and it lacks these modules: {}", short(&missing.join(", ")))))
    }

    /// Returns the names of the modules of a node, if it lists them.
    pub(super) fn modules(&mut self, node: &Node) -> Result<Option<BTreeSet<String>>> {
        let Value::Array(modules) = self.survey.peer(&node.id)?.call(&["MODULE", "LIST"])? else {
            return Ok(None);
        };
        let name = |module: &Value| match module {
            Value::Array(fields) => fields.get(1)?.text(),
            _ => None,
        };
        Ok(modules.iter().map(name).collect())
    }

    /// Names a key whose dump a Slotproof node cannot restore. This program has the code of a node, so it
    /// tries some small keys of each type itself.
    fn encoding_problem<'k>(
        &mut self,
        source: &Node,
        reader: &Node,
        typed: impl Iterator<Item = (&'k [u8], &'k str)>,
    ) -> Result<Option<String>> {
        let (mut dumped, mut is_refused): (Vec<&str>, bool) = (Vec::new(), false);
        for (key, kind) in typed {
            if dumped.iter().filter(|known| **known == kind).count() >= DUMPS_OF_TYPE {
                continue;
            }
            dumped.push(kind);
            match self.survey.peer(&source.id)?.call(&[&b"DUMP"[..], key])? {
                Value::Bulk(dump) if rdb::restore(&dump, &EncodingLimits::default()).is_err() => {
                    return Ok(Some(format!(
                        "the {} {} has an encoding that it does not know",
                        short(kind),
                        key_name(key)
                    )));
                }
                Value::Bulk(_) | Value::Nil => {}
                _ => is_refused = true,
            }
        }
        let question = format!("whether {} reads all keys of {}", reader.address, source.address);
        if is_refused {
            self.answer.doubt(Kind::Data, reader.id, format!("{question}, because that node refuses DUMP"));
        }
        Ok(None)
    }

    /// Says why the reader would refuse or drop the idempotent producers of a Slotproof node's streams.
    pub(super) fn producer_problem(&mut self, source: &Node, reader: &Node) -> Result<Option<String>> {
        const FIELD: &str = "has_idempotent_producers";
        if !source.reading.says(FIELD, "1") || reader.reading.field(FIELD).is_some() {
            return Ok(None);
        }
        let reply = self.survey.peer(&reader.id)?.call(&["COMMAND", "INFO", "xidmprecord"])?;
        let has_them = matches!(&reply, Value::Array(commands) if matches!(commands[..], [Value::Array(_)]));
        let why = "streams there have idempotent producers (XADD with IDMP), and it has none";
        Ok((!has_them || reader.is_slotproof()).then(|| why.into()))
    }

    /// Notes that the source has hashes with expiring fields, unless the reader has such fields too.
    /// The version of the dumps does not show this: a Slotproof node raises it only for these hashes.
    fn note_expiring_fields(&mut self, source: &Node, reader: &Node) -> Result<()> {
        if !source.reading.field("db0").is_some_and(has_expiring_fields) {
            return Ok(());
        }
        let reply = self.survey.peer(&reader.id)?.call(&["COMMAND", "INFO", "hpexpireat"])?;
        if !matches!(&reply, Value::Array(commands) if matches!(commands[..], [Value::Array(_)])) {
            self.answer.doubt(Kind::Data, reader.id, format!(
                "whether {} reads all keys of {}: some hashes there have fields that expire, and it does not \
                 list the command HPEXPIREAT",
                reader.address, source.address
            ));
        }
        Ok(())
    }
}

/// Returns the RDB version of a dump. It stands before the checksum of eight bytes.
fn version_of(reply: &Value) -> Option<u16> {
    let Value::Bulk(dump) = reply else { return None };
    let (rest, _) = dump.split_last_chunk::<8>()?;
    Some(u16::from_le_bytes(*rest.last_chunk::<2>()?))
}

/// Whether a server of Redis or Valkey that writes the version `own` reads this version.
fn reads(own: u16, version: u16) -> bool {
    version <= own && (version <= LAST_COMMON || (version < FIRST_OF_VALKEY) == (own < FIRST_OF_VALKEY))
}

/// Whether a line of INFO keyspace counts hashes with fields that expire.
fn has_expiring_fields(line: &str) -> bool {
    let mut counts = line.split(',').filter_map(|part| part.split_once('='));
    counts.any(|(name, count)| ["subexpiry", "keys_with_volatile_items"].contains(&name) && count != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redis_and_valkey_read_only_their_own_later_versions() {
        for (own, version, expected) in [
            (14, 10, true),
            (14, 12, true),
            (10, 11, false),
            (80, 11, true),
            (80, 14, false),
            (14, 80, false),
            (80, 80, true),
        ] {
            assert_eq!(reads(own, version), expected, "{own} {version}");
        }
    }
}
