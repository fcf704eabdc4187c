//! Continues the ranges that have lost their quorum (ADR 0034). It needs a working meta service.
//!
//! | file | what |
//! |---|---|
//! | `steps.rs` | makes, checks and applies plans |
//! | `calls.rs` | requests to the meta service and to the nodes |
//! | `planner.rs` | which copy continues which keys; a pure function |
//! | `transactions.rs` | which transactions may stay incomplete; a pure function |
//! | `plan.rs` | a plan, and its file |

mod calls;
mod error;
#[cfg(test)]
mod fuzz_tests;
mod plan;
mod planner;
#[cfg(test)]
mod planner_tests;
mod steps;
mod transactions;
#[cfg(test)]
mod transactions_tests;

pub use calls::{exclusions_of, history_beginning};
pub use error::RecoveryError;
pub use plan::{DamagedCopy, InDoubtTransaction, LostPart, Piece, Plan, Survivor};
pub use steps::{Progress, RangeRecovery};
