//! Kept totals: the result of a repeated plan over a span, advanced by the rows that have changed since (ADR 0063). No I/O, no clock.
//!
//! **For every plan that a total admits, its settled partial plus the fold of its residual rows equals a scan of its span at its
//! timestamp, scan report included.** That is a fact about the history of the span, so no write and no new leader invalidates it.
//! Whatever cannot be followed exactly drops the total, and the rows are read.
//!
//! | file | what |
//! |---|---|
//! | `template.rs` | a plan without the constants that vary |
//! | `valid_values.rs` | which values of such a constant a total admits |
//! | `total.rs`, `residual.rs` | one total: how rows enter and leave it, and how it answers |
//! | `journal.rs` | changes that were read once for all totals of a span |
//! | `family.rs` | the totals of one template, and when another is worth building |
//! | `kept.rs`, `copy.rs` | when a follower gets a copy of a total, and in which form |
//! | `range_totals.rs` | all that a replica keeps |
//! | `limits.rs`, `miss_reason.rs` | the bounds of memory and work; why a plan is not answered |

mod copy;
mod family;
mod journal;
mod kept;
mod limits;
mod miss_reason;
mod range_totals;
mod residual;
mod template;
#[cfg(test)]
mod tests;
mod total;
mod valid_values;

pub use copy::TotalCopy;
pub use family::{BuildRequest, FoundTotal};
pub use journal::{NextChanges, SpanChanges};
pub use limits::{IDLE_MAX, Limits};
pub use miss_reason::MissReason;
pub use range_totals::{Inheritance, RangeTotals};
pub use template::Template;
pub use total::{Draft, KeptAnswer, Total};
