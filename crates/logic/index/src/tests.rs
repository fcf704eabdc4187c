//! An index has the same totals as a scan, at every timestamp that it answers.
#![allow(clippy::unwrap_used)]

use crate::{IndexBuilder, IndexDefinition, IndexState, RangeIndexes};
use isotherm_aggregate::{Fold, Partial, Query, QueryText};
use isotherm_types::{Key, KeyRange, RowChange, Timestamp, ValueKind};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;

type Rows = BTreeMap<Key, Key>;

fn definition(functions: &str, group_by: &str) -> Arc<IndexDefinition> {
    definition_of("text", functions, group_by)
}

fn definition_of(value: &str, functions: &str, group_by: &str) -> Arc<IndexDefinition> {
    Arc::new(IndexDefinition::new(KeyRange::all(), functions, value, group_by).unwrap())
}

fn query(functions: &str, group_by: &str) -> Query {
    query_of("text", functions, group_by)
}

fn query_of(value: &str, functions: &str, group_by: &str) -> Query {
    let [functions, value, group_by] = [functions, value, group_by].map(str::to_owned);
    Query::parse(&QueryText { functions, value, group_by, ..QueryText::default() }).unwrap()
}

/// A range with one index, and its rows at every timestamp.
struct Model {
    indexes: RangeIndexes,
    versions: Vec<Rows>,
}

impl Model {
    fn new(definition: &Arc<IndexDefinition>) -> Self {
        let mut indexes = RangeIndexes::new(KeyRange::all());
        indexes.set_definitions(std::slice::from_ref(definition));
        Self { indexes, versions: vec![Rows::new()] }
    }

    fn now(&self) -> Timestamp {
        // Far apart, so that the oldest changes are forgotten.
        self.at(self.versions.len() - 1)
    }

    fn at(&self, version: usize) -> Timestamp {
        Timestamp::from_physical_ms(version as u64 * 100)
    }

    /// Writes a row, or deletes it, at the next timestamp.
    fn write(&mut self, key: &Key, value: Option<Key>) {
        let mut rows = self.versions.last().unwrap().clone();
        let old = match value.clone() {
            Some(value) => rows.insert(key.clone(), value),
            None => rows.remove(key),
        };
        self.versions.push(rows);
        let change = RowChange {
            expires_at: None,
            key: key.clone(),
            ts: self.now(),
            old,
            new: value,
            old_kind: ValueKind::String,
            new_kind: ValueKind::String,
        };
        self.indexes.apply(vec![change]);
    }

    /// Builds what is due, with leaves of `leaf_rows`. The rows are read at the beginning; `during` happens meanwhile.
    fn build(&mut self, leaf_rows: u64, during: impl FnOnce(&mut Self)) {
        let Some(build) = self.indexes.next_builds(None).pop() else { return during(self) };
        let (rows, at) = (self.versions.last().unwrap().clone(), self.now());
        during(self);
        let mut builder = IndexBuilder::new(build.clone(), at).with_leaf_rows(leaf_rows);
        let fits = rows.iter().all(|(key, value)| builder.add(key, value));
        self.indexes.finish_build(build.number, fits.then(|| builder.finish()));
    }

    fn scan(&self, span: &KeyRange, version: usize, query: &Query) -> Partial {
        let mut fold = Fold::new(query);
        let inside = self.versions[version].iter().filter(|(key, _)| span.contains(key));
        inside.for_each(|(key, value)| fold.add(key, value).unwrap());
        fold.finish()
    }

    /// Compares the index with a scan. Returns how many spans the index knew.
    fn check(&mut self, span: &KeyRange, version: usize, query: &Query) -> usize {
        let at = self.at(version);
        let Ok(answer) = self.indexes.read(span, at, query).unwrap() else { return 0 };
        let (mut total, mut spans) = (Partial::new(), answer.unknown.clone());
        for unknown in &answer.unknown {
            total.merge(self.scan(unknown, version, query), query).unwrap();
        }
        let known = answer.known.len();
        for (covered, partial) in answer.known {
            total.merge(partial, query).unwrap();
            spans.push(covered);
        }
        let expected = self.scan(span, version, query);
        assert_eq!(total.finish(query), expected.finish(query), "{span:?} at {version}");
        // The spans cover all keys once.
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        assert_eq!((spans[0].start(), spans.last().unwrap().end()), (span.start(), span.end()));
        assert!(spans.windows(2).all(|pair| pair[0].end() == pair[1].start()), "{spans:?}");
        known
    }
}

fn key(number: u8) -> Key {
    Key::from(format!("{:02}", number))
}

fn bound(number: u8) -> Key {
    if number == 0 { Key::new() } else { key(number) }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]
    #[test]
    fn totals_of_an_index_equal_those_of_a_scan(
        before in prop::collection::vec((0u8..40, prop::option::weighted(0.8, -9i8..9)), 0..40),
        during in prop::collection::vec((0u8..40, prop::option::weighted(0.6, -9i8..9)), 0..20),
        after in prop::collection::vec((0u8..60, prop::option::weighted(0.6, -9i8..9)), 0..80),
        leaf_rows in 1u64..8,
        reads in prop::collection::vec((0u8..62, 0u8..62, 0usize..60, 0usize..5), 30),
        is_grouped in any::<bool>(),
        source in prop::sample::select(&["text", "f64"][..]),
    ) {
        let group_by = if is_grouped { "prefix:1" } else { "" };
        let mut model = Model::new(&definition_of(source, "count,sum,min,max,stddev", group_by));
        // Among doubles, -0 and 0 are different.
        let value = |value: Option<i8>| {
            value.map(|v| if v == 1 { Key::from_static(b"-0") } else { Key::from(v.to_string()) })
        };
        before.into_iter().for_each(|(k, v)| model.write(&key(k), value(v)));
        model.build(leaf_rows, |model| during.into_iter().for_each(|(k, v)| model.write(&key(k), value(v))));
        after.into_iter().for_each(|(k, v)| model.write(&key(k), value(v)));
        let mut known = 0;
        for (a, b, ago, functions) in reads {
            let Ok(span) = KeyRange::new(bound(a.min(b)), bound(a.max(b))) else { continue };
            let functions = ["count", "sum,avg", "min,max", "sum,min,max", "stddev"][functions];
            let query = query_of(source, functions, group_by);
            let version = (model.versions.len() - 1).saturating_sub(ago);
            known += model.check(&span, version, &query);
        }
        let newest = model.versions.len() - 1;
        known += model.check(&KeyRange::all(), newest, &query_of(source, "count,sum", group_by));
        prop_assert!(known > 0);
    }
}

#[test]
fn leaf_whose_smallest_values_were_removed_is_repaired() {
    let mut model = Model::new(&definition("min,max", ""));
    (10..50).for_each(|n| model.write(&key(n), Some(key(n))));
    model.build(10, |_| {});
    (10..15).for_each(|n| model.write(&key(n), None));
    let (newest, min) = (model.versions.len() - 1, query("min", ""));
    let all = KeyRange::all();
    assert_eq!(model.check(&all, newest, &min), 1);
    let answer = model.indexes.read(&all, model.now(), &min).unwrap().unwrap();
    assert_eq!(answer.unknown.len(), 1, "the first leaf");
    let repair = model.indexes.next_repair().unwrap();
    assert_eq!(repair.span, answer.unknown[0]);
    let at = model.now();
    let rows = model.versions.last().unwrap().clone();
    // The rows change while they are read again.
    model.write(&key(15), None);
    let mut aggregate = repair.begin();
    let inside = rows.iter().filter(|(key, _)| repair.span.contains(key));
    inside.for_each(|(key, value)| repair.add(&mut aggregate, key, value));
    assert!(model.indexes.finish_repair(&repair, aggregate, at));
    assert!(model.indexes.next_repair().is_none());
    let answer = model.indexes.read(&all, model.now(), &min).unwrap().unwrap();
    assert_eq!((answer.known.len(), answer.unknown.len()), (1, 0));
    let newest = model.versions.len() - 1;
    model.check(&all, newest, &min);
}

#[test]
fn rows_in_the_order_of_their_keys_fill_one_leaf_after_the_other() {
    let mut model = Model::new(&definition("count", ""));
    model.build(10, |_| {});
    (0..100).for_each(|n| model.write(&key(n), Some(key(n))));
    let span = KeyRange::new(key(35), key(75)).unwrap();
    let answer = model.indexes.read(&span, model.now(), &query("count", "")).unwrap().unwrap();
    assert_eq!(answer.known[0].1.rows(), 30, "three leaves of ten rows");
    assert!(model.indexes.next_builds(None).is_empty());
}

#[test]
fn queue_needs_only_as_many_leaves_as_it_has_rows() {
    let mut indexes = RangeIndexes::new(KeyRange::all());
    indexes.set_definitions(&[definition("sum", "")]);
    let (mut rows, mut builds, mut largest) = (BTreeMap::new(), 0, 0);
    for n in 0..5_000_u64 {
        let (key, ts) = (Key::from(format!("{n:09}")), Timestamp::from_physical_ms(n));
        rows.insert(key.clone(), Key::from_static(b"1"));
        indexes.apply(vec![RowChange {
            expires_at: None,
            key,
            ts,
            old: None,
            new: Some(Key::from_static(b"1")),
            old_kind: ValueKind::String,
            new_kind: ValueKind::String,
        }]);
        if n >= 50 {
            let (key, old) = rows.pop_first().unwrap();
            indexes.apply(vec![RowChange {
                expires_at: None,
                key,
                ts,
                old: Some(old),
                new: None,
                old_kind: ValueKind::String,
                new_kind: ValueKind::String,
            }]);
        }
        if let Some(build) = indexes.next_builds(None).pop() {
            let mut builder = IndexBuilder::new(build.clone(), ts).with_leaf_rows(10);
            assert!(rows.iter().all(|(key, value)| builder.add(key, value)));
            assert!(indexes.finish_build(build.number, Some(builder.finish())));
            builds += 1;
        }
        largest = largest.max(indexes.status()[0].bytes);
    }
    assert_eq!(indexes.status()[0].rows, 50);
    assert!((2..500).contains(&builds), "{builds} builds");
    indexes.forget_idle_changes();
    indexes.forget_idle_changes();
    let idle = indexes.status()[0].bytes;
    assert!(idle < 20_000 && largest < 2_000_000, "{idle} and {largest} bytes");
}

#[test]
fn leaf_that_has_become_large_is_divided_by_another_build() {
    let mut model = Model::new(&definition("count", ""));
    model.write(&key(99), Some(key(0)));
    model.build(10, |_| {});
    (0..41).for_each(|n| model.write(&key(n), Some(key(n))));
    let newest = model.versions.len() - 1;
    model.build(10, |model| {
        // The earlier index is used during the build.
        assert_eq!(model.check(&KeyRange::all(), newest, &query("count", "")), 1);
    });
    let half = KeyRange::new(key(10), Key::new()).unwrap();
    assert_eq!(model.check(&half, newest, &query("count", "")), 1);
}

#[test]
fn index_with_too_many_groups_is_refused() {
    let mut indexes = RangeIndexes::new(KeyRange::all());
    indexes.set_definitions(&[definition("count", "prefix:9")]);
    let build = indexes.next_builds(None).pop().unwrap();
    let mut builder = IndexBuilder::new(build.clone(), Timestamp(1));
    let fits = (0..=100_000).all(|n: u32| builder.add(format!("{n:09}").as_bytes(), b""));
    assert!(!fits);
    indexes.finish_build(build.number, None);
    assert_eq!(indexes.status()[0].state, IndexState::TooManyGroups);
    assert!(indexes.next_builds(None).is_empty());
}

#[test]
fn refused_index_is_retried_only_after_removals_and_ever_less_often() {
    let mut model = Model::new(&definition("count", "prefix:9"));
    let next_build = |model: &mut Model| {
        (1..200_u32).find_map(|ticks| {
            model.indexes.retry_refused();
            Some((ticks, model.indexes.next_builds(None).pop()?))
        })
    };
    let (_, mut build) = next_build(&mut model).unwrap();
    for pause in [1, 2, 4, 8, 16, 32, 64, 64] {
        // The running build does not see this removal.
        model.write(&key(1), Some(key(1)));
        model.write(&key(1), None);
        model.indexes.finish_build(build.number, None);
        let (ticks, next) = next_build(&mut model).unwrap();
        assert_eq!(ticks, pause);
        build = next;
    }
    model.indexes.finish_build(build.number, None);
    model.write(&key(1), Some(key(1)));
    assert!(next_build(&mut model).is_none());
    model.write(&key(1), None);
    assert_eq!(next_build(&mut model).unwrap().0, 1);
}

#[test]
fn split_and_merge_keep_all_leaves_but_the_one_that_is_cut() {
    let (mut model, sum) = (Model::new(&definition("sum", "")), query("sum", ""));
    (0..100).for_each(|n| model.write(&key(n), Some(key(n))));
    model.build(10, |_| {});
    let span = |from, to| KeyRange::new(bound(from), bound(to)).unwrap();
    let (now, mut left) = (model.now(), model.indexes);
    let unknown = |indexes: &mut RangeIndexes, span| {
        assert!(indexes.next_builds(None).is_empty());
        indexes.read(&span, now, &sum).unwrap().unwrap().unknown
    };
    let mut right = left.split_off(&key(55), now);
    assert_eq!(unknown(&mut left, span(0, 55)), [span(50, 55)]);
    assert_eq!(unknown(&mut right, span(55, 0)), [span(55, 60)]);
    left.absorb(&mut right, &KeyRange::all());
    assert_eq!(unknown(&mut left, KeyRange::all()), [span(50, 60)]);
}

#[test]
fn index_survives_any_number_of_splits_and_merges_at_one_key() {
    let mut model = Model::new(&definition("sum", ""));
    model.build(10, |_| {});
    (0..100).for_each(|n| model.write(&key(n), Some(key(n))));
    for _ in 0..200 {
        let mut right = model.indexes.split_off(&key(50), model.now());
        model.indexes.absorb(&mut right, &KeyRange::all());
    }
    assert_eq!(model.indexes.status()[0].state, IndexState::Ready);
}

#[test]
fn build_that_was_given_up_lets_another_one_go_first() {
    let (sum, max) = (definition("sum", ""), definition("max", ""));
    let mut indexes = Model::new(&sum).indexes;
    indexes.set_definitions(&[sum, max]);
    assert_eq!(indexes.next_builds(None).len(), 2, "they share a pass at first");
    let mut alone = || {
        indexes.abandon_builds();
        let [build] = indexes.next_builds(None).try_into().ok().unwrap();
        build.definition
    };
    assert_ne!(alone(), alone());
}

#[test]
fn merged_range_has_the_definitions_of_both_and_builds_what_one_lacked() {
    let (sum, max) = (definition("sum", ""), definition("max", ""));
    let mut model = Model::new(&sum);
    model.build(10, |_| {});
    let mut right = model.indexes.split_off(&key(50), model.now());
    right.set_definitions(&[sum.clone(), max.clone()]);
    model.indexes.absorb(&mut right, &KeyRange::all());
    let states: Vec<_> =
        model.indexes.status().into_iter().map(|s| (s.definition, s.state)).collect();
    assert_eq!(states, [(sum, IndexState::Ready), (max, IndexState::Building)]);
}

#[test]
fn build_reports_its_progress() {
    let mut indexes = Model::new(&definition("sum", "")).indexes;
    let build = indexes.next_builds(Some(500)).pop().unwrap();
    assert!(indexes.note_progress(build.number, 200));
    assert_eq!(indexes.status()[0].percent, 40);
    indexes.set_definitions(&[]);
    assert!(!indexes.note_progress(build.number, 300), "a dropped index is built");
}

#[test]
fn definitions_are_stored_as_text_and_checked() {
    let prefix = KeyRange::prefix(b"orders/\xff\x00");
    let definition =
        IndexDefinition::new(prefix.clone(), "sum,count", "json:a.b", "split:/:2").unwrap();
    let text = definition.to_string();
    let read: IndexDefinition = text.parse().unwrap();
    assert_eq!((&read, read.span()), (&definition, &prefix), "{text}");
    for (functions, value, why) in [
        ("distinct", "", "has no distinct"),
        ("p99", "", "has no p99"),
        ("total", "", "is no function"),
        ("sum", "i63", "is no kind of value"),
        (&["count"; 60].join(","), "json:a", "longer than 256 bytes"),
    ] {
        let error = IndexDefinition::new(KeyRange::all(), functions, value, "").unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
    assert!(IndexDefinition::check_name("revenue-by_region2").is_ok());
    for bad in ["", "a b", "a.b", "ä", &"x".repeat(65)] {
        assert!(IndexDefinition::check_name(bad).is_err(), "{bad}");
    }
}
