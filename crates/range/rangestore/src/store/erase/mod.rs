//! Erasure: makes the values that a span had lost by a timestamp leave all files of this node.
//!
//! It removes only what the node may remove anyway: versions below the safe point, results below the floor of their range, and
//! entries that are applied and flushed. It merely does so at once, and completely.
//!
//! The client asks all nodes again and again, and each request begins one step. So an erasure ends when its client does, and a node
//! that restarts begins again. It has two phases, between which the client takes a timestamp:
//!
//! 1. The ranges of the span *settle*: they finish the transactions and the sweeps that still have to delete such values.
//! 2. Each node removes what was written up to that timestamp (`job.rs`).

mod job;
mod wait;

pub use wait::ErasureWait;

use super::Store;
use super::forget::write_nothing;
use crate::replica::Replica;
use isotherm_pacer::Class;
use isotherm_types::{KeyRange, RangeId, Timestamp};
use job::Job;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};

/// A longer step goes on after the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Most erasures whose progress a node keeps.
const JOBS_MAX: usize = 16;
/// A new erasure can replace one that has had no request for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);
/// Most idle ranges that one step wakes.
const WOKEN_MAX: usize = 256;

/// What an erasure removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErasureOrder {
    /// The keys.
    pub span: KeyRange,
    /// The values that were deleted or replaced, or had expired, by this timestamp.
    pub before: Timestamp,
    /// A timestamp from after the first phase had ended on all nodes; `None` in that phase.
    pub settled_at: Option<Timestamp>,
}

/// What the replicas of a node know of the expired rows of an erasure. A follower knows only the deadlines in its memory, so the
/// first phase needs one replica of each range that has seen all of them swept.
#[derive(Debug, Default)]
pub struct Sweeps {
    /// The ranges that have swept them all.
    pub complete: Vec<RangeId>,
    /// The ranges whose replica cannot tell.
    pub unknown: Vec<RangeId>,
}

/// The erasures in their second phase. A step holds the lock, so that the node runs one at a time.
pub(super) type Erasures = Arc<Mutex<Vec<Job>>>;

impl Store {
    /// Takes the next step of an erasure. Succeeds if its phase is complete on this node.
    pub async fn erase(self: &Arc<Self>, order: ErasureOrder) -> Result<Sweeps, ErasureWait> {
        let step = async {
            let jobs = self.erasures.clone().lock_owned().await;
            let (store, (sender, result)) = (self.clone(), oneshot::channel());
            self.ctx.tasks.spawn(async move {
                let step = async {
                    match order.settled_at {
                        None => settle(&store, order).await,
                        Some(settled_at) => remove(&store, jobs, order, settled_at)
                            .await
                            .map(|()| Sweeps::default()),
                    }
                };
                if let Some(result) = store.ctx.stop.run_until_cancelled(step).await {
                    let _ = sender.send(result);
                }
            });
            result.await.ok()
        };
        let result = tokio::time::timeout(RESPONSE_TIMEOUT, step).await;
        result.ok().flatten().unwrap_or(Err(ErasureWait::Working))
    }
}

/// The first phase.
async fn settle(store: &Arc<Store>, order: ErasureOrder) -> Result<Sweeps, ErasureWait> {
    let ErasureOrder { span, before, .. } = order;
    let replicas = store.replicas.select(|replica| replica.descriptor().span.overlaps(&span));
    // Only a later entry proves to a follower that it has all earlier ones.
    let is_behind = move |replica: &Arc<Replica>| {
        replica.applied_marks().is_none_or(|marks| marks.last_ts < before)
    };
    advance_leaders(store, replicas.clone(), is_behind).await;
    let check = move || {
        let mut sweeps = Sweeps::default();
        for replica in &replicas {
            if is_behind(replica) {
                return Err(ErasureWait::Replica(replica.range));
            } else if replica.has_intents_until(&span, before) {
                return Err(ErasureWait::Transaction(replica.range));
            }
            match replica.unswept(&span, before) {
                Some(0) => sweeps.complete.push(replica.range),
                Some(_) => return Err(ErasureWait::Expiry(replica.range)),
                None => sweeps.unknown.push(replica.range),
            }
        }
        Ok(sweeps)
    };
    isotherm_task::blocking(check).await.unwrap_or(Err(ErasureWait::Working))
}

/// A step of the second phase.
async fn remove(
    store: &Arc<Store>,
    mut jobs: OwnedMutexGuard<Vec<Job>>,
    order: ErasureOrder,
    settled_at: Timestamp,
) -> Result<(), ErasureWait> {
    if jobs.len() >= JOBS_MAX {
        jobs.retain(|job| job.order == order || !job.is_idle_for(ABANDONED_AFTER));
    }
    let at = match jobs.iter().position(|job| job.order == order) {
        Some(at) => at,
        None if jobs.len() >= JOBS_MAX => return Err(ErasureWait::OtherErasures),
        None => {
            jobs.push(Job::new(&store.ctx, order, settled_at));
            jobs.len() - 1
        }
    };
    if jobs[at].waits_for_results() {
        expire_results(store, settled_at).await;
    }
    for (replica, index) in jobs[at].purges(store) {
        // Otherwise a follower that lacks the last entries would need a snapshot.
        let leads = replica.leadership().is_some();
        let replicated = if leads { replica.replicated_index().unwrap_or(0) } else { index };
        replica.purge_replicated(replicated.min(index)).await;
    }
    let (store, account) = (store.clone(), store.ctx.pacer.account(Class::Collection));
    account.wait_for_share().await;
    let step = move || {
        let (begun, _step) = (Instant::now(), store.ctx.erasure_step.lock());
        let result = jobs[at].advance(&store);
        // RocksDB's threads do the work.
        account.charge_duration(begun.elapsed());
        result
    };
    isotherm_task::blocking(step).await.unwrap_or(Err(ErasureWait::Working))
}

/// Has idle ranges drop their results up to `upto`, once no retry may ask for them any more.
async fn expire_results(store: &Store, upto: Timestamp) {
    let retention_ms = store.ctx.tuning.session_retention.as_millis() as u64;
    if store.ctx.oracle.timestamp().await.is_ok_and(|now| now.minus_ms(retention_ms) > upto) {
        let remembers = move |replica: &Arc<Replica>| {
            replica.applied_marks().is_some_and(|marks| marks.floor <= upto)
        };
        advance_leaders(store, store.all(), remembers).await;
    }
}

/// Writes an empty entry to those of `replicas` that lead, and for which `is_due`, which may block.
async fn advance_leaders(
    store: &Store,
    replicas: Vec<Arc<Replica>>,
    is_due: impl Fn(&Arc<Replica>) -> bool + Send + 'static,
) {
    let select = move || {
        let leaders = replicas.into_iter().filter(|replica| replica.leadership().is_some());
        leaders.filter(is_due).take(WOKEN_MAX).collect::<Vec<_>>()
    };
    write_nothing(store, isotherm_task::blocking(select).await.unwrap_or_default()).await;
}
