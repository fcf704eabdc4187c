//! PostgreSQL's types, the formats of their values, and its errors. No I/O, no clock.

mod array;
mod bytes;
mod copy;
mod copy_in;
mod datum;
mod decode;
mod encode;
mod error;
mod fault;
mod float;
mod format;
#[cfg(test)]
mod fuzz_tests;
mod interval;
mod jsonb;
mod numeric;
mod rows;
mod rules;
#[cfg(test)]
mod tests;
mod time;
mod types;
mod zone;

pub use copy::{CopyFormat, CopyOptions};
pub use copy_in::CopyReader;
pub use datum::Datum;
pub use decode::decode;
pub use encode::encode;
pub use error::{ErrorField, PgError, SqlState};
pub use format::WireFormat;
pub use interval::interval_parts;
pub use rows::RowEncoder;
pub use rules::{Constraint, TableRules};
pub use types::{Column, DecimalPlaces, Description, Scalar, Type};
pub use zone::Zone;
