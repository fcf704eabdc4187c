//! Compares with the recorded answers of PostgreSQL, and checks what is refused.

#![allow(clippy::unwrap_used)]

use crate::WireFormat::{Binary, Text};
use crate::{
    Column, CopyOptions, Datum, PgError, RowEncoder, Scalar, Type, WireFormat, Zone, decode, encode,
};
use isotherm_plan::value::{Exact, Value, Zones};

fn fixture(name: &str) -> String {
    std::fs::read_to_string(format!("fixtures/{name}")).unwrap()
}

/// As `fixtures/values.sql` describes them.
pub(crate) fn recorded() -> Vec<(u32, String, String, Option<String>, String)> {
    fixture("values.jsonl").lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

pub(crate) fn encoded(kind: Type, format: WireFormat, datum: &Datum, zone: &Zone) -> Vec<u8> {
    let mut out = Vec::new();
    encode(kind, format, datum, zone, &mut out).unwrap();
    out
}

fn options(text: &str) -> Result<CopyOptions, PgError> {
    CopyOptions::new(&Vec::from_iter(text.split(", ").map(|option| {
        let mut words = option.split(' ').map(|word| word.trim_matches('\'').to_owned());
        (words.next().unwrap(), words.next())
    })))
}

fn column(name: &str, kind: impl Into<Type>) -> Column {
    Column { name: name.to_owned(), kind: kind.into() }
}

#[test]
fn values_are_read_and_written_as_postgres_does() {
    let (cases, mut wrong) = (recorded(), Vec::new());
    assert!(Scalar::all().all(|own| cases.iter().any(|case| case.0 == Type::from(own).oid())));
    for (oid, zone, input, text, binary) in cases {
        let (kind, zone) = (Type::of_oid(oid).unwrap(), Zone::named(&zone).unwrap());
        let mut inputs = vec![(Text, input.clone().into_bytes())];
        if let Some(text) = &text {
            inputs.extend([
                (Text, text.clone().into_bytes()),
                (Binary, hex::decode(&binary).unwrap()),
            ]);
        }
        let expected = (text, binary);
        for (format, bytes) in inputs {
            let found = match decode(kind, format, &bytes, &zone) {
                Ok(datum) => {
                    let [text, binary] =
                        [Text, Binary].map(|own| encoded(kind, own, &datum, &zone));
                    (String::from_utf8(text).ok(), hex::encode(binary))
                }
                Err(error) => (None, error.state.0.to_owned()),
            };
            if found != expected {
                wrong.push(format!(
                    "{kind} {input:?} from {format:?}: {found:?} instead of {expected:?}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn copies_have_the_bytes_of_postgres() {
    let rows = [
        [Some("1.5"), Some("a\tb\n\r\x08\x01\\")],
        [None, Some("")],
        [Some("-2"), Some("x,\"y\";~!")],
        [Some("0"), None],
        [Some("7"), Some("nil")],
    ];
    for line in fixture("copies.tsv").trim_end().split('\n') {
        let (given, expected) = line.split_once('\t').unwrap();
        let columns = vec![column("n", Scalar::Numeric), column("a,;b", Scalar::Text)];
        let encoder = RowEncoder::copy(columns, options(given).unwrap(), Zone::default());
        let mut all = encoder.copy_header();
        for row in rows {
            let mut message = Vec::new();
            encoder
                .values(&row.map(|own| own.map_or(Value::Null, Value::text)), &mut message)
                .unwrap();
            assert_eq!(message[..5], [b'd', 0, 0, 0, message.len() as u8 - 1]);
            all.extend(&message[5..]);
        }
        assert_eq!(hex::encode([all, encoder.copy_trailer()].concat()), expected, "{given}");
    }
}

#[test]
fn ambiguous_or_unknown_copy_options_are_refused() {
    for (state, all) in [
        ("42601", "thaw|header, header|header 2|null|format binary, null x"),
        ("22023", "format json|delimiter n|null \n|format csv, delimiter \""),
        (
            "0A000",
            "quote x|delimiter é|encoding latin1|format binary, header|format csv, force_quote a|null \t",
        ),
    ] {
        for given in all.split('|') {
            assert_eq!(options(given).unwrap_err().state.0, state, "{given}");
        }
    }
}

#[test]
fn a_row_has_a_format_for_each_column_and_a_scale_cuts_nothing() {
    let cents = column("n", Type { scale: Some(2), ..Scalar::Numeric.into() });
    let encoder = RowEncoder::rows(vec![cents; 4], vec![Text, Text, Binary, Text], Zone::default());
    let number = |units, scale| Datum::from(Value::Number(Exact::new(units, scale)));
    let mut out = b"x".to_vec();
    encoder
        .datums(&[number(15_000, 4), number(125, 3), number(0, 7), Datum::NULL], &mut out)
        .unwrap();
    assert_eq!(out, b"xD\0\0\0\x27\0\x04\0\0\0\x041.50\0\0\0\x050.125\0\0\0\x08\0\0\0\0\0\0\0\x02\xff\xff\xff\xff");
}

#[test]
fn a_value_that_does_not_fit_names_the_way_out_and_leaves_no_bytes() {
    for (scalar, value, advice) in [
        (Scalar::Date, Value::text("2026-01-02T03:04:05Z"), "CAST(\"c\" AS timestamptz)"),
        (Scalar::Int8, Value::text("0.5"), "CAST(\"c\" AS numeric)"),
        (Scalar::Int2, Value::from(32_768), "CAST(\"c\" AS numeric)"),
        (Scalar::Float4, Value::text("1e39"), "CAST(\"c\" AS numeric)"),
        (Scalar::Numeric, Value::text("n/a"), "TRY_CAST(\"c\" AS numeric)"),
        (Scalar::Json, Value::text("{"), "CAST(\"c\" AS text)"),
        (Scalar::Text, Value::text(b"\xff"), "CAST(\"c\" AS bytea)"),
        (Scalar::Text, Value::text("a\0"), "CAST(\"c\" AS bytea)"),
        (Scalar::Text, Value::Invalid, "\"c\" could not be computed"),
    ] {
        for format in [Text, Binary] {
            let encoder =
                RowEncoder::rows(vec![column("c", scalar)], vec![format], Zone::default());
            let mut out = vec![7];
            let error = encoder.values(std::slice::from_ref(&value), &mut out).unwrap_err();
            assert!(error.message.contains(advice), "{error}");
            assert_eq!(out, [7]);
        }
    }
}

#[test]
fn input_without_an_equal_here_is_refused() {
    let long = format!("{{{}1}}", "1,".repeat(100_000));
    let narrow = Type { precision: Some(3), scale: Some(1), ..Scalar::Numeric.into() };
    for (kind, format, bytes, state) in [
        (Scalar::Numeric.into(), Text, &b"NaN"[..], "0A000"),
        (Scalar::Numeric.into(), Binary, b"\0\0\0\0\xd0\0\0\0", "0A000"),
        (narrow, Text, b"99.95", "22003"),
        (Scalar::Float8.into(), Binary, &f64::INFINITY.to_be_bytes(), "0A000"),
        (Scalar::Date.into(), Text, b"-Infinity", "0A000"),
        (Scalar::Date.into(), Text, b"01/02/03", "22007"),
        (Scalar::Date.into(), Text, b"10000-01-01", "22008"),
        (Scalar::Timestamp.into(), Binary, &i64::MAX.to_be_bytes(), "0A000"),
        (Scalar::TimestampTz.into(), Text, b"2026-07-01 12:00 CET", "22007"),
        (Scalar::Int4.into(), Binary, &[0; 8], "22P03"),
        (Scalar::Text.into(), Binary, b"a\0", "22021"),
        (Scalar::Int4.array(), Text, b"{{1}}", "0A000"),
        (Scalar::Int4.array(), Text, long.as_bytes(), "54000"),
    ] {
        let error = decode(kind, format, bytes, &Zone::default()).unwrap_err();
        assert_eq!(error.state.0, state, "{error}");
    }
}

#[test]
fn zones_have_the_names_of_postgres_and_of_plans() {
    for (given, shown, planned) in [
        ("etc/utc", "Etc/UTC", None),
        ("0", "<+00>-00", None),
        ("europe/london", "Europe/London", Some("Europe/London")),
        ("gmt+01:00", "GMT+01:00", Some("Etc/GMT+1")),
        ("-7", "<-07>+07", Some("Etc/GMT+7")),
    ] {
        let zone = Zone::named(given).unwrap();
        assert_eq!((zone.name(), zone.planned().as_deref()), (shown, planned));
        assert!(planned.is_none_or(|name| Zones::bundled().has(name.as_bytes())));
    }
    for given in ["", "Mars/Olympus", "GMT+05:30", "5.5", "+0100", "CET-1CEST"] {
        assert!(Zone::named(given).is_err(), "{given}");
    }
}

#[test]
fn usual_rows_are_written_without_allocations() {
    let cells = [
        (Scalar::Int8, "12"),
        (Scalar::Numeric, "-1234.567"),
        (Scalar::Float8, "0.333333333333333333"),
        (Scalar::TimestampTz, "2026-03-29T01:00:00.25Z"),
        (Scalar::Bool, "true"),
        (Scalar::Text, "a\t\"b\""),
    ];
    let (row, mut out) = (cells.map(|cell| Value::text(cell.1)), Vec::with_capacity(1024));
    for format in ["format text", "format csv", "format binary"] {
        let (columns, zone) =
            (cells.map(|cell| column("c", cell.0)), Zone::named("Europe/Berlin").unwrap());
        let encoder = RowEncoder::copy(columns.into(), options(format).unwrap(), zone);
        let used = allocation_counter::measure(|| encoder.values(&row, &mut out).unwrap());
        assert_eq!(used.count_total, 0, "{format}");
    }
}
