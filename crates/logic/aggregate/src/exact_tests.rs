//! Tests that with `try:` every number is either part of the result or counted as skipped, and that different values are
//! distinct.
#![allow(clippy::unwrap_used)]

use crate::tests::{figures, fold, query};
use crate::{AggregateError, Figure, Fold, Query, QueryText};

/// `function=figure` for the only group, under a condition.
fn figures_where(functions: &str, value: &str, filter: &str, values: &[&str]) -> String {
    let query = query(functions, value, filter, "");
    let result = fold(&query, values.iter().map(|v| ("k", *v))).finish(&query);
    let figures = result.groups[0].figures.iter().map(|(f, figure)| format!("{f}={figure:?}"));
    format!(
        "{} rows={} skipped={}",
        figures.collect::<Vec<_>>().join(" "),
        result.rows,
        result.skipped
    )
}

#[test]
fn every_decimal_text_of_a_double_is_a_number() {
    assert_eq!(
        figures(
            "count,sum,min,max",
            "text",
            &["1e-7", "2.5E+3", "-1e25", "1e25", "0.1234567890123456789"]
        ),
        "count=5 sum=2500.1234568890123456789 min=-10000000000000000000000000 \
         max=10000000000000000000000000"
    );
    assert_eq!(
        figures("sum", "text", &["1.7976931348623157e308", "5e-324", "-1.7976931348623157e308"]),
        "sum=5e-324"
    );
    assert_eq!(figures("sum,avg", "text", &["3e300", "1e300", "-1e300"]), "sum=3e300 avg=1e300");
    assert_eq!(
        figures(
            "sum,max",
            "json:n",
            &[r#"{"n":123456789012345678901234567890123456789012345}"#, r#"{"n":1}"#]
        ),
        "sum=123456789012345678901234567890123456789012346 max=123456789012345678901234567890123456789012345"
    );
    // Malformed numbers, and those beyond every double, are counted as skipped.
    let odd = ["1e309", "1e-400", "inf", "NaN", "e5", "1e", ".", "1e5.5", "x", "7"];
    assert_eq!(figures("count,sum", "try:text", &odd), "count=10 sum=7 skipped=9");
}

#[test]
fn means_and_deviations_have_18_significant_digits() {
    assert_eq!(figures("avg", "text", &["1e-18", "0", "0"]), "avg=3.33333333333333333e-19");
    assert_eq!(
        figures("avg,stddev", "text", &["1e-20", "2e-20", "3e-20"]),
        "avg=2e-20 stddev=1e-20"
    );
    assert_eq!(figures("avg", "text", &["1", "0", "0"]), "avg=0.333333333333333333");
    assert_eq!(figures("avg", "text", &["-0.001", "0", "0"]), "avg=-0.000333333333333333333");
    assert_eq!(figures("avg", "text", &["1e-300", "0"]), "avg=5e-301");
    assert_eq!(
        figures("avg,stddev", "text", &["1e-30", "-1e-30"]),
        "avg=0 stddev=1.41421356237309505e-30"
    );
}

#[test]
fn unsummable_values_are_skipped_under_a_condition_too() {
    let shown = |figure: &str| format!("sum=Number({figure:?})");
    for (value, values) in [
        ("try:text", ["1e400", "6", "4"]),
        ("try:f64", ["1e999", "6", "4"]),
        ("try:i64", ["99999999999999999999", "6", "4"]),
    ] {
        let found = figures_where("sum", value, "value > 5", &values);
        assert_eq!(found, format!("{} rows=2 skipped=1", shown("6")), "{value}");
        assert_eq!(figures("sum", value, &values), "sum=10 skipped=1", "{value}");
    }
    assert_eq!(figures("max", "try:f64", &["inf", "-1e999", "2"]), "max=Infinity skipped=1");
}

#[test]
fn quantiles_are_within_one_percent_over_all_doubles() {
    for (values, p50) in [
        (&["1e-18", "2e-18", "3e-18", "1e20"][..], 2e-18),
        (&["1e-300", "2e-300", "3e-300", "1e300"], 2e-300),
        (&["-1e300", "-2e-300", "1e-310", "5", "1e308"], 1e-310),
    ] {
        for source in ["text", "f64"] {
            let query = query("p50", source, "", "");
            let result = fold(&query, values.iter().map(|v| ("k", *v))).finish(&query);
            let Figure::Number(digits) = &result.groups[0].figures[0].1 else { panic!() };
            let found: f64 = digits.parse().unwrap();
            assert!((found - p50).abs() <= 0.0101 * p50, "{values:?}: {found}, exactly {p50}");
        }
    }
}

#[test]
fn memory_is_bounded_for_values_that_are_far_apart() {
    for functions in ["p50", "sum,stddev"] {
        let text = QueryText {
            functions: functions.into(),
            group_by: "prefix:4".into(),
            groups_max: 1_000_000,
            ..Default::default()
        };
        let query = Query::parse(&text).unwrap();
        let mut fold = Fold::new(&query);
        // The sums take memory only for the digits that they have, and the last value has 600.
        let long = format!("{0}.{0}", "7".repeat(300));
        let values = [&b"1e-300"[..], b"1e300", b"-1e-300", b"-1e300", long.as_bytes()];
        let mut groups = 0_u32;
        let refused = (0..1_000_000_u32).find_map(|n| {
            groups = n;
            values.iter().find_map(|value| fold.add(&n.to_be_bytes(), value).err())
        });
        assert!(matches!(refused, Some(AggregateError::TooLarge { .. })), "{refused:?}");
        // The buckets between two distant values are counted at once.
        assert!(groups < if functions == "p50" { 100 } else { 40_000 }, "{groups}");
    }
}

#[test]
fn values_of_different_types_are_distinct_and_in_different_groups() {
    let distinct = |value: &str, values: &[&str]| figures("distinct", value, values);
    assert_eq!(distinct("text", &["abcdefgh", "abcdefgh\0", "abcdefgh"]), "distinct=2");
    let long = ["0123456789abcdef", "0123456789abcdef\0", "0123456789abcdef\0\0"];
    assert_eq!(distinct("text", &long), "distinct=3");
    let types = [
        r#"{"n":null}"#,
        r#"{"n":"null"}"#,
        r#"{"n":true}"#,
        r#"{"n":"true"}"#,
        r#"{"n":5}"#,
        r#"{"n":"5"}"#,
        r#"{"n":[5]}"#,
        r#"{"n":"[5]"}"#,
        r#"{"n":5.0}"#,
        r#"{"n":1e40}"#,
        r#"{"n":10e39}"#,
        r#"{"n":"1e40"}"#,
    ];
    assert_eq!(distinct("json:n", &types), "distinct=10");
    let query = query("count", "", "", "json:n");
    let result = fold(&query, types.iter().map(|v| ("k", *v))).finish(&query);
    let names: Vec<_> =
        result.groups.iter().map(|g| g.name.as_deref().map(String::from_utf8_lossy)).collect();
    let mut seen = names.clone();
    seen.dedup();
    assert_eq!((names.len(), seen.len()), (12, 12), "{names:?}");
}
