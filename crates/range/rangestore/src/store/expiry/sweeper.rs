//! Has the leaders on a node delete their expired rows. Garbage collection then frees the space, as after any delete.
//!
//! While nothing is due, it requests no timestamps and wakes no range.

use super::time_estimate::TimeEstimate;
use crate::context::StoreContext;
use crate::metrics as names;
use crate::replica::Replica;
use crate::store::replica_table::ReplicaTable;
use futures::StreamExt;
use isotherm_pacer::{Account, Class};
use isotherm_types::{RangeId, Timestamp};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between two rounds while a leader has deadlines …
const INTERVAL: Duration = Duration::from_millis(100);
/// … and while none has.
const LONG_INTERVAL: Duration = Duration::from_millis(500);
/// Least time between two sweeps that wake the same range. A range with a backlog does not fall asleep.
const WAKE_INTERVAL: Duration = Duration::from_secs(60);
/// Ranges that are swept concurrently.
const AT_ONCE: usize = 16;
/// Most entries per range and round.
const SWEEPS_MAX: usize = 32;

/// Sweeps the ranges that a node leads.
pub struct Sweeper {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    time: TimeEstimate,
    /// When sweeps have woken ranges.
    woken: HashMap<RangeId, Instant>,
}

impl Sweeper {
    /// A sweeper for `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        let (ctx, replicas) = (ctx.clone(), replicas.clone());
        Self { ctx, replicas, time: TimeEstimate::default(), woken: HashMap::new() }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        while let Some(pause) = stop.run_until_cancelled(self.round()).await {
            stop.run_until_cancelled(tokio::time::sleep(pause)).await;
        }
    }

    /// Sweeps what is due. Returns the time until the next round.
    async fn round(&mut self) -> Duration {
        self.woken.retain(|_, at| at.elapsed() < WAKE_INTERVAL);
        let mut led = self.replicas.select(|r| r.deadlines().earliest() < Timestamp::MAX);
        led.retain(|r| r.leadership().is_some() && !r.deadlines().is_unknown() && !r.is_frozen());
        let Some(earliest) = led.iter().map(|r| r.deadlines().earliest()).min() else {
            metrics::gauge!(names::EXPIRY_LAG_SECONDS).set(0.0);
            return LONG_INTERVAL;
        };
        let estimate = self.time.now(&self.ctx).await;
        let lag_ms = estimate.physical_ms().saturating_sub(earliest.physical_ms());
        metrics::gauge!(names::EXPIRY_LAG_SECONDS).set(lag_ms as f64 / 1000.0);
        led.retain(|r| r.deadlines().earliest() <= estimate);
        led.retain(|r| !r.hibernation().is_asleep() || !self.woken.contains_key(&r.range));
        if led.is_empty() || self.ctx.oracle.is_down() {
            return INTERVAL;
        }
        let Ok(now) = self.ctx.oracle.timestamp().await else { return INTERVAL };
        led.sort_by_key(|replica| replica.range);
        let account = self.ctx.pacer.account(Class::Expiry);
        let sweeps: Vec<_> = led.into_iter().map(|replica| sweep(replica, now, &account)).collect();
        let mut sweeps = futures::stream::iter(sweeps).buffer_unordered(AT_ONCE);
        while let Some(woken) = sweeps.next().await {
            self.woken.extend(woken.map(|range| (range, Instant::now())));
        }
        INTERVAL
    }
}

/// Deletes rows of `replica` that have expired at `now`. Returns its range if that has woken it.
async fn sweep(replica: Arc<Replica>, now: Timestamp, account: &Account) -> Option<RangeId> {
    let (descriptor, was_asleep) = (replica.descriptor(), replica.hibernation().is_asleep());
    let mut has_swept = false;
    for _ in 0..SWEEPS_MAX {
        account.wait_for_share().await;
        match replica.sweep(descriptor.epoch.version, &descriptor.span, now).await {
            Ok(true) => has_swept = true,
            Ok(false) => break,
            Err(error) => {
                // The next round tries again.
                tracing::debug!(range_id = %replica.range, %error, "expired rows were not deleted");
                break;
            }
        }
    }
    (was_asleep && has_swept).then_some(replica.range)
}
