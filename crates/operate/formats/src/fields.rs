//! Splits lines into the fields of a row (RFC 4180, with any separator).
//!
//! A missing closing quote, or text after a closing quote, makes the first line of the row bad, and reading continues
//! with the following line. The `csv` crate is not used because it accepts both silently: a single quote can then
//! consume the rest of the file.

use crate::file_lines::{FileLine, FileLines, too_long};
use memchr::memchr;
use std::io;

/// Size limit of a row of several lines: a quote without a closing quote within this size is an error.
const ROW_BYTES_MAX: usize = 4 << 20;
const COLUMNS_MAX: usize = 200_000;

/// The separators that are recognized.
pub const SEPARATORS: [u8; 4] = *b",;\t|";

/// How fields are written.
#[derive(Debug, Clone, Copy)]
pub struct Dialect {
    pub separator: u8,
    pub quotes: bool,
    /// Whether spaces around a field, outside of its quotes, are dropped.
    pub trim: bool,
}

impl Dialect {
    fn skip_padding(self, mut text: &[u8]) -> &[u8] {
        while self.trim && self.separator != b' ' && text.starts_with(b" ") {
            text = &text[1..];
        }
        text
    }
}

/// The fields of one row. Its memory is used again for the next one.
#[derive(Debug, Clone, Default)]
pub struct Fields {
    bytes: Vec<u8>,
    /// For each field its end in `bytes`, and whether it had quotes.
    ends: Vec<(usize, bool)>,
}

impl Fields {
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// A field; empty if the row has fewer.
    pub fn get(&self, at: usize) -> &[u8] {
        let Some((end, _)) = self.ends.get(at) else { return &[] };
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before].0);
        &self.bytes[start..*end]
    }

    pub fn is_quoted(&self, at: usize) -> bool {
        self.ends.get(at).is_some_and(|end| end.1)
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        (0..self.count()).map(move |at| self.get(at))
    }

    /// Adds empty fields until there are `count`.
    pub fn fill_to(&mut self, count: usize) {
        self.ends.resize(count.max(self.count()), (self.bytes.len(), false));
    }

    /// Number of fields with more than spaces.
    pub fn filled(&self) -> usize {
        self.iter().filter(|field| !field.trim_ascii().is_empty()).count()
    }

    /// Whether the row is a line of spaces or an empty row of a spreadsheet. Spaces beside a separator can be a key, and
    /// quotes around only some fields mark these as empty on purpose.
    pub fn is_blank(&self) -> bool {
        match self.count() {
            1 => self.filled() == 0,
            _ => self.bytes.is_empty() && self.ends.iter().all(|end| *end == self.ends[0]),
        }
    }

    /// Reads the next row. Returns the error of a bad one, and `None` at the end of the file.
    pub fn read(
        &mut self,
        file: &mut FileLines<'_>,
        dialect: Dialect,
    ) -> io::Result<Option<Result<(), String>>> {
        self.bytes.clear();
        self.ends.clear();
        let start = file.position();
        let Some(line) = file.next_line()? else { return Ok(None) };
        let mut added = self.add(&line, dialect, false);
        let second = file.position();
        while matches!(added, Ok(false)) {
            let bytes = file.position().bytes - start.bytes;
            added = match file.next_line()? {
                Some(line) if bytes + line.text.len() <= ROW_BYTES_MAX => {
                    self.add(&line, dialect, true)
                }
                _ => Err("the closing quote is missing".to_owned()),
            };
        }
        if added.is_err() {
            // Only the first line is bad: the others are read again as new rows.
            file.go_to(second);
        }
        Ok(Some(added.map(drop)))
    }

    /// Parses the next line of the row. Returns whether the row is complete.
    fn add(
        &mut self,
        line: &FileLine<'_>,
        dialect: Dialect,
        mut is_open: bool,
    ) -> Result<bool, String> {
        if line.is_cut {
            return Err(too_long());
        }
        let mut rest = line.text;
        while self.count() < COLUMNS_MAX {
            if !is_open {
                rest = dialect.skip_padding(rest);
                is_open = dialect.quotes && matches!(rest, [b'"', ..]);
                rest = &rest[usize::from(is_open)..];
            }
            if is_open {
                let Some(after) = self.add_quoted(rest) else {
                    self.bytes.extend_from_slice(line.end);
                    return Ok(false);
                };
                rest = dialect.skip_padding(after);
            } else {
                let end = memchr(dialect.separator, rest).unwrap_or(rest.len());
                let field = if dialect.trim { rest[..end].trim_ascii_end() } else { &rest[..end] };
                self.bytes.extend_from_slice(field);
                rest = &rest[end..];
            }
            self.ends.push((self.bytes.len(), std::mem::take(&mut is_open)));
            match rest {
                [] => return Ok(true),
                [next, more @ ..] if *next == dialect.separator => rest = more,
                _ => return Err("there is text after a closing quote".to_owned()),
            }
        }
        Err(format!("it has more than {COLUMNS_MAX} columns"))
    }

    /// Adds the text up to the closing quote. Returns what follows it, if there is one.
    fn add_quoted<'t>(&mut self, mut rest: &'t [u8]) -> Option<&'t [u8]> {
        while let Some(end) = memchr(b'"', rest) {
            self.bytes.extend_from_slice(&rest[..end]);
            if rest.get(end + 1) != Some(&b'"') {
                return Some(&rest[end + 1..]);
            }
            self.bytes.push(b'"');
            rest = &rest[end + 2..];
        }
        self.bytes.extend_from_slice(rest);
        None
    }
}
