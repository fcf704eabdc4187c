//! The events of the metering benchmark, and the check of what a store has made of them.
//!
//! `isotherm bench meter` and the load generator for PostgreSQL share this crate, so that both systems do the same job.
//!
//! | module | contents |
//! |---|---|
//! | `events` | customers, their quotas, and random events |
//! | `sender` | what one client delivers next: a new event, a duplicate, or one without an answer |
//! | `ledger` | what the store has acknowledged, and the comparison with what it contains |

mod events;
mod ledger;
mod sender;

pub use events::{Event, Events, MONTH, Mix};
pub use ledger::{Answers, Ledger, Outcome, Usage, Usages};
pub use sender::Sender;
