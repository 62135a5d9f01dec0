//! What a node finds out after its start, before it joins the cluster.

pub(super) mod copied;
pub(super) mod inquiry;
mod remarks;
