//! Values as bytes that sort as the values do. Equal values have equal bytes, so this serves groups, `DISTINCT` and sorting.

use super::exact::{DECODED_DIGITS_MAX, Exact};
use super::scalar::Value;
use crate::error::{PlanError, Result, require};
use serde::{Deserialize, Serialize};

const NULL_FIRST: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const NEGATIVE: u8 = 3;
const ZERO: u8 = 4;
const POSITIVE: u8 = 5;
const TIME: u8 = 6;
const TEXT: u8 = 7;
const INVALID: u8 = 8;
const NULL: u8 = 255;
/// Makes the place of a number's first digit unsigned.
const BIAS: i64 = 1 << 15;

/// The direction of a sort key. The default is ascending, with nulls last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Direction {
    /// Larger values come first.
    pub descending: bool,
    /// Nulls come before all values.
    pub nulls_first: bool,
}

fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

/// Appends a value.
pub fn push(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Bool(truth) => out.push(if *truth { TRUE } else { FALSE }),
        Value::Number(number) if number.sign().is_eq() => out.push(ZERO),
        Value::Number(number) => number.with_digits(|digits, exponent| {
            let is_negative = number.sign().is_lt();
            out.push(if is_negative { NEGATIVE } else { POSITIVE });
            let start = out.len();
            out.extend(((exponent + digits.len() as i64 + BIAS) as u16).to_be_bytes());
            out.extend(digits.as_bytes());
            out.push(0);
            if is_negative {
                invert(&mut out[start..]);
            }
        }),
        Value::Time(time) => {
            out.push(TIME);
            out.extend((time.micros() ^ i64::MIN).to_be_bytes());
            out.push(time.is_date().into());
        }
        Value::Text(text) => push_text(text, out),
        Value::Null => out.push(NULL),
        Value::Invalid => out.push(INVALID),
    }
}

/// Appends a text.
#[inline]
pub(crate) fn push_text(mut text: &[u8], out: &mut Vec<u8>) {
    out.push(TEXT);
    // A zero is followed by 1 within the text, and by 0 at its end.
    while let Some(part) = take_until(&mut text, 0) {
        out.extend_from_slice(part);
        out.extend([0, 1]);
    }
    out.extend_from_slice(text);
    out.extend([0, 0]);
}

/// Whether an encoded value can differ from its [ordinal](Value::ordinal).
pub(crate) fn may_convert(encoded: &[u8]) -> bool {
    match encoded {
        [TEXT, text @ ..] => {
            text.iter().take(10).all(|byte| matches!(byte, 0..=b'9' | b'e' | b'E'))
        }
        _ => matches!(encoded, [TIME, .., 1]),
    }
}

/// Whether an encoded value has one of these types.
pub(crate) fn is_number_or_time(encoded: &[u8]) -> bool {
    matches!(encoded, [NEGATIVE | ZERO | POSITIVE | TIME, ..])
}

/// The encoded values of a tuple, up to the first that breaks off.
pub(crate) fn parts(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (tag, mut rest) = bytes.split_first()?;
        match *tag {
            NEGATIVE | POSITIVE => {
                rest = rest.get(2..)?;
                take_until(&mut rest, if *tag == NEGATIVE { 0xff } else { 0 })?;
            }
            TIME => rest = rest.get(9..)?,
            TEXT => while take_until(&mut rest, 0).and(rest.split_off_first())? != &0 {},
            _ => {}
        }
        bytes.split_off(..bytes.len() - rest.len())
    })
}

/// Appends a value as a part of a key, where an invalid one is null. Only the default direction can be decoded.
pub fn push_key(value: &Value, direction: Direction, out: &mut Vec<u8>) {
    if value.is_null() {
        return out.push(if direction.nulls_first { NULL_FIRST } else { NULL });
    }
    let start = out.len();
    push(value, out);
    if direction.descending {
        invert(&mut out[start..]);
    }
}

/// Decodes exactly `count` values.
pub fn decode(mut bytes: &[u8], count: usize) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(count);
    take_into(&mut bytes, count, &mut values)?;
    require(bytes.is_empty(), "a damaged row").map(|()| values)
}

/// Moves the first `count` values of `bytes` to `values`.
pub(crate) fn take_into(bytes: &mut &[u8], count: usize, values: &mut Vec<Value>) -> Result<()> {
    for _ in 0..count {
        values.push(take(bytes).ok_or_else(|| PlanError::malformed("a damaged row"))?);
    }
    Ok(())
}

fn take_until<'a>(bytes: &mut &'a [u8], end: u8) -> Option<&'a [u8]> {
    let taken = bytes.split_off(..=memchr::memchr(end, bytes)?)?;
    Some(&taken[..taken.len() - 1])
}

fn take(bytes: &mut &[u8]) -> Option<Value> {
    Some(match *bytes.split_off_first()? {
        tag @ (FALSE | TRUE) => Value::Bool(tag == TRUE),
        ZERO => Value::Number(Exact::ZERO),
        tag @ (NEGATIVE | POSITIVE) => {
            let mask = if tag == NEGATIVE { 0xff } else { 0 };
            let top = bytes.split_off(..2)?;
            let top = i64::from(u16::from_be_bytes([top[0] ^ mask, top[1] ^ mask])) - BIAS;
            let digits = take_until(bytes, mask)?.iter().map(|digit| digit ^ mask);
            let exponent = top - digits.len() as i64;
            let is_valid = top.max(-exponent) <= DECODED_DIGITS_MAX.into()
                && digits.clone().all(|digit| digit.is_ascii_digit());
            Value::Number(is_valid.then(|| Exact::of_digits(tag == NEGATIVE, digits, exponent))?)
        }
        TIME => {
            let micros = i64::from_be_bytes(bytes.split_off(..8)?.try_into().ok()?) ^ i64::MIN;
            Value::Time((micros, *bytes.split_off_first()? != 0).try_into().ok()?)
        }
        TEXT => {
            let mut text = take_until(bytes, 0)?.to_vec();
            while *bytes.split_off_first()? != 0 {
                text.push(0);
                text.extend(take_until(bytes, 0)?);
            }
            Value::Text(text.into())
        }
        INVALID => Value::Invalid,
        NULL => Value::Null,
        _ => return None,
    })
}
