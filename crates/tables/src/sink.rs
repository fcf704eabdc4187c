//! Checks the rows of all formats, and passes them and the messages to the caller.

use crate::duplicates::SeenKeys;
use crate::message::quoted;
use crate::options::Options;
use bytes::Bytes;
use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, ValueKind};

/// Number of columns that get the same warning.
const WARNED_COLUMNS_MAX: usize = 10;

/// A row or an error, each with the number of its first line, from 1.
#[derive(Debug)]
pub enum Line {
    /// A key and its value, with the type of the value.
    Row(u64, Key, Bytes, ValueKind),
    /// Why the line is left out.
    Bad(u64, String),
}

impl Line {
    /// Bytes of its key and value, or of its error.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Row(_, key, value, _) => key.len() + value.len(),
            Self::Bad(_, why) => why.len(),
        }
    }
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
    seen: Option<SeenKeys>,
}

impl<'a> Sink<'a> {
    pub fn new(
        options: &'a Options,
        send: &'a mut dyn FnMut(Line) -> bool,
        note: &'a mut dyn FnMut(&str),
    ) -> Self {
        // In a plain list of keys and values, a key that occurs again is an update. In a table it means that the
        // selected columns do not identify a row.
        let is_table = options.record || options.selected().next().is_some();
        let (recognized, warned) = (Vec::new(), Vec::new());
        let seen = is_table.then(SeenKeys::default);
        Self { options, send, note, is_open: true, sent: 0, recognized, warned, seen }
    }

    /// Says once how the file differs from the plain form of its format.
    pub fn recognized(&mut self, what: &str) {
        if !self.recognized.iter().any(|said| said == what) {
            self.recognized.push(what.to_owned());
            (self.note)(&format!("recognized: {what}"));
        }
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
        if self.is_open {
            let line = parsed.and_then(|(key, value, kind)| self.checked(number, key, value, kind));
            self.sent += 1;
            self.is_open = (self.send)(line.unwrap_or_else(|why| Line::Bad(number, why)));
        }
    }

    pub fn finish(&mut self) {
        if self.sent == 0 {
            (self.note)("warning: the file has no rows");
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
        let key = if prefix.is_empty() { key } else { [prefix, &key[..]].concat() };
        for (what, size, max) in
            [("key", key.len(), KEY_BYTES_MAX), ("value", value.len(), VALUE_BYTES_MAX)]
        {
            if size > max {
                return Err(format!("the {what} has {size} bytes; the limit is {max}"));
            }
        }
        if self.seen.as_mut().is_some_and(|seen| seen.repeats(&key)) {
            self.seen = None;
            let why = "is also the key of an earlier row, and only the last row of a key is kept: \
                       --key-template builds keys from several columns";
            self.warn(("repeated key", 0), number, &key, why);
        }
        // Without spare capacity, which the bounds of queues would not count.
        Ok(Line::Row(number, Key::from(key), Bytes::from(value.into_boxed_slice()), kind))
    }
}
