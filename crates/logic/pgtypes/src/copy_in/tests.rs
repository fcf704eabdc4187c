#![allow(clippy::unwrap_used)]

use super::CopyReader;
use super::reader::RECORD_BYTES_MAX;
use crate::{Column, CopyOptions, Datum, PgError, RowEncoder, Scalar, Zone};
use isotherm_plan::value::Value;

const FORMATS: [&str; 5] =
    ["format text", "format csv", "format binary", "format csv, escape \\, null -", "header match"];
const BINARY: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\x01x\0\x02\0\0\0\x01a\xff\xff\xff\xff";

type Rows = Vec<(u64, Vec<Datum>)>;

fn options(text: &str) -> CopyOptions {
    let pairs = text.split(", ").map(|option| option.split_once(' ').unwrap());
    let pairs = Vec::from_iter(pairs.map(|(name, value)| (name.into(), Some(value.into()))));
    CopyOptions::for_input(&pairs, Vec::new(), Vec::new()).unwrap()
}

fn columns() -> Vec<Column> {
    ["a", "b"].map(|name| Column { name: name.into(), kind: Scalar::Text.into() }).into()
}

fn read(options: &CopyOptions, data: &[u8], piece_bytes: usize) -> Result<Rows, PgError> {
    let mut reader = CopyReader::new("t", &columns(), options.clone(), Zone::default())?;
    let mut rows = Vec::new();
    for piece in data.chunks(piece_bytes).map(Some).chain([None]) {
        match piece {
            Some(piece) => reader.push(piece),
            None => reader.close(),
        }
        while let Some(row) = reader.next_row()? {
            rows.push(row);
        }
    }
    Ok(rows)
}

fn row(line: u64, values: [Option<&str>; 2]) -> (u64, Vec<Datum>) {
    (line, values.map(|text| text.map_or(Datum::NULL, |text| Value::text(text).into())).into())
}

#[test]
fn rows_have_their_values_and_lines() {
    let cases: [(&str, &[u8], Rows); 5] = [
        (
            FORMATS[0],
            b"\\N\t\\\\N\na\\tb\\\n\t\\101\\x42\\q\n\t\n\\.\n\n",
            vec![
                row(1, [None, Some("\\N")]),
                row(2, [Some("a\tb\n"), Some("ABq")]),
                row(4, [Some(""), Some("")]),
            ],
        ),
        (
            FORMATS[1],
            b"\xef\xbb\xbf,\"\"\r\n\"a,\r\n\"\"\",b\"\"c\r\n\\.,x",
            vec![
                row(1, [None, Some("")]),
                row(2, [Some("a,\r\n\""), Some("bc")]),
                row(4, [Some("\\."), Some("x")]),
            ],
        ),
        (FORMATS[2], BINARY, vec![row(1, [Some("a"), None])]),
        (FORMATS[3], b"\"\\\"\\\\\\a\",-\r", vec![row(1, [Some("\"\\\\a"), None])]),
        (FORMATS[4], b"a\tb\nc\td\n", vec![row(2, [Some("c"), Some("d")])]),
    ];
    for (format, data, rows) in cases {
        for piece_bytes in [1, 2, 1000] {
            assert_eq!(read(&options(format), data, piece_bytes).as_ref(), Ok(&rows), "{format}");
        }
    }
}

#[test]
fn forced_columns_ignore_the_quotes_of_a_null() {
    let csv = [("format".to_owned(), Some("csv".to_owned()))];
    let forced = |name: &str| CopyOptions::for_input(&csv, vec![name.into()], vec!["b".into()]);
    assert_eq!(read(&forced("a").unwrap(), b"\"\",\n", 9), Ok(vec![row(1, [None, Some("")])]));
    assert_eq!(read(&forced("c").unwrap(), b"", 9).unwrap_err().state.0, "42P10");
}

#[test]
fn errors_name_their_line() {
    let long = [b"a,b\n\"".as_slice(), &vec![b'x'; RECORD_BYTES_MAX]].concat();
    let cases: [(&str, &[u8], &str); 11] = [
        (FORMATS[0], b"a\tb\nc\n", "22P04 COPY t, line 2"),
        (FORMATS[0], b"a\tb\tc\n", "22P04 COPY t, line 1"),
        (FORMATS[0], b"a\tb\nc\td\r\n", "22P04 COPY t, line 2"),
        (FORMATS[0], b"a\tb\\.\n", "22P04 COPY t, line 1"),
        (FORMATS[0], b"\\.\na\tb\n", "22P04 COPY t, line 1"),
        (FORMATS[0], b"a\t\\0\n", "22021 COPY t, line 1, column b"),
        (FORMATS[1], b"\"a\n\",b\n\"c,d\n", "22P04 COPY t, line 3"),
        (FORMATS[1], &long, "54000 COPY t, line 2"),
        (FORMATS[2], &BINARY[..BINARY.len() - 1], "22P04 COPY t, line 1"),
        (FORMATS[2], b"", "22P04 COPY t, line 1"),
        (FORMATS[4], b"b\ta\n", "22P04 COPY t, line 1"),
    ];
    for (format, data, expected) in cases {
        let error = read(&options(format), data, 4096).unwrap_err();
        assert_eq!(format!("{} {}", error.state.0, error.fields[0].1), expected, "{error}");
    }
}

#[test]
fn any_data_gives_the_same_rows_in_any_pieces_and_after_a_copy() {
    let binary = [b"\x02".as_slice(), BINARY, b"\xff\xff"].concat();
    let samples: [&[u8]; 5] = [
        b"\0a\\n\\x4\t\\N\n\\17\t\n\\.\n",
        b"\x01\"a\"\"\r\n\",\r\n,\"\"",
        &binary,
        b"\x03\"\\\"\",-\r",
        b"\x04a\tb\nc\td",
    ];
    isotherm_fuzz::fuzz("postgres_copy", samples, |input| {
        let [format, data @ ..] = input else { return };
        let options = options(FORMATS[usize::from(*format) % FORMATS.len()]);
        let rows = read(&options, data, usize::MAX);
        assert_eq!(read(&options, data, 1), rows);
        let values = |rows: Rows| Vec::from_iter(rows.into_iter().map(|(_, values)| values));
        let Ok(rows) = rows.map(values) else { return };
        let encoder = RowEncoder::copy(columns(), options.clone(), Zone::default());
        let mut again = encoder.copy_header();
        for row in &rows {
            let mut message = Vec::new();
            encoder.datums(row, &mut message).unwrap();
            again.extend(&message[5..]);
        }
        if !again.starts_with("\u{feff}".as_bytes()) {
            assert_eq!(read(&options, &again, usize::MAX).map(values), Ok(rows));
        }
    });
}
