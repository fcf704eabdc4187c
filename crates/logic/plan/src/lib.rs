//! Plans of queries, and their evaluation in batches of columns. SQL and `aggregate` are its front ends. No I/O, no clock.
//!
//! | module | what |
//! |---|---|
//! | [`value`] | exact numbers, times, and an encoding of values that keeps their order |
//! | [`batch`] | finds the fields of rows in one pass, and stores them as columns |
//! | [`expr`] | expressions: one scalar function defines each operation, and typed loops speed up the usual ones |
//! | [`join`] | pairs rows with those of small tables |
//! | [`diagnostics`] | records of suspicious values, which can make a result wrong or surprising |
//! | [`sink`] | what is kept of the accepted rows: groups, the best rows, or a page; and windows over such rows |
//!
//! A node folds batches under a [`Plan`] into a [`Partial`]. Partials of disjoint spans merge in any order, and
//! [`Finish`] makes rows of their groups. No result depends on how the rows were divided into spans and batches.
//! A [`RunningPartial`] can also remove rows that it has added.

pub mod batch;
mod broken;
mod byte_set;
mod computed;
pub mod diagnostics;
mod error;
pub mod expr;
mod filter;
mod finish;
mod fold;
mod group_check;
pub mod join;
mod partial;
mod plan;
mod progress;
mod pruner;
mod running;
mod selection;
mod simd;
pub mod similar;
pub mod sink;
pub mod spelled;
pub mod value;
mod variables;

pub use error::{PlanError, Result};
pub use finish::Finish;
pub use fold::Fold;
pub use group_check::GroupCheck;
pub use partial::{Page, Partial, ScanReport};
pub use plan::{Plan, Sink};
pub use progress::{Progress, Usage};
pub use running::{RunningPartial, RunningPlan};
pub use selection::{Equality, Searched, Selection};
pub use variables::{Margins, Variable, VariableKind};
