//! The limits on operations on strings and hashes. Their requests are too long for golden scripts.

use super::parse;
use super::ranges::Ranges;
use isotherm_types::{RangeId, Timestamp};

/// The reply to a request.
fn write(ranges: &mut Ranges, request: &str) -> String {
    let words: Vec<&str> = ["write"].into_iter().chain(request.split(' ')).collect();
    ranges.run(&words).remove(0)
}

fn times(count: usize, op: &str) -> String {
    vec![op; count].join(" , ")
}

#[test]
fn small_operations_are_limited_by_the_rows_that_they_rewrite_and_return() {
    let mut ranges = Ranges::new(Vec::new());
    let grow = "SETRANGE a 1048575 x";
    for (request, refusal) in [
        (times(65, grow), "Rewritten { limit: 67108864 }"),
        (times(257, "APPEND a x"), "Rewritten { limit: 268435456 }"),
        (format!("commit 1 {grow} , {}", times(5, "GET a")), "Response { limit: 4194304 }"),
    ] {
        assert_eq!(write(&mut ranges, &request), format!("TooLarge({refusal})"));
    }
    assert_eq!(ranges.run(&["rows"]), ["no rows"]);
    write(&mut ranges, &times(2000, "HINCRBY h f 1"));
    write(&mut ranges, &format!("commit 2 {}", times(256, "APPEND a x , GET a")));
    assert_eq!(ranges.run(&["rows"]), ["a = x*256", "h = {f=2000}"]);
}

#[test]
fn queued_operations_count_what_they_may_rewrite() {
    for (version, count, refusal) in
        [("version=9", 255, "Busy"), ("version=10", 62, "blocked on a by 1")]
    {
        let mut ranges = Ranges::new(vec![version]);
        let prepare = format!("prepare 1 {}", times(count, "APPEND a x"));
        assert_eq!(write(&mut ranges, &prepare), "@1.0 prepared");
        assert_eq!(write(&mut ranges, "APPEND a x"), "@2.0 Queued");
        assert_eq!(write(&mut ranges, "APPEND a x"), refusal);
    }
}

#[test]
fn values_count_as_small_until_appends_make_one_large() {
    let mut ranges = Ranges::new(Vec::new());
    for (op, are_small) in [("APPEND a x*131072", true), ("APPEND a x", false)] {
        write(&mut ranges, op);
        assert_eq!(ranges.replicas[&RangeId(1)].0.value_sizes.are_small(), are_small, "{op}");
    }
}

#[test]
fn read_outside_of_a_step_and_guard_that_depends_on_the_commit_time_are_malformed() {
    for (request, is_well_formed) in [
        ("GET a", false),
        ("GETDEL a", true),
        ("prepare 1 check a at 1 , EXPIRE a GT ttl=5 , check b at 1 , GET a", true),
        ("prepare 1 EXPIRE a GT ttl=5 , check a at 1", false),
    ] {
        let parsed = parse::requests(&request.split(' ').collect::<Vec<_>>(), Timestamp::ZERO);
        assert_eq!(parsed[0].is_well_formed(), is_well_formed, "{request}");
    }
}

#[test]
fn queues_count_as_large_while_one_step_could_rewrite_many_rows() {
    let mut ranges = Ranges::new(Vec::new());
    for (request, are_large) in [
        ("prepare 1 HINCRBY h f 1".to_owned(), false),
        (times(64, "HINCRBY h f 1"), true),
        ("resolve 1 h".to_owned(), false),
    ] {
        let reply = write(&mut ranges, &request);
        assert_eq!(ranges.replicas[&RangeId(1)].0.locks.has_large_queues(), are_large, "{reply}");
    }
}

#[test]
fn only_sets_and_deletes_fill_a_bulk_step_which_needs_a_newer_version() {
    let prepare = |count, op| format!("prepare 1 {}", times(count, op));
    let resolve = |count| format!("resolve 1{}", " a".repeat(count));
    for (request, version) in [
        (prepare(2000, "DEL a"), Some(9)),
        (prepare(2001, "DEL a"), Some(10)),
        (prepare(10_000, "SET a x*400"), Some(10)),
        (prepare(10_000, "SET a x*420"), None),
        (prepare(10_001, "DEL a"), None),
        (prepare(2001, "GETDEL a"), None),
        (resolve(1000), Some(9)),
        (resolve(10_000), Some(10)),
        // A write by table may have more keys.
        (resolve(10_001), Some(13)),
        (resolve(50_001), None),
    ] {
        let parsed = parse::requests(&request.split(' ').collect::<Vec<_>>(), Timestamp::ZERO);
        let found = parsed[0].is_well_formed().then(|| parsed[0].since().0);
        assert_eq!(found, version, "{request:.30} in {} bytes", request.len());
    }
}

#[test]
fn requests_are_limited_by_their_work_from_version_10_on() {
    for (version, is_limited) in [("version=9", false), ("version=10", true)] {
        let mut ranges = Ranges::new(vec![version]);
        write(&mut ranges, "put large x*1000000 , put huge 1e4900");
        for numbers in [0..1200, 1200..2400] {
            let fields: Vec<_> = numbers.map(|n| format!("HINCRBY h {n} 1")).collect();
            write(&mut ranges, &fields.join(" , "));
        }
        for (request, is_costly) in [
            (times(2000, "INCRBYFLOAT f 0.1"), false),
            (times(30, "INCRBYFLOAT f 1e-4900"), true),
            (format!("commit 1 {}", times(30, "INCRBYFLOAT huge 1")), true),
            (times(400, "HINCRBY h 0 1"), false),
            (times(1800, "HINCRBY h 0 1"), true),
            (times(16_000, "incr n 1"), false),
            (times(70, "incr large 1"), true),
            (times(70, "expire large ttl=9000"), true),
        ] {
            let reply = write(&mut ranges, &request);
            let start = if is_costly && is_limited { "TooLarge(Work)" } else { "@" };
            assert!(reply.starts_with(start), "{version}, {request:.40}: {reply:.80}");
        }
    }
}
