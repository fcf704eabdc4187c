//! Keeps the files of a process from the other users of its machine.

use crate::output;
use isotherm_file_modes::{group_bits, restrict_dir};
use isotherm_storage::DataDir;
use rustix::fs::Mode;
use std::fs;
use std::path::Path;

/// Gives new files the mode 600 and new directories 700, or 640 and 750 if one of `dirs` is shared with its group. RocksDB
/// takes no modes, so this is the umask of the whole process.
pub fn restrict_new_files<'a>(mut dirs: impl Iterator<Item = &'a Path>) {
    let is_shared = dirs.any(|dir| group_bits(dir) != 0);
    rustix::process::umask(if is_shared {
        Mode::WGRP | Mode::RWXO
    } else {
        Mode::RWXG | Mode::RWXO
    });
}

/// Closes a data directory that exists already. Any other directory stays as it is, and the process refuses it later.
pub fn restrict_data_dir(dir: &Path) {
    if DataDir::refuse_foreign(dir).is_err() {
        return;
    }
    let Ok(entries) = fs::read_dir(dir) else { return };
    if group_bits(dir) != 0 {
        return;
    }
    if group_bits(&dir.join("audit")) != 0 {
        output::stderr_line(
            "warning: a group cannot reach audit logs within a data directory: name another directory with --audit-dir",
        );
    }
    // The root of a volume can have another owner, and a subdirectory can be a link to another disk.
    let _ = restrict_dir(dir);
    let inner = entries.flatten().map(|entry| entry.path());
    for path in inner.filter(|path| path.is_dir() && !path.ends_with("lost+found")) {
        if let Err(error) = restrict_dir(&path) {
            let path = path.display();
            output::stderr_line(&format!(
                "warning: other users may be able to read {path}: {error}"
            ));
        }
    }
}
