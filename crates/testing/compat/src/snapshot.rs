//! A committed set of lines that can only grow.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::{env, fs};

/// Facts that programs or stored data rely on, one per line.
pub type Lines = BTreeSet<String>;

/// A file in `crates/testing/compat/snapshots`.
#[derive(Debug)]
pub struct Snapshot {
    path: PathBuf,
    lines: Lines,
    records: bool,
}

impl Snapshot {
    /// Reads `NAME.txt`. Panics if it is missing or empty, unless `ISOTHERM_WRITE_SNAPSHOTS=1` is set.
    pub fn open(name: &str) -> Self {
        // Read at run time, because several checkouts can share a target directory.
        let package = PathBuf::from(env::var("CARGO_MANIFEST_DIR").expect("cargo runs the test"));
        let mut folders =
            package.ancestors().map(|dir| dir.join("crates/testing/compat/snapshots"));
        let folder = folders.find(|dir| dir.is_dir()).expect("the folder of the snapshots");
        let records = env::var("ISOTHERM_WRITE_SNAPSHOTS").is_ok_and(|value| value == "1");
        Self::read(folder.join(format!("{name}.txt")), records)
    }

    pub(crate) fn read(path: PathBuf, records: bool) -> Self {
        let lines: Lines = match fs::read_to_string(&path) {
            Ok(text) => text.lines().map(str::to_owned).collect(),
            Err(error) if error.kind() == ErrorKind::NotFound => Lines::new(),
            Err(error) => panic!("cannot read {}: {error}", path.display()),
        };
        assert!(
            records || !lines.is_empty(),
            "{} is missing or empty: ISOTHERM_WRITE_SNAPSHOTS=1 writes it",
            path.display()
        );
        Self { path, lines, records }
    }

    /// The lines of the file.
    pub fn lines(&self) -> &Lines {
        &self.lines
    }

    /// Panics unless `current` has every line of the file. With `ISOTHERM_WRITE_SNAPSHOTS=1` its other lines are added.
    #[track_caller]
    pub fn check(mut self, current: &Lines) {
        let lost: Vec<&str> = self.lines.difference(current).map(String::as_str).collect();
        assert!(
            lost.is_empty(),
            "released programs rely on these lines of {}, which were removed or changed; keep them, or delete them and name the break (docs/compatibility.md):\n{}",
            self.path.display(),
            lost.join("\n")
        );
        self.record(current);
    }

    /// Adds `current` to the file, if this run records.
    pub(crate) fn record(&mut self, current: &Lines) {
        assert!(!current.is_empty(), "nothing was found for {}", self.path.display());
        if self.records {
            self.lines.extend(current.iter().cloned());
            let lines: Vec<&str> = self.lines.iter().map(String::as_str).collect();
            fs::write(&self.path, lines.join("\n") + "\n").expect("write the snapshot");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Whether the check passes, and the file afterwards.
    fn check(before: &str, current: &str, records: bool) -> (bool, String) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lines.txt");
        fs::write(&path, before).unwrap();
        let current: Lines = current.lines().map(str::to_owned).collect();
        let result =
            std::panic::catch_unwind(|| Snapshot::read(path.clone(), records).check(&current));
        (result.is_ok(), fs::read_to_string(path).unwrap())
    }

    #[test]
    fn addition_passes_and_is_recorded_on_request() {
        assert_eq!(check("b\n", "a\nb", false), (true, "b\n".to_owned()));
        assert_eq!(check("b\n", "a\nb", true), (true, "a\nb\n".to_owned()));
    }

    #[test]
    fn removal_fails_and_cannot_be_recorded() {
        for records in [false, true] {
            assert_eq!(check("a\nb\n", "a\nc", records), (false, "a\nb\n".to_owned()));
        }
    }

    #[test]
    fn empty_snapshot_fails() {
        assert!(!check("", "a", false).0);
    }
}
