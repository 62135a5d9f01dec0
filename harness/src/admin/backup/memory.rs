//! How much memory the tool may use for a backup's data. Beyond that the system would end the process.

use std::fs::read_to_string;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// What the program itself takes of a limit on the address space, with its threads.
const OWN_ADDRESS_SPACE: u64 = 256 << 20;

/// Returns the limit for one value, in bytes. A restore holds it, its requests, and its digests.
pub(super) fn max_value() -> usize {
    limit("MemTotal:") / 4
}

/// Returns the limit for what one request has to carry whole, in bytes. Each buffer on its way has a copy.
pub(super) fn max_request() -> usize {
    limit("MemTotal:") / 10
}

/// Returns the limit for all keys of one server, in bytes. A growing table needs its size again.
pub(super) fn max_loaded() -> usize {
    limit("MemAvailable:") / 2
}

/// Returns the least of a field of `/proc/meminfo`, and the limits of the process and its control groups.
fn limit(field: &str) -> usize {
    let machine = read_to_string("/proc/meminfo").ok().and_then(|text| {
        let kilobytes = text.lines().find_map(|line| line.strip_prefix(field))?.split_whitespace().next()?;
        kilobytes.parse::<u64>().ok()?.checked_mul(1024)
    });
    let address_space =
        getrlimit(Resource::As).current.map(|all| all.saturating_sub(OWN_ADDRESS_SPACE).max(all / 4));
    let all = [machine, address_space, getrlimit(Resource::Data).current, of_control_groups()];
    all.into_iter().flatten().min().and_then(|least| least.try_into().ok()).unwrap_or(usize::MAX)
}

fn of_control_groups() -> Option<u64> {
    let (root, groups) = (Path::new("/sys/fs/cgroup"), read_to_string("/proc/self/cgroup").ok()?);
    let own = Path::new(groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default());
    let files = own.ancestors().map(|group| root.join(group).join("memory.max"));
    let of_version_1 = root.join("memory/memory.limit_in_bytes");
    files.chain([of_version_1]).filter_map(|file| read_to_string(file).ok()?.trim().parse().ok()).min()
}
