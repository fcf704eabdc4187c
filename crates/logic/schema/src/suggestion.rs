//! Proposes declarations for a sample of rows. A person reads them before they count.

use crate::column::{Column, ColumnType};
use crate::pattern::with_doubled_braces;
use crate::table::{NAME_BYTES_MAX, Table};
use indexmap::IndexMap;
use isotherm_plan::batch::{Cell, members};
use isotherm_plan::value::{Time, Value};
use isotherm_types::ValueKind;
use std::cmp::Reverse;

const SUGGESTIONS_MAX: usize = 5;
/// More would rarely fit into a declaration.
const FIELDS_MAX: usize = 200;

/// A table for the sampled rows of one form.
#[derive(Debug)]
pub struct Suggestion {
    /// A name for it.
    pub name: String,
    /// Its declaration.
    pub table: Table,
    /// The number of those rows.
    pub rows: usize,
    /// Whether some of their fields have no column.
    pub lacks_fields: bool,
}

struct Row<'a> {
    /// Of the key after the prefix.
    segments: Vec<&'a [u8]>,
    cells: IndexMap<Vec<u8>, Cell<'a>>,
}

/// The narrowest type of a cell that is not null.
fn narrowest(cell: Cell<'_>) -> Option<ColumnType> {
    let value = cell.value();
    let is_id =
        matches!(cell, Cell::Json([b'"', text @ .., b'"']) if text.iter().all(u8::is_ascii_digit));
    let text = cell.spelling().to_text()?;
    Some(match value.ordinal() {
        _ if matches!(cell, Cell::Json([b'{' | b'[', ..])) => ColumnType::Json,
        Value::Number(_) if is_id => ColumnType::Text,
        Value::Number(_) if !text.contains(&b'.') && ColumnType::Bigint.fits(cell) => {
            ColumnType::Bigint
        }
        Value::Number(_) => ColumnType::Numeric,
        Value::Time(_) if ColumnType::Date.fits(cell) => ColumnType::Date,
        Value::Time(_) => ColumnType::Timestamptz,
        _ if matches!(&text.to_ascii_lowercase()[..], b"true" | b"false") => ColumnType::Boolean,
        _ => ColumnType::Text,
    })
}

/// The type of most cells, so that a few placeholders do not make a column text.
fn prevailing<'a>(cells: impl Iterator<Item = Cell<'a>>) -> ColumnType {
    use ColumnType::{Bigint, Boolean, Date, Json, Numeric, Text, Timestamptz};
    let all = Vec::from_iter(cells.filter_map(narrowest));
    let count = |family: &[ColumnType]| all.iter().filter(|own| family.contains(own)).count();
    let families: [&[ColumnType]; 4] =
        [&[Numeric, Bigint], &[Timestamptz, Date], &[Boolean], &[Json]];
    let family = families.into_iter().find(|family| 2 * count(family) > all.len());
    family.into_iter().flatten().copied().find(|own| all.contains(own)).unwrap_or(Text)
}

/// The word that all rows have in a segment. The first can be the only customer of the sample, and the last the id of a record.
fn literal(rows: &[Row<'_>], at: usize, are_records: bool) -> Option<String> {
    let first = &rows[0].segments;
    let is_literal = at > 0
        && !(are_records && at + 1 == first.len())
        && first[at].iter().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(byte))
        && rows.iter().all(|row| row.segments[at] == first[at]);
    is_literal.then(|| String::from_utf8_lossy(first[at]).into_owned())
}

/// The field that repeats a segment in all rows.
fn twin<'f>(rows: &[Row<'_>], at: usize, fields: &'f [Column]) -> Option<&'f Column> {
    fields.iter().filter(|own| !own.name.contains(['{', '}', '/'])).find(|field| {
        rows.iter().all(|row| {
            let text =
                row.cells.get(field.name.as_bytes()).and_then(|own| own.spelling().to_text());
            field.name != Column::VALUE && text.is_some_and(|text| text == row.segments[at])
        })
    })
}

fn part_name(rows: &[Row<'_>], at: usize) -> String {
    let are_dates = |suffix: &[u8]| {
        let parsed = |row: &Row<'_>| Time::parse(&[row.segments[at], suffix].concat());
        rows.iter().all(|row| parsed(row).is_some_and(Time::is_date))
    };
    match at + 1 {
        _ if are_dates(b"") => "day".to_owned(),
        _ if are_dates(b"-01") => "month".to_owned(),
        number if number == rows[0].segments.len() => "id".to_owned(),
        number => format!("part{number}"),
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

fn fields(rows: &[Row<'_>]) -> (Vec<Column>, bool) {
    let (mut all, mut lacks_fields) = (IndexMap::<String, Column>::new(), false);
    for name in rows.iter().flat_map(|row| row.cells.keys()) {
        let text = str::from_utf8(name).ok().filter(|own| Column::check_name(own).is_ok());
        match text.map(|text| (text, all.get(&text.to_lowercase()))) {
            Some((text, None)) if all.len() < FIELDS_MAX => {
                let kind = prevailing(rows.iter().filter_map(|row| row.cells.get(name).copied()));
                all.insert(text.to_lowercase(), Column { name: text.to_owned(), kind });
            }
            Some((text, Some(known))) if known.name == text => {}
            _ => lacks_fields = true,
        }
    }
    (all.into_values().collect(), lacks_fields)
}

/// The columns for the fields of some records, and whether any field has none.
pub fn suggest_fields<'a>(
    records: impl IntoIterator<Item = (&'a [u8], ValueKind)>,
) -> (Vec<Column>, bool) {
    let row = |(value, kind): (&'a [u8], ValueKind)| Row {
        segments: Vec::new(),
        cells: cells(value, kind).0,
    };
    fields(&Vec::from_iter(records.into_iter().map(row)))
}

/// Also returns whether the value is a record.
fn cells(value: &[u8], kind: ValueKind) -> (IndexMap<Vec<u8>, Cell<'_>>, bool) {
    let mut cells = IndexMap::new();
    let is_record = members(value, kind, |name, cell| {
        cells.entry(name.to_vec()).or_insert(cell);
    });
    cells.extend((!is_record).then(|| (Column::VALUE.into(), Cell::Plain(value))));
    (cells, is_record)
}

fn of_group(prefix: &str, rows: &[Row<'_>], are_records: bool) -> Option<Suggestion> {
    let (mut columns, mut lacks_fields) = fields(rows);
    let (mut words, mut segments, mut parts) = (vec![prefix.to_owned()], Vec::new(), Vec::new());
    for at in 0..rows[0].segments.len() {
        if let Some(word) = literal(rows, at, are_records) {
            segments.push(word.clone());
            words.push(word);
            continue;
        }
        let twin = twin(rows, at, &columns).filter(|own| !parts.contains(&own.name));
        let mut name = twin.map_or_else(|| part_name(rows, at), |own| own.name.clone());
        let is_taken = |name: &str| {
            let mut all = columns.iter().map(|own| &own.name).chain(&parts);
            all.any(|own| own.eq_ignore_ascii_case(name))
        };
        while twin.is_none() && is_taken(&name) {
            name.insert_str(0, "key_");
        }
        segments.push(format!("{{{name}}}"));
        parts.push(name);
    }
    let key = format!("{}{}", with_doubled_braces(prefix), segments.join("/"));
    loop {
        match Table::new(key.parse().ok()?, columns.clone()) {
            Ok(table) => {
                let (name, rows) = (table_name(&words), rows.len());
                return Some(Suggestion { name, table, rows, lacks_fields });
            }
            Err(_) => lacks_fields = columns.pop().map(|_| true)?,
        }
    }
}

/// A table for each of the most frequent forms among the keys, values and kinds of `rows`, whose keys begin with `prefix`.
pub fn suggest<'a>(
    prefix: &str,
    rows: impl IntoIterator<Item = (&'a [u8], &'a [u8], ValueKind)>,
) -> Vec<Suggestion> {
    let mut groups = IndexMap::<_, Vec<_>>::new();
    for (key, value, kind) in rows {
        let rest = key.strip_prefix(prefix.as_bytes()).unwrap_or_default();
        let segments = Vec::from_iter(rest.split(|byte| *byte == b'/'));
        let (cells, is_record) = cells(value, kind);
        if segments.iter().all(|own| !own.is_empty()) {
            groups.entry((segments.len(), is_record)).or_default().push(Row { segments, cells });
        }
    }
    groups.sort_by_cached_key(|_, rows| Reverse(rows.len()));
    let mut all = Vec::<Suggestion>::new();
    for ((_, are_records), rows) in groups.iter().take(SUGGESTIONS_MAX) {
        // A broken record has the keys of the others.
        let is_covered = |row: &Row<'_>| {
            let key = [prefix.as_bytes(), &row.segments.join(&b'/')].concat();
            all.iter().any(|own| own.table.has_key(&key))
        };
        if !rows.iter().all(is_covered)
            && let Some(mut new) = of_group(prefix, rows, *are_records)
        {
            if all.iter().any(|own| own.name == new.name) {
                new.name = format!("{}_{}", new.name, all.len() + 1);
            }
            all.push(new);
        }
    }
    all
}
