//! Errors of a group.

use isotherm_storage::StorageError;
use isotherm_types::NodeId;
use std::io;
use thiserror::Error;

/// Why a request to the group failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum GroupError {
    /// This member is not the leader. Nothing was proposed.
    #[error("this member does not lead the group; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The command was proposed. It may or may not take effect.
    #[error("the outcome is not known")]
    Indeterminate,
    /// The member is stopping or restarting. Nothing was proposed.
    #[error("this member is not running")]
    Stopped,
    /// The disk is full. Nothing was proposed.
    #[error("the disk of this member is full")]
    DiskFull,
    /// No quorum responded in time. Nothing was proposed.
    #[error("no quorum answered in time")]
    TimedOut,
}

/// Why a member could not be started.
#[derive(Debug, Error)]
pub enum GroupOpenError {
    /// The timing or another setting is invalid.
    #[error("the group's settings are not valid")]
    Config(#[from] openraft::ConfigError),
    /// The log engine failed.
    #[error("the group's state cannot be read or written")]
    Storage(#[from] StorageError),
    /// The log or the snapshot is damaged, or was written by a newer version of Isotherm.
    #[error("the group's log or snapshot cannot be used")]
    Log(#[from] io::Error),
    /// openraft returned an error at its start.
    #[error("consensus does not start: {0}")]
    Raft(String),
}
