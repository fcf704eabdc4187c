//! Checks the rows of all formats, and passes them and the messages to the caller.

use crate::column_type::ColumnType;
use crate::duplicates::SeenKeys;
use crate::evidence::Survey;
use crate::message::quoted;
use crate::options::{CellEncoding, Charset, Options};
use bytes::Bytes;
use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, Timestamp, ValueKind};
use std::time::UNIX_EPOCH;

/// Number of columns that get the same warning.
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
    /// Number of rows that have the key of an earlier row.
    pub repeated: u64,
    /// Whether `repeated` is a lower bound, because there were too many keys to remember.
    pub may_repeat_more: bool,
    /// Whether keys contain the numbers of their rows.
    pub is_numbered: bool,
    /// The types of the columns, if a table was read as records.
    pub columns: Vec<ColumnType>,
    /// The result of a reading for [`survey`](crate::survey).
    pub survey: Survey,
}

/// The key without the prefix and the value, or the error of a bad line.
pub type Parsed = Result<(Vec<u8>, Vec<u8>), String>;

/// The same with the type of the value.
pub type Typed = Result<(Vec<u8>, Vec<u8>, ValueKind), String>;

/// The kind of a warning, and its column.
pub type Topic = (&'static str, usize);

pub struct Sink<'a> {
    pub options: &'a Options,
    send: &'a mut dyn FnMut(Line) -> bool,
    note: &'a mut dyn FnMut(&str),
    /// Whether the caller wants more lines.
    pub is_open: bool,
    /// Number of lines that were sent, good or bad.
    pub sent: u64,
    recognized: Vec<String>,
    warned: Vec<Topic>,
    /// Number of the row that is being parsed, from 1. Bad rows count, so that correcting one changes no other key.
    pub row: u64,
    /// Number of the rows of earlier files.
    pub rows_before: u64,
    /// When that row expires.
    pub deadline: Option<Timestamp>,
    /// Number of rows that were left out for their deadline, and the first key in quotes.
    expired: Option<(u64, String)>,
    /// `None` if the keys cannot repeat.
    pub seen: Option<SeenKeys>,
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
        let are_unique = options.key_template.is_some() && options.may_number_rows();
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
            seen: (!are_unique).then(SeenKeys::default),
            summary: Summary::default(),
            if_single: None,
            untested_charset: options.charset.filter(|_| options.cells == CellEncoding::Text),
        }
    }

    /// What identifies the current row among those of all imports. It sorts in the order of the rows.
    pub fn row_number(&mut self) -> String {
        let id = self.options.import_id;
        // Said before the first row is written: a killed import prints no summary.
        if !std::mem::replace(&mut self.summary.is_numbered, true) && id != 0 {
            (self.note)(&format!(
                "the rows are numbered: importing them again adds them again, except with --resume {id}"
            ));
        }
        format!("{id}-{:010}", self.rows_before + self.row)
    }

    /// Says once how the file differs from the plain form of its format.
    pub fn recognized(&mut self, what: &str) {
        if !self.recognized.iter().any(|said| said == what) {
            self.recognized.push(what.to_owned());
            (self.note)(&format!("recognized: {what}"));
        }
    }

    /// The same for a column, of which there can be too many to name.
    pub fn recognized_in(&mut self, topic: Topic, what: &str) {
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
    pub fn is_new(&self, topic: Topic) -> bool {
        !self.warned.contains(&topic)
            && self.warned.iter().filter(|warned| warned.0 == topic.0).count() < WARNED_COLUMNS_MAX
    }

    /// Warns about `text` in a line, once for each topic.
    pub fn warn(&mut self, topic: Topic, number: u64, text: &[u8], why: &str) {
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
            // Writing it would delete its key, which may have a newer value.
            self.expired.get_or_insert_with(|| (0, quoted(key))).0 += 1;
        } else if self.is_open {
            let line = parsed.and_then(|(key, value, kind)| self.checked(number, key, value, kind));
            self.sent += 1;
            self.is_open = (self.send)(line.unwrap_or_else(|why| Line::Bad(number, why)));
        }
        self.deadline = None;
    }

    pub fn finish(&mut self) -> Summary {
        if let Some((count, first)) = self.expired.take() {
            self.warn_of_file(&format!(
                "expired rows are left out ({count}, the first is {first}): --ttl imports all rows with a new time to live"
            ));
        } else if self.sent == 0 {
            self.warn_of_file("the file has no rows");
        } else if let Some(advice) = self.if_single.take().filter(|_| self.sent == 1) {
            self.warn_of_file(&format!("the whole file is one row: {advice}"));
        }
        let may_repeat_more = self.seen.as_ref().is_some_and(SeenKeys::may_have_missed);
        Summary { may_repeat_more, ..std::mem::take(&mut self.summary) }
    }

    fn test_charset(&mut self, number: u64, text: &[u8]) {
        let Some(charset) = self.untested_charset.take_if(|_| !text.is_ascii()) else { return };
        let Ok(text) = std::str::from_utf8(text) else { return };
        if charset.has_misread_utf8(text) {
            let word = text.split([' ', '"']).find(|word| !word.is_ascii()).unwrap_or(text);
            let why = "looks like UTF-8 that is read in another encoding: leave out --encoding";
            self.warn(("charset", 0), number, word.as_bytes(), why);
        }
    }

    fn count_repetition(&mut self, number: u64, key: &[u8]) {
        self.summary.repeated += 1;
        // In a plain list of keys and values, a key that occurs again is an update. In a table it means that the
        // selected columns do not identify a row.
        if self.options.record || self.options.selected().next().is_some() {
            let why = "is also the key of an earlier row, and only the last row of a key is kept: \
                       --key-template builds keys from several columns, and from {} for the number of the row";
            self.warn(("repeated key", 0), number, key, why);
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
            if prefix.is_empty() || options.record {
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
        if self.seen.as_mut().is_some_and(|seen| seen.repeats(&key)) {
            self.count_repetition(number, &key);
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
