//! The running queries of a cluster. Each node knows only its own, so all are asked.

use super::{Admin, META_TIMEOUT, NodeState};
use crate::{ClientError, ErrorKind};
use futures::future::join_all;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::query_service_client::QueryServiceClient;
use isotherm_transport::{Channel, status_text};
use isotherm_types::NodeId;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use tonic::{Response, Status};

/// The id of a running query. As a text it has 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryId(pub u64);

impl fmt::Display for QueryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for QueryId {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self, ClientError> {
        let why = "the id of a query has 16 hexadecimal digits: see `isotherm query list`";
        let id = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        id.map(Self).ok_or_else(|| ClientError::new(ErrorKind::Invalid, why))
    }
}

/// A SQL statement or an aggregate that runs or waits.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunningQuery {
    /// For [`Admin::cancel_query`].
    pub id: QueryId,
    /// `None` in a cluster without certificates, and for the cluster's own queries.
    pub user: Option<String>,
    /// The first 1,024 bytes of its text, which can have any characters.
    pub text: String,
    /// The time since it began.
    pub age: Duration,
    /// The nodes that work on it.
    pub nodes: Vec<NodeId>,
}

/// The running queries of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryList {
    /// The oldest first.
    pub queries: Vec<RunningQuery>,
    /// The nodes whose queries may be missing, each with the reason.
    pub missing: Vec<(NodeId, String)>,
}

/// The response of each node, or why there is none.
pub(super) type Answers<T> = Vec<(NodeId, Result<T, String>)>;

impl Admin<'_> {
    /// The running queries of one `user`, or of all. A caller who is no administrator always gets its own.
    pub async fn queries(&self, user: Option<&str>) -> Result<QueryList, ClientError> {
        let answers = self.ask_about_queries(|mut rpc, cluster_id| {
            let request = pb::ListQueriesRequest {
                cluster_id,
                user: user.map(str::to_owned),
                wants_costs: false,
            };
            async move { rpc.list_queries(request).await }
        });
        Ok(merge(answers.await?))
    }

    /// Ends a query, which then fails with [`ErrorKind::Condition`]. Returns [`ErrorKind::NotFound`] unless it is among the
    /// [`Self::queries`] for `user`.
    pub async fn cancel_query(&self, id: QueryId, user: Option<&str>) -> Result<(), ClientError> {
        let answers = self.ask_about_queries(|mut rpc, cluster_id| {
            let request =
                pb::CancelQueryRequest { cluster_id, user: user.map(str::to_owned), id: id.0 };
            async move { rpc.cancel_query(request).await }
        });
        let why = format!("there is no running query {id}: see `isotherm query list`");
        let mut error = ClientError::new(ErrorKind::NotFound, why);
        for (node, answer) in answers.await? {
            match answer {
                // One node is enough: its error makes the coordinator drop the other parts.
                Ok(response) if response.was_running => return Ok(()),
                Ok(_) => {}
                Err(why) => {
                    let why = format!("the query {id} was not found, but may run on {node}: {why}");
                    error = ClientError::new(ErrorKind::Unavailable, why);
                }
            }
        }
        Err(error)
    }

    pub(super) async fn ask_about_queries<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        ask: impl Fn(QueryServiceClient<Channel>, u64) -> F,
    ) -> Result<Answers<T>, ClientError> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| node.state != NodeState::Decommissioned);
        // A silent node must leave the caller time for the answers of the others.
        let limit = META_TIMEOUT.min(self.connection.timeout() / 2);
        let (router, mut calls) = (&self.connection.router, Vec::new());
        for node in nodes {
            let channel = router.channel(node.id, &node.address).map_err(|error| error.to_string());
            let call =
                channel.map(|channel| ask(QueryServiceClient::new(channel), router.cluster()));
            calls.push(async move { (node.id, answer_of(call, limit).await) });
        }
        Ok(join_all(calls).await)
    }
}

async fn answer_of<T>(
    call: Result<impl Future<Output = Result<Response<T>, Status>>, String>,
    limit: Duration,
) -> Result<T, String> {
    match tokio::time::timeout(limit, call?).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status_text(&status)),
        Err(_) => Err("it did not answer in time".to_owned()),
    }
}

fn merge(answers: Answers<pb::ListQueriesResponse>) -> QueryList {
    let (mut found, mut missing) = (BTreeMap::new(), Vec::new());
    for (node, answer) in answers {
        let response = answer.map_err(|why| missing.push((node, why))).unwrap_or_default();
        if response.has_more {
            missing.push((node, format!("it lists only its {} oldest", response.queries.len())));
        }
        for pb::QueryTag { id, user, text, age_ms } in response.queries {
            let query = found.entry((id, user.clone())).or_insert_with(|| RunningQuery {
                id: QueryId(id),
                user: (!user.is_empty()).then_some(user),
                text,
                age: Duration::ZERO,
                nodes: Vec::new(),
            });
            query.age = query.age.max(Duration::from_millis(age_ms));
            query.nodes.push(node);
        }
    }
    let mut queries: Vec<RunningQuery> = found.into_values().collect();
    queries.sort_by_key(|query| Reverse(query.age));
    QueryList { queries, missing }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_of_several_nodes_is_listed_once_and_a_silent_node_is_named() {
        let tag = |id, age_ms| pb::QueryTag { id, age_ms, ..Default::default() };
        let answer = |queries| Ok(pb::ListQueriesResponse { queries, ..Default::default() });
        let list = merge(vec![
            (NodeId(1), answer(vec![tag(8, 30), tag(7, 20)])),
            (NodeId(2), Err("silent".to_owned())),
            (NodeId(3), answer(vec![tag(8, 10)])),
        ]);
        let found: Vec<_> = list.queries.iter().map(|of| (of.id.0, of.nodes.len())).collect();
        assert_eq!(found, [(8, 2), (7, 1)]);
        assert_eq!(list.missing, [(NodeId(2), "silent".to_owned())]);
    }
}
