//! Exact decimals.

use super::digits;
use num_bigint::{BigInt, Sign};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use std::sync::OnceLock;

/// Numbers have digits from 10⁻³⁴² to below 10³⁰⁹, which includes the text of every double.
const PLACES_MAX: u32 = 342;
const WHOLE_DIGITS_MAX: u32 = 309;
/// No sum of squares has more digits on either side of the point.
pub(super) const DECODED_DIGITS_MAX: u32 = 700;

/// The powers of ten that have 128 bits.
pub(crate) static POWERS: [i128; 39] = {
    let (mut powers, mut at) = ([1; 39], 1);
    while at < powers.len() {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

/// A decimal of any size. Its scale is invisible: 1.0 equals 1.00, and both are written as 1.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Encoded", into = "Encoded")]
pub struct Exact(Form);

/// Units, and the number of decimal places of one unit.
#[derive(Debug, Clone)]
enum Form {
    Small(i128, u32),
    Big(Box<BigInt>, u32),
}

/// Where a number goes that lies between two others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rounding {
    /// To the nearer one, halves away from zero.
    Nearest,
    /// To the smaller one.
    Floor,
    /// To the larger one.
    Ceiling,
}

fn power(exponent: u32) -> BigInt {
    // Every operation on a large number needs one, and computing it takes longer than the operation.
    static KNOWN: [OnceLock<BigInt>; DECODED_DIGITS_MAX as usize] = [const { OnceLock::new() }; _];
    let compute = || BigInt::from(10).pow(exponent);
    KNOWN.get(exponent as usize).map_or_else(compute, |known| known.get_or_init(compute).clone())
}

#[inline(always)]
fn shifted(units: i128, places: u32) -> Option<i128> {
    match places {
        0 => Some(units),
        // Two factors of 64 bits need no check for an overflow, which takes longer than their product.
        1..=18 if units == i128::from(units as i64) => {
            Some(units.wrapping_mul(POWERS[places as usize]))
        }
        _ => units.checked_mul(*POWERS.get(places as usize)?),
    }
}

impl Exact {
    /// Zero.
    pub const ZERO: Self = Self::new(0, 0);

    /// `units / 10^scale`.
    pub const fn new(units: i128, scale: u32) -> Self {
        Self(Form::Small(units, scale))
    }

    /// `units × 10^exponent`.
    pub fn of_big(units: BigInt, exponent: i64) -> Self {
        let places = exponent.unsigned_abs() as u32;
        let (units, scale) =
            if exponent > 0 { (units * power(places), 0) } else { (units, places) };
        i128::try_from(&units).map_or_else(
            |_| Self(Form::Big(Box::new(units), scale)),
            |units| Self::new(units, scale),
        )
    }

    /// Parses a sign, digits with or without a point, and an optional exponent. `None` also beyond the range of numbers.
    #[inline]
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (is_negative, unsigned) = match text {
            [sign @ (b'-' | b'+'), rest @ ..] => (*sign == b'-', rest),
            _ => (false, text),
        };
        match short(unsigned) {
            Some((units, scale)) => {
                Some(Self::new(if is_negative { -units } else { units }, scale))
            }
            None => Self::parse_long(is_negative, unsigned),
        }
    }

    fn parse_long(is_negative: bool, unsigned: &[u8]) -> Option<Self> {
        let (whole, rest) = split_digits(unsigned);
        let (fraction, rest) = rest.strip_prefix(b".").map_or((&[][..], rest), split_digits);
        let exponent: i32 = match rest {
            _ if whole.is_empty() && fraction.is_empty() => return None,
            [] => 0,
            [b'e' | b'E', b'+' | b'-', digits @ ..] | [b'e' | b'E', digits @ ..]
                if matches!(split_digits(digits), ([_, ..], [])) =>
            {
                // Only zero is in range with an exponent that overflows.
                std::str::from_utf8(&rest[1..]).ok()?.parse().unwrap_or(i32::MAX)
            }
            _ => return None,
        };
        let digits = || whole.iter().chain(fraction).copied();
        let (count, leading) =
            (whole.len() + fraction.len(), digits().take_while(|d| *d == b'0').count());
        if leading == count {
            return Some(Self::ZERO);
        }
        let trailing = digits().rev().take_while(|d| *d == b'0').count();
        let count = count - leading - trailing;
        let exponent = i64::from(exponent) - fraction.len() as i64 + trailing as i64;
        let is_in_range =
            -exponent <= PLACES_MAX.into() && exponent + count as i64 <= WHOLE_DIGITS_MAX.into();
        is_in_range
            .then(|| Self::of_digits(is_negative, digits().skip(leading).take(count), exponent))
    }

    /// The number with these ASCII digits, the last of which counts 10^exponent.
    pub(super) fn of_digits(
        is_negative: bool,
        digits: impl Iterator<Item = u8> + Clone,
        exponent: i64,
    ) -> Self {
        let sign = if is_negative { -1 } else { 1 };
        let small = match digits.size_hint() {
            (_, Some(..=19)) => Some(
                digits
                    .clone()
                    .fold(0_u64, |units, digit| 10 * units + u64::from(digit - b'0'))
                    .into(),
            ),
            _ => digits.clone().try_fold(0_i128, |units, digit| {
                units.checked_mul(10)?.checked_add((digit - b'0').into())
            }),
        };
        match small.and_then(|units| shifted(units, exponent.max(0) as u32)) {
            Some(units) => Self::new(sign * units, (-exponent).max(0) as u32),
            None => Self::of_big(
                sign * digits.fold(BigInt::ZERO, |units, digit| units * 10_u8 + (digit - b'0')),
                exponent,
            ),
        }
    }

    /// Calls `read` with the digits, without a sign or trailing zeros, and the power of ten of the last. Zero has none.
    pub(super) fn with_digits<T>(&self, read: impl FnOnce(&str, i64) -> T) -> T {
        let trimmed = |all: &str| {
            let kept =
                &all[..all.bytes().rposition(|digit| digit != b'0').map_or(0, |last| last + 1)];
            read(kept, (all.len() - kept.len()) as i64 - i64::from(self.scale()))
        };
        match &self.0 {
            Form::Small(units, _) if let Ok(short) = u64::try_from(units.unsigned_abs()) => {
                trimmed(itoa::Buffer::new().format(short))
            }
            Form::Small(units, _) => trimmed(itoa::Buffer::new().format(units.unsigned_abs())),
            Form::Big(units, _) => trimmed(&units.magnitude().to_string()),
        }
    }

    /// The same number, if it is within the range of numbers. That bounds the work of the next operation.
    pub fn in_range(self) -> Option<Self> {
        match self.0 {
            Form::Small(_, ..=PLACES_MAX) => Some(self),
            _ => Self::parse(self.to_string().as_bytes()),
        }
    }

    fn scale(&self) -> u32 {
        let (Form::Small(_, scale) | Form::Big(_, scale)) = self.0;
        scale
    }

    /// The units at `scale`, which is at least that of the number.
    fn units_at(&self, scale: u32) -> BigInt {
        match &self.0 {
            Form::Small(units, own) => power(scale - own) * units,
            Form::Big(units, own) => power(scale - own) * &**units,
        }
    }

    /// The number in units of 10^-scale, if it is a multiple of them.
    pub fn units(&self, scale: u32) -> Option<BigInt> {
        let Some(dropped @ 1..) = self.scale().checked_sub(scale) else {
            return Some(self.units_at(scale));
        };
        let (units, divisor) = (self.units_at(self.scale()), power(dropped));
        (&units % &divisor == BigInt::ZERO).then(|| units / divisor)
    }

    /// The number in units of 10^-scale, if those have 128 bits, and its own scale is no larger. A parsed number has the least scale.
    #[inline(always)]
    pub fn small_units(&self, scale: u32) -> Option<i128> {
        let (units, own) = self.small()?;
        shifted(units, scale.checked_sub(own)?)
    }

    /// Units and scale, if the units have 128 bits.
    #[inline(always)]
    pub fn small(&self) -> Option<(i128, u32)> {
        match self.0 {
            Form::Small(units, scale) => Some((units, scale)),
            Form::Big(..) => None,
        }
    }

    /// The units of both at a common scale, and that scale.
    fn aligned(&self, other: &Self) -> Option<(i128, i128, u32)> {
        let ((a, own), (b, others)) = self.small().zip(other.small())?;
        let scale = own.max(others);
        Some((shifted(a, scale - own)?, shifted(b, scale - others)?, scale))
    }

    fn aligned_big(&self, other: &Self) -> (BigInt, BigInt, i64) {
        let scale = self.scale().max(other.scale());
        (self.units_at(scale), other.units_at(scale), scale.into())
    }

    /// How the number compares with zero.
    pub fn sign(&self) -> Ordering {
        match &self.0 {
            Form::Small(units, _) => units.cmp(&0),
            Form::Big(units, _) => units.sign().cmp(&Sign::NoSign),
        }
    }

    /// The sum.
    pub fn plus(&self, other: &Self) -> Self {
        let small =
            self.aligned(other).and_then(|(a, b, scale)| Some(Self::new(a.checked_add(b)?, scale)));
        small.unwrap_or_else(|| {
            let (a, b, scale) = self.aligned_big(other);
            Self::of_big(a + b, -scale)
        })
    }

    /// Adds `units / 10^scale` if that needs neither more places nor more bits; returns whether it did.
    #[inline(always)]
    pub(crate) fn try_add(&mut self, units: i128, scale: u32) -> bool {
        match &mut self.0 {
            Form::Small(sum, own) if *own == scale => {
                sum.checked_add(units).map(|new| *sum = new).is_some()
            }
            Form::Small(sum, own) if *own > scale => {
                let new = shifted(units, *own - scale).and_then(|units| sum.checked_add(units));
                new.map(|new| *sum = new).is_some()
            }
            _ => false,
        }
    }

    /// Adds another number, or subtracts it.
    #[inline]
    pub fn change(&mut self, other: &Self, adds: bool) {
        if let Some((units, scale)) = other.small()
            && let Some(units) = if adds { Some(units) } else { units.checked_neg() }
            && self.try_add(units, scale)
        {
            return;
        }
        *self = if adds { self.plus(other) } else { self.plus(&other.negated()) };
    }

    /// The product.
    pub fn times(&self, other: &Self) -> Self {
        let scale = self.scale() + other.scale();
        match self.small().zip(other.small()).and_then(|((a, _), (b, _))| a.checked_mul(b)) {
            Some(units) => Self::new(units, scale),
            None => Self::of_big(
                self.units_at(self.scale()) * other.units_at(other.scale()),
                -i64::from(scale),
            ),
        }
    }

    /// The number with the other sign.
    pub fn negated(&self) -> Self {
        self.times(&Self::new(-1, 0))
    }

    /// The quotient, with 18 places and at least 18 significant digits. `None` for a division by zero.
    pub fn divided_by(&self, other: &Self) -> Option<Self> {
        match other.sign() {
            Ordering::Equal => None,
            Ordering::Less => self.negated().divided_by(&other.negated()),
            Ordering::Greater if self.sign().is_eq() => Some(Self::ZERO),
            Ordering::Greater => self.small_quotient(other).or_else(|| {
                let (a, b, _) = self.aligned_big(other);
                let (units, exponent) = digits::quotient(&a, &b, 0);
                Some(Self::of_big(units, exponent))
            }),
        }
    }

    fn small_quotient(&self, positive: &Self) -> Option<Self> {
        let (a, b, _) = self.aligned(positive)?;
        let mut leading_zeros = 0;
        while shifted(a, leading_zeros + 1)?.checked_abs()? < b {
            leading_zeros += 1;
        }
        let scale = digits::PLACES as u32 + leading_zeros;
        Some(Self::new(nearest(shifted(a, scale)?, b), scale))
    }

    /// The remainder, with the sign of `self`. `None` for a division by zero.
    pub fn remainder(&self, other: &Self) -> Option<Self> {
        other.sign().is_ne().then(|| match self.aligned(other) {
            Some((a, b, scale)) => Self::new(a.wrapping_rem(b), scale),
            None => {
                let (a, b, scale) = self.aligned_big(other);
                Self::of_big(a % b, -scale)
            }
        })
    }

    /// The number with at most this number of `places`; negative ones are before the point.
    pub fn rounded(&self, places: i64, rounding: Rounding) -> Self {
        let places = places.max(-i64::from(DECODED_DIGITS_MAX));
        let Ok(dropped @ 1..) = u32::try_from(i64::from(self.scale()) - places) else {
            return self.clone();
        };
        let unit = u32::try_from(places)
            .map_or_else(|_| Self::of_big(1.into(), -places), |scale| Self::new(1, scale));
        let count = match self.small().zip(10_i128.checked_pow(dropped)) {
            Some(((units, _), divisor)) => Self::new(nearest(units, divisor), 0),
            None => {
                Self::of_big(digits::scaled(&self.units_at(self.scale()), &power(dropped), 0), 0)
            }
        };
        let near = count.times(&unit);
        match rounding {
            Rounding::Floor if near > *self => near.plus(&unit.negated()),
            Rounding::Ceiling if near < *self => near.plus(&unit),
            _ => near,
        }
    }

    /// The standard deviation of a sample of `count` numbers, from their sum and the sum of their squares.
    pub(crate) fn stddev(count: u64, sum: &Self, squares: &Self) -> Option<Self> {
        if count < 2 || squares.times(&count.into()) < sum.times(sum) {
            return None;
        }
        let scale = sum.scale().max(squares.scale().div_ceil(2));
        let (units, exponent) = digits::stddev(
            &count.into(),
            &sum.units_at(scale),
            squares.units_at(2 * scale),
            -i64::from(scale),
        );
        Some(Self::of_big(units, exponent))
    }

    /// The square root, unless the number is negative.
    pub(crate) fn root(&self) -> Option<Self> {
        let scale = self.scale().div_ceil(2);
        self.sign().is_ge().then(|| {
            let (units, exponent) =
                digits::root(self.units_at(2 * scale), &1.into(), -i64::from(scale));
            Self::of_big(units, exponent)
        })
    }

    /// The number as an integer, if it is one that fits.
    pub fn to_i64(&self) -> Option<i64> {
        if let Form::Small(units, 0) = self.0 {
            return units.try_into().ok();
        }
        let whole = self.rounded(0, Rounding::Nearest);
        whole.small().filter(|_| whole == *self)?.0.try_into().ok()
    }

    /// The nearest double.
    #[inline]
    pub fn to_f64(&self) -> f64 {
        match self.0 {
            // Both are doubles, so that only the division rounds.
            Form::Small(units, scale @ ..=18) if units.unsigned_abs() < 1 << 53 => {
                units as i64 as f64 / POWERS[scale as usize] as i64 as f64
            }
            Form::Small(units, scale @ ..=18) => {
                // The quotient has at least 67 bits, and its lowest is also set if there is a remainder. So it rounds as the
                // exact value does, and the division by a power of two is exact.
                let (magnitude, unit) = (units.unsigned_abs(), POWERS[scale as usize] as u128);
                let shift = magnitude.leading_zeros();
                let dividend = magnitude << shift;
                let quotient = (dividend / unit) | u128::from(!dividend.is_multiple_of(unit));
                let rounded = quotient as f64 / (1_u128 << shift) as f64;
                if units < 0 { -rounded } else { rounded }
            }
            _ => self.to_string().parse().expect("the text of a number"),
        }
    }

    /// The bits of the magnitude of its units.
    fn bits(&self) -> u64 {
        match &self.0 {
            Form::Small(units, _) => (128 - units.unsigned_abs().leading_zeros()).into(),
            Form::Big(units, _) => units.bits(),
        }
    }

    /// A closer bound than [`Self::heap_bytes`], for states that are kept for each group: a byte for each digit, which also covers
    /// the spare capacity of the integer.
    #[inline]
    pub(crate) fn kept_bytes(&self) -> usize {
        if self.small().is_some() { 0 } else { 64 + self.bits() as usize / 3 }
    }

    /// Upper bound of its memory on the heap, in bytes.
    pub fn heap_bytes(&self) -> usize {
        if self.small().is_some() { 0 } else { DECODED_DIGITS_MAX as usize }
    }
}

/// The units and the least scale of digits that have 64 bits, with or without a point between them. Most numbers need only this one pass.
#[inline]
fn short(text: &[u8]) -> Option<(i128, u32)> {
    let (mut units, mut scale) = (0_u64, None);
    if !(1..=24).contains(&text.len()) {
        return None;
    }
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => units = units.checked_mul(10)?.checked_add(u64::from(byte - b'0'))?,
            b'.' if at > 0 && scale.is_none() => scale = Some((text.len() - at - 1) as u32),
            _ => return None,
        }
    }
    let mut scale = scale.unwrap_or(0);
    while scale > 0 && units.is_multiple_of(10) {
        (units, scale) = (units / 10, scale - 1);
    }
    Some((units.into(), scale))
}

fn split_digits(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count())
}

/// The integer nearest to a quotient, halves away from zero.
fn nearest(units: i128, positive: i128) -> i128 {
    let left = (units % positive).abs();
    units / positive + if left >= positive - left { units.signum() } else { 0 }
}

impl From<i64> for Exact {
    fn from(whole: i64) -> Self {
        Self::new(whole.into(), 0)
    }
}

impl From<u64> for Exact {
    fn from(whole: u64) -> Self {
        Self::new(whole.into(), 0)
    }
}

impl Ord for Exact {
    fn cmp(&self, other: &Self) -> Ordering {
        if let Some((a, b, _)) = self.aligned(other) {
            return a.cmp(&b);
        }
        // Signs and sizes mostly decide, without an allocation.
        let sign = self.sign();
        if sign != other.sign() || sign.is_eq() {
            return sign.cmp(&other.sign());
        }
        let log2 =
            |own: &Self| own.bits() as f64 - f64::from(own.scale()) * std::f64::consts::LOG2_10;
        let distance = log2(self) - log2(other);
        if distance.abs() > 2.0 {
            return if distance > 0.0 { sign } else { sign.reverse() };
        }
        let (a, b, _) = self.aligned_big(other);
        a.cmp(&b)
    }
}

impl PartialOrd for Exact {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Exact {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Exact {}

impl std::hash::Hash for Exact {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.with_digits(|digits, _| digits.hash(state));
    }
}

impl fmt::Display for Exact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_digits(|all, exponent| {
            f.write_str(&digits::format_digits(all, exponent, self.sign().is_lt()))
        })
    }
}

#[derive(Serialize, Deserialize)]
enum Encoded {
    Small(i128, u32),
    Big(Vec<u8>, u32),
}

impl From<Exact> for Encoded {
    fn from(number: Exact) -> Self {
        match number.0 {
            Form::Small(units, scale) => Self::Small(units, scale),
            Form::Big(units, scale) => Self::Big(units.to_signed_bytes_le(), scale),
        }
    }
}

impl TryFrom<Encoded> for Exact {
    type Error = &'static str;

    fn try_from(encoded: Encoded) -> Result<Self, Self::Error> {
        match encoded {
            Encoded::Small(units, scale @ ..=DECODED_DIGITS_MAX) => Ok(Self::new(units, scale)),
            Encoded::Big(units, scale @ ..=DECODED_DIGITS_MAX)
                if units.len() <= DECODED_DIGITS_MAX as usize =>
            {
                Ok(Self::of_big(BigInt::from_signed_bytes_le(&units), -i64::from(scale)))
            }
            _ => Err("a number with too many digits"),
        }
    }
}
