//! The evidence for the type of each column, from all rows of all files of an import.

use crate::cell::Cell;
use crate::evidence::{Choice, Evidence, Wanted};
use crate::numbers::{Decimals, Numbers};
use crate::type_flags::{DateFormat, Kind, NamedType};
use std::collections::{HashMap, HashSet};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Most columns of all files, which is also the limit of one row.
const COLUMNS_MAX: usize = 200_000;
/// Number of texts with odd spaces that are remembered, and of first texts without. Each kind needs about 2 MiB.
const REMEMBERED_MAX: usize = 100_000;

/// A column of one or more files.
#[derive(Debug, Clone, Default)]
pub struct ColumnProfile {
    /// Its name in the records.
    pub name: String,
    /// The type that a flag or a declared table gives it.
    pub wanted: Option<Wanted>,
    pub evidence: Evidence,
    /// Whether a cell has [odd spaces](Cell::has_odd_spaces).
    pub has_odd_spaces: bool,
}

/// What the first pass over all files has found. All further passes need it in
/// [`Options::profile`](crate::Options::profile).
#[derive(Debug, Clone, Default)]
pub struct DataProfile {
    columns: Vec<ColumnProfile>,
    by_name: HashMap<String, usize>,
    by_folded_name: HashMap<String, usize>,
    /// Hashes of the cells with odd spaces, as they would be with ordinary ones.
    odd_cells: HashSet<u64>,
    /// Hashes of the first other texts, and of later ones that are among `odd_cells`.
    ordinary_cells: HashSet<u64>,
    /// Number of all texts.
    texts: usize,
    /// The name in the records for each column as `--type` spells it.
    pub(crate) flagged: HashMap<String, String>,
}

impl DataProfile {
    /// Adds a column of the table that the rows are for. Files get its spelling and its type.
    pub fn declare(&mut self, name: &str, kind: Kind) {
        if let Ok(id) = self.find_or_add(name, false) {
            self.columns[id].wanted = Some(Wanted::Declared(kind));
        }
    }

    /// The name in the records and the type of each column that `--type` names.
    pub fn named_types<'a>(
        &'a self,
        types: &'a [NamedType],
    ) -> impl Iterator<Item = (&'a str, Kind)> {
        let name = |typed: &'a String| self.flagged.get(typed).unwrap_or(typed).as_str();
        types.iter().map(move |named| (name(&named.column), named.kind))
    }

    /// The position of the column with this name. With `may_differ`, also in another letter case or with spaces for `_`.
    pub(crate) fn find(&self, name: &str, may_differ: bool) -> Option<usize> {
        let similar = || self.by_folded_name.get(&folded(name)).filter(|_| may_differ);
        self.by_name.get(name).or_else(similar).copied()
    }

    pub(crate) fn find_or_add(&mut self, name: &str, may_differ: bool) -> Result<usize, String> {
        if let Some(id) = self.find(name, may_differ) {
            return Ok(id);
        }
        let id = self.columns.len();
        if id == COLUMNS_MAX {
            return Err(format!("the files have more than {COLUMNS_MAX} columns together"));
        }
        self.columns.push(ColumnProfile { name: name.to_owned(), ..ColumnProfile::default() });
        self.by_name.insert(name.to_owned(), id);
        self.by_folded_name.entry(folded(name)).or_insert(id);
        Ok(id)
    }

    pub(crate) fn column(&self, id: usize) -> &ColumnProfile {
        &self.columns[id]
    }

    /// Sets the type that a flag names, which takes precedence over a declaration.
    pub(crate) fn want(&mut self, id: usize, wanted: Wanted) {
        self.columns[id].wanted = Some(wanted);
    }

    pub(crate) fn add(
        &mut self,
        id: usize,
        cell: Cell<'_>,
        numbers: &Numbers,
        formats: &[DateFormat],
    ) {
        self.columns[id].evidence.add(cell, numbers, formats);
    }

    /// Remembers a text if it has odd spaces, or may be the ordinary spelling of one that has.
    pub(crate) fn add_spelling(&mut self, id: usize, cell: Cell<'_>) {
        self.texts += 1;
        if cell.has_odd_spaces() {
            self.columns[id].has_odd_spaces = true;
            if self.odd_cells.len() < REMEMBERED_MAX {
                self.odd_cells.insert(hash(id, &cell.with_ordinary_spaces()));
            }
        } else if self.texts <= REMEMBERED_MAX
            || (self.columns[id].has_odd_spaces && self.has_odd_twin(id, cell))
        {
            self.ordinary_cells.insert(hash(id, cell.text));
        }
    }

    /// Whether the column is known to have this text, which has no odd spaces.
    pub(crate) fn has_ordinary(&self, id: usize, text: &str) -> bool {
        self.ordinary_cells.contains(&hash(id, text))
    }

    /// Whether the column has a cell that differs from this one only in its odd spaces.
    pub(crate) fn has_odd_twin(&self, id: usize, cell: Cell<'_>) -> bool {
        self.odd_cells.contains(&hash(id, cell.text))
    }

    /// The decimal marks that the columns of numbers prove, in the files whose numbers are read like `numbers`.
    pub(crate) fn decimals(&self, numbers: &Numbers) -> Decimals {
        let is_number =
            |own: &&ColumnProfile| own.evidence.choice(own.wanted, numbers) == Choice::Number;
        self.columns.iter().filter(is_number).map(|own| own.evidence.marks(numbers)).collect()
    }
}

/// A name without letter case and without the marks between its words.
pub fn folded(name: &str) -> String {
    name.to_lowercase().replace(|c: char| c.is_whitespace() || matches!(c, '_' | '-'), "")
}

fn hash(id: usize, text: &str) -> u64 {
    xxh3_64_with_seed(text.as_bytes(), id as u64)
}
