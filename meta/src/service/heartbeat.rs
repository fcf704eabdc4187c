//! Heartbeats: a node reports its replicas and gets instructions.

use super::addresses::{cluster_named, node_addresses};
use super::catalog::update_for;
use super::error::invalid;
use super::first_within::first_within;
use super::grpc::Service;
use super::loads;
use super::waits::received_waits;
use crate::registry::{HEARTBEAT, Heartbeat, LeaderReport, NodeReport, ReplicaReport, StuckJob};
use crate::state::{MetaState, Revision, SEED_NUMBER};
use isotherm_proto::internal as pb;
use isotherm_proto::{ConvertError, WireError};
use isotherm_types::activity::Tallies;
use isotherm_types::limits::{
    DAMAGED_RANGES_MAX, REMOVED_BYTES_MAX, REPLICAS_MAX, SPLIT_KEYS_MAX, cut_to,
};
use isotherm_types::{ClusterVersion, Incarnation, NodeId, RangeDescriptor, RangeId, ReplicaId};

/// Maximum characters of a damage description. The rest is cut off.
const DAMAGE_CHARS_MAX: usize = 300;

fn replica_report(node: NodeId, report: pb::RangeReport) -> Result<ReplicaReport, WireError> {
    for (what, n, max) in [
        ("split_children", report.split_children.len(), SPLIT_KEYS_MAX),
        ("live_replicas", report.live_replicas.len(), REPLICAS_MAX),
        ("catching_up", report.catching_up.len(), REPLICAS_MAX),
    ] {
        if n > max {
            return Err(invalid(format!(
                "a range report: field {what} has {n}: the limit is {max}"
            )));
        }
    }
    let convert = || -> Result<(RangeDescriptor, Vec<RangeDescriptor>), ConvertError> {
        let own = report.descriptor.ok_or(ConvertError::Missing("descriptor"))?.try_into()?;
        let children = report.split_children.into_iter().map(TryInto::try_into);
        Ok((own, children.collect::<Result<_, _>>()?))
    };
    let (descriptor, children) = convert().map_err(|e| invalid(format!("a range report: {e}")))?;
    let replica = match ReplicaId(report.replica_id) {
        ReplicaId(0) => descriptor.replica_on(node).map_or(ReplicaId(0), |r| r.id),
        reported => reported,
    };
    let led = report.is_leader.then(|| LeaderReport {
        node,
        term: report.term,
        replica,
        live: report.live_replicas.into_iter().map(ReplicaId).collect(),
        catching_up: report.catching_up.into_iter().map(ReplicaId).collect(),
        size_bytes: report.size_bytes,
        history_bytes: report.history_bytes,
        is_established: report.is_established,
        frozen_into: report
            .frozen_into_epoch
            .map(|epoch| (RangeId(report.frozen_into), epoch.into())),
    });
    Ok(ReplicaReport { replica, term: report.term, led, descriptor, children })
}

fn stuck_job(job: pb::StuckJob) -> StuckJob {
    let pb::StuckJob { mut class, mut user, seconds, blocks_all } = job;
    cut_to(&mut class, Tallies::NAME_BYTES_MAX);
    cut_to(&mut user, Tallies::NAME_BYTES_MAX);
    StuckJob { class, user, seconds, blocks_all }
}

fn node_report(request: pb::HeartbeatRequest) -> Result<NodeReport, WireError> {
    let node = NodeId(request.node_id);
    let heartbeat = Heartbeat {
        replicas: request.replicas,
        leaders: request.leaders,
        disk_total_bytes: request.disk_total_bytes,
        disk_free_bytes: request.disk_free_bytes,
        read_only: request.read_only,
        draining: request.draining,
        seeded: request.seeded,
        load: request.load,
        capacity_cores: request.capacity_cores,
        machine: request.machine.and_then(loads::received_pool),
        quota: request.quota.and_then(loads::received_pool),
        requests: request.requests.map(loads::received_rates),
        columns: request.columns.map(loads::received_columns).unwrap_or_default(),
        supports: ClusterVersion::from_wire(request.supports_version),
        replicas_behind: request.replicas_behind,
        knows: ClusterVersion::from_wire(request.knows_version),
        log_synced: request.log_synced,
        scripts_refused: request.scripts_refused,
        memory_bytes: request.memory_bytes,
        data_dir_bytes: request.data_dir_bytes,
        log_waiting_ms: request.log_waiting_ms,
        disk_growth_bytes_per_second: request.disk_growth_bytes_per_second,
        certificate_until: request.certificate_until,
        damaged_files: request.damaged_files,
        repair_waits: request.repair_waits,
    };
    let replicas = request.reports.into_iter().map(|report| replica_report(node, report));
    let damaged = request.damaged_ranges.into_iter().take(DAMAGED_RANGES_MAX);
    Ok(NodeReport {
        node,
        incarnation: Incarnation(request.incarnation),
        heartbeat,
        replicas: replicas.collect::<Result<_, _>>()?,
        loads: request.loads.into_iter().map(loads::received).collect(),
        gone: request.gone.into_iter().map(RangeId).collect(),
        damaged: damaged.map(RangeId).collect(),
        waits: received_waits(&request.waits),
        activity: request.activity.map(Into::into),
        health: request.health.map(Into::into),
        stuck_job: request.stuck_job.map(stuck_job),
    })
}

/// The copy for a node that has the revision `known`; `None` if that is current.
fn copy_for(state: &MetaState, known: u64) -> Option<pb::MetaCopy> {
    let Revision { generation, number } = state.revision();
    let is_due = state.version() >= ClusterVersion::META_COPIES && number != known;
    is_due.then(|| pb::MetaCopy { generation, revision: number, state: state.to_copy().into() })
}

impl Service {
    /// Handles a heartbeat. Before the sender is refused, a quorum confirms that this member leads.
    pub(crate) async fn heartbeat_confirmed(
        &self,
        request: pb::HeartbeatRequest,
    ) -> Result<pb::HeartbeatResponse, WireError> {
        self.parts.meta.leading()?;
        self.learn_from_heartbeat(&request).await?;
        if self.check_sender(&request).is_err() {
            self.parts.meta.ensure_leading().await?;
        }
        self.heartbeat(request)
    }

    fn check_sender(&self, request: &pb::HeartbeatRequest) -> Result<(), WireError> {
        let (node, incarnation) = (NodeId(request.node_id), Incarnation(request.incarnation));
        let cluster = cluster_named(request.cluster_id);
        Ok(self.parts.nodes.check_sender(cluster, node, incarnation)?)
    }

    pub(crate) fn heartbeat(
        &self,
        request: pb::HeartbeatRequest,
    ) -> Result<pb::HeartbeatResponse, WireError> {
        self.parts.meta.leading()?;
        self.check_sender(&request)?;
        let (node, seeded) = (NodeId(request.node_id), request.seeded);
        let (digest, revision) = (request.catalog_digest.clone(), request.copy_revision);
        let report_all = self.parts.nodes.heartbeat(node_report(request)?)?;
        Ok(self.heartbeat_response(node, seeded, report_all, &digest, revision))
    }

    fn heartbeat_response(
        &self,
        node: NodeId,
        seeded: u64,
        report_all: bool,
        catalog_digest: &[u8],
        copy_revision: Option<u64>,
    ) -> pb::HeartbeatResponse {
        // Before the state: a response with a version from before the catalog has the users in its settings.
        let settings = self.parts.meta.settings();
        let view = self.parts.registry.view();
        let seed_number = if view.state.is_bootstrapped() { SEED_NUMBER } else { 0 };
        let seeds = (seeded < seed_number).then(|| view.state.seeds_of(node));
        let removed = view.removed_from(node).into_iter().map(pb::Descriptor::from);
        pb::HeartbeatResponse {
            error: None,
            seed: seeds.into_iter().flatten().map(Into::into).collect(),
            seed_number,
            member_table: Some(self.parts.meta.member_table().into()),
            nodes: node_addresses(&view.state),
            heartbeat_ms: u64::try_from(HEARTBEAT.as_millis()).unwrap_or(u64::MAX),
            settings: settings
                .iter()
                .map(|(d, value)| (d.name.to_owned(), value))
                .chain(settings.named().map(|(name, value)| (name.clone(), value.clone())))
                .collect(),
            catalog: update_for(&view.state, catalog_digest),
            copy: copy_revision.and_then(|known| copy_for(&view.state, known)),
            safe_point: view.state.safe_point().get(),
            high_water: Some(self.parts.high_water_check.marks_for(node, &view.state).into()),
            report_all,
            removed: first_within(removed, REMOVED_BYTES_MAX),
            cluster_version: view.state.version().to_wire(),
        }
    }

    pub(crate) fn report_damage(
        &self,
        request: pb::ReportDamageRequest,
    ) -> Result<pb::ReportDamageResponse, WireError> {
        self.parts.meta.leading()?;
        self.parts.meta.check_cluster(cluster_named(request.cluster_id))?;
        let what = request.what.chars().take(DAMAGE_CHARS_MAX).collect();
        self.parts.nodes.report_damage(NodeId(request.node_id), what)?;
        Ok(pb::ReportDamageResponse { error: None })
    }
}
