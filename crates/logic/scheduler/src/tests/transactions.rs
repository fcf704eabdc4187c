//! Splits for load under transactions: where they cut, when they are refused, and when they are undone.

use super::world::{World, lines, writes};
use crate::{Action, CpuPool, KeySample, RangeCost, Scheduler, Settings};
use isotherm_types::{Key, RangeId};

const RATE: f64 = 6000.0;

/// The sample of `events` transactions of one customer, each with a counter, a row and a total.
fn events(customer: &str, events: usize) -> Vec<KeySample> {
    let key = |name: &str| Key::from(format!("c/{customer}/{name}"));
    let transaction = Some((key("counter"), key("total")));
    // In no order, like random ids.
    let row = |n: usize| key(&format!("row/{:03}", n * 37 % 101));
    let keys = (0..events).flat_map(|n| [key("counter"), row(n), key("total")]);
    let taken =
        |key| KeySample { key, weight: 1.0, is_scanned: false, transaction: transaction.clone() };
    keys.map(taken).collect()
}

/// The same keys as an older node reports them.
fn without_transactions(sample: Vec<KeySample>) -> Vec<KeySample> {
    sample.into_iter().map(|taken| KeySample { transaction: None, ..taken }).collect()
}

/// One range whose log is saturated, on large machines. With `is_predicted` the cost model decides about splits.
fn hot(is_predicted: bool, sample: Vec<KeySample>) -> World {
    let mut world = World::new(3);
    let settings = Settings { splits_by_threshold: !is_predicted, ..Settings::default() };
    world.scheduler = Scheduler::new(settings).without_warm_up();
    for id in 1..=3 {
        let node = world.node(id);
        node.capacity_cores = 16.0;
        node.machine = Some(CpuPool { id, cores: 16.0, busy_cores: 0.0 });
    }
    world.range("", &[1, 2, 3]).load.sample = sample;
    serve(&mut world, 1.2, RATE, 0.0);
    world
}

/// Divides a load evenly among all ranges.
fn serve(world: &mut World, cores: f64, per_second: f64, futile: f64) {
    let count = world.view.ranges.len() as f64;
    for range in &mut world.view.ranges {
        let rates = writes(cores / count, per_second / count, 0.0);
        (range.load.fast, range.load.slow) = (rates, rates);
        range.cost = RangeCost {
            entries: 100.0,
            write_cores: rates.cores,
            futile_writes: futile / count,
            ..RangeCost::default()
        };
    }
}

fn split_keys(actions: Vec<Action>) -> Vec<Key> {
    let keys = |action| match action {
        Action::Split { keys, .. } => keys,
        _ => Vec::new(),
    };
    actions.into_iter().flat_map(keys).collect()
}

fn explained(world: &World) -> String {
    lines(world.scheduler.explain(&world.view, RangeId(1)).iter())
}

/// A range that was just split through the transactions of a customer, since its node did not report them.
fn just_split(is_predicted: bool) -> World {
    let mut world = hot(is_predicted, without_transactions(events("a", 60)));
    let is_split = (0..20).any(|_| !split_keys(world.run(250)).is_empty());
    assert!(is_split, "{}", explained(&world));
    world
}

/// Runs for `seconds` with a load that leaves the CPU nearly idle.
fn run_slowly(world: &mut World, seconds: u64, per_second: f64, futile: f64) {
    for _ in 0..4 * seconds {
        serve(world, 0.1, per_second, futile);
        world.run(250);
    }
}

#[test]
fn range_of_one_customer_is_not_split_through_its_transactions() {
    let mut one_hot_key = events("a", 60);
    let counter = one_hot_key[0].clone();
    one_hot_key.extend(vec![counter; 70]);
    for (is_predicted, sample) in
        [(false, one_hot_key), (false, events("a", 60)), (true, events("a", 60))]
    {
        let mut world = hot(is_predicted, sample);
        assert_eq!(world.run(10_000), []);
        let text = explained(&world);
        assert!(text.contains("would cut the transactions of 100 % of the load"), "{text}");
    }
}

#[test]
fn split_goes_between_customers_although_the_pieces_are_less_even() {
    for is_predicted in [false, true] {
        // Both write at the same time. One after the other would be a load that moves.
        let mut sample = [events("a", 42), events("b", 18)].concat();
        fastrand::Rng::with_seed(1).shuffle(&mut sample);
        let mut world = hot(is_predicted, sample);
        assert_eq!(split_keys(world.run(2_000)), ["c/b/"], "{}", explained(&world));
    }
}

#[test]
fn transactions_that_are_cut_lower_the_predicted_gain() {
    let reason = |cut: usize| {
        let mut sample = events("a", 60);
        sample.iter_mut().skip(cut).for_each(|taken| taken.transaction = None);
        let mut world = hot(true, sample);
        let mut decided = String::new();
        for _ in 0..8 {
            decided += &world.actions();
            world.wait(250);
        }
        decided
    };
    let gain = |reason: &str| -> i32 {
        let (_, rest) = reason.split_once("predicted gain ").expect(reason);
        rest.split(' ').next().and_then(|number| number.parse().ok()).expect(reason)
    };
    let (none, half) = (reason(0), reason(90));
    assert!(half.contains("it cuts the transactions of 50 % of the load"), "{half}");
    assert!(gain(&half) < gain(&none) - 30, "{none}{half}");
}

#[test]
fn split_after_which_writes_wait_for_locks_is_undone_and_not_repeated_at_once() {
    // The second load looks unchanged, but most of its writes are retries.
    for (per_second, futile) in [(RATE / 8.0, 0.0), (RATE, RATE * 7.0 / 8.0)] {
        for is_predicted in [false, true] {
            let mut world = just_split(is_predicted);
            run_slowly(&mut world, 20, per_second, futile);
            assert_eq!(world.view.ranges.len(), 1, "{}", explained(&world));
            serve(&mut world, 1.2, RATE, 0.0);
            world.get(1).load.sample = without_transactions(events("a", 60));
            assert!(split_keys(world.run(40_000)).is_empty());
            let text = explained(&world);
            assert!(text.contains("measured gain -8") && text.contains("did not pay"), "{text}");
            assert!(!split_keys(world.run(25_000)).is_empty(), "{}", explained(&world));
        }
    }
}

#[test]
fn scans_do_not_hide_that_a_split_has_slowed_the_writes() {
    let mut world = hot(false, without_transactions(events("a", 60)));
    world.get(1).load.fast.reads = 1e6;
    assert!(!split_keys(world.run(250)).is_empty());
    for _ in 0..80 {
        serve(&mut world, 0.1, RATE / 8.0, 0.0);
        world.get(1).load.fast.reads = 1e6;
        world.run(250);
    }
    assert_eq!(world.view.ranges.len(), 1, "{}", explained(&world));
}

#[test]
fn series_of_splits_at_the_threshold_is_undone_as_a_whole() {
    let mut world = just_split(false);
    let pieces = world.view.ranges.len();
    serve(&mut world, 3.6, RATE / 8.0, 0.0);
    world.get(2).load.sample = without_transactions(events("a", 60));
    world.run(4_000);
    assert!(world.view.ranges.len() > pieces, "{}", explained(&world));
    // Compared with the time before the second split, nothing gets slower.
    run_slowly(&mut world, 20, RATE / 8.0, 0.0);
    assert_eq!(world.view.ranges.len(), 1, "{}", explained(&world));
}

#[test]
fn split_at_the_threshold_stays_if_the_rate_holds_or_the_clients_stop() {
    for (per_second, state) in [(0.8 * RATE, "kept"), (0.0, "no result")] {
        let mut world = just_split(false);
        let pieces = world.view.ranges.len();
        run_slowly(&mut world, 20, per_second, 0.0);
        assert_eq!(world.view.ranges.len(), pieces);
        assert!(explained(&world).contains(state), "{}", explained(&world));
    }
}
