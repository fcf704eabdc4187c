//! What is kept of the rows that a condition accepts.

mod accumulator;
mod best;
mod function;
mod group_finder;
mod group_loops;
mod groups;
pub(crate) mod key_finder;
mod limits;
mod occurrences;
mod outputs;
mod retraction;
mod sketch_fields;
mod sketches;
#[cfg(test)]
mod tests;
mod twins;
mod value_set;
pub mod window;
mod winner_loops;
mod winners;

pub use accumulator::Summary;
pub(crate) use best::Best;
pub use best::Ranking;
pub use function::{Aggregate, Function};
pub(crate) use group_finder::GroupFinder;
pub(crate) use groups::Groups;
pub use limits::{COUNT_MAX, MEMORY_MAX};
pub use occurrences::{Fraction, Measure, Statistic};
pub(crate) use outputs::Outputs;
pub use outputs::decode_row;
pub(crate) use retraction::HiddenCounts;
pub use sketches::{Distinct, Quantiles};
pub(crate) use twins::KeyTwins;
pub use winners::Choice;
