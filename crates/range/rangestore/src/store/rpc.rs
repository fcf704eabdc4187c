//! Receives the messages of other nodes: requests between stores, and those of openraft to a replica.

use super::Store;
use super::admin::{disable_voting, enable_voting, take_log_loss_report};
use super::columns::answer_wanted_columns;
use super::purge::answer_replicated;
use crate::context::{FreeSpace, StoreMethod, answer_vote_checks};
use crate::replica::{Instance, Replica};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use isotherm_raft::network::Method;
use isotherm_raft::{FrameHeader, FrameReceiver, FrameSink, FrameSource, SendError};
use isotherm_types::{NodeId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

const ORACLE_WAIT_MAX: Duration = Duration::from_millis(200);

impl Store {
    /// Handles a request of another store. An error is the reason of a refusal.
    async fn handle(
        self: &Arc<Self>,
        method: StoreMethod,
        from: NodeId,
        header: &FrameHeader,
        payload: &Bytes,
    ) -> Result<Bytes, String> {
        let done = |()| Bytes::new();
        match method {
            StoreMethod::Ready => match self.replica(header.range) {
                Some(_) => Ok(Bytes::new()),
                None => Err("this node has no replica of the range yet".into()),
            },
            StoreMethod::Campaign => {
                let replica = self.named(header)?;
                replica.campaign_for(header.from_replica, payload).await.map(done)
            }
            StoreMethod::Create => {
                // An own task, so that a timeout of the caller does not interrupt the creation.
                let (store, header, payload) = (self.clone(), *header, payload.clone());
                let create = async move { store.create_replica(from, &header, &payload).await };
                let created = self.ctx.tasks.spawn(create).await;
                created.unwrap_or_else(|e| Err(e.to_string())).map(done)
            }
            StoreMethod::Sleep => self.hibernator.take_sleep_orders(from, payload),
            StoreMethod::Wake => {
                let replica = self.replica(header.range);
                let replica = replica.ok_or("this node has no replica of the range")?;
                if replica.id != header.to_replica {
                    return Err("this replica does not lead".into());
                }
                replica.wake_by_order().map(done)
            }
            StoreMethod::Ping => self.liveness_watch.take_ping(from, payload),
            StoreMethod::SnapshotSlot => self.reserve_snapshot_slot(header),
            StoreMethod::Leads => match self.replica(header.range) {
                Some(replica) if replica.status().is_leader => Ok(Bytes::new()),
                _ => Err("this replica does not lead the range".into()),
            },
            StoreMethod::MayLead => {
                let replica = self.named(header)?;
                let is_cold =
                    !payload.is_empty() && replica.awaits_deadlines(self.recent_timestamp().await);
                let may_lead = !is_cold && replica.may_lead_now();
                Ok(Bytes::copy_from_slice(&[u8::from(may_lead)]))
            }
            StoreMethod::CheckVotes => answer_vote_checks(payload, |check| {
                let replica = self.replica(check.range).filter(|r| r.id == check.follower);
                replica.is_some_and(|replica| replica.has_voted_for(check.leadership))
            }),
            StoreMethod::AcceptsWrites => self.check_accepts_writes().await.map(done),
            StoreMethod::Started => {
                self.named(header)?.note_start_of(header.from_replica).await.map(done)
            }
            StoreMethod::DisableVoting => {
                let replica = self.named(header)?;
                disable_voting(&self.ctx, &replica).await.map(done)
            }
            StoreMethod::ReportLogLoss => {
                take_log_loss_report(&self.named(header)?, header.from_replica, payload);
                Ok(Bytes::new())
            }
            StoreMethod::EnableVoting => {
                let replica = self.named(header)?;
                enable_voting(&self.ctx, &replica, header.from_replica).await.map(done)
            }
            StoreMethod::CheckCopy => {
                let state = self.check_copy(self.named(header)?, payload.get(1..)).await;
                Ok(Bytes::copy_from_slice(&[state as u8]))
            }
            StoreMethod::Contention => Ok(self.admission.report()),
            StoreMethod::Replicated => answer_replicated(&self.replicas, payload),
            StoreMethod::WantedColumns => {
                answer_wanted_columns(&self.ctx, &self.replicas, payload).await
            }
            StoreMethod::TotalCopy => self.named(header)?.take_copy(payload.clone()).await,
            StoreMethod::FreeSpace => self.admin.take_free_space(from, payload).map(done),
            StoreMethod::SmallerSnapshot => {
                let leader = self.named(header)?;
                self.admin
                    .grant_smaller_snapshot(&leader, header.from_replica, payload)
                    .await
                    .map(done)
            }
            StoreMethod::Probe => match self.probe.is_responding().await {
                true => Ok(Bytes::new()),
                false => Err("the disk of this node does not respond".into()),
            },
        }
    }

    /// Requests a timestamp, because a node without writes does not notice that the meta service is unreachable.
    async fn check_accepts_writes(&self) -> Result<(), String> {
        if self.ctx.free_space() != FreeSpace::Enough {
            return Err("the disk of this node is full".into());
        }
        self.ctx.oracle.timestamp().await.map(drop).map_err(|error| error.to_string())
    }

    /// Waits only briefly for the oracle, because the caller has a time limit.
    async fn recent_timestamp(&self) -> Timestamp {
        let _ = tokio::time::timeout(ORACLE_WAIT_MAX, self.ctx.oracle.timestamp()).await;
        self.ctx.oracle.newest()
    }

    /// The replica that a request names.
    fn named(&self, header: &FrameHeader) -> Result<Arc<Replica>, String> {
        let replica = self.replica(header.range).filter(|r| r.id == header.to_replica);
        replica.ok_or_else(|| "this node does not have that replica".into())
    }

    fn reserve_snapshot_slot(&self, header: &FrameHeader) -> Result<Bytes, String> {
        self.check_accepts_snapshot(&self.addressee(header)?.0)?;
        if self.snapshot_slots.reserve(header.range, Instant::now()) {
            Ok(Bytes::new())
        } else {
            Err("other snapshots are being received".into())
        }
    }

    fn check_accepts_snapshot(&self, replica: &Replica) -> Result<(), String> {
        if self.ctx.free_space() != FreeSpace::Enough && !replica.expects_smaller_snapshot() {
            return Err("the disk of this node is nearly full".into());
        }
        // It would wait behind the entry that cannot be applied, and keep its slot.
        if replica.cannot_apply() {
            return Err("this replica is damaged".into());
        }
        if replica.is_installing_snapshot() {
            return Err("an earlier snapshot is being installed".into());
        }
        Ok(())
    }

    /// The replica that a frame of openraft is addressed to, and its instance.
    fn addressee(&self, header: &FrameHeader) -> Result<(Arc<Replica>, Arc<Instance>), String> {
        let Some(replica) = self.replica(header.range) else {
            return Err(format!("{} has no replica on this node", header.range));
        };
        let instance = replica.addressed_by(header)?;
        Ok((replica, instance))
    }
}

impl FrameReceiver for Store {
    fn call(
        self: Arc<Self>,
        from: NodeId,
        header: FrameHeader,
        payload: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            if let Some(method) = StoreMethod::from_number(header.method) {
                return self.handle(method, from, &header, &payload).await;
            }
            let method = Method::try_from(header.method)?;
            let (replica, instance) = self.addressee(&header)?;
            replica.serve_call(&instance, from, method, payload).await
        })
    }

    fn stream(
        self: Arc<Self>,
        _from: NodeId,
        header: FrameHeader,
        source: FrameSource,
        sink: FrameSink,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Ok((replica, instance)) = self.addressee(&header) {
                replica.serve_stream(&instance, source, sink).await;
            }
        })
    }

    fn snapshot(
        self: Arc<Self>,
        _from: NodeId,
        header: FrameHeader,
        chunks: BoxStream<'static, Result<Bytes, SendError>>,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            let (replica, instance) = self.addressee(&header)?;
            self.check_accepts_snapshot(&replica)?;
            let slot = self.snapshot_slots.take(header.range, Instant::now());
            let _slot = slot.ok_or("other snapshots are being received")?;
            replica.serve_snapshot(&instance, chunks).await
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::Cluster;
    use isotherm_types::{RangeId, ReplicaId};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn unknown_method_is_refused_with_the_known_text() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let header = FrameHeader { method: 199, ..StoreMethod::Ping.to_node() };
        let response = cluster.store(1).clone().call(NodeId(2), header, Bytes::new()).await;
        assert_eq!(response.unwrap_err(), "method 199 is not known here");
        let header = StoreMethod::Ready.between(RangeId(7), ReplicaId(1), ReplicaId(2));
        let response = cluster.store(1).clone().call(NodeId(2), header, Bytes::new()).await;
        assert_eq!(response.unwrap_err(), "this node has no replica of the range yet");
        cluster.stop().await;
    }
}
