//! The columns of a table.

use crate::column_type::ColumnType;
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_plan::value::Value;
use std::fmt;
use std::str::FromStr;

const NAME_BYTES_MAX: usize = 128;

/// The path that a column called `tags.region` reads in a row which has no field of exactly that name.
pub fn nested_path(name: &[u8]) -> Option<Vec<Step>> {
    let names = || name.split(|byte| *byte == b'.');
    (name.contains(&b'.') && names().all(|own| !own.is_empty()))
        .then(|| names().map(|own| Step::Exact(own.to_vec())).collect())
}

/// What a write by table stores in a column that it leaves out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnDefault {
    /// A value of the column's type, which is not null.
    Constant(Value),
    /// `now()`.
    Now,
    /// `gen_random_uuid()`.
    RandomUuid,
}

/// A field of the rows, a part of their keys, or their whole value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// Its exact name, which can be [`Self::VALUE`].
    pub name: String,
    /// Its type.
    pub kind: ColumnType,
    /// The name of its field, if that differs: the column was renamed, or an earlier column had its name.
    pub stored_as: Option<String>,
    /// Whether it refuses null. A part of the key always does.
    pub not_null: bool,
    /// Its default.
    pub default: Option<ColumnDefault>,
    /// Its value in a row that lacks the field, which is the default with which it was added.
    pub missing: Option<Value>,
}

impl Column {
    /// The name of the whole value.
    pub const VALUE: &str = "_value";

    /// A column that can be null, and has no default.
    pub fn new(name: impl Into<String>, kind: ColumnType) -> Self {
        let name = name.into();
        Self { name, kind, stored_as: None, not_null: false, default: None, missing: None }
    }

    /// Refuses a name that no column can have.
    pub fn check_name(name: &str) -> Result<(), String> {
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err(format!(
                "the name of a column has 1 to {NAME_BYTES_MAX} bytes, and no control character"
            ));
        }
        if name.eq_ignore_ascii_case("_key")
            || (name != Self::VALUE && name.eq_ignore_ascii_case(Self::VALUE))
        {
            return Err(format!("every table has {name} already: leave it out"));
        }
        Ok(())
    }

    /// The name of its field in the rows.
    pub fn stored_name(&self) -> &str {
        self.stored_as.as_deref().unwrap_or(&self.name)
    }

    /// Whether it is the whole value of the rows.
    pub fn is_whole_value(&self) -> bool {
        self.stored_name() == Self::VALUE
    }

    /// The field that the column reads, unless it is a part of the key.
    pub fn field(&self) -> Field {
        match self.stored_name() {
            Self::VALUE => Field::Value,
            name => Field::Path(vec![Step::Exact(name.into())], Records::All),
        }
    }

    /// Its default in SQL, as PostgreSQL shows it.
    pub fn default_text(&self) -> Option<String> {
        Some(match self.default.as_ref()? {
            ColumnDefault::Now => "now()".to_owned(),
            ColumnDefault::RandomUuid => "gen_random_uuid()".to_owned(),
            ColumnDefault::Constant(value) => {
                let text = String::from_utf8_lossy(&self.kind.spell(value)?).into_owned();
                match value {
                    Value::Bool(_) | Value::Number(_) => text,
                    _ => {
                        let scalar = self.kind.pg_type().scalar;
                        let kind = isotherm_pgtypes::Type::from(scalar);
                        format!("'{}'::{kind}", text.replace('\'', "''"))
                    }
                }
            }
        })
    }
}

impl FromStr for Column {
    type Err = String;

    /// Reads `NAME:TYPE`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (name, written) = text.rsplit_once(':').unwrap_or((text, ""));
        let kind: ColumnType = written
            .parse()
            .map_err(|types| format!("write a column as NAME:TYPE, with {types}"))?;
        Self::check_name(name).map(|()| Self::new(name, kind))
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.kind)
    }
}
