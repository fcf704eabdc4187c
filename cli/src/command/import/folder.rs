//! Finds the files of the table that a folder has.

use crate::failure::Failure;
use crate::output;
use crate::text::{escape_chars, is_control};
use isotherm_formats::{Format, Partition};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 100_000;
/// Deepest nesting of folders. This limit also ends a loop of links.
const DEPTH_MAX: usize = 16;
/// The folders in which formats of tables log which of their files count.
const LOGS: [(&str, &str); 2] = [("_delta_log", "Delta"), (".hoodie", "Hudi")];

/// A path in a message.
pub fn shown(path: &Path) -> String {
    escape_chars(&path.to_string_lossy(), is_control).into_owned()
}

/// Refuses a folder of a table, or of one of its partitions, that keeps the files of removed rows.
pub fn check_has_no_log(folder: &Path) -> io::Result<()> {
    match LOGS.iter().find(|(log, _)| Partition::table_of(folder).join(log).exists()) {
        Some((_, format)) => Err(io::Error::other(format!(
            "a {format} table also has the files of deleted rows: export it first"
        ))),
        None => Ok(()),
    }
}

/// Adds the files in a folder and below it, by their names. Writers of tables keep their own notes in those that begin with `_`.
fn list(folder: &Path, depth: usize, found: &mut Vec<PathBuf>) -> io::Result<()> {
    check_has_no_log(folder)?;
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name()));
    for name in entries.take(FILES_MAX + 1).collect::<io::Result<BTreeSet<_>>>()? {
        let path = folder.join(&name);
        match name.as_bytes() {
            [b'.', ..] => {}
            [b'_', rest @ ..] if !rest.contains(&b'=') => {}
            _ if depth == DEPTH_MAX || found.len() == FILES_MAX => {
                return Err(io::Error::other("it has too many files or levels: import its parts"));
            }
            _ if path.is_dir() => list(&path, depth + 1, found)?,
            _ => found.push(path),
        }
    }
    Ok(())
}

fn lower_name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().to_lowercase()
}

/// Whether it is a copy or a lock of an editor, or a text for people.
fn is_stray(file: &Path) -> bool {
    let name = lower_name(file);
    ["~", "#", ".bak", ".orig", ".md"].iter().any(|end| name.ends_with(end))
        || name.starts_with("~$")
        || matches!(name.trim_end_matches(".txt"), "readme" | "license")
}

fn is_table(file: &Path) -> bool {
    let name = lower_name(file);
    Format::by_name(file).is_some() || name.contains(".parquet") || name.ends_with(".xlsx")
}

/// The files in a folder, each with the columns that its path has.
pub fn files(named: &Path) -> Result<Vec<(PathBuf, Option<Partition>)>, Failure> {
    let (real, mut found) = (named.canonicalize()?, Vec::new());
    // The name of the current folder can have a column.
    let named = if named.file_name().is_some() { named } else { real.as_path() };
    check_has_no_log(&real)
        .and_then(|()| list(named, 0, &mut found))
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", shown(named))))?;
    let (strays, found): (Vec<_>, Vec<_>) = found.into_iter().partition(|file| is_stray(file));
    if let Some(first) = strays.first() {
        let count = output::count(strays.len(), "file");
        output::stderr_line(&format!("recognized: {count} without rows, such as {}", shown(first)));
    }
    if found.is_empty() {
        return Err(Failure::usage(format!("the folder {} has no files", shown(named))));
    }
    if let Some(table) = found.iter().find(|file| is_table(file))
        && let Some(other) = found.iter().find(|file| !is_table(file))
    {
        return Err(Failure::usage(format!(
            "{} may be no part of the table that {} has: move it, or name the files to import",
            shown(other),
            shown(table)
        )));
    }
    // The user may have named one of the partitions.
    let table = Partition::table_of(named);
    let with_partition = |file: PathBuf| {
        let partition = Partition::of(file.strip_prefix(table).unwrap_or(&file));
        (file, Some(partition))
    };
    Ok(found.into_iter().map(with_partition).collect())
}
