//! What all formats share.

use super::numbers_of;
use crate::Format;
use isotherm_types::limits;
use std::path::Path;

#[test]
fn format_follows_extension_regardless_of_case() {
    for (name, format) in [
        ("X.CSV", Format::Csv),
        ("x.csv", Format::Csv),
        ("x.csv.GZ", Format::Csv),
        ("x.jsonl.zst", Format::Jsonl),
        ("a.b.NDJSON", Format::Jsonl),
        ("x.Json", Format::Jsonl),
        ("x.tsv", Format::Tsv),
        ("csv", Format::Tsv),
    ] {
        assert_eq!(Format::by_name(Path::new(name)).unwrap_or(Format::Tsv), format, "{name}");
    }
}

#[test]
fn byte_order_mark_at_start_of_file_is_skipped() {
    for (format, text) in [
        (Format::Tsv, "\u{feff}a\t1\n"),
        (Format::Csv, "\u{feff}key,value\na,1\n"),
        (Format::Csv, "\u{feff}\"key\",value\na,1\n"),
        (Format::Jsonl, "\u{feff}{\"key\":\"a\",\"value\":\"1\"}\n"),
    ] {
        assert_eq!(numbers_of(format, text), [Ok("p/a=1".into())], "{text}");
    }
    let inside = "a\t\u{feff}1\n";
    let found = numbers_of(Format::Tsv, inside);
    assert_eq!(found, [Ok("p/a=\\xef\\xbb\\xbf1".into())], "elsewhere it is part of the value");
}

#[test]
fn too_long_line_is_reported_and_later_lines_are_read() {
    let long = "x".repeat(limits::VALUE_BYTES_MAX + 1);
    let endless = "y".repeat(crate::file_lines::LINE_BYTES_MAX + 7);
    let text = format!("a\t1\nb\t{long}\nc\t{endless}\nd\t4\n");
    let found = numbers_of(Format::Tsv, &text);
    assert_eq!(found, [Ok("p/a=1".into()), Err(2), Err(3), Ok("p/d=4".into())]);
}
