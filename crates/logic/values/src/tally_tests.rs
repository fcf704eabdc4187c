use super::*;
use crate::ops::Row;
use crate::ops::attempt::GuardReason;
use isotherm_fuzz::fuzz;
use isotherm_types::Timestamp;

fn tally(rows: i64, by: Option<i128>, scale: Option<u8>, max: Option<i128>) -> Tally {
    let count = Addend { by: Total { values: 0, sum: rows.into() }, ..Addend::default() };
    let by = by.map_or(Total::default(), |sum| Total { values: rows, sum });
    Tally(vec![count, Addend { by, scale, min: None, max }])
}

fn row(value: &str) -> Row {
    let value = value.to_owned().into();
    Row { value, kind: ValueKind::String, ts: Timestamp::ZERO, expires_at: None }
}

fn after(tally: &Tally, old: Option<&str>) -> Option<String> {
    match tally.evaluate(old.map(row).map(Stored::from).as_ref()).expect("no refusal").0 {
        Change::Set(new) => Some(String::from_utf8_lossy(&new.value).into_owned()),
        Change::Delete | Change::None => None,
    }
}

#[test]
fn group_has_no_sum_without_values_and_no_row_without_rows() {
    let null = r#"{"count":1,"count1":0}"#;
    let both = r#"{"count":2,"sum1":-0.05,"count1":1}"#;
    assert_eq!(after(&tally(1, None, Some(2), None), None).as_deref(), Some(null));
    assert_eq!(after(&tally(1, Some(-5), Some(2), None), Some(null)).as_deref(), Some(both));
    assert_eq!(after(&tally(-1, Some(5), Some(2), None), Some(both)).as_deref(), Some(null));
    assert_eq!(after(&tally(-1, None, Some(2), None), Some(null)), None);
}

#[test]
fn only_a_change_toward_a_bound_or_an_overflow_fails() {
    let old = row(r#"{"count":2,"sum1":90,"count1":2}"#);
    let failure = |by, max| tally(1, Some(by), None, max).failure(Some(&old));
    assert_eq!(failure(10, Some(100)), None);
    assert_eq!(failure(11, Some(100)), Some(GuardReason::AboveMax));
    assert_eq!([failure(0, Some(50)), failure(-1, Some(50))], [None, None]);
    assert_eq!(failure(i64::MAX.into(), None), Some(GuardReason::Overflow));
    assert_eq!(tally(1, None, None, None).failure(Some(&row("90"))), Some(GuardReason::NotANumber));
}

#[test]
fn escrow_test_counts_every_increase_and_no_decrease() {
    let old = row(r#"{"count":2,"sum1":90,"count1":2}"#);
    let holds = |all: &[(i128, Option<i128>)]| {
        let all = Vec::from_iter(all.iter().map(|(by, max)| tally(1, Some(*by), None, *max)));
        Tally::hold_in_any_order(&Vec::from_iter(&all), Some(&old))
    };
    assert!(holds(&[(5, Some(100)), (5, Some(100))]));
    assert!(!holds(&[(5, Some(100)), (6, Some(100)), (-50, Some(100))]));
    assert!(!holds(&[(5, Some(100)), (6, None)]));
    assert!(holds(&[(-5, Some(10)), (6, None)]));
}

#[test]
fn group_of_any_bytes_is_refused_or_keeps_its_totals() {
    let samples = [r#"{"count":1,"count1":0}"#, r#"{"count":2,"sum1":-10.05,"count1":1}"#];
    let form = tally(0, None, Some(2), None);
    fuzz("tally_group", samples, |input| {
        let Some(totals) = form.totals(Some(input)) else { return };
        let written = form.value(&totals);
        assert!(written.as_ref().is_none_or(|text| text.len() <= form.written_bytes_max()));
        assert_eq!(form.totals(written.as_ref().map(String::as_bytes)), Some(totals));
    });
}
