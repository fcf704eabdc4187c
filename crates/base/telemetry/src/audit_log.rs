//! Writes the audit log: one file for each kind of event.

use isotherm_net::AuditKind;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// A file of this size is renamed, and replaces the one that was renamed before.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Writes the events of this process into `dir` until `stop`, and once more after it. The directory is created with the
/// first event. Events that cannot be written are counted as dropped.
pub async fn write_audit_log(dir: PathBuf, stop: CancellationToken) {
    let (mut is_running, mut is_failing) = (true, [false; AuditKind::ALL.len()]);
    while is_running {
        is_running = stop.run_until_cancelled(tokio::time::sleep(WRITE_INTERVAL)).await.is_some();
        for (kind, is_failing) in AuditKind::ALL.into_iter().zip(&mut is_failing) {
            // An alert sees the first increase of a counter only if it was 0 before.
            kind.count_dropped(0);
            let lines = kind.take();
            if lines.is_empty() {
                continue;
            }
            let (events, to) = (lines.lines().count(), dir.clone());
            let written =
                isotherm_task::blocking(move || append(&to, kind, &lines, FILE_BYTES_MAX)).await;
            let written = written.map_err(io::Error::other).flatten();
            if let Err(error) = &written {
                kind.count_dropped(events);
                if !*is_failing {
                    tracing::error!(dir = %dir.display(), %error, "the audit log cannot be written: events are lost");
                }
            }
            *is_failing = written.is_err();
        }
    }
}

fn append(dir: &Path, kind: AuditKind, lines: &str, bytes_max: u64) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let path = dir.join(kind.as_str()).with_extension("jsonl");
    if fs::metadata(&path).is_ok_and(|file| file.len() >= bytes_max) {
        fs::rename(&path, path.with_extension("jsonl.1"))?;
    }
    let mut file = File::options().create(true).append(true).mode(0o640).open(path)?;
    let length = file.metadata()?.len();
    // On a full disk, half a line would make the next one unreadable, too.
    file.write_all(lines.as_bytes()).inspect_err(|_| drop(file.set_len(length)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn two_files_of_each_kind_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        (1..=5).for_each(|n| append(dir.path(), AuditKind::Login, &format!("{n}\n"), 4).unwrap());
        let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!([read("login.jsonl.1"), read("login.jsonl")], ["3\n4\n", "5\n"]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
