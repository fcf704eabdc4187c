//! PostgreSQL's types, the formats of their values, and its errors. No I/O, no clock.

mod datum;
mod error;
mod types;

pub use datum::Datum;
pub use error::{PgError, SqlState};
pub use types::{Column, Description, Scalar, Type};
