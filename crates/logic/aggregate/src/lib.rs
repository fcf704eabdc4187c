//! Aggregates: how values become numbers, and how partial results become one result.
//!
//! A [`Query`] says what to compute. The process that reads rows folds them into a [`Partial`]
//! ([`Fold::add`]). Partials of disjoint spans merge in any order ([`Partial::merge`]) and finally become an
//! [`AggregateResult`]. No result depends on how the span was divided or in which order the partials arrived:
//! sums are exact until they are rounded once, and sketches are estimated only after their union.
//!
//! This is a front end of `isotherm_plan`. Its evaluator computes the conditions (`lowered.rs`), and its accumulators keep the
//! totals (`layout.rs`). This crate reads the numbers and the names of groups, refuses unusable rows, and encodes partials (`wire.rs`).
//!
//! | value | numbers | sum |
//! |---|---|---|
//! | `text`, `i64`, `i64le`, `i64be`, `json:PATH`, `field:NAME` | decimals, with digits from 10⁻³⁴² up to the largest double | exact |
//! | `f64`, `f64le`, `f64be`, `json-f64:PATH` | IEEE doubles | exact, and then rounded once |
//!
//! `field:NAME` reads only hashes, and the other kinds read only strings. A row without the field, or with `null`, is
//! counted as skipped. A value that is present and cannot be used is an error, unless the query has `try:` (`input.rs`),
//! and so is a field that no row has (`missing_fields.rs`).
//!
//! `avg` and `stddev` (of the sample, as in PostgreSQL) are computed from exact sums of values and squares.
//! `digest` identifies a set of rows ([`Digest`]).
//! `distinct` is a HyperLogLog sketch (Flajolet et al. 2007; Heule et al. 2013), quantiles come from a
//! DDSketch (Masson, Rim and Lee 2019) with 1 % relative error over all doubles. No IO, no clock.

mod big_decimal;
mod compare;
mod digest;
mod distinct;
mod error;
#[cfg(test)]
mod exact_tests;
#[cfg(test)]
mod field_tests;
mod filter;
mod fold;
mod found;
mod function;
#[cfg(test)]
mod fuzz_tests;
mod group;
mod group_by;
mod index_match;
#[cfg(test)]
mod index_match_tests;
mod input;
mod item_reader;
mod job;
mod json_path;
mod key_shape;
mod layout;
mod lexer;
mod live;
mod lowered;
mod missing_fields;
mod number;
#[cfg(test)]
mod oracle_tests;
mod partial;
mod query;
mod reader;
#[cfg(test)]
mod refusal_tests;
#[cfg(test)]
mod released_tests;
mod result;
mod scalar;
mod similar_names;
mod sink;
mod spellings;
#[cfg(test)]
mod tests;
mod value;
mod wire;

pub use digest::Digest;
#[doc(hidden)]
pub use error::advise_for_index;
pub use error::{AggregateError, Result};
pub use filter::Filter;
pub use fold::Fold;
pub use function::{Function, Functions};
pub use group_by::GroupBy;
#[doc(hidden)]
pub use isotherm_plan::value::Exact;
#[doc(hidden)]
pub use job::{Job, JobFold, JobPartial, PausedFold};
pub use json_path::JsonPath;
pub use key_shape::{is_value_for_keys, value_for_keys};
pub use live::{Item, LiveAggregate, LiveResults, Undone};
pub use partial::Partial;
pub use query::{GROUPS_MAX, GROUPS_MAX_DEFAULT, Query, QueryText};
pub use result::{AggregateResult, Figure, Finishing, GroupResult};
#[doc(hidden)]
pub use similar_names::SimilarNames;
pub use value::ValueSource;
#[doc(hidden)]
pub use wire::RULES;
