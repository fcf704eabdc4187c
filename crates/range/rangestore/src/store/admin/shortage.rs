//! What a node that is short of disk space asks of the leaders on other nodes (ADR 0039).
//!
//! * It announces its free space. A leader with more space would otherwise fill its followers until they accept no entries,
//!   and then no delete could be committed.
//! * A replica that has fallen behind cannot reach a delete through the entries before it. It asks for a snapshot as
//!   soon as that is smaller than its own rows.

use super::RangeAdmin;
use crate::context::{Floor, FreeSpace, StoreContext, StoreMethod};
use crate::replica::Replica;
use bytes::Bytes;
use futures::future::join_all;
use isotherm_types::{NodeId, ReplicaId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(500);
/// A smaller replica is not worth a request.
const REPLICA_BYTES_MIN: u64 = 256 << 10;

impl RangeAdmin {
    /// Tells other nodes whenever this one is short of disk space. Never returns.
    pub async fn report_disk_shortages(&self) {
        tokio::join!(self.announce_free_space(), self.request_smaller_snapshots());
    }

    async fn announce_free_space(&self) {
        let (ctx, mut announced) = (&self.ctx, FreeSpace::Enough);
        loop {
            tokio::time::sleep(ANNOUNCE_INTERVAL).await;
            let free_space = ctx.free_space();
            if free_space.max(std::mem::replace(&mut announced, free_space)) == FreeSpace::Enough {
                continue;
            }
            let mut nodes = BTreeSet::new();
            for replica in self.replicas.all() {
                nodes.extend(replica.descriptor().voters().map(|voter| voter.node));
            }
            nodes.remove(&ctx.node);
            let (header, payload) =
                (StoreMethod::FreeSpace.to_node(), Bytes::from(vec![free_space as u8]));
            let call = |node| ctx.sender.call(node, header, payload.clone(), ANNOUNCE_INTERVAL);
            // One that is lost is repeated, or the earlier one expires.
            join_all(nodes.into_iter().map(call)).await;
        }
    }

    async fn request_smaller_snapshots(&self) {
        loop {
            tokio::time::sleep(self.ctx.tuning.collect_interval).await;
            // An install would wait behind the entry that waits for space.
            let asks = self.ctx.free_space() != FreeSpace::Enough && !self.ctx.disk.is_starved();
            for replica in self.replicas.all() {
                if (asks || replica.expects_smaller_snapshot()) && !replica.is_receiving_snapshot()
                {
                    let is_granted = asks && self.request_smaller_snapshot(&replica).await;
                    replica.set_expects_smaller_snapshot(is_granted);
                }
            }
        }
    }

    /// Returns whether the leader will send one.
    async fn request_smaller_snapshot(&self, replica: &Replica) -> bool {
        let descriptor = replica.descriptor();
        let leader = replica.instance().and_then(|instance| instance.leader());
        let leader = leader.filter(|id| *id != replica.id).and_then(|id| descriptor.replica(id));
        let Some(leader) = leader else { return false };
        let own = size_of_replica(&self.ctx, replica).await;
        let bytes_max = (own / 4 * 3).min(self.ctx.disk.above(Floor::Margin));
        let payload = Bytes::copy_from_slice(&bytes_max.to_be_bytes());
        own >= REPLICA_BYTES_MIN
            && replica.request(leader, StoreMethod::SmallerSnapshot, payload).await.is_ok()
    }

    /// Handles [`StoreMethod::FreeSpace`].
    pub(crate) fn take_free_space(&self, from: NodeId, payload: &[u8]) -> Result<(), String> {
        let mut levels = [FreeSpace::Enough, FreeSpace::Little, FreeSpace::None].into_iter();
        let free_space = levels
            .find(|free_space| payload == [*free_space as u8])
            .ok_or("an unknown level of free space")?;
        self.ctx.peer_free_space.note(from, free_space);
        Ok(())
    }

    /// Handles [`StoreMethod::SmallerSnapshot`]: purges the next entry of `follower`, so that consensus sends a snapshot.
    pub(crate) async fn grant_smaller_snapshot(
        &self,
        leader: &Replica,
        follower: ReplicaId,
        payload: &[u8],
    ) -> Result<(), String> {
        let bytes_max = payload.try_into().map(u64::from_be_bytes);
        let bytes_max = bytes_max.map_err(|_| "a size has eight bytes")?;
        let instance = leader.instance().filter(|instance| instance.leadership().is_some());
        let matched = instance.ok_or("this replica does not lead")?.matched_index(follower);
        if leader.is_damaged() {
            // The follower may have the only good rows, and needs exactly these entries.
            return Err("this replica is damaged".into());
        }
        let durable = leader.durable_index();
        if matched >= Some(durable) {
            return Err("the follower is not behind".into());
        }
        if size_of_replica(&self.ctx, leader).await > bytes_max {
            return Err("the snapshot would be larger".into());
        }
        leader.purge_replicated(matched.map_or(durable, |matched| matched + 1)).await;
        Ok(())
    }
}

async fn size_of_replica(ctx: &Arc<StoreContext>, replica: &Replica) -> u64 {
    let (data, descriptor) = (ctx.data.clone(), replica.descriptor());
    let size = move || data.approximate_size_with_memory(&descriptor.span);
    // An error means that the process is ending.
    isotherm_task::blocking(size).await.unwrap_or(0)
}
