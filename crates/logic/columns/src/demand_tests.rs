//! Which spans and fields are wanted, and for how long.

use crate::demand::Demand;
use crate::testing::{World, key, named, second};
use crate::{ColumnCache, Want};
use isotherm_plan::batch::Field;
use isotherm_types::KeyRange;

const HOUR: u64 = 3600;

fn span(start: u32, end: u32) -> KeyRange {
    KeyRange::new(key(start), key(end)).expect("they ascend")
}

fn want(span: KeyRange, names: &[&str], idle_hours: u32) -> Want {
    Want { span, fields: names.iter().copied().map(named).collect(), idle_hours }
}

#[test]
fn want_lasts_a_day_from_its_last_query() {
    let mut demand = Demand::default();
    demand.note(&span(0, 9), &[named("a"), named("b")], 0);
    demand.advance(25 * HOUR);
    demand.note(&span(0, 9), &[named("a")], 0);
    demand.note(&span(1, 2), &[named("a")], 3);
    assert_eq!(
        demand.within(&KeyRange::all()),
        [want(span(0, 9), &["a"], 0), want(span(0, 9), &["a", "b"], 25)]
    );
    demand.advance(26 * HOUR);
    assert_eq!(demand.within(&span(5, 20)), [want(span(5, 9), &["a"], 1)]);
}

#[test]
fn wants_and_their_fields_are_bounded() {
    let (mut demand, all) = (Demand::default(), KeyRange::all());
    let fields = Vec::from_iter((0..50).map(|number| named(&number.to_string())));
    fields.chunks(1).for_each(|one| demand.note(&all, one, 0));
    let wants = demand.within(&all);
    assert_eq!((wants.len(), &wants[0].fields[..]), (Want::COUNT_MAX, &fields[49..]));
    assert!(Want::join(&wants)[0].1.iter().eq(fields.iter().rev().take(Want::FIELDS_MAX)));
    let unfit = [Field::Key, Field::Unlisted, named(&"x".repeat(Want::FIELD_BYTES_MAX))];
    demand.note(&all, &[&unfit[..], &fields].concat(), 0);
    assert_eq!(demand.within(&all)[0].fields[..], fields[..Want::FIELDS_MAX]);
}

#[test]
fn too_many_spans_with_the_same_fields_become_one() {
    let (mut demand, last) = (Demand::default(), Want::COUNT_MAX as u32);
    (0..=last).for_each(|at| demand.note(&span(2 * at, 2 * at + 1), &[named("a")], 0));
    assert_eq!(demand.within(&KeyRange::all()), [want(span(0, 2 * last + 1), &["a"], 0)]);
}

#[test]
fn only_spans_that_touch_are_joined() {
    let wants = [(7, 9, "c"), (3, 6, "b"), (0, 3, "a"), (1, 2, "b")]
        .map(|(start, end, name)| want(span(start, end), &[name], 0));
    let joined = [want(span(0, 6), &["b", "a"], 0), want(span(7, 9), &["c"], 0)];
    assert_eq!(Want::join(&wants), joined.map(|want| (want.span, want.fields)));
}

#[test]
fn large_read_leaves_a_want_that_outlives_the_cache_and_a_split() {
    let (mut world, all, child) =
        (World::new(1, 1 << 20, true), KeyRange::all(), ColumnCache::default());
    world.warm_up();
    world.read(&all, second(20), &[]);
    world.read(&span(0, 1), second(20), &[named("b")]);
    world.read(&span(0, 30), second(20), &[named("a")]);
    world.cache.clear();
    world.wait(2 * HOUR);
    world.cache.hand_over(&key(10), &child);
    assert_eq!(world.cache.wants(&all, &world.budget), [want(span(0, 30), &["a"], 2)]);
    assert_eq!(child.wants(&all, &world.budget), [want(span(10, 30), &["a"], 2)]);
}
