//! Tests of whole files.
#![allow(clippy::unwrap_used)]

mod ambiguities;
mod any_format;
mod bounds;
mod forms;
mod json_lines;
mod missing;
mod numbered;
mod parquet_files;
mod plain_tables;
mod problems;
mod records;
mod resemblance;
mod round_trips;
mod types;
mod workbooks;

use crate::{DataProfile, Format, Line, Options, Summary, read};
use std::io::{self, Read, Write};
use std::sync::Arc;

fn csv() -> Options {
    Options { format_by_name: Some(Format::Csv), ..Options::default() }
}

/// As for standard input, which is TSV by default.
fn piped() -> Options {
    Options::default()
}

fn record_by(key: &str) -> Options {
    Options { record: true, key: Some(key.to_owned()), ..Options::default() }
}

/// A file that `fixtures/make.py` has written.
fn fixture(name: &str) -> Vec<u8> {
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    std::fs::read(format!("{package}/fixtures/{name}")).unwrap()
}

/// Reads a file twice, as an import does.
pub fn read_profiled(
    file: &[u8],
    options: &Options,
    send: impl FnMut(Line) -> bool,
    note: impl FnMut(&str),
) -> io::Result<Summary> {
    let mut profile = DataProfile::clone(&options.profile);
    profile.add_file(file, options)?;
    read(file, &Options { profile: Arc::new(profile), ..options.clone() }, send, note)
}

fn summary_of(options: &Options, file: &[u8]) -> Summary {
    read_profiled(file, options, |_| true, |_| {}).unwrap()
}

#[track_caller]
fn refusal(options: Options, file: &[u8]) -> String {
    read_profiled(file, &options, |_| true, |_| {}).unwrap_err().to_string()
}

/// Asserts that the file is refused, and a part of the message.
#[track_caller]
fn expect_refusal(options: Options, file: impl AsRef<[u8]>, cause: &str) {
    let why = refusal(options, file.as_ref());
    assert!(why.contains(cause), "{why}");
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn zstd_of(text: &str) -> Vec<u8> {
    zstd::encode_all(text.as_bytes(), 1).unwrap()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Rows as `key=value` and bad lines as `line N: why`; then all notes.
#[track_caller]
fn outcome_of(options: &Options, file: &[u8]) -> (Vec<String>, String) {
    let mut profile = DataProfile::clone(&options.profile);
    profile.add_file(file, options).unwrap();
    outcome_of_stream(&Options { profile: Arc::new(profile), ..options.clone() }, file)
}

/// The same without a profile.
#[track_caller]
fn outcome_of_stream(options: &Options, input: impl Read) -> (Vec<String>, String) {
    let (mut rows, mut notes) = (Vec::new(), Vec::<String>::new());
    let send = |line: Line| {
        rows.push(match line {
            Line::Row(_, key, value, ..) => {
                format!("{}={}", String::from_utf8_lossy(&key), String::from_utf8_lossy(&value))
            }
            Line::Bad(number, why) => format!("line {number}: {why}"),
        });
        true
    };
    read(input, options, send, |note| notes.push(note.to_owned())).unwrap();
    (rows, notes.join("\n"))
}

/// Asserts the rows of a file, and a part of its notes. An empty `note` means that there is none.
#[track_caller]
fn expect(options: Options, file: impl AsRef<[u8]>, rows: &[&str], note: &str) {
    let (found, notes) = outcome_of(&options, file.as_ref());
    assert_eq!(found, rows, "{notes}");
    assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{notes:?}");
}

/// Reads `text`. Returns rows as `key=value` with escaped bytes, and bad lines with their numbers. A problem of the
/// whole file counts as line 1.
fn lines_of(
    format: Format,
    key: Option<&str>,
    value: Option<&str>,
    text: &[u8],
) -> Vec<Result<String, (u64, String)>> {
    let options = Options {
        format: Some(format),
        key: key.map(str::to_owned),
        value: value.map(str::to_owned),
        prefix: bytes::Bytes::from_static(b"p/"),
        ..Options::default()
    };
    let mut lines = Vec::new();
    let send = |line: Line| {
        lines.push(match line {
            Line::Row(_, k, v, ..) => Ok(format!("{}={}", k.escape_ascii(), v.escape_ascii())),
            Line::Bad(number, why) => Err((number, why)),
        });
        true
    };
    if let Err(error) = read(text, &options, send, |_| {}) {
        lines.push(Err((1, error.to_string())));
    }
    lines
}

/// The same with default columns, and without the error texts.
fn numbers_of(format: Format, text: &str) -> Vec<Result<String, u64>> {
    let lines = lines_of(format, None, None, text.as_bytes());
    lines.into_iter().map(|line| line.map_err(|(number, _)| number)).collect()
}
