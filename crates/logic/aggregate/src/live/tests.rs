//! A live aggregate has the result that a scan of the remaining rows has.
#![allow(clippy::unwrap_used)]

use crate::{Fold, LiveAggregate, Partial, Query, QueryText};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn query(functions: &str, value: &str, group_by: &str) -> Query {
    let [functions, value, group_by] = [functions, value, group_by].map(str::to_owned);
    Query::parse(&QueryText { functions, value, group_by, ..QueryText::default() }).unwrap()
}

/// Values that are no numbers, or do not fit into 128 bits, and special ones.
const UNUSUAL: &[&str] =
    &["", "x", "1e30", "1e-30", "1e999", "inf", "-inf", "nan", "-0", "0", "1.5"];

/// Mostly few different numbers, so that the smallest ones are removed.
fn value() -> impl Strategy<Value = String> {
    let (small, any) = ((-5i64..5).prop_map(|n| n.to_string()), any::<i64>());
    let unusual = prop::sample::select(UNUSUAL).prop_map(str::to_owned);
    prop_oneof![8 => small, 2 => any.prop_map(|n| n.to_string()), 1 => unusual]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]
    #[test]
    fn live_aggregate_equals_a_scan_of_the_rows(
        steps in prop::collection::vec((0u8..12, prop::option::weighted(0.7, value())), 0..120),
        source in prop::sample::select(&["text", "i64", "f64"][..]),
        group_by in prop::sample::select(&["", "prefix:1"][..]),
        prefix in prop::sample::select(&["", "try:"][..]),
    ) {
        let index = query("count,sum,avg,min,max,stddev", source, group_by);
        let (mut live, mut rows) = (LiveAggregate::new(&index), BTreeMap::<String, String>::new());
        for (key, value) in steps {
            let key = format!("{}{key}", key % 3);
            let old = match &value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(&key),
            };
            if let Some(old) = old {
                live.remove(&index.item(key.as_bytes(), old.as_bytes()));
            }
            if let Some(value) = value {
                live.add(&index.item(key.as_bytes(), value.as_bytes()));
            }
        }
        prop_assert_eq!(live.rows(), rows.len() as u64);
        for functions in ["count", "sum", "count,avg", "min", "max,sum", "stddev"] {
            let query = query(functions, &format!("{prefix}{source}"), group_by);
            prop_assert!(query.is_answered_by(&index));
            let mut fold = Fold::new(&query);
            let scanned = rows.iter().try_for_each(|(key, value)| fold.add(key.as_bytes(), value.as_bytes()));
            prop_assert_eq!(live.has_unusable_rows(&query, None), scanned.is_err());
            let mut partial = Partial::new();
            if live.merge_into(&mut partial, &query, None).unwrap() {
                let encoded = partial.encode(&query).unwrap();
                prop_assert!(Partial::decode(&encoded, &query).is_ok());
                prop_assert_eq!(partial.finish(&query), fold.finish().finish(&query), "{}", functions);
            } else {
                let is_unusual = rows.values().any(|value| value.contains('e'));
                prop_assert!(scanned.is_err() || is_unusual || functions.contains('m'), "{} is unknown", functions);
            }
        }
    }
}

#[test]
fn index_answers_only_queries_that_it_has_all_data_for() {
    let index = query("sum,min", "i64", "prefix:1");
    for (functions, value, group_by, answers) in [
        ("count", "text", "prefix:1", true),
        ("sum,avg,max", "i64", "prefix:1", true),
        ("sum", "text", "prefix:1", false),
        ("sum", "i64", "prefix:2", false),
        ("sum", "i64", "", false),
        ("stddev", "i64", "prefix:1", false),
        ("distinct", "i64", "prefix:1", false),
        ("p50", "i64", "prefix:1", false),
    ] {
        let query = query(functions, value, group_by);
        assert_eq!(query.is_answered_by(&index), answers, "{functions} {value} {group_by}");
    }
    let filter = "value > 1".to_owned();
    let functions = "count".to_owned();
    let filtered = Query::parse(&QueryText { functions, filter, ..QueryText::default() }).unwrap();
    assert!(!filtered.is_answered_by(&query("count", "", "")));
}
