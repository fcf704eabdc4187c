//! What the nodes do over time, and what takes most of the time of requests now.

use super::Admin;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::activity::Figures;
use isotherm_types::{Key, NodeId, RangeId};
use std::collections::BTreeMap;

/// The figures of the nodes over time, and what has happened to the cluster, both in the order of time.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct ActivityHistory {
    /// The figures. Older columns stand for longer intervals.
    pub columns: Vec<ActivityColumn>,
    /// Failures, elections and operations.
    pub events: Vec<ClusterEvent>,
}

/// What the nodes did during one interval.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ActivityColumn {
    /// End of the interval, in milliseconds since 1970.
    pub ends_ms: u64,
    /// Length of the interval.
    pub seconds: u32,
    /// All nodes together.
    pub cluster: Figures,
    /// The nodes that have reported; of more than 64, the slowest.
    pub nodes: BTreeMap<NodeId, Figures>,
    /// The keys that caused much of the load of their ranges, the hottest first.
    pub hot: Vec<HotPrefix>,
}

/// A key, or all keys with a prefix, and their load.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct HotPrefix {
    /// Their range.
    pub range: RangeId,
    /// What they begin with.
    pub prefix: Key,
    /// The prefix is a whole key, which has all of this load.
    pub is_key: bool,
    /// Their part of the load of the range, from 0 to 1.
    pub share: f32,
    /// CPU at the leader, in cores.
    pub cores: f32,
}

/// Something that has happened to the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterEvent {
    /// When it was noticed, in milliseconds since 1970.
    pub at_ms: u64,
    /// `failure`, `recovery`, `election`, `operation`, `scheduler`, or a word of a later release.
    pub kind: String,
    /// The node that it concerns, if that is a single one.
    pub node: Option<NodeId>,
    /// What has happened.
    pub text: String,
}

/// What takes most of the time of requests now.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The most important first. There is at least one.
    pub findings: Vec<Finding>,
    /// All nodes together, in the last five seconds.
    pub cluster: Figures,
    /// The nodes that have reported in that time.
    pub nodes: BTreeMap<NodeId, Figures>,
}

/// Something that takes much of the time of requests.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// A word such as `slow_disk` or `hot_key`; `none` if nothing is slow, and `unknown` if there is too little to go by.
    pub cause: String,
    /// The cause as a sentence, with figures.
    pub what: String,
    /// What to do about it; empty: nothing.
    pub remedy: String,
    /// The node that it concerns most.
    pub node: Option<NodeId>,
    /// The range that it concerns.
    pub range: Option<RangeId>,
    /// The key that it concerns.
    pub key: Option<Key>,
}

impl From<pb::ActivityColumn> for ActivityColumn {
    fn from(column: pb::ActivityColumn) -> Self {
        let hot = |pb::HotPrefix { range_id, prefix, is_key, share, cores }| HotPrefix {
            range: RangeId(range_id),
            prefix,
            is_key,
            share,
            cores,
        };
        Self {
            ends_ms: column.ends_ms,
            seconds: column.seconds,
            cluster: column.cluster.unwrap_or_default().into(),
            nodes: column.nodes.into_iter().map(Into::into).collect(),
            hot: column.hot.into_iter().map(hot).collect(),
        }
    }
}

impl From<pb::ClusterEvent> for ClusterEvent {
    fn from(pb::ClusterEvent { at_ms, kind, node_id, text }: pb::ClusterEvent) -> Self {
        Self { at_ms, kind, node: (node_id != 0).then_some(NodeId(node_id)), text }
    }
}

impl From<pb::Finding> for Finding {
    fn from(pb::Finding { cause, what, remedy, node_id, range_id, key }: pb::Finding) -> Self {
        Self {
            cause,
            what,
            remedy,
            node: (node_id != 0).then_some(NodeId(node_id)),
            range: (range_id != 0).then_some(RangeId(range_id)),
            key: Some(key).filter(|key| !key.is_empty()),
        }
    }
}

impl Admin<'_> {
    /// The figures of the nodes and the events after `after_ms` (in milliseconds since 1970), for at most two days.
    pub async fn activity_history(&self, after_ms: u64) -> Result<ActivityHistory, ClientError> {
        let (mut history, mut after_ms) = (ActivityHistory::default(), after_ms);
        loop {
            let page =
                self.read_meta().activity_history(pb::ActivityHistoryRequest { after_ms }).await?;
            history.columns.extend(page.columns.into_iter().map(ActivityColumn::from));
            history.events.extend(page.events.into_iter().map(ClusterEvent::from));
            match history.columns.last() {
                Some(last) if page.has_more && last.ends_ms > after_ms => after_ms = last.ends_ms,
                _ => return Ok(history),
            }
        }
    }

    /// What has taken most of the time of requests in the last five seconds, and what to do about it.
    pub async fn diagnose(&self) -> Result<Diagnosis, ClientError> {
        let response = self.read_meta().diagnose(pb::DiagnoseRequest {}).await?;
        Ok(Diagnosis {
            findings: response.findings.into_iter().map(Finding::from).collect(),
            cluster: response.cluster.unwrap_or_default().into(),
            nodes: response.nodes.into_iter().map(Into::into).collect(),
        })
    }
}
