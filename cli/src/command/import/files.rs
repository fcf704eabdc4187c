//! The files of an import, which are read as one.

use super::folder::{self, shown};
use super::source;
use super::table_rules::TableRules;
use crate::args::Import;
use crate::failure::Failure;
use crate::text::Encoding;
use isotherm_formats::{DataProfile, ImportedType, Line, Options, RowNumber, Sequence, Summary};
use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Read, Seek};
use std::sync::Arc;

/// Most different warnings of several files that are shown.
const NOTES_MAX: usize = 200;

struct File {
    options: Options,
    /// The size of the file at the start. What is appended later was not checked, and is not read.
    bytes: u64,
    /// What messages end with; `None` for the only file.
    suffix: Option<Arc<str>>,
}

impl File {
    fn read<T>(&self, read: impl FnOnce(&mut dyn Read) -> io::Result<T>) -> io::Result<T> {
        let opened = self.options.open().unwrap_or_else(|| Err(io::ErrorKind::NotFound.into()));
        let done = opened.and_then(|mut file| {
            file.rewind()?;
            read(&mut file.take(self.bytes))
        });
        done.map_err(|error| io::Error::new(error.kind(), self.named(&error.to_string())))
    }

    fn named(&self, message: &str) -> String {
        format!("{message}{}", self.suffix.as_deref().unwrap_or_default())
    }
}

/// A line of one of the files.
pub struct FileLine {
    line: u64,
    suffix: Option<Arc<str>>,
}

impl fmt::Display for FileLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}{}", self.line, self.suffix.as_deref().unwrap_or_default())
    }
}

pub struct Files {
    /// Never empty.
    all: Vec<File>,
    rules: Option<TableRules>,
}

/// Adds the columns of a further file. The profile has given each the same type in all files.
fn merge_columns(all: &mut Vec<ImportedType>, more: Vec<ImportedType>) {
    let known = all.len();
    for new in more {
        let Some(old) = all[..known].iter_mut().find(|old| old.name == new.name) else {
            all.push(new);
            continue;
        };
        old.other_cells += new.other_cells;
        if new.kind == "timestamp" {
            old.kind = new.kind;
        }
    }
}

impl Files {
    /// Blocks until a pipe has ended. `declared` has the columns of the table that the rows are for.
    pub fn open(args: &Import, encoding: Encoding, declared: DataProfile) -> Result<Self, Failure> {
        let mut paths = Vec::new();
        for named in [&args.file].into_iter().chain(&args.more_files) {
            match named.as_os_str() != "-" && named.is_dir() {
                true => paths.extend(folder::files(named)?),
                false => paths.push((named.clone(), None)),
            }
        }
        let (are_several, profile) = (paths.len() > 1, Arc::new(declared));
        let (mut all, mut real_paths) = (Vec::new(), BTreeSet::new());
        for (path, partition) in paths {
            let mut options =
                Options { partition, profile: profile.clone(), ..args.options(&path, encoding)? };
            if are_several {
                if options.path.is_none() {
                    // The name is not repeated, because it may be a URL with a password.
                    return Err(Failure::usage(format!(
                        "of several files, number {} is no regular file: check its name, or import it alone",
                        all.len() + 1
                    )));
                }
                let real = path.canonicalize()?;
                folder::check_has_no_log(real.parent().unwrap_or(&real)).map_err(|error| {
                    Failure::usage(format!("cannot read {}: {error}", shown(&path)))
                })?;
                if !real_paths.insert(real) {
                    return Err(Failure::usage(format!(
                        "{} is named twice: leave one out",
                        shown(&path)
                    )));
                }
            }
            let bytes = source::open(&path, &mut options)?;
            let suffix = are_several.then(|| format!(" (in {})", shown(&path)).into());
            all.push(File { options, bytes, suffix });
        }
        Ok(Self { all, rules: None })
    }

    pub fn are_several(&self) -> bool {
        self.all.len() > 1
    }

    /// The options of the first file. Those of the others differ only in what their paths say.
    pub fn options(&self) -> &Options {
        &self.all[0].options
    }

    /// Makes bad lines of the rows that `rules` refuse, in all later readings.
    pub fn set_rules(&mut self, rules: TableRules) {
        self.rules = Some(rules);
    }

    pub fn set_import_id(&mut self, id: u64) {
        self.all.iter_mut().for_each(|file| file.options.import_id = id);
    }

    /// Whether the key has the number of its row.
    pub fn is_numbered(&self, key: &[u8]) -> bool {
        let options = self.options();
        let number = || RowNumber::parse(key.strip_prefix(&options.prefix[..])?);
        options.may_number_rows()
            && (options.key_template.is_some()
                || number().is_some_and(|own| own.import_id == options.import_id))
    }

    /// Finds the types of the columns, for all later readings.
    pub fn profile(&mut self) -> io::Result<()> {
        let mut profile = DataProfile::clone(&self.options().profile);
        for file in &self.all {
            file.read(|input| profile.add_file(input, &file.options))?;
        }
        let profile = Arc::new(profile);
        self.all.iter_mut().for_each(|file| file.options.profile = profile.clone());
        Ok(())
    }

    /// Like [`isotherm_formats::read`]. With several files, each message names its file.
    pub fn read(
        &self,
        mut send: impl FnMut(Line, FileLine) -> bool,
        mut note: impl FnMut(&str),
    ) -> io::Result<Summary> {
        let (mut sequence, mut all, mut said) =
            (Sequence::default(), Summary::default(), BTreeSet::new());
        let mut is_open = true;
        for file in &self.all {
            let send = |line: Line| {
                let line = match &self.rules {
                    Some(rules) => rules.judge(line),
                    None => line,
                };
                let (number, line) = match line {
                    Line::Bad(number, why) => (number, Line::Bad(number, file.named(&why))),
                    Line::Row(number, ..) => (number, line),
                };
                is_open = send(line, FileLine { line: number, suffix: file.suffix.clone() });
                is_open
            };
            let note = |text: &str| {
                if !self.are_several() || (said.len() < NOTES_MAX && said.insert(text.to_owned())) {
                    note(&file.named(text));
                }
            };
            let own = file.read(|input| sequence.read(input, &file.options, send, note))?;
            merge_columns(&mut all.columns, own.columns);
            all.is_numbered |= own.is_numbered;
            if !is_open {
                break;
            }
        }
        Ok(all)
    }
}
