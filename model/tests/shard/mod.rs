//! The protocol of a shard, without a world.

mod conf;
mod inquiry;
mod lineage;
mod newest;
mod origin;
mod waking;
