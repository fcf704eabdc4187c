//! Floats as Redis has them on x86-64: 80-bit `long double`, read by `strtold` and written by `%.17Lf`.
//!
//! `rustc_apfloat` rounds and adds in software, so all platforms agree. Decimal digits are converted with exact
//! integers: that library prints no fixed number of places, and its parser divides bit by bit, which is slow for long
//! texts near the middle between two floats.

use crate::limits::FLOAT_BYTES_MAX;
use crate::result::ValueError;
use bytes::Bytes;
use num_bigint::BigUint;
use rustc_apfloat::ieee::X87DoubleExtended as Extended;
use rustc_apfloat::{Float, Round};

/// Decimal places of a sum.
const PLACES: usize = 17;
/// Bits of a quotient: more than the 64 of a float, so that its last bit decides only ties.
const QUOTIENT_BITS: u64 = 70;
/// A number with more binary digits before the point, or more zeros after it, is out of range.
const MAGNITUDE_MAX: i64 = 16_500;
/// With a larger power of ten or its reciprocal, the digits of every text are out of range.
const POWER_MAX: i64 = 5000 + FLOAT_BYTES_MAX as i64;
/// Most digits that a conversion works on.
pub(crate) const DIGITS_MAX: usize = POWER_MAX as usize;

/// Checks an increment. Fails with [`ValueError::NotFinite`] for an infinity, and with [`ValueError::NotAFloat`] for
/// NaN, a number out of range and any other text.
pub fn check_float(text: &[u8]) -> Result<(), ValueError> {
    finite(parse(text).ok_or(ValueError::NotAFloat)?).map(drop)
}

/// Adds `by` to the float `old`, or to 0. Fails with `invalid` if `old` is not a float.
pub(crate) fn add(old: Option<&[u8]>, by: &[u8], invalid: ValueError) -> Result<Bytes, ValueError> {
    let by = parse(by).ok_or(ValueError::NotAFloat)?;
    let old = old.map_or(Some(Extended::ZERO), parse).ok_or(invalid)?;
    let sum = finite(old.add_r(by, Round::NearestTiesToEven).value)?;
    Ok(to_text(sum).into())
}

/// About how many digits `text` has when it is written without an exponent. Its conversion works on all of them.
pub(crate) fn digits(text: &[u8]) -> usize {
    if text.len() > FLOAT_BYTES_MAX {
        return 0;
    }
    let exponent =
        std::str::from_utf8(text).ok().and_then(|text| text.rsplit_once(['e', 'E', 'p', 'P']));
    let exponent = exponent.and_then(|(_, exponent)| parse_exponent(exponent)).unwrap_or(0);
    (text.len() as i64 + exponent.abs()).min(POWER_MAX) as usize
}

fn finite(number: Extended) -> Result<Extended, ValueError> {
    if number.is_finite() { Ok(number) } else { Err(ValueError::NotFinite) }
}

fn parse(text: &[u8]) -> Option<Extended> {
    if text.len() > FLOAT_BYTES_MAX {
        return None;
    }
    let text = std::str::from_utf8(text).ok()?.to_ascii_lowercase();
    let (is_negative, text) = split_sign(&text);
    let number = match text {
        "inf" | "infinity" => Extended::INFINITY,
        _ => parse_unsigned(text)?,
    };
    Some(if is_negative { -number } else { number })
}

fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['+', '-']).unwrap_or(text))
}

fn parse_unsigned(text: &str) -> Option<Extended> {
    let (text, radix, marker) = match text.strip_prefix("0x") {
        Some(text) => (text, 16, 'p'),
        None => (text, 10, 'e'),
    };
    let (number, exponent) = text.split_once(marker).unwrap_or((text, "0"));
    let exponent = parse_exponent(exponent)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(radix)) {
        return None;
    }
    let digits = BigUint::parse_bytes(digits.as_bytes(), radix)?;
    let places = fraction.len() as i64;
    if digits.bits() == 0 {
        Some(Extended::ZERO)
    } else if radix == 16 {
        round_binary(&digits, exponent - 4 * places)
    } else {
        round_decimal(digits, exponent - places)
    }
}

/// Saturates, because zero may have any exponent.
fn parse_exponent(text: &str) -> Option<i64> {
    let (is_negative, digits) = split_sign(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let exponent = i64::from(digits.parse::<u32>().unwrap_or(u32::MAX));
    Some(if is_negative { -exponent } else { exponent })
}

/// The float nearest to `digits` × 10^`exponent`; `None` if that is zero or infinite.
fn round_decimal(digits: BigUint, exponent: i64) -> Option<Extended> {
    if exponent.abs() > POWER_MAX {
        return None;
    }
    let fives = BigUint::from(5_u32).pow(exponent.unsigned_abs() as u32);
    if exponent >= 0 {
        return round_binary(&(digits * fives), exponent);
    }
    let shift = (fives.bits() + QUOTIENT_BITS).saturating_sub(digits.bits());
    let dividend: BigUint = digits << shift;
    let mut quotient: BigUint = &dividend / &fives;
    if &quotient * &fives != dividend {
        // The sticky bit: a number with a remainder is not a tie.
        quotient.set_bit(0, true);
    }
    round_binary(&quotient, exponent - shift as i64)
}

/// The float nearest to `digits` × 2^`exponent`; `None` if that is zero or infinite.
fn round_binary(digits: &BigUint, exponent: i64) -> Option<Extended> {
    if (digits.bits() as i64 + exponent).abs() > MAGNITUDE_MAX {
        return None;
    }
    // Converting the integer and scaling it would round subnormal numbers twice.
    let text = format!("0x{digits:x}p{exponent}");
    let number = Extended::from_str_r(&text, Round::NearestTiesToEven).ok()?.value;
    number.is_finite_non_zero().then_some(number)
}

/// A finite number, rounded to [`PLACES`] with ties to even. It has no trailing zeros, and zero has no sign.
fn to_text(number: Extended) -> String {
    // From the top: the sign, 15 bits of biased exponent, and 64 of significand with the point after the first.
    let bits = number.to_bits();
    let exponent = ((bits >> 64) & 0x7fff) as i32 - 16_383 - 63;
    // Below 2¹²¹.
    let scaled = u128::from(bits as u64) * 10_u128.pow(PLACES as u32);
    let shift = exponent.unsigned_abs();
    let digits = if exponent >= 0 {
        (BigUint::from(scaled) << shift).to_string()
    } else {
        let shift = shift.min(127);
        let (below_half, odd) = ((1_u128 << (shift - 1)) - 1, (scaled >> shift) & 1);
        ((scaled + below_half + odd) >> shift).to_string()
    };
    let sign = if number.is_negative() && digits != "0" { "-" } else { "" };
    let digits = format!("{digits:0>width$}", width = PLACES + 1);
    let (whole, fraction) = digits.split_at(digits.len() - PLACES);
    match fraction.trim_end_matches('0') {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}
