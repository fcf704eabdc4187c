//! Exact sums of doubles.

use num_bigint::BigInt;
use serde::{Deserialize, Serialize};

/// Bits per limb.
const RADIX: u32 = 32;
/// Additions after which carries are propagated. A limb has room for 2³¹ additions of 32 bits.
const ADDITIONS_MAX: u32 = 1 << 30;

/// What a sum can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Width {
    /// Doubles: from 2⁻¹⁰⁷⁴ to 2¹⁰²⁴, and 64 more bits for up to 2⁶⁴ of them.
    Values,
    /// Squares of doubles.
    Squares,
}

impl Width {
    /// The exponent of the lowest bit.
    fn base(self) -> i32 {
        match self {
            Self::Values => -1074,
            Self::Squares => -2148,
        }
    }

    fn limbs(self) -> usize {
        let bits = match self {
            Self::Values => 1074 + 1024 + 64,
            Self::Squares => 2148 + 2048 + 64,
        };
        // One more limb for the sign, and one that a mantissa can extend into.
        bits / RADIX as usize + 2
    }
}

/// A fixed-point number that is wide enough for every double (a superaccumulator: Kulisch 1971, Neal 2015).
/// No addition rounds, so neither order nor grouping matters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Sparse", into = "Sparse")]
pub struct FloatSum {
    width: Width,
    /// Limb `i` counts units of 2^(base + 32·i). Limbs are signed, so that carries can be propagated later.
    limbs: Box<[i64]>,
    additions: u32,
}

/// Encoded form: only the limbs that are not 0, because most sums use a few.
#[derive(Serialize, Deserialize)]
struct Sparse {
    width: Width,
    limbs: Vec<(u8, i64)>,
}

impl From<FloatSum> for Sparse {
    fn from(mut sum: FloatSum) -> Self {
        sum.carry();
        let limbs = sum.limbs.iter().enumerate().filter(|(_, limb)| **limb != 0);
        Self { width: sum.width, limbs: limbs.map(|(i, limb)| (i as u8, *limb)).collect() }
    }
}

impl TryFrom<Sparse> for FloatSum {
    type Error = String;

    fn try_from(sparse: Sparse) -> Result<Self, String> {
        let mut sum = Self::new(sparse.width);
        for (i, limb) in sparse.limbs {
            let limb_at = sum.limbs.get_mut(usize::from(i)).ok_or("a limb beyond the last")?;
            if limb.unsigned_abs() >> RADIX != 0 {
                return Err("a limb with an open carry".to_owned());
            }
            *limb_at = limb;
        }
        Ok(sum)
    }
}

impl FloatSum {
    fn new(width: Width) -> Self {
        Self { width, limbs: vec![0; width.limbs()].into(), additions: 0 }
    }

    /// Creates an empty sum of values.
    pub(crate) fn of_values() -> Self {
        Self::new(Width::Values)
    }

    /// Creates an empty sum of squares.
    pub(crate) fn of_squares() -> Self {
        Self::new(Width::Squares)
    }

    /// Whether it has the width for squares. Only sums of one width can be merged.
    pub fn is_of_squares(&self) -> bool {
        self.width == Width::Squares
    }

    /// Adds a finite value.
    pub(crate) fn add(&mut self, value: f64) {
        debug_assert!(value.is_finite());
        let (mantissa, exponent) = parts(value);
        self.add_scaled(mantissa.unsigned_abs().into(), exponent, mantissa < 0);
    }

    /// Adds or removes the square of a finite value, without rounding.
    pub(crate) fn change_square(&mut self, value: f64, adds: bool) {
        let (mantissa, exponent) = parts(value);
        let magnitude = u128::from(mantissa.unsigned_abs());
        self.add_scaled(magnitude * magnitude, exponent * 2, !adds);
    }

    fn add_scaled(&mut self, magnitude: u128, exponent: i32, negative: bool) {
        let at = (exponent - self.width.base()) as u32;
        let (mut limb, shift) = ((at / RADIX) as usize, at % RADIX);
        // The shift is less than a limb. `top` takes the bits that leave the 128 of `low`.
        let mut low = magnitude << shift;
        let high = if shift == 0 { 0 } else { magnitude >> (128 - shift) };
        let mut top = high;
        while low != 0 || top != 0 {
            let digit = (low & u128::from(u32::MAX)) as i64;
            self.limbs[limb] += if negative { -digit } else { digit };
            low = (low >> RADIX) | (top << (128 - RADIX));
            top >>= RADIX;
            limb += 1;
        }
        self.additions += 1;
        if self.additions >= ADDITIONS_MAX {
            self.carry();
        }
    }

    /// Adds another sum of the same kind.
    pub(crate) fn merge(&mut self, other: &Self) {
        debug_assert_eq!(self.width, other.width);
        self.carry();
        let mut other = other.clone();
        other.carry();
        for (limb, other) in self.limbs.iter_mut().zip(other.limbs) {
            *limb += other;
        }
        self.carry();
    }

    /// Propagates carries. The result is canonical: equal sums have equal limbs. All limbs are between 0 and
    /// 2³² except the last, which has the sign.
    fn carry(&mut self) {
        let mut carry = 0;
        let last = self.limbs.len() - 1;
        for limb in &mut self.limbs[..last] {
            let value = *limb + carry;
            *limb = value & i64::from(u32::MAX);
            carry = value >> RADIX;
        }
        self.limbs[last] += carry;
        self.additions = 0;
    }

    /// The sum as an integer, and the exponent of 2 of its unit.
    pub(crate) fn exact(&self) -> (BigInt, i64) {
        let mut sum = BigInt::ZERO;
        for limb in self.limbs.iter().rev() {
            sum = (sum << RADIX) + *limb;
        }
        (sum, self.width.base().into())
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&self.limbs[..])
    }
}

/// A finite double as `mantissa × 2^exponent`.
pub(crate) fn parts(value: f64) -> (i64, i32) {
    let bits = value.to_bits();
    let exponent = ((bits >> 52) & 0x7ff) as i32;
    let fraction = (bits & ((1 << 52) - 1)) as i64;
    let (mantissa, exponent) =
        if exponent == 0 { (fraction, -1074) } else { (fraction | 1 << 52, exponent - 1075) };
    (if value.is_sign_negative() { -mantissa } else { mantissa }, exponent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn finite() -> impl Strategy<Value = f64> {
        let any = any::<u64>().prop_map(f64::from_bits).prop_filter("finite", |v| v.is_finite());
        let extreme =
            prop_oneof![Just(f64::MAX), Just(f64::MIN), Just(f64::from_bits(1)), Just(-0.0)];
        prop_oneof![any, -1e6..1e6, extreme]
    }

    fn exactly(mut sum: BigInt, value: f64, square: bool) -> BigInt {
        let (m, e) = parts(value);
        if square {
            sum += (BigInt::from(m) * m) << (2 * e + 2148);
        } else {
            sum += BigInt::from(m) << (e + 1074);
        }
        sum
    }

    proptest! {
        #[test]
        fn sums_are_exact_however_they_are_divided(values in prop::collection::vec(finite(), 0..40), cut in 0usize..40) {
            let mut sums = [FloatSum::of_values(), FloatSum::of_values()];
            let mut squares = [FloatSum::of_squares(), FloatSum::of_squares()];
            let (mut model, mut model_squares) = (BigInt::ZERO, BigInt::ZERO);
            for (i, v) in values.iter().enumerate() {
                sums[usize::from(i < cut)].add(*v);
                squares[usize::from(i < cut)].change_square(*v, true);
                model = exactly(model, *v, false);
                model_squares = exactly(model_squares, *v, true);
            }
            let [mut sum, rest] = sums;
            sum.merge(&rest);
            prop_assert_eq!(sum.exact(), (model, -1074));
            let [mut sum, rest] = squares;
            let encoded = Sparse::from(rest);
            sum.merge(&FloatSum::try_from(encoded).expect("well-formed"));
            prop_assert_eq!(sum.exact(), (model_squares, -2148));
        }
    }

    #[test]
    fn small_values_are_kept_beside_large_ones() {
        let mut sum = crate::sink::FloatMoments::new(false);
        for value in [1e308, 1e308, 1.0, -1e308, -1e308, 1e-300] {
            sum.change(value, true);
        }
        assert_eq!(sum.quotient(1), 1.0);
        sum.change(1.0, false);
        assert_eq!(sum.quotient(1), 1e-300);
    }

    #[test]
    fn malformed_sums_are_rejected() {
        let sparse = |limbs| Sparse { width: Width::Values, limbs };
        assert!(FloatSum::try_from(sparse(vec![(200, 1)])).is_err());
        assert!(FloatSum::try_from(sparse(vec![(0, i64::MAX)])).is_err());
    }
}
