//! Leaves runs out. A search that uses this is a sample: it finds faults, and shows no absence.

pub(in crate::check) mod schedule;
