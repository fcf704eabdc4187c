//! A Raft group whose state machine is kept in memory. The meta service uses it.
//!
//! It shares the log engine and the network code with the ranges, but not their state machine: the whole
//! state ([`StateMachine`]) is in memory. A snapshot of it is written to the log engine
//! (`StateKind::StateMachine`, synced) after every [`GroupOptions::snapshot_every`] entries, and is sent as a
//! whole.
//!
//! Invariants:
//! * an entry is applied only after it is durable in the local log;
//! * the log is purged only up to a synced snapshot: a restarted member restores that snapshot and replays
//!   the log after it;
//! * only one consensus instance at a time changes the state: instances with an older generation are refused.
//!
//! | task | owner | ends |
//! |---|---|---|
//! | supervision: publishes the leader, rebuilds a failed instance | [`Group`] | `shutdown` |
//! | end of vote withholding | [`Group`] | when the time has passed, `shutdown` |
//! | openraft's tasks | the instance | when it is replaced, `shutdown` |

mod admin;
mod applied;
mod error;
mod instance;
mod member;
mod method;
mod rpc;
mod seed;
mod snapshot;
mod stall;
mod state_machine;
mod supervise;

pub use admin::Configuration;
pub use applied::Saved;
pub use applied::StateMachine;
pub use error::{GroupError, GroupOpenError};
pub use member::{Group, GroupOptions, Leadership, MemberRole};
pub use seed::seed;
pub use snapshot::{Head, STATE_BYTES_MAX};
