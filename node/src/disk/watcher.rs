//! Lets a test record each operation, and make it fail (docs/design/internals/power.md).

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::LazyLock;

use super::operation::{Operation, Request, VARIABLE};

static SOCKET: LazyLock<Option<OsString>> = LazyLock::new(|| std::env::var_os(VARIABLE));

/// Returns a number that changes with each start of the machine. It is 0 if the system has none, and if
/// a test simulates power failures. A test can also name it in `SLOTPROOF_BOOT_ID`.
pub(crate) fn boot_number() -> u32 {
    static NUMBER: LazyLock<Option<u32>> = LazyLock::new(|| {
        let of_system = |_| std::fs::read_to_string("/proc/sys/kernel/random/boot_id");
        let id = std::env::var("SLOTPROOF_BOOT_ID").or_else(of_system).ok()?;
        u32::from_str_radix(id.get(..8)?, 16).ok().filter(|_| SOCKET.is_none())
    });
    NUMBER.unwrap_or(0)
}

/// Gives a frame of the bus its place among the operations, because it may promise that some are durable.
pub(crate) fn note_sent(frame: &[u8]) {
    let _ = watched(&|| Operation::Send(frame.to_vec()), || Ok(()));
}

/// Runs an operation. It is described only if a test watches.
pub(super) fn watched<T>(
    describe: &dyn Fn() -> Operation,
    run: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    match ask(describe) {
        None => run(),
        Some((mut test, 1)) => run().inspect(|_| drop(test.write_all(&[1]))),
        Some((_, 2)) => Err(rustix::io::Errno::INVAL.into()),
        Some(_) => Err(rustix::io::Errno::IO.into()),
    }
}

/// Returns the connection to the test, and its answer.
fn ask(describe: &dyn Fn() -> Operation) -> Option<(UnixStream, u8)> {
    let mut test = UnixStream::connect(SOCKET.as_ref()?).ok()?;
    let (process, dir) = (std::process::id(), std::env::current_dir().ok()?);
    let request = postcard::to_vec(&Request { process, dir, operation: describe() }).ok()?;
    test.write_all(&[&(request.len() as u64).to_le_bytes()[..], &request].concat()).ok()?;
    let mut answer = [0];
    test.read_exact(&mut answer).ok()?;
    Some((test, answer[0]))
}
