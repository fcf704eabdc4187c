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
    let mut ranges = Ranges::new(Vec::new());
    run(&mut ranges, "write prepare 1 incr a 1");
    run(&mut ranges, &format!("write incr a 1{}", " | incr a 1".repeat(1022)));
    assert_eq!(run(&mut ranges, "write seq=1 incr a 1 | prepare 2 incr a 1"), ["Busy", "Busy"]);
    run(&mut ranges, "write resolve 1 a");
    assert_eq!(run(&mut ranges, "write seq=1 incr a 1")[0], "@5.0 1024");
}
