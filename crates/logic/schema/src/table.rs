//! A declaration that was checked, and is prepared for reading rows.

use crate::column::{Column, ColumnDefault, nested_path};
use crate::declaration::{Declaration, FIRST_FORMAT_BYTES_MAX};
use crate::pattern::KeyPattern;
use crate::predicate::Predicate;
use isotherm_plan::batch::{Extractor, Field, Records};
use isotherm_plan::expr::{Op, key_shape};
use isotherm_plan::value::Value;
use isotherm_types::limits::TABLE_BYTES_MAX;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Longest name of a table, as in PostgreSQL.
pub(crate) const NAME_BYTES_MAX: usize = 63;

/// Where a row has the value of a column.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Source {
    /// As [`Op::KeyPart`] finds it.
    Part {
        segment: u16,
        skipped: u16,
    },
    WholeValue,
    /// The slots of the extractor: one for the field, and one for its [nested path](nested_path).
    Field(usize, Option<usize>),
}

/// A declared table. Two are equal if their declarations are.
#[derive(Debug, Clone)]
pub struct Table {
    name: String,
    declaration: Declaration,
    /// The [shape](KeyPattern::shape) of the key pattern.
    shape: Vec<u8>,
    primary_key: Vec<usize>,
    /// One for each column.
    pub(crate) sources: Vec<Source>,
    pub(crate) extractor: Extractor,
}

impl PartialEq for Table {
    fn eq(&self, other: &Self) -> bool {
        self.declaration == other.declaration
    }
}

impl Eq for Table {}

fn check_columns(declaration: &Declaration) -> Result<(), String> {
    let Declaration { key, columns, checks, retired, .. } = declaration;
    let (mut names, mut fields) = (BTreeSet::new(), BTreeSet::from_iter(retired.iter().cloned()));
    for column in columns {
        let name = &column.name;
        Column::check_name(name)?;
        if !names.insert(name.to_lowercase()) {
            return Err(format!("two columns are called {name}: leave one out, or rename it"));
        }
        if key.position(name).is_none() && !fields.insert(column.stored_name().to_owned()) {
            return Err(format!(
                "the field {} belongs to a renamed or dropped column: add {name} with ALTER TABLE",
                column.stored_name()
            ));
        }
        if column.missing.as_ref().is_some_and(Value::is_null)
            || matches!(&column.default, Some(ColumnDefault::Constant(own)) if own.is_null())
        {
            return Err(format!("the default of the column {name} does not fit its type"));
        }
    }
    let read = checks.iter().flat_map(|own| &own.predicate.columns).map(String::as_str);
    let mut used = key.parts().map(|(name, _)| name).chain(read);
    match used.find(|name| columns.iter().all(|own| own.name != *name)) {
        Some(name) => Err(format!("the key or a constraint needs a column {name}")),
        None => Ok(()),
    }
}

impl Table {
    /// How the names of the settings that declare tables begin.
    pub const SETTING: &str = "table.";

    /// Checks a declaration. The table has no name yet.
    pub fn of(mut declaration: Declaration) -> Result<Self, String> {
        check_columns(&declaration)?;
        let Declaration { key, columns, checks, .. } = &mut declaration;
        columns.iter_mut().for_each(|own| own.not_null |= key.position(&own.name).is_some());
        checks.sort_by(|a, b| a.name.cmp(&b.name));
        if declaration.text().len() > TABLE_BYTES_MAX {
            return Err(too_long(TABLE_BYTES_MAX));
        }
        let table = Self::prepared(String::new(), declaration);
        match BTreeSet::from_iter(&table.primary_key).len() == table.primary_key.len() {
            true => Ok(table),
            false => Err("two parts of the key have the same name: rename one".to_owned()),
        }
    }

    pub(crate) fn prepared(name: String, declaration: Declaration) -> Self {
        let (Declaration { key, columns, .. }, mut extractor) =
            (&declaration, Extractor::default());
        let source = |column: &Column| match (
            key.parts().find(|(name, _)| *name == column.name),
            column.field(),
        ) {
            (Some((_, Op::KeyPart { segment, skipped })), _) => Source::Part { segment, skipped },
            (_, Field::Path(flat, records)) => {
                let nested = nested_path(column.stored_name().as_bytes());
                let nested = nested.map(|path| extractor.add(&path, Records::All));
                Source::Field(extractor.add(&flat, records), nested)
            }
            _ => Source::WholeValue,
        };
        let sources = columns.iter().map(source).collect();
        let position = |(name, _): (&str, Op)| columns.iter().position(|own| own.name == name);
        let (shape, primary_key) = (key.shape(), key.parts().filter_map(position).collect());
        Self { name, declaration, shape, primary_key, sources, extractor }
    }

    /// A table without constraints. A part of the key is text, unless it is among the `columns`.
    pub fn new(key: KeyPattern, columns: Vec<Column>) -> Result<Self, String> {
        let declaration = Declaration::new(key, columns);
        match declaration.first_format() {
            Some(text) if text.len() > FIRST_FORMAT_BYTES_MAX => {
                Err(too_long(FIRST_FORMAT_BYTES_MAX))
            }
            _ => Self::of(declaration),
        }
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

    /// The same table under a name, which its errors use.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Its name. That is a part of the name of its setting, and not of the value.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// All that is declared about it.
    pub fn declaration(&self) -> &Declaration {
        &self.declaration
    }

    /// The pattern that selects the rows of the table.
    pub fn key(&self) -> &KeyPattern {
        &self.declaration.key
    }

    /// All columns. Each part of the key has the operation that finds it.
    pub fn columns(&self) -> impl Iterator<Item = (&Column, Option<Op>)> {
        self.declaration.columns.iter().zip(self.sources.iter().map(|source| match *source {
            Source::Part { segment, skipped } => Some(Op::KeyPart { segment, skipped }),
            _ => None,
        }))
    }

    /// The columns that are no parts of the key.
    pub fn fields(&self) -> impl Iterator<Item = &Column> {
        self.columns().filter(|(_, part)| part.is_none()).map(|(column, _)| column)
    }

    /// The columns that `isotherm table create` has to name.
    pub fn named_columns(&self) -> impl Iterator<Item = &Column> {
        self.declaration.named_columns()
    }

    /// The position of the column with exactly this name.
    pub fn position(&self, column: &str) -> Option<usize> {
        self.declaration.columns.iter().position(|own| own.name == column)
    }

    /// The positions of the parts of the key, in the order of the pattern.
    pub fn primary_key(&self) -> &[usize] {
        &self.primary_key
    }

    /// The name of its primary key as a constraint.
    pub fn primary_key_name(&self) -> String {
        let start = self.name.get(..NAME_BYTES_MAX - "_pkey".len()).unwrap_or(&self.name);
        self.declaration.primary_key_name.clone().unwrap_or_else(|| format!("{start}_pkey"))
    }

    /// The result of a condition for a row of this table.
    pub fn evaluate(&self, predicate: &Predicate, row: &[Value]) -> Value {
        predicate.evaluate(|at| {
            self.position(&predicate.columns[at]).map_or(Value::Invalid, |at| row[at].clone())
        })
    }

    /// The table as a client sees it whose keys lack the prefix `namespace`. `None` if it has keys outside of that.
    pub fn within(&self, namespace: &[u8]) -> Option<Self> {
        let key = self.key().within(namespace)?;
        Some(Self::prepared(self.name.clone(), Declaration { key, ..self.declaration.clone() }))
    }

    /// Whether the row with this key belongs to it.
    pub fn has_key(&self, key: &[u8]) -> bool {
        key_shape::matches(key, &self.shape)
    }

    /// Whether its declaration has only a pattern, names and types, like that of `isotherm table create`.
    pub fn is_plain(&self) -> bool {
        self.declaration.first_format().is_some()
    }

    /// Whether nodes of cluster version 12 cannot parse its declaration.
    pub fn needs_version_13(&self) -> bool {
        !self.declaration.is_of_version_12()
    }
}

fn too_long(bytes_max: usize) -> String {
    format!(
        "a declaration has at most {bytes_max} bytes: use fewer columns, or shorter constraints"
    )
}

impl FromStr for Table {
    type Err = String;

    /// Reads the value of its setting.
    fn from_str(text: &str) -> Result<Self, String> {
        Self::of(text.parse()?)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.declaration.text())
    }
}
