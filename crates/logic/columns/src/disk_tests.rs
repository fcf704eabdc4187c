//! Chunks on disk against the rows. [`World::read`] compares every answer with a scan.

use crate::testing::{History, KEYS, World, key, named, second};
use crate::{CacheBudget, Image, equals_rows, lacks_fields};
use isotherm_plan::batch::{Field, ROWS_MAX};
use isotherm_types::KeyRange;
use std::rc::Rc;

const ALL: u64 = KEYS as u64;

fn with_chunks(mut world: World) -> World {
    world.history.store(&KeyRange::all(), &[named("a")], &world.budget);
    world
}

/// The rows that come from memory, from disk, and from a scan.
fn sources(world: &mut World, fields: &[Field]) -> [u64; 3] {
    let outcome = world.read(&KeyRange::all(), second(world.now), fields);
    [outcome.cached_rows - outcome.disk_rows, outcome.disk_rows, outcome.scanned_rows]
}

#[test]
fn disk_memory_and_rows_agree_while_chunks_are_built_merged_and_dropped() {
    let (mut disk, mut memory) = (0, 0);
    for seed in 0..36 {
        let limit = [0, 8_000, 1 << 20][seed as usize % 3];
        let mut world = World::new(seed, limit, false);
        world.has_disk = true;
        for round in 0..60_usize {
            let (outcome, history) = (world.random_read(), &world.history);
            disk += outcome.disk_rows;
            memory += outcome.cached_rows - outcome.disk_rows;
            if let Some(file) = round.checked_rem(history.files.len()) {
                assert_eq!(
                    equals_rows(&history.chunk(file), history),
                    Ok(Some(true)),
                    "seed {seed}"
                );
            }
            if let Some(chunk) = world.cache.any_chunk(round) {
                assert_eq!(chunk.equals(history, chunk.newest()), Ok(true), "seed {seed}");
            }
            assert!(world.budget.used() <= limit);
        }
        world.cache.clear();
        assert_eq!((world.budget.used(), world.history.discards.get()), (0, 0));
    }
    assert!(disk > 10_000 && memory > 1_000, "{disk} rows from disk, {memory} from memory");
}

#[test]
fn table_beyond_the_budget_is_streamed_without_a_scan() {
    for limit in [0, 4_000] {
        let mut world = with_chunks(World::new(1, limit, true));
        (0..KEYS).step_by(3).for_each(|number| world.write(number));
        for fields in [&[named("a")][..], &[named("a")], &[named("d")], &[]] {
            let [_, disk, scanned] = sources(&mut world, fields);
            assert!(disk > 0 && scanned == 0, "{disk} {scanned}");
        }
    }
}

#[test]
fn alternating_queries_return_to_memory_without_a_scan() {
    let mut world = with_chunks(World::new(1, 1 << 20, true));
    for _ in 0..2 {
        world.cache.clear();
        world.write(3);
        let found = ["a", "d", "a", "d"].map(|name| sources(&mut world, &[named(name)]));
        assert_eq!(found, [[0, ALL, 0], [0, ALL, 0], [ALL, 0, 0], [ALL, 0, 0]]);
    }
}

#[test]
fn read_of_the_past_uses_a_chunk_until_later_patches_are_merged() {
    let mut world = with_chunks(World::new(1, 0, true));
    world.history.put(key(0), None).ts = second(30);
    world.history.put(key(1), Some("{}".into())).ts = second(30);
    world.history.put("01x", Some("{}".into())).ts = second(30);
    assert_eq!(sources(&mut world, &[named("a")]), [0, ALL, 0]);
    world.history.merge(0, &world.budget);
    assert_eq!(sources(&mut world, &[named("a")]), [0, ALL - 8, 8]);
}

#[test]
fn unknown_format_or_garbled_section_is_discarded() {
    let damages: [fn(&mut Vec<Vec<u8>>); 5] = [
        |sections| sections[0][0] += 1,
        |sections| sections[0].truncate(20),
        |sections| sections[1].fill(5),
        |sections| sections[3].clear(),
        |sections| sections.swap(1, 3),
    ];
    for damage in damages {
        let mut world = with_chunks(World::new(1, 1 << 20, true));
        damage(Rc::make_mut(&mut world.history.files[1].sections));
        assert_eq!(sources(&mut world, &[named("a")]), [0, ALL - 8, 8]);
        assert_eq!(world.history.discards.get(), 1);
        assert!(Image::of_patches(&world.history.chunk(1), &world.budget).is_none());
    }
}

#[test]
fn checks_find_a_missed_update_insert_and_delete() {
    for (key, value) in [("01", Some("{}")), ("01x", Some("{}")), ("01", None)] {
        let mut world = with_chunks(World::new(1, 0, true));
        let history = &mut world.history;
        history.put(key, value.map(Into::into)).ts = second(30);
        assert_eq!(equals_rows(&history.chunk(0), history), Ok(Some(true)));
        history.files[0].patched.clear();
        assert_eq!(equals_rows(&history.chunk(0), history), Ok(Some(false)));
        world.verifies = true;
        assert!(world.read(&KeyRange::all(), second(30), &[named("a")]).has_mismatch);
        assert_eq!(world.history.discards.get(), 1);
    }
}

/// Packed values cannot be searched for, so it shows that the bytes do not depend on them.
#[test]
fn deleted_or_overwritten_value_is_in_no_byte_of_the_successor() {
    let forms = [
        "1#",
        r#""text #""#,
        r#""2026-01-0#""#,
        r#""2026-01-0#T00:00:00.00000000#+0#""#,
        "1.#e-7",
        r#""0000000#-0000-4000-8000-000000000000""#,
    ];
    let budget = CacheBudget::new(0, 32, None);
    for form in forms {
        let row = |digit: u8| Some(format!(r#"{{"a":{}}}"#, form.replace('#', &digit.to_string())));
        for (others, new) in [(1, None), (1, row(8)), (9, None), (9, row(8))] {
            let [a, b] = [4, 5].map(|secret| {
                let mut history = History::default();
                (0..others).for_each(|number| _ = history.put(key(number), row(9)));
                history.put("null", Some("{}".into()));
                history.put("secret", row(secret));
                history.store(&KeyRange::all(), &[named("a")], &budget);
                let before = history.files[0].sections.clone();
                history.put("secret", new.clone());
                history.put("smaller", row(1));
                history.merge(0, &budget);
                (before, history.files[0].sections.clone())
            });
            assert!(a.0 != b.0 && a.1 == b.1, "{form}");
        }
    }
}

#[test]
fn full_chunk_takes_the_most_patches_and_no_more() {
    let (mut history, budget) = (History::default(), CacheBudget::new(0, ROWS_MAX, None));
    let put = |history: &mut History, number: usize| {
        history.put(format!("{number:05}"), Some(number.to_string())).expires_at =
            Some(second(number as u64 % 7));
    };
    (0..ROWS_MAX).for_each(|number| put(&mut history, number));
    history.store(&KeyRange::all(), &[Field::Value], &budget);
    (ROWS_MAX..ROWS_MAX + 32_768).for_each(|number| put(&mut history, number));
    assert_eq!(equals_rows(&history.chunk(0), &history), Ok(Some(true)));
    put(&mut history, 0);
    assert!(Image::of_patches(&history.chunk(0), &budget).is_none());
}

#[test]
fn patches_of_large_rows_have_a_limit_in_bytes() {
    let mut world = with_chunks(World::with_rows(0, 8, 0, |_| String::new()));
    (0..33).for_each(|number| _ = world.history.put(key(number), Some("x".repeat(1 << 20))));
    assert!(Image::of_patches(&world.history.chunk(0), &world.budget).is_none());
}

#[test]
fn time_of_a_single_row_is_not_too_large() {
    let mut world =
        with_chunks(World::with_rows(1, 8, 0, |_| r#"{"a":"2026-01-01T00:00:00Z"}"#.into()));
    assert_eq!(sources(&mut world, &[named("a")]), [0, 1, 0]);
}

#[test]
fn first_rows_do_not_decide_for_ever_that_a_field_is_too_large() {
    for first_rows in [0, 1] {
        let mut world =
            with_chunks(World::with_rows(first_rows, 8, 0, |n| format!(r#"{{"a":"{n:400}"}}"#)));
        let lacks = |world: &World| lacks_fields(&world.history.chunk(0), &[named("a")]);
        world.history.merge(0, &world.budget);
        assert!(!lacks(&world));
        for n in 0..7 {
            world.history.put(key(n), Some(format!(r#"{{"a":"{n:99}","b":"{n:400}"}}"#)));
        }
        world.history.merge(0, &world.budget);
        assert!(lacks(&world));
        assert_eq!(sources(&mut with_chunks(world), &[named("a")])[2], 0);
    }
}
