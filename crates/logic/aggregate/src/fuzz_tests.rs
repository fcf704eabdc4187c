//! Texts of queries, values, and partial results of other nodes.

use crate::big_decimal::BigDecimal;
use crate::number::Number;
use crate::tests::{fold, query};
use crate::{Fold, Functions, GroupBy, Partial, Query, QueryText, SimilarNames, ValueSource};
use isotherm_fuzz::fuzz;
use isotherm_types::ValueKind;
use std::fmt::{Debug, Display};
use std::str::FromStr;

/// Checks that a value is read back from the text that it is shown as.
fn check_shown<T: FromStr<Err: Debug> + Display + PartialEq + Debug>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert_eq!(value.to_string().parse::<T>().expect("a shown value"), value);
    }
}

fn check_message(error: &crate::AggregateError) {
    assert!(error.to_string().len() < 4096, "{error}");
}

/// An input has one line per part of the query, and then the keys and values of rows.
#[test]
fn query_of_any_text_is_refused_or_computed() {
    let samples = [
        "count,sum,avg\ntext\nvalue > 100 and not key ~ 'a'\nprefix:3\nabc\n12.5\nabd\n-3e7",
        "min,max,stddev,distinct,p99.9\njson:a.b[0]\nvalue.a != null or json(x) = \"y\"\njson:c\n\
         k\n{\"a\":{\"b\":[1.5]},\"c\":\"g\"}",
        "p50\nf64be\nkey >= 'b'\nsplit:/:2\nb/c/d\n12345678",
        "sum\ntry:json:a\ntry:json:b > 1\ntry:field:g\nk\n{\"a\":\"1\",\"b\":[]}",
        "sum\nfield:n\nfield:[\"n\"] > 1\nfield:g\nk\n\0\0\0\x01n\0\0\0\x015",
    ];
    fuzz("query", samples, |input| {
        let Ok(text) = std::str::from_utf8(input) else { return };
        let mut lines = text.split('\n');
        let mut next = || lines.next().unwrap_or_default().to_owned();
        let (functions, value, filter, group_by) = (next(), next(), next(), next());
        check_shown::<Functions>(&functions);
        check_shown::<ValueSource>(&value);
        check_shown::<GroupBy>(&group_by);
        let text = QueryText { functions, value, filter, group_by, groups_max: 10 };
        let Ok(query) = Query::parse(&text) else { return };
        let mut fold = Fold::new(&query);
        let mut names = SimilarNames::default();
        while let (Some(key), Some(value)) = (lines.next(), lines.next()) {
            let (key, value) = (key.as_bytes(), value.as_bytes());
            for kind in [ValueKind::String, ValueKind::Hash] {
                names.add_row(value, kind);
                query.item_typed(key, value, kind);
                if let Err(error) = fold.add_typed(key, value, kind, None) {
                    return check_message(&error);
                }
            }
        }
        let partial = fold.finish();
        partial.check_fields(&query, &names).err().iter().for_each(check_message);
        let encoded = partial.encode(&query).expect("encodes");
        let again = Partial::decode(&encoded, &query).expect("just encoded");
        assert_eq!(again.encode(&query).expect("encodes"), encoded);
        partial.finish(&query);
    });
}

#[test]
fn number_of_any_text_is_refused_or_shown_as_the_same_number() {
    let samples = ["-12.50", "170141183460469231731.687303715884105727", "1.5e-3", "0.1E+2"];
    fuzz("number", samples, |input| {
        let (number, digits) = (Number::decimal(input), BigDecimal::parse(input));
        assert_eq!(number.is_some(), digits.is_some());
        if let Some(Number::Decimal(decimal)) = &number {
            assert_eq!(Number::decimal(decimal.to_string().as_bytes()), number);
            assert_eq!(Some(BigDecimal::from(decimal)), digits);
        }
        let text = String::from_utf8_lossy(input);
        for source in ["text", "i64", "f64", "i64be", "f64le", "json:a"] {
            let query =
                query("sum,avg,min,max,stddev,distinct,p50", &format!("try:{source}"), "", "");
            fold(&query, [("k", &*text), ("k", &*text)]).finish(&query);
        }
    });
}

#[test]
fn damaged_partial_is_refused_or_read_the_same_again_and_merged() {
    let rows = [("a", "1.5"), ("b", "-1.7"), ("a", "1.6"), ("b", "x")];
    let queries = [
        query("count,avg,min,max,stddev,distinct,p50,p99", "try:text", "", ""),
        query("sum,stddev,p50", "try:f64", "", "prefix:1"),
        query("count,distinct", "text", "", "prefix:1"),
    ];
    let mut samples: Vec<_> =
        queries.iter().map(|query| fold(query, rows).encode(query).expect("encodes")).collect();
    // Numbers that do not fit into the usual sums are encoded separately.
    let wide = query("sum,stddev", "try:text", "", "");
    samples.push(fold(&wide, [("a", "1e300"), ("a", "-2e-300")]).encode(&wide).expect("encodes"));
    let queries = queries.into_iter().chain([wide]).collect::<Vec<_>>();
    fuzz("partial", samples, |input| {
        for query in &queries {
            let Ok(partial) = Partial::decode(input, query) else { continue };
            let encoded = partial.encode(query).expect("encodes");
            let again = Partial::decode(&encoded, query).expect("just encoded");
            assert_eq!(again.encode(query).expect("encodes"), encoded);
            let intact = fold(query, rows);
            for (mut into, from) in
                [(intact.clone(), again.clone()), (again.clone(), intact), (partial, again)]
            {
                // An error is allowed, a panic is not.
                let _ = into.merge(from, query);
            }
        }
    });
}
