//! Lists the databases and all keys of a node, in steps that do not block it.

use super::Reading;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// The number of keys that SCAN looks at in one call.
const SCANNED: &str = "500";

impl Peer {
    /// Returns the numbers of the databases that have keys, in ascending order.
    pub(crate) fn used_databases(&mut self) -> Result<Vec<u32>> {
        Ok(self.required_info(&["keyspace"])?.used_databases())
    }

    /// Returns the first database other than 0 that is known to have keys.
    pub(crate) fn further_database(&mut self) -> Result<Option<u32>> {
        Ok(Reading::take_sections(self, &["keyspace"])?.info.ok().and_then(|info| info.further_database()))
    }

    /// Returns the next keys of a SCAN, or `None` after its end. `cursor` is `None` at the beginning.
    pub(crate) fn scan(&mut self, cursor: &mut Option<String>) -> Result<Option<Vec<Vec<u8>>>> {
        if cursor.as_deref() == Some("0") {
            return Ok(None);
        }
        let words = ["SCAN", cursor.as_deref().unwrap_or("0"), "COUNT", SCANNED];
        let reply = self.call(&words)?;
        let (next, keys) = page(&reply).ok_or_else(|| self.unexpected(&words, &reply))?;
        *cursor = Some(next);
        Ok(Some(keys.into_iter().map(<[u8]>::to_vec).collect()))
    }
}

/// Returns the cursor and the strings of a reply to SCAN, SSCAN or HSCAN.
pub(crate) fn page(reply: &Value) -> Option<(String, Vec<&[u8]>)> {
    let Value::Array(parts) = reply else { return None };
    let [cursor, found] = &parts[..] else { return None };
    Some((cursor.text()?, strings(found)?))
}

/// Returns the strings of an array that contains nothing else.
pub(crate) fn strings(reply: &Value) -> Option<Vec<&[u8]>> {
    let Value::Array(values) = reply else { return None };
    values.iter().map(|value| if let Value::Bulk(bytes) = value { Some(&bytes[..]) } else { None }).collect()
}
