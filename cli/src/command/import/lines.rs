//! Reads the rows of a file in any format.

use super::columns::{Columns, Line};
use super::file_lines::FileLines;
use super::{jsonl, separated};
use crate::args::FileFormat;
use std::io::{BufReader, Read};
use std::path::Path;

/// The format that matches the extension of a file; by default tsv.
pub fn by_name(file: &Path) -> FileFormat {
    let extension = file.extension().and_then(|e| e.to_str()).unwrap_or_default();
    match extension.to_ascii_lowercase().as_str() {
        "csv" => FileFormat::Csv,
        "jsonl" | "ndjson" | "json" => FileFormat::Jsonl,
        _ => FileFormat::Tsv,
    }
}

/// Calls `send` for every row of `input`, until it returns `false`.
pub fn read(
    input: Box<dyn Read + Send>,
    columns: &Columns,
    send: impl FnMut(Line) -> bool,
) -> std::io::Result<()> {
    let file = FileLines::new(BufReader::new(input));
    match columns.format {
        FileFormat::Jsonl => jsonl::read(file, columns, send),
        FileFormat::Csv => separated::read_csv(file, columns, send),
        FileFormat::Tsv => separated::read_tsv(file, columns, send),
    }
}

#[cfg(test)]
pub mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::text::Encoding;
    use isotherm_types::limits;

    /// Reads `text`. Returns rows as `key=value` with escaped bytes, and bad lines with their numbers.
    pub fn lines_of(
        format: FileFormat,
        key: Option<&str>,
        value: Option<&str>,
        text: &[u8],
    ) -> Vec<Result<String, (u64, String)>> {
        let columns = Columns {
            format,
            key: key.map(str::to_owned),
            value: value.map(str::to_owned),
            prefix: bytes::Bytes::from_static(b"p/"),
            encoding: Encoding::Text,
        };
        let (sender, queue) = std::sync::mpsc::channel();
        let text = std::io::Cursor::new(text.to_vec());
        read(Box::new(text), &columns, |line| sender.send(line).is_ok()).unwrap();
        drop(sender);
        std::iter::from_fn(|| queue.try_recv().ok())
            .map(|line| match line {
                Line::Row(_, k, v) => Ok(format!("{}={}", k.escape_ascii(), v.escape_ascii())),
                Line::Bad(number, why) => Err((number, why)),
            })
            .collect()
    }

    /// The same with default columns, and without the error texts.
    pub fn numbers_of(format: FileFormat, text: &str) -> Vec<Result<String, u64>> {
        let lines = lines_of(format, None, None, text.as_bytes());
        lines.into_iter().map(|line| line.map_err(|(number, _)| number)).collect()
    }

    #[test]
    fn format_follows_extension_regardless_of_case() {
        for (name, format) in [
            ("X.CSV", FileFormat::Csv),
            ("x.csv", FileFormat::Csv),
            ("a.b.NDJSON", FileFormat::Jsonl),
            ("x.Json", FileFormat::Jsonl),
            ("x.tsv", FileFormat::Tsv),
            ("csv", FileFormat::Tsv),
        ] {
            assert_eq!(by_name(Path::new(name)), format, "{name}");
        }
    }

    #[test]
    fn byte_order_mark_at_start_of_file_is_skipped() {
        for (format, text) in [
            (FileFormat::Tsv, "\u{feff}a\t1\n"),
            (FileFormat::Csv, "\u{feff}key,value\na,1\n"),
            (FileFormat::Csv, "\u{feff}\"key\",value\na,1\n"),
            (FileFormat::Jsonl, "\u{feff}{\"key\":\"a\",\"value\":\"1\"}\n"),
        ] {
            assert_eq!(numbers_of(format, text), [Ok("p/a=1".into())], "{text}");
        }
        let inside = "a\t\u{feff}1\n";
        let found = numbers_of(FileFormat::Tsv, inside);
        assert_eq!(found, [Ok("p/a=\\xef\\xbb\\xbf1".into())], "elsewhere it is part of the value");
    }

    #[test]
    fn too_long_line_is_reported_and_later_lines_are_read() {
        let long = "x".repeat(limits::VALUE_BYTES_MAX + 1);
        let endless = "y".repeat(super::super::file_lines::LINE_BYTES_MAX + 7);
        let text = format!("a\t1\nb\t{long}\nc\t{endless}\nd\t4\n");
        let found = numbers_of(FileFormat::Tsv, &text);
        assert_eq!(found, [Ok("p/a=1".into()), Err(2), Err(3), Ok("p/d=4".into())]);
    }
}
