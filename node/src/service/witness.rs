//! The RPCs by which the meta service is recovered from the nodes (ADR 0035).

use super::range::RangeRpc;
use super::ready::{Ready, other_cluster};
use crate::high_water::HighWaterRecord;
use crate::witness::{Witness, revision_of};
use isotherm_net::AuditKind;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::witness_service_server::WitnessService;
use isotherm_transport::{Principal, check_reachable};
use isotherm_types::limits::{ADDRESS_BYTES_MAX, ADMIN_TIMEOUT, DESCRIPTORS_LISTED_MAX};
use isotherm_types::{ClusterId, HighWater, KeyRange};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Request, Response, Status};

const START_POLL: Duration = Duration::from_millis(50);

/// The witness service.
pub struct WitnessRpc {
    pub cluster: ClusterId,
    pub ranges: RangeRpc,
    pub witness: Arc<Witness>,
    pub high_water: HighWaterRecord,
}

impl WitnessRpc {
    /// Waits for the store, so that a node that is starting does not count as lost.
    async fn ready(&self) -> Result<&Ready, Status> {
        let deadline = Instant::now() + ADMIN_TIMEOUT;
        while self.ranges.0.get().is_none() && Instant::now() < deadline {
            tokio::time::sleep(START_POLL).await;
        }
        self.ranges.0.get().ok_or_else(|| Status::unavailable("this node is still starting"))
    }

    fn check_cluster(&self, named: u64) -> Result<(), Status> {
        if named == self.cluster.get() {
            return Ok(());
        }
        Err(other_cluster(self.cluster, ClusterId(named)).into_detailed_status())
    }

    fn report(&self, ready: &Ready) -> Response<pb::WitnessReport> {
        let (copy_generation, copy_revision) = revision_of(&self.witness.copy());
        let own = HighWater::of_start(ready.me, ready.incarnations.own());
        Response::new(pb::WitnessReport {
            cluster_id: self.cluster.get(),
            node_id: ready.me.get(),
            generation: self.witness.generation.number(),
            copy_generation,
            copy_revision,
            silence_ms: u64::try_from(self.witness.silence().as_millis()).unwrap_or(u64::MAX),
            high_water: Some(self.high_water.with_received().join(own).into()),
            safe_point: ready.store.safe_point().get(),
        })
    }

    fn check_adoption(&self, number: u64, address: &str) -> Result<(), Status> {
        if address.len() > ADDRESS_BYTES_MAX || check_reachable(address).is_err() {
            return Err(Status::invalid_argument("the member needs an address such as host:port"));
        }
        let known = self.witness.generation.get();
        if number == known.number && known.addresses.iter().any(|known| known == address) {
            // Another node has passed it on already.
            return Ok(());
        }
        if number <= known.number {
            return Err(Status::failed_precondition("another recovery has reached this node meanwhile"));
        }
        if self.witness.is_served() {
            return Err(Status::failed_precondition("the meta service responds to this node"));
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl WitnessService for WitnessRpc {
    async fn read_witness(&self, _: Request<pb::ReadWitnessRequest>) -> Result<Response<pb::WitnessReport>, Status> {
        Ok(self.report(self.ready().await?))
    }

    async fn read_meta_copy(&self, _: Request<pb::ReadWitnessRequest>) -> Result<Response<pb::KeptMetaCopy>, Status> {
        Ok(Response::new(Arc::unwrap_or_clone(self.witness.copy())))
    }

    async fn list_descriptors(
        &self,
        request: Request<pb::ListDescriptorsRequest>,
    ) -> Result<Response<pb::ListDescriptorsResponse>, Status> {
        let after = request.into_inner().after_range;
        let mut replicas = self.ready().await?.store.replicas_in(&KeyRange::all());
        replicas.retain(|replica| replica.descriptor.id.get() > after);
        replicas.sort_by_key(|replica| replica.descriptor.id);
        let page = replicas.iter().take(DESCRIPTORS_LISTED_MAX);
        let descriptors = page.map(|replica| pb::Descriptor::from(&replica.descriptor)).collect();
        Ok(Response::new(pb::ListDescriptorsResponse { descriptors }))
    }

    async fn adopt_generation(&self, request: Request<pb::MetaGeneration>) -> Result<Response<pb::WitnessReport>, Status> {
        let sender = request.extensions().get::<Principal>().cloned().unwrap_or_default();
        let pb::MetaGeneration { cluster_id, number, addresses } = request.into_inner();
        self.check_cluster(cluster_id)?;
        let [address] = addresses.as_slice() else {
            return Err(Status::invalid_argument("a generation begins with one member"));
        };
        let ready = self.ready().await?;
        self.check_adoption(number, address)?;
        let value = format!("{number} at {address}");
        sender.audit(AuditKind::Setting, &[("name", "meta.generation"), ("value", value.as_str())]);
        self.witness.generation.learn(number, &addresses);
        ready.meta.forget_leader();
        self.witness.store_generation().await.map_err(|e| Status::unavailable(e.to_string()))?;
        // Only now are the marks final: the node takes nothing from older generations any more.
        Ok(self.report(ready))
    }

    async fn compare_generation(&self, request: Request<pb::MetaGeneration>) -> Result<Response<pb::MetaGeneration>, Status> {
        let pb::MetaGeneration { cluster_id, number, addresses } = request.into_inner();
        self.check_cluster(cluster_id)?;
        self.witness.generation.learn(number, &addresses);
        Ok(Response::new(pb::MetaGeneration { cluster_id, ..self.witness.generation.get() }))
    }
}
