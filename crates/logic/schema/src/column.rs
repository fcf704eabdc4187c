//! The columns of a table, and their types.

use isotherm_plan::batch::{Cell, Field, Records, Step};
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use std::fmt;
use std::str::FromStr;

const NAME_BYTES_MAX: usize = 128;

/// What the values of a column are, under PostgreSQL's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ColumnType {
    Text,
    Bigint,
    Numeric,
    Boolean,
    Date,
    /// A local time, in a zone that the rows do not name.
    Timestamp,
    Timestamptz,
    /// Objects and arrays.
    Json,
}

impl ColumnType {
    /// All types.
    pub const ALL: [Self; 8] = {
        use ColumnType::{Bigint, Boolean, Date, Json, Numeric, Text, Timestamp, Timestamptz};
        [Text, Bigint, Numeric, Boolean, Date, Timestamp, Timestamptz, Json]
    };

    /// The name of the type in a declaration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Bigint => "bigint",
            Self::Numeric => "numeric",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::Timestamp => "timestamp",
            Self::Timestamptz => "timestamptz",
            Self::Json => "json",
        }
    }

    /// The operation that converts stored values to this type, and is invalid for those that do not fit. `None` for text,
    /// which fits everything.
    pub fn conversion(self) -> Option<Op> {
        Some(match self {
            Self::Text => return None,
            Self::Bigint => Op::OnlyInteger,
            Self::Numeric => Op::ToNumber,
            // Unlike a cast, this does not take 5 for true.
            Self::Boolean => Op::And,
            Self::Date => Op::OnlyDate,
            Self::Timestamp => Op::OnlyLocalTime,
            Self::Timestamptz => Op::CastTimestamp,
            Self::Json => Op::OnlyJson,
        })
    }

    /// Whether every statement can use this cell.
    pub fn fits(self, cell: Cell<'_>) -> bool {
        match (self, cell.value()) {
            (_, Value::Null) => true,
            (Self::Json, _) => cell.json() != Value::Invalid,
            // A comparison takes fewer spellings than the conversion does.
            (Self::Timestamptz, value) => value.to_time().is_some(),
            (_, value) => self.conversion().is_none_or(|op| op.apply(&[value]) != Value::Invalid),
        }
    }
}

/// The path that a column called `tags.region` reads in a row which has no field of exactly that name.
pub fn nested_path(name: &[u8]) -> Option<Vec<Step>> {
    let names = || name.split(|byte| *byte == b'.');
    (name.contains(&b'.') && names().all(|own| !own.is_empty()))
        .then(|| names().map(|own| Step::Exact(own.to_vec())).collect())
}

/// A field of the rows, a part of their keys, or their whole value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The exact name of the field or the part, or [`Self::VALUE`].
    pub name: String,
    /// Its type.
    pub kind: ColumnType,
}

impl Column {
    /// The name of the whole value.
    pub const VALUE: &str = "_value";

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

    /// The field that the column reads, unless it is a part of the key.
    pub fn field(&self) -> Field {
        match self.name.as_str() {
            Self::VALUE => Field::Value,
            name => Field::Path(vec![Step::Exact(name.into())], Records::All),
        }
    }
}

impl FromStr for Column {
    type Err = String;

    /// Reads `NAME:TYPE`.
    fn from_str(text: &str) -> Result<Self, String> {
        let (name, written) = text.rsplit_once(':').unwrap_or((text, ""));
        let kind = ColumnType::ALL.into_iter().find(|own| own.name().eq_ignore_ascii_case(written));
        let Some(kind) = kind else {
            let all = ColumnType::ALL.map(ColumnType::name).join(", ");
            return Err(format!("write a column as NAME:TYPE, with one of the types {all}"));
        };
        Self::check_name(name).map(|()| Self { name: name.to_owned(), kind })
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.kind.name())
    }
}
