//! Numbers: decimals and doubles.

use crate::big_decimal::BigDecimal;
use isotherm_plan::value::Exact;
use num_bigint::BigInt;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::LazyLock;

/// The decimal places of [`fixed`] numbers.
pub(crate) const PLACES: u32 = 18;

/// A decimal or a double.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Number {
    Decimal(Exact),
    /// A decimal beyond the largest double, or with digits below 10⁻³⁴². It can be compared, but not added.
    Unsummable(Box<BigDecimal>),
    Float(f64),
}

/// A decimal in units of 10⁻¹⁸, if it is a multiple of them below about 1.7 × 10²⁰. Indexes and sent partials have that form.
#[inline(always)]
pub(crate) fn fixed(number: &Exact) -> Option<i128> {
    let units = match number.small() {
        Some((_, ..=PLACES)) => number.small_units(PLACES),
        _ => i128::try_from(number.units(PLACES)?).ok(),
    };
    units.filter(|units| *units != i128::MIN)
}

/// Whether a [`fixed`] number is an integer of 64 bits.
pub(crate) fn is_bigint(units: i128) -> bool {
    const ONE: i128 = 10_i128.pow(PLACES);
    i128::from((units / ONE) as i64) * ONE == units
}

/// Reverses the order of negative numbers, whose bits are a sign and a magnitude.
fn flipped(bits: i64) -> i64 {
    bits ^ (((bits >> 63) as u64) >> 1) as i64
}

/// The place of a double in the total order of doubles. There −0 precedes 0, so that bounds do not depend on the order of the rows.
pub(crate) fn ordinal(value: f64) -> i64 {
    flipped(value.to_bits() as i64)
}

/// The double of an [`ordinal`].
pub(crate) fn double(ordinal: &Exact) -> f64 {
    ordinal.to_i64().map_or(f64::NAN, |ordinal| f64::from_bits(flipped(ordinal) as u64))
}

/// Whether the nearest double of `number` is finite. Converting it would take far longer than comparing it.
fn is_finite_as_double(number: &Exact) -> bool {
    // Half way between the largest double and 2¹⁰²⁴, from where numbers are rounded to infinity.
    static ENDS: LazyLock<[Exact; 2]> = LazyLock::new(|| {
        let end = Exact::of_big(BigInt::from((1_u64 << 54) - 1) << 970_u32, 0);
        [end.negated(), end]
    });
    ENDS[0] < *number && *number < ENDS[1]
}

impl Number {
    /// Parses a decimal of any size, with or without an exponent.
    #[inline]
    pub fn decimal(text: &[u8]) -> Option<Self> {
        // SQL also has the numbers between the largest double and 10³⁰⁹.
        let is_summable = |number: &Exact| number.small().is_some() || is_finite_as_double(number);
        match Exact::parse(text).filter(is_summable) {
            Some(number) => Some(Self::Decimal(number)),
            None => BigDecimal::parse(text).map(|big| Self::Unsummable(big.into())),
        }
    }

    /// Parses a number in a condition: a decimal, or `inf`.
    pub fn literal(text: &str) -> Option<Self> {
        let float = || text.parse().ok().filter(|v: &f64| v.is_infinite()).map(Self::Float);
        Self::decimal(text.as_bytes()).or_else(float)
    }

    /// Whether it is within the range of sums.
    #[inline]
    pub fn is_summable(&self) -> bool {
        !matches!(self, Self::Unsummable(_))
    }

    pub fn to_f64(&self) -> f64 {
        match self {
            Self::Decimal(decimal) => decimal.to_f64(),
            Self::Unsummable(big) => big.to_f64(),
            Self::Float(float) => *float,
        }
    }

    fn to_big(&self) -> Option<Cow<'_, BigDecimal>> {
        match self {
            Self::Decimal(decimal) => Some(Cow::Owned(decimal.into())),
            Self::Unsummable(big) => Some(Cow::Borrowed(big)),
            Self::Float(_) => None,
        }
    }

    /// The order of two decimals; `None` if one of the numbers is a double.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Decimal(a), Self::Decimal(b)) => Some(a.cmp(b)),
            _ => Some(self.to_big()?.cmp(&other.to_big()?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> Option<String> {
        match Number::decimal(text.as_bytes())? {
            Number::Decimal(number) if fixed(&number).is_some() => Some(number.to_string()),
            Number::Decimal(_) => Some("wide".to_owned()),
            _ => Some("unsummable".to_owned()),
        }
    }

    #[test]
    fn decimals_are_parsed_exactly() {
        const LARGEST: &str = "170141183460469231731.687303715884105727";
        for (text, expected) in [
            ("-0", "0"),
            ("+7", "7"),
            ("007", "7"),
            ("-12.50", "-12.5"),
            (".5", "0.5"),
            ("5.", "5"),
            ("1.0000000000000000010000", "1.000000000000000001"),
            ("-9223372036854775808", "-9223372036854775808"),
            ("00000000000000000000000000000000000000000000001.5", "1.5"),
            ("-15E-1", "-1.5"),
            ("120.50e+1", "1205"),
            ("100e-20", "0.000000000000000001"),
            ("1e20", "100000000000000000000"),
            ("0e999", "0"),
            (LARGEST, LARGEST),
            ("-170141183460469231731.687303715884105728", "wide"),
            ("1e-19", "wide"),
            ("1e21", "wide"),
            ("1e-342", "wide"),
            ("4.9406564584124654e-324", "wide"),
            ("1.7976931348623157e308", "wide"),
            ("-1.797693134862315807e308", "wide"),
            ("-1.797693134862315808e308", "unsummable"),
            ("1e-343", "unsummable"),
            ("1.8e308", "unsummable"),
            ("1e309", "unsummable"),
            ("1e999999999999", "unsummable"),
        ] {
            assert_eq!(shown(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn malformed_decimals_are_rejected() {
        let texts = "|-|+|.|-.|1,5| 1|1 |--1|1.2.3|0x10|NaN|inf|1.-2|1e|1e+|1e5.0|e5|-.e5|٣";
        for text in texts.split('|') {
            assert_eq!(shown(text), None, "{text:?}");
        }
    }
}
