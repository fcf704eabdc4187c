//! From rows to columns.

mod builder;
mod cell;
mod column;
mod extractor;
mod field;
#[cfg(test)]
mod fuzz_tests;
mod integers;
mod json;
mod keys;
mod shape;
mod splice;
#[cfg(test)]
mod tests;

pub use builder::{Batch, BatchBuilder, ROWS_MAX};
pub use cell::{Cell, Cells};
pub use column::Column;
pub use extractor::{Extractor, Places, members};
pub use field::{Field, Records, Step};
pub use integers::{IntegerColumn, Meaning};
pub use keys::KeyColumn;
pub use splice::Run;
