//! What is declared about a table, and the two formats in which its setting stores that.

use crate::column::{Column, ColumnDefault};
use crate::column_type::ColumnType;
use crate::counter::Counter;
use crate::pattern::KeyPattern;
use crate::predicate::Check;
use isotherm_plan::batch::Cell;
use isotherm_plan::value::Value;
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// Longest declaration in the first format, which is what nodes of cluster version 12 read.
pub(crate) const FIRST_FORMAT_BYTES_MAX: usize = 4096;
const SECOND_VERSION: u32 = 2;
const NO_DECLARATION: &str = "this is no declaration: use `isotherm table create`";

/// The change that a table is going through, with the [digest](statement_digest) of the statement that completes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableState {
    /// No change is under way.
    #[default]
    Ready,
    /// New writes obey the declaration, and the older rows are being checked.
    Validating {
        /// The digest.
        statement: u64,
        /// The declaration that returns if a row does not fit, without its counters. `None` for a new table.
        before: Option<String>,
    },
    /// Its rows are being deleted, and then it goes.
    Dropping {
        /// The digest.
        statement: u64,
        /// The timestamp of the statement, which tells it from an earlier one with the same text.
        begun_at: u64,
    },
}

impl TableState {
    /// The digest of the statement that is not finished.
    pub fn statement(&self) -> Option<u64> {
        match self {
            Self::Ready => None,
            Self::Validating { statement, .. } | Self::Dropping { statement, .. } => {
                Some(*statement)
            }
        }
    }
}

/// The number by which a repeated statement finds what it has begun.
pub fn statement_digest(text: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(text.trim().trim_end_matches(';').trim_end().as_bytes())
}

/// The declaration of a table as plain data. [`Table::of`](crate::Table::of) checks it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declaration {
    /// The pattern that selects its rows. The parts are the primary key.
    pub key: KeyPattern,
    /// All columns, with the parts of the key.
    pub columns: Vec<Column>,
    /// Its constraints, in the order of their names.
    pub checks: Vec<Check>,
    /// Set by `CREATE TABLE`. Each value then has one spelling in a key, and text is UTF-8 without zero bytes.
    pub is_strict: bool,
    /// The name of the primary key, unless it is `TABLE_pkey`.
    pub primary_key_name: Option<String>,
    /// The fields of dropped columns, which no later column may read.
    pub retired: Vec<String>,
    /// Its counters.
    pub counters: Vec<Counter>,
    /// The change that it is going through.
    pub state: TableState,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FirstFormat {
    key: String,
    columns: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SecondFormat {
    version: u32,
    key: String,
    columns: Vec<StoredColumn>,
    #[serde(default, skip_serializing_if = "is_default")]
    checks: Vec<Check>,
    #[serde(default, skip_serializing_if = "is_default")]
    strict: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    primary_key: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    retired: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    counters: Vec<Counter>,
    #[serde(default, skip_serializing_if = "is_default")]
    state: TableState,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredColumn {
    /// `NAME:TYPE`.
    column: String,
    #[serde(default, skip_serializing_if = "is_default")]
    field: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    not_null: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    default: Option<StoredDefault>,
    #[serde(default, skip_serializing_if = "is_default")]
    missing: Option<String>,
}

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StoredDefault {
    Value(String),
    Now,
    RandomUuid,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl From<&Column> for StoredColumn {
    fn from(column: &Column) -> Self {
        let spelled = |value: &Value| {
            String::from_utf8_lossy(&column.kind.spell(value).unwrap_or_default()).into_owned()
        };
        Self {
            column: column.to_string(),
            field: column.stored_as.clone(),
            not_null: column.not_null,
            default: column.default.as_ref().map(|default| match default {
                ColumnDefault::Constant(value) => StoredDefault::Value(spelled(value)),
                ColumnDefault::Now => StoredDefault::Now,
                ColumnDefault::RandomUuid => StoredDefault::RandomUuid,
            }),
            missing: column.missing.as_ref().map(spelled),
        }
    }
}

impl StoredColumn {
    fn read(self) -> Result<Column, String> {
        let Column { name, kind, .. } = self.column.parse::<Column>()?;
        let value = |text: String| kind.read(Cell::Plain(text.as_bytes()));
        let default = self.default.map(|default| match default {
            StoredDefault::Value(text) => ColumnDefault::Constant(value(text)),
            StoredDefault::Now => ColumnDefault::Now,
            StoredDefault::RandomUuid => ColumnDefault::RandomUuid,
        });
        let (stored_as, missing) = (self.field, self.missing.map(value));
        Ok(Column { name, kind, stored_as, not_null: self.not_null, default, missing })
    }
}

impl Declaration {
    /// A declaration without constraints. The parts of the key come first, and are text unless they are among the `columns`.
    pub fn new(key: KeyPattern, mut columns: Vec<Column>) -> Self {
        let mut all = Vec::new();
        for (name, _) in key.parts() {
            let named = columns.iter().position(|own| own.name == name);
            let part = named.map_or(Column::new(name, ColumnType::Text), |at| columns.remove(at));
            all.push(Column { not_null: true, ..part });
        }
        all.append(&mut columns);
        Self {
            key,
            columns: all,
            checks: Vec::new(),
            is_strict: false,
            primary_key_name: None,
            retired: Vec::new(),
            counters: Vec::new(),
            state: TableState::Ready,
        }
    }

    /// Whether the statement with this [digest](statement_digest) has work left on the table or on one of its counters.
    pub fn awaits(&self, statement: u64) -> bool {
        self.state.statement() == Some(statement)
            || self.counters.iter().any(|own| own.statement == Some(statement))
    }

    /// The columns that `isotherm table create` has to name.
    pub(crate) fn named_columns(&self) -> impl Iterator<Item = &Column> {
        let is_part = |own: &Column| self.key.position(&own.name).is_some();
        self.columns.iter().filter(move |own| own.kind != ColumnType::Text || !is_part(own))
    }

    /// Its text in the first format, which has only the pattern, names and types. `None` if that would lose something.
    pub(crate) fn first_format(&self) -> Option<String> {
        let bare = self.named_columns().map(|own| Column::new(own.name.clone(), own.kind));
        (Self::new(self.key.clone(), bare.collect()) == *self).then_some(())?;
        let columns = self.named_columns().map(Column::to_string).collect();
        serde_json::to_string(&FirstFormat { key: self.key.to_string(), columns }).ok()
    }

    /// Whether nodes of cluster version 12 can read its [text](Self::text).
    pub(crate) fn is_of_version_12(&self) -> bool {
        self.columns.iter().all(|own| own.kind.is_of_version_12())
            && self.first_format().is_some_and(|text| text.len() <= FIRST_FORMAT_BYTES_MAX)
    }

    /// The value of its setting.
    pub(crate) fn text(&self) -> String {
        if let Some(text) = self.first_format().filter(|own| own.len() <= FIRST_FORMAT_BYTES_MAX) {
            return text;
        }
        let stored = SecondFormat {
            version: SECOND_VERSION,
            key: self.key.to_string(),
            columns: self.columns.iter().map(StoredColumn::from).collect(),
            checks: self.checks.clone(),
            strict: self.is_strict,
            primary_key: self.primary_key_name.clone(),
            retired: self.retired.clone(),
            counters: self.counters.clone(),
            state: self.state.clone(),
        };
        serde_json::to_string(&stored).expect("all its maps have names as keys")
    }
}

impl FromStr for Declaration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(FirstFormat { key, columns }) = serde_json::from_str(text) {
            let columns = columns.iter().map(|own| own.parse()).collect::<Result<_, _>>()?;
            return Ok(Self::new(key.parse()?, columns));
        }
        let stored: SecondFormat = serde_json::from_str(text).map_err(|_| NO_DECLARATION)?;
        if stored.version != SECOND_VERSION {
            return Err("this declaration needs a newer version of Isotherm".to_owned());
        }
        Ok(Self {
            key: stored.key.parse()?,
            columns: stored
                .columns
                .into_iter()
                .map(StoredColumn::read)
                .collect::<Result<_, _>>()?,
            checks: stored.checks,
            is_strict: stored.strict,
            primary_key_name: stored.primary_key,
            retired: stored.retired,
            counters: stored.counters,
            state: stored.state,
        })
    }
}
