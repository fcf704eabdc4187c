//! Keys that rise or fall with time, but are not written in order.

use super::world::{World, lines, writes};
use crate::moving_end::MovingEnd;
use crate::{Action, KeySample, Rule};
use fastrand::Rng;
use isotherm_types::Key;

const SEEDS: std::ops::Range<u64> = 0..10;

/// The key that is written at a time in milliseconds.
type Keys = fn(u64, &mut Rng) -> String;

/// An id such as UUIDv7.
fn id(time: u64, random: &mut Rng) -> String {
    format!("event/{time:012x}{:08x}", random.u32(..))
}

/// The writes of the two seconds before `now_ms`, as a node samples them.
fn sample(keys: Keys, now_ms: u64, random: &mut Rng) -> Vec<KeySample> {
    let key = |n: u64| Key::from(keys(now_ms - 2048 + 8 * n, random));
    (0..256).map(key).map(|key| KeySample { key, weight: 3.0, ..KeySample::default() }).collect()
}

/// Runs a cluster of one range under `keys` for 40 s. Returns it with the number of its splits.
fn run(keys: Keys, seed: u64) -> (World, usize) {
    let (mut world, mut random, mut splits) = (World::new(3), Rng::with_seed(seed), 0);
    world.range("", &[1, 2, 3]);
    for _ in 0..160 {
        let all = sample(keys, world.view.now_ms, &mut random);
        for range in &mut world.view.ranges {
            let own = all.iter().filter(|taken| range.descriptor.span.contains(&taken.key));
            range.load.sample = own.cloned().collect();
            let share = range.load.sample.len() as f64 / all.len() as f64;
            let rates = writes(0.9 * share, 9000.0 * share, 0.0);
            (range.load.fast, range.load.slow) = (rates, rates);
        }
        splits += world.run(250).iter().filter(|a| matches!(a, Action::Split { .. })).count();
    }
    (world, splits)
}

#[test]
fn end_that_moves_with_time_is_split_off_once() {
    let kinds: [(&str, Keys); 5] = [
        ("rise", id),
        ("fall", |ms, random| id(u64::from(u32::MAX) - ms, random)),
        // The clocks of the clients differ.
        ("rise", |ms, random| id(ms + random.u64(..300), random)),
        // Other keys are written on both sides.
        ("rise", |ms, random| match random.u32(..20) {
            0 => format!("account/{}", random.u32(..1000)),
            1 => format!("total/{}", random.u32(..1000)),
            _ => id(ms, random),
        }),
        // The ids have whole seconds, so that not every sample shows the movement.
        ("", |ms, random| id(ms / 1000, random)),
    ];
    for (number, (direction, keys)) in kinds.into_iter().enumerate() {
        for seed in SEEDS {
            let (world, splits) = run(keys, seed);
            let hottest = world.view.ranges.iter().max_by_key(|range| range.load.sample.len());
            let end = hottest.expect("a range").descriptor.id;
            let explained = world.scheduler.explain(&world.view, end);
            let text = lines(explained.iter().filter(|decision| decision.rule == Rule::Split));
            let most = if direction.is_empty() { 2 } else { 1 };
            assert!((1..=most).contains(&splits), "kind {number}, seed {seed}: {splits}\n{text}");
            assert!(text.contains(direction) && text.contains("its own range already"), "{text}");
        }
    }
}

#[test]
fn load_that_stays_or_has_many_ends_is_no_moving_end() {
    let kinds: [Keys; 4] = [
        |_, random| id(random.u64(..1 << 40), random),
        |_, random| format!("counter/{}", random.u32(..3)),
        |ms, random| if random.u32(..10) < 7 { "hot".to_owned() } else { id(ms, random) },
        |ms, random| format!("{}/{}", random.u32(..4), id(ms, random)),
    ];
    let mut world = World::new(3);
    let range = world.range("", &[1, 2, 3]);
    for seed in SEEDS {
        let mut random = Rng::with_seed(seed);
        for (number, keys) in kinds.into_iter().enumerate() {
            range.load.sample = sample(keys, 1_000_000, &mut random);
            assert_eq!(MovingEnd::of(range), None, "kind {number}, seed {seed}");
        }
        range.load.sample = sample(id, 1_000_000, &mut random);
        assert!(MovingEnd::of(range).is_some());
        range.load.sample.iter_mut().for_each(|taken| taken.is_scanned = true);
        assert_eq!(MovingEnd::of(range), None, "the rows of one scan");
    }
}
