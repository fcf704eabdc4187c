//! Proposes declarations for all rows with a prefix.

use crate::column::Column;
use crate::column_type::ColumnType;
use crate::fields::Fields;
use crate::pattern::with_doubled_braces;
use crate::table::{NAME_BYTES_MAX, Table};
use indexmap::IndexMap;
use isotherm_plan::batch::{Cell, members};
use isotherm_plan::value::Time;
use isotherm_types::ValueKind;
use std::cmp::Reverse;

const SUGGESTIONS_MAX: usize = 5;
/// Most forms of keys that are tracked. Keys of further forms get no table.
const GROUPS_MAX: usize = 64;
/// Number of fields that are compared with a segment.
const TWINS_MAX: usize = 8;

/// A table for the rows of one form.
#[derive(Debug)]
pub struct Suggestion {
    /// A name for the table.
    pub name: String,
    /// Its declaration.
    pub table: Table,
    /// The number of those rows.
    pub rows: u64,
    /// Whether some of their fields have no column.
    pub lacks_fields: bool,
}

/// What all keys have in common in one segment between two slashes.
struct SegmentStats {
    /// The text, if all keys have the same one there.
    constant: Option<Vec<u8>>,
    are_days: bool,
    are_months: bool,
    /// The fields that repeat the segment, each with the number of rows in which it does.
    twins: Vec<(Vec<u8>, u64)>,
}

impl SegmentStats {
    fn add(&mut self, text: &[u8]) {
        let is_date =
            |suffix: &[u8]| Time::parse(&[text, suffix].concat()).is_some_and(Time::is_date);
        self.constant.take_if(|own| own != text);
        self.are_days = self.are_days && is_date(b"");
        self.are_months = self.are_months && is_date(b"-01");
    }

    /// Compares the segment with a field of a row, which has `earlier` rows before it.
    fn compare(&mut self, text: &[u8], name: &[u8], cell: Cell<'_>, earlier: u64) {
        let repeats = || cell.spelling().to_text().is_some_and(|own| own == text);
        match self.twins.iter().position(|own| own.0 == name) {
            Some(at) if self.twins[at].1 == earlier && repeats() => self.twins[at].1 += 1,
            None if earlier == 0 && self.twins.len() < TWINS_MAX && repeats() => {
                self.twins.push((name.to_vec(), 1))
            }
            _ => {}
        }
    }
}

/// The rows whose keys have one number of segments, and which all are records or all are none.
struct Group {
    segments: Vec<SegmentStats>,
    fields: Fields,
    rows: u64,
}

impl Group {
    /// The word that all rows have in a segment. The first can be the only customer so far, and the last the id of a record.
    fn literal(&self, at: usize, are_records: bool) -> Option<String> {
        let word = self.segments[at].constant.as_ref()?;
        let is_literal = at > 0
            && !(are_records && at + 1 == self.segments.len())
            && word.iter().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(byte));
        is_literal.then(|| String::from_utf8_lossy(word).into_owned())
    }

    /// The field that repeats a segment in all rows.
    fn twin(&self, at: usize) -> Option<&str> {
        let in_all = self.segments[at].twins.iter().filter(|own| own.1 == self.rows);
        let mut names = in_all.filter_map(|own| str::from_utf8(&own.0).ok());
        names.find(|name| *name != Column::VALUE && !name.contains(['{', '}', '/']))
    }

    fn part_name(&self, at: usize) -> String {
        match at + 1 {
            _ if self.segments[at].are_days => "day".to_owned(),
            _ if self.segments[at].are_months => "month".to_owned(),
            number if number == self.segments.len() => "id".to_owned(),
            number => format!("part{number}"),
        }
    }

    /// A key that stands for the whole group: a pattern that fits it fits all keys of the group.
    fn typical_key(&self, prefix: &str) -> Vec<u8> {
        let segments = self.segments.iter().map(|own| own.constant.as_deref().unwrap_or(b"0"));
        [prefix.as_bytes(), &Vec::from_iter(segments).join(&b'/')].concat()
    }

    fn suggestion(
        &self,
        prefix: &str,
        are_records: bool,
        columns: Vec<Column>,
    ) -> Option<Suggestion> {
        let (mut words, mut segments, mut parts) =
            (vec![prefix.to_owned()], Vec::new(), Vec::new());
        for at in 0..self.segments.len() {
            if let Some(word) = self.literal(at, are_records) {
                segments.push(word.clone());
                words.push(word);
                continue;
            }
            let twin = self.twin(at).map(str::to_owned);
            let twin = twin.filter(|name| {
                !parts.contains(name) && columns.iter().any(|own| own.name == *name)
            });
            let is_taken = |name: &str| {
                let mut all = columns.iter().map(|own| &own.name).chain(&parts);
                all.any(|own| own.eq_ignore_ascii_case(name))
            };
            let name = twin.unwrap_or_else(|| {
                let mut name = self.part_name(at);
                while is_taken(&name) {
                    name.insert_str(0, "key_");
                }
                name
            });
            segments.push(format!("{{{name}}}"));
            parts.push(name);
        }
        let key = format!("{}{}", with_doubled_braces(prefix), segments.join("/"));
        let (table, lacks_fields) = Table::with_first_columns(&key.parse().ok()?, columns).ok()?;
        Some(Suggestion { name: table_name(&words), table, rows: self.rows, lacks_fields })
    }
}

fn table_name(words: &[String]) -> String {
    let text = words.join("_").to_ascii_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut name = Vec::from_iter(words).join("_");
    // A number can follow.
    name.truncate(NAME_BYTES_MAX - 2);
    if Table::check_name(&name).is_ok() { name } else { "records".to_owned() }
}

/// Takes the rows with a prefix one by one, in bounded memory.
pub struct Suggester {
    prefix: String,
    named: Vec<Column>,
    groups: IndexMap<(usize, bool), Group>,
}

impl Suggester {
    /// The fields of the `named` columns get their types.
    pub fn new(prefix: &str, named: Vec<Column>) -> Self {
        Self { prefix: prefix.to_owned(), named, groups: IndexMap::new() }
    }

    /// Adds a row whose key begins with the prefix.
    pub fn add(&mut self, key: &[u8], value: &[u8], kind: ValueKind) {
        let rest = key.strip_prefix(self.prefix.as_bytes()).unwrap_or_default();
        let texts = Vec::from_iter(rest.split(|byte| *byte == b'/'));
        let form = (texts.len(), members(value, kind, |_, _| {}));
        let has_capacity = self.groups.len() < GROUPS_MAX || self.groups.contains_key(&form);
        if !has_capacity || texts.iter().any(|own| own.is_empty()) {
            return;
        }
        let Group { segments, fields, rows } = self.groups.entry(form).or_insert_with(|| {
            let segment = |text: &&[u8]| SegmentStats {
                constant: Some(text.to_vec()),
                are_days: true,
                are_months: true,
                twins: Vec::new(),
            };
            Group {
                segments: texts.iter().map(segment).collect(),
                fields: Fields::new(self.named.clone()),
                rows: 0,
            }
        });
        segments.iter_mut().zip(&texts).for_each(|(segment, text)| segment.add(text));
        let place = || format!("the row {:?}", String::from_utf8_lossy(key));
        fields.add(value, kind, place, |name, cell| {
            segments
                .iter_mut()
                .zip(&texts)
                .for_each(|(own, text)| own.compare(text, name, cell, *rows));
        });
        *rows += 1;
    }

    /// A table for each of the most frequent forms of rows. Fails as [`Fields::columns`] does.
    pub fn finish(
        mut self,
        flag: impl Fn(&str, Option<ColumnType>) -> String,
    ) -> Result<Vec<Suggestion>, String> {
        let is_seen =
            |name: &str| self.groups.values().any(|own| own.fields.names().any(|own| own == name));
        if let Some(unknown) = self.named.iter().find(|own| !is_seen(&own.name)) {
            return Err(format!("no row has the field {:?}", unknown.name));
        }
        self.groups.sort_by_cached_key(|_, group| Reverse(group.rows));
        let mut all = Vec::<Suggestion>::new();
        for ((count, are_records), group) in self.groups.iter().take(SUGGESTIONS_MAX) {
            // A broken record has the keys of the others.
            if all.iter().any(|own| own.table.has_key(&group.typical_key(&self.prefix))) {
                continue;
            }
            let (columns, lacks_fields) = group.fields.columns(group.twin(count - 1), &flag)?;
            if let Some(mut new) = group.suggestion(&self.prefix, *are_records, columns) {
                if all.iter().any(|own| own.name == new.name) {
                    new.name = format!("{}_{}", new.name, all.len() + 1);
                }
                new.lacks_fields |= lacks_fields;
                all.push(new);
            }
        }
        Ok(all)
    }
}
