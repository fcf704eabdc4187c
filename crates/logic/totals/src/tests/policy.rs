//! When totals are built, and what they cost.

use super::leader::Leader;
use super::rows::{CUSTOMERS, START_MS, time_text};
use crate::{IDLE_MAX, MissReason};
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;

pub const ROWS: u64 = 2000;

pub fn second(number: u64) -> Timestamp {
    Timestamp::from_physical_ms(START_MS + 1000 * number)
}

pub fn add(leader: &mut Leader, number: u64, at: u64) {
    let (customer, sent) = (CUSTOMERS[number as usize % 4], time_text(START_MS / 1000 + number));
    let row = format!(r#"{{"customer":"{customer}","units":{at},"sent":"{sent}"}}"#);
    leader.history.write(format!("t/{number}"), second(at), Some(row));
}

/// One with an event for each of the first seconds.
pub fn leader(pool_bytes: usize) -> Leader {
    let mut leader = Leader::new(pool_bytes, 32);
    (0..ROWS).for_each(|number| add(&mut leader, number, number));
    leader
}

/// Every two seconds it writes the event that `written` numbers, and asks one statement.
pub fn refresh(
    leader: &mut Leader,
    count: u64,
    written: fn(u64) -> u64,
    sql: impl Fn(usize) -> String,
) {
    for round in 0..count {
        let now = ROWS + 2 * round;
        leader.now += Duration::from_secs(2);
        add(leader, written(now), now);
        leader.ask(&sql(round as usize), second(now), false);
        leader.build(second(now));
    }
}

#[test]
fn repeated_total_folds_only_the_changes_and_ends_when_it_is_idle() {
    let mut leader = leader(16 << 20);
    refresh(&mut leader, 6, |now| now, |_| "SELECT customer, max(units) FROM t GROUP BY 1".into());
    let unrepeated = Err(MissReason::NotRepeated);
    // The newest change is folded again when the total reaches it.
    assert_eq!(leader.reads, [unrepeated, unrepeated, Ok(1), Ok(2), Ok(2), Ok(2)]);
    leader.totals.trim(&KeyRange::all(), IDLE_MAX, leader.now + IDLE_MAX);
    assert_eq!((leader.builds, leader.memory.used()), (1, 0));
}

#[test]
fn sliding_window_for_changing_customers_needs_few_builds_and_few_rows() {
    let mut leader = leader(16 << 20);
    let sql = |round: usize| {
        let customer = CUSTOMERS[round % 4];
        format!(
            "SELECT sum(units) FROM t WHERE customer = '{customer}' AND sent > now() - INTERVAL '1800 seconds'"
        )
    };
    refresh(&mut leader, 100, |now| now, sql);
    let folded = Vec::from_iter(leader.reads.iter().flatten().copied());
    assert!(leader.builds <= 3 && folded.len() >= 95, "{:?}", leader.reads);
    assert!(folded.iter().all(|rows| *rows <= ROWS / 7), "{folded:?}");
}

#[test]
fn windows_of_two_lengths_get_a_total_each() {
    let mut leader = leader(16 << 20);
    let sql = |round: usize| {
        let seconds = [100, 1500][round % 2];
        format!("SELECT count(*) FROM t WHERE sent > now() - INTERVAL '{seconds} seconds'")
    };
    refresh(&mut leader, 30, |now| now, sql);
    assert!(leader.reads[12..].iter().all(Result::is_ok), "{:?}", leader.reads);
}

#[test]
fn total_that_cannot_follow_its_rows_is_built_ever_more_rarely() {
    let mut leader = leader(16 << 20);
    refresh(&mut leader, 100, |_| 0, |_| "SELECT max(units) FROM t".into());
    assert_eq!((leader.builds, leader.reads[99]), (6, Err(MissReason::NotRetractable)));
}

#[test]
fn odd_row_of_one_customer_leaves_another_its_own_total() {
    let mut leader = leader(16 << 20);
    leader.history.write(
        "t/odd".into(),
        second(0),
        Some(r#"{"customer":"cy","units":"N/A"}"#.into()),
    );
    let sql = |round: usize| {
        format!(
            "SELECT sum(units) FROM t WHERE customer = '{}'",
            if round == 0 { "bob" } else { "ada" }
        )
    };
    refresh(&mut leader, 6, |now| now, sql);
    assert!(
        leader.reads[2] == Err(MissReason::Irregular) && leader.reads[5].is_ok(),
        "{:?}",
        leader.reads
    );
}

#[test]
fn flood_of_statements_stays_within_the_pool_and_leaves_a_dashboard_its_total() {
    let (pool_bytes, dashboard) = (200_000, "SELECT sum(units) FROM t");
    let mut leader = Leader::new(pool_bytes, 2);
    (0..20).for_each(|number| add(&mut leader, number, number));
    refresh(&mut leader, 3, |_| 0, |_| dashboard.into());
    let at = second(2 * ROWS);
    leader.ask(dashboard, at, false);
    for number in 0..1000 {
        (0..2).for_each(|_| leader.ask(&format!("SELECT sum(units + {number}) FROM t"), at, false));
        leader.build(at);
        assert!(leader.memory.used() <= pool_bytes);
    }
    leader.ask(dashboard, at, false);
    assert!(leader.builds > 10 && leader.reads.last().is_some_and(Result::is_ok));
}
