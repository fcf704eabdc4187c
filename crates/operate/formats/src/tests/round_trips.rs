//! Random rows, written by other libraries in random forms, are read back unchanged.

use super::{gzip, outcome_of_stream, piped, utf16, zstd_of};
use crate::{Format, Options, Thousands};
use fastrand::Rng;
use serde_json::json;
use std::io::{self, Read};

const SEEDS: u64 = 300;
const PARTS: [&str; 17] = [
    "a", "7", "1,300", " ", ",", ";", "|", "\"", "\\", "{", "[", "é", "🌲", "Total", "\t", "\n",
    "\r",
];

/// Keys, which are not empty, and values.
fn random_rows(rng: &mut Rng, parts: &[&str]) -> Vec<[String; 2]> {
    let mut cell = |least: usize| -> String {
        let count = rng.usize(least..5);
        (0..count).map(|_| parts[rng.usize(..parts.len())]).collect()
    };
    (0..6).map(|_| [cell(1), cell(0)]).collect()
}

/// Returns a few bytes at a time, as a pipe may.
struct Trickle<'a>(&'a [u8], Rng);

impl Read for Trickle<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.1.usize(1..9).min(into.len());
        self.0.read(&mut into[..count])
    }
}

#[track_caller]
fn assert_read_back(mut rng: Rng, options: &Options, text: &str, rows: &[[String; 2]]) {
    let file = match rng.u8(..4) {
        0 => gzip(text),
        1 => zstd_of(text),
        2 => utf16(&format!("\u{feff}{text}")),
        _ => text.as_bytes().to_vec(),
    };
    let expected: Vec<_> = rows.iter().map(|row| row.join("=")).collect();
    let options = &Options { skip_total: Some(false), ..options.clone() };
    assert_eq!(outcome_of_stream(options, Trickle(&file, rng)).0, expected, "{text:?}");
}

#[test]
fn csv_of_any_dialect_is_read_back() {
    for mut rng in (0..SEEDS).map(Rng::with_seed) {
        let rows = random_rows(&mut rng, &PARTS);
        let separator = b",;\t|"[rng.usize(..4)];
        let end = ["\n", "\r\n", "\r"][rng.usize(..3)];
        let style = if rng.bool() { csv::QuoteStyle::Always } else { csv::QuoteStyle::Necessary };
        let mut text = if rng.bool() { format!("Trees{end}{end}") } else { String::new() };
        let header = ["Key".to_owned(), "Value".to_owned()];
        for row in std::iter::once(&header).chain(&rows) {
            let mut writer = csv::WriterBuilder::new()
                .delimiter(separator)
                .quote_style(style)
                .from_writer(Vec::<u8>::new());
            writer.write_record(row).unwrap();
            let line = String::from_utf8(writer.into_inner().unwrap()).unwrap();
            text.push_str(line.strip_suffix('\n').unwrap());
            text.push_str(end);
        }
        let options =
            Options { format: Some(Format::Csv), thousands: Some(Thousands::None), ..piped() };
        assert_read_back(rng, &options, &text, &rows);
    }
}

#[test]
fn tsv_is_read_back_whatever_its_cells_resemble() {
    for mut rng in (0..SEEDS).map(Rng::with_seed) {
        let rows = random_rows(&mut rng, &PARTS[..PARTS.len() - 3]);
        let lines: Vec<_> = rows.iter().map(|row| row.join("\t")).collect();
        let text = lines.join(["\n", "\r\n", "\r"][rng.usize(..3)]);
        assert_read_back(rng, &piped(), &text, &rows);
    }
}

#[test]
fn json_of_any_layout_is_read_back() {
    for mut rng in (0..SEEDS).map(Rng::with_seed) {
        let rows = random_rows(&mut rng, &PARTS);
        let objects: Vec<_> =
            rows.iter().map(|[key, value]| json!({"key": key, "value": value})).collect();
        let text = match rng.u8(..3) {
            0 => serde_json::to_string(&objects).unwrap(),
            1 => serde_json::to_string_pretty(&objects).unwrap(),
            _ => objects.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"),
        };
        assert_read_back(rng, &piped(), &text, &rows);
    }
}
