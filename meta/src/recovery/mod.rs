//! Recovers a meta service that has lost its quorum for good (ADR 0035).
//!
//! [`MetaRecovery::plan`] reads what the nodes and a surviving member know, and changes nothing. [`MetaRecovery::apply`] has
//! the nodes adopt a new generation, and then writes the data directory of its only member. An attempt that ends early
//! leaves no member of its generation, so the next one simply takes a higher number.

mod directory;
mod error;
mod inventory;
mod map;
mod plan;

pub use error::MetaRecoveryError;
pub use plan::{MetaRecovery, RecoveryOptions, RecoverySummary};
