//! Stands for `release.rs` without glibc. Other allocators return free pages by themselves.

pub(crate) struct Release;

impl Release {
    pub(crate) fn begin() -> Self {
        Self
    }

    pub(crate) fn step(&mut self) -> bool {
        false
    }
}
