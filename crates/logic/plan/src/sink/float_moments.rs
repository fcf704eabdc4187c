//! The exact sums of doubles and of their squares. Each result is rounded once.

use super::float_sum::FloatSum;
use super::ratio;
use crate::value::digits::variance;

/// The sums of some doubles, none of which is NaN.
#[derive(Debug, Clone)]
pub struct FloatMoments {
    /// The sum of the finite values.
    pub sum: FloatSum,
    /// The sum of their squares, if a standard deviation is wanted.
    pub squares: Option<FloatSum>,
    /// The counts of −∞ and ∞.
    pub infinite: [u64; 2],
}

impl FloatMoments {
    /// The state without values.
    pub fn new(has_squares: bool) -> Self {
        let squares = has_squares.then(FloatSum::of_squares);
        Self { sum: FloatSum::of_values(), squares, infinite: [0; 2] }
    }

    /// Adds a value, or removes one that was added.
    #[inline]
    pub fn change(&mut self, value: f64, adds: bool) {
        if value.is_infinite() {
            let count = &mut self.infinite[usize::from(value > 0.0)];
            *count = if adds { *count + 1 } else { *count - 1 };
            return;
        }
        self.sum.add(if adds { value } else { -value });
        if let Some(squares) = &mut self.squares {
            squares.change_square(value, adds);
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.sum.merge(&other.sum);
        if let (Some(own), Some(other)) = (&mut self.squares, &other.squares) {
            own.merge(other);
        }
        self.infinite = [0, 1].map(|at| self.infinite[at] + other.infinite[at]);
    }

    /// The sum divided by a positive `count`.
    pub fn quotient(&self, count: u64) -> f64 {
        match self.infinite {
            [0, 0] => {
                let (sum, exponent) = self.sum.exact();
                ratio::round(&sum, &count.into(), exponent)
            }
            [_, 0] => f64::NEG_INFINITY,
            [0, _] => f64::INFINITY,
            _ => f64::NAN,
        }
    }

    /// The standard deviation of its `count` values as a sample; `None` for fewer than two, or without squares.
    pub fn stddev(&self, count: u64) -> Option<f64> {
        let (squares, exponent) = self.squares.as_ref().filter(|_| count > 1)?.exact();
        if self.infinite != [0, 0] {
            return Some(f64::NAN);
        }
        // The squared sum has the same unit as the sum of squares.
        let (numerator, denominator) = variance(&count.into(), &self.sum.exact().0, squares);
        Some(ratio::round_root(&numerator, &denominator, exponent))
    }

    pub(super) fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.sum.heap_bytes()
            + self.squares.as_ref().map_or(0, FloatSum::heap_bytes)
    }
}
