//! Adapters between the traits of `isotherm-raft` and those of `isotherm-transport`.
//!
//! Neither of the two crates depends on the other. Nodes and meta members connect them with [`Outbox`] and
//! [`Inbox`].

mod convert;
mod inbox;
mod outbox;

pub use inbox::Inbox;
pub use outbox::Outbox;
