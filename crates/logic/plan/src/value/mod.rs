//! Values. Types belong to values, not to columns, because rows have no schema.

pub(crate) mod digits;
mod exact;
mod scalar;
#[cfg(test)]
mod tests;
mod text_kind;
mod time;
mod time_format;
pub(crate) mod time_text;
pub mod tuple;
pub(crate) mod uuid;
mod zones;

pub(crate) use exact::POWERS;
pub use exact::{Exact, Rounding};
pub use scalar::Value;
pub use text_kind::{TextKind, is_hexadecimal};
pub(crate) use time::{DAY, MINUTE};
pub use time::{HOUR, Interval, SECOND, Time, TimeUnit};
pub use time_format::TimeFormat;
pub use zones::{Conversion, Zones};
