//! Copies a directory in the state that a crash would leave.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// Copies the directory of a running database in the state that a crash would leave. Flushes and compactions
/// add and delete files meanwhile, and a copy of a log that is being overwritten could contain later writes
/// without earlier ones. The copy is therefore repeated until no file was added or deleted, and no log or manifest was
/// written while it was made.
pub fn copy_at_one_moment(from: &Path, to: &Path) {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let (files, logs) = (files_in(from), logs_in(from));
        std::fs::create_dir_all(to).unwrap();
        if copy_files(from, to, &files).is_ok() && files_in(from) == files && logs_in(from) == logs
        {
            return;
        }
        assert!(Instant::now() < deadline, "the files of {} keep changing", from.display());
        std::fs::remove_dir_all(to).unwrap();
    }
}

fn copy_files(from: &Path, to: &Path, files: &[PathBuf]) -> std::io::Result<()> {
    for file in files {
        let target = to.join(file);
        std::fs::create_dir_all(target.parent().unwrap())?;
        std::fs::copy(from.join(file), target)?;
    }
    Ok(())
}

/// The logs and manifests below a directory, with their size and time of the last change. Without the manifests a flush
/// could end between the copies of the two databases.
fn logs_in(dir: &Path) -> Vec<(PathBuf, u64, SystemTime)> {
    let is_log = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.ends_with(".log") || name.starts_with("MANIFEST")
    };
    let logs = files_in(dir).into_iter().filter(is_log);
    let state = |file: PathBuf| {
        let metadata = std::fs::metadata(dir.join(&file)).ok()?;
        Some((file, metadata.len(), metadata.modified().ok()?))
    };
    logs.filter_map(state).collect()
}

/// The files below a directory, sorted, so that tables are copied before the manifest that refers to them.
fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(next) = dirs.pop() {
        // Staged snapshots have their own directories, which may be deleted meanwhile.
        let Ok(entries) = std::fs::read_dir(next) else { continue };
        for entry in entries.flatten() {
            if entry.path().is_dir() {
                dirs.push(entry.path());
            } else if entry.file_name() != "LOCK" {
                files.push(entry.path().strip_prefix(dir).unwrap().to_owned());
            }
        }
    }
    files.sort();
    files
}
