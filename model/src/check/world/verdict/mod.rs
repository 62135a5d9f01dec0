//! What a search judges and reports: the properties, the history that they need, and what was not
//! tried.

pub(super) mod advice;
pub(super) mod ballots;
pub(super) mod data;
pub(super) mod effects;
pub(super) mod findings;
pub(super) mod for_stateright;
mod jobs;
pub(super) mod judge;
pub(super) mod judged;
pub(super) mod moment;
mod promises;
mod reads;
mod refinement;
mod retries;
mod served;
pub(super) mod tried;
pub(super) mod unasked;
