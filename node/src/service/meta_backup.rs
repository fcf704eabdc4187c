//! The RPCs by which the meta service is recovered from the nodes (ADR 0035).

use super::range::RangeRpc;
use super::ready::{Ready, other_cluster};
use crate::high_water::HighWaterRecord;
use crate::meta_backup::{MetaBackup, revision_of};
use isotherm_net::AuditKind;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::witness_service_server::WitnessService;
use isotherm_transport::{MetaLink, Principal, check_reachable};
use isotherm_types::limits::{
    ADDRESS_BYTES_MAX, ADMIN_TIMEOUT, DESCRIPTORS_LISTED_MAX, MEMBERS_MAX, REMOVED_MEMBERS_MAX,
};
use isotherm_types::{ClusterId, HighWater, KeyRange};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Request, Response, Status};

const START_POLL: Duration = Duration::from_millis(50);

/// Serves the metadata backup of this node. The service is `WitnessService` on the wire.
pub struct MetaBackupRpc {
    pub cluster: ClusterId,
    pub ranges: RangeRpc,
    pub meta: Arc<MetaLink>,
    pub meta_backup: Arc<MetaBackup>,
    pub high_water: HighWaterRecord,
}

impl MetaBackupRpc {
    /// Waits for the store, so that a node that is starting does not count as lost.
    async fn ready(&self) -> Result<&Ready, Status> {
        let deadline = Instant::now() + ADMIN_TIMEOUT;
        while self.ranges.0.get().is_none() && Instant::now() < deadline {
            tokio::time::sleep(START_POLL).await;
        }
        self.ranges.0.get().ok_or_else(|| Status::unavailable("this node is still starting"))
    }

    fn checked_table(&self, named: pb::MetaGeneration) -> Result<pb::MemberTable, Status> {
        if named.cluster_id != self.cluster.get() {
            return Err(
                other_cluster(self.cluster, ClusterId(named.cluster_id)).into_detailed_status()
            );
        }
        let is_address = |at: &str| at.len() <= ADDRESS_BYTES_MAX && check_reachable(at).is_ok();
        let is_valid = |table: &pb::MemberTable| {
            table.members.len() <= MEMBERS_MAX
                && table.removed.len() <= REMOVED_MEMBERS_MAX
                && table.members.iter().all(|member| is_address(&member.address))
        };
        named
            .table
            .filter(is_valid)
            .ok_or_else(|| Status::invalid_argument("the members are not valid"))
    }

    fn report(&self, ready: &Ready) -> Response<pb::WitnessReport> {
        let (copy_generation, copy_revision) = revision_of(&self.meta_backup.copy());
        let own = HighWater::of_start(ready.me, ready.incarnations.own());
        Response::new(pb::WitnessReport {
            cluster_id: self.cluster.get(),
            node_id: ready.me.get(),
            generation: self.meta.generation().number(),
            copy_generation,
            copy_revision,
            silence_ms: u64::try_from(self.meta_backup.silence().as_millis()).unwrap_or(u64::MAX),
            high_water: Some(self.high_water.with_received().join(own).into()),
            safe_point: ready.store.safe_point().get(),
        })
    }

    fn check_adoption(&self, table: &pb::MemberTable) -> Result<(), Status> {
        let known = self.meta.members();
        if *table == known {
            // Another node has passed it on already.
            return Ok(());
        }
        if table.generation <= known.generation {
            return Err(Status::failed_precondition(
                "another recovery has reached this node meanwhile",
            ));
        }
        if self.meta_backup.is_served() {
            return Err(Status::failed_precondition("the meta service responds to this node"));
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl WitnessService for MetaBackupRpc {
    async fn read_witness(
        &self,
        _: Request<pb::ReadWitnessRequest>,
    ) -> Result<Response<pb::WitnessReport>, Status> {
        Ok(self.report(self.ready().await?))
    }

    async fn read_meta_copy(
        &self,
        _: Request<pb::ReadWitnessRequest>,
    ) -> Result<Response<pb::KeptMetaCopy>, Status> {
        Ok(Response::new(Arc::unwrap_or_clone(self.meta_backup.copy())))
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

    async fn adopt_generation(
        &self,
        request: Request<pb::MetaGeneration>,
    ) -> Result<Response<pb::WitnessReport>, Status> {
        let sender = Principal::of(&request);
        let table = self.checked_table(request.into_inner())?;
        let [member] = table.members.as_slice() else {
            return Err(Status::invalid_argument("a generation begins with one member"));
        };
        let ready = self.ready().await?;
        self.check_adoption(&table)?;
        let value = format!("{} at {}", table.generation, member.address);
        sender.audit(AuditKind::Setting, &[("name", "meta.generation"), ("value", value.as_str())]);
        tracing::warn!(
            generation = value,
            "the meta service is being recovered: its former members are refused"
        );
        self.meta.learn_members(table.clone());
        self.meta_backup
            .store_generation(&table)
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?;
        // Only now are the marks final: the node takes nothing from older generations any more.
        Ok(self.report(ready))
    }

    async fn compare_generation(
        &self,
        request: Request<pb::MetaGeneration>,
    ) -> Result<Response<pb::MetaGeneration>, Status> {
        let table = self.checked_table(request.into_inner())?;
        // Also after a mere change: all members that this node knows may have left while it was down.
        if table.revision > 0 {
            self.meta.learn_members(table);
        }
        Ok(Response::new(pb::MetaGeneration {
            cluster_id: self.cluster.get(),
            table: Some(self.meta.members()),
        }))
    }
}
