//! The aggregate of one group of rows, from which rows can be removed.

use super::extremes::{Extremes, Least};
use super::kept::Kept;
use crate::decimal_sum::SquareSum;
use crate::number::Number;
use crate::numbers::{Kind, Needs, Numbers};
use crate::{Decimal, DecimalSum, FloatSum};

/// The aggregate of one group.
#[derive(Debug, Clone)]
pub struct Tally {
    pub rows: u64,
    /// Rows whose value is not a number.
    pub skipped: u64,
    /// Rows whose [`Decimal`] would not fit a declared `bigint`.
    pub non_integers: u64,
    /// Rows whose number does not fit into a [`Decimal`]. As long as there are some, only a scan is exact.
    wide: u64,
    sums: Sums,
    extremes: Option<Box<[Extremes; 2]>>,
}

#[derive(Debug, Clone)]
enum Sums {
    /// No function needs numbers.
    None,
    Decimal {
        sum: DecimalSum,
        squares: Option<Box<SquareSum>>,
    },
    Float(Box<Floats>),
}

#[derive(Debug, Clone)]
struct Floats {
    sum: FloatSum,
    squares: Option<FloatSum>,
    /// Numbers of values −∞ and ∞.
    infinite: [u64; 2],
}

impl Tally {
    pub fn new(kept: Kept) -> Self {
        let sums = match (kept.numbers, kept.float) {
            (false, _) => Sums::None,
            (true, false) => {
                let squares = kept.squares.then(Box::default);
                Sums::Decimal { sum: DecimalSum::default(), squares }
            }
            (true, true) => Sums::Float(Box::new(Floats {
                sum: FloatSum::of_values(),
                squares: kept.squares.then(FloatSum::of_squares),
                infinite: [0; 2],
            })),
        };
        let extremes = kept.extremes.then(Box::default);
        Self { rows: 0, skipped: 0, non_integers: 0, wide: 0, sums, extremes }
    }

    /// Adds a row.
    pub fn add(&mut self, number: Option<&Number>) {
        self.rows += 1;
        self.change(number, true);
    }

    /// Removes a row that was added.
    pub fn remove(&mut self, number: Option<&Number>) {
        self.rows -= 1;
        self.change(number, false);
        if self.rows == self.skipped + self.wide
            && let Some(extremes) = &mut self.extremes
        {
            // There are no others, although their number was not counted.
            **extremes = Default::default();
        }
    }

    fn change(&mut self, number: Option<&Number>, adds: bool) {
        let count = |of: &mut u64| if adds { *of += 1 } else { *of -= 1 };
        let ordered = match (&mut self.sums, number) {
            (Sums::None, _) => return,
            (Sums::Decimal { sum, squares }, Some(Number::Decimal(value))) => {
                sum.add(if adds { *value } else { Decimal(-value.0) });
                if let Some(squares) = squares {
                    if adds { squares.add(*value) } else { squares.remove(*value) }
                }
                if !value.is_bigint() {
                    count(&mut self.non_integers);
                }
                value.0
            }
            (Sums::Decimal { .. }, Some(Number::Big(value))) if value.is_summable() => {
                return count(&mut self.wide);
            }
            (Sums::Float(floats), Some(Number::Float(value))) => {
                floats.change(*value, adds);
                ordered(*value)
            }
            _ => return count(&mut self.skipped),
        };
        if let Some(extremes) = &mut self.extremes {
            let [least, greatest] = &mut **extremes;
            // The complement reverses the order.
            if adds {
                least.add(ordered);
                greatest.add(!ordered);
            } else {
                least.remove(ordered);
                greatest.remove(!ordered);
            }
        }
    }

    /// The numbers in the form of partials, with the smallest and the largest if `bounds` says so. `None`: only a scan knows
    /// them.
    pub fn numbers(&self, needs: Needs, bounds: [bool; 2]) -> Option<Numbers> {
        if self.wide > 0 {
            return None;
        }
        let mut numbers = Numbers::new(needs);
        numbers.count = self.rows - self.skipped;
        let mut found = [None; 2];
        for ((found, extremes), _) in found
            .iter_mut()
            .zip(self.extremes.iter().flat_map(|e| e.iter()))
            .zip(bounds)
            .filter(|(_, b)| *b)
        {
            match extremes.least() {
                Least::Value(value) => *found = Some(value),
                Least::None => {}
                Least::Unknown => return None,
            }
        }
        // The complement reversed the order of the largest values.
        let (least, greatest) = (found[0], found[1].map(|value: i128| !value));
        match (&mut numbers.kind, &self.sums) {
            (
                Kind::Decimal { sum, squares, min, max, .. },
                Sums::Decimal { sum: sum2, squares: squares2 },
            ) => {
                *sum = *sum2;
                if let (Some(squares), Some(more)) = (squares, squares2) {
                    **squares = **more;
                }
                *min = least.unwrap_or(*min);
                *max = greatest.unwrap_or(*max);
            }
            (Kind::Float { sum, squares, min, max, infinite }, Sums::Float(floats)) => {
                *sum = floats.sum.clone();
                if squares.is_some() {
                    squares.clone_from(&floats.squares);
                }
                *infinite = floats.infinite;
                *min = least.map_or(*min, double);
                *max = greatest.map_or(*max, double);
            }
            _ => return None,
        }
        Some(numbers)
    }

    /// Whether some numbers do not fit into a [`Decimal`].
    pub fn has_wide(&self) -> bool {
        self.wide > 0
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let sums = match &self.sums {
            Sums::None => 0,
            Sums::Decimal { squares, .. } => squares.as_ref().map_or(0, |s| size_of_val(&**s)),
            // The limbs, as in `Numbers::size_bytes`.
            Sums::Float(floats) => 560 + floats.squares.as_ref().map_or(0, |_| 1_100),
        };
        size_of::<Self>() + sums + self.extremes.as_ref().map_or(0, |e| size_of_val(&**e))
    }
}

impl Floats {
    fn change(&mut self, value: f64, adds: bool) {
        if value.is_infinite() {
            let count = &mut self.infinite[usize::from(value > 0.0)];
            *count = if adds { *count + 1 } else { *count - 1 };
            return;
        }
        self.sum.add(if adds { value } else { -value });
        if let Some(squares) = &mut self.squares {
            if adds { squares.add_square(value) } else { squares.remove_square(value) }
        }
    }
}

/// An integer that has the place of a double in the total order of doubles.
fn ordered(value: f64) -> i128 {
    let bits = value.to_bits() as i64;
    i128::from(bits ^ (((bits >> 63) as u64) >> 1) as i64)
}

/// The double of an [`ordered`] integer.
fn double(ordered: i128) -> f64 {
    let bits = ordered as i64;
    f64::from_bits((bits ^ (((bits >> 63) as u64) >> 1) as i64) as u64)
}
