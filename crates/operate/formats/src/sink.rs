//! Checks the rows of all formats, and passes them and the messages to the caller.

use crate::cell::{Cell, NO_BREAK_SPACE};
use crate::column_type::ImportedType;
use crate::message::{NOT_UTF8, problem, quoted};
use crate::options::{CellEncoding, Charset, Options};
use crate::profile::DataProfile;
use crate::row_number::RowNumber;
use bytes::Bytes;
use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, Timestamp, ValueKind};
use std::io;
use std::time::UNIX_EPOCH;

/// Most columns that get the same warning.
const WARNED_COLUMNS_MAX: usize = 10;

/// A row or an error, each with the number of its first line, from 1.
#[derive(Debug)]
pub enum Line {
    /// A key and its value, with the type of the value and its deadline.
    Row(u64, Key, Bytes, ValueKind, Option<Timestamp>),
    /// Why the line is left out.
    Bad(u64, String),
}

impl Line {
    /// Bytes of its key and value, or of its error.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Row(_, key, value, ..) => key.len() + value.len(),
            Self::Bad(_, why) => why.len(),
        }
    }
}

/// What is known about a file after its last row.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// Whether keys contain the numbers of their rows.
    pub is_numbered: bool,
    /// The types of the columns, if a table was read as records.
    pub columns: Vec<ImportedType>,
}

/// The key without the prefix and the value, or the error of a bad line.
pub type Parsed = Result<(Vec<u8>, Vec<u8>), String>;

/// Like [`Parsed`], with the type of the value.
pub type Typed = Result<(Vec<u8>, Vec<u8>, ValueKind), String>;

/// The kind of a warning, and its column.
pub type WarningTopic = (&'static str, usize);

pub struct Sink<'a> {
    pub options: &'a Options,
    send: &'a mut dyn FnMut(Line) -> bool,
    note: &'a mut dyn FnMut(&str),
    /// Whether the caller wants more lines.
    pub is_open: bool,
    /// Number of lines that were sent, good or bad.
    pub sent: u64,
    recognized: Vec<String>,
    warned: Vec<WarningTopic>,
    /// Number of the row that is being parsed, from 1. Bad rows count, so that correcting one changes no other key.
    pub row: u64,
    /// Number of the rows of earlier files.
    pub rows_before: u64,
    /// When the row that is being parsed expires.
    pub deadline: Option<Timestamp>,
    /// Number of rows that were left out for their deadline, and the first key in quotes.
    expired: Option<(u64, String)>,
    /// Set in the profiling pass, which sends no rows.
    pub profile: Option<&'a mut DataProfile>,
    /// Why the reading has stopped.
    refusal: Option<String>,
    pub summary: Summary,
    /// The advice for the case that the first row remains the only one.
    pub if_single: Option<String>,
    /// The named encoding, until the first text beyond ASCII has put it to the test.
    untested_charset: Option<Charset>,
}

impl<'a> Sink<'a> {
    pub fn new(
        options: &'a Options,
        send: &'a mut dyn FnMut(Line) -> bool,
        note: &'a mut dyn FnMut(&str),
    ) -> Self {
        Self {
            options,
            send,
            note,
            is_open: true,
            sent: 0,
            recognized: Vec::new(),
            warned: Vec::new(),
            row: 0,
            rows_before: 0,
            deadline: None,
            expired: None,
            profile: None,
            refusal: None,
            summary: Summary::default(),
            if_single: None,
            untested_charset: options.charset.filter(|_| options.cells == CellEncoding::Text),
        }
    }

    /// The [`RowNumber`] of the current row.
    pub fn row_number(&mut self) -> String {
        self.summary.is_numbered = true;
        RowNumber { import_id: self.options.import_id, row: self.rows_before + self.row }
            .to_string()
    }

    /// Says once how the file differs from the plain form of its format.
    pub fn recognized(&mut self, what: &str) {
        if !self.recognized.iter().any(|said| said == what) {
            self.recognized.push(what.to_owned());
            (self.note)(&format!("recognized: {what}"));
        }
    }

    /// Like [`Self::recognized`] for a column. Only the first columns are named, because there can be too many.
    pub fn recognized_in(&mut self, topic: WarningTopic, what: &str) {
        if self.is_new(topic) {
            self.warned.push(topic);
            self.recognized(what);
        }
    }

    /// Warns about the whole file.
    pub fn warn_of_file(&mut self, why: &str) {
        (self.note)(&format!("warning: {why}"));
    }

    /// Whether a warning would still be shown.
    pub fn is_new(&self, topic: WarningTopic) -> bool {
        !self.warned.contains(&topic)
            && self.warned.iter().filter(|warned| warned.0 == topic.0).count() < WARNED_COLUMNS_MAX
    }

    /// Ends the reading at `text` in a line, whose meaning the file leaves open. `why` names the way out.
    pub fn refuse(&mut self, number: u64, text: &[u8], why: &str) {
        self.refuse_file(format!("line {number}: {} {why}", quoted(text)));
    }

    fn refuse_file(&mut self, why: String) {
        if std::mem::take(&mut self.is_open) {
            self.refusal = Some(why);
        }
    }

    /// Warns about a text that keeps spaces at its ends.
    pub fn check_padding(&mut self, number: u64, cell: Cell<'_>) {
        if self.options.trim.is_none() && cell.is_padded() {
            let why = "is stored with its spaces: --trim removes them, --no-trim keeps them";
            self.warn(("spaces", 0), number, cell.text.as_bytes(), why);
        }
    }

    /// Warns about `text` in a line, once for each topic. Warnings are only for text that is stored as the file has it.
    pub fn warn(&mut self, topic: WarningTopic, number: u64, text: &[u8], why: &str) {
        if self.is_new(topic) {
            self.warned.push(topic);
            (self.note)(&format!("warning: line {number}: {} {why}", quoted(text)));
        }
    }

    pub fn send(&mut self, number: u64, parsed: Parsed) {
        self.send_typed(number, parsed.map(|(key, value)| (key, value, ValueKind::String)));
    }

    pub fn send_typed(&mut self, number: u64, parsed: Typed) {
        let has_passed = |at: Timestamp| {
            UNIX_EPOCH.elapsed().is_ok_and(|now| now.as_millis() >= u128::from(at.physical_ms()))
        };
        if let Ok((key, ..)) = &parsed
            && self.deadline.is_some_and(has_passed)
            && !self.options.replaces_deadlines
        {
            // Writing an expired row would delete its key, which may have a newer value.
            self.expired.get_or_insert_with(|| (0, quoted(key))).0 += 1;
        } else if self.is_open && self.profile.is_none() {
            let line = parsed.and_then(|(key, value, kind)| self.checked(number, key, value, kind));
            self.pass_on(number, line);
        }
        self.deadline = None;
    }

    fn pass_on(&mut self, number: u64, line: Result<Line, String>) {
        if self.options.charset.is_none() && line.as_ref().is_err_and(|why| why == NOT_UTF8) {
            self.refuse_file(format!(
                "line {number} is not UTF-8: name the encoding of the file, such as --encoding \
                 windows-1252 for Latin-1; with --encoding utf-8 it is a bad line"
            ));
        }
        if self.is_open {
            self.sent += 1;
            self.is_open = (self.send)(line.unwrap_or_else(|why| Line::Bad(number, why)));
        }
    }

    pub fn finish(&mut self) -> io::Result<Summary> {
        if let Some((count, first)) = self.expired.take() {
            self.warn_of_file(&format!(
                "expired rows are left out ({count}, the first is {first}): --ttl imports all rows with a new time to live"
            ));
        } else if self.sent == 0 && self.is_open {
            self.warn_of_file("the file has no rows");
        } else if let Some(advice) = self.if_single.take().filter(|_| self.sent == 1) {
            let why = format!("the whole file is one row: {advice}");
            // Otherwise that row is a bad line.
            match self.summary.is_numbered {
                true => self.refuse_file(why + "; --key FIELD stores it as one"),
                false => self.warn_of_file(&why),
            }
        }
        match self.refusal.take() {
            Some(why) => Err(problem(why)),
            None => Ok(std::mem::take(&mut self.summary)),
        }
    }

    fn test_charset(&mut self, number: u64, text: &[u8]) {
        let Some(charset) = self.untested_charset.take_if(|_| !text.is_ascii()) else { return };
        let Ok(text) = std::str::from_utf8(text) else { return };
        if charset.has_misread_utf8(text) {
            let word = text.split([' ', '"']).find(|word| !word.is_ascii()).unwrap_or(text);
            let why = "looks like UTF-8 that is read in another encoding: leave out --encoding";
            self.refuse(number, word.as_bytes(), why);
        }
    }

    fn check_no_break_space(&mut self, number: u64, record: &[u8]) {
        if !record.is_ascii()
            && let Some(at) = memchr::memmem::find(record, NO_BREAK_SPACE.as_bytes())
        {
            let start = memchr::memrchr(b'"', &record[..at]).map_or(0, |quote| quote + 1);
            let text = record[start..].split(|byte| *byte == b'"').next().unwrap_or_default();
            let why = "is stored with its no-break space, which SQL does not take for a space";
            self.warn(("no-break space", 0), number, text, why);
        }
    }

    fn checked(
        &mut self,
        number: u64,
        key: Vec<u8>,
        value: Vec<u8>,
        kind: ValueKind,
    ) -> Result<Line, String> {
        let options = self.options;
        let prefix = &options.prefix[..];
        if key.is_empty() {
            if prefix.is_empty() || !options.is_list() {
                return Err("the key is empty".to_owned());
            }
            self.warn(("empty key", 0), number, prefix, "is the whole key: the row has none");
        }
        self.test_charset(number, &key);
        self.test_charset(number, &value);
        let key = if prefix.is_empty() { key } else { [prefix, &key[..]].concat() };
        for (what, size, max) in
            [("key", key.len(), KEY_BYTES_MAX), ("value", value.len(), VALUE_BYTES_MAX)]
        {
            if size > max {
                return Err(format!("the {what} has {size} bytes; the limit is {max}"));
            }
        }
        if options.record && options.trim.is_none() {
            self.check_no_break_space(number, &value);
        }
        // Without spare capacity, which the bounds of queues would not count.
        Ok(Line::Row(
            number,
            Key::from(key),
            Bytes::from(value.into_boxed_slice()),
            kind,
            self.deadline,
        ))
    }
}
