//! Decimals as their digits, also beyond the range of [`Exact`]. They are compared, hashed and sent, but never added.

use isotherm_plan::value::Exact;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// Larger exponents are read as this one.
const EXPONENT_MAX: i64 = 1 << 60;

/// A decimal of any size. The sketch of `distinct` takes its derived hash, and nodes must agree on that.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct BigDecimal {
    negative: bool,
    /// Digits from 0 to 9, the most significant first. Neither the first nor the last is 0; zero has no
    /// digits.
    digits: Box<[u8]>,
    /// Power of ten of the last digit.
    exponent: i64,
}

impl BigDecimal {
    /// Parses a sign, digits with or without a decimal point, and an optional exponent. Returns `None` for
    /// anything else.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (negative, rest) = sign(text);
        let (mantissa, exponent) = match rest.iter().position(|b| matches!(b, b'e' | b'E')) {
            Some(e) => (&rest[..e], read_exponent(&rest[e + 1..])?),
            None => (rest, 0),
        };
        let mut digits = Vec::new();
        let (mut is_after_point, mut has_digits, mut places) = (false, false, 0);
        for &byte in mantissa {
            match byte {
                b'.' if !is_after_point => is_after_point = true,
                b'0'..=b'9' => {
                    has_digits = true;
                    places += i64::from(is_after_point);
                    if byte != b'0' || !digits.is_empty() {
                        digits.push(byte - b'0');
                    }
                }
                _ => return None,
            }
        }
        has_digits.then(|| Self::new(negative, digits, exponent - places))
    }

    fn new(negative: bool, mut digits: Vec<u8>, exponent: i64) -> Self {
        let kept = digits.iter().rposition(|digit| *digit != 0).map_or(0, |last| last + 1);
        let exponent = if kept == 0 { 0 } else { exponent + (digits.len() - kept) as i64 };
        digits.truncate(kept);
        Self { negative: negative && kept > 0, digits: digits.into(), exponent }
    }

    fn text(&self) -> Option<String> {
        let digits = self.digits.iter().map(|digit| char::from_digit((*digit).into(), 10));
        let (sign, digits) =
            (if self.negative { "-" } else { "" }, digits.collect::<Option<String>>()?);
        Some(format!("{sign}0{digits}e{}", self.exponent))
    }

    /// `None` beyond the range of numbers, and if it was decoded from other bytes than digits.
    pub fn to_exact(&self) -> Option<Exact> {
        Exact::parse(self.text()?.as_bytes())
    }

    /// The nearest double.
    pub fn to_f64(&self) -> f64 {
        self.text().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
    }

    pub fn heap_bytes(&self) -> usize {
        self.digits.len()
    }

    /// One more than the power of ten of the first digit.
    fn top(&self) -> i64 {
        self.exponent.saturating_add(self.digits.len() as i64)
    }

    fn signum(&self) -> i8 {
        match (self.digits.is_empty(), self.negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        }
    }
}

impl From<&Exact> for BigDecimal {
    fn from(number: &Exact) -> Self {
        Self::parse(number.to_string().as_bytes()).expect("the text of a number")
    }
}

impl Ord for BigDecimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let by_sign = self.signum().cmp(&other.signum());
        // If the digits of one number begin with those of the other, the longer one is larger, because none
        // end with 0.
        let by_size = self.top().cmp(&other.top()).then_with(|| self.digits.cmp(&other.digits));
        by_sign.then(if self.negative { by_size.reverse() } else { by_size })
    }
}

impl PartialOrd for BigDecimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    }
}

fn read_exponent(text: &[u8]) -> Option<i64> {
    let (negative, digits) = sign(text);
    if digits.is_empty() {
        return None;
    }
    let mut exponent = 0_i64;
    for byte in digits {
        let digit = byte.is_ascii_digit().then(|| i64::from(byte - b'0'))?;
        exponent = (exponent * 10 + digit).min(EXPONENT_MAX / 10);
    }
    Some(if negative { -exponent } else { exponent })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use num_bigint::BigInt;
    use proptest::prelude::*;

    fn big(text: &str) -> BigDecimal {
        BigDecimal::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn big_decimals_are_parsed_and_ordered() {
        let rising = [
            "-1e400",
            "-123456789012345678901234567890.5",
            "-2",
            "-1.000000000000000000001",
            "-1e-400",
            "0e999",
            "4e-400",
            "5e-324",
            "0.5",
            "200000000000000000001",
            "200000000000000000002",
            "1.7976931348623157e308",
            "1e309",
            "1e99999999999999999999",
        ];
        for pair in rising.windows(2) {
            assert!(big(pair[0]) < big(pair[1]), "{pair:?}");
        }
        assert_eq!(big("1.50e2"), big("150"));
        assert_eq!(big("-0.0"), big("0e5"));
        assert_eq!(big("00012e+1").to_exact(), Exact::parse(b"120"));
    }

    proptest! {
        #[test]
        fn integers_are_ordered_like_big_integers(a in "-?[0-9]{1,50}", b in "-?[0-9]{1,50}") {
            let whole = |text: &str| text.parse::<BigInt>().unwrap();
            prop_assert_eq!(big(&a).cmp(&big(&b)), whole(&a).cmp(&whole(&b)));
        }

        #[test]
        fn decimals_convert_to_big_decimals_and_back(units in any::<i128>()) {
            let decimal = Exact::new(units, 18);
            prop_assert_eq!(BigDecimal::from(&decimal).to_exact(), Some(decimal));
        }

        #[test]
        fn doubles_convert_to_big_decimals_and_back(bits in any::<u64>()) {
            let value = f64::from_bits(bits);
            prop_assume!(value.is_finite());
            let read = big(&format!("{value:e}"));
            prop_assert!(read.to_exact().is_some());
            prop_assert_eq!(read.to_f64(), value);
        }
    }
}
