//! The exact sums of decimals and of their squares, which give a standard deviation.

use crate::value::{Exact, POWERS};
use num_bigint::BigInt;
use serde::{Deserialize, Serialize};

/// The count of some decimals, their sum, and the sum of their squares.
///
/// Numbers are added in fixed widths, because squares soon exceed the 128 bits within which [`Exact`] allocates nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "(u64, Exact, Exact)", into = "(u64, Exact, Exact)")]
pub struct Moments {
    pub(super) count: u64,
    /// In units of 10^-scale.
    sum: i128,
    /// In the squares of those units: 320 bits in two's complement, the lowest first. The squares of 2⁶⁴ numbers fit.
    squares: [u64; 5],
    scale: u32,
    /// The part of both sums that would have overflowed the fixed widths.
    spilled: Option<Box<[Exact; 2]>>,
}

/// Adds modulo 2³²⁰, or subtracts.
#[inline]
fn add_limbs(sum: &mut [u64; 5], other: [u64; 5], adds: bool) {
    let mut carry = !adds;
    for (limb, other) in sum.iter_mut().zip(other) {
        (*limb, carry) = limb.carrying_add(if adds { other } else { !other }, carry);
    }
}

#[inline]
fn square(units: i128) -> [u64; 5] {
    let (low, high) = units.unsigned_abs().carrying_mul(units.unsigned_abs(), 0);
    [low as u64, (low >> 64) as u64, high as u64, (high >> 64) as u64, 0]
}

impl Moments {
    /// The state of `count` numbers. The `squares` are limbs, the lowest first, in the squares of the unit 10^-scale.
    pub fn of_limbs(count: u64, sum: Exact, squares: [u64; 5], scale: u32) -> Self {
        let units = sum.small_units(scale);
        let spilled = units.is_none().then(|| Box::new([sum, Exact::ZERO]));
        Self { count, sum: units.unwrap_or(0), squares, scale, spilled }
    }

    fn of_spilled(count: u64, sums: [Exact; 2]) -> Self {
        Self { count, spilled: Some(Box::new(sums)), ..Self::default() }
    }

    fn fixed_squares(&self) -> Exact {
        let scale = 2 * self.scale;
        if let [low, high, 0, 0, 0] = self.squares
            && let Ok(high) = i64::try_from(high)
        {
            return Exact::new(i128::from(high) << 64 | i128::from(low), scale);
        }
        let bytes = self.squares.map(u64::to_le_bytes);
        Exact::of_big(BigInt::from_signed_bytes_le(bytes.as_flattened()), -i64::from(scale))
    }

    /// The fixed squares at a `scale` that is no smaller, if they fit into their limbs.
    fn fixed_limbs(&self, scale: u32) -> Option<[u64; 5]> {
        let (mut limbs, mut places) = (self.squares, 2 * scale.checked_sub(self.scale)?);
        while places > 0 && limbs != [0; 5] {
            let (step, mut carry) = (places.min(u64::MAX.ilog10()), 0);
            for limb in &mut limbs {
                (*limb, carry) = limb.carrying_mul(POWERS[step as usize] as u64, carry);
            }
            // Negative squares, which a removal can leave beside spilled ones, also overflow.
            if carry != 0 {
                return None;
            }
            places -= step;
        }
        Some(limbs)
    }

    /// The sum of the squares as [`Self::of_limbs`] takes it, if it is a multiple of that unit, and fits.
    pub fn limbs(&self, scale: u32) -> Option<[u64; 5]> {
        self.fixed_limbs(scale).filter(|_| self.spilled.is_none()).or_else(|| {
            let units = self.squares().units(2 * scale)?.to_biguint()?;
            let mut limbs = units.iter_u64_digits();
            (limbs.len() <= 5).then(|| std::array::from_fn(|_| limbs.next().unwrap_or(0)))
        })
    }

    /// Brings the fixed widths to a `scale` that is no smaller, if they can take that; returns whether they have it.
    fn rescale(&mut self, scale: u32) -> bool {
        if scale == self.scale {
            return true;
        }
        let Some(sum) = Exact::new(self.sum, self.scale).small_units(scale) else { return false };
        // The last limb is left for the carries of later additions.
        let Some(squares @ [.., 0]) = self.fixed_limbs(scale) else { return false };
        self.squares = squares;
        (self.sum, self.scale) = (sum, scale);
        true
    }

    /// Adds or removes `units / 10^scale` if the fixed widths can take it; returns whether they did.
    #[inline]
    pub(super) fn try_change(&mut self, units: i128, scale: u32, adds: bool) -> bool {
        let Some(units) = Exact::new(units, scale).small_units(self.scale) else { return false };
        let sum = if adds { self.sum.checked_add(units) } else { self.sum.checked_sub(units) };
        let Some(sum) = sum else { return false };
        self.sum = sum;
        self.count = if adds { self.count + 1 } else { self.count - 1 };
        add_limbs(&mut self.squares, square(units), adds);
        true
    }

    /// Adds a number, or removes one that was added.
    pub fn change(&mut self, number: &Exact, adds: bool) {
        if let Some((units, scale)) = number.small() {
            if self.try_change(units, scale, adds)
                || (self.rescale(scale) && self.try_change(units, scale, adds))
            {
                return;
            }
            if self.sum != 0 || self.squares != [0; 5] {
                *self = Self::of_spilled(self.count, [self.sum(), self.squares()]);
            }
            self.scale = scale;
            if self.try_change(units, scale, adds) {
                return;
            }
        }
        self.spill(1, [number.clone(), number.times(number)], adds);
    }

    fn spill(&mut self, count: u64, sums: [Exact; 2], adds: bool) {
        self.count = if adds { self.count + count } else { self.count - count };
        let spilled = self.spilled.get_or_insert_with(|| Box::new([Exact::ZERO, Exact::ZERO]));
        for (own, other) in spilled.iter_mut().zip(sums) {
            *own = own.plus(&if adds { other } else { other.negated() });
        }
    }

    /// Adds the state of other numbers, or removes that of some of its own.
    pub fn merge(&mut self, other: &Self, adds: bool) {
        if other.scale < self.scale {
            let mut other = other.clone();
            if other.rescale(self.scale) {
                return self.merge(&other, adds);
            }
        }
        let has_one_scale = adds && self.rescale(other.scale);
        match self.sum.checked_add(other.sum).filter(|_| has_one_scale) {
            Some(sum) => {
                (self.count, self.sum) = (self.count + other.count, sum);
                add_limbs(&mut self.squares, other.squares, true);
                if let Some(spilled) = &other.spilled {
                    self.spill(0, (**spilled).clone(), true);
                }
            }
            None => self.spill(other.count, [other.sum(), other.squares()], adds),
        }
    }

    fn with_spilled(&self, fixed: Exact, at: usize) -> Exact {
        match &self.spilled {
            Some(spilled) => spilled[at].plus(&fixed),
            None => fixed,
        }
    }

    /// The sum of the numbers.
    pub fn sum(&self) -> Exact {
        self.with_spilled(Exact::new(self.sum, self.scale), 0)
    }

    /// The sum of their squares.
    pub fn squares(&self) -> Exact {
        self.with_spilled(self.fixed_squares(), 1)
    }

    /// The standard deviation of the numbers as a sample; `None` for fewer than two.
    pub fn stddev(&self) -> Option<Exact> {
        Exact::stddev(self.count, &self.sum(), &self.squares())
    }

    pub(super) fn size_bytes(&self) -> usize {
        let spilled = self.spilled.iter().flat_map(|both| both.iter());
        size_of::<Self>() + spilled.map(|sum| size_of_val(sum) + sum.kept_bytes()).sum::<usize>()
    }
}

impl From<(u64, Exact, Exact)> for Moments {
    fn from((count, sum, squares): (u64, Exact, Exact)) -> Self {
        match sum.small().zip(squares.small()) {
            Some(((_, scale), (units @ 0.., places))) if places == 2 * scale => {
                Self::of_limbs(count, sum, [units as u64, (units >> 64) as u64, 0, 0, 0], scale)
            }
            _ => Self::of_spilled(count, [sum, squares]),
        }
    }
}

impl From<Moments> for (u64, Exact, Exact) {
    fn from(moments: Moments) -> Self {
        (moments.count, moments.sum(), moments.squares())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use num_bigint::Sign;
    use proptest::prelude::*;

    fn number() -> impl Strategy<Value = (i128, u32)> {
        let extreme = prop::sample::select(&[i128::MAX, i128::MIN, 0, 1, -1][..]);
        let units = prop_oneof![any::<i128>(), any::<i64>().prop_map(i128::from), extreme];
        (units, prop::sample::select(&[0_u32, 2, 2, 2, 18, 40][..]))
    }

    proptest! {
        #[test]
        fn sums_agree_with_big_integers(
            numbers in prop::collection::vec((number(), 0..4_usize), 0..50),
        ) {
            // The third part is taken back as a whole, and the fourth number by number.
            let (mut parts, mut all) = (<[Moments; 4]>::default(), Moments::default());
            let (mut count, mut sum, mut squares) = (0, BigInt::ZERO, BigInt::ZERO);
            for &((units, scale), part) in &numbers {
                parts[part].change(&Exact::new(units, scale), true);
                if part < 2 {
                    let units = BigInt::from(10).pow(40 - scale) * units;
                    (count, sum, squares) = (count + 1, sum + &units, squares + &units * &units);
                }
            }
            // The first part is sent.
            parts[0] = <(u64, Exact, Exact)>::from(parts[0].clone()).into();
            parts.iter().for_each(|part| all.merge(part, true));
            all.merge(&parts[2], false);
            for ((units, scale), _) in numbers.into_iter().filter(|(_, part)| *part == 3) {
                all.change(&Exact::new(units, scale), false);
            }
            for scale in [2, 18, 40] {
                let units = Exact::of_big(squares.clone(), -80).units(2 * scale);
                let bytes = all.limbs(scale).map(|limbs| limbs.map(u64::to_le_bytes));
                let found = bytes.map(|bytes| BigInt::from_bytes_le(Sign::Plus, bytes.as_flattened()));
                prop_assert_eq!(found, units.filter(|units| units.bits() <= 320));
            }
            let expected = (count, Exact::of_big(sum, -40), Exact::of_big(squares, -80));
            prop_assert_eq!(<(u64, Exact, Exact)>::from(all), expected);
        }
    }
}
