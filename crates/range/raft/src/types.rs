//! openraft's types with this crate's configuration, as aliases.
//!
//! Ranges and the meta service share one configuration: commands are opaque bytes, and a [`Reply`] holds a
//! value of any type. openraft's "node id" is our replica id; its "node" ([`Host`]) is the physical node that
//! stores the replica.

use crate::condition::Condition;
use bytes::Bytes;
use isotherm_types::NodeId;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::{fmt, io};

/// Payload of a log entry. Opaque to openraft; decoded only when the entry is applied.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(pub Bytes, #[serde(skip)] Option<Condition>);

impl Command {
    /// A command that every replica may store at once.
    pub fn new(bytes: Bytes) -> Self {
        Self(bytes, None)
    }

    /// Makes the entry of this command provisional, if there is a `condition`.
    pub fn provided(self, condition: Option<Condition>) -> Self {
        Self(self.0, condition)
    }
}

/// The conditions of those `entries` that are still provisional.
pub(crate) fn open_conditions(entries: &[Entry]) -> Vec<Condition> {
    let conditions = entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Normal(command) => command.1.as_ref(),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    });
    conditions.filter(|condition| !condition.is_confirmed()).cloned().collect()
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({} bytes)", self.0.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// Result of applying an entry, for the proposer in the same process. Empty for a blank entry or a membership
/// change, otherwise a value of a type that the state machine and the proposer agree on. It is never sent to
/// another process.
#[derive(Default, Serialize, Deserialize)]
pub struct Reply {
    #[serde(skip)]
    value: Option<Box<dyn Any + Send + Sync>>,
}

impl Reply {
    /// A reply that holds `value`.
    pub fn new<T: Any + Send + Sync>(value: T) -> Self {
        Self { value: Some(Box::new(value)) }
    }

    /// The value, or `None` if the reply is empty or holds another type.
    pub fn into<T: Any>(self) -> Option<T> {
        self.value?.downcast().ok().map(|value| *value)
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").field("is_some", &self.value.is_some()).finish()
    }
}

/// The data of a snapshot, while openraft passes it between a state machine and the network. These agree on its type.
pub struct BoxedSnapshot(Box<dyn Any + Send>);

impl BoxedSnapshot {
    pub(crate) fn wrap(typed: Snapshot<impl Send + 'static>) -> Snapshot<Self> {
        Snapshot { meta: typed.meta, snapshot: Self(Box::new(typed.snapshot)) }
    }

    pub(crate) fn downcast<D: Any>(self) -> io::Result<D> {
        let data = self.0.downcast().map(|data| *data);
        data.map_err(|_| io::Error::other("the snapshot belongs to another kind of state machine"))
    }
}

/// The physical node that stores a replica.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Host(pub u64);

impl Host {
    /// The id that the rest of Isotherm uses for this node.
    pub const fn node(self) -> NodeId {
        NodeId(self.0)
    }
}

impl From<NodeId> for Host {
    fn from(node: NodeId) -> Self {
        Self(node.get())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.node().fmt(f)
    }
}

openraft::declare_raft_types!(
    /// openraft's configuration. Leader ids are (term, replica id), so that two leaders of one term have
    /// different ids.
    pub TypeConfig:
        D = Command,
        R = Reply,
        NodeId = u64,
        Node = Host,
        LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>,
        AsyncRuntime = crate::runtime::RaftRuntime,
);

use openraft::alias;

/// Handle of an openraft instance with the state machine `S`.
pub(crate) type Raft<S> = openraft::Raft<TypeConfig, S>;
/// Receives openraft's metrics.
pub(crate) type MetricsReceiver =
    alias::WatchReceiverOf<TypeConfig, openraft::RaftMetrics<TypeConfig>>;
/// Receives the part of openraft's metrics that entries do not change: the role, the vote and the members.
pub(crate) type RoleReceiver =
    alias::WatchReceiverOf<TypeConfig, openraft::metrics::RaftServerMetrics<TypeConfig>>;
/// Leader id: (term, replica id).
pub type LeaderId = alias::LeaderIdOf<TypeConfig>;
/// Leader id that a quorum has elected. Has the same fields as [`LeaderId`].
pub type CommittedLeaderId = alias::CommittedLeaderIdOf<TypeConfig>;
/// Log id: (committed leader id, index).
pub type LogId = alias::LogIdOf<TypeConfig>;
/// A granted or requested vote.
pub type Vote = alias::VoteOf<TypeConfig>;
/// A log entry.
pub type Entry = alias::EntryOf<TypeConfig>;
/// Content of a log entry: blank, a command or a membership.
pub type EntryPayload = openraft::EntryPayload<Command, Membership>;
/// Voters and learners.
pub type Membership = openraft::Membership<u64, Host>;
/// A membership and the id of the log entry that set it.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// Metadata of a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// Metadata and data of a snapshot.
pub type Snapshot<D> = alias::SnapshotOf<TypeConfig, D>;
/// Sends the reply of an applied entry to its proposer.
pub type ApplyResponder = openraft::storage::ApplyResponder<TypeConfig>;
/// Reports the progress of an entry to its proposer.
pub(crate) type ProgressResponder<T> = openraft::impls::ProgressResponder<TypeConfig, T>;
/// Outcome of a proposal: the reply of the applied entry, or an error.
pub(crate) type WriteResult = openraft::raft::ClientWriteResult<TypeConfig>;
/// Why this leader did not apply a proposal.
pub(crate) type ClientWriteError = openraft::errors::ClientWriteError<TypeConfig>;
/// Callback that tells openraft that a write of the log is durable.
pub type IoFlushed = openraft::storage::IOFlushed<TypeConfig>;
/// The last purged and the last log id.
pub type LogState = openraft::storage::LogState<TypeConfig>;

/// A request to append entries, or a heartbeat.
pub type AppendEntriesRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
/// Outcome of an [`AppendEntriesRequest`]. It is sent in other forms, which lack its hint about a conflict.
pub(crate) type AppendResult = openraft::raft::AppendResult<TypeConfig>;
/// Response to one request of a replication stream.
pub type StreamAppendResult = openraft::raft::StreamAppendResult<TypeConfig>;
/// A request for a vote or a pre-vote, as openraft has it. It is sent in another form.
pub(crate) type RaftVoteRequest = openraft::raft::VoteRequest<TypeConfig>;
/// Response to a request for a vote or a pre-vote.
pub type VoteResponse = openraft::raft::VoteResponse<TypeConfig>;
/// Response to a complete snapshot.
pub type SnapshotResponse = openraft::raft::SnapshotResponse<TypeConfig>;
/// Request to take over leadership.
pub type TransferLeaderRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;
/// Response to a [`TransferLeaderRequest`].
pub type TransferLeaderResponse = openraft::raft::TransferLeaderResponse<TypeConfig>;
/// Why an RPC failed.
pub type RpcError = openraft::errors::RPCError<TypeConfig>;
/// Why sending a snapshot failed.
pub type StreamingError = openraft::errors::StreamingError<TypeConfig>;

/// Log index of a new range's initial state. The first log entry has the next index.
pub const SEED_INDEX: u64 = 5;

/// Log id of a new range's initial state. Its term is 0, so that openraft finds the log's head by itself.
pub fn seed_log_id() -> LogId {
    LogId::new(LeaderId { term: 0, node_id: 0 }, SEED_INDEX)
}
