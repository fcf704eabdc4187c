//! The hottest ranges of the cluster.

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

impl Admin<'_> {
    /// The hottest ranges, the hottest first. `limit` 0: twenty ranges.
    pub async fn hot(&self, limit: u32) -> Result<Vec<HotRange>, ClientError> {
        Ok(self.hot_with_waits(limit).await?.0)
    }

    /// Like [`Self::hot`], and up to 16 ranges with unfinished transactions, the oldest first.
    pub async fn hot_with_waits(
        &self,
        limit: u32,
    ) -> Result<(Vec<HotRange>, Vec<TransactionWaits>), ClientError> {
        let response = ask_meta!(self, hot, pb::HotRequest { limit })?;
        let hot = response.ranges.into_iter().map(|range| HotRange {
            range: RangeId(range.range_id),
            start: range.start,
            end: range.end,
            leader: Some(NodeId(range.leader_node)).filter(|node| node.get() != 0),
            load: range.load.map(RangeLoad::from).unwrap_or_default(),
            decision: range.decision.map(Decision::from),
        });
        Ok((hot.collect(), waits_of(response.waits)))
    }
}
