//! Requests to a node for what it knows of the meta service.

use crate::state::{MemberTable, MetaState, Revision};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::known_members_service_client::KnownMembersServiceClient;
use isotherm_proto::internal::witness_service_client::WitnessServiceClient;
use isotherm_transport::{Channel, channel};
use isotherm_types::limits::{ADMIN_RESPONSE_TIMEOUT, MESSAGE_BYTES_MAX, RANGES_MAX};
use isotherm_types::{ClusterId, HighWater, NodeId, RangeDescriptor, Timestamp};
use std::time::Duration;
use tonic::{Response, Status};

/// What a node knows of the meta service.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MetaBackupReport {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub generation: u64,
    /// The default if the node has no copy.
    pub copy: Revision,
    /// Time since the last response to a heartbeat, or since the start of the node.
    pub silence: Duration,
    pub marks: HighWater,
    pub safe_point: Timestamp,
}

fn received(report: pb::WitnessReport) -> MetaBackupReport {
    MetaBackupReport {
        cluster: ClusterId(report.cluster_id),
        node: NodeId(report.node_id),
        generation: report.generation,
        copy: Revision { generation: report.copy_generation, number: report.copy_revision },
        silence: Duration::from_millis(report.silence_ms),
        marks: report.high_water.unwrap_or_default().into(),
        safe_point: Timestamp(report.safe_point),
    }
}

async fn in_time<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    let response = tokio::time::timeout(ADMIN_RESPONSE_TIMEOUT, call).await;
    Ok(response.map_err(|_| Status::unavailable("no response in time"))??.into_inner())
}

/// Asks one node, with the credentials of this process.
pub(crate) struct MetaBackupClient(
    WitnessServiceClient<Channel>,
    KnownMembersServiceClient<Channel>,
);

impl MetaBackupClient {
    pub fn new(address: &str) -> Result<Self, Status> {
        let channel = channel(address).map_err(|e| Status::unavailable(e.to_string()))?;
        let members = KnownMembersServiceClient::new(channel.clone());
        Ok(Self(
            WitnessServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX),
            members,
        ))
    }

    pub async fn members(&self) -> Result<MemberTable, Status> {
        let known = in_time(self.1.clone().known_members(pb::KnownMembersRequest {})).await?;
        Ok(known.table.unwrap_or_default().into())
    }

    pub async fn report(&self) -> Result<MetaBackupReport, Status> {
        in_time(self.0.clone().read_witness(pb::ReadWitnessRequest {})).await.map(received)
    }

    pub async fn copy(&self) -> Result<MetaState, Status> {
        let kept = in_time(self.0.clone().read_meta_copy(pb::ReadWitnessRequest {})).await?;
        MetaState::from_copy(&kept.copy.unwrap_or_default().state, kept.catalog).map_err(|why| {
            Status::failed_precondition(format!("its copy of the state cannot be read: {why}"))
        })
    }

    pub async fn descriptors(&self) -> Result<Vec<RangeDescriptor>, Status> {
        let mut all: Vec<RangeDescriptor> = Vec::new();
        // A node may still have replicas of ranges that no longer exist.
        while all.len() <= 2 * RANGES_MAX {
            let request =
                pb::ListDescriptorsRequest { after_range: all.last().map_or(0, |d| d.id.get()) };
            let page = in_time(self.0.clone().list_descriptors(request)).await?.descriptors;
            if page.is_empty() {
                return Ok(all);
            }
            for descriptor in page {
                all.push(
                    RangeDescriptor::try_from(descriptor)
                        .map_err(|e| Status::internal(e.to_string()))?,
                );
            }
        }
        Err(Status::internal("it lists more ranges than a cluster can have"))
    }

    /// Has the node refuse all generations before that of `members`.
    pub async fn adopt(
        &self,
        cluster: ClusterId,
        members: &MemberTable,
    ) -> Result<MetaBackupReport, Status> {
        in_time(self.0.clone().adopt_generation(generation(cluster, members))).await.map(received)
    }

    /// Tells the node of `members`. Returns the newest generation that it knows.
    pub async fn compare(&self, cluster: ClusterId, members: &MemberTable) -> Result<u64, Status> {
        let known =
            in_time(self.0.clone().compare_generation(generation(cluster, members))).await?;
        Ok(known.table.map_or(0, |table| table.generation))
    }
}

fn generation(cluster: ClusterId, members: &MemberTable) -> pb::MetaGeneration {
    pb::MetaGeneration { cluster_id: cluster.get(), table: Some(members.clone().into()) }
}
