//! One rate of a schedule.

use std::str::FromStr;

/// Operations that are due at equal distances. Its text is `RATE:SECONDS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    /// Operations per second.
    pub rate: u64,
    /// How long it lasts.
    pub seconds: u64,
}

impl FromStr for Step {
    type Err = &'static str;

    fn from_str(typed: &str) -> Result<Self, Self::Err> {
        let (rate, seconds) = typed.trim().split_once(':').unwrap_or_default();
        match (rate.parse(), seconds.parse()) {
            (Ok(rate @ 1..=1_000_000), Ok(seconds @ 1..=1_000_000)) => Ok(Self { rate, seconds }),
            _ => Err("not RATE:SECONDS with whole numbers from 1 to 1000000, such as 500:10"),
        }
    }
}
