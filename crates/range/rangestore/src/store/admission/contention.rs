//! Whether other clients use this node, or a node that shares a range with it.
//!
//! Only a node that receives bulk writes asks the others, so there are no messages without them.

use crate::context::{StoreContext, StoreMethod};
use crate::store::replica_table::ReplicaTable;
use bytes::Bytes;
use futures::future::join_all;
use isotherm_proto::internal::StoreContention;
use isotherm_types::NodeId;
use prost::Message;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How long a request of another client counts.
const FOREGROUND_MS: u64 = 2000;
const ASK_INTERVAL_MS: u64 = 200;
/// How long the response of another node counts, and is awaited.
const RESPONSE_MS: u64 = 600;
/// How long the first bulk write waits for the responses.
const FIRST_WAIT: Duration = Duration::from_millis(50);

/// A time on the clock of the store, in milliseconds, until which something holds.
#[derive(Default)]
struct Until(AtomicU64);

impl Until {
    fn holds(&self, now: u64) -> bool {
        now < self.0.load(Ordering::Relaxed)
    }

    fn extend(&self, to: u64) {
        // Most calls only read, so that the cores share the cache line.
        if self.0.load(Ordering::Relaxed) < to {
            self.0.fetch_max(to, Ordering::Relaxed);
        }
    }
}

/// What bulk writes on this node compete with.
pub struct Contention {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    foreground: Until,
    peer_foreground: Until,
    peer_stall: Until,
    asked: Until,
    informed: Until,
}

impl Contention {
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Arc<Self> {
        Arc::new(Self {
            ctx: ctx.clone(),
            replicas: replicas.clone(),
            foreground: Until::default(),
            peer_foreground: Until::default(),
            peer_stall: Until::default(),
            asked: Until::default(),
            informed: Until::default(),
        })
    }

    pub fn note_foreground(&self) {
        self.foreground.extend(self.ctx.clock.now_ms() + FOREGROUND_MS);
    }

    pub fn has_foreground(&self) -> bool {
        let now = self.ctx.clock.now_ms();
        self.foreground.holds(now) || self.peer_foreground.holds(now)
    }

    pub fn is_near_stall(&self) -> bool {
        self.ctx.write_stall.is_near() || self.peer_stall.holds(self.ctx.clock.now_ms())
    }

    /// The response to another node. It leaves out what others have reported, which would circle for ever.
    pub fn report(&self) -> Bytes {
        let has_foreground = self.foreground.holds(self.ctx.clock.now_ms());
        // A follower cannot pace the writes itself, so it has the window of their leader shrink.
        let is_near_stall = self.ctx.write_stall.is_near() || self.ctx.pacer.is_overloaded();
        StoreContention { has_foreground, is_near_stall }.encode_to_vec().into()
    }

    /// Asks the other nodes if that is due. Waits for them only if nothing recent is known.
    pub async fn refresh(self: &Arc<Self>) {
        let now = self.ctx.clock.now_ms();
        if self.asked.holds(now) {
            return;
        }
        let is_informed = self.informed.holds(now);
        self.asked.extend(now + ASK_INTERVAL_MS);
        self.informed.extend(now + RESPONSE_MS);
        let this = self.clone();
        let asking = self.ctx.tasks.spawn(async move {
            let calls: Vec<_> = this.peers().into_iter().map(|node| this.ask(node)).collect();
            this.ctx.stop.run_until_cancelled(join_all(calls)).await;
        });
        if !is_informed {
            // Later responses still count.
            let _ = tokio::time::timeout(FIRST_WAIT, asking).await;
        }
    }

    fn peers(&self) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::new();
        for replica in self.replicas.all() {
            nodes.extend(replica.descriptor().replicas.iter().map(|other| other.node));
        }
        nodes.remove(&self.ctx.node);
        nodes
    }

    /// A node that does not respond counts as idle.
    async fn ask(&self, node: NodeId) {
        let (header, timeout) =
            (StoreMethod::Contention.to_node(), Duration::from_millis(RESPONSE_MS));
        let Ok(response) = self.ctx.sender.call(node, header, Bytes::new(), timeout).await else {
            return;
        };
        let Ok(report) = StoreContention::decode(response) else { return };
        let until = self.ctx.clock.now_ms() + RESPONSE_MS;
        if report.has_foreground {
            self.peer_foreground.extend(until);
        }
        if report.is_near_stall {
            self.peer_stall.extend(until);
        }
    }
}
