//! JSON whose objects are not one per line: an array, or indented objects one after the other.
//!
//! One object at a time is in memory. A syntax error ends the file, because the next object cannot be found.

use crate::file_lines::LINE_BYTES_MAX;
use crate::input::Input;
use crate::json_object::{Objects, compact};
use crate::json_wrapper::{ADVICE, Items};
use crate::message::problem;
use crate::sink::Sink;
use serde::de::{DeserializeSeed, Error};
use serde_json::value::RawValue;
use std::cell::Cell;
use std::io::{self, Read};

/// Whether a file with this beginning is an array of objects.
pub fn is_array(head: &[u8]) -> bool {
    let rest = head.trim_ascii_start().strip_prefix(b"[");
    rest.is_some_and(|rest| matches!(rest.trim_ascii_start(), [] | [b'{' | b']', ..]))
}

/// Sends the objects of an array, or else of a sequence. `skipped` lines of the file are before `input`.
pub fn read(input: Input<'_>, in_array: bool, skipped: u64, sink: &mut Sink<'_>) -> io::Result<()> {
    let progress = Progress { line: Cell::new(1), bytes: Cell::new(0) };
    // Empty lines in place of the skipped ones keep the line numbers of the parser right.
    let input = io::repeat(b'\n').take(skipped).chain(input);
    let counted = Counted { input: io::BufReader::new(input), progress: &progress };
    let mut parser = serde_json::Deserializer::from_reader(counted);
    let (objects, mut count) = (Objects::new(sink.options), 0_u64);
    let rows_at = sink.options.rows_at.as_deref();
    let mut send = |raw: &RawValue| {
        let text = raw.get().as_bytes();
        let breaks = memchr::memchr_iter(b'\n', text).count() as u64;
        let number = progress.line.get() - breaks;
        // The indentation of the file is no part of a value.
        let row = match breaks {
            0 => objects.row(number, text, sink),
            _ => objects.row(number, &compact(raw.get()), sink),
        };
        count += 1;
        progress.bytes.set(0);
        let row = row.map_err(|why| format!("item {count}: {why}"));
        sink.send_typed(number, row);
        sink.is_open
    };
    let parsed: serde_json::Result<()> = if let Some(path) = rows_at {
        // Several responses can follow each other.
        loop {
            if let Err(error) = (Items { path, send: &mut send }).deserialize(&mut parser) {
                break Err(error);
            }
            match parser.end() {
                Err(error) if error.is_syntax() => {}
                ended => break ended,
            }
        }
    } else if in_array {
        Items { path: "", send: &mut send }.deserialize(&mut parser).and_then(|()| parser.end())
    } else {
        parser.into_iter::<Box<RawValue>>().try_for_each(|raw| {
            let raw = raw?;
            if send(&raw) { Ok(()) } else { Err(serde_json::Error::custom("stopped")) }
        })
    };
    match parsed {
        Err(error) if sink.is_open => Err(explained(error)),
        _ => Ok(()),
    }
}

fn explained(error: serde_json::Error) -> io::Error {
    if error.is_io() {
        error.into()
    } else if error.is_data() {
        problem(format!("--rows-at leads to no array: {error}"))
    } else if error.is_eof() {
        problem(format!("the JSON is truncated: {error}"))
    } else if error.to_string().contains("unicode") {
        problem(format!("the JSON is not UTF-8, so name its --encoding: {error}"))
    } else {
        problem(format!("the JSON is invalid: {error}"))
    }
}

struct Progress {
    line: Cell<u64>,
    /// Bytes since the last object.
    bytes: Cell<usize>,
}

/// Counts what the parser reads, which is one byte at a time, and limits the size of an object.
struct Counted<'a, R> {
    input: R,
    progress: &'a Progress,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Progress { line, bytes } = self.progress;
        if bytes.get() > LINE_BYTES_MAX {
            let why = format!(
                "line {}: an item is longer than {LINE_BYTES_MAX} bytes: {ADVICE}",
                line.get()
            );
            return Err(problem(why));
        }
        let count = self.input.read(into)?;
        bytes.set(bytes.get() + count);
        line.set(line.get() + into[..count].iter().filter(|byte| **byte == b'\n').count() as u64);
        Ok(count)
    }
}
