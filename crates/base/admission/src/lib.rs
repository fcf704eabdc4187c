//! Admission by delay (ADR 0056): a node begins only as many reads and writes as it can finish in time.
//!
//! | module | what |
//! |---|---|
//! | `request` | what admission knows of a request, and what it decides |
//! | `window` | how much may be in progress |
//! | `fair_queue` | the order in which the rest waits |
//! | `lanes` | separate windows for the requests that a key or a range holds up |
//! | `shares` | how much memory one user or connection may fill |
//! | `controller` | all decisions, without a clock or a lock |
//! | `door` | the controller that the request streams of a node share |
//! | `portions` | how much of a pipeline may begin |

mod controller;
mod door;
mod fair_queue;
mod lanes;
mod portions;
mod request;
mod shares;
#[cfg(test)]
mod tests;
mod window;

pub use door::{Door, Entrance};
pub use portions::{Backlog, Portion, Portions};
pub use request::{Arrival, Kind, Refusal, Resources, Verdict};
pub use shares::Shares;
