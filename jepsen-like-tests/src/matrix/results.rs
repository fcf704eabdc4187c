//! The file with the newest result of every cell.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::cell::Cell;
use super::pairs::Pair;
use super::table::tables;

/// Names of the files in the folder with the results.
const LINES: &str = "matrix.jsonl";
const TABLE: &str = "matrix.md";
const SAMPLE_LINES: &str = "sample.jsonl";

/// The newest result of every cell that was ever run, from the oldest to the newest.
#[derive(Debug)]
pub(super) struct Results {
    folder: PathBuf,
    /// Name of the file with the cells.
    file: &'static str,
    cells: Vec<Cell>,
}

impl Results {
    /// Reads the results in `folder`, which may have none yet.
    pub(super) fn load(folder: &Path) -> anyhow::Result<Self> {
        Self::read(folder, LINES)
    }

    /// Loads the results of the sample. It has a file of its own, so that its short runs do not replace longer ones.
    pub(super) fn load_sample(folder: &Path) -> anyhow::Result<Self> {
        Self::read(folder, SAMPLE_LINES)
    }

    fn read(folder: &Path, file: &'static str) -> anyhow::Result<Self> {
        let path = folder.join(file);
        let at = || path.display().to_string();
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.with_context(at)?,
        };
        let cells = text.lines().map(serde_json::from_str).collect::<Result<_, _>>();
        Ok(Self { folder: folder.to_owned(), file, cells: cells.with_context(at)? })
    }

    pub(super) fn get(&self, pair: &Pair) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.is_of(pair))
    }

    /// Place of the cell in the order of age; cells without a result come first.
    pub(super) fn age_order(&self, pair: &Pair) -> usize {
        self.cells.iter().position(|cell| cell.is_of(pair)).map_or(0, |position| position + 1)
    }

    /// Replaces the result of `pair`, and writes all results.
    pub(super) fn record(&mut self, pair: &Pair, cell: Cell) -> anyhow::Result<()> {
        self.cells.retain(|old| !old.is_of(pair));
        self.cells.push(cell);
        let mut lines = String::new();
        for cell in &self.cells {
            lines += &serde_json::to_string(cell)?;
            lines.push('\n');
        }
        self.write(self.file, &lines)?;
        self.write_table()
    }

    /// Writes the tables, which also list the cells without a result. The sample has none.
    pub(super) fn write_table(&self) -> anyhow::Result<()> {
        if self.file == SAMPLE_LINES {
            return Ok(());
        }
        self.write(TABLE, &tables(|pair| self.get(pair)))
    }

    /// Replaces a file as a whole, so that an interrupted session leaves the old one.
    fn write(&self, name: &str, text: &str) -> anyhow::Result<()> {
        let (path, new) = (self.folder.join(name), self.folder.join(format!("{name}.new")));
        fs::write(&new, text).with_context(|| format!("write {}", new.display()))?;
        fs::rename(&new, &path).with_context(|| format!("replace {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::cell::{CellVerdict, Tested};
    use super::*;
    use crate::nemesis::Fault;
    use crate::workload::Workload;

    const fn pair(faults: &'static [Fault], is_long: bool) -> Pair {
        Pair { workload: Workload::Register, faults, is_long }
    }

    const KILL: Pair = pair(&[Fault::Kill], false);
    const PAUSE: Pair = pair(&[Fault::Pause], false);

    fn cell(pair: &Pair, verdict: CellVerdict) -> Cell {
        Cell {
            workload: "register".to_owned(),
            fault: pair.faults(),
            long: pair.is_long,
            verdict,
            reason: (verdict != CellVerdict::Passed).then(|| "a | b\nsecond line".to_owned()),
            operations: 100,
            faults: 3,
            longest_gap_ms: 1250,
            seconds: 60,
            seed: 7,
            commit: "abc".to_owned(),
            secure: false,
        }
    }

    fn plain(commit: &str) -> Tested {
        Tested { commit: commit.to_owned(), secure: false, this_commit: false }
    }

    #[test]
    fn results_are_read_back_and_the_newest_replaces_older_ones() {
        let folder = tempfile::tempdir().unwrap();
        let mut results = Results::load(folder.path()).unwrap();
        let long = pair(&[Fault::Pause, Fault::Transfer, Fault::CutOne], true);
        for (pair, verdict) in [
            (KILL, CellVerdict::Failed),
            (PAUSE, CellVerdict::Failed),
            (KILL, CellVerdict::Passed),
            (long, CellVerdict::Passed),
        ] {
            results.record(&pair, cell(&pair, verdict)).unwrap();
        }
        let results = Results::load(folder.path()).unwrap();
        assert_eq!(results.cells.len(), 3);
        assert_eq!(results.get(&KILL).unwrap().verdict, CellVerdict::Passed);
        assert!(results.get(&pair(&[Fault::Kill], true)).is_none());
        let order =
            [pair(&[Fault::Split], false), PAUSE, KILL].map(|pair| results.age_order(&pair));
        assert_eq!(order, [0, 1, 2]);
        let tables = fs::read_to_string(folder.path().join(TABLE)).unwrap();
        for row in [
            "| register | kill | 60 s | 100 | 3 | 1.2 s | passed | 7 | abc | no |",
            "| register | pause,transfer,cut-one | 60 s | 100 | 3 | 1.2 s | passed | 7 | abc | no |",
        ] {
            assert!(tables.lines().any(|line| line == row), "{tables}");
        }
        assert!(tables.contains("| failed: a / b |"), "{tables}");
    }

    #[test]
    fn sample_leaves_the_results_of_the_matrix_alone() {
        let folder = tempfile::tempdir().unwrap();
        let mut sample = Results::load_sample(folder.path()).unwrap();
        sample.record(&KILL, cell(&KILL, CellVerdict::Passed)).unwrap();
        assert!(Results::load_sample(folder.path()).unwrap().get(&KILL).is_some());
        assert!(!folder.path().join(LINES).exists() && !folder.path().join(TABLE).exists());
    }

    #[test]
    fn only_results_of_this_commit_count_for_a_release() {
        let passed = cell(&KILL, CellVerdict::Passed);
        assert!(passed.counts(&Tested { this_commit: true, ..plain("abc") }, 60));
        assert!(!passed.counts(&Tested { this_commit: true, ..plain("def") }, 60));
    }

    #[test]
    fn pass_outlasts_its_commit_and_failure_is_repeated_with_the_next_one() {
        assert!(cell(&KILL, CellVerdict::Passed).counts(&plain("abc"), 60));
        assert!(cell(&KILL, CellVerdict::Failed).counts(&plain("abc"), 61));
        assert!(cell(&KILL, CellVerdict::Passed).counts(&plain("def"), 60));
        assert!(!cell(&KILL, CellVerdict::Failed).counts(&plain("def"), 60));
        assert!(!cell(&KILL, CellVerdict::Passed).counts(&plain("abc"), 61));
        assert!(!cell(&KILL, CellVerdict::Skipped).counts(&plain("abc"), 60));
    }

    #[test]
    fn run_without_certificates_does_not_count_for_a_session_with_them() {
        let secure = Tested { secure: true, ..plain("abc") };
        let passed = cell(&KILL, CellVerdict::Passed);
        assert!(!passed.counts(&secure, 60));
        let passed = Cell { secure: true, ..passed };
        assert!(passed.counts(&secure, 60) && passed.counts(&plain("abc"), 60));
    }
}
