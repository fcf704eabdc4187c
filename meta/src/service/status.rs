//! RPCs for the status of the cluster and its nodes.

use super::addresses::member_list;
use super::grpc::Service;
use super::waits::wait_messages;
use super::zones::{member_zones, zones_message};
use crate::registry::{NodeState, View};
use crate::replica_progress::ReplicaProgress;
use crate::state::NodeIntent;
use crate::warnings::warnings;
use crate::zones::ZoneReport;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::limits::cut_text;
use isotherm_types::{ClusterId, NodeId};
use std::collections::HashMap;

fn node_status(id: NodeId, view: &View<'_>, state: NodeState) -> pb::NodeStatus {
    let (details, intent) = (&view.state.nodes()[&id].details, view.state.intent(id));
    let heartbeat = view.reports.nodes.heartbeat(id);
    let silent = heartbeat.map(|(at, _)| view.now.saturating_duration_since(at));
    let numbers = heartbeat.map(|(_, h)| h).unwrap_or_default();
    pb::NodeStatus {
        id: id.get(),
        address: details.address.clone(),
        http_address: details.http_address.clone(),
        // The process of a decommissioned node need not run.
        state: match intent {
            NodeIntent::Decommissioned => intent.to_string(),
            _ => state.to_string(),
        },
        // An excluded node never reported that it has none.
        replicas: if intent == NodeIntent::Decommissioned { 0 } else { numbers.replicas },
        // A node that is down leads nothing, whatever it reported last.
        leaders: if state.counts_as_alive() { numbers.leaders } else { 0 },
        labels: details.labels.clone().into_iter().collect(),
        last_heartbeat_ms_ago: silent
            .map_or(0, |silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
        disk_total_bytes: numbers.disk_total_bytes,
        disk_free_bytes: numbers.disk_free_bytes,
        load: numbers.load,
        version: details.version.clone(),
        intent: intent.to_string(),
        capacity_cores: numbers.capacity_cores,
    }
}

fn node_list(view: &View<'_>, states: &HashMap<NodeId, NodeState>) -> Vec<pb::NodeStatus> {
    view.state.nodes().keys().map(|id| node_status(*id, view, states[id])).collect()
}

impl Service {
    pub(crate) fn list_nodes(&self) -> Result<pb::ListNodesResponse, WireError> {
        self.parts.meta.leading()?;
        let view = self.parts.registry.view();
        Ok(pb::ListNodesResponse { error: None, nodes: node_list(&view, &view.node_states()) })
    }

    pub(crate) async fn status(&self) -> Result<pb::StatusResponse, WireError> {
        self.parts.meta.ensure_leading().await?;
        let not_voting = self.parts.voters.not_voting();
        let mut leaders = self.parts.dispatcher.leaders_summary().unwrap_or_default();
        cut_text(&mut leaders);
        let view = self.parts.registry.view();
        let states = view.node_states();
        let ranges = view.range_counts(&states);
        let progress = ReplicaProgress::of(&view.state);
        let clocks = self.parts.clocks.now_ms().into_iter();
        let zones = ZoneReport::of(&view, &self.parts.meta, &self.parts.roster, &not_voting);
        let mut warnings = warnings(
            &view,
            &self.parts.clocks,
            &self.parts.links,
            &self.parts.roster,
            self.parts.safe_point.oldest_read(),
        );
        warnings.extend(zones.iter().flat_map(ZoneReport::warnings));
        Ok(pb::StatusResponse {
            error: None,
            cluster_id: view.state.cluster().map_or(0, ClusterId::get),
            bootstrapped: view.state.is_bootstrapped(),
            problems: self.parts.problems.find(&view, &states, &ranges, &not_voting),
            warnings,
            leaders,
            zones: zones.map(zones_message),
            member_zones: member_zones(self.parts.roster.zones()),
            leader: self.parts.meta.me().get(),
            members: member_list(self.parts.meta.members()),
            nodes: node_list(&view, &states),
            ranges_total: ranges.total,
            ranges_unavailable: ranges.unavailable,
            ranges_under_replicated: ranges.under_replicated,
            clocks: clocks.map(|(id, unix_ms)| pb::MemberClock { id: id.get(), unix_ms }).collect(),
            waits: wait_messages(&view),
            redundancy: Some(pb::Redundancy {
                tolerated_node_failures: ranges.tolerated_failures,
                tolerated_member_failures: self.parts.voters.tolerated_failures(not_voting.len()),
                replicas_catching_up: ranges.catching_up,
                members_not_voting: not_voting.iter().map(|id| id.get()).collect(),
                replica_count: Some(pb::ReplicaCount {
                    configured: view.state.replica_count() as u64,
                    target: view.state.replicas_wanted() as u64,
                    ranges_done: progress.ranges_done,
                    to_add: progress.to_add,
                    to_remove: progress.to_remove,
                }),
            }),
        })
    }
}
