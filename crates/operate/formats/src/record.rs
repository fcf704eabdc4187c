//! Builds the JSON object of a row of CSV, TSV, Parquet or xlsx. While profiling, it gathers the evidence instead.

use crate::cell::Cell;
use crate::columns::{Columns, find_column, position_of};
use crate::evidence::{Choice, Wanted};
use crate::message::{listed, quoted, utf8};
use crate::numbers::{Decimals, Numbers};
use crate::profile::{ColumnProfile, folded};
use crate::sink::Sink;
use crate::type_flags::Kind;
use crate::typing::{Stored, TypedColumn};
use isotherm_types::limits::VALUE_BYTES_MAX;
use std::collections::{BTreeMap, BTreeSet};

pub struct Records {
    /// The names as the file spells them; empty for a column without a name.
    names: Vec<String>,
    /// The folded names that several columns have. These keep their spellings.
    similar: BTreeSet<String>,
    /// The types that flags have set, by position.
    named: BTreeMap<usize, Wanted>,
    /// The positions of the columns of the key.
    key: Vec<usize>,
    numbers: Numbers,
    decimals: Decimals,
    /// While profiling, the position of each column in the profile.
    ids: Vec<usize>,
    /// After profiling, each column with its name as JSON.
    columns: Vec<(TypedColumn, Vec<u8>)>,
}

/// The name in a record of a column that has none.
pub fn unnamed(at: usize) -> String {
    format!("column_{}", at + 1)
}

fn stored_name(names: &[String], at: usize) -> String {
    names.get(at).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| unnamed(at))
}

fn record_names<'h>(
    header: impl Iterator<Item = &'h [u8]>,
    columns: &Columns,
    sink: &mut Sink<'_>,
) -> Result<Vec<String>, String> {
    // A user who selects `Order ID` as `order_id` will also ask for `Amount` as `amount`.
    let typed = columns.respelled.as_deref();
    let is_typed_lower = typed.is_some_and(|name| !name.contains(char::is_uppercase));
    let is_lower = sink.options.lower_names.unwrap_or(is_typed_lower);
    let mut names = Vec::new();
    for name in header {
        let name = utf8(name)?.trim();
        names.push(if is_lower { name.to_lowercase().replace(' ', "_") } else { name.to_owned() });
    }
    rename_repeated(&mut names, sink);
    if is_lower && sink.options.lower_names.is_none() {
        sink.recognized(&format!("the fields {} (--field-names)", listed(&names)));
    }
    Ok(names)
}

/// Gives each repeated name a suffix that makes it unlike all others.
fn rename_repeated(names: &mut [String], sink: &mut Sink<'_>) {
    let taken: BTreeSet<_> = (0..names.len()).map(|at| stored_name(names, at)).collect();
    let mut suffixes = BTreeMap::<String, usize>::new();
    for at in 0..names.len() {
        let old = stored_name(names, at);
        let suffix = suffixes.entry(old.clone()).or_default();
        *suffix += 1;
        if *suffix > 1 {
            while taken.contains(&format!("{old}_{suffix}")) {
                *suffix += 1;
            }
            names[at] = format!("{old}_{suffix}");
            let (old, new) = (quoted(old), quoted(&names[at]));
            let what = format!("the name {old} again: column {} is stored as {new}", at + 1);
            sink.recognized_in(("repeated name", at), &what);
        }
    }
}

/// The position of the column that a flag names.
fn position(names: &[String], column: &str) -> Result<usize, String> {
    match position_of(column.strip_prefix("column_").unwrap_or(column)) {
        Some(at) if names.is_empty() => Ok(at),
        None if names.is_empty() => {
            Err(format!("the file has no header: select {} by its number", quoted(column)))
        }
        _ => find_column(names, column),
    }
}

fn push_string(json: &mut Vec<u8>, text: &str) -> Result<(), String> {
    // Checked early, because escapes make a text up to six times as long.
    if json.len() + text.len() > VALUE_BYTES_MAX {
        return Err(format!("the record is longer than {VALUE_BYTES_MAX} bytes"));
    }
    serde_json::to_writer(json, text).map_err(|error| error.to_string())
}

impl Records {
    /// Fails if the header cannot name the fields, or lacks a column that a flag names.
    pub fn new<'h>(
        header: impl Iterator<Item = &'h [u8]>,
        selected: &Columns,
        numbers: Numbers,
        sink: &mut Sink<'_>,
    ) -> Result<Self, String> {
        let (options, names) = (sink.options, record_names(header, selected, sink)?);
        let mut seen = BTreeSet::new();
        let all = (0..names.len()).map(|at| folded(&stored_name(&names, at)));
        let similar = all.filter(|name| !seen.insert(name.clone())).collect();
        let decimals = options.profile.decimals(&numbers);
        let (named, ids, columns) = (BTreeMap::new(), Vec::new(), Vec::new());
        let key = selected.key.clone();
        let mut this = Self { names, similar, named, key, numbers, decimals, ids, columns };
        let types = options.types.iter().map(|it| (&it.column, Wanted::Named(it.kind)));
        let formats = options.date_formats.iter().enumerate();
        let formats =
            formats.filter_map(|(at, it)| Some((it.column.as_ref()?, Wanted::Format(at))));
        for (column, wanted) in types.chain(formats) {
            let at = position(&this.names, column)?;
            if this.named.insert(at, wanted).is_some() {
                return Err(format!("the type of the column {} is given twice", quoted(column)));
            }
            if let Some(profile) = &mut sink.profile {
                let (name, may_differ) = this.name(at);
                let id = profile.find_or_add(&name, may_differ)?;
                profile.want(id, wanted);
                let stored = profile.column(id).name.clone();
                profile.flagged.insert(column.clone(), stored);
            }
        }
        Ok(this)
    }

    /// The name of a column in the file, and whether another file or the table can spell it otherwise.
    fn name(&self, at: usize) -> (String, bool) {
        let name = stored_name(&self.names, at);
        let may_differ = !self.similar.contains(&folded(&name));
        (name, may_differ)
    }

    fn has_name(&self, at: usize) -> bool {
        self.names.get(at).is_some_and(|name| !name.is_empty())
    }

    /// The type that `--type` gives a column.
    pub fn named_kind(&self, at: usize) -> Option<Kind> {
        match self.named.get(&at)? {
            Wanted::Named(kind) => Some(*kind),
            _ => None,
        }
    }

    fn add_column(&mut self, sink: &mut Sink<'_>) -> Result<(), String> {
        let (at, profile) = (self.columns.len(), &sink.options.profile);
        let (name, may_differ) = self.name(at);
        let id = profile.find(&name, may_differ);
        let unseen = ColumnProfile {
            name,
            wanted: self.named.get(&at).copied(),
            ..ColumnProfile::default()
        };
        let profiled = id.map_or(&unseen, |id| profile.column(id));
        if profiled.name != unseen.name {
            let what = format!("the column {} as {}", quoted(&unseen.name), quoted(&profiled.name));
            sink.recognized_in(("spelling", at), &what);
        }
        let mut json = Vec::new();
        push_string(&mut json, &profiled.name)?;
        let mut column = TypedColumn::new(at, id, profiled, &self.numbers, self.decimals);
        column.is_in_key = self.key.contains(&at);
        self.columns.push((column, json));
        Ok(())
    }

    /// The record of a row, which is empty while profiling.
    pub fn row<'t>(
        &mut self,
        line: u64,
        cells: impl Iterator<Item = Result<Cell<'t>, String>>,
        sink: &mut Sink<'_>,
    ) -> Result<Vec<u8>, String> {
        if let Some(profile) = &mut sink.profile {
            for (at, cell) in cells.enumerate() {
                if at == self.ids.len() {
                    let (name, may_differ) = self.name(at);
                    self.ids.push(profile.find_or_add(&name, may_differ)?);
                }
                sink.options.add_to(profile, self.ids[at], cell?, &self.numbers);
            }
            return Ok(Vec::new());
        }
        let mut json = Vec::with_capacity(256);
        json.push(b'{');
        for (at, cell) in cells.enumerate() {
            let cell = cell?;
            if at == self.columns.len() {
                self.add_column(sink)?;
            }
            if cell.text.is_empty() && !self.has_name(at) {
                continue;
            }
            if json.len() > 1 {
                json.push(b',');
            }
            let (column, name) = &mut self.columns[at];
            json.extend_from_slice(name);
            json.push(b':');
            match column.store(line, cell, sink) {
                Stored::Null => json.extend_from_slice(b"null"),
                Stored::Text(text) => push_string(&mut json, text)?,
                Stored::Json(plain) => json.extend_from_slice(&plain),
                Stored::Converted(text) => push_string(&mut json, &text)?,
            }
        }
        json.push(b'}');
        Ok(json)
    }

    /// Adds the types to the summary.
    pub fn finish(mut self, sink: &mut Sink<'_>) {
        let columns = std::mem::take(&mut self.columns);
        for (at, format) in sink.options.date_formats.iter().enumerate() {
            if sink.is_open && columns.iter().all(|own| own.0.choice() != Choice::Formatted(at)) {
                sink.warn_of_file(&format!(
                    "--date-format {} fits no column",
                    quoted(&format.text)
                ));
            }
        }
        for (at, (column, _)) in columns.into_iter().enumerate() {
            if self.has_name(at) || column.choice() != Choice::Open {
                sink.summary.columns.push(column.described());
            }
        }
    }
}
