//! Indexes: aggregates of the rows of a range that are kept up to date in memory, so that the cost of a total does not
//! grow with the number of rows.
//!
//! An [`IndexDefinition`] says which keys an index covers and what it aggregates. Every replica of a range keeps a
//! [`RangeIndexes`] beside its rows and gives it every [`RowChange`](isotherm_types::RowChange), in the order in which changes are applied. Nothing of
//! it is stored or replicated: it is computed from the rows, by an [`IndexBuilder`], whenever it is missing.
//!
//! ```text
//! rows       a b c d e f | g h i j k l | m n o p q r | s t …
//! leaves     [ count, Σ,   [ count, Σ,   [ count, Σ,
//!              Σ², bounds ]  Σ², bounds ]  Σ², bounds ]
//! changes    (ts, leaf, old row, new row), for some seconds
//! ```
//!
//! The total of a span at a timestamp T is the sum of the leaves inside of the span, less the changes after T. The rows
//! at both ends of the span, which share a leaf with others, are scanned. So are leaves whose result is unknown, because
//! all of their smallest or largest values were removed, for example. An index therefore never answers by an
//! approximation: it answers exactly, or names the spans that have to be read.
//!
//! A split divides the leaves and changes between its ranges, and a merge joins them. A [`BudgetPlan`] says which indexes
//! of a node stay in memory.
//!
//! No I/O, no clock.

mod answer;
mod block_totals;
mod budget;
mod build;
mod builder;
mod change_ring;
mod definition;
#[cfg(test)]
mod field_tests;
mod item_change;
#[cfg(test)]
mod late_tests;
mod leaf;
mod limits;
mod no_answer;
mod range_index;
mod range_indexes;
mod repair;
mod retry;
mod sample;
mod span_index;
mod status;
#[cfg(test)]
mod tests;

pub use answer::Answer;
pub use budget::BudgetPlan;
pub use build::Build;
pub use builder::IndexBuilder;
pub use definition::{DefinitionError, IndexDefinition};
pub use isotherm_aggregate::LiveAggregate;
pub use isotherm_aggregate::is_value_for_keys;
pub use no_answer::NoAnswer;
pub use range_indexes::{RangeIndexes, WaitingChanges};
pub use repair::Repair;
pub use sample::Sample;
pub use span_index::SpanIndex;
pub use status::{IndexState, IndexStatus};
