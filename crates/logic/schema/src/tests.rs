use crate::{Column, KeyPattern, Misfit, Suggester, Table};
use bytes::Bytes;
use isotherm_plan::expr::Op;
use isotherm_plan::value::Value;
use isotherm_types::ValueKind;
use proptest::prelude::*;

fn table(key: &str, columns: &[&str]) -> Result<Table, String> {
    Table::new(key.parse()?, columns.iter().map(|own| own.parse()).collect::<Result<_, _>>()?)
}

#[test]
fn mistakes_in_a_declaration_say_what_to_write() {
    for (key, columns, why) in [
        ("usage/", &[][..], "a name in braces"),
        ("{id}", &[], "needs a prefix"),
        ("u/{a}-{b}", &[], "followed by a slash"),
        ("u/{a", &[], "followed by a slash"),
        ("u/{}", &[], "followed by a slash"),
        ("u/{a}/{A}", &[], "two columns are called A"),
        ("u/{_value}", &[], "another name"),
        ("u/\n{a}", &[], "control character"),
        ("u/{a}", &["n:money"], "one of the types text, varchar"),
        ("u/{a}", &["n"], "NAME:TYPE"),
        ("u/{a}", &["_key:text"], "has _key already"),
        ("u/{a}", &["a:date", "a:text"], "two columns"),
    ] {
        let error = table(key, columns).expect_err(key);
        assert!(error.contains(why), "{key}: {error}");
    }
    let wide = Vec::from_iter((0..400).map(|n| format!("column{n}:text")));
    let error = table("u/{a}", &Vec::from_iter(wide.iter().map(String::as_str))).expect_err("wide");
    assert!(error.contains("use fewer columns"));
}

/// The meta service stores this text.
#[test]
fn declaration_keeps_its_text() {
    let text = r#"{"key":"{{a}}:{n}/e/{id}","columns":["n:bigint","a:b:json","_value:text"]}"#;
    let parsed: Table = text.parse().expect("valid");
    assert_eq!((parsed.to_string().as_str(), &parsed.key().prefix()[..]), (text, &b"{a}:"[..]));
    let inner = parsed.within(b"{a}:").expect("its prefix");
    assert!(inner.has_key(b"7/e/1") && parsed.within(b"{a}:7").is_none());
}

#[test]
fn any_text_is_refused_or_comes_back() {
    let seeds = ["usage/{customer}/{month}/event/{id}", "{{a}}:{b}/c{d}/"];
    isotherm_fuzz::fuzz("key_pattern", seeds, |input| {
        let text = String::from_utf8_lossy(input);
        let Ok(pattern) = text.parse::<KeyPattern>() else { return };
        assert_eq!(pattern.to_string(), text);
        if let Ok(table) = Table::new(pattern, Vec::new()) {
            assert_eq!(table.to_string().parse(), Ok(table));
        }
    });
}

#[test]
fn rows_that_do_not_fit_are_named_with_their_values() {
    let table =
        table("u/{n}", &["n:bigint", "at:timestamptz", "ok:boolean", "j:json", "a.n:bigint"])
            .expect("valid");
    let shown = |key: &str, value: &str| {
        let show = |misfit: Misfit<'_>| match misfit {
            Misfit::Value(Column { name, .. }, text) => format!("{name}={}", text.escape_ascii()),
            Misfit::NoRecord => "no record".to_owned(),
        };
        let all = table.misfits(key.as_bytes(), value.as_bytes(), ValueKind::String);
        Vec::from_iter(all.into_iter().map(show)).join(" ")
    };
    assert_eq!(shown("u/1", r#"{"at":"2026-03-01","ok":1,"other":0}"#), "");
    assert_eq!(shown("u/1", r#"{"at":"","ok":null}"#), "");
    assert_eq!(shown("u/1.5", r#"{"at":1772323200,"ok":5}"#), "n=1.5 at=1772323200 ok=5");
    assert_eq!(shown("u/1", r#"{"ok":NaN}"#), "no record");
    assert_eq!(shown("u/1", r#"{"j":[],"a":{"n":1}}"#), "");
    assert_eq!(shown("u/1", r#"{"j":"[]","a":{"n":0.5}}"#), r#"j=\"[]\" a.n=0.5"#);
}

#[test]
fn time_with_an_offset_fits_no_local_time_in_a_key_or_a_member() {
    let table = table("u/{at}", &["at:timestamp", "a.at:timestamp"]).expect("valid");
    for (time, fits) in [("2026-03-31T23:30:00", true), ("2026-03-31T23:30:00-05:00", false)] {
        let (key, value) = (format!("u/{time}"), format!(r#"{{"a":{{"at":"{time}"}}}}"#));
        let misfits = table.misfits(key.as_bytes(), value.as_bytes(), ValueKind::String);
        assert_eq!(misfits.len(), if fits { 0 } else { 2 }, "{time}");
        assert_eq!(table.parts_of(key.as_bytes()).expect("its key")[0].fits(), fits, "{time}");
    }
}

fn suggested(rows: &[(&str, &str)], named: &[&str]) -> Result<Vec<String>, String> {
    let named = named.iter().map(|own| own.parse()).collect::<Result<_, _>>()?;
    let mut suggester = Suggester::new("usage/", named);
    for (key, value) in rows {
        suggester.add(key.as_bytes(), value.as_bytes(), ValueKind::String);
    }
    let all = suggester
        .finish(|name, kind| format!("{name}:{}", kind.map_or("TYPE", |own| own.name())))?;
    Ok(all.iter().map(|own| format!("{} {}", own.name, own.table)).collect())
}

#[test]
fn counters_beside_events_get_a_table_of_their_own() {
    let rows = [
        (
            "usage/acme/2026-03/event/1",
            r#"{"who":"acme","units":2,"price":1,"zip":"02134","id":7}"#,
        ),
        ("usage/acme/2026-03/event/2", r#"{"who":"acme","units":null,"at":"2026-03-01"}"#),
        ("usage/acme/2026-03/event/3", r#"{"units":NaN}"#),
        ("usage/acme/2026-03/used", "9"),
        ("usage/bolt/2026-03/used", "100"),
        (
            "usage/bolt/2026-04/event/1",
            r#"{"who":"bolt","units":3,"price":0.5,"at":"2026-04-01T10:00Z"}"#,
        ),
    ];
    let expected = [
        r#"usage_event {"key":"usage/{who}/{month}/event/{key_id}","columns":["units:bigint","price:numeric","zip:text","id:bigint","at:timestamptz"]}"#,
        r#"usage_used {"key":"usage/{part1}/{month}/used","columns":["_value:bigint"]}"#,
    ];
    assert_eq!(suggested(&rows, &[]).expect("proven"), expected);
}

#[test]
fn type_is_proven_by_all_values_or_left_to_the_user() {
    for (values, named, expected) in [
        ("1|2.5|null", None, Ok("a:numeric")),
        (r#""2.20"|"2.2"|"2.1.4""#, None, Ok("a:text")),
        (r#""10"|"010""#, None, Ok("a:text")),
        (r#""Emma"|"Dune"|"1984""#, None, Ok("a:text")),
        (r#"true|"false""#, None, Ok("a:boolean")),
        (r#""t"|"f""#, None, Ok("a:boolean")),
        (r#""m"|"f""#, None, Ok("a:text")),
        (r#""2026-04-01 10:00:00+00""#, Some("a:timestamp"), Err("does not fit the timestamp")),
        (
            r#""9"|"120""#,
            None,
            Err(r#""9" in the row "usage/0": choose its type with a:numeric or a:text"#),
        ),
        (r#"1.1|"1.10""#, None, Err("a:numeric or a:text")),
        (r#""9"|"120"|"N/A""#, None, Err("with a:text")),
        (r#""13.03.2026""#, None, Err("with a:text")),
        (r#"1|2|"N/A""#, None, Err(r#"1 in the row "usage/0" and "N/A" in the row "usage/2""#)),
        (r#"null|"""#, None, Err("no value in any row: choose its type with a:TYPE")),
        (r#""9"|"120""#, Some("a:bigint"), Ok("a:bigint")),
        ("1|1.5", Some("a:bigint"), Err(r#"1.5 in the row "usage/1" does not fit"#)),
        (r#""{}""#, Some("a:json"), Err("does not fit")),
        ("1", Some("b:text"), Err(r#"no row has the field "b""#)),
    ] {
        let row = |(n, value)| (format!("usage/{n}"), format!(r#"{{"a":{value}}}"#));
        let rows = Vec::from_iter(values.split('|').enumerate().map(row));
        let rows = Vec::from_iter(rows.iter().map(|(key, value)| (&key[..], &value[..])));
        match (suggested(&rows, named.as_slice()), expected) {
            (Ok(all), Ok(column)) => assert!(all[0].contains(column), "{values}: {all:?}"),
            (Err(why), Err(part)) => assert!(why.contains(part), "{values}: {why}"),
            (found, _) => panic!("{values}: {found:?}"),
        }
    }
    let rows = [("usage/1", r#"{"id":"1","units":1}"#), ("usage/2", r#"{"id":"2","Units":2}"#)];
    assert!(suggested(&rows[..1], &[]).is_ok(), "an id can be a number in quotes");
    assert!(suggested(&rows, &[]).is_err_and(|why| why.contains("one spelling")));
}

proptest! {
    #[test]
    fn span_has_every_key_whose_parts_are_allowed(
        segments in prop::array::uniform2("(a|!|0|%|%25|%2F|2F){1,3}"),
        others in prop::collection::vec("[a/%0]{0,3}", 0..3),
    ) {
        let table = table("u/{a}/e{b}", &[]).expect("valid");
        let key = format!("u/{}/e{}", segments[0], segments[1]);
        let allowed = |part: Op| {
            let own = part.apply(&[Value::text(&key)]).to_text()?;
            Some(others.iter().cloned().map(Bytes::from).chain([own]).collect())
        };
        prop_assert!(table.has_key(key.as_bytes()));
        let whole = format!("ns/{key}");
        let spans = table.key().spans(b"ns/", false, allowed);
        prop_assert!(spans.iter().any(|span| span.contains(whole.as_bytes())));
    }
}

#[test]
fn only_an_offset_proves_that_times_are_instants() {
    use crate::{ColumnType, Fields};
    for (times, named, expected) in [
        (["2026-03-31 23:30:00", "2026-04-01"], None, ColumnType::Timestamp),
        (["2026-03-31T23:30:00.5", "2026-04-01T10:00:00Z"], None, ColumnType::Timestamptz),
        (["2026-03-31", "2026-04-01 10:00:00"], Some("at:timestamptz"), ColumnType::Timestamptz),
    ] {
        let mut fields = Fields::new(Vec::from_iter(named.map(|own| own.parse().expect(own))));
        for time in times {
            let row = format!(r#"{{"at":"{time}"}}"#);
            fields.add(row.as_bytes(), ValueKind::String, String::new, |_, _| {});
        }
        let (columns, _) = fields.columns(None, |_, _| String::new()).expect("a type");
        assert_eq!(columns[0].kind, expected, "{times:?}");
    }
}
