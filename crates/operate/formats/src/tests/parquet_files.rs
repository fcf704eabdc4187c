//! Parquet files of other programs, damaged ones, and our own.

use super::{expect, fixture, outcome_of, piped, record_by, refusal, summary_of};
use crate::{Line, Options, ParquetExport, ParquetValue, ParquetWriter, read};
use isotherm_types::{Timestamp, ValueKind};

#[test]
fn types_of_duckdb_are_exact() {
    let record = concat!(
        r#"007={"small":-0.05,"large":1234567890123456789012345678.0123456789,"#,
        r#""u64":18446744073709551615,"u32":4294967295,"f32":0.1,"nan":"NaN","yes":true,"zip":"007","#,
        r#""us":"11/28/2018","d":"1969-12-31","t":"09:30:00.250","ms":"1969-12-31T23:59:59.999","#,
        r#""ns":"2026-03-01T00:00:00.000000001","utc":"2026-03-01T10:00:00Z","never":"infinity","#,
        r#""id":"80000000-0000-4000-8000-0000000000ff","raw":"/wA=","doc":{"a":1.10}}"#
    );
    let file = fixture("duckdb-types.parquet");
    for note in ["Base64", "--date-format 'us=%m/%d/%Y'"] {
        expect(record_by("zip"), &file, &[record], note);
    }
    let types = vec!["zip=number".parse().unwrap(), "small=text".parse().unwrap()];
    let options =
        Options { types, date_formats: vec!["%m/%d/%Y".parse().unwrap()], ..record_by("zip") };
    let record = record
        .replace("\"007\"", "7")
        .replace("-0.05", "\"-0.05\"")
        .replace("11/28/2018", "2018-11-28");
    expect(options, zstd::encode_all(&file[..], 1).unwrap(), &[&record], "zstd");
    assert!(
        refusal(Options { skip_lines: Some(1), ..piped() }, &file)
            .contains("leave out --skip-lines")
    );
}

#[test]
fn nested_fields_are_json() {
    let rows = [
        r#"1={"key":1,"grid":[[1,null],[],null,[2]],"items":[{"p":1.50,"q":["x","y"]},null],"tags":{"1":"a","2":null}}"#,
        r#"2={"key":2,"grid":[],"items":null,"tags":{}}"#,
    ];
    expect(record_by("key"), fixture("duckdb-nested.parquet"), &rows, "");
    let rows = [r#"line 1: the column "value" makes the row too large"#, r#"2=["y"]"#];
    expect(piped(), fixture("duckdb-long.parquet"), &rows, "");
}

#[test]
fn encodings_of_pandas_give_the_same_rows() {
    let row = |n: usize| {
        let (amount, tags) = (n as f64 / 4.0, vec!["\"a\""; n % 11].join(","));
        format!(
            r#"k{n}={{"key":"k{n}","amount":{amount:.2},"at":"1969-12-31T01:{n:02}:00","tags":[{tags}]}}"#
        )
    };
    for name in ["pandas-int96.parquet", "pandas-delta.parquet"] {
        assert_eq!(
            outcome_of(&record_by("key"), &fixture(name)[..]),
            ((0..40).map(row).collect(), String::new())
        );
    }
}

#[test]
fn damage_at_any_byte_gives_records_or_a_message() {
    for name in ["duckdb-nested.parquet", "pandas-delta.parquet"] {
        let file = fixture(name);
        assert!(refusal(piped(), &file[..file.len() - 1]).contains("truncated"));
        for at in (5..file.len()).step_by(3) {
            let mut file = file.clone();
            file[at] ^= 1 << (at % 8);
            let send = |line| {
                if let Line::Row(_, _, value, ..) = line {
                    serde_json::from_slice::<serde::de::IgnoredAny>(&value).unwrap();
                }
                true
            };
            if let Err(error) = read(&file[..], &record_by("key"), send, |_| {}) {
                assert_eq!(error.kind(), std::io::ErrorKind::InvalidData, "{error}");
            }
        }
    }
}

#[test]
fn huge_page_and_deep_schema_are_refused() {
    let mut file = fixture("duckdb-nested.parquet");
    let header = b"\x15\0\x15\xfe\xff\xff\xff\x0f\x15\x02\0";
    file[4..4 + header.len()].copy_from_slice(header);
    assert!(refusal(record_by("key"), &file).contains("smaller row groups"));
    let footer =
        [&b"\x15\x02\x19\xfc\x80\x40"[..], &b"\x48\x01a\x15\x02\0".repeat(8192), b"\0"].concat();
    let file = [b"PAR1", &footer[..], &(footer.len() as u32).to_le_bytes(), b"PAR1"].concat();
    assert!(refusal(piped(), &file).contains("64 levels"));
}

#[test]
fn later_row_widens_the_type_and_nothing_is_rounded() {
    use ParquetValue::{Bool, Bytes, Null, Number, Text};
    let cases = [
        ([Number("10"), Number("-0.025")], "10.000 -0.025", "number", ""),
        ([Number("0"), Number("9223372036854775808")], "0 9223372036854775808", "number", ""),
        ([Number("1e300"), Number("0.1")], "1e300 0.1", "number", "doubles"),
        (
            [Number("1e300"), Number("9007199254740993")],
            r#""1e300" "9007199254740993""#,
            "text",
            "exactly",
        ),
        ([Number("1"), Text("N/A")], r#""1" "N/A""#, "text", "TRY_CAST"),
        ([Null, Bool(false)], "null false", "boolean", ""),
        ([Text("1969-12-31"), Null], r#""1969-12-31" null"#, "date", ""),
        (
            [Null, Text("2026-03-01T00:00:00.0000001Z")],
            r#"null "2026-03-01T00:00:00.000000100Z""#,
            "timestamp",
            "",
        ),
        ([Text("a"), Bytes(b"\xff")], r#""YQ==" "/w==""#, "binary", ""),
    ];
    for (cells, expected, kind, warning) in cases {
        let (mut writer, mut file) = (ParquetWriter::new(&["v".to_owned()]).unwrap(), Vec::new());
        cells.into_iter().for_each(|cell| writer.row([cell]).unwrap());
        let warnings = writer.finish(&mut file).unwrap().concat();
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{warnings}"
        );
        let options = Options { record: true, ..piped() };
        let rows = outcome_of(&options, &file[..]).0;
        let values: Vec<_> =
            rows.iter().map(|row| row.split_once(':').unwrap().1.trim_end_matches('}')).collect();
        assert_eq!(values.join(" "), expected);
        assert_eq!(summary_of(&options, &file).columns[0].kind, kind);
    }
}

#[test]
fn export_keeps_bytes_hashes_and_deadlines() {
    let (ts, mut file) = (Timestamp::from_physical_ms(4_000_000_000_123), Vec::new());
    ParquetExport::new().unwrap().finish(&mut file).unwrap();
    expect(piped(), std::mem::take(&mut file), &[], "no rows");
    let mut export = ParquetExport::new().unwrap();
    export.row(b"\xff", b"", ValueKind::String, ts, Some(ts)).unwrap();
    export
        .row(b"h", br#"[{"name":"a","value_base64":"/w=="}]"#, ValueKind::Hash, ts, None)
        .unwrap();
    export.finish(&mut file).unwrap();
    let mut rows = Vec::new();
    let send = |line| {
        let Line::Row(_, key, value, kind, deadline) = line else { panic!("{line:?}") };
        rows.push((key.to_vec(), value.to_vec(), kind, deadline));
        true
    };
    read(&file[..], &piped(), send, |note| panic!("{note}")).unwrap();
    let hash = isotherm_values::hash::encode([(&b"a"[..], &b"\xff"[..])]).to_vec();
    assert_eq!(
        rows,
        [
            (vec![0xff], vec![], ValueKind::String, Some(ts)),
            (vec![b'h'], hash, ValueKind::Hash, None)
        ]
    );
}

#[test]
fn expired_rows_are_left_out_and_counted() {
    let names = ["key", "value", "hash_fields", "expires_at"].map(str::to_owned);
    let (mut writer, mut file) = (ParquetWriter::new(&names).unwrap(), Vec::new());
    for (key, day) in [("a", "2001-01-01"), ("b", "2201-01-01"), ("c", "1960-01-01")] {
        writer
            .row([
                ParquetValue::Text(key),
                ParquetValue::Text("x"),
                ParquetValue::Null,
                ParquetValue::Text(day),
            ])
            .unwrap();
    }
    writer.finish(&mut file).unwrap();
    expect(piped(), &file, &["b=x"], "(2, the first is \"a\")");
    expect(Options { replaces_deadlines: true, ..piped() }, &file, &["a=x", "b=x", "c=x"], "");
}
