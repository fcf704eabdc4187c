//! The consensus instance of a replica: the interface to openraft for the owners of replicas.
//!
//! | file | what |
//! |---|---|
//! | `instance.rs` | [`Instance`]: start, elections, clock and shutdown |
//! | `config.rs` | the settings of an instance |
//! | `timer.rs` | the Raft clock: heartbeats and campaigns |
//! | `status.rs` | leader, term and progress of the replicas |
//! | `propose.rs` | log entries: propose → append → commit → apply → reply |
//! | `read_index.rs` | ensures leadership for reads |
//! | `change_members.rs` | changes of the members, with preconditions |
//! | `serve.rs` | requests of other replicas |
//! | `state_machine.rs`, `adapter.rs` | the state machine below an instance, and its connection with openraft |
//! | `error.rs` | why a leader's request failed |
//! | `storage_suite.rs` | openraft's tests of a log store with a state machine |
//!
//! openraft is large and generic, and only this crate should compile it. So an instance boxes its state machine, and its
//! methods return boxed futures: the body of an `async fn` would be compiled in every crate that awaits it.

mod adapter;
mod change_members;
mod config;
mod error;
mod instance;
mod propose;
mod read_index;
mod serve;
mod state_machine;
mod status;
mod storage_suite;
#[cfg(test)]
mod tests;
mod timer;

pub use change_members::Confirmation;
pub use config::{InstanceConfig, SnapshotPolicy};
pub use error::{ChangeMembersError, NotLeader, ProposeError, ReadIndexError};
pub use instance::Instance;
pub use propose::{CommitReceiver, ProposedEntry};
pub use state_machine::{CommittedEntry, ReplicaStateMachine, SnapshotBuilder};
pub use status::{InstanceStatus, StatusWatch};
pub use storage_suite::run_storage_suite;
