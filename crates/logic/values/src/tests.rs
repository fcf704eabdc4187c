//! What operations do to rows.

use crate::ValueError as Error;
use crate::ValueResult::{Absent, Integer, Refused, Value, Values};
use crate::{
    Change, Deadline, ExpireIf, Presence, Stored, ValueOp, ValueResult, hash, parse_integer,
};
use bytes::Bytes;
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Expiry, Timestamp, ValueKind};

/// Within the millisecond 1000.
pub(crate) const NOW: Timestamp = Timestamp::from_physical_ms(1000).next();

pub(crate) fn b(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub(crate) fn string(text: &str) -> Stored {
    Stored { value: b(text), kind: ValueKind::String, expires_at: None }
}

pub(crate) fn hash_row(pairs: &[(&str, &str)]) -> Stored {
    Stored { value: hash::encode(pairs.iter().copied()), kind: ValueKind::Hash, expires_at: None }
}

pub(crate) fn until(ms: u64, row: Stored) -> Stored {
    Stored { expires_at: Some(Timestamp::from_physical_ms(ms)), ..row }
}

fn at(ms: u64) -> Expiry {
    Expiry::At(Timestamp::from_physical_ms(ms))
}

fn set(only_if: Presence, deadline: Deadline, get: bool) -> ValueOp {
    ValueOp::Set { value: b("new"), only_if, deadline, get }
}

fn hash_set(pairs: &[(&str, &str)], only_new: bool) -> ValueOp {
    ValueOp::HashSet {
        fields: pairs.iter().map(|(name, value)| (b(name), b(value))).collect(),
        only_new,
    }
}

#[track_caller]
fn keeps(row: Option<&Stored>, op: ValueOp, result: ValueResult) {
    assert_eq!(op.evaluate(row, NOW), (Change::None, result));
}

#[track_caller]
fn writes(row: Option<&Stored>, op: ValueOp, new: Stored, result: ValueResult) {
    assert_eq!(op.evaluate(row, NOW), (Change::Set(new), result));
}

#[track_caller]
fn deletes(row: &Stored, op: ValueOp, result: ValueResult) {
    assert_eq!(op.evaluate(Some(row), NOW), (Change::Delete, result));
}

#[test]
fn set_follows_its_condition_and_deadline() {
    let old = until(2000, string("old"));
    let row = Some(&old);
    keeps(None, set(Presence::Present, Deadline::Clear, false), Integer(0));
    keeps(row, set(Presence::Absent, Deadline::Clear, true), Value(b("old")));
    writes(None, set(Presence::Absent, Deadline::Keep, true), string("new"), Absent);
    writes(row, set(Presence::Present, Deadline::Clear, false), string("new"), Integer(1));
    for (deadline, ms) in [(Deadline::Keep, 2000), (Deadline::Set(Expiry::AfterMs(1)), 1001)] {
        writes(row, set(Presence::Any, deadline, false), until(ms, string("new")), Integer(1));
    }
}

#[test]
fn deadline_that_has_passed_deletes_the_row() {
    let (old, passed) = (string("old"), Deadline::Set(at(1000)));
    deletes(&old, set(Presence::Any, passed, false), Integer(1));
    deletes(&old, ValueOp::GetExpire(passed), Value(b("old")));
    deletes(&old, ValueOp::Expire { expiry: at(0), only_if: ExpireIf::default() }, Integer(1));
    deletes(&old, ValueOp::Replace(until(1000, string("new"))), Integer(1));
    keeps(None, set(Presence::Any, passed, false), Integer(1));
}

#[test]
fn expire_compares_with_the_old_deadline() {
    let any = ExpireIf::default();
    let row = hash_row(&[("f", "v")]);
    let rows =
        [row.clone(), until(1999, row.clone()), until(2000, row.clone()), until(2001, row.clone())];
    for (only_if, expected) in [
        (any, [true, true, true, true]),
        (ExpireIf { nx: true, ..any }, [true, false, false, false]),
        (ExpireIf { xx: true, ..any }, [false, true, true, true]),
        (ExpireIf { gt: true, ..any }, [false, true, false, false]),
        (ExpireIf { lt: true, ..any }, [true, false, false, true]),
        (ExpireIf { xx: true, lt: true, ..any }, [false, false, false, true]),
    ] {
        let op = || ValueOp::Expire { expiry: at(2000), only_if };
        keeps(None, op(), Integer(0));
        for (old, holds) in rows.iter().zip(expected) {
            if holds {
                writes(Some(old), op(), until(2000, row.clone()), Integer(1));
            } else {
                keeps(Some(old), op(), Integer(0));
            }
        }
    }
}

#[test]
fn deadlines_are_read_and_removed() {
    let row = until(2500, string("v"));
    keeps(Some(&row), ValueOp::TimeLeft, Integer(1500));
    keeps(Some(&row), ValueOp::ExpiryTime, Integer(2500));
    keeps(Some(&string("v")), ValueOp::TimeLeft, Integer(-1));
    keeps(None, ValueOp::ExpiryTime, Integer(-2));
    writes(Some(&row), ValueOp::Persist, string("v"), Integer(1));
    writes(Some(&row), ValueOp::GetExpire(Deadline::Clear), string("v"), Value(b("v")));
}

#[test]
fn only_what_redis_counts_as_a_modification_is_a_change() {
    let (text, map) = (string("1"), hash_row(&[("f", "v")]));
    let empty_range = || ValueOp::SetRange { offset: u64::MAX, value: b("") };
    keeps(None, empty_range(), Integer(0));
    keeps(None, ValueOp::Delete, Integer(0));
    keeps(None, ValueOp::GetDelete, Absent);
    keeps(Some(&text), empty_range(), Integer(1));
    keeps(Some(&text), ValueOp::Persist, Integer(0));
    keeps(Some(&text), ValueOp::GetExpire(Deadline::Keep), Value(b("1")));
    keeps(Some(&text), ValueOp::GetExpire(Deadline::Clear), Value(b("1")));
    keeps(Some(&map), hash_set(&[("f", "w")], true), Integer(0));
    keeps(Some(&map), ValueOp::HashDelete(vec![b("g")]), Integer(0));

    writes(None, ValueOp::Append(b("")), string(""), Integer(0));
    writes(Some(&text), ValueOp::Append(b("")), text.clone(), Integer(1));
    writes(Some(&text), ValueOp::Incr(0), text.clone(), Integer(1));
    writes(Some(&map), hash_set(&[("f", "v")], false), map.clone(), Integer(0));
    deletes(&text, ValueOp::GetDelete, Value(b("1")));
    deletes(&map, ValueOp::Delete, Integer(1));
}

#[test]
fn parts_of_strings_are_read_and_written() {
    let old = until(2000, string("abc"));
    let row = Some(&old);
    for (start, end, part) in [
        (1, -1, "bc"),
        (-9, -8, "a"),
        (-8, -9, ""),
        (0, -9, "a"),
        (1, -9, ""),
        (3, 3, ""),
        (i64::MIN, i64::MAX, "abc"),
    ] {
        keeps(row, ValueOp::GetRange { start, end }, Value(b(part)));
        keeps(None, ValueOp::GetRange { start, end }, Value(b("")));
    }
    writes(row, ValueOp::Append(b("d")), until(2000, string("abcd")), Integer(4));
    for (offset, new, length) in [(1, "a-c", 3), (4, "abc\0-", 5)] {
        writes(
            row,
            ValueOp::SetRange { offset, value: b("-") },
            until(2000, string(new)),
            Integer(length),
        );
    }
}

#[test]
fn counters_are_strict_and_keep_their_deadline() {
    for text in ["", "-", "+5", "007", "-0", " 1", "1 ", "1.0", "9223372036854775808"] {
        keeps(Some(&string(text)), ValueOp::Incr(1), Refused(Error::NotAnInteger));
    }
    assert_eq!(parse_integer(b"-9223372036854775808"), Some(i64::MIN));
    writes(None, ValueOp::Incr(-3), string("-3"), Integer(-3));
    let one = until(2000, string("1"));
    keeps(Some(&one), ValueOp::Incr(i64::MAX), Refused(Error::Overflow));
    writes(Some(&one), ValueOp::Incr(1), until(2000, string("2")), Integer(2));
    writes(Some(&one), ValueOp::IncrFloat(b(".5")), until(2000, string("1.5")), Value(b("1.5")));
}

#[test]
fn fields_are_set_read_and_deleted() {
    let map = hash_row(&[("a", ""), ("b", "22")]);
    let row = Some(&map);
    writes(None, hash_set(&[("b", "1"), ("a", ""), ("b", "22")], false), map.clone(), Integer(2));
    keeps(row, ValueOp::HashGet(vec![b("b"), b("c")]), Values(vec![Some(b("22")), None]));
    keeps(row, ValueOp::HashAll, Value(map.value.clone()));
    keeps(row, ValueOp::HashLength, Integer(2));
    keeps(row, ValueOp::HashFieldLength(b("a")), Integer(0));
    keeps(row, ValueOp::HashFieldLength(b("c")), Absent);
    keeps(row, ValueOp::Kind, ValueResult::Kind(ValueKind::Hash));
    writes(row, ValueOp::HashDelete(vec![b("b"), b("b")]), hash_row(&[("a", "")]), Integer(1));
    deletes(&map, ValueOp::HashDelete(vec![b("a"), b("b")]), Integer(2));
}

#[test]
fn fields_are_incremented_in_their_place() {
    let map = until(2000, hash_row(&[("b", "9"), ("d", "x")]));
    let row = Some(&map);
    for (field, sum) in [("a", 1_i64), ("b", 10), ("c", 1), ("e", 1)] {
        let text = sum.to_string();
        let new = until(2000, hash_row(&[("b", "9"), ("d", "x"), (field, text.as_str())]));
        writes(row, ValueOp::HashIncr { field: b(field), by: 1 }, new.clone(), Integer(sum));
        writes(row, ValueOp::HashIncrFloat { field: b(field), by: b("1.0") }, new, Value(b(&text)));
    }
    keeps(row, ValueOp::HashIncr { field: b("d"), by: 1 }, Refused(Error::FieldNotAnInteger));
    for (by, error) in
        [("1", Error::FieldNotAFloat), ("x", Error::NotAFloat), ("inf", Error::NotFinite)]
    {
        keeps(row, ValueOp::HashIncrFloat { field: b("d"), by: b(by) }, Refused(error));
    }
}

#[test]
fn bounded_increment_respects_both_bounds_and_sets_only_a_missing_deadline() {
    let add = |by| ValueOp::Add { by, min: Some(0), max: Some(5), expiry: Some(at(3000)) };
    writes(None, add(5), until(3000, string("5")), Integer(5));
    let three = until(2000, string("3"));
    writes(Some(&three), add(-3), until(2000, string("0")), Integer(0));
    keeps(Some(&three), add(-4), Refused(Error::BelowMin));
    keeps(Some(&three), add(3), Refused(Error::AboveMax));
    keeps(Some(&three), add(i64::MAX), Refused(Error::Overflow));
    keeps(None, add(-1), Refused(Error::BelowMin));
    keeps(Some(&string("03")), add(1), Refused(Error::NotAnInteger));
}

#[test]
fn operation_for_another_type_is_refused() {
    let map = hash_row(&[("f", "1")]);
    for op in [
        ValueOp::Get,
        ValueOp::Length,
        ValueOp::GetRange { start: 0, end: 0 },
        ValueOp::GetDelete,
        ValueOp::GetExpire(Deadline::Set(at(0))),
        ValueOp::Append(b("")),
        ValueOp::SetRange { offset: 0, value: b("") },
        ValueOp::Incr(1),
        ValueOp::IncrFloat(b("x")),
        set(Presence::Absent, Deadline::Clear, true),
    ] {
        keeps(Some(&map), op, Refused(Error::WrongKind));
    }
    writes(Some(&map), set(Presence::Any, Deadline::Clear, false), string("new"), Integer(1));
    let same_bytes = Stored { kind: ValueKind::String, ..map };
    for op in [
        ValueOp::HashGet(vec![b("f")]),
        ValueOp::HashAll,
        ValueOp::HashLength,
        ValueOp::HashFieldLength(b("f")),
        hash_set(&[("f", "2")], false),
        ValueOp::HashDelete(vec![b("f")]),
        ValueOp::HashIncr { field: b("f"), by: 1 },
        ValueOp::HashIncrFloat { field: b("f"), by: b("1") },
    ] {
        keeps(Some(&same_bytes), op, Refused(Error::WrongKind));
    }
}

#[test]
fn strings_hashes_and_results_end_at_their_limits() {
    let last = VALUE_BYTES_MAX as u64 - 1;
    let range = |offset| ValueOp::SetRange { offset, value: b("x") };
    assert_eq!(range(last).evaluate(None, NOW).1, Integer(VALUE_BYTES_MAX as i64));
    keeps(None, range(last + 1), Refused(Error::ValueTooLarge));
    keeps(None, range(u64::MAX), Refused(Error::ValueTooLarge));

    let large = "x".repeat(HASH_BYTES_MAX - 9);
    let pairs = [("f", large.as_str())];
    let full = hash_row(&pairs);
    writes(None, hash_set(&pairs, false), full.clone(), Integer(1));
    keeps(None, hash_set(&[("ff", large.as_str())], false), Refused(Error::HashTooLarge));
    keeps(Some(&full), ValueOp::HashIncr { field: b(""), by: 1 }, Refused(Error::HashTooLarge));
    keeps(Some(&full), ValueOp::HashGet(vec![b("f"); 9]), Refused(Error::ResultTooLarge));
    assert!(ValueOp::HashGet(vec![Bytes::new(); VALUE_BYTES_MAX / 8 + 1]).validate().is_err());
}

#[test]
fn malformed_hash_is_neither_stored_nor_changed() {
    let [first, second] = ["a", "b"].map(|name| hash::encode([(name, "v")]));
    let (first, second) = (&first[..], &second[..]);
    for value in [
        Vec::new(),
        first[..9].to_vec(),
        [second, first].concat(),
        [first, first].concat(),
        [first, &second[..1]].concat(),
    ] {
        let row = Stored { value: value.into(), kind: ValueKind::Hash, expires_at: None };
        keeps(Some(&row), hash_set(&[("c", "v")], false), Refused(Error::MalformedHash));
        let replace = ValueOp::Replace(row);
        assert!(replace.validate().is_err(), "{replace:?}");
        keeps(None, replace, Refused(Error::MalformedHash));
    }
}
