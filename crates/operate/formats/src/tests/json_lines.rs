//! Fields and bad lines of JSON Lines.

use super::{lines_of, numbers_of, outcome_of, piped};
use crate::Format::Jsonl;

#[test]
fn field_that_is_not_a_string_is_imported_as_json_text() {
    for value in [
        "12345678901234567890123",
        "1.10",
        "1e2",
        "-0",
        "0.10000000000000000001",
        "{\"b\": 1.10, \"a\": [12345678901234567890123]}",
        "[ 1 ,2]",
        "true",
    ] {
        let text = format!("{{\"key\": {value}, \"value\": {value}}}\r\n");
        let expected = format!("p/{0}={0}", value.as_bytes().escape_ascii());
        assert_eq!(numbers_of(Jsonl, &text), [Ok(expected)]);
    }
    let text = r#"{"key":"a\"\u00e4","value":"\n"}"#;
    assert_eq!(numbers_of(Jsonl, text), [Ok(r#"p/a\"\xc3\xa4=\n"#.into())]);
}

#[test]
fn bad_lines_are_reported_with_line_numbers() {
    let text = "{\"key\":\"a\",\"value\":1}\n\n \r\n{\"key\":2\n{}\n[1]\n\
                {\"key\":\"a\",\"key\":\"b\",\"value\":1}\n{\"key\":\"a\",\"value\":null}\n\
                {\"key\":\"a\",\"value\":1} 2\n{\"value_base64\":\"/w==\",\"key\":\"z\"}\n";
    let found = numbers_of(Jsonl, text);
    let bad = [Err(4), Err(5), Err(6), Err(7), Err(8), Err(9)];
    assert_eq!(found[0], Ok("p/a=1".into()));
    assert_eq!(found[1..7], bad);
    assert_eq!(found[7], Ok("p/z=\\xff".into()));
}

#[test]
fn key_and_value_fields_are_selected_by_name() {
    let text = b"{\"a\":\"x\",\"b\":{\"a\":1}}\n";
    assert_eq!(lines_of(Jsonl, Some("a"), Some("b"), text)[0], Ok("p/x={\\\"a\\\":1}".into()));
    let missing = lines_of(Jsonl, Some("c"), Some("b"), text).remove(0).unwrap_err();
    assert!(missing.1.contains("no field \"c\""), "{missing:?}");
}

#[test]
fn row_whose_hash_fields_are_null_is_a_string() {
    let line = br#"{"key":"k","value":"v","type":null,"hash_fields":null}"#;
    assert_eq!(outcome_of(&piped(), &line[..]).0, ["k=v"]);
}

#[test]
fn number_in_a_hash_keeps_its_digits() {
    let line = br#"{"key":"k","hash_fields":[{"name":7,"value":1.50}]}"#;
    assert_eq!(outcome_of(&piped(), &line[..]).0, ["k=\0\0\0\u{1}7\0\0\0\u{4}1.50"]);
}

#[test]
fn row_that_has_expired_is_left_out_and_a_unix_time_is_a_bad_line() {
    let of_year = |year: u64| {
        let at = isotherm_types::Timestamp::from_physical_ms((year - 1970) * 365 * 86_400_000);
        format!("\"{}\"", at.get())
    };
    let times = ["null".to_owned(), of_year(2021), of_year(2120), "\"1900000000\"".to_owned()];
    let object = |(key, at)| format!(r#"{{"key":"{key}","value":"v","expires_at":{at}}}"#);
    let objects = Vec::from_iter(["a", "b", "c", "d"].into_iter().zip(times).map(object));
    for file in [objects.join("\n"), format!("[{}]", objects.join(",\n"))] {
        let (rows, notes) = outcome_of(&piped(), file.as_bytes());
        assert!(rows.len() == 3 && rows[..2] == ["a=v", "c=v"], "{rows:?}");
        assert!(rows[2].contains("expires_at is no timestamp"), "{rows:?}");
        assert!(notes.contains("expired rows are left out (1, the first is \"b\")"), "{notes}");
        let replacing = crate::Options { replaces_deadlines: true, ..piped() };
        assert_eq!(outcome_of(&replacing, file.as_bytes()).0, ["a=v", "b=v", "c=v", "d=v"]);
    }
}

#[test]
fn malformed_hash_is_a_bad_line() {
    let large = format!(r#"[{{"name":"a","value":"{}"}}]"#, "v".repeat(128 << 10));
    for (fields, why) in [
        ("[]", "no fields"),
        (r#"{"a":"1"}"#, "must list objects"),
        (r#"[{"name":"a"}]"#, "item 1 of hash_fields: its value is missing"),
        (r#"[{"name":"a","value":""},{"name":null}]"#, "item 2 of hash_fields: its name is"),
        (r#"[{"name":"a","name_base64":"YQ=="}]"#, "both name and name_base64"),
        (r#"[{"name":"a","value":"1"},{"name_base64":"YQ==","value":"2"}]"#, "twice"),
        (large.as_str(), "more than 131072 bytes"),
    ] {
        let line = format!("{{\"key\":\"k\",\"value\":\"v\",\"hash_fields\":{fields}}}\n");
        let lines = lines_of(Jsonl, None, None, line.as_bytes());
        assert!(matches!(&lines[..], [Err((1, found))] if found.contains(why)), "{why}: {lines:?}");
    }
}
