//! What a recovery of ranges needs of the nodes that are left.

use super::RangeRpc;
use super::convert::wire_error;
use super::ready::Ready;
use crate::exclusions::Exclusions;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::survivor_service_server::{SurvivorService, SurvivorServiceServer};
use isotherm_rangestore::ForcedRange;
use isotherm_recovery::ranges::{exclusions_of, history_beginning};
use isotherm_types::limits::{MESSAGE_BYTES_MAX, RECOVERY_RANGES_MAX};
use isotherm_types::{RangeDescriptor, RangeId};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The survivor service. Its errors are in the responses: a node that starts must not be taken for a lost one.
pub struct SurvivorRpc {
    ranges: RangeRpc,
    exclusions: Arc<Exclusions>,
}

impl SurvivorRpc {
    pub fn server(ranges: &RangeRpc, exclusions: Arc<Exclusions>) -> SurvivorServiceServer<Self> {
        SurvivorServiceServer::new(Self { ranges: ranges.clone(), exclusions })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn ready(&self) -> Result<&Ready, WireError> {
        self.ranges.ready().map_err(|status| WireError::new(Code::Unavailable, status.message()))
    }

    async fn list(&self, after: RangeId) -> Result<pb::ListCopiesResponse, WireError> {
        let ready = self.ready()?;
        let copies = ready.store.copies(after).await.map_err(wire_error)?;
        Ok(pb::ListCopiesResponse {
            error: None,
            cluster_id: ready.cluster.get(),
            node_id: ready.me.get(),
            copies,
        })
    }

    async fn attempts(
        &self,
        request: pb::ListAttemptsRequest,
    ) -> Result<Vec<pb::AttemptCopy>, WireError> {
        let ready = self.ready()?;
        ready.check_cluster(request.cluster_id)?;
        ready.store.attempts(request.after.unwrap_or_default()).await.map_err(wire_error)
    }

    async fn force(&self, request: pb::ForceRangesRequest) -> Result<(), WireError> {
        let (ready, name) = (self.ready()?, request.name.unwrap_or_default());
        ready.check_cluster(name.cluster_id)?;
        if request.node_id != ready.me.get() {
            return Err(WireError::new(
                Code::Unavailable,
                format!("node {} has this address now", ready.me),
            ));
        }
        if request.ranges.len() > RECOVERY_RANGES_MAX {
            return Err(WireError::new(
                Code::Invalid,
                format!("at most {RECOVERY_RANGES_MAX} ranges can be created at once"),
            ));
        }
        let mut ranges = Vec::new();
        for pb::ForcedRange { descriptor, source } in request.ranges {
            let descriptor = RangeDescriptor::try_from(descriptor.unwrap_or_default());
            let descriptor =
                descriptor.map_err(|error| WireError::new(Code::Invalid, error.to_string()))?;
            ranges
                .push(ForcedRange { descriptor, source: (source != 0).then_some(RangeId(source)) });
        }
        let excluded = exclusions_of(&ready.meta, name.plan).await?;
        let exclusions = self.exclusions.clone();
        isotherm_task::blocking(move || exclusions.add(&excluded))
            .await
            .map_err(|error| WireError::new(Code::Unavailable, error.to_string()))?
            .map_err(|error| WireError::new(Code::Internal, error.to_string()))?;
        // A heartbeat would bring the safe point only after the new ranges have begun to serve.
        let begins = history_beginning(&ready.meta).await?;
        ready.store.drop_history(begins).await.map_err(wire_error)?;
        if ranges.is_empty() {
            return Ok(());
        }
        ready.store.force(ranges).await.map_err(wire_error)
    }
}

#[tonic::async_trait]
impl SurvivorService for SurvivorRpc {
    async fn list_copies(
        &self,
        request: Request<pb::ListCopiesRequest>,
    ) -> Result<Response<pb::ListCopiesResponse>, Status> {
        let listed = self.list(RangeId(request.into_inner().after)).await;
        let failed = |error: WireError| pb::ListCopiesResponse {
            error: Some(error.into()),
            ..Default::default()
        };
        Ok(Response::new(listed.unwrap_or_else(failed)))
    }

    async fn list_attempts(
        &self,
        request: Request<pb::ListAttemptsRequest>,
    ) -> Result<Response<pb::ListAttemptsResponse>, Status> {
        Ok(Response::new(match self.attempts(request.into_inner()).await {
            Ok(attempts) => pb::ListAttemptsResponse { error: None, attempts },
            Err(error) => {
                pb::ListAttemptsResponse { error: Some(error.into()), attempts: Vec::new() }
            }
        }))
    }

    async fn force_ranges(
        &self,
        request: Request<pb::ForceRangesRequest>,
    ) -> Result<Response<pb::ForceRangesResponse>, Status> {
        let error = self.force(request.into_inner()).await.err().map(Into::into);
        Ok(Response::new(pb::ForceRangesResponse { error }))
    }
}
