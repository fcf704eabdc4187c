//! Random histories with tiny chunks: every read must give the rows that a scan of its snapshot gives.

use crate::Miss;
use crate::budget::{ABANDONED_TICKS, GRACE_TICKS, IDLE_TICKS};
use crate::testing::{KEYS, World, key, named, nested, second};
use isotherm_plan::batch::Field;
use isotherm_types::{KeyRange, RowChange};

#[test]
fn reads_equal_scans_beside_late_writes_expiry_splits_and_other_reads() {
    let mut cached = 0;
    for seed in 0..150 {
        let memory = if seed % 4 == 0 { 10_000 } else { 1 << 20 };
        let mut world = World::new(seed, memory, false);
        for round in 0..60 {
            cached += world.random_read().cached_rows;
            assert!(
                world
                    .cache
                    .any_chunk(round)
                    .is_none_or(|chunk| chunk.equals(&world.history, chunk.newest()) == Ok(true))
            );
            assert!(world.budget.used() <= memory);
        }
        world.cache.clear();
        assert_eq!(world.budget.used(), 0);
    }
    assert!(cached > 50_000, "only {cached} rows came from chunks");
}

#[test]
fn first_read_caches_its_own_fields_and_the_next_miss_adds_the_usual_ones() {
    let mut world = World::new(1, 1 << 20, true);
    assert_eq!(
        ["a", "a", "b", "d", "c", "c", "a"].map(|field| world.cached_rows(field)),
        [0, KEYS, 0, KEYS, 0, KEYS, KEYS]
    );
}

#[test]
fn broken_records_stay_beside_any_path() {
    let mut world =
        World::with_rows(KEYS, 8, 1 << 20, |n| ["{", "{ ", r#"{"a":1}"#][n as usize % 3].into());
    world.warm_up();
    world.wait(IDLE_TICKS);
    world.cached_rows("a");
    world.drop_idle_columns();
    world.write(0);
    let outcome = world.read(&KeyRange::all(), second(world.now), &[named("a"), Field::Broken]);
    assert_eq!(outcome.why, None);
}

#[test]
fn name_that_no_row_has_needs_no_scan() {
    let mut world = World::with_rows(KEYS, 8, 1 << 20, |n| format!(r#"{{"units":{n}}}"#));
    world.cached_rows("units");
    // The new row has `a`, first in the tail, and then in the two halves of the merged chunk.
    for (writes, why) in [(0, None), (200, None), (0, Some(Miss::OtherFields))] {
        (0..writes).for_each(|_| world.write(0));
        let mut read = |fields: &[Field]| world.read(&KeyRange::all(), second(20), fields).why;
        assert_eq!(read(&[named("a")]), why);
        assert_eq!(read(&[named("hour"), nested("events", "units"), Field::Broken]), None);
    }
}

#[test]
fn slow_dashboard_keeps_its_part_of_a_large_table() {
    let mut world = World::with_rows(1000, 100, 22_000, wide_row);
    world.read(&KeyRange::all(), second(world.now), &[named("a"), named("b")]);
    let mut query = |(pause, field)| {
        let due = (0..pause).filter(|_| world.budget.tick());
        due.for_each(|_| world.cache.drop_idle_columns(&world.budget));
        world.cached_rows(field)
    };
    let part = query((0, "a"));
    assert!(part > 0 && part < 1000);
    assert_eq!([(120, "a"), (5, "b"), (120, "a"), (5, "b")].map(&mut query), [part; 4]);
    let [.., alone] = [(120, "a"); 3].map(query);
    assert!(alone > part, "the column that it no longer reads makes room");
}

#[test]
fn warm_up_caches_the_usual_fields() {
    let mut world = World::with_rows(KEYS, 8, 1 << 20, |n| {
        let (id, at) =
            ("123e4567-e89b-12d3-a456-426614174000", "2026-01-02T03:04:05.123456789+01:00");
        format!(r#"{{"id":"{id}","at":"{at}","text":"t{n}"}}"#)
    });
    world.warm_up();
    assert_eq!(["id", "at", "text"].map(|field| world.cached_rows(field)), [KEYS, KEYS, 0]);
}

#[test]
fn row_with_a_counted_key_and_an_amount_takes_eight_bytes() {
    let mut world = World::with_rows(4096, 4096, 1 << 20, |n| {
        format!(r#"{{"id":{n},"amount":{}}}"#, n * 7919 % 100_000)
    });
    assert_eq!(["amount"; 2].map(|field| world.cached_rows(field)), [0, 4096]);
    assert!(world.budget.used() <= 8 * 4096, "{}", world.budget.used());
}

/// Six fields that take eight bytes each as columns, and a text that is no usual field.
fn wide_row(number: u32) -> String {
    let n = u64::from(number) << 32;
    format!(r#"{{"a":{n},"b":{n},"c":{n},"d":{n},"e":{n},"f":{n},"other":"t{number}"}}"#)
}

#[test]
fn unread_columns_of_any_replica_make_room_at_once() {
    let mut world = World::with_rows(1000, 100, 81_000, wide_row);
    world.warm_up();
    world.cached_rows("a");
    let first = std::mem::take(&mut world.cache);
    assert_eq!(["b"; 2].map(|field| world.cached_rows(field)), [0, 1000]);
    let _second = std::mem::replace(&mut world.cache, first);
    assert_eq!(["a", "b", "b", "c"].map(|field| world.cached_rows(field)), [1000, 0, 1000, 0]);
}

#[test]
fn missing_field_gets_its_place_in_a_budget_full_of_unread_columns() {
    let mut world = World::with_rows(1000, 100, 35_000, wide_row);
    world.warm_up();
    assert!(!world.budget.has_spare_capacity());
    assert_eq!(["other"; 2].map(|field| world.cached_rows(field)), [0, 1000]);
}

#[test]
fn idle_column_leaves_a_chunk_that_is_read_and_merged() {
    let mut world = World::new(1, 1 << 20, true);
    assert_eq!(["a", "b", "c"].map(|field| world.cached_rows(field)), [0; 3]);
    for ticks in [IDLE_TICKS - 1, 1] {
        world.wait(ticks);
        (0..200).for_each(|_| world.write(0));
        assert_eq!(world.cached_rows("a"), KEYS);
        let used = world.budget.used();
        world.drop_idle_columns();
        assert!(world.budget.used() < used);
        let has = |field| world.cache.serves(&key(0), (&[named(field)], 1), second(world.now));
        assert_eq!(["a", "b", "d"].map(has), [true, ticks > 1, false]);
    }
}

#[test]
fn column_as_large_as_its_rows_is_neither_kept_nor_built_again() {
    let mut world =
        World::with_rows(KEYS, 8, 1 << 20, |n| format!(r#"{{"a":{n},"note":"{n:0400}"}}"#));
    world.cached_rows("a");
    let used = world.budget.used();
    for why in [Miss::OtherFields, Miss::TooLarge] {
        for field in [Field::Value, named("note")] {
            assert_eq!(world.read(&KeyRange::all(), second(world.now), &[field]).why, Some(why));
        }
    }
    assert!(world.budget.used() < used + 1000);
    assert_eq!(world.cached_rows("a"), KEYS);
}

#[test]
fn name_in_another_case_uses_the_same_column() {
    let mut world = World::new(1, 1 << 20, true);
    assert_eq!(["A", "B", "a", "b"].map(|field| world.cached_rows(field)), [0, 0, KEYS, KEYS]);
}

#[test]
fn chunks_that_reads_pass_by_become_idle() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    for tick in 1..=IDLE_TICKS {
        assert_eq!(world.read(&KeyRange::all(), second(1), &[named("a")]).cached_rows, 0);
        world.budget.tick();
        world.cache.drop_idle();
        assert_eq!(world.cache.is_empty(), tick == IDLE_TICKS);
    }
}

#[test]
fn only_written_chunks_are_abandoned() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    world.write(0);
    for (ticks, cached) in [(ABANDONED_TICKS - 1, KEYS), (ABANDONED_TICKS, KEYS - 8)] {
        world.wait(ticks);
        assert_eq!(world.cache.has_used_rows(KEYS as usize), cached == KEYS);
        world.cache.drop_abandoned();
        assert_eq!(world.cached_rows("a"), cached);
    }
}

#[test]
fn span_is_cut_by_chunks_only_if_they_can_serve_the_read() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    let cuts = |field, at| world.cache.cuts(&KeyRange::all(), (&[named(field)], second(at)), 2, 2);
    assert_eq!(
        [cuts("a", world.now), cuts("c", world.now), cuts("a", 1)],
        [Some(vec![key(16)]), None, None]
    );
}

#[test]
fn written_chunk_stays_only_while_it_is_read() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    for (writes, cached) in [(100, KEYS); 10].into_iter().chain([(300, KEYS - 8)]) {
        (0..writes).for_each(|_| world.write(0));
        assert_eq!(world.cached_rows("a"), cached);
    }
}

#[test]
fn part_of_a_large_table_stays_cached_until_it_is_idle() {
    let mut world = World::new(1, 4_000, true);
    let [_, part, again] = ["a"; 3].map(|field| world.cached_rows(field));
    assert!(part > 0 && part < KEYS && again == part, "{part} {again}");
    for tick in 1..=IDLE_TICKS {
        assert_eq!(world.budget.tick(), tick == 1 || tick == 1 + GRACE_TICKS);
        world.cache.drop_idle();
        assert_eq!(world.cache.is_empty(), tick == IDLE_TICKS);
    }
}

#[test]
fn emptied_chunks_become_one() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    for changes in world.history.rows.values_mut().take(32) {
        changes.push(RowChange { new: None, ..changes[0].clone() });
        world.cache.apply(&changes[1..]);
    }
    let chunks = [0; 4].map(|_| {
        world.wait(IDLE_TICKS);
        world.read(&KeyRange::all(), second(world.now), &[named("a")]).chunk_starts.len()
    });
    assert_eq!(chunks, [5, 1, 2, 2]);
}

#[test]
fn check_finds_a_missed_change() {
    let mut world = World::new(1, 1 << 20, true);
    world.cached_rows("a");
    world.change(0);
    let is_equal = |chunk| {
        world.cache.any_chunk(chunk).map(|chunk| chunk.equals(&world.history, second(world.now)))
    };
    assert_eq!([0, 1].map(is_equal), [Some(Ok(false)), Some(Ok(true))]);
}
