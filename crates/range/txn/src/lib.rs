//! Coordinates transactions, and finishes those whose coordinator is gone.
//!
//! The range of the first key, the *primary range*, decides a transaction. All durable state is in the ranges
//! (`isotherm_rangestate`), so a coordinator may end between any two steps.
//!
//! | module | what |
//! |---|---|
//! | `coordinator` | admits transactions, and runs those that came together in one task |
//! | `resolver` | finishes abandoned transactions, and deletes records in batches |
//! | `single_range` | transactions within one range, which need no coordinator |
//! | `run` | one transaction: retries, the response, and what follows it |
//! | `attempt` | one attempt, up to its decision |
//! | `results` | the results of a committed transaction |
//! | `steps` | sends steps to all ranges that have some of their keys |
//! | `step_buffer` | collects the steps of the transactions of one task |
//! | `shared` | what the transactions of a node share |
//! | `failing` | the ranges whose last step has failed |
//! | `transaction` | requests and their outcomes |
//! | `ranges` | the trait through which steps reach ranges |
//!
//! Imports run one way, from the top of this table to the bottom.

mod attempt;
mod coordinator;
mod failing;
mod ranges;
mod resolver;
mod results;
mod run;
mod shared;
mod single_range;
mod step_buffer;
mod steps;
#[cfg(test)]
mod tests;
mod transaction;

use isotherm_types::metrics;

pub use coordinator::Coordinator;
pub use ranges::{Outgoing, Ranges, Sent, StepError};
pub use resolver::Abandoned;
pub use transaction::{Finished, Transaction};
