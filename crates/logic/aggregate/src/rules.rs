//! Versions of the rules that partials are computed by.

use isotherm_plan::sink::Reach;

/// All partials of one result are computed by the same rules. The client names the newest that it supports,
/// and a partial contains the number of its rules. A process that names none supports the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Rules {
    /// Decimals are multiples of 10⁻¹⁸ in 128 bits; others are not numbers. `distinct` and groups do not
    /// distinguish some values of different types. Quantiles are accurate only over a factor of 10³⁵.
    First,
    /// Every decimal text of a double is a number.
    #[default]
    Second,
}

impl Rules {
    /// The newest rules that both this process and one that names `newest` support. `newest` is 0 for a
    /// process that names none.
    pub fn agreed(newest: u32) -> Self {
        if newest >= Self::Second.number() { Self::Second } else { Self::First }
    }

    pub(crate) fn reach(self) -> Reach {
        if self < Self::Second { Reach::Narrow } else { Reach::AllDoubles }
    }

    /// The encoded number of the rules; the first byte of a partial.
    pub fn number(self) -> u32 {
        match self {
            Self::First => 1,
            Self::Second => 2,
        }
    }
}
