//! Shows the queries of this node to users and operators: on request, and in the log.

use super::range::RangeRpc;
use isotherm_client::{QueryId, QueryTag};
use isotherm_gateway::StatementCost;
use isotherm_net::{AuditKind, Role};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::query_service_server::QueryService;
use isotherm_transport::Principal;
use tonic::{Request, Response, Status};

/// Lists and cancels queries.
pub struct QueryRpc(pub RangeRpc);

#[tonic::async_trait]
impl QueryService for QueryRpc {
    async fn list_queries(
        &self,
        request: Request<pb::ListQueriesRequest>,
    ) -> Result<Response<pb::ListQueriesResponse>, Status> {
        let (ready, sender) = (self.0.ready()?, Principal::of(&request));
        let pb::ListQueriesRequest { cluster_id, user, wants_costs } = request.into_inner();
        ready.check_cluster(cluster_id)?;
        if wants_costs {
            let message =
                |StatementCost { user, text, runs, total_micros, longest_micros, rows_read }| {
                    pb::StatementCost { user, text, runs, total_micros, longest_micros, rows_read }
                };
            let costs = ready.running.costs(&sender, user).into_iter().map(message).collect();
            return Ok(Response::new(pb::ListQueriesResponse { costs, ..Default::default() }));
        }
        let (queries, has_more) = ready.running.list(&sender, user);
        let queries = queries.into_iter().map(Into::into).collect();
        Ok(Response::new(pb::ListQueriesResponse { queries, has_more, costs: Vec::new() }))
    }

    async fn cancel_query(
        &self,
        request: Request<pb::CancelQueryRequest>,
    ) -> Result<Response<pb::CancelQueryResponse>, Status> {
        let (ready, sender) = (self.0.ready()?, Principal::of(&request));
        let pb::CancelQueryRequest { cluster_id, user, id } = request.into_inner();
        ready.check_cluster(cluster_id)?;
        // The server audits only the methods that need an administrator.
        if sender.peer().is_some_and(|peer| peer.role == Role::Admin) {
            sender.audit(
                AuditKind::Admin,
                &[("path", "/isotherm.internal.v1.QueryService/CancelQuery")],
            );
        }
        let was_running = ready.running.cancel(id, &sender, user);
        Ok(Response::new(pb::CancelQueryResponse { was_running }))
    }
}

/// The texts are quoted, so that they cannot forge a line of the log.
pub fn log_slow_query(query: &QueryTag, unlogged: u64) {
    let (id, took_ms) = (QueryId(query.id), query.age_ms);
    tracing::info!(%id, user = ?query.user, took_ms, text = ?query.text, unlogged, "slow query");
}
