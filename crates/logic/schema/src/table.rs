//! A declaration, and all those of a cluster.

use crate::column::{Column, ColumnType, nested_path};
use crate::pattern::KeyPattern;
use bytes::Bytes;
use isotherm_plan::batch::{Cell, Extractor, Places, Records, members};
use isotherm_plan::expr::{Op, key_shape};
use isotherm_plan::value::Value;
use isotherm_types::ValueKind;
use isotherm_types::limits::TABLE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use xxhash_rust::xxh3::xxh3_64;

/// Longest name of a table, as in PostgreSQL.
pub(crate) const NAME_BYTES_MAX: usize = 63;

/// The declaration of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    key: KeyPattern,
    /// The [shape](KeyPattern::shape) of the key pattern.
    shape: Vec<u8>,
    /// The parts of the key come first.
    columns: Vec<Column>,
}

/// A declaration as its setting stores it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    key: String,
    columns: Vec<String>,
}

/// Why a statement can fail at a row, or finds no fields in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Misfit<'t> {
    /// The text of a value that the column cannot take.
    Value(&'t Column, Vec<u8>),
    /// The row is neither a valid JSON object nor a hash.
    NoRecord,
}

/// A part of one key.
#[derive(Debug)]
pub struct Part<'t> {
    /// Its column.
    pub column: &'t Column,
    text: Bytes,
}

impl Part<'_> {
    /// Whether the part has the type of its column.
    pub fn fits(&self) -> bool {
        self.column.kind.fits(Cell::Plain(&self.text))
    }

    /// Whether a field has the name of this part and another value, which the table would hide.
    pub fn contradicts(&self, name: &[u8], cell: Cell<'_>) -> bool {
        self.column.name.as_bytes() == name
            && cell.spelling().to_text().is_some_and(|text| text != self.text)
    }
}

impl Table {
    /// How the names of the settings that declare tables begin.
    pub const SETTING: &str = "table.";

    /// A part of the key is text, unless it is among the `columns`.
    pub fn new(key: KeyPattern, mut columns: Vec<Column>) -> Result<Self, String> {
        let of_part = |(name, _): (&str, Op)| match columns.iter().position(|own| own.name == name)
        {
            Some(at) => columns.remove(at),
            None => Column { name: name.to_owned(), kind: ColumnType::Text },
        };
        let mut all = Vec::from_iter(key.parts().map(of_part));
        all.append(&mut columns);
        let mut names = BTreeSet::new();
        if let Some(twin) = all.iter().find(|own| !names.insert(own.name.to_lowercase())) {
            return Err(format!(
                "two columns are called {}: leave one out, or rename it",
                twin.name
            ));
        }
        let table = Self { shape: key.shape(), key, columns: all };
        if table.to_string().len() > TABLE_BYTES_MAX {
            return Err(format!(
                "a declaration has at most {TABLE_BYTES_MAX} bytes: use fewer columns"
            ));
        }
        Ok(table)
    }

    /// A table with as many of the first `columns` as a declaration can have. Also returns whether any is left out.
    pub fn with_first_columns(
        key: &KeyPattern,
        mut columns: Vec<Column>,
    ) -> Result<(Self, bool), String> {
        let count = columns.len();
        loop {
            match Self::new(key.clone(), columns.clone()) {
                Ok(table) => return Ok((table, columns.len() < count)),
                Err(why) => columns.pop().ok_or(why)?,
            };
        }
    }

    /// Refuses a name that no table can have.
    pub fn check_name(name: &str) -> Result<(), String> {
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_'))
            && !name.starts_with("pg_");
        is_valid.then_some(()).ok_or_else(|| {
            format!(
                "the name of a table has up to {NAME_BYTES_MAX} small letters, digits and _, and begins with a letter, but not with pg_"
            )
        })
    }

    /// The pattern that selects the rows of the table.
    pub fn key(&self) -> &KeyPattern {
        &self.key
    }

    /// All columns. Each part of the key has the operation that finds it.
    pub fn columns(&self) -> impl Iterator<Item = (&Column, Option<Op>)> {
        let parts = self.key.parts().map(|(_, part)| Some(part));
        self.columns.iter().zip(parts.chain(std::iter::repeat(None)))
    }

    /// The columns that are no parts of the key.
    pub fn fields(&self) -> &[Column] {
        &self.columns[self.key.parts().count()..]
    }

    /// The columns that a declaration has to name.
    pub fn named_columns(&self) -> impl Iterator<Item = &Column> {
        let is_named = |(column, part): &(&Column, Option<Op>)| {
            part.is_none() || column.kind != ColumnType::Text
        };
        self.columns().filter(is_named).map(|(column, _)| column)
    }

    /// The table as a client sees it whose keys lack the prefix `namespace`. `None` if it has keys outside of that.
    pub fn within(&self, namespace: &[u8]) -> Option<Self> {
        let key = self.key.within(namespace)?;
        Some(Self { shape: key.shape(), key, columns: self.columns.clone() })
    }

    /// Whether the row with this key belongs to it.
    pub fn has_key(&self, key: &[u8]) -> bool {
        key_shape::matches(key, &self.shape)
    }

    /// The parts of a key, if its row belongs to the table.
    pub fn parts_of(&self, key: &[u8]) -> Option<Vec<Part<'_>>> {
        let key = [self.has_key(key).then(|| Value::text(key))?];
        let parts = self.columns().map_while(|(column, part)| Some((column, part?)));
        parts.map(|(column, op)| Some(Part { column, text: op.apply(&key).to_text()? })).collect()
    }

    /// Whether it has a column of type `timestamp`, which nodes of cluster version 12 cannot parse.
    pub fn has_local_times(&self) -> bool {
        self.columns().any(|(column, _)| column.kind == ColumnType::Timestamp)
    }

    /// What is wrong with one row of the table.
    pub fn misfits(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Vec<Misfit<'_>> {
        let mut cells = BTreeMap::new();
        let is_record = members(value, kind, |name, cell| {
            cells.entry(name.to_vec()).or_insert(cell);
        });
        let needs_record = self.fields().iter().any(|own| own.name != Column::VALUE);
        let mut misfits = Vec::from_iter((needs_record && !is_record).then_some(Misfit::NoRecord));
        for (column, part) in self.columns() {
            let part = part.and_then(|op| op.apply(&[Value::text(key)]).to_text());
            let cell = match (&part, column.name.as_str()) {
                (Some(part), _) => Cell::Plain(part),
                // SQL reads a hash as a JSON object.
                (_, Column::VALUE) if kind == ValueKind::Hash => Cell::Json(b"{}"),
                (_, Column::VALUE) => Cell::Plain(value),
                (_, name) => match cells.get(name.as_bytes()) {
                    Some(cell) if !cell.spelling().is_null() => *cell,
                    _ => nested_cell(name, value, kind),
                },
            };
            if !column.kind.fits(cell) {
                misfits.push(Misfit::Value(column, cell.bytes().unwrap_or_default().to_vec()));
            }
        }
        misfits
    }
}

/// What a row has at the [path](nested_path) that the `name` of a column spells.
fn nested_cell<'v>(name: &str, value: &'v [u8], kind: ValueKind) -> Cell<'v> {
    let Some(path) = nested_path(name.as_bytes()) else { return Cell::Missing };
    let (mut extractor, mut places) = (Extractor::default(), Places::default());
    let slot = extractor.add(&path, Records::All);
    extractor.find(value, kind, &mut places);
    extractor.cell(slot, value, kind, &places)
}

impl FromStr for Table {
    type Err = String;

    /// Reads the value of its setting.
    fn from_str(text: &str) -> Result<Self, String> {
        let Stored { key, columns } = serde_json::from_str(text)
            .map_err(|_| "this is no declaration: use `isotherm table create`")?;
        let columns = columns.iter().map(|column| column.parse()).collect::<Result<_, _>>()?;
        Self::new(key.parse()?, columns)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.named_columns().map(Column::to_string).collect();
        let text = serde_json::to_string(&Stored { key: self.key.to_string(), columns });
        f.write_str(&text.map_err(|_| fmt::Error)?)
    }
}

/// The declared tables of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    by_name: BTreeMap<String, Table>,
    digest: u64,
}

impl Tables {
    /// The tables that are declared among the names and values of `settings`.
    pub fn of_settings<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let mut tables = Self::default();
        for (setting, text) in settings {
            if let Some(name) = setting.strip_prefix(Table::SETTING)
                && let Ok(table) = text.parse()
            {
                tables.digest ^= xxh3_64(format!("{name} {text}").as_bytes());
                tables.by_name.insert(name.to_owned(), table);
            }
        }
        tables
    }

    /// A digest that is equal in two processes if they know the same declarations.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// The table with exactly this name.
    pub fn get(&self, name: &str) -> Option<&Table> {
        self.by_name.get(name)
    }

    /// The tables that exist [within](Table::within) `namespace`, by their names.
    pub fn within(&self, namespace: &[u8]) -> impl Iterator<Item = (&String, Table)> {
        self.by_name.iter().filter_map(move |(name, table)| Some((name, table.within(namespace)?)))
    }
}
