//! Chunks outlive the program that has parsed their rows, so their bytes may change only with [`FORMAT`].

use crate::CacheBudget;
use crate::format::{ChunkHeader, FORMAT};
use crate::testing::{History, named, nested, second};
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_types::{KeyRange, ValueKind};
use std::collections::HashSet;

/// Each line becomes a chunk, with these values of a field.
const VALUES: &[&str] = &[
    "7|7",
    "1|-2.50|null",
    "0|255",
    "0|70000",
    "-99999999999999999|1",
    r#""1.10"|2|"""#,
    r#""0001-01-01"|"9999-12-31""#,
    r#""2026-01-02T03:04Z"|"2026-01-02t03:04:05 UTC""#,
    r#""2026-01-02T03:04:05.678"|null"#,
    r#""1969-12-31 23:59:59.123456789-05:30""#,
    r#"0.30000000000000004|1.5E-07|"2e-3""#,
    r#""123e4567-e89b-12d3-a456-426614174000"|null"#,
    "true|false|true|true|true|true",
    r#"-0|1e400|"\u00e9\ud800\n"|"é"|[1, {"b":2}]|{"B":3,"b":4}|01|1.|NaN|"\x"|'a'"#,
];

const ODD_ROWS: &[&str] = &[
    "",
    "5",
    "[1]",
    "{",
    "\u{feff}{\"a\":1}",
    "{\"a\":\"\t\"}",
    " {\n\"a\" : 1 } ",
    r#"{"a":1,}"#,
    r#"{"a":1}x"#,
    r#"{"a":1,"a":2}"#,
    r#"{"A":1,"a":2}"#,
    r#"{"A":1}"#,
    r#"{"\u0061":1}"#,
    r#"{"":1,"a.b":2,"a_name_of_several_words":3}"#,
];

fn corpus() -> Vec<History> {
    let of_rows = |rows: Vec<String>| {
        let mut history = History::default();
        for (at, row) in (0..).zip(rows) {
            history.put(format!("a/rather/long/prefix/{at}"), Some(row)).expires_at =
                (at % 2 == 1).then(|| second(99 - at));
        }
        history
    };
    let mut odd = of_rows(ODD_ROWS.iter().copied().map(String::from).collect());
    for value in ["1.10", "", r#"{"b":1}"#, "\0"] {
        let hash = odd.put(format!("hash/{value}"), None);
        (hash.new, hash.new_kind) =
            (Some(isotherm_values::hash::encode([("a", value)])), ValueKind::Hash);
    }
    let record = |value: &str| format!(r#"{{"a":{value}}}"#);
    let regular = VALUES.iter().map(|line| of_rows(line.split('|').map(record).collect()));
    regular.chain([odd, of_rows(vec![record(&"1".repeat(400))]), History::default()]).collect()
}

#[test]
fn bytes_of_chunks_change_only_with_their_format() {
    let a = || Step::Exact("a".into());
    let fields = [
        named("a"),
        nested("a", "b"),
        Field::Path(vec![a(), Step::Index(1)], Records::Json),
        Field::Path(vec![a()], Records::Hashes),
        Field::Value,
        Field::StringValue,
    ];
    let (mut checksum, mut forms) = (0, HashSet::new());
    for mut history in corpus() {
        history.store(&KeyRange::all(), &fields, &CacheBudget::new(0, 64, None));
        checksum = crc32c::crc32c_append(checksum, &history.files[0].sections.concat());
        let chunk = history.chunk(0);
        let segment = ChunkHeader::of(&chunk)
            .and_then(|own| own.read(&chunk, |_| true))
            .expect("it can be read");
        forms.extend(segment.columns.iter().map(|column| std::mem::discriminant(&**column)));
    }
    assert_eq!(forms.len(), 8, "the corpus needs every form of a column");
    assert_eq!(
        (FORMAT, checksum),
        (2, 565_348_061),
        "rows are parsed or stored in another way: raise FORMAT in format.rs, so that nodes build their chunks again, and then update both numbers here"
    );
}
