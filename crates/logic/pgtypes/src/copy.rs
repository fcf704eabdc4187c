//! The options of `COPY`, and how they protect the text of a field.

use crate::error::{PgError, SqlState};
use crate::fault::excerpt;
use crate::format::{WireFormat, escape, quote};

/// Longest text for a null. It is repeated for every null, so it multiplies the size of a row.
const NULL_BYTES_MAX: usize = 64;

/// The layout of copied rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyFormat {
    /// Lines with backslashes before special characters.
    Text,
    /// Lines with quotes around special fields.
    Csv,
    /// Binary values with their lengths.
    Binary,
}

/// Checked options of `COPY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyOptions {
    pub(crate) layout: CopyFormat,
    pub(crate) has_header: bool,
    /// The header must have the names of the columns.
    pub(crate) matches_header: bool,
    pub(crate) delimiter: u8,
    pub(crate) null: String,
    pub(crate) quote: u8,
    pub(crate) escape: u8,
    pub(crate) quotes_all: bool,
    /// The columns in which the text of null is null even in quotes, and those in which it is text even without them.
    pub(crate) force_null: Vec<String>,
    pub(crate) force_not_null: Vec<String>,
}

fn require(holds: bool, state: SqlState, rule: &str) -> Result<(), PgError> {
    if holds { Ok(()) } else { Err(state.error(format!("COPY {rule}"))) }
}

const INVALID: SqlState = SqlState::INVALID_PARAMETER_VALUE;
const UNSUPPORTED: SqlState = SqlState::FEATURE_NOT_SUPPORTED;

impl CopyOptions {
    /// The options of `COPY TO`. Takes names in lower case, and values without their quotes.
    pub fn new(options: &[(String, Option<String>)]) -> Result<Self, PgError> {
        let this = Self::checked(options)?;
        require(!this.matches_header, UNSUPPORTED, "TO cannot match a header")?;
        Ok(this)
    }

    /// The options of `COPY FROM`, with the columns that `FORCE_NULL` and `FORCE_NOT_NULL` list.
    pub fn for_input(
        options: &[(String, Option<String>)],
        force_null: Vec<String>,
        force_not_null: Vec<String>,
    ) -> Result<Self, PgError> {
        let this = Self { force_null, force_not_null, ..Self::checked(options)? };
        require(!this.quotes_all, UNSUPPORTED, "FROM cannot force quotes")?;
        require(
            this.layout == CopyFormat::Csv
                || this.force_null.is_empty() && this.force_not_null.is_empty(),
            UNSUPPORTED,
            "force_null and force_not_null need the format csv",
        )?;
        Ok(this)
    }

    fn checked(options: &[(String, Option<String>)]) -> Result<Self, PgError> {
        let find = |name: &str| options.iter().find(|own| own.0 == name)?.1.as_deref();
        let (layout, delimiter, null) =
            match &*find("format").unwrap_or("text").to_ascii_lowercase() {
                "text" => (CopyFormat::Text, b'\t', "\\N"),
                "csv" => (CopyFormat::Csv, b',', ""),
                "binary" => (CopyFormat::Binary, b'\t', ""),
                other => {
                    let name = excerpt(other.as_bytes());
                    return Err(INVALID.error(format!(
                        "COPY format {name} not recognized: use text, csv or binary"
                    )));
                }
            };
        let mut this = Self {
            layout,
            has_header: false,
            matches_header: false,
            delimiter,
            null: null.to_owned(),
            quote: b'"',
            escape: b'"',
            quotes_all: false,
            force_null: Vec::new(),
            force_not_null: Vec::new(),
        };
        for (at, (name, value)) in options.iter().enumerate() {
            this.set(name, value.as_deref())?;
            let is_new = options[..at].iter().all(|own| own.0 != *name);
            require(is_new, SqlState::SYNTAX_ERROR, &format!("{name} can be given only once"))?;
        }
        if find("escape").is_none() {
            this.escape = this.quote;
        }
        this.check().map(|()| this)
    }

    fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), PgError> {
        let error = |state: SqlState, rule: &str| {
            state.error(format!("COPY option {} {rule}", excerpt(name.as_bytes())))
        };
        let text = || value.ok_or_else(|| error(SqlState::SYNTAX_ERROR, "requires a value"));
        let byte = || match text()?.as_bytes() {
            [byte] => Ok(*byte),
            _ => Err(error(UNSUPPORTED, "must be a single one-byte character")),
        };
        let flag = || match &*value.unwrap_or("true").to_ascii_lowercase() {
            "true" | "on" | "1" => Ok(true),
            "false" | "off" | "0" => Ok(false),
            _ => Err(error(SqlState::SYNTAX_ERROR, "must be true or false")),
        };
        match name {
            "delimiter" | "null" if self.layout == CopyFormat::Binary => {
                return Err(error(SqlState::SYNTAX_ERROR, "needs the format text or csv"));
            }
            "quote" | "escape" | "force_quote" if self.layout != CopyFormat::Csv => {
                return Err(error(UNSUPPORTED, "needs the format csv"));
            }
            "format" => _ = text()?,
            "header" if value.is_some_and(|value| value.eq_ignore_ascii_case("match")) => {
                (self.has_header, self.matches_header) = (true, true);
            }
            "header" => self.has_header = flag()?,
            // It only saves PostgreSQL work.
            "freeze" => _ = flag()?,
            "delimiter" => self.delimiter = byte()?,
            "null" => self.null = text()?.to_owned(),
            "quote" => self.quote = byte()?,
            "escape" => self.escape = byte()?,
            "force_quote" if value == Some("*") => self.quotes_all = true,
            "force_quote" => return Err(error(UNSUPPORTED, "takes only *, for all columns")),
            "encoding" => match &*text()?.to_ascii_lowercase() {
                "utf8" | "utf-8" | "utf_8" | "unicode" => {}
                _ => return Err(error(UNSUPPORTED, "must be UTF8")),
            },
            _ => {
                let rule = "not recognized: use format, header, delimiter, null, quote, escape, force_quote, force_null, force_not_null or encoding";
                return Err(error(SqlState::SYNTAX_ERROR, rule));
            }
        }
        Ok(())
    }

    /// Refuses options whose output could not be read again.
    fn check(&self) -> Result<(), PgError> {
        let (null, delimiter) = (self.null.as_bytes(), self.delimiter);
        let breaks_lines = b"\r\n".iter().any(|end| *end == delimiter || null.contains(end));
        require(
            !breaks_lines,
            INVALID,
            "delimiter and null cannot use newline or carriage return",
        )?;
        require(
            null.len() <= NULL_BYTES_MAX,
            INVALID,
            &format!("null can have at most {NULL_BYTES_MAX} bytes"),
        )?;
        match self.layout {
            CopyFormat::Text => {
                let is_taken = matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9');
                require(
                    !is_taken,
                    INVALID,
                    "delimiter cannot be a backslash, a period, a small letter or a digit",
                )?;
            }
            CopyFormat::Csv => {
                require(delimiter != self.quote, INVALID, "delimiter and quote must be different")?;
                require(
                    !null.contains(&self.quote),
                    UNSUPPORTED,
                    "quote must not appear in the text of null",
                )?;
            }
            CopyFormat::Binary => {
                require(!self.has_header, UNSUPPORTED, "header needs the format text or csv")?
            }
        }
        require(
            !null.contains(&delimiter),
            UNSUPPORTED,
            "delimiter must not appear in the text of null",
        )
    }

    /// The format of the values.
    pub fn format(&self) -> WireFormat {
        if self.layout == CopyFormat::Binary { WireFormat::Binary } else { WireFormat::Text }
    }

    pub(crate) fn quote(&self, out: &mut Vec<u8>, start: usize) {
        quote(out, start, self.quote, self.escape);
    }

    /// Escapes or quotes the field that begins at `start`, as far as that is needed.
    pub(crate) fn protect(&self, out: &mut Vec<u8>, start: usize, is_alone: bool) {
        if self.layout == CopyFormat::Text {
            return escape(out, start, |byte| match byte {
                8..=13 => Some([b'\\', b"btnvfr"[usize::from(byte - 8)]]),
                _ => (byte == b'\\' || byte == self.delimiter).then_some([b'\\', byte]),
            });
        }
        let field = &out[start..];
        let is_special = |&byte: &u8| {
            byte == self.delimiter || byte == self.quote || matches!(byte, b'\r' | b'\n')
        };
        // A line with only `\.` would end the data.
        if field == self.null.as_bytes()
            || (is_alone && field == b"\\.")
            || field.iter().any(is_special)
        {
            self.quote(out, start);
        }
    }
}
