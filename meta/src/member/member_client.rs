//! What the members of the meta service ask each other, besides the messages of their group.

use futures::future::BoxFuture;
use isotherm_types::{ClusterId, ClusterVersion, NodeId};

/// State and software of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberReport {
    pub member: NodeId,
    /// `None`: the member knows no cluster.
    pub cluster: Option<ClusterId>,
    /// The members that it was started with, ascending.
    pub members: Vec<NodeId>,
    /// The leader that the member knows.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// 0: the log is empty.
    pub last_log_index: u64,
    /// The newest cluster version that the member supports.
    pub supports: ClusterVersion,
    /// Version of its software.
    pub software: String,
}

/// Asks other members.
pub(crate) trait MemberClient: Send + Sync {
    /// Asks the member at `address` for its report. Has no time limit. The error says why there is none.
    fn report<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<MemberReport, String>>;
}
