//! The files of an import, which are read as one.

use super::source::{self, Input};
use crate::args::Import;
use crate::failure::Failure;
use crate::text::{Encoding, escape_chars, is_control};
use isotherm_tables::{ColumnType, Line, Options, Partition, Sequence, Summary};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const FILES_MAX: usize = 100_000;
/// It also ends a loop of links.
const DEPTH_MAX: usize = 16;
/// Most different warnings of several files that are shown.
const NOTES_MAX: usize = 200;

pub struct Files {
    /// Never empty.
    all: Vec<Options>,
    /// Of the only file, which may be a pipe.
    opened: Option<Input>,
}

fn shown(path: &Path) -> String {
    escape_chars(&path.to_string_lossy(), is_control).into_owned()
}

/// Adds the files in a folder and below it, by their names. Writers of tables keep their own notes in those that begin with `_`.
fn list(folder: &Path, depth: usize, found: &mut Vec<PathBuf>) -> io::Result<()> {
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name()));
    for name in entries.take(FILES_MAX + 1).collect::<io::Result<BTreeSet<_>>>()? {
        let path = folder.join(&name);
        match name.as_bytes() {
            b"_delta_log" => {
                return Err(io::Error::other(
                    "a Delta table also has the files of deleted rows: export it first",
                ));
            }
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

/// The files that an argument stands for.
fn expand(named: &Path) -> Result<Vec<(PathBuf, Option<Partition>)>, Failure> {
    if named.as_os_str() == "-" || !named.is_dir() {
        return Ok(vec![(named.to_owned(), None)]);
    }
    // The name of the current folder can have a column.
    let named =
        &if named.file_name().is_some() { named.to_owned() } else { named.canonicalize()? };
    let mut found = Vec::new();
    list(named, 0, &mut found)
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", shown(named))))?;
    if found.is_empty() {
        return Err(Failure::usage(format!("the folder {} has no files", shown(named))));
    }
    // The user may have named one of the partitions.
    let levels = named.iter().rev().take_while(|name| name.as_bytes().contains(&b'=')).count();
    let table = named.ancestors().nth(levels).unwrap_or(named);
    let with_partition = |file: PathBuf| {
        let partition = Partition::of(file.strip_prefix(table).unwrap_or(&file));
        (file, Some(partition))
    };
    Ok(found.into_iter().map(with_partition).collect())
}

/// Adds the columns of a further file. Returns the first that has another type there.
fn merge_columns(all: &mut Vec<ColumnType>, more: Vec<ColumnType>) -> Option<String> {
    let mut differing = None;
    for new in more {
        let Some(known) = all.iter_mut().find(|known| known.name == new.name) else {
            all.push(new);
            continue;
        };
        known.other_cells += new.other_cells;
        known.kind = match (known.kind, new.kind) {
            (old, new) if old == new => old,
            ("empty", other) | (other, "empty") => other,
            ("date", "timestamp") | ("timestamp", "date") => "timestamp",
            _ => {
                differing.get_or_insert(new.name);
                "text"
            }
        };
    }
    differing
}

impl Files {
    /// Checks all files that can be read twice. The inner error is a problem of the content of one.
    pub fn open(args: &Import, encoding: Encoding) -> Result<io::Result<Self>, Failure> {
        let mut paths = Vec::new();
        for named in [&args.file].into_iter().chain(&args.more_files) {
            paths.extend(expand(named)?);
        }
        let (is_single, mut real) = (paths.len() == 1, BTreeSet::new());
        let mut this = Self { all: Vec::new(), opened: None };
        for (path, partition) in paths {
            let mut options = Options { partition, ..args.options(&path, encoding)? };
            if !is_single && options.path.is_none() {
                // It may be a URL with a password.
                return Err(Failure::usage(format!(
                    "of several files, number {} is no regular file: check its name, or import it alone",
                    this.all.len() + 1
                )));
            }
            if !is_single && !real.insert(path.canonicalize()?) {
                return Err(Failure::usage(format!(
                    "{} is named twice: leave one out",
                    shown(&path)
                )));
            }
            match source::open(&path, &mut options)? {
                Ok(input) => this.opened = is_single.then_some(input),
                Err(error) if is_single => return Ok(Err(error)),
                Err(error) => {
                    return Ok(Err(io::Error::new(
                        error.kind(),
                        format!("{}: {error}", shown(&path)),
                    )));
                }
            }
            this.all.push(options);
        }
        Ok(Ok(this))
    }

    pub fn are_several(&self) -> bool {
        self.all.len() > 1
    }

    /// For another reading. `None` for a pipe.
    pub fn again(&self) -> Option<Self> {
        self.all[0].path.as_ref().map(|_| Self { all: self.all.clone(), opened: None })
    }

    pub fn may_number_rows(&self) -> bool {
        self.all[0].may_number_rows()
    }

    pub fn set_import_id(&mut self, id: u64) {
        self.all.iter_mut().for_each(|options| options.import_id = id);
    }

    /// Like [`isotherm_tables::read`]. Of several files, each message names its own.
    pub fn read(
        mut self,
        mut send: impl FnMut(Line) -> bool,
        mut note: impl FnMut(&str),
    ) -> io::Result<Summary> {
        let (mut sequence, mut all, mut said) =
            (Sequence::default(), Summary::default(), BTreeSet::new());
        let (are_several, mut is_open) = (self.are_several(), true);
        for options in &self.all {
            let path = options.path.as_deref().unwrap_or(Path::new("-"));
            let place = if are_several { format!(" (in {})", shown(path)) } else { String::new() };
            let placed = |error: io::Error| io::Error::new(error.kind(), format!("{error}{place}"));
            let input = match self.opened.take() {
                Some(input) => input,
                None => Box::new(File::open(path).map_err(placed)?),
            };
            let send = |line| {
                is_open = send(match line {
                    Line::Bad(number, why) => Line::Bad(number, why + &place),
                    row => row,
                });
                is_open
            };
            let mut note = |text: &str| {
                if !are_several || (said.len() < NOTES_MAX && said.insert(text.to_owned())) {
                    note(&format!("{text}{place}"));
                }
            };
            let own = sequence.read(input, options, send, &mut note).map_err(placed)?;
            if let Some(name) = merge_columns(&mut all.columns, own.columns) {
                note(&format!(
                    "warning: the column {name:?} has another type than in an earlier file: --type sets one for all"
                ));
            }
            all.repeated += own.repeated;
            all.may_repeat_more |= own.may_repeat_more;
            all.is_numbered |= own.is_numbered;
            if !is_open {
                break;
            }
        }
        Ok(all)
    }
}
