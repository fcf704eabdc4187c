//! The ranges in the map of the meta service.

use super::{Admin, RangeLoad};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId};

/// Most ranges in one page of a list.
const PAGE_RANGES: u32 = 1000;

/// One range in the map of the meta service.
#[derive(Debug, Clone, PartialEq)]
pub struct RangeLocation {
    /// Span, epoch and replicas of the range.
    pub descriptor: RangeDescriptor,
    /// Node of the leader, if it is known.
    pub leader: Option<NodeId>,
    /// Replicas from which the leader gets responses.
    pub live_replicas: Vec<ReplicaId>,
    /// Approximate size on disk.
    pub size_bytes: u64,
    /// Load at the leader, without sampled keys.
    pub load: RangeLoad,
}

/// The descriptor in a response.
pub(super) fn present(descriptor: Option<pb::Descriptor>) -> Result<RangeDescriptor, ClientError> {
    let missing = || ClientError::new(ErrorKind::Internal, "the response has no range descriptor");
    Ok(descriptor.ok_or_else(missing)?.try_into()?)
}

impl TryFrom<pb::RangeLocation> for RangeLocation {
    type Error = ClientError;

    fn try_from(location: pb::RangeLocation) -> Result<Self, ClientError> {
        Ok(Self {
            descriptor: present(location.descriptor)?,
            leader: Some(NodeId(location.leader_node)).filter(|n| n.get() != 0),
            live_replicas: location.live_replicas.into_iter().map(ReplicaId).collect(),
            size_bytes: location.size_bytes,
            load: location.load.map(RangeLoad::from).unwrap_or_default(),
        })
    }
}

impl Admin<'_> {
    /// Every range that overlaps `span`, in key order.
    pub async fn ranges(&self, span: &KeyRange) -> Result<Vec<RangeLocation>, ClientError> {
        self.first_ranges(span, usize::MAX).await
    }

    /// The first ranges that overlap `span`, in key order: all of them if there are fewer than `count`, otherwise at
    /// least `count`.
    pub fn first_ranges<'a>(
        &'a self,
        span: &'a KeyRange,
        count: usize,
    ) -> BoxFuture<'a, Result<Vec<RangeLocation>, ClientError>> {
        Box::pin(self.list_ranges(span, count))
    }

    async fn list_ranges(
        &self,
        span: &KeyRange,
        count: usize,
    ) -> Result<Vec<RangeLocation>, ClientError> {
        let mut found: Vec<RangeLocation> = Vec::new();
        let mut from = span.start().clone();
        while found.len() < count {
            let Ok(left) = KeyRange::new(from.clone(), span.end().clone()) else { break };
            let request = pb::GetRangesRequest {
                span: Some((&left).into()),
                limit: PAGE_RANGES,
                range_id: 0,
                cluster_id: self.connection.router.cluster(),
            };
            let page = self.read_meta().get_ranges(request.clone()).await?.ranges;
            let is_empty = page.is_empty();
            for range in page {
                found.push(range.try_into()?);
            }
            let end = found.last().map(|r| r.descriptor.span.end().clone());
            match end.filter(|end| !end.is_empty() && !is_empty) {
                Some(end) => from = end,
                None => break,
            }
        }
        Ok(found)
    }

    /// The range with this id.
    pub async fn range(&self, id: RangeId) -> Result<RangeLocation, ClientError> {
        let request = pb::GetRangesRequest {
            span: None,
            limit: 1,
            range_id: id.get(),
            cluster_id: self.connection.router.cluster(),
        };
        let found = self.read_meta().get_ranges(request).await?.ranges.into_iter().next();
        let none = || ClientError::new(ErrorKind::NotFound, format!("there is no range {id}"));
        found.ok_or_else(none)?.try_into()
    }

    /// The range that holds `key`.
    pub async fn range_of_key(&self, key: &[u8]) -> Result<RangeLocation, ClientError> {
        let found = self.ranges(&KeyRange::point(key)).await?.into_iter().next();
        found.ok_or_else(|| ClientError::new(ErrorKind::NotFound, "the cluster has no ranges yet"))
    }
}
