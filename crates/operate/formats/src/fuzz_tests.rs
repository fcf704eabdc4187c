//! Files of any content.

use crate::tests::read_profiled;
use crate::{CellEncoding, Compression, Format, Line, Options, Thousands};
use isotherm_fuzz::fuzz;
use serde::de::IgnoredAny;

const SAMPLES: [&str; 4] = [
    "key,value\na,1\nb,\"x\"\"y\nz\"\n\"open,2\n",
    "a\t1\nb\tx\ty\n\nc\t-3\r\n",
    "{\"key\":\"a\",\"value\":{\"b\":[1]}}\n{\"key_base64\":\"YQ==\",\"value\":null}\n",
    r#"{"key":"a","hash_fields":[{"name":"b","value_base64":"YQ=="}]}"#,
];
const RECORD_SAMPLES: [&str; 6] = [
    "key,a,b\n1e5,1/13/24 1:05:00.5 PM +02:00,Tue 5th Sept 2024\n07,2024年1月2日\n",
    r#"{"a":{"b":[{"key":1}]}}"#,
    "b=%d %b %Y %I:%M:%S.%f %p%z",
    "sep=;\rTitle\r\rKey; Sum\ra; 1.300,5\rTotal; 007\r",
    "[\n{\"key\": 1, \"b\": [\"\\\" \"]},\n{\"key\": 2}]",
    "{key}/{{{2}}}",
];

/// The rows and the bad lines of `text`. Checks that all messages are safe for a terminal.
fn lines_of(options: Options, text: &[u8]) -> Vec<Line> {
    // A few compressed bytes can stand for more than a fuzz target may allocate.
    let options = Options { compression: Some(Compression::None), ..options };
    let check = |message: &str| assert!(!message.contains(char::is_control), "{message:?}");
    let mut lines = Vec::new();
    let send = |line: Line| {
        if let Line::Bad(_, why) = &line {
            check(why.as_str());
        }
        lines.push(line);
        true
    };
    if let Err(error) = read_profiled(text, &options, send, check) {
        check(error.to_string().as_str());
    }
    lines
}

#[test]
fn every_line_of_any_file_is_a_row_or_reported_once() {
    fuzz("import", SAMPLES, |input| {
        let count = input.split(|byte| matches!(byte, b'\n' | b'\r')).count();
        for format in [Format::Csv, Format::Tsv, Format::Jsonl] {
            for cells in [CellEncoding::Text, CellEncoding::Hex, CellEncoding::Base64] {
                let options = Options { format: Some(format), cells, ..Options::default() };
                let number = |line: &Line| match line {
                    Line::Row(number, ..) | Line::Bad(number, _) => *number,
                };
                let numbers: Vec<_> = lines_of(options, input).iter().map(number).collect();
                // The items of an array can share a line.
                let shares = format == Format::Jsonl;
                assert!(numbers.is_sorted_by(|a, b| a < b || (shares && a == b)), "{numbers:?}");
                assert!(numbers.last().is_none_or(|last| *last <= count as u64), "{numbers:?}");
            }
        }
    });
}

#[test]
fn every_record_of_any_file_is_json() {
    fuzz("import_record", RECORD_SAMPLES, |input| {
        let records = || Options { record: true, ..Options::default() };
        let thousands = Some(Thousands::Mark('.'));
        let key_template = String::from_utf8_lossy(input).parse().ok();
        let mut lines = lines_of(records(), input);
        lines.extend(lines_of(Options { thousands, skip_total: Some(true), ..records() }, input));
        lines.extend(lines_of(Options { key_template, ..records() }, b"key,b\n1,2\n"));
        let date_formats = String::from_utf8_lossy(input).parse().into_iter().collect();
        let dated = b"key,b\n1,5 Mar 2024 1:05:00.5 PM+02\n";
        lines.extend(lines_of(Options { date_formats, ..records() }, dated));
        lines.extend(lines_of(Options { rows_at: Some("a.b".to_owned()), ..records() }, input));
        let types = "1=number".parse().into_iter().collect();
        lines.extend(lines_of(Options { types, fill_rows: true, ..records() }, input));
        for line in lines {
            if let Line::Row(_, _, value, ..) = line {
                assert!(serde_json::from_slice::<IgnoredAny>(&value).is_ok(), "{value:?}");
            }
        }
    });
}
