//! What a query reads of each row, and why a row can be of no use to it.

use crate::error::{excerpt, quoted_key};
use crate::{AggregateError, JsonPath, Result, ValueSource};
use isotherm_plan::batch::{Cell, Field, Records, Step, begins_like_object};

const TRY: &str = "try:";

/// A part of a row. `ValueSource` and `GroupBy` have no variant for the field of a hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    Key,
    Value,
    Json(JsonPath),
    Hash(Vec<u8>),
}

/// A part of a row, as a query names it.
#[derive(Debug, Clone)]
pub(crate) struct Input {
    pub place: Place,
    /// As it was written, without `try:`.
    pub name: String,
    /// It has `try:`, so what cannot be used counts as missing, and no row needs to have it.
    pub is_tried: bool,
}

/// Why a row cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaw {
    InvalidJson,
    IsHash,
    IsJson,
    /// The cell is not what this text describes.
    IsNot(&'static str),
    /// The cell cannot be compared with what this text describes.
    Incomparable(&'static str),
}

/// Whether `text` begins with `try:`, and the rest of it.
pub(crate) fn split_try(text: &str) -> (bool, &str) {
    text.strip_prefix(TRY).map_or((false, text), |rest| (true, rest))
}

impl Place {
    /// The field of `field:NAME` or `field:["NAME"]`; `None` for any other text.
    pub fn of_hash(text: &str) -> Result<Option<Self>> {
        let Some(name) = text.strip_prefix("field:") else { return Ok(None) };
        let name = match name.strip_prefix("[\"") {
            Some(quoted) => quoted.strip_suffix("\"]"),
            None => (!name.is_empty()).then_some(name),
        };
        let why = "name the field of a hash as field:NAME or field:[\"NAME\"]";
        let name = name.ok_or_else(|| AggregateError::query(why))?;
        Ok(Some(Self::Hash(name.into())))
    }

    /// A path is looked up in both kinds of records, so that a row of the other kind is noticed.
    pub fn field(&self) -> Field {
        match self {
            Self::Key => Field::Key,
            Self::Value => Field::StringValue,
            Self::Json(path) => Field::Path(path.exact_steps(), Records::All),
            Self::Hash(name) => Field::Path(vec![Step::Exact(name.clone())], Records::All),
        }
    }

    /// Whether it is a field, which a row may lack.
    pub fn is_field(&self) -> bool {
        matches!(self, Self::Json(_) | Self::Hash(_))
    }

    /// What is wrong with a cell of this place. Only its variant matters. `is_broken`: see [`Field::Broken`].
    #[inline]
    pub fn flaw(&self, cell: Cell<'_>, is_broken: bool) -> Option<Flaw> {
        match (self, cell) {
            (Self::Value, Cell::Missing) | (Self::Json(_), Cell::Plain(_)) => Some(Flaw::IsHash),
            (Self::Json(path), Cell::Missing) if is_broken || path.steps().is_empty() => {
                Some(Flaw::InvalidJson)
            }
            (Self::Hash(_), Cell::Json(_)) => Some(Flaw::IsJson),
            _ => None,
        }
    }
}

impl Input {
    pub fn key() -> Self {
        Self { place: Place::Key, name: "key".to_owned(), is_tried: false }
    }

    /// Parses a kind of value.
    pub fn of_value(text: &str) -> Result<(Self, ValueSource)> {
        let (is_tried, name) = split_try(if text.is_empty() { "text" } else { text });
        let (place, source) = match Place::of_hash(name)? {
            Some(place) => (place, ValueSource::Text),
            None => {
                let source: ValueSource = name.parse()?;
                (source.path().cloned().map_or(Place::Value, Place::Json), source)
            }
        };
        Ok((Self { place, name: name.to_owned(), is_tried }, source))
    }

    /// The error for the row of `key`, which has `cell` here.
    #[cold]
    pub fn error(&self, key: &[u8], cell: Cell<'_>, flaw: Flaw) -> AggregateError {
        let (key, name) = (quoted_key(key), excerpt(&self.name));
        let text = String::from_utf8_lossy(cell.bytes().unwrap_or_default());
        let found = match (&self.place, cell) {
            (Place::Key, _) => "is text".to_owned(),
            (Place::Value, _) => format!("has the value {:?}", excerpt(&text)),
            // JSON has its own quotes, but can have line breaks between its parts.
            (_, Cell::Json(_)) => {
                format!("has {} in {name}", excerpt(&text).replace(char::is_control, " "))
            }
            _ => format!("has {:?} in {name}", excerpt(&text)),
        };
        let what = match flaw {
            Flaw::InvalidJson => format!("has no valid JSON, so {name} cannot be read"),
            Flaw::IsHash => "is a hash, which only field:NAME reads".to_owned(),
            Flaw::IsJson => format!("has JSON, but {name} reads only hashes"),
            Flaw::IsNot(wanted) => format!("{found}, which is not {wanted}"),
            Flaw::Incomparable(other) => format!("{found}, which cannot be compared with {other}"),
        };
        let way_out = match self.place {
            Place::Key => "compare it with text in quotes".to_owned(),
            Place::Value if cell.bytes().is_some_and(begins_like_object) => {
                "give the field of these records as the kind of value, as in --value json:FIELD"
                    .to_owned()
            }
            Place::Value => {
                format!(
                    "correct that row, or give {TRY}{name} as the kind of value to skip such rows"
                )
            }
            _ => format!("correct that row, or write {TRY}{name} to take such values as missing"),
        };
        AggregateError::Rows(format!("the key {key} {what}: {way_out}"))
    }
}
