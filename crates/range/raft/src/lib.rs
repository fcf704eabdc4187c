//! Raft consensus with openraft, for the ranges of a node and for the meta service. No other crate uses openraft.
//!
//! | module | what |
//! |---|---|
//! | `types` | openraft's types with this crate's configuration |
//! | `consensus` | the consensus instance of one replica: proposals, read index, members, status |
//! | `condition` | what keeps a provisional entry out of all logs until it is confirmed |
//! | `log_store` | the Raft log of one replica, stored in the node's shared log engine |
//! | `network` | openraft's network over a [`PeerSender`], and its server side |
//! | `entry_codec`, `messages` | versioned encoding of log entries and messages |
//! | `group` | a Raft group whose state machine is kept in memory; used by the meta service |
//! | `inspect` | the log of a replica in the files of a process that has ended |
//! | `clock`, `watch`, `runtime` | the clock that openraft reads, its watch channels and its tasks |
//! | `disk_probe` | detection of a disk that hangs while those of other processes respond |
//! | `failure_detector` | how fast the peers answer and the disk syncs, and which peers are suspected |
//! | `sizes` | the maximum encoded size of every record of this crate |

mod clock;
mod condition;
pub mod consensus;
pub mod disk_probe;
pub mod entry_codec;
pub mod failure_detector;
#[cfg(test)]
mod fuzz_tests;
pub mod group;
pub mod inspect;
pub mod log_store;
pub mod messages;
pub mod network;
#[cfg(test)]
mod released_tests;
mod runtime;
mod sender;
pub mod sizes;
pub mod types;
mod watch;

use isotherm_types::metrics;

pub use condition::{CheckClaim, Condition};
pub use consensus::Instance;
pub use group::{
    Group, GroupError, GroupOpenError, GroupOptions, Leadership, MemberRole, StateMachine,
};
pub use sender::{FrameHeader, FrameReceiver, FrameSink, FrameSource, PeerSender, SendError};
