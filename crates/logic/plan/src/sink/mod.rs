//! What is kept of the rows that a condition accepts.

mod accumulator;
mod best;
mod group_finder;
mod groups;
mod limits;
mod sketch_fields;
mod sketches;

pub use accumulator::{Aggregate, Function, Summary};
pub use best::Ranking;
pub(crate) use best::{Best, encode_row};
pub(crate) use group_finder::GroupFinder;
pub(crate) use groups::Groups;
pub use limits::{COUNT_MAX, MEMORY_MAX};
pub use sketches::{Distinct, Quantiles, Reach};
