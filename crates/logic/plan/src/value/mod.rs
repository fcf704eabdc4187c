//! Values. Types belong to values, not to columns, because rows have no schema.

pub mod digits;
mod exact;
mod scalar;
#[cfg(test)]
mod tests;
mod time;
mod time_format;
pub mod tuple;

pub use exact::{Exact, Rounding};
pub use scalar::Value;
pub use time::{Interval, Time, TimeUnit};
pub use time_format::TimeFormat;
