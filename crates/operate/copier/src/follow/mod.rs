//! Writes the changes of a span as segments, beside its backups (ADR 0044).
//!
//! The files are the only state. After a crash a [`Follower`] reads the newest segment, and continues there.

mod compactor;
mod follower;
mod inspector;
mod open_segment;
mod position;

pub use compactor::Compactor;
pub use follower::{FollowStep, Follower};
pub use inspector::{Inspection, Inspector};
