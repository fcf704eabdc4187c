//! Reads a file line by line, with a size limit per line.

use crate::input::Input;
use crate::message::problem;
use crate::options::LineEnds;
use std::io::{self, BufRead};

/// Size limit of a line: enough for a row of the largest key and value with JSON escapes.
pub const LINE_BYTES_MAX: usize = 16 << 20;
/// The search for the end of a line that is too long stops after this many further bytes: it may have none.
const DROPPED_BYTES_MAX: usize = 48 << 20;

/// One line.
pub struct FileLine<'a> {
    /// Line number in the file, from 1; empty lines count.
    pub number: u64,
    /// The line without its end.
    pub text: &'a [u8],
    pub end: &'a [u8],
    /// Whether the line exceeds [`LINE_BYTES_MAX`]. Then `text` may be incomplete.
    pub is_cut: bool,
}

/// The place between two lines. Valid until [`FileLines::release`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Position {
    /// Bytes since the last release.
    pub bytes: usize,
    /// Number of lines of the file before it.
    pub lines: u64,
}

/// Reads a file line by line. Lines can be read again until they are released.
pub struct FileLines<'a> {
    input: Input<'a>,
    ends: LineEnds,
    has_ended: bool,
    buffer: Vec<u8>,
    /// Bytes at the start of the buffer that are no longer needed.
    released: usize,
    /// Number of lines of the file that cannot be read again.
    released_lines: u64,
    position: Position,
}

impl<'a> FileLines<'a> {
    pub fn new(input: Input<'a>, ends: LineEnds) -> Self {
        let position = Position::default();
        Self {
            input,
            ends,
            has_ended: false,
            buffer: Vec::new(),
            released: 0,
            released_lines: 0,
            position,
        }
    }

    /// Sets the number of lines of the file that are before the input.
    pub fn count_from(&mut self, lines: u64) {
        self.position.lines = lines;
        self.released_lines = lines;
    }

    pub fn position(&self) -> Position {
        self.position
    }

    pub fn go_to(&mut self, position: Position) {
        self.position = position;
    }

    /// Frees the lines before the current position.
    pub fn release(&mut self) {
        self.released += std::mem::take(&mut self.position.bytes);
        self.released_lines = self.position.lines;
    }

    /// Returns to the first line that was not released.
    pub fn rewind(&mut self) {
        self.position = Position { bytes: 0, lines: self.released_lines };
    }

    /// The rest of the file, from the current position.
    pub fn into_input(mut self) -> Input<'a> {
        let unread = io::Cursor::new(self.buffer.split_off(self.start()));
        if self.has_ended {
            return Box::new(unread);
        }
        Box::new(io::Read::chain(unread, self.input))
    }

    /// The next line; `None` at the end of the file.
    pub fn next_line(&mut self) -> io::Result<Option<FileLine<'_>>> {
        let length = self.next_length()?;
        if length == 0 {
            return Ok(None);
        }
        let start = self.start();
        self.position.bytes += length;
        self.position.lines += 1;
        let line = &self.buffer[start..start + length];
        let text = without_last(line, b'\n');
        let is_cut = text.len() > LINE_BYTES_MAX;
        let text = without_last(text, b'\r');
        Ok(Some(FileLine { number: self.position.lines, text, end: &line[text.len()..], is_cut }))
    }

    fn start(&self) -> usize {
        self.released + self.position.bytes
    }

    /// Reads until the buffer has the next line. Returns its length there, with its end.
    fn next_length(&mut self) -> io::Result<usize> {
        let (mut length, mut dropped) = (0_usize, 0_usize);
        loop {
            let rest = &self.buffer[self.start() + length..];
            let end = match self.ends {
                LineEnds::Lf => memchr::memchr(b'\n', rest),
                LineEnds::Cr => memchr::memchr2(b'\n', b'\r', rest),
            };
            if let Some(end) = end {
                length += end + 1;
                if rest[end] == b'\n' {
                    return Ok(length);
                }
                if end + 1 == rest.len() {
                    self.fill()?;
                }
                let next = self.buffer.get(self.start() + length);
                return Ok(length + usize::from(next == Some(&b'\n')));
            }
            length += rest.len();
            if length > LINE_BYTES_MAX {
                dropped += length - (LINE_BYTES_MAX + 1);
                length = LINE_BYTES_MAX + 1;
                self.buffer.truncate(self.start() + length);
            }
            if dropped > DROPPED_BYTES_MAX {
                return Err(problem(format!("line {}: {}", self.position.lines + 1, too_long())));
            }
            if self.has_ended {
                return Ok(length);
            }
            self.fill()?;
        }
    }

    fn fill(&mut self) -> io::Result<()> {
        self.buffer.drain(..self.released);
        self.released = 0;
        while !self.has_ended {
            match self.input.fill_buf() {
                Ok(bytes) => {
                    let count = bytes.len();
                    self.buffer.extend_from_slice(bytes);
                    self.input.consume(count);
                    self.has_ended = count == 0;
                    break;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Removes a trailing `byte`. Unlike `strip_suffix`, this never calls `memcmp`.
fn without_last(text: &[u8], byte: u8) -> &[u8] {
    match text {
        [rest @ .., last] if *last == byte => rest,
        _ => text,
    }
}

/// The error of a truncated line.
pub fn too_long() -> String {
    format!("the line is longer than {LINE_BYTES_MAX} bytes")
}
