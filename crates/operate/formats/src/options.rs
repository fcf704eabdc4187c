//! What the user has said about a file.

use crate::cell::{Cell, Origin};
use crate::message::quoted;
use crate::numbers::{Numbers, Thousands};
use crate::partition::Partition;
use crate::profile::DataProfile;
use crate::template::KeyTemplate;
use crate::type_flags::{DateFormat, NamedType};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

/// How to read a file. An option that is `None` is recognized from the file, which is refused if that is not possible.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The format that the user has named.
    pub format: Option<Format>,
    /// The format that the name of the file suggests.
    pub format_by_name: Option<Format>,
    /// The regular file that the input comes from. Without it or a `copy`, Parquet and xlsx make a copy of their own.
    pub path: Option<PathBuf>,
    /// The temporary file that has the content of a pipe.
    pub copy: Option<Arc<File>>,
    /// Further columns of a file that was found in a folder.
    pub partition: Option<Partition>,
    /// The sheet of a workbook: a name, or a number from 1.
    pub sheet: Option<String>,
    /// Column or field of the key: a name, or for columns a number from 1.
    pub key: Option<String>,
    /// Builds the key from several columns, instead of `key`.
    pub key_template: Option<KeyTemplate>,
    /// Goes before the number of a row in its key, so that no two imports have the same keys. 0 if nothing is written.
    pub import_id: u64,
    /// Column or field of the value.
    pub value: Option<String>,
    /// Whether the value is the whole row as a JSON object, instead of `value`.
    pub record: bool,
    /// Whether the names in a record are those of the header in lower case, with `_` for spaces.
    pub lower_names: Option<bool>,
    /// Added to every key.
    pub prefix: Bytes,
    /// How keys and values are spelled.
    pub cells: CellEncoding,
    /// Compression of the file.
    pub compression: Option<Compression>,
    /// Character encoding of the file.
    pub charset: Option<Charset>,
    /// What ends a line.
    pub line_ends: Option<LineEnds>,
    /// Number of lines above the table.
    pub skip_lines: Option<u64>,
    /// The ASCII character between columns.
    pub separator: Option<u8>,
    /// Whether the first row has the names of the columns.
    pub header: Option<bool>,
    /// Whether quotes enclose cells, as in RFC 4180.
    pub quotes: Option<bool>,
    /// Whether spaces around cells are removed.
    pub trim: Option<bool>,
    /// The decimal mark of numbers.
    pub decimal: Option<char>,
    /// The mark between the thousands of numbers.
    pub thousands: Option<Thousands>,
    /// Whether totals, such as a last row with the name Total, and notes are left out.
    pub skip_total: Option<bool>,
    /// Whether a row with too few cells gets empty ones at its end.
    pub fill_rows: bool,
    /// Whether the caller gives all rows a new deadline, and so also wants those that have expired.
    pub replaces_deadlines: bool,
    /// The field of a JSON object whose array has the rows, with points between nested names.
    pub rows_at: Option<String>,
    /// Types of columns in records.
    pub types: Vec<NamedType>,
    /// Formats of dates in records.
    pub date_formats: Vec<DateFormat>,
    /// The cells that records store as null.
    pub nulls: Vec<String>,
    /// Whether other empty cells and placeholders stay text.
    pub keeps_missing: bool,
    /// Whether the records are for a declared table, whose columns `types` can name even for JSON.
    pub is_for_table: bool,
    /// What the profiling pass has found. With an empty profile, all cells are text.
    pub profile: Arc<DataProfile>,
}

impl Options {
    /// Whether keys can contain the numbers of their rows, and so need an `import_id`.
    pub fn may_number_rows(&self) -> bool {
        match &self.key_template {
            Some(template) => template.has_row_number(),
            None => self.record && self.key.is_none(),
        }
    }

    /// Whether the rows are plain keys and values, as `export` writes them: any bytes, and a key that occurs again is an update.
    pub fn is_list(&self) -> bool {
        !self.record && self.key_template.is_none() && self.selected().next().is_none()
    }

    /// The file of `copy` or `path`. All handles of a copy share one position.
    pub fn open(&self) -> Option<io::Result<File>> {
        let copy = self.copy.as_deref().map(File::try_clone);
        copy.or_else(|| self.path.as_ref().map(File::open))
    }

    /// Whether the file or `--null` says that a cell has no value.
    pub(crate) fn is_null(&self, cell: Cell<'_>) -> bool {
        cell.origin == Origin::Null
            || (cell.origin.is_text() && self.nulls.iter().any(|null| null == cell.text))
    }

    /// The text of a cell as a number or a date, around which spaces mean nothing.
    pub(crate) fn trimmed<'t>(&self, cell: Cell<'t>) -> &'t str {
        if self.trim == Some(false) { cell.text } else { cell.text.trim_ascii() }
    }

    /// Adds a cell to the column `id` of a profile, as these options read it.
    pub(crate) fn add_to(
        &self,
        profile: &mut DataProfile,
        id: usize,
        cell: Cell<'_>,
        numbers: &Numbers,
    ) {
        if self.is_null(cell) {
            return;
        }
        profile.add(id, Cell { text: self.trimmed(cell), ..cell }, numbers, &self.date_formats);
        if self.trim.is_none() && cell.origin.is_text() {
            profile.add_spelling(id, cell);
        }
    }

    /// All columns that the user has selected.
    pub(crate) fn selected(&self) -> impl Iterator<Item = &String> {
        let of_template = self.key_template.iter().flat_map(|template| template.columns());
        self.key.iter().chain(of_template).chain(&self.value)
    }
}

/// Format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Columns between tabs, by default without a header and without quoting.
    Tsv,
    /// Columns with a header and with quoting.
    Csv,
    /// JSON objects: one per line, or in an array.
    Jsonl,
}

impl Format {
    /// The format that matches the extension of a file, or the extension before that of its compression.
    pub fn by_name(file: &Path) -> Option<Self> {
        match file.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "csv" => Some(Self::Csv),
            "tsv" => Some(Self::Tsv),
            "jsonl" | "ndjson" | "json" => Some(Self::Jsonl),
            "gz" | "gzip" | "zst" | "zstd" => Self::by_name(Path::new(file.file_stem()?)),
            _ => None,
        }
    }
}

/// How the bytes of keys and values are spelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CellEncoding {
    /// As text.
    #[default]
    Text,
    /// Hexadecimal digits, two per byte.
    Hex,
    /// Base64 with padding.
    Base64,
}

impl CellEncoding {
    pub(crate) fn decode(self, text: &str) -> Result<Vec<u8>, String> {
        let wrong = |what: &str, why: String| format!("{} is not {what}: {why}", quoted(text));
        match self {
            Self::Text => Ok(text.as_bytes().to_vec()),
            Self::Hex => hex::decode(text).map_err(|e| wrong("hexadecimal", e.to_string())),
            Self::Base64 => STANDARD.decode(text).map_err(|e| wrong("base64", e.to_string())),
        }
    }
}

/// Compression of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// Not compressed.
    None,
    /// One or more gzip members.
    Gzip,
    /// One or more zstd frames.
    Zstd,
}

/// A character encoding, parsed from a name such as `latin1`.
#[derive(Debug, Clone, Copy)]
pub struct Charset(pub(crate) &'static encoding_rs::Encoding);

impl Charset {
    /// Whether the bytes that were decoded to `text` are valid UTF-8. An encoding with one byte per character accepts
    /// nearly all bytes, so decoding does not show that it is the wrong one.
    pub(crate) fn has_misread_utf8(self, text: &str) -> bool {
        let (bytes, _, is_lossy) = self.0.encode(text);
        self.0.is_single_byte() && !is_lossy && std::str::from_utf8(&bytes).is_ok()
    }
}

impl FromStr for Charset {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let find = |name: &str| encoding_rs::Encoding::for_label_no_replacement(name.as_bytes());
        let found = find(name).or_else(|| find(&name.replace('-', "")));
        found.map(Self).ok_or("use a name such as utf-8, utf-16le, windows-1252 or shift_jis")
    }
}

/// What ends a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineEnds {
    /// LF and CR LF.
    Lf,
    /// Also a single CR.
    Cr,
}

impl Options {
    /// How a table with this separator spells its numbers.
    pub(crate) fn numbers(&self, separator: u8) -> Numbers {
        Numbers::new(self.decimal, self.thousands, separator)
    }
}
