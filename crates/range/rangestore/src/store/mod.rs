//! The store: all replicas of one node. It opens, starts and stops them, receives the messages that other
//! nodes send to them, and reads and writes their ranges. Controllers do the work that concerns many replicas:
//! each has its own state, and knows the services of the node (`StoreContext`) and the table of replicas.
//!
//! | file | what |
//! |---|---|
//! | `replica_table.rs` | the replicas |
//! | `open.rs`, `find_replicas.rs`, `seed.rs`, `create.rs`, `start.rs` | where replicas come from |
//! | `destroy.rs`, `stop.rs` | how they end |
//! | `force.rs` | how a recovery replaces those without a quorum |
//! | `read.rs`, `write.rs`, `admin/` | requests to ranges |
//! | `erase/` | makes deleted values leave all files |
//! | `feed.rs` | requests of watches |
//! | `intents.rs` | unfinished transactions, for their recovery and for operators |
//! | `admission/` | makes bulk writes yield to other clients |
//! | `rpc.rs`, `snapshot_slots.rs` | messages of other nodes |
//! | `hold.rs`, `leader_search.rs` | requests that wait for an election |
//! | `host.rs` | what replicas need of the store |
//! | `status.rs`, `load_meter.rs`, `row_tally.rs`, `settings.rs` | what the process reports and sets |
//! | `distrust.rs` | what happens before a store with an incomplete log opens |
//!
//! | controller | what |
//! |---|---|
//! | `campaign.rs` | has new ranges elect a leader |
//! | `reconcile.rs`, `raise.rs`, `forget.rs` | background work of leaders |
//! | `flush.rs`, `purge.rs`, `collect.rs`, `compaction_watch.rs`, `compaction_pace.rs`, `scrub.rs`, `stall.rs` | data and disk |
//! | `file_repair/` | removes the damage of files |
//! | `indexes/` | builds indexes, limits their memory, compares them with the rows |
//! | `totals.rs` | builds kept totals, copies them to followers, and compares them with the rows |
//! | `expiry/` | deletes expired rows, and keeps the next deadlines in memory |
//! | `hibernation/` | puts idle groups to sleep, and wakes them when a node fails or returns |

mod admin;
mod admission;
mod campaign;
mod collect;
mod columns;
mod compaction_pace;
mod compaction_watch;
mod coordinate;
mod create;
mod delete_span;
mod destroy;
mod distrust;
mod erase;
mod expiry;
mod feed;
mod file_repair;
mod find_replicas;
mod flush;
mod force;
mod forget;
mod health;
mod hibernation;
mod hold;
mod host;
mod indexes;
mod intents;
mod leader_search;
mod load_meter;
mod open;
mod purge;
mod raise;
mod read;
mod reconcile;
mod replica_table;
mod row_tally;
mod rpc;
mod scrub;
mod seed;
mod settings;
mod snapshot_slots;
mod stall;
mod start;
mod status;
mod stop;
#[cfg(test)]
mod tests;
mod totals;
mod wait_until;
mod write;

pub use admin::RangeAdmin;
pub(crate) use create::CreationRecord;
pub use delete_span::{DeletedPage, SpanDelete};
pub use distrust::distrust_all;
pub use erase::{ErasureOrder, ErasureWait, Sweeps};
pub use feed::Awaited;
pub use file_repair::start_over;
pub(crate) use file_repair::{DamageRecord, RECORDED_MAX};
pub use force::ForcedRange;
pub(crate) use hibernation::{Refused, SleepOrders};
pub use hold::HeldRequests;
pub use load_meter::{LoadMeter, RangeLoadRates};
pub(crate) use scrub::ScrubPosition;
pub use status::StoreSnapshot;

use crate::context::{RangeError, StoreContext, StoreEvent};
use crate::replica::{AppliedSplit, Replica};
use admission::BulkAdmission;
use campaign::Campaigner;
use hibernation::{Hibernator, LivenessWatch};
use indexes::Definitions;
use isotherm_raft::disk_probe::DiskProbe;
use isotherm_types::RangeId;
use isotherm_types::limits::ERROR_DESCRIPTORS_MAX;
use replica_table::ReplicaTable;
use snapshot_slots::SnapshotSlots;
use std::sync::Arc;
use tokio::sync::{broadcast, mpsc, watch};

/// All replicas of one node.
pub struct Store {
    pub(crate) ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    admin: RangeAdmin,
    admission: BulkAdmission,
    campaigner: Arc<Campaigner>,
    erasures: erase::Erasures,
    hibernator: Arc<Hibernator>,
    holds: hold::Holds,
    liveness_watch: Arc<LivenessWatch>,
    /// Splits whose children are still to be started.
    applied_splits: mpsc::UnboundedSender<AppliedSplit>,
    /// Definitions of the cluster's indexes.
    indexes: watch::Sender<Definitions>,
    /// Slots for incoming snapshots.
    snapshot_slots: SnapshotSlots,
    probe: DiskProbe,
    /// Held while a recovery replaces replicas, so that no plan is made from the state in between.
    forcing: tokio::sync::Mutex<()>,
}

impl Store {
    /// Subscribes to changes of descriptors and of leaders.
    pub fn events(&self) -> broadcast::Receiver<StoreEvent> {
        self.ctx.events.subscribe()
    }

    /// The replica of `range` on this node.
    pub fn replica(&self, range: RangeId) -> Option<Arc<Replica>> {
        self.replicas.get(range)
    }

    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.replicas.all()
    }

    /// Splits, merges and moves the ranges that this node leads.
    pub fn admin(&self) -> &RangeAdmin {
        &self.admin
    }

    /// Adds the neighbours that this node knows to an [`RangeError::EpochMismatch`]: after a split the
    /// children are usually on the same node, and the client then needs no further lookup.
    fn with_neighbours(&self, error: RangeError) -> RangeError {
        let RangeError::EpochMismatch { mut current } = error else { return error };
        let replicas = self.all();
        while current.len() < ERROR_DESCRIPTORS_MAX
            && let Some(end) = current.last().map(|d| d.span.end().clone())
            && let Some(next) = replicas.iter().find(|r| *r.descriptor().span.start() == end)
            && !end.is_empty()
        {
            current.push((*next.descriptor()).clone());
        }
        RangeError::EpochMismatch { current }
    }
}
