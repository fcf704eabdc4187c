//! Bytes and results that never change, because logs and rows contain them.

use crate::tests::{NOW, b, hash_row, string};
use crate::{Deadline, ExpireIf, Presence, Stored, ValueError, ValueOp, ValueResult, hash};
use isotherm_codec::{decode, encode};
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::{Expiry, Timestamp, ValueKind};

/// Every operation, with its encoding.
pub(crate) fn ops() -> Vec<(ValueOp, Vec<u8>)> {
    let set = |only_if, deadline, get| ValueOp::Set { value: b("1"), only_if, deadline, get };
    let expire = |nx, xx, gt| ValueOp::Expire {
        expiry: Expiry::At(Timestamp(7)),
        only_if: ExpireIf { nx, xx, gt, lt: false },
    };
    let row = Stored { expires_at: Some(Timestamp(7)), ..hash_row(&[("f", "1")]) };
    vec![
        (ValueOp::Get, vec![1, 0]),
        (ValueOp::Kind, vec![1, 1]),
        (ValueOp::Length, vec![1, 2]),
        (ValueOp::GetRange { start: 1, end: -1 }, vec![1, 3, 2, 1]),
        (ValueOp::TimeLeft, vec![1, 4]),
        (ValueOp::ExpiryTime, vec![1, 5]),
        (set(Presence::Any, Deadline::Clear, false), vec![1, 6, 1, b'1', 0, 1, 0]),
        (set(Presence::Absent, Deadline::Keep, false), vec![1, 6, 1, b'1', 1, 0, 0]),
        (set(Presence::Present, Deadline::Keep, true), vec![1, 6, 1, b'1', 2, 0, 1]),
        (ValueOp::GetDelete, vec![1, 7]),
        (ValueOp::GetExpire(Deadline::Set(Expiry::AfterMs(9))), vec![1, 8, 2, 0, 9]),
        (ValueOp::Delete, vec![1, 9]),
        (ValueOp::Append(b("1")), vec![1, 10, 1, b'1']),
        (ValueOp::SetRange { offset: 3, value: b("1") }, vec![1, 11, 3, 1, b'1']),
        (ValueOp::Incr(-2), vec![1, 12, 3]),
        (ValueOp::IncrFloat(b("1")), vec![1, 13, 1, b'1']),
        (expire(true, false, true), vec![1, 14, 1, 7, 1, 0, 1, 0]),
        (expire(false, true, true), vec![1, 14, 1, 7, 0, 1, 1, 0]),
        (ValueOp::Persist, vec![1, 15]),
        (ValueOp::Replace(row), vec![1, 16, 10, 0, 0, 0, 1, b'f', 0, 0, 0, 1, b'1', 1, 1, 7]),
        (ValueOp::HashGet(vec![b("f")]), vec![1, 17, 1, 1, b'f']),
        (ValueOp::HashAll, vec![1, 18]),
        (ValueOp::HashLength, vec![1, 19]),
        (ValueOp::HashFieldLength(b("f")), vec![1, 20, 1, b'f']),
        (
            ValueOp::HashSet { fields: vec![(b("f"), b("1"))], only_new: false },
            vec![1, 21, 1, 1, b'f', 1, b'1', 0],
        ),
        (ValueOp::HashDelete(vec![b("f")]), vec![1, 22, 1, 1, b'f']),
        (ValueOp::HashIncr { field: b("f"), by: 2 }, vec![1, 23, 1, b'f', 4]),
        (ValueOp::HashIncrFloat { field: b("f"), by: b("1") }, vec![1, 24, 1, b'f', 1, b'1']),
        (
            ValueOp::Add { by: -1, min: Some(0), max: None, expiry: Some(Expiry::AfterMs(7)) },
            vec![1, 25, 1, 1, 0, 0, 1, 0, 7],
        ),
        (
            ValueOp::Tally(crate::Tally(vec![crate::Addend {
                by: crate::Total { values: 0, sum: -1 },
                scale: None,
                min: None,
                max: Some(2),
            }])),
            vec![1, 26, 1, 0, 1, 0, 0, 1, 4],
        ),
    ]
}

/// Every result, with its encoding.
pub(crate) fn results() -> Vec<(ValueResult, Vec<u8>)> {
    let mut results = vec![
        (ValueResult::Absent, vec![1, 0]),
        (ValueResult::Integer(-2), vec![1, 1, 3]),
        (ValueResult::Value(b("v")), vec![1, 2, 1, b'v']),
        (ValueResult::Values(vec![None, Some(b("v"))]), vec![1, 3, 2, 0, 1, 1, b'v']),
        (ValueResult::Kind(ValueKind::String), vec![1, 4, 0]),
    ];
    let errors = [
        ValueError::WrongKind,
        ValueError::NotAnInteger,
        ValueError::Overflow,
        ValueError::NotAFloat,
        ValueError::NotFinite,
        ValueError::FieldNotAnInteger,
        ValueError::FieldNotAFloat,
        ValueError::ValueTooLarge,
        ValueError::HashTooLarge,
        ValueError::ResultTooLarge,
        ValueError::MalformedHash,
        ValueError::BelowMin,
        ValueError::AboveMax,
    ];
    results.extend(
        (0_u8..).zip(errors).map(|(n, error)| (ValueResult::Refused(error), vec![1, 5, n])),
    );
    results
}

#[test]
fn value_operations_results_and_hashes_keep_their_bytes() {
    for (op, bytes) in ops() {
        assert_eq!(encode(&op), bytes, "{op:?}");
        assert_eq!(decode::<ValueOp, _>(&bytes).ok(), Some(op));
    }
    for (result, bytes) in results() {
        assert_eq!(encode(&result), bytes, "{result:?}");
        assert_eq!(decode::<ValueResult, _>(&bytes).ok(), Some(result));
    }
    assert_eq!(
        hash::encode([("b", ""), ("a", "xy")]),
        b("\0\0\0\x01a\0\0\0\x02xy\0\0\0\x01b\0\0\0\0")
    );
}

#[test]
fn largest_valid_operation_fills_its_record() {
    let value = vec![0_u8; VALUE_BYTES_MAX].into();
    let deadline = Deadline::Set(Expiry::At(Timestamp::MAX));
    let op = ValueOp::Set { value, only_if: Presence::Any, deadline, get: true };
    assert_eq!(op.validate(), Ok(()));
    assert_eq!(encode(&op).len(), crate::sizes::RECORDS[0].1);
}

fn sum(old: &str, by: &str) -> String {
    match ValueOp::IncrFloat(b(by)).evaluate(Some(&string(old)), NOW).1 {
        ValueResult::Value(sum) => String::from_utf8_lossy(&sum).into_owned(),
        ValueResult::Refused(ValueError::NotAFloat) => "invalid".to_owned(),
        ValueResult::Refused(ValueError::NotFinite) => "infinite".to_owned(),
        other => format!("{other:?}"),
    }
}

#[test]
fn float_increments_equal_those_of_redis() {
    let mut wrong = Vec::new();
    for line in include_str!("../golden/floats.txt").lines().filter(|line| !line.starts_with('#')) {
        let parts: Vec<&str> = line.split('|').collect();
        let actual = sum(parts[0], parts[1]);
        if actual != parts[2] {
            wrong.push((line, actual));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn longest_floats_equal_those_of_redis() {
    let third = format!("0.{}", "3".repeat(5117));
    assert_eq!(sum("0", &third), "0.33333333333333333");
    assert_eq!(sum("0", &format!("{third}3")), "invalid");
    let lowest = sum("0", "-0xffffffffffffffffp16320");
    assert_eq!((lowest.len(), &lowest[..22]), (4934, "-118973149535723176502"));
    assert_eq!(sum(&lowest, "1"), lowest);
}
