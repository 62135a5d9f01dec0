//! What a search judges and reports: the properties, their results, and what was not tried.

pub(super) mod advice;
pub(super) mod effects;
pub(super) mod findings;
pub(super) mod for_stateright;
pub(super) mod judge;
pub(super) mod judged;
mod own;
mod promises;
mod reads;
mod refinement;
mod retries;
mod served;
pub(super) mod unasked;
mod untried;
