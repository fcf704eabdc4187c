//! Numbers, hashes, operations and results of any bytes.

use crate::golden_tests::{ops, results};
use crate::sizes::OVERHEAD_BYTES_MAX;
use crate::tests::{NOW, hash_row, string, until};
use crate::{
    Change, Stored, ValueError, ValueOp, ValueResult, check_float, float, hash, parse_integer,
};
use isotherm_codec::{decode, encode};
use isotherm_fuzz::{check_record, fuzz};
use isotherm_types::ValueKind;

fn parsed<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[test]
fn increment_of_any_text_is_refused_or_read_as_its_number() {
    let samples = ["-9223372036854775808", "10.50", "1.5e300", "3e-4951", "-0x1.8p-3", "inf"];
    fuzz("increment", samples, |input| {
        let shortest = parsed::<i64>(input).filter(|n| n.to_string().as_bytes() == input);
        assert_eq!(parse_integer(input), shortest);

        let sum = float::add(None, input, ValueError::NotAFloat);
        assert_eq!(sum.as_ref().err().copied(), check_float(input).err());
        let Ok(sum) = sum else { return };
        assert_eq!(check_float(&sum), Ok(()));
        if let Some(double) = parsed::<f64>(input).filter(|double| double.abs() < 1e308) {
            let written = parsed::<f64>(&sum).expect("a decimal");
            assert!((written - double).abs() <= 1e-17 + double.abs() * 1e-15, "{written} {double}");
        }
    });
}

#[test]
fn hash_of_any_bytes_is_valid_only_in_its_one_encoding() {
    let sample = hash::encode([("", "x"), ("f", "12"), ("g", "")]);
    fuzz("hash_fields", [sample.to_vec()], |input| {
        let again = hash::encode(hash::fields(input));
        if hash::check(input) != Err(ValueError::HashTooLarge) {
            assert_eq!(hash::is_valid(input), !input.is_empty() && again == input);
        }
        let field: &[u8] = b"f";
        let expected = hash::encode(hash::fields(&again).chain([(field, field)]));
        assert_eq!(hash::with_field(&again, field, field), expected);
    });
}

/// Checks what an operation declares against what it does.
fn check_bounds(op: &ValueOp, row: Option<&Stored>) {
    let (change, result) = op.clone().evaluate(row, NOW);
    assert!(encode(&result).len() <= result.value_bytes() + OVERHEAD_BYTES_MAX, "{op:?}");
    assert!(op.may_return_value() || result.value_bytes() == 0, "{op:?}");
    if op.is_read_only() || matches!(result, ValueResult::Refused(_)) {
        assert_eq!(change, Change::None, "{op:?}");
    }
    if let Change::Set(new) = change {
        assert!(!op.only_removes() && new.value.len() <= op.written_bytes_max(), "{op:?}");
        assert!(new.kind == ValueKind::String || hash::is_valid(&new.value), "{op:?}");
        let is_kept = new.expires_at == row.and_then(|row| row.expires_at);
        let declared = op.expiry().map(|expiry| expiry.deadline(NOW));
        assert!(is_kept || new.expires_at == declared, "{op:?}");
        assert!(new.expires_at.is_none_or(|at| at > NOW), "{op:?}");
    }
}

#[test]
fn value_operation_of_any_bytes_is_refused_or_keeps_its_bounds() {
    let rows = [
        None,
        Some(string("")),
        Some(until(2000, string("12"))),
        Some(hash_row(&[("f", "1"), ("g", "x")])),
    ];
    let samples =
        ops().into_iter().map(|op| op.1).chain(results().into_iter().map(|result| result.1));
    fuzz("value_op", samples, |input| {
        check_record::<_, ValueOp>(input);
        check_record::<_, ValueResult>(input);
        let Ok(op) = decode::<ValueOp, _>(input) else { return };
        assert!(encode(&op).len() <= op.argument_bytes() + OVERHEAD_BYTES_MAX, "{op:?}");
        for row in &rows {
            check_bounds(&op, row.as_ref());
        }
    });
}
