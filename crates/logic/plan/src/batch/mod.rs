//! From rows to columns.

mod bounds;
mod builder;
mod cell;
mod column;
pub(crate) mod decimals;
mod extractor;
mod field;
#[cfg(test)]
mod fuzz_tests;
mod integers;
mod json;
pub(crate) mod key_shapes;
mod keys;
mod layout;
mod member_names;
mod packed;
mod rows;
mod shape;
pub(crate) mod spellings;
mod splice;
mod stored;
#[cfg(test)]
mod tests;
mod times;
mod uuids;

pub(crate) use bounds::Extent;
pub use bounds::{Bounds, Outline};
pub use builder::{BatchBuilder, begins_like_object};
pub use cell::{Cell, Cells};
pub use column::Column;
pub use decimals::DecimalColumn;
pub use extractor::{Extractor, Places, members};
pub use field::{Field, Records, Step};
pub use integers::{IntegerColumn, Meaning};
pub(crate) use json::array_length;
pub use keys::KeyColumn;
pub use member_names::MemberNames;
pub use packed::Packed;
pub use rows::{Batch, ROWS_MAX};
pub use splice::Run;
pub use times::TimeColumn;
pub use uuids::UuidColumn;
