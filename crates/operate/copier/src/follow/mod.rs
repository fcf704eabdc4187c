//! Writes the changes of a span as segments, beside its backups (ADR 0044).
//!
//! The files are the only state. After any failure a [`Follower`] reads the newest segment, and continues there.

mod follower;
mod open_segment;

pub use follower::{Follower, Step};
