//! Admission by delay (ADR 0056): a node begins only as many reads and writes as it can finish in time.
//!
//! | module | what |
//! |---|---|
//! | `request` | what admission knows of a request, and what it decides |
//! | `window` | how much may be in progress |
//! | `origin_queue` | the order of the waiting requests |
//! | `work_queues` | separate windows for the requests that a key or a range holds up |
//! | `shares` | how much memory one user or connection may fill |
//! | `state` | all decisions, without a clock or a lock |
//! | `controller` | the lock and the clock around that state, which the request streams of a node share |
//! | `pipelines` | how much of a Redis pipeline may begin |

mod controller;
mod origin_queue;
mod pipelines;
mod request;
mod shares;
mod state;
#[cfg(test)]
mod tests;
mod window;
mod work_queues;

pub use controller::{AdmissionController, AdmissionHandle};
pub use pipelines::{AdmittedBatch, Backlog, PipelineAdmission};
pub use request::{Arrival, Kind, Refusal, Resources, Verdict};
pub use shares::Shares;
