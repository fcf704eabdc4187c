//! Errors that prevent a member from running.

use isotherm_raft::GroupOpenError;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterId, NodeId};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use thiserror::Error;

/// Reason why a member did not start, or ended without being stopped.
#[derive(Debug, Error)]
pub enum MetaError {
    /// The configuration is not valid.
    #[error("the configuration of the meta member is not valid: {}", faults.join("; "))]
    Config {
        /// All faults that were found.
        faults: Vec<String>,
    },
    /// An address cannot be listened on.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The configured address.
        address: SocketAddr,
        /// Error of the operating system.
        #[source]
        source: io::Error,
    },
    /// The data directory or the log cannot be used.
    #[error("cannot use the data directory {path}: {source}")]
    Storage {
        /// The data directory.
        path: PathBuf,
        /// Error of the storage engine.
        #[source]
        source: StorageError,
    },
    /// The data directory contains damaged data.
    #[error(
        "the data in {} are damaged ({what}): this meta member stays out. Keep this directory, and have \
         the disk checked. If the other members run and have a leader, start this one with an empty data \
         directory: it learns everything from them. Never do that with the only member",
        path.display()
    )]
    Damaged {
        /// The data directory.
        path: PathBuf,
        /// Description of the damage.
        what: String,
    },
    /// The data directory belongs to another member.
    #[error("the data directory {path} belongs to meta member {found}, not to {configured}")]
    OtherMember {
        /// The data directory.
        path: PathBuf,
        /// Member that the directory belongs to.
        found: NodeId,
        /// Member that was started with it.
        configured: NodeId,
    },
    /// The data directory belongs to another cluster than the other members.
    #[error("the data directory {path} belongs to cluster {found}, the other members to {ours}")]
    OtherCluster {
        /// The data directory.
        path: PathBuf,
        /// Cluster of the directory.
        found: ClusterId,
        /// Cluster of the other members.
        ours: ClusterId,
    },
    /// The member was started with other members than the service has.
    #[error(
        "the members of this meta service are {actual}, but --id and --join name {}. --join does not change \
         them: run `isotherm meta add` or `isotherm meta replace` first, or start this one with a --join of {actual}. If \
         this member founded a cluster of its own by mistake, move its data directory away first",
        ids(configured),
        actual = ids(actual)
    )]
    OtherMembers {
        /// The members that vote.
        actual: Vec<NodeId>,
        /// The members that this one was started with.
        configured: Vec<NodeId>,
    },
    /// Another member has software that is too old to run beside this one.
    #[error("{0}")]
    OldMember(String),
    /// The member does not belong to the service any more.
    #[error(
        "member {} was removed from the meta service, and its data directory is no longer needed. To use this machine \
         again, start a member with an empty directory and a new id, and run `isotherm meta add`",
        member.get()
    )]
    Removed {
        /// Its id.
        member: NodeId,
    },
    /// The Raft group of the member does not start.
    #[error("the meta group does not start")]
    Open(#[from] GroupOpenError),
    /// A recovery has replaced the group of this member.
    #[error(
        "the meta service was recovered as generation {newest}, and this member belongs to generation {own}: it serves \
         nothing any more. To use this machine again, start a member with an empty data directory, and run `isotherm meta \
         add`. If that recovery was interrupted, run `isotherm recover meta` again"
    )]
    Superseded {
        /// Generation of this member.
        own: u64,
        /// Generation that a node knows.
        newest: u64,
    },
    /// A server ended without being stopped.
    #[error("the {what} server failed: {why}")]
    Server {
        /// Name of the server, such as `gRPC`.
        what: &'static str,
        /// Error of the server.
        why: String,
    },
}

fn ids(members: &[NodeId]) -> String {
    let ids: Vec<_> = members.iter().map(|id| id.get().to_string()).collect();
    format!("[{}]", ids.join(", "))
}
