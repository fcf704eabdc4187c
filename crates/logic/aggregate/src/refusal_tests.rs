//! A total converts values as SQL does, and fails where it would have to leave out a row.
#![allow(clippy::unwrap_used)]

use crate::tests::{fold, query};
use crate::{
    AggregateError, Figure, Fold, LiveAggregate, Partial, SimilarNames, Undone, ValueSource,
};
use isotherm_plan::batch::Cell;
use isotherm_types::ValueKind;

/// The sum, or the count if `value` is empty, or else the error. The keys are `k0` and so on, and `a=1` stands for a hash.
fn total(value: &str, filter: &str, group_by: &str, rows: &[&str]) -> String {
    let query = query(if value.is_empty() { "count" } else { "sum" }, value, filter, group_by);
    let (mut fold, mut names) = (Fold::new(&query), SimilarNames::default());
    for (number, row) in rows.iter().enumerate() {
        let (value, kind) = match row.split_once('=') {
            Some(field) => (isotherm_values::hash::encode([field]).to_vec(), ValueKind::Hash),
            None => (row.as_bytes().to_vec(), ValueKind::String),
        };
        names.add_row(&value, kind);
        fold.push(format!("k{number}").as_bytes(), &value, kind, None).unwrap();
    }
    let checked = fold.flush().map(|()| fold.finish());
    match checked.and_then(|partial| partial.check_fields(&query, &names).map(|()| partial)) {
        Ok(partial) => match &partial.finish(&query).groups[0].figures[0].1 {
            Figure::Number(digits) => digits.clone(),
            other => panic!("{other:?}"),
        },
        Err(AggregateError::Rows(why)) => why,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn number_in_quotes_is_added_and_only_a_missing_one_is_skipped() {
    let rows = [
        r#"{"a":100}"#,
        r#"{"a":"12.50"}"#,
        r#"{"a":50}"#,
        r#"{"a":null}"#,
        r#"{"a":""}"#,
        "{}",
        "note",
    ];
    for value in ["json:a", "json-f64:a", "try:json:a"] {
        assert_eq!(total(value, "", "", &rows), "162.5", "{value}");
    }
}

#[test]
fn json_string_is_a_number_exactly_if_it_is_one_for_sql() {
    let source: ValueSource = "json:a".parse().unwrap();
    for text in [
        "7", "007", "+7", "-.5", "5.", "1E3", "1e-400", "1e400", " 7", "7 ", "1,3", "0x1", "inf",
        "", "-", r"\u0037", "1_0", "1e", "12e4",
    ] {
        let json = format!("\"{text}\"");
        let own = source.number(json.as_bytes()).filter(|number| number.is_summable());
        let of_sql = Cell::Json(json.as_bytes()).value().to_number();
        let of_sql = of_sql.and_then(|number| source.number(number.to_string().as_bytes()));
        assert_eq!(own, of_sql, "{text}");
    }
}

#[test]
fn value_that_cannot_be_added_is_an_error_that_names_its_key_and_the_way_out() {
    let json = r#"{"a":1}"#;
    for (value, good, odd, expected) in [
        ("json:a", json, r#"{"a":"1,300"}"#, r#"has "1,300" in json:a, which is not a number"#),
        ("json:a", json, r#"{"a":true}"#, "has true in json:a"),
        ("json:a", json, r#"{"a":[1]}"#, "has [1] in json:a"),
        ("json:a", json, r#"{"a":1e400}"#, "not within the range"),
        ("json:a", json, r#"{"a":1,"b":NaN}"#, "has no valid JSON"),
        ("json:a", json, "a=1", "is a hash"),
        ("json:$", "1", "one", "has no valid JSON"),
        ("json-f64:a", json, r#"{"a":"inf"}"#, "not a number"),
        ("field:a", "a=1", "a=x", r#"has "x" in field:a"#),
        ("field:a", "a=1", json, "reads only hashes"),
        ("text", "1", "n/a", r#"has the value "n/a""#),
        ("text", "1", "a=1", "is a hash"),
        ("i64", "1", "1.5", "not a whole number"),
        ("f64", "1", "NaN", "not a number"),
        ("i64be", "\0\0\0\0\0\0\0\x01", "1", "8 bytes"),
    ] {
        let (rows, tried) = ([good, odd, good], format!("try:{value}"));
        let said = total(value, "", "", &rows);
        let is_right = said.starts_with("the key \"k1\" ") && said.contains(&tried);
        assert!(is_right && said.contains(expected), "{value} of {odd}: {said}");
        assert_eq!(total(&tried, "", "", &rows), "2", "{value} of {odd}");
        assert_eq!(total(value, "key != 'k1'", "", &rows), "2", "{value} of {odd}");
    }
    assert_eq!(total("text", "value != 2", "", &["1", "", "1"]), "2");
    assert!(total("", "", "json:a", &[json, "{"]).contains("\"k1\" has no valid JSON"));
}

#[test]
fn condition_converts_its_sides_or_fails() {
    let rows = [
        r#"{"year":2026,"zip":"01067","late":true,"n":"N/A","to":{},"a":"9.5","b":"10"}"#,
        r#"{"year":"2026","zip":1067,"late":"yes","n":5,"to":null,"a":2,"b":"1"}"#,
    ];
    for (filter, expected) in [
        ("json:year != 2025", "2"),
        ("2025 < json:year", "2"),
        ("json:year = '2026'", "2"),
        ("json:zip = '01067'", r#"the key "k1" has 1067"#),
        ("json:zip != '02000'", "2"),
        ("json:late = true", "2"),
        ("json:a < json:b", "1"),
        ("json:to != null", "1"),
        ("json:n != 'N/A' and json:n > 1", "1"),
        ("json:n > 1 or key = 'k0'", "2"),
        ("try:json:n > 1", "1"),
        (
            "json:n != 1",
            r#"the key "k0" has "N/A" in json:n, which cannot be compared with a number"#,
        ),
        ("not json:n > 1 and json:year > 0", r#"the key "k0" has "N/A""#),
        ("json:n < 'M'", r#"the key "k1" has 5 in json:n, which cannot be compared with text"#),
        ("json:to = 'x'", r#"the key "k0" has {} in json:to"#),
        ("json:year = false", r#"the key "k0" has 2026"#),
        ("key > 1", r#"the key "k0" is text"#),
    ] {
        let said = total("", filter, "", &rows);
        assert!(said.starts_with(expected), "{filter}: {said}");
    }
}

#[test]
fn field_that_no_row_has_is_an_error() {
    let rows =
        [r#"{"n":1,"Unit.Price":2,"to":{"city":"x"}}"#, r#"{"n":2,"note":null}"#, "paid by=x"];
    for (value, filter, group_by, expected) in [
        ("json:Unit.Price", "", "", r#"did you mean json:["Unit.Price"]?"#),
        ("json:n", "", "json:city", "did you mean json:to.city?"),
        ("json:n", "", "json:paid_by", r#"did you mean field:["paid by"]?"#),
        ("json:n", "", "json:n,json:to", "only one field"),
        ("json:n", "json:n = 1 or json:xyz = 'us'", "", "write try:json:xyz"),
        ("json:n", "json:n = 7 and json:N = 1", "", "no row has json:N"),
    ] {
        let said = total(value, filter, group_by, &rows);
        assert!(said.starts_with("no row has") && said.contains(expected), "{expected}: {said}");
    }
    // A null is there, and so is the field of a row that the condition leaves out.
    for (value, filter) in [("json:note", ""), ("json:note", "json:n = 1"), ("try:json:xyz", "")] {
        assert_eq!(total(value, filter, "", &rows), "0", "{value} {filter}");
    }
    assert_eq!(total("json:xyz", "json:abc = 1", "", &[]), "0");
}

#[test]
fn field_of_one_part_counts_for_the_whole_span() {
    let query = query("sum", "json:a", "json:b = 1", "");
    let [mut first, second] = [r#"{"a":1}"#, r#"{"b":2}"#].map(|row| fold(&query, [("k", row)]));
    assert!(first.lacks_a_field(&query) && second.lacks_a_field(&query));
    first.merge(second, &query).unwrap();
    assert!(!first.lacks_a_field(&query));
}

#[test]
fn index_gives_no_answer_while_it_has_an_unusable_row() {
    let query = query("sum", "json:a", "", "");
    let [odd, corrected] =
        [r#"{"a":"1,300"}"#, r#"{"a":"1300"}"#].map(|row| query.item(b"k", row.as_bytes()));
    let (mut live, mut undone) = (LiveAggregate::new(&query), Undone::default());
    let answers = |live: &LiveAggregate, undone: Option<&Undone>| {
        live.merge_into(&mut Partial::new(), &query, undone).unwrap()
    };
    live.add(&odd);
    assert!(!answers(&live, None));
    live.remove(&odd);
    live.add(&corrected);
    assert!(answers(&live, None));
    live.undo(&mut undone, Some(&odd), Some(&corrected));
    assert!(!answers(&live, Some(&undone)));
}

#[test]
fn partial_of_release_5_counts_only_if_it_proves_that_no_row_was_left_out() {
    for (functions, filter, group_by, row, counts) in [
        ("sum", "", "json:g", r#"{"a":1,"g":1}"#, true),
        ("count,digest", "", "split:/:2", "{}", true),
        ("sum", "", "", "{}", false),
        ("sum", "", "json:g", r#"{"a":1}"#, false),
        ("count", "json:a = 2", "", r#"{"a":1}"#, false),
        ("distinct", "", "", r#"{"a":1}"#, false),
    ] {
        let query = query(functions, "json:a", filter, group_by);
        let sent = fold(&query, [("k", row)]).encode(&query).unwrap();
        let mut partial = Partial::decode(&sent, &query).unwrap();
        let expected = if counts { Ok(()) } else { Err(AggregateError::OlderRules) };
        assert_eq!(partial.set_found(None, &query), expected, "{functions} {filter} {group_by}");
        assert!(!partial.lacks_a_field(&query));
    }
}

#[test]
fn two_spellings_of_one_group_are_an_error() {
    for (first, second, fails) in [
        ("5", r#""5""#, true),
        ("5", r#""5.0""#, true),
        ("2.5", "2.50", true),
        ("true", r#""true""#, true),
        ("5", r#""6""#, false),
        ("7", r#""007""#, false),
        (r#""1.1""#, r#""1.10""#, false),
    ] {
        let rows = [first, second].map(|cell| format!(r#"{{"g":{cell}}}"#));
        for (group_by, fails) in [("json:g", fails), ("try:json:g", false)] {
            let query = query("count", "", "", group_by);
            let partial = fold(&query, rows.iter().map(|row| ("k", row.as_str())));
            assert_eq!(partial.check_groups(&query).is_err(), fails, "{first} {second} {group_by}");
        }
    }
}

#[test]
fn texts_are_compared_as_the_times_or_numbers_that_they_spell() {
    let times = ["2026-02-05 10:00:00+00", "2026-02-05T00:30:00+01:00", "2026-02-06", ""];
    let zips = ["49123", "7", "100"];
    for (texts, filter, expected) in [
        (&times[..], "json:x >= '2026-02-05T00:00:00Z'", "2"),
        (&times[..2], "json:x >= '2026-02-05T00:00:00Z'", "1"),
        (&times[..], "json:x < '2026-02-05'", "1"),
        (&times[..], "json:x = '2026-02-05T11:00:00+01:00'", "1"),
        (&times[..], "json:x >= '2026-02'", "3"),
        (&["9/20/2026"][..], "json:x = '2026-09-20'", "the key \"k0\""),
        (&["soon"][..], "json:x > '2026-09-20'", "the key \"k0\""),
        (&zips[..], "json:x > '9.5'", "2"),
        (&zips[..], "json:x >= '49' and json:x < '50'", "1"),
        (&zips[..], "json:x = '7.0'", "0"),
        (&["1,300"][..], "json:x > '9'", "the key \"k0\""),
    ] {
        let rows = Vec::from_iter(texts.iter().map(|text| format!(r#"{{"x":"{text}"}}"#)));
        let said = total("", filter, "", &Vec::from_iter(rows.iter().map(String::as_str)));
        assert!(said.starts_with(expected), "{filter}: {said}");
    }
}

#[test]
fn sum_of_whole_records_advises_to_name_a_field() {
    let said = total("text", "", "", &[r#"{"a":1}"#]);
    assert!(said.contains("json:FIELD") && !said.contains("try:"), "{said}");
}
