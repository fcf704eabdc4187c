//! What the members of the meta service ask each other, besides the messages of their group.

use crate::state::MemberTable;
use futures::future::BoxFuture;
use isotherm_transport::is_superseded;
use isotherm_types::{ClusterId, ClusterVersion, NodeId};
use std::time::Duration;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// State and software of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberReport {
    pub member: NodeId,
    /// `None`: the member knows no cluster.
    pub cluster: Option<ClusterId>,
    /// The members that it knows, ascending.
    pub members: Vec<NodeId>,
    /// Empty from older software.
    pub table: MemberTable,
    /// The voters according to its log.
    pub voters: Vec<NodeId>,
    /// It began with an empty directory, and grants no votes yet.
    pub is_learning: bool,
    /// The leader that the member knows.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// 0: the log is empty.
    pub last_log_index: u64,
    /// The newest cluster version that the member supports.
    pub supports: ClusterVersion,
    /// Version of its software.
    pub software: String,
    /// Its zone, and the time since its start. Only in the report of another member, unless that has older software.
    pub zone: Option<String>,
    pub uptime: Option<Duration>,
    /// Its wall clock, as a Unix time. Only in the report of another member, unless that has older software.
    pub clock_ms: Option<u64>,
    /// When its certificate expires, in seconds since 1970; 0: not reported.
    pub certificate_until: u64,
}

impl MemberReport {
    /// Whether the member has a state from before `generation`. Its id and cluster may be those of a present member.
    pub(crate) fn is_replaced_by(&self, generation: u64) -> bool {
        self.cluster.is_some() && is_superseded(self.table.generation, generation)
    }
}

/// Asks all `members` at once for their reports, for a second at most.
pub(crate) async fn ask_all(
    client: &dyn MemberClient,
    members: Vec<(NodeId, String)>,
) -> Vec<(NodeId, Result<MemberReport, String>)> {
    let mut queries = Vec::new();
    for (id, address) in members {
        queries.push(async move {
            let response = tokio::time::timeout(QUERY_TIMEOUT, client.report(&address)).await;
            (id, response.unwrap_or_else(|_| Err("no response in time".to_owned())))
        });
    }
    futures::future::join_all(queries).await
}

/// Asks other members.
pub(crate) trait MemberClient: Send + Sync {
    /// Asks the member at `address` for its report. Has no time limit. The error says why there is none.
    fn report<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<MemberReport, String>>;
}
