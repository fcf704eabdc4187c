//! Finds the files of a folder, and runs their records.

use super::parse::{Record, records};
use crate::tests::table::Table;
use std::fs;
use std::path::Path;

/// Ends the names of files that only have rows for other files.
const PART: &str = ".slt.part";

/// What fails in `folder` and below it. Each message begins with its place.
pub fn failures(folder: &Path) -> Vec<String> {
    let entries =
        fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut paths = Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()));
    paths.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name != "README.md" && !name.starts_with('.') && !name.ends_with(PART)
    });
    paths.sort();
    if paths.is_empty() {
        return vec![format!("{}: it has no .slt file", folder.display())];
    }
    paths
        .iter()
        .flat_map(|path| if path.is_dir() { failures(path) } else { of_file(path) })
        .collect()
}

fn of_file(path: &Path) -> Vec<String> {
    if path.extension().is_none_or(|extension| extension != "slt") {
        return vec![format!("{}: its name must end with .slt or {PART}", path.display())];
    }
    let mut run = Run::default();
    match run.file(path) {
        Ok(()) if run.has_cases => {}
        Ok(()) => run.failures.push(format!("{}: it has no case", path.display())),
        Err(why) => run.failures.push(why),
    }
    run.failures
}

#[derive(Default)]
struct Run {
    table: Table,
    has_cases: bool,
    failures: Vec<String>,
}

impl Run {
    /// Goes on after a case that fails, but not after a record that cannot be read.
    fn file(&mut self, path: &Path) -> Result<(), String> {
        let name = path.to_string_lossy();
        let text = fs::read_to_string(path).map_err(|error| format!("{name}: {error}"))?;
        for (line, record) in records(&text) {
            let placed = |why: String| format!("{name}:{line}: {why}");
            match record.map_err(placed)? {
                Record::Put(key, value, kind) => self.table.put(key, value, kind),
                _ if name.ends_with(PART) => {
                    return Err(placed("only rows can be included".to_owned()));
                }
                Record::Dialect => {}
                Record::Clear => self.table = Table::default(),
                Record::Include(part) if part.ends_with(PART) => {
                    self.file(&path.with_file_name(part)).map_err(placed)?
                }
                Record::Include(_) => return Err(placed(format!("the name must end with {PART}"))),
                Record::Case(case) => {
                    self.has_cases = true;
                    if let Err(why) = case.check(&self.table) {
                        self.failures.push(placed(format!("{}\n{why}", case.sql)));
                    }
                }
            }
        }
        Ok(())
    }
}
