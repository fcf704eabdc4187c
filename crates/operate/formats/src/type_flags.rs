//! What the user can say about the type of a column.

use isotherm_plan::value::{Time, TimeFormat};
use std::str::FromStr;

/// The start of the year 1000, in days since 1970.
const YEAR_1000: i64 = -354_285;

/// The type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Kind {
    Text,
    Number,
    Boolean,
    Date,
    Timestamp,
    Timestamptz,
    /// Objects and arrays.
    Json,
}

/// Parsed from `COLUMN=TYPE`.
#[derive(Debug, Clone)]
pub struct NamedType {
    pub(crate) column: String,
    pub(crate) kind: Kind,
}

impl FromStr for NamedType {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "write COLUMN=TYPE, with one of the types text, number, boolean, date, timestamp, timestamptz and json";
        let (column, name) = text.rsplit_once('=').filter(|own| !own.0.is_empty()).ok_or(FORM)?;
        let kind = match name {
            "text" => Kind::Text,
            "number" => Kind::Number,
            "boolean" => Kind::Boolean,
            "date" => Kind::Date,
            "timestamp" => Kind::Timestamp,
            "timestamptz" => Kind::Timestamptz,
            "json" => Kind::Json,
            _ => return Err(FORM),
        };
        Ok(Self { column: column.to_owned(), kind })
    }
}

/// Parsed from `COLUMN=FORMAT`, or from a format alone, which is for all columns that it fits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DateFormat {
    pub(crate) column: Option<String>,
    pub(crate) text: String,
    format: TimeFormat,
}

impl DateFormat {
    pub(crate) fn read(&self, text: &str) -> Option<Time> {
        // `%Y` would take the 24 of `1/2/24` for the year 24.
        let time = self.format.parse(text.as_bytes())?;
        (time.days() >= YEAR_1000 || text.contains(&time.to_string()[..4])).then_some(time)
    }
}

impl FromStr for DateFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (column, text) = text
            .rsplit_once('=')
            .map_or((None, text), |(name, text)| (Some(name.to_owned()), text));
        let format = TimeFormat::new(text.as_bytes())?;
        if text.contains("%M") && !["%H", "%I", "%-H", "%-I"].iter().any(|hour| text.contains(hour))
        {
            return Err("%M is the minute: write %m for the month".to_owned());
        }
        if text.replace("%-", "%").matches("%m").count() > 1 {
            return Err("%m is the month: write %M for the minute".to_owned());
        }
        if !["%Y", "%y", "%-y", "%x", "%c"].iter().any(|year| text.contains(year)) {
            return Err(
                "without %Y or %y, all dates would be in 1900: keep such cells as text".to_owned()
            );
        }
        Ok(Self { column, text: text.to_owned(), format })
    }
}
