//! What scripts do not show of a queue: its limit, and what the store asks.

use super::ranges::{Ranges, step};
use super::{RULES, show};
use crate::command::{RangeReply, WriteOutcome, WriteReply};
use crate::locks::{Collected, Ticket};
use isotherm_types::{RangeId, Timestamp};

fn run(ranges: &mut Ranges, line: &str) -> Vec<String> {
    ranges.run(&line.split(' ').collect::<Vec<_>>())
}

/// Applies one request whose result is queued.
fn queued(ranges: &mut Ranges, line: &str) -> (Ticket, WriteOutcome) {
    let (range, entry) = ranges.next_entry(line.split(' ').collect());
    let (state, rows) = ranges.replicas.get_mut(&range).unwrap();
    let step = step(state, 1, entry);
    let ticket = Ticket::of(step.work.writes().next().unwrap());
    let (replies, _) = state.apply(rows, vec![step], None, RULES, 1 << 20, &mut []).unwrap();
    let [RangeReply::Writes(replies)] = &replies[..] else { panic!("{replies:?}") };
    let [WriteReply::Done(outcome)] = &replies[..] else { panic!("{replies:?}") };
    assert!(outcome.has_queued(), "{outcome:?}");
    (ticket, outcome.clone())
}

#[test]
fn queued_results_are_collected_once_and_with_large_values() {
    let mut ranges = Ranges::new(Vec::new());
    let locks = ranges.replicas[&RangeId(1)].0.locks.clone();
    run(&mut ranges, "write prepare 1 put a x*99");
    run(&mut ranges, "wait 1");
    let lines = ["write put b 1 , cas a - 1", "write commit 2 get a", "write id=7 5: delete a"];
    let mut waiting = lines.map(|line| queued(&mut ranges, line));
    for (ticket, outcome) in &mut waiting {
        assert_eq!(locks.collect(ticket, outcome), Collected::Waiting);
    }
    assert!(locks.has_writer_until(b"a", Timestamp::from_physical_ms(1)));
    assert!(!locks.has_writer_until(b"a", Timestamp::ZERO));
    run(&mut ranges, "write resolve 1 at=2 a");
    assert!(locks.is_empty());
    let replies = waiting.map(|(ticket, mut outcome)| {
        let mut again = outcome.clone();
        assert_eq!(locks.collect(&ticket, &mut outcome), Collected::Complete);
        assert_eq!(locks.collect(&ticket, &mut again), Collected::Lost);
        WriteReply::Done(outcome)
    });
    let expected =
        ["@3.0 put, failed (found x*99)", "@4.0 2 committed @4, got x*99", "@5.0 deleted"];
    assert_eq!(show::reply(&RangeReply::Writes(replies.into())), expected);
}

#[test]
fn full_queue_refuses_writes_until_it_is_resolved() {
    for (version, refusal) in [("version=9", "Busy"), ("version=10", "blocked on a by 1")] {
        let mut ranges = Ranges::new(vec![version]);
        run(&mut ranges, "write prepare 1 incr a 1");
        run(&mut ranges, &format!("write incr a 1{}", " | incr a 1".repeat(1022)));
        assert_eq!(run(&mut ranges, "write seq=1 incr a 1 | prepare 2 incr a 1"), [refusal; 2]);
        run(&mut ranges, "write resolve 1 a");
        assert_eq!(run(&mut ranges, "write seq=1 incr a 1")[0], "@5.0 1024");
    }
}

/// Prepares `count` operations on keys of its own for the attempt `number`. Returns whether they were admitted.
fn prepare_many(ranges: &mut Ranges, number: usize, op: &str, count: usize) -> bool {
    let ops: Vec<_> = (0..count).map(|key| format!("{op} {number}/{key} 1")).collect();
    let reply = run(ranges, &format!("write prepare {number} {}", ops.join(" , "))).remove(0);
    assert!(reply == "Busy" || reply.ends_with("prepared"), "{reply}");
    reply != "Busy"
}

#[test]
fn appends_to_small_rows_count_their_real_size() {
    for (version, admitted) in [("version=9", 3), ("version=10", 12)] {
        let mut ranges = Ranges::new(vec![version]);
        let prepared = (1..=12).filter(|number| prepare_many(&mut ranges, *number, "APPEND", 100));
        assert_eq!(prepared.count(), admitted, "{version}");
    }
}

#[test]
fn full_range_admits_older_transactions_up_to_twice_its_limit() {
    for (version, older) in [("version=9", 0), ("version=10", 16)] {
        let mut ranges = Ranges::new(vec![version]);
        let mut fits = |number: &usize| prepare_many(&mut ranges, *number, "incr", 1000);
        assert_eq!((100..200).take_while(&mut fits).count(), 17, "{version}");
        assert_eq!((1..100).rev().take_while(&mut fits).count(), older, "{version}");
    }
}

#[test]
fn writes_behind_blocked_keys_leave_room_for_transactions_on_other_keys() {
    for (version, has_capacity) in [("version=9", false), ("version=10", true)] {
        let mut ranges = Ranges::new(vec![version]);
        run(&mut ranges, "write prepare 1 put a 1 , put b 1 , put c 1 , put d 1 , put e 1");
        let queued = ["a", "b", "c", "d", "e"].map(|key| {
            let write = format!("write put {key} x*1000000");
            (0..40).take_while(|_| run(&mut ranges, &write)[0].ends_with("put")).count()
        });
        assert_eq!(queued, if has_capacity { [8, 8, 8, 8, 1] } else { [34, 0, 0, 0, 0] });
        assert_eq!(prepare_many(&mut ranges, 2, "put", 10), has_capacity, "{version}");
    }
}

#[test]
fn few_floats_queue_behind_an_intent_that_could_make_them_costly() {
    for (version, queued) in [("version=9", 200), ("version=10", 128)] {
        let mut ranges = Ranges::new(vec![version]);
        run(&mut ranges, "write prepare 1 put a 1e4900");
        let is_queued = |_: &i32| run(&mut ranges, "write INCRBYFLOAT a 1")[0].ends_with("Queued");
        assert_eq!((0..200).take_while(is_queued).count(), queued, "{version}");
    }
}
