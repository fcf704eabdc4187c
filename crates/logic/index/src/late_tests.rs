//! Changes with timestamps below those of earlier ones, as transactions and expiry make them.
#![allow(clippy::unwrap_used)]

use crate::change_ring::{Change, ChangeRing};
use crate::limits::CHANGES_BYTES_MAX;
use crate::{IndexBuilder, IndexDefinition, RangeIndexes};
use fastrand::Rng;
use isotherm_aggregate::{Fold, Partial, Query};
use isotherm_types::{Key, KeyRange, RowChange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::sync::Arc;

const KEYS: u8 = 30;

/// The end of a build or a repair whose rows were read. Returns whether its result was used.
type Finish = Box<dyn FnOnce(&mut RangeIndexes) -> bool>;

/// Changes are kept for 50 ticks.
fn ts(tick: u64) -> Timestamp {
    Timestamp::from_physical_ms(tick * 100)
}

fn key(number: u8) -> Key {
    Key::from(format!("{number:02}"))
}

/// All versions of all rows.
#[derive(Default)]
struct Model(BTreeMap<Key, Vec<(Timestamp, Option<Key>)>>);

impl Model {
    /// Writes at `ts`, or at the timestamp of the last version if that is higher.
    fn write(&mut self, key: Key, value: Option<i8>, ts: Timestamp) -> Vec<RowChange> {
        let versions = self.0.entry(key.clone()).or_default();
        let (last, old) = versions.last().cloned().unwrap_or_default();
        let (ts, new) = (ts.max(last), value.map(|value| Key::from(value.to_string())));
        versions.push((ts, new.clone()));
        vec![RowChange {
            expires_at: None,
            key,
            ts,
            old,
            new,
            old_kind: ValueKind::String,
            new_kind: ValueKind::String,
        }]
    }

    fn rows(&self, span: &KeyRange, at: Timestamp) -> Vec<(Key, Key)> {
        let inside = self.0.iter().filter(|(key, _)| span.contains(key));
        let rows = inside.filter_map(|(key, versions)| {
            let (_, value) = versions.iter().rfind(|version| version.0 <= at)?;
            Some((key.clone(), value.clone()?))
        });
        rows.collect()
    }

    /// Reads the rows of the next build or repair.
    fn begin_work(&self, indexes: &mut RangeIndexes, at: Timestamp) -> Option<Finish> {
        if let Some(build) = indexes.next_builds(None).pop() {
            let mut builder = IndexBuilder::new(build.clone(), at).with_leaf_rows(4);
            assert!(self.rows(&build.span, at).iter().all(|(key, value)| builder.add(key, value)));
            return Some(Box::new(move |indexes: &mut RangeIndexes| {
                indexes.finish_build(build.number, Some(builder.finish()))
            }));
        }
        let repair = indexes.next_repair()?;
        let mut aggregate = repair.begin();
        for (key, value) in self.rows(&repair.span, at) {
            repair.add(&mut aggregate, &key, &value);
        }
        Some(Box::new(move |indexes: &mut RangeIndexes| {
            indexes.finish_repair(&repair, aggregate, at)
        }))
    }

    /// Compares totals with the rows, and returns their number.
    fn check(
        &self,
        known: Vec<(KeyRange, Partial)>,
        at: Timestamp,
        query: &Query,
        seed: u64,
    ) -> usize {
        let totals = known.len();
        for (span, total) in known {
            let mut fold = Fold::new(query);
            self.rows(&span, at).iter().for_each(|(key, value)| fold.add(key, value).unwrap());
            assert_eq!(
                total.finish(query),
                fold.finish().finish(query),
                "seed {seed}: {span} at {at}"
            );
        }
        totals
    }
}

struct Part {
    span: KeyRange,
    indexes: RangeIndexes,
    running: Option<Finish>,
}

fn index_of(functions: &str, group_by: &str) -> (Arc<IndexDefinition>, RangeIndexes) {
    let definition =
        Arc::new(IndexDefinition::new(KeyRange::all(), functions, "text", group_by).unwrap());
    let mut indexes = RangeIndexes::new(KeyRange::all());
    indexes.set_definitions(std::slice::from_ref(&definition));
    (definition, indexes)
}

/// Splits one part at `key`, or merges two.
fn split_or_merge(parts: &mut Vec<Part>, key: &Key, at: Timestamp) {
    if parts.len() == 2 {
        let mut right = parts.remove(1);
        parts[0].span = KeyRange::all();
        parts[0].indexes.absorb(&mut right.indexes, &KeyRange::all());
    } else {
        let indexes = parts[0].indexes.split_off(key, at);
        parts[0].span = KeyRange::new(Key::new(), key.clone()).unwrap();
        let span = KeyRange::new(key.clone(), Key::new()).unwrap();
        parts.push(Part { span, indexes, running: None });
    }
}

#[test]
fn late_changes_keep_totals_exact_through_builds_repairs_splits_and_merges() {
    let (mut read, mut sampled) = (0, 0);
    for seed in 0..100 {
        let (mut rng, mut model) = (Rng::with_seed(seed), Model::default());
        let group_by = if seed < 20 { "prefix:1" } else { "" };
        let (definition, indexes) = index_of("count,sum,min,max", group_by);
        let mut parts = vec![Part { span: KeyRange::all(), indexes, running: None }];
        for now in 100..300_u64 {
            if rng.u8(..30) == 0 {
                split_or_merge(&mut parts, &key(rng.u8(..KEYS)), ts(now));
            }
            let key = key(rng.u8(..KEYS));
            let part = parts.iter_mut().find(|part| part.span.contains(&key)).unwrap();
            for _ in 0..rng.u8(..3) {
                let late = [0, rng.u64(..10), rng.u64(..80)][rng.usize(..3)];
                let value = (rng.u8(..4) > 0).then(|| rng.i8(-9..9));
                part.indexes.apply(model.write(key.clone(), value, ts(now - late)));
            }
            match rng.u8(..60) {
                0 => part.indexes.rebuild(&definition),
                1..6 => part.indexes.forget_idle_changes(),
                6..26 => {
                    if let Some(finish) = part.running.take() {
                        finish(&mut part.indexes);
                    }
                    part.running = model.begin_work(&mut part.indexes, ts(now));
                }
                _ => {}
            }
            let (at, query) = (ts(now - rng.u64(..20)), definition.query());
            if let Ok(answer) = part.indexes.read(&part.span, at, query).unwrap() {
                read += model.check(answer.known, at, query, seed);
            }
            if let Some(sample) = part.indexes.sample(ts(now), &mut rng) {
                sampled += model.check(sample.known, sample.at, query, seed);
            }
        }
    }
    assert!(read > 2_000 && sampled > 2_000, "only {read} totals and {sampled} samples");
}

#[test]
fn repair_replays_a_late_change_or_begins_again() {
    // The index keeps the changes after its build at tick 10.
    for (written, is_kept) in [(11, true), (10, false)] {
        let ((definition, mut left), mut model) = (index_of("sum", ""), Model::default());
        model.begin_work(&mut left, ts(10)).unwrap()(&mut left);
        let mut right = left.split_off(&key(5), ts(12));
        let repair = model.begin_work(&mut right, ts(13)).unwrap();
        right.apply(model.write(key(7), Some(1), ts(written)));
        assert_eq!(repair(&mut right), is_kept);
        let (span, query) = (KeyRange::new(key(5), Key::new()).unwrap(), definition.query());
        if !is_kept {
            assert!(right.read(&span, ts(13), query).unwrap().unwrap().known.is_empty());
            assert!(model.begin_work(&mut right, ts(13)).unwrap()(&mut right));
        }
        let known = right.read(&span, ts(13), query).unwrap().unwrap().known;
        assert_eq!(model.check(known, ts(13), query, written), 1);
    }
}

#[test]
fn memory_of_late_changes_is_limited() {
    let change = |ts| Change { ts: Timestamp(ts), leaf: 0, old: None, new: None };
    let newest = (CHANGES_BYTES_MAX / size_of::<Change>()) as u64;
    let mut ring = ChangeRing::new(Timestamp::ZERO);
    ring.push(change(newest));
    (1..newest).for_each(|ts| ring.push(change(ts)));
    assert!(ring.size_bytes() <= CHANGES_BYTES_MAX && ring.since() > Timestamp::ZERO);
    let kept = ring.back_to(ring.since()).map(|change| change.ts.get());
    assert!(kept.eq((ring.since().get() + 1..=newest).rev()));
}
