//! The modes of the files and directories that contain data: 600 and 700, so that only their owner can read them.
//!
//! An operator shares a directory with its group by the mode 2750 or 2770. No usual umask gives the set-group-ID bit to a
//! directory that is closed to others, so that mode is a decision.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

const SET_GROUP_ID: u32 = 0o2000;
const STICKY: u32 = 0o1000;
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;

/// The permission bits of the group if `dir` is shared with it, and otherwise 0.
pub fn group_bits(dir: &Path) -> u32 {
    let mode = fs::metadata(dir).map_or(0, |found| found.mode());
    if mode & (SET_GROUP_ID | OTHERS) == SET_GROUP_ID { mode & GROUP } else { 0 }
}

/// Creates a directory and its missing parents. They are shared only if the directory that contains them is.
pub fn create_dir(path: &Path) -> io::Result<()> {
    let absolute = std::path::absolute(path)?;
    let existing = absolute.ancestors().find(|dir| dir.exists());
    DirBuilder::new().recursive(true).mode(0o700 | existing.map_or(0, group_bits)).create(path)
}

/// Creates the file `name` in `dir`, for those who may read that directory. Fails if the file exists.
pub fn create_file(dir: &Path, name: &str) -> io::Result<File> {
    let file = File::options().write(true).create_new(true).mode(0o600).open(dir.join(name))?;
    // Both calls can only widen the access, and some file systems refuse them. Only root can give a file away: a node that
    // runs as root must not hide its part of a backup from the user who makes it.
    let _ = file.set_permissions(Permissions::from_mode(0o600 | (group_bits(dir) & 0o060)));
    let _ = fs::metadata(dir).and_then(|owner| fchown(&file, Some(owner.uid()), None));
    Ok(file)
}

/// Closes an existing directory to other users, unless it is shared with its group or is a common one such as `/tmp`.
/// Fails if this process does not own it.
pub fn restrict_dir(dir: &Path) -> io::Result<()> {
    let mode = fs::metadata(dir)?.mode();
    if mode & (GROUP | OTHERS) == 0 || mode & STICKY != 0 || group_bits(dir) != 0 {
        return Ok(());
    }
    fs::set_permissions(dir, Permissions::from_mode(mode & 0o700))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    #[test]
    fn only_a_directory_that_was_shared_on_purpose_gives_its_group_access() {
        for (given, restricted, file) in [
            (0o755, 0o700, 0o600),
            (0o750, 0o700, 0o600),
            (0o2775, 0o700, 0o600),
            (0o1777, 0o1777, 0o600),
            (0o2750, 0o2750, 0o640),
        ] {
            let tmp = tempfile::tempdir().unwrap();
            let (dir, inner) = (tmp.path(), tmp.path().join("a/b"));
            fs::set_permissions(dir, Permissions::from_mode(given)).unwrap();
            create_file(dir, "rows").unwrap();
            create_dir(&inner).unwrap();
            restrict_dir(dir).unwrap();
            assert_eq!([mode(dir), mode(&dir.join("rows"))], [restricted, file], "{given:o}");
            // The umask of the test can take more away.
            let allowed = if given == 0o2750 { 0o050 } else { 0 };
            assert_eq!(mode(&inner) & 0o077 & !allowed, 0, "{given:o}");
        }
    }
}
