//! Finds the records of the formats text and CSV.

use super::record::{Found, Record, malformed};
use crate::copy::{CopyFormat, CopyOptions};
use crate::error::PgError;

const END_MARKER: &[u8] = b"\\.";
/// Spreadsheets begin a file with it. It would become a part of the first value, which is often a key.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The search for the end of a record. It goes on where it has stopped, so small pieces of a long record cost no more than a large one.
#[derive(Debug, Default)]
pub(super) struct Lines {
    has_begun: bool,
    searched: usize,
    is_quoted: bool,
    /// How the first line has ended. Another ending shows a value whose line break is not protected.
    ending: Option<&'static [u8]>,
}

impl Lines {
    /// Reads at most `width` fields and one more. `is_last` says that nothing will follow `data`.
    pub fn next(
        &mut self,
        data: &[u8],
        is_last: bool,
        (options, width): (&CopyOptions, usize),
        record: &mut Record,
    ) -> Result<Found, PgError> {
        if !self.has_begun {
            if data.len() < BYTE_ORDER_MARK.len() && !is_last {
                return Ok(Found::Incomplete);
            }
            self.has_begun = true;
            if data.starts_with(BYTE_ORDER_MARK) {
                return Ok(Found::Skipped(BYTE_ORDER_MARK.len()));
            }
        }
        let Some((length, ending)) = self.line(data, is_last, options)? else {
            return Ok(Found::Incomplete);
        };
        self.searched = 0;
        let mut line = &data[..length];
        if line == END_MARKER {
            return Ok(Found::End(length + ending));
        }
        record.clear();
        while record.fields.len() <= width {
            let used = match options.layout {
                CopyFormat::Csv => csv_field(line, options, &mut record.bytes),
                _ => text_field(line, options.delimiter, &mut record.bytes)?,
            };
            record.end_field(line[..used] == *options.null.as_bytes());
            let Some(rest) = line.get(used + 1..) else { break };
            line = rest;
        }
        Ok(Found::Row(length + ending))
    }

    /// The line breaks in `bytes`, which end with a record.
    pub fn count(&self, bytes: &[u8]) -> u64 {
        let mark = if self.ending == Some(b"\r".as_slice()) { b'\r' } else { b'\n' };
        bytes.iter().filter(|byte| **byte == mark).count() as u64
    }

    /// The lengths of the first record and of its ending.
    fn line(
        &mut self,
        data: &[u8],
        is_last: bool,
        options: &CopyOptions,
    ) -> Result<Option<(usize, usize)>, PgError> {
        let is_csv = options.layout == CopyFormat::Csv;
        while let Some(&byte) = data.get(self.searched) {
            let next = data.get(self.searched + 1).copied();
            let escapes =
                if is_csv { self.is_quoted && byte == options.escape } else { byte == b'\\' };
            if (escapes || byte == b'\r') && next.is_none() && !is_last {
                return Ok(None);
            }
            if escapes && (!is_csv || next == Some(options.quote) || next == Some(options.escape)) {
                self.searched += 1;
            } else if is_csv && byte == options.quote {
                self.is_quoted = !self.is_quoted;
            } else if !self.is_quoted && matches!(byte, b'\r' | b'\n') {
                let ending: &'static [u8] = match (byte, next) {
                    (b'\n', _) => b"\n",
                    (_, Some(b'\n')) => b"\r\n",
                    _ => b"\r",
                };
                if *self.ending.get_or_insert(ending) != ending {
                    let name = if byte == b'\n' { "newline" } else { "carriage return" };
                    let advice =
                        if is_csv { "quote such a value" } else { "write \\n or \\r in a value" };
                    return Err(malformed(format!(
                        "literal {name} found in data: end all lines as the first one, and {advice}"
                    )));
                }
                return Ok(Some((self.searched, ending.len())));
            }
            self.searched += 1;
        }
        if is_last && self.is_quoted {
            return Err(malformed("unterminated CSV quoted field"));
        }
        Ok((is_last && !data.is_empty()).then_some((data.len(), 0)))
    }
}

/// Appends the first field of `line`, and returns its length there.
fn csv_field(line: &[u8], options: &CopyOptions, out: &mut Vec<u8>) -> usize {
    let (mut at, mut is_quoted) = (0, false);
    while let Some(&byte) = line.get(at) {
        let protected =
            line.get(at + 1).filter(|next| [options.quote, options.escape].contains(next));
        match protected {
            Some(next) if is_quoted && byte == options.escape => {
                out.push(*next);
                at += 1;
            }
            _ if byte == options.quote => is_quoted = !is_quoted,
            _ if byte == options.delimiter && !is_quoted => break,
            _ => out.push(byte),
        }
        at += 1;
    }
    at
}

/// Like [`csv_field`], for the format with backslashes.
fn text_field(line: &[u8], delimiter: u8, out: &mut Vec<u8>) -> Result<usize, PgError> {
    // The value and the count of the first digits.
    let number = |bytes: &[u8], radix: u32, most: usize| {
        let digits = bytes.iter().take(most).map_while(|byte| char::from(*byte).to_digit(radix));
        digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1))
    };
    let mut at = 0;
    loop {
        let (byte, length) = match &line[at..] {
            [] | [b'\\'] => return Ok(line.len()),
            [b'\\', b'.', ..] => {
                return Err(malformed(
                    "end-of-copy marker is not alone on its line: write a backslash twice",
                ));
            }
            [b'\\', b'0'..=b'7', ..] => {
                let (code, count) = number(&line[at + 1..], 8, 3);
                (code as u8, 1 + count)
            }
            [b'\\', b'x', digit, ..] if digit.is_ascii_hexdigit() => {
                let (code, count) = number(&line[at + 2..], 16, 2);
                (code as u8, 2 + count)
            }
            [b'\\', byte, ..] => {
                let control = b"btnvfr".iter().position(|letter| letter == byte);
                (control.map_or(*byte, |index| 8 + index as u8), 2)
            }
            [byte, ..] if *byte == delimiter => return Ok(at),
            [byte, ..] => (*byte, 1),
        };
        out.push(byte);
        at += length;
    }
}
