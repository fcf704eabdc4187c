//! How quotients and roots are rounded, and how decimals are written. A result is its digits, and the power of ten of the last.

use num_bigint::{BigInt, Sign};

/// `numerator / denominator × 10^exponent`. The denominator is positive.
pub fn quotient(numerator: &BigInt, denominator: &BigInt, exponent: i64) -> (BigInt, i64) {
    let near = magnitude(numerator, denominator) + exponent;
    rounded(near, |place| scaled(numerator, denominator, exponent - place))
}

/// The standard deviation of `n` decimals, whose sum and sum of squares have the units 10^exponent and
/// 10^(2 × exponent).
pub fn stddev(n: &BigInt, sum: &BigInt, squares: BigInt, exponent: i64) -> (BigInt, i64) {
    let (numerator, denominator) = variance(n, sum, squares);
    root(numerator, &denominator, exponent)
}

/// `√(numerator / denominator) × 10^exponent`. The denominator is positive, and the numerator is not negative.
pub fn root(numerator: BigInt, denominator: &BigInt, exponent: i64) -> (BigInt, i64) {
    let near = magnitude(&numerator, denominator).div_euclid(2) + exponent;
    // The radicand is in units whose root is the unit of `place`. One more bit decides the rounding.
    let numerator: BigInt = numerator << 2;
    rounded(near, |place| {
        let (above, below) = powers(2 * (exponent - place));
        let radicand: BigInt = &numerator * above / (denominator * below);
        (radicand.sqrt() + 1_u8) >> 1
    })
}

/// (n·Σx² − (Σx)²) / (n·(n − 1)), as numerator and denominator.
pub fn variance(n: &BigInt, sum: &BigInt, squares: BigInt) -> (BigInt, BigInt) {
    (n * squares - sum * sum, n * (n - 1))
}

/// Digits after the decimal point of a quotient or a root.
pub(super) const PLACES: i64 = 18;
/// Significant digits of a quotient or a root, if `PLACES` gives fewer.
const SIGNIFICANT: i64 = 18;

/// Rounds a quotient or a root. `at` returns the nearest multiple of 10^place; `near` is approximately the
/// place of the first digit.
fn rounded(near: i64, at: impl Fn(i64) -> BigInt) -> (BigInt, i64) {
    let mut place = (near - SIGNIFICANT).min(-PLACES);
    let mut digits = at(place);
    let found = digits.magnitude().to_string().len() as i64;
    let more = (found - SIGNIFICANT).min(-PLACES - place);
    if more > 0 {
        // Computed again instead of rounding the digits, so that nothing is rounded twice.
        place += more;
        digits = at(place);
    }
    (digits, place)
}

/// The place of the first digit of a quotient, or one or two lower.
fn magnitude(numerator: &BigInt, denominator: &BigInt) -> i64 {
    let bits = numerator.bits() as f64 - denominator.bits() as f64 - 1.0;
    (bits * std::f64::consts::LOG10_2).floor() as i64
}

/// 10^exponent as numerator and denominator.
fn powers(exponent: i64) -> (BigInt, BigInt) {
    let power = BigInt::from(10).pow(exponent.unsigned_abs() as u32);
    if exponent < 0 { (1.into(), power) } else { (power, 1.into()) }
}

/// `numerator / denominator × 10^exponent`, rounded to the nearest integer, halves away from zero (as
/// PostgreSQL rounds decimals).
pub(super) fn scaled(numerator: &BigInt, denominator: &BigInt, exponent: i64) -> BigInt {
    let (above, below) = powers(exponent);
    let sign = if numerator.sign() == Sign::Minus { -1 } else { 1 };
    let magnitude = BigInt::from(numerator.magnitude().clone()) * above;
    let denominator = denominator * below;
    ((magnitude * 2 + &denominator) / (denominator * 2_u8)) * sign
}

/// The shortest text of `units × 10^exponent`.
#[cfg(test)]
pub fn format(units: &BigInt, exponent: i64) -> String {
    format_digits(&units.magnitude().to_string(), exponent, units.sign() == Sign::Minus)
}

/// Largest number of integer digits of a sum of 128-bit decimals. Such a sum is written without an exponent.
const WHOLE_MAX: i64 = 40;
/// An exponent is written only if it saves more characters than this.
const EXPONENT_SAVES: usize = 10;

/// The shortest decimal text of `digits × 10^exponent`. It has an exponent only if there are digits below
/// 10⁻¹⁸ or far above a sum of 128-bit decimals, and if that is much shorter.
pub fn format_digits(digits: &str, exponent: i64, negative: bool) -> String {
    let digits = digits.trim_start_matches('0');
    let kept = digits.trim_end_matches('0');
    if kept.is_empty() {
        return "0".to_owned();
    }
    let exponent = exponent + (digits.len() - kept.len()) as i64;
    let top = exponent + kept.len() as i64;
    let sign = if negative { "-" } else { "" };
    // `concat` allocates once, and takes a fraction of the time of `format!`.
    let plain = match (exponent, top) {
        (0.., _) => [sign, kept, &"0".repeat(exponent as usize)].concat(),
        (_, 1..) => [sign, &kept[..top as usize], ".", &kept[top as usize..]].concat(),
        _ => [sign, "0.", &"0".repeat(top.unsigned_abs() as usize), kept].concat(),
    };
    if exponent < -PLACES || top > WHOLE_MAX {
        let (first, rest) = kept.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        let short = format!("{sign}{first}{point}{rest}e{}", top - 1);
        if short.len() + EXPONENT_SAVES < plain.len() {
            return short;
        }
    }
    plain
}
