//! Aggregates that follow changes: rows can be removed again, which a [`Partial`](crate::Partial) cannot do.
//! An index keeps one for every few thousand rows, and the results of all of them merge like any other partial.

mod extremes;
mod item;
mod kept;
mod live_aggregate;
mod marks;
mod tally;
#[cfg(test)]
mod tests;
mod undone;

pub use item::Item;
pub use kept::LiveResults;
pub use live_aggregate::LiveAggregate;
pub use undone::Undone;
