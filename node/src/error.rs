//! Errors that end a node.

use isotherm_rangestore::StoreError;
use isotherm_storage::{Identity, StorageError};
use isotherm_transport::TransportError;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// The reason why a node did not start, or stopped.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The address is in use, or does not belong to this machine.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// Address from the configuration.
        address: SocketAddr,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The address of the Redis or the PostgreSQL port cannot be bound.
    #[error("cannot listen on {address}: {source}; give {flag} a free port of this machine")]
    BindPort {
        /// The flag that names the address.
        flag: &'static str,
        /// Address from the configuration.
        address: SocketAddr,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The data directory cannot be used.
    #[error("cannot open the data directory: {0}")]
    Storage(#[from] StorageError),
    /// The data on disk differ from what was written there.
    #[error(
        "the data in {} are damaged ({what}): this node stays out of the cluster. Keep this directory, \
         which may have the only copy of some ranges, and have the disk checked. Then start the node once \
         with --clear-damage: it rebuilds every replica from other nodes, and changes nothing if they lack \
         a quorum. If the files cannot be opened, use an empty data directory, but only if `isotherm \
         status` counts no unavailable ranges while it shows this node as down",
        path.display()
    )]
    Damaged {
        /// The data directory.
        path: PathBuf,
        /// Description of the damage.
        what: String,
        /// Identity of the node, if the directory has one.
        identity: Option<Identity>,
        /// Whether the next start repairs it without an operator.
        needs_restart: bool,
    },
    /// `--clear-damage` was refused, because ranges may depend on the replicas of this node.
    #[error(
        "--clear-damage changed nothing in {}: {why}. Keep this directory: it may have the only copy of \
         acknowledged writes. The damage is: {what}. If that is an input/output error and the disk can be \
         read again, delete the file DAMAGE and start the node without the flag. If a quorum is lost for \
         good, run `isotherm recover plan`, or restore a backup into a new cluster",
        path.display()
    )]
    DamageNotCleared {
        /// The data directory.
        path: PathBuf,
        /// Description of the damage.
        what: String,
        /// Identity of the node.
        identity: Identity,
        /// The reason for the refusal.
        why: String,
    },
    /// The replicas in the data directory cannot be started.
    #[error("cannot start the replicas: {0}")]
    Store(#[from] StoreError),
    /// The meta service refused the registration or a heartbeat for good.
    #[error("the meta service refused this node: {0}")]
    Refused(String),
    /// A server or a background task ended unexpectedly.
    #[error("the server ended: {0}")]
    Serve(String),
    /// An address cannot be parsed.
    #[error(transparent)]
    Address(#[from] TransportError),
    /// The configuration is incomplete or invalid.
    #[error("{0}")]
    Config(String),
}
