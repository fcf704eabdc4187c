//! What is kept of the rows that a condition accepts.

mod accumulator;
mod best;
mod extremum;
mod float_moments;
mod float_sum;
mod function;
mod group_finder;
mod group_loops;
mod groups;
pub(crate) mod key_finder;
mod limits;
mod moments;
mod occurrences;
mod outputs;
mod ratio;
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

pub use accumulator::{Accumulator, Summary};
pub(crate) use best::Best;
pub use best::Ranking;
pub use extremum::Extremum;
pub use float_moments::FloatMoments;
pub use float_sum::FloatSum;
pub use function::{Aggregate, Function};
pub(crate) use group_finder::GroupFinder;
pub use group_loops::Assignment;
pub use groups::Groups;
pub use limits::{COUNT_MAX, MEMORY_MAX};
pub use moments::Moments;
pub use occurrences::{Fraction, Measure, Statistic};
pub(crate) use outputs::Outputs;
pub use outputs::decode_row;
pub(crate) use retraction::HiddenCounts;
pub use sketches::{Distinct, Quantiles};
pub(crate) use twins::KeyTwins;
pub use winners::Choice;
