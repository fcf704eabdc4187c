//! Totals that outlast their leader, or the bounds of their range.
#![allow(clippy::unwrap_used)]

use super::leader::{FOLLOWER, Leader};
use super::policy::{ROWS, add, leader, refresh, second};
use crate::{IDLE_MAX, RangeTotals, TotalCopy};
use isotherm_types::KeyRange;
use std::time::Duration;

pub const SUMS: &str = "SELECT customer, sum(units) FROM t GROUP BY 1";
pub const WINDOW: &str = "SELECT sum(units) FROM t WHERE sent > now() - INTERVAL '1990 seconds'";
const PAUSE: Duration = Duration::from_secs(5);

/// One that has a total of `sql`, and the second after its last query.
pub fn keeping(sql: &str) -> (Leader, u64) {
    let mut leader = leader(16 << 20);
    refresh(&mut leader, 4, |now| now, |_| sql.into());
    assert_eq!((leader.builds, leader.totals.count()), (1, 1));
    (leader, ROWS + 8)
}

#[test]
fn new_leader_answers_its_first_query_from_a_copy() {
    for sql in [SUMS, WINDOW] {
        let (mut leader, now) = keeping(sql);
        leader.hand_over();
        add(&mut leader, 7, now);
        leader.ask(sql, second(now + 2), false);
        leader.build(second(now + 2));
        assert!(leader.reads.last().unwrap().is_ok() && leader.builds == 1, "{:?}", leader.reads);
    }
}

#[test]
fn copy_replaces_an_older_one_and_not_a_newer_one() {
    let (mut leader, now) = keeping(WINDOW);
    let old = leader.copies().remove(0);
    leader.ask(WINDOW, second(now), false);
    leader.totals.forget_copies(FOLLOWER);
    let new = leader.copies().remove(0);
    let follower = RangeTotals::new(leader.memory.clone());
    for bytes in [&old, &new, &old] {
        // There is room for only one.
        let spare = if follower.count() == 0 { usize::MAX } else { 100 };
        follower.adopt(TotalCopy::decode(bytes).unwrap(), spare, leader.now);
    }
    assert_eq!((follower.count(), follower.any(0).unwrap().1.total.at()), (1, second(now - 1)));
}

#[test]
fn copies_follow_the_changes_and_not_the_queries() {
    let (mut leader, mut now) = keeping(SUMS);
    let mut copies_after = |leader: &mut Leader, pause: Duration, writes: u64| {
        (0..writes).for_each(|number| add(leader, number, now + 1));
        (leader.now, now) = (leader.now + pause, now + 2);
        leader.ask(SUMS, second(now), false);
        let next = leader.totals.next_copy(FOLLOWER, PAUSE, leader.now);
        next.map(|(span, own)| leader.totals.note_copy(&span, &own, (FOLLOWER, false), leader.now))
            .is_some()
    };
    assert!(copies_after(&mut leader, Duration::ZERO, 0));
    assert!(!copies_after(&mut leader, PAUSE, 1));
    assert!(copies_after(&mut leader, PAUSE, 200));
    assert!(!copies_after(&mut leader, PAUSE / 2, 200));
    assert!(copies_after(&mut leader, PAUSE / 2, 0));
    assert!(!copies_after(&mut leader, PAUSE, 0));
    assert!(copies_after(&mut leader, IDLE_MAX / 2, 0));
    leader.totals.forget_copies(FOLLOWER);
    assert!(copies_after(&mut leader, Duration::ZERO, 0));
}

#[test]
fn follower_that_refuses_copies_gets_them_ever_more_rarely() {
    let (mut leader, now) = keeping(SUMS);
    let is_sent = |round: &u64| {
        leader.now += PAUSE;
        leader.ask(SUMS, second(now + 2 * round), false);
        let next = leader.totals.next_copy(FOLLOWER, PAUSE, leader.now);
        next.map(|(span, own)| leader.totals.note_copy(&span, &own, (FOLLOWER, true), leader.now))
            .is_some()
    };
    assert_eq!(Vec::from_iter((0..50).filter(is_sent)), [0, 1, 3, 7, 15, 31, 47]);
}

#[test]
fn split_moves_a_total_within_one_half_and_requests_those_that_it_cuts() {
    let (mut leader, now) = keeping(SUMS);
    let right = "SELECT sum(units) FROM t WHERE _key >= 't/6'";
    for now in [now, now + 2] {
        leader.ask(right, second(now), false);
    }
    leader.build(second(now + 2));
    let mut inheritance = leader.totals.bequeath();
    let halves = [("", "t/5"), ("t/5", "")].map(|(start, end)| {
        let half = RangeTotals::new(leader.memory.clone());
        half.inherit(&mut inheritance, &KeyRange::new(start, end).unwrap(), leader.now);
        half
    });
    assert_eq!([&leader.totals, &halves[0], &halves[1]].map(RangeTotals::count), [0, 0, 1]);
    let requests = halves.each_ref().map(|half| half.take_request(leader.now).unwrap().span);
    assert_eq!(requests, [("t/", "t/5"), ("t/5", "t0")].map(|(a, b)| KeyRange::new(a, b).unwrap()));
    [_, leader.totals] = halves;
    leader.ask(right, second(now + 4), false);
    assert_eq!(leader.reads.last(), Some(&Ok(0)));
}
