//! Tests the window with a model of a range, in steps of simulated time.

use super::window::{ENTRIES_MAX, EntrySize, EntryWindow};
use crate::context::StoreTuning;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const MS: Duration = Duration::from_millis(1);
const STEP: Duration = Duration::from_micros(50);
const FAR: Duration = Duration::from_millis(20);

fn puts(writes: usize) -> EntrySize {
    EntrySize { writes, awaited: writes, ops: writes, bytes: 100 * writes }
}

fn needed(window: &EntryWindow, now: Instant) -> Option<usize> {
    window.opening(now, &StoreTuning::default()).writes
}

/// A window whose entries have taken `work` beyond the `round_trip`.
fn window(round_trip: Duration, work: Duration, now: Instant) -> EntryWindow {
    let mut window = EntryWindow::default();
    window.set_round_trip(round_trip);
    for _ in 0..200 {
        let number = window.begin(puts(1), now);
        window.end(number, now + round_trip + work);
    }
    window
}

/// What ten seconds of writes have cost.
struct Costs {
    mean_wait: Duration,
    writes_per_entry: f64,
}

/// Writes arrive at random at `rate` per second. Each entry takes `work` and the `round_trip`, of which the window is `told`.
fn run(rate: f64, work: Duration, round_trip: Duration, told: Duration) -> Costs {
    let (start, mut rng) = (Instant::now(), fastrand::Rng::with_seed(1));
    let mut window = EntryWindow::default();
    window.set_round_trip(told);
    let (mut queue, mut running) = (Vec::new(), VecDeque::<(u64, Instant)>::new());
    let (mut waited, mut writes, mut entries) = (Duration::ZERO, 0, 0);
    for now in (0..200_000_u32).map(|step| start + STEP * step) {
        if rng.f64() < rate * STEP.as_secs_f64() {
            queue.push(now);
        }
        if let Some((number, _)) = running.pop_front_if(|(_, end)| *end <= now) {
            window.end(number, now);
        }
        if needed(&window, now).is_some_and(|needed| queue.len() >= needed.max(1)) {
            let end = now + work + round_trip;
            running.push_back((window.begin(puts(queue.len()), now), end));
            (writes, entries) = (writes + queue.len() as u32, entries + 1);
            waited += queue.drain(..).map(|arrived| end - arrived).sum::<Duration>();
        }
    }
    Costs { mean_wait: waited / writes, writes_per_entry: f64::from(writes) / f64::from(entries) }
}

#[test]
fn writes_on_a_slow_link_wait_for_one_round_trip() {
    let trips = |rate, told| run(rate, MS, FAR, told).mean_wait.div_duration_f64(FAR);
    for rate in [10.0, 300.0, 3000.0] {
        assert!(trips(rate, FAR) < 1.1, "{} at {rate}", trips(rate, FAR));
    }
    assert!(trips(300.0, Duration::ZERO) > 1.25, "two slots alone do not queue the writes");
}

#[test]
fn busy_range_has_entries_of_the_same_size_at_any_distance() {
    let size = |round_trip| run(10_000.0, MS * 5, round_trip, round_trip).writes_per_entry;
    let (near, far) = (size(Duration::ZERO), size(FAR));
    assert!(near > 20.0 && far > 0.9 * near, "{near} and {far}");
}

#[test]
fn small_entry_waits_for_a_large_one_but_not_the_reverse() {
    let (mut window, now) = (EntryWindow::default(), Instant::now());
    assert_eq!(needed(&window, now), Some(0));
    let small = window.begin(puts(1), now);
    assert_eq!(needed(&window, now), Some(1));
    let large = window.begin(puts(7), now);
    assert_eq!(needed(&window, now + FAR), None, "a third entry begins on a fast link");
    window.end(small, now);
    assert_eq!(needed(&window, now), Some(7));
    window.end(large, now);
    window.begin(puts(900), now);
    assert_eq!(needed(&window, now), Some(512), "a full entry is enough");
}

#[test]
fn late_pings_of_an_overloaded_node_are_no_slow_link() {
    let now = Instant::now();
    let mut window = window(MS * 3, MS * 30, now);
    window.begin(puts(1), now);
    window.begin(puts(1), now);
    assert_eq!(needed(&window, now + MS * 32), None);
}

#[test]
fn steps_that_end_transactions_hold_up_no_caller() {
    let (now, resolves) = (Instant::now(), EntrySize { awaited: 0, ..puts(30) });
    let (mut near, mut far) = (EntryWindow::default(), window(FAR, MS, now));
    near.begin(resolves, now);
    assert_eq!(needed(&near, now), Some(0));
    for size in [resolves, resolves, EntrySize { awaited: 1, ..resolves }] {
        far.begin(size, now);
    }
    assert_eq!(needed(&far, now), Some(1));
}

#[test]
fn entries_on_a_slow_link_are_limited_in_number_operations_and_bytes() {
    let now = Instant::now();
    let admitted = |size| {
        let mut window = window(FAR, MS, now);
        let begins = |_: &usize| {
            window.begin(size, now);
            needed(&window, now + MS * 2).is_some()
        };
        1 + (0..1000).take_while(begins).count()
    };
    assert_eq!(admitted(puts(1)), ENTRIES_MAX);
    assert_eq!(admitted(puts(512)), 4);
    assert_eq!(admitted(EntrySize { bytes: 128 << 10, ..puts(1) }), 4);
    assert_eq!(admitted(EntrySize { bytes: 8 << 20, ..puts(1) }), 2);
}

#[test]
fn overdue_entries_take_their_slots_again() {
    let now = Instant::now();
    let mut window = window(FAR, MS, now);
    window.begin(puts(1), now);
    window.begin(puts(1), now);
    let opening = window.opening(now, &StoreTuning::default());
    assert!(opening.writes.is_none() && opening.changes_at.is_some_and(|at| at <= now + MS));
    assert_eq!(needed(&window, now + MS), Some(0));
    assert_eq!(needed(&window, now + FAR * 3), None);
}
