//! The steps of a merge, as the leader of the meta service orders them: it may be replaced or delayed between them.

use super::chosen_range::ChosenRange;
use super::leadership::Leadership;
use super::node::{Node, succeeded};
use super::quiet_cluster::QuietCluster;
use fastrand::Rng;
use isotherm_proto::internal::merge_service_client::MergeServiceClient;
use isotherm_proto::internal::{
    AbsorbRequest, AwaitFrozenRequest, FenceRequest, FreezeRequest, MergeStepResponse, ThawRequest,
};
use isotherm_transport::Channel;
use isotherm_types::{Key, RangeDescriptor};

/// A merge of two neighbours with leaders on different nodes. The right range is frozen.
pub struct Merge<'a> {
    pub left: RangeDescriptor,
    pub left_leader: &'a Node,
    /// The right range before it was frozen.
    right: RangeDescriptor,
    /// The same range, frozen.
    pub frozen: RangeDescriptor,
    pub right_leader: &'a Node,
    /// A key of the right range.
    pub key: Key,
}

fn merges(node: &Node) -> MergeServiceClient<Channel> {
    MergeServiceClient::new(node.channel.clone())
}

/// The range after a step, unless the step was refused.
fn range_after(response: MergeStepResponse) -> Option<RangeDescriptor> {
    response.descriptor.filter(|_| response.error.is_none())?.try_into().ok()
}

impl<'a> Merge<'a> {
    /// Splits a range and freezes its right half, on all nodes, to be absorbed by the left one.
    pub async fn begin(cluster: &'a QuietCluster<'_>, rng: &mut Rng) -> Option<Self> {
        let chosen = ChosenRange::choose(cluster, rng).await?;
        let halves = cluster.client.admin().split(chosen.middle.clone()).await.ok()?;
        let left = halves.into_iter().next()?;
        let ChosenRange { leader: left_leader, followers: [right_leader, _], .. } = chosen;
        let (nodes, key) = (chosen.nodes(), chosen.key.clone());
        let right = Leadership::transfer(&nodes, &key, right_leader).await?.range;
        // From the first read of a leadership on, a lease is sufficient.
        right_leader.read(&right, &key, None).await?;
        let request = FreezeRequest {
            range_id: right.id.get(),
            epoch: Some(right.epoch.into()),
            into: left.id.get(),
            into_epoch: Some(left.epoch.into()),
        };
        let response = succeeded(merges(right_leader).freeze(request)).await?.into_inner();
        let frozen = range_after(response)?;
        for node in nodes {
            let (range_id, version) = (right.id.get(), frozen.epoch.version);
            let request = AwaitFrozenRequest { range_id, version };
            let response = succeeded(merges(node).await_frozen(request)).await?.into_inner();
            if response.error.is_some() {
                return None;
            }
        }
        Some(Self { left, left_leader, right, frozen, right_leader, key })
    }

    /// Has the left range absorb the right one, and returns it.
    pub async fn absorb(&self) -> Option<RangeDescriptor> {
        let request = AbsorbRequest {
            range_id: self.left.id.get(),
            epoch: Some(self.left.epoch.into()),
            right: self.right.id.get(),
        };
        let response = succeeded(merges(self.left_leader).absorb(request)).await?;
        range_after(response.into_inner())
    }

    /// Cancels the merge. Returns whether that is done, or came too late; otherwise it must be repeated.
    pub async fn cancel(&self) -> bool {
        let request = FenceRequest {
            range_id: self.left.id.get(),
            epoch: Some(self.left.epoch.into()),
            right: self.right.id.get(),
        };
        let fenced = succeeded(merges(self.left_leader).fence(request)).await;
        let Some(fenced) = fenced.map(|response| response.into_inner()) else { return false };
        if fenced.error.is_some() || fenced.absorbed {
            return fenced.absorbed;
        }
        let request = ThawRequest {
            range_id: self.right.id.get(),
            epoch: Some(self.right.epoch.into()),
            into: self.left.id.get(),
            into_epoch: Some(self.left.epoch.into()),
        };
        let thawed = succeeded(merges(self.right_leader).thaw(request)).await;
        thawed.is_some_and(|response| response.into_inner().error.is_none())
    }
}
