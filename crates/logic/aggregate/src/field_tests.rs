//! Hashes in aggregates.
#![allow(clippy::unwrap_used)]

use crate::tests::query;
use crate::{AggregateResult, Digest, Figure, Fold, Query, QueryText};
use isotherm_types::{Timestamp, ValueKind};
use isotherm_values::hash;

/// Over three hashes, a string with the bytes of the first, and the string 100.
fn result(query: &Query) -> AggregateResult {
    let hashes = [
        hash::encode([("n", "0.1"), ("paid by", "card")]),
        hash::encode([("n", "0.2"), ("paid by", "cash")]),
        // Eight bytes, like a binary number.
        hash::encode([("", "")]),
    ];
    let mut fold = Fold::new(query);
    for value in &hashes {
        fold.add_typed(b"k", value, ValueKind::Hash, None).unwrap();
    }
    fold.add(b"k", &hashes[0]).unwrap();
    fold.add(b"k", b"100").unwrap();
    fold.finish().finish(query)
}

/// The first figure of each group, sorted.
fn firsts(query: &Query) -> Vec<String> {
    let shown = |figure: &Figure| match figure {
        Figure::Number(digits) => digits.clone(),
        other => format!("{other:?}"),
    };
    let mut all: Vec<_> =
        result(query).groups.iter().map(|group| shown(&group.figures[0].1)).collect();
    all.sort();
    all
}

#[test]
fn fields_read_only_hashes_and_other_sources_only_strings() {
    assert_eq!(firsts(&query("sum", "field:n", "", "")), ["0.3"]);
    assert_eq!(firsts(&query("distinct", "try:text", "", "")), ["2"]);
    for (source, skipped) in
        [("field:n", 3), ("text", 4), ("i64be", 5), ("f64le", 5), ("json:n", 5)]
    {
        assert_eq!(
            result(&query("sum", &format!("try:{source}"), "", "")).skipped,
            skipped,
            "{source}"
        );
    }
}

#[test]
fn fields_filter_and_group() {
    for (filter, count) in [
        ("field:n > 0.1", "1"),
        ("field:n = 0.10 and field:[\"paid by\"] = 'card'", "1"),
        ("field:[\"\"] = ''", "1"),
        ("not field:n > 0", "3"),
        ("value != 'x'", "2"),
    ] {
        assert_eq!(firsts(&query("count", "try:text", filter, "")), [count], "{filter}");
    }
    let grouped = query("count", "", "", "field:paid by");
    assert_eq!(firsts(&grouped), ["1", "1", "3"]);
    assert!(grouped.is_grouped() && !grouped.is_keys_only() && !grouped.counts_all_rows());
    assert!(Fold::new(&grouped).finish().finish(&grouped).groups.is_empty());
}

#[test]
fn field_without_a_whole_name_is_refused() {
    for value in ["field:", "field:[\"a"] {
        let text = QueryText {
            functions: "sum".to_owned(),
            value: value.to_owned(),
            ..QueryText::default()
        };
        assert!(Query::parse(&text).unwrap_err().to_string().contains("field:NAME"));
    }
}

#[test]
fn index_answers_only_for_its_own_fields() {
    let index = query("sum", "field:n", "", "field:g");
    assert!(query("avg", "field:[\"n\"]", "", "field:g").is_answered_by(&index));
    assert!(query("count", "", "", "field:g").is_answered_by(&index));
    for (value, by) in
        [("text", "field:g"), ("field:m", "field:g"), ("field:n", "field:h"), ("field:n", "")]
    {
        assert!(!query("sum", value, "", by).is_answered_by(&index), "{value} {by}");
    }
}

#[test]
fn digest_tells_a_hash_from_a_string_with_its_bytes() {
    for expires_at in [None, Some(Timestamp::from_physical_ms(5))] {
        let digests = [ValueKind::String, ValueKind::Hash].map(|kind| {
            let mut digest = Digest::default();
            digest.add_typed(b"k", &[0; 8], kind, expires_at, &mut Vec::new());
            digest
        });
        assert_ne!(digests[0], digests[1]);
    }
}
