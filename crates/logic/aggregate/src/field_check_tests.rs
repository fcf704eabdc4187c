//! Warnings about the fields and types in a query.
#![allow(clippy::unwrap_used)]

use crate::{FieldCheck, Fold, Query, QueryText};
use isotherm_types::ValueKind;

const ROWS: [&str; 2] = [
    r#"{"region":"eu","n":1,"Unit.Price":2,"zip":"01067","to":{"city":"x"},"note":null}"#,
    r#"{"region":"us","n":2,"Unit.Price":3,"zip":10115,"late":true,"note":"x"}"#,
];

/// The warnings for a sum; `None` if its result needs no check.
fn warnings(value: &str, filter: &str, group_by: &str) -> Option<Vec<String>> {
    let [functions, value, filter, group_by] = ["sum", value, filter, group_by].map(str::to_owned);
    let query =
        Query::parse(&QueryText { functions, value, filter, group_by, groups_max: 0 }).unwrap();
    let hash = isotherm_values::hash::encode([("paid by", "card")]);
    let mut rows = ROWS.map(|row| (row.as_bytes(), ValueKind::String)).to_vec();
    rows.push((&hash, ValueKind::Hash));
    let mut fold = Fold::new(&query);
    for (value, kind) in &rows {
        fold.add_typed(b"k", value, *kind, None).unwrap();
    }
    let mut check = FieldCheck::new(&query, Some(&fold.finish().finish(&query)));
    check.needs_rows().then(|| {
        rows.iter().for_each(|(value, kind)| check.add(b"k", value, *kind));
        check.warnings(true)
    })
}

#[test]
fn ordinary_totals_need_no_rows() {
    assert_eq!(warnings("text", "", "prefix:1"), None);
    assert_eq!(warnings("json:n", "json:late = true and value > 0", "json:region"), None);
}

#[test]
fn right_condition_gets_no_warning_even_if_no_row_meets_it() {
    for filter in
        ["json:region = 'ch'", "json:late = false", "json:n = null", "not json:note = 'y'"]
    {
        assert_eq!(warnings("json:n", filter, "json:region"), Some(Vec::new()), "{filter}");
    }
}

#[test]
fn each_mistake_gets_one_warning() {
    for (value, filter, group_by, expected) in [
        ("json:Unit.Price", "", "", r#"did you mean json:["Unit.Price"]?"#),
        ("json:n", "", "json:city", "did you mean json:to.city?"),
        ("json:n", "", "json:paid_by", r#"did you mean field:["paid by"]?"#),
        ("json:n", "", "field:region", "did you mean json:region?"),
        ("json:n", "", "json:xyz", "the fields are "),
        ("json:n", "", "json:region,json:n", "only one field"),
        ("json:n", "json:n = 1 or json:legion = 'us'", "", "did you mean json:region?"),
        ("json:n", "not json:Region = 'us'", "json:Region", "no row has json:Region"),
        ("json:n", "'1' = json:n", "", "json:n is a number, its comparison with text"),
        ("json:n", "json:zip = '10115'", "", "json:zip is a number"),
        ("json:n", "json:late = 'true'", "", "json:late is a boolean"),
        ("json:n", "json:to = 'x'", "", "json:to is an object"),
        ("json:n", "json:note != null", "", "write not json:note = null"),
        ("json:n", "key > 1 and key < 9", "", "key is text"),
    ] {
        let found = warnings(value, filter, group_by).unwrap();
        assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
    }
}
