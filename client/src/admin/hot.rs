//! The hottest ranges of the cluster.

use super::load::{HotKey, hot_keys_of};
use super::waits::{TransactionWaits, waits_of};
use super::{Admin, Decision, RangeLoad};
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::{Key, NodeId, RangeId};

/// A hot range.
#[derive(Debug, Clone, PartialEq)]
pub struct HotRange {
    /// Id of the range.
    pub range: RangeId,
    /// First key of the range.
    pub start: Key,
    /// Exclusive end of the range; empty: the end of the key space.
    pub end: Key,
    /// Node of the leader, if it is known.
    pub leader: Option<NodeId>,
    /// Load at the leader.
    pub load: RangeLoad,
    /// The newest decision about the range.
    pub decision: Option<Decision>,
}

/// What is hot in the cluster.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct HotReport {
    /// The hottest ranges, as [`Admin::hot`] returns them.
    pub ranges: Vec<HotRange>,
    /// The hot keys of these ranges. Within a range, the key with the highest demand is first.
    pub hot_keys: Vec<HotKey>,
    /// Up to 16 ranges with unfinished transactions, the oldest first.
    pub waits: Vec<TransactionWaits>,
}

impl Admin<'_> {
    /// The hottest ranges: first those with a [`HotKey`], then those that use the most CPU. `limit` 0: twenty ranges.
    pub async fn hot(&self, limit: u32) -> Result<Vec<HotRange>, ClientError> {
        Ok(self.hot_with_waits(limit).await?.0)
    }

    /// Like [`Self::hot`], and up to 16 ranges with unfinished transactions, the oldest first.
    pub async fn hot_with_waits(
        &self,
        limit: u32,
    ) -> Result<(Vec<HotRange>, Vec<TransactionWaits>), ClientError> {
        let report = self.hot_report(limit).await?;
        Ok((report.ranges, report.waits))
    }

    /// Like [`Self::hot_with_waits`], and the keys whose reads are shared through all nodes.
    pub async fn hot_report(&self, limit: u32) -> Result<HotReport, ClientError> {
        let response = self.read_meta().hot(pb::HotRequest { limit }).await?;
        let keys = |range: &pb::HotRange| hot_keys_of(RangeId(range.range_id), range.load.as_ref());
        let hot_keys = response.ranges.iter().flat_map(keys).collect();
        let hot = response.ranges.into_iter().map(|range| HotRange {
            range: RangeId(range.range_id),
            start: range.start,
            end: range.end,
            leader: Some(NodeId(range.leader_node)).filter(|node| node.get() != 0),
            load: range.load.map(RangeLoad::from).unwrap_or_default(),
            decision: range.decision.map(Decision::from),
        });
        Ok(HotReport { ranges: hot.collect(), hot_keys, waits: waits_of(response.waits) })
    }
}
