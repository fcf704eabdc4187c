//! What members and nodes measure about their links and disks, and the verdicts of the meta leader.

use super::Admin;
use super::members::MembersCall;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::NodeId;
use isotherm_types::health::HealthReport;
use std::collections::BTreeMap;
use std::time::Duration;

/// The links and disks of a cluster in the last seconds.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HealthView {
    /// The members of the meta service, by id. Their peers are members.
    pub members: Vec<ProcessHealth>,
    /// The nodes that are not decommissioned, by id. Their peers are nodes.
    pub nodes: Vec<ProcessHealth>,
}

/// The links and the disk of one member or node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessHealth {
    /// The id of the member or node.
    pub id: NodeId,
    /// Why others should lead in its place: `slow-disk`, `slow-links`, `broken-link`, `unreachable` or `recovering`. Newer
    /// clusters may have further words.
    pub impairment: Option<String>,
    /// The usual time of a sync of its log. `None` without a report: it is down, is cut off from the meta leader, or has
    /// older software.
    pub sync: Option<Duration>,
    /// The part of a round trip that it may cause itself, because its tasks wait for a processor; `None` without a report.
    pub lag: Option<Duration>,
    /// The usual round trip to each peer that it pings; `None`: that peer does not answer.
    pub links: BTreeMap<NodeId, Option<Duration>>,
}

fn process(process: pb::ProcessHealth) -> ProcessHealth {
    let report = process.report.map(HealthReport::from);
    ProcessHealth {
        id: NodeId(process.id),
        impairment: Some(process.impairment).filter(|word| !word.is_empty()),
        sync: report.as_ref().map(|report| report.sync),
        lag: report.as_ref().map(|report| report.lag),
        links: report.map(|report| report.links).unwrap_or_default(),
    }
}

impl Admin<'_> {
    /// Which process reaches which, how fast, and how fast its disk syncs. [`Self::health`] has the problems and warnings
    /// that follow from it.
    pub async fn health_view(&self) -> Result<HealthView, ClientError> {
        let health = self.ask_members(MembersCall::Health).await?.health;
        Ok(HealthView {
            members: health.members.into_iter().map(process).collect(),
            nodes: health.nodes.into_iter().map(process).collect(),
        })
    }
}
