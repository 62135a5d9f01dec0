//! Decides whether a key or a field has expired.

/// Returns whether something that expires at `when` has expired at `now`. As in Redis, it still
/// exists in the millisecond `when`.
#[inline]
pub(crate) const fn has_expired(when: i64, now: i64) -> bool {
    when < now
}
