//! Who may read the files of a node.
//!
//! A new file belongs to the node's user alone, whatever the umask is. An operator may give a group
//! access, and a file that replaces another one keeps that. **A mode that lets all users read is never
//! kept**, because Redis and earlier releases have given it to each file without being asked.

use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

const OWNER: u32 = 0o700;
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;
const NEW_FILE: u32 = 0o600;
pub(super) const NEW_DIRECTORY: u32 = 0o700;

/// Opens a file that may be created or written, so that other users cannot read it.
pub(crate) fn open_private(path: &Path, options: &OpenOptions) -> io::Result<File> {
    make_private(path);
    options.clone().mode(NEW_FILE).open(path)
}

/// Leaves a file to its owner, if all users have access to it. A device or a symbolic
/// link, such as /dev/stdout, stays as it is. So does a file that this user cannot change.
pub(crate) fn make_private(path: &Path) {
    let about = fs::symlink_metadata(path).ok().filter(Metadata::is_file);
    if let Some(about) = about.filter(is_public) {
        let _ = fs::set_permissions(path, Permissions::from_mode(about.mode() & OWNER));
    }
}

/// Gives a new file the mode of an old one, if there is one. The rights of the group are kept only if
/// both files have the same group. After a failure the new file stays private.
pub(crate) fn keep_mode(new: &Path, old: &Path) {
    let Some(before) = fs::metadata(old).ok().filter(|it| it.is_file() && !is_public(it)) else { return };
    if before.mode() & (OWNER | GROUP) != NEW_FILE
        && let Ok(about) = fs::metadata(new)
    {
        let kept = if about.gid() == before.gid() { OWNER | GROUP } else { OWNER };
        // The node opens some files again, to append to them.
        let _ = fs::set_permissions(new, Permissions::from_mode(before.mode() & kept | NEW_FILE));
    }
}

fn is_public(about: &Metadata) -> bool {
    about.mode() & OTHERS != 0
}
