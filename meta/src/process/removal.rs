//! The mark in the data directory of a member that was removed. It ends the member at its next start, even if no other
//! member can be reached then.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// One line for each remaining member, with its address.
const FILE: &str = "REMOVED";
const BYTES_MAX: u64 = 4 << 10;

/// If the member with this data directory has learned that it was removed: the addresses of the members at that time.
pub fn successors_of_removed(data_dir: &Path) -> Option<Vec<String>> {
    let text = io::read_to_string(File::open(data_dir.join(FILE)).ok()?.take(BYTES_MAX));
    Some(text.unwrap_or_default().lines().map(str::to_owned).collect())
}

/// Without the mark the member does no harm either, and learns of its removal again.
pub(super) fn mark_removed(data_dir: &Path, successors: &[String]) {
    if let Err(error) = fs::write(data_dir.join(FILE), successors.join("\n")) {
        tracing::warn!(%error, "the removal cannot be recorded");
    }
}

/// For a directory that a recovery gives a new state.
pub(crate) fn clear_removal(data_dir: &Path) -> io::Result<()> {
    match fs::remove_file(data_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
