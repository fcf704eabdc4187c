//! Splits of hot and large ranges.

use super::world::{World, expect, lines, sample, writes};
use crate::{Action, HotKey, KeySample, Rule, Settings};
use isotherm_types::RangeId;

const EVEN: [(&str, f64); 8] =
    [("b", 1.), ("c", 1.), ("d", 1.), ("e", 1.), ("f", 1.), ("g", 1.), ("h", 1.), ("i", 1.)];

fn hot(cores: f64, keys: &[(&'static str, f64)]) -> World {
    let mut world = World::new(3);
    world.range("", &[1, 2, 3]);
    world.cores(1, cores);
    world.get(1).load.sample = sample(keys);
    world
}

#[test]
fn a_hot_range_is_split_into_halves_of_its_load() {
    let mut world = hot(0.4, &EVEN);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: split r1 at f: 0.40 cores over 1 s and 0.40 over 10 s, hot is 0.25; pieces with 50 %, 50 % of the load
        "#,
    );
}

#[test]
fn a_very_hot_range_is_split_into_one_piece_per_node() {
    let mut world = hot(0.9, &EVEN);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: split r1 at e, g: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25; pieces with 38 %, 25 %, 38 % of the load
        "#,
    );
}

#[test]
fn a_hot_key_gets_its_own_range_which_is_not_split_again() {
    let mut world = hot(0.9, &[("b", 1.), ("k", 8.), ("z", 1.)]);
    expect(
        &world.actions(),
        r#"
         Split: split r1 at k, k\x00: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25; one key carries 80 %: "k" gets its own range
        "#,
    );
    world.carry_out(&Action::Split { range: RangeId(1), keys: vec!["k".into(), "k\0".into()] });
    world.cores(2, 0.8);
    world.get(2).load.sample = sample(&[("k", 1.)]);
    world.decide();
    world.wait(3500);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r2: 0.80 cores over 1 s and 0.80 over 10 s, hot is 0.25, but one key carries 100 %: "k" is its own range already, and one key cannot be cut
        "#,
    );
    world.get(2).load.hot_keys = vec![HotKey { key: "k".into(), reads: 9e4, requests: 2e4 }];
    let explained = world.scheduler.explain(&world.view, RangeId(2));
    expect(
        &lines(explained.iter().filter(|d| d.rule == Rule::Split)),
        r#"
         Split: leave r2: 0.80 cores over 1 s and 0.80 over 10 s, hot is 0.25, but one key carries 100 %: "k" is its own range already, and one key cannot be cut; 90000 reads/s of "k" are shared through all nodes, and the leader answers 20000 requests/s
        "#,
    );
}

#[test]
fn a_range_that_is_cheap_because_its_reads_are_shared_says_so() {
    let mut world = hot(0.02, &[]);
    world.get(1).size_bytes = 12 << 20;
    world.get(1).load.hot_keys = vec![HotKey { key: "k\n".into(), reads: 9e4, requests: 400.0 }];
    let explained = world.scheduler.explain(&world.view, RangeId(1));
    expect(
        &lines(explained.iter().filter(|d| d.rule == Rule::Split)),
        r#"
         Split: leave r1: 0.02 cores of 0.25: not hot; 12 MiB of 256 MiB: not large; 90000 reads/s of "k\n" are shared through all nodes, and the leader answers 400 requests/s
        "#,
    );
}

#[test]
fn the_growing_end_of_a_range_is_split_off_once() {
    let mut world = hot(0.9, &EVEN);
    world.get(1).load.fast = writes(0.9, 10_000., 9_500.);
    expect(
        &world.actions(),
        r#"
         Split: split r1 at i: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25, 95 % of its writes are appends: the growing end, above "i", gets its own range
        "#,
    );
    world.carry_out(&Action::Split { range: RangeId(1), keys: vec!["i".into()] });
    world.cores(2, 0.9);
    world.get(2).load.fast = writes(0.9, 10_000., 9_500.);
    world.get(2).load.sample = sample(&[("j", 1.), ("k", 1.), ("l", 1.)]);
    world.decide();
    world.wait(3500);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r2: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25, 95 % of its writes are appends: the growing end is its own range already, and wherever it is cut the load goes on at its end
        "#,
    );
}

#[test]
fn a_range_that_is_not_hot_or_large_is_left_alone() {
    let mut world = hot(0.24, &EVEN);
    world.get(1).size_bytes = 256 << 20;
    expect(&world.decided_by(Rule::Split), "");
}

/// A sample with these scanned rows, of equal weight, and these single keys.
fn scanned(rows: &[&'static str], keys: &[(&'static str, f64)]) -> Vec<KeySample> {
    let rows: Vec<_> = rows.iter().map(|key| (*key, 1.0)).collect();
    let rows = sample(&rows).into_iter().map(|taken| KeySample { is_scanned: true, ..taken });
    rows.chain(sample(keys)).collect()
}

#[test]
fn scans_of_few_rows_do_not_split_a_range() {
    for rows in [&["ds/1"][..], &["ds/1", "ds/1", "ds/1", "ds/2"], &["ds/1", "ds/2", "ds/3"]] {
        let mut world = hot(0.9, &[]);
        world.get(1).load.sample = scanned(rows, &[("get", 0.1)]);
        let asked = world.decided_by(Rule::Split);
        assert!(asked.contains("leave r1") && asked.contains("scans and totals of"), "{asked}");
    }
    // A key that is also read by itself gets its own range because of those reads alone.
    let mut world = hot(0.9, &[]);
    world.get(1).load.sample = scanned(&["b", "c", "d", "k"], &[("k", 8.0)]);
    let asked = world.decided_by(Rule::Split);
    assert!(asked.contains("split r1 at k, k\\x00"), "{asked}");
    // Scans of many rows are split between the rows.
    let mut world = hot(0.4, &[]);
    world.get(1).load.sample = scanned(&["b", "c", "d", "e", "f", "g", "h", "i"], &[]);
    let asked = world.decided_by(Rule::Split);
    assert!(asked.contains("split r1 at f"), "{asked}");
}

#[test]
fn a_hot_range_without_a_sample_is_explained() {
    let mut world = hot(0.9, &[]);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r1: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25, but no key was sampled yet to cut at
        "#,
    );
}

#[test]
fn a_range_on_a_small_node_is_hot_at_lower_load() {
    let mut world = hot(0.2, &EVEN);
    for id in 1..=3 {
        world.node(id).capacity_cores = 0.6;
    }
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: split r1 at f: 0.20 cores over 1 s and 0.20 over 10 s, hot is 0.15; pieces with 50 %, 50 % of the load
        "#,
    );
}

#[test]
fn history_does_not_make_a_range_large() {
    let mut world = hot(0.1, &[]);
    let range = world.get(1);
    (range.size_bytes, range.history_bytes, range.middle) =
        (900 << 20, 890 << 20, Some("m".into()));
    expect(&world.decided_by(Rule::Split), "");
}

#[test]
fn sizes_grow_with_the_data_of_a_node_unless_they_are_set() {
    let mebibytes = |nodes, gibibytes: u64, set: &[(&str, &str)]| {
        let mut world = World::new(nodes);
        world.range("", &[1, 2, 3]).size_bytes = gibibytes << 30;
        let set = set.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let grown = Settings::new(&set, 1).grown(&world.view);
        (grown.split_bytes >> 20, grown.merge_bytes >> 20)
    };
    assert_eq!(mebibytes(3, 1, &[]), (256, 64));
    assert_eq!(mebibytes(3, 16, &[]), (1024, 256));
    assert_eq!(mebibytes(6, 16, &[]), (512, 128));
    assert_eq!(mebibytes(3, 1000, &[]), (4096, 1024));
    assert_eq!(mebibytes(3, 1000, &[("split.size", "256MiB")]), (256, 64));
    assert_eq!(mebibytes(3, 1000, &[("split.size", "")]), (4096, 1024));
    assert_eq!(mebibytes(3, 1000, &[("merge.size", "8MiB")]), (4096, 8));
}

#[test]
fn rows_stay_with_their_counter_until_one_range_cannot_carry_them() {
    let cut = |(start, end): (&'static str, &'static str), mib: u64| {
        let mut world = hot(0.1, &[]);
        let shared = |slashes| crate::SharedPrefix { start: "e/".into(), slashes };
        world.view.shared_prefixes = [shared(2), shared(3)].into();
        let range = world.get(1);
        let span = isotherm_types::KeyRange::new(start, end).expect("a span");
        std::sync::Arc::make_mut(&mut range.descriptor).span = span;
        (range.size_bytes, range.middle) = (mib << 20, Some("e/acme/03/17".into()));
        let decided = world.decided_by(Rule::Split);
        decided
            .split_once(" at ")
            .and_then(|(_, rest)| rest.split_once(':'))
            .expect("a split")
            .0
            .to_owned()
    };
    assert_eq!(cut(("", ""), 300), "e/acme/");
    assert_eq!(cut(("e/acme/", ""), 300), "e/acme0");
    assert_eq!(cut(("e/acme/", "e/acme0"), 300), "e/acme/03/");
    assert_eq!(cut(("e/acme/03/", "e/acme/030"), 300), "e/acme/03/17");
    assert_eq!(cut(("", ""), 600), "e/acme/03/17");
}

#[test]
fn a_large_range_is_split_in_its_middle() {
    let mut world = hot(0.1, &[]);
    world.get(1).size_bytes = 300 << 20;
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r1: 300 MiB, large is 256 MiB, but no key in its middle is known to cut at
        "#,
    );
    world.get(1).middle = Some("m".into());
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: split r1 at m: 300 MiB, large is 256 MiB; half of its bytes lie below "m"
        "#,
    );
    world.carry_out(&Action::Split { range: RangeId(1), keys: vec!["m".into()] });
    world.get(1).size_bytes = 300 << 20;
    world.wait(500);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r1: 300 MiB, large is 256 MiB, but it was cut 0.0 s ago: its size is reliable again in 9.0 s
        "#,
    );
}

#[test]
fn pieces_too_small_to_balance_nodes_are_not_split() {
    let mut world = World::new(3);
    for start in ["", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"] {
        world.range(start, &[1, 2, 3]);
        let id = world.view.ranges.len() as u64;
        world.cores(id, 0.3);
    }
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r1: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r2: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r3: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r4: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r5: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r6: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r7: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r8: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r9: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r10: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r11: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
         Split: leave r12: 0.30 cores over 1 s and 0.30 over 10 s, hot is 0.25, but nodes carry 1.20 cores on average: pieces below 1.00 do not even them out any better
        "#,
    );
}

#[test]
fn a_range_without_a_leader_is_not_split() {
    let mut world = hot(0.9, &EVEN);
    world.get(1).leader = None;
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: leave r1: 0.90 cores over 1 s and 0.90 over 10 s, hot is 0.25; pieces with 38 %, 25 %, 38 % of the load; no leader is known, though 3 of 3 replicas are on nodes that are up: an election is due
        "#,
    );
}

#[test]
fn splits_per_node_limits_splits_hottest_first() {
    let mut world = World::new(1);
    for start in ["", "k", "t"] {
        world.range(start, &[1]);
    }
    for (id, cores) in [(1, 0.5), (2, 0.7), (3, 0.6)] {
        world.cores(id, cores);
    }
    world.get(1).load.sample = sample(&[("b", 1.), ("d", 1.), ("f", 1.)]);
    world.get(2).load.sample = sample(&[("l", 1.), ("m", 1.), ("n", 1.)]);
    world.get(3).load.sample = sample(&[("u", 1.), ("v", 1.), ("w", 1.)]);
    world.view.replicas_wanted = 1;
    let limits = Settings { splits_per_node: 1, hot_pieces_per_node: 100.0, ..Settings::default() };
    world.scheduler.set(limits);
    expect(
        &world.decided_by(Rule::Split),
        r#"
         Split: split r2 at n: 0.70 cores over 1 s and 0.70 over 10 s, hot is 0.25; pieces with 67 %, 33 % of the load
         Split: leave r3: 0.60 cores over 1 s and 0.60 over 10 s, hot is 0.25; pieces with 67 %, 33 % of the load; 1 splits of hotter ranges are under way, 1 may be
         Split: leave r1: 0.50 cores over 1 s and 0.50 over 10 s, hot is 0.25; pieces with 67 %, 33 % of the load; 1 splits of hotter ranges are under way, 1 may be
        "#,
    );
}

#[test]
fn splits_keep_the_keys_of_a_prefix_together_if_the_pieces_stay_even() {
    let keys = ["c/a/1/x", "c/b/1/x", "c/b/1/y", "c/b/2/x", "c/c/1/x"];
    for (weights, wanted) in [
        ([42., 8., 5., 20., 25.], "c/b/"),
        ([20., 30., 4., 4., 42.], "c/c/"),
        ([20., 30., 5., 25., 20.], "c/b/2/"),
        ([20., 30., 30., 10., 10.], "c/b/1/y"),
    ] {
        for (cores, bytes) in [(0.4, 1 << 20), (0.1, 300 << 20)] {
            let mut world = hot(cores, &Vec::from_iter(keys.into_iter().zip(weights)));
            world.get(1).size_bytes = bytes;
            let decided = world.actions();
            assert!(decided.contains(&format!("split r1 at {wanted}:")), "{decided}");
        }
    }
}

#[test]
fn hot_keys_and_growing_ends_are_cut_off_within_their_prefix() {
    let mut world = hot(0.9, &[("c/a/1", 1.), ("c/b/2", 8.), ("c/c/3", 1.)]);
    assert!(world.actions().contains(r"at c/b/2, c/b/2\x00:"));
    let mut world = hot(0.9, &[("c/a/1", 1.), ("c/b/2", 1.), ("c/b/3", 1.)]);
    world.get(1).load.fast = writes(0.9, 10_000., 9_500.);
    assert!(world.actions().contains("at c/b/3:"));
}
