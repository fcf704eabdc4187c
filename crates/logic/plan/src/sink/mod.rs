//! What is kept of the rows that a condition accepts.

mod accumulator;
mod best;
pub(crate) mod group_finder;
mod group_loops;
mod groups;
mod limits;
mod outputs;
mod sketch_fields;
mod sketches;
mod twins;
mod value_set;

pub use accumulator::{Aggregate, Function, Summary};
pub(crate) use best::Best;
pub use best::Ranking;
pub(crate) use group_finder::GroupFinder;
pub(crate) use groups::Groups;
pub use limits::{COUNT_MAX, MEMORY_MAX};
pub(crate) use outputs::Outputs;
pub use outputs::decode_row;
pub use sketches::{Distinct, Quantiles, Reach};
