//! Queries of all ranges at a fixed interval: their load comes in bursts, and a new leader first scans its rows,
//! unless its node has stored the columns.

use super::world::{ActualLoad, TICK_MS};
use crate::RangeView;
use isotherm_types::{RangeId, ReplicaId};
use std::collections::{BTreeSet, HashMap};

/// Slower than the scheduler assumes, because it must not depend on a good estimate.
const SCANNED_BYTES_PER_SECOND: f64 = 40e6;
const LOADED_BYTES_PER_SECOND: f64 = 800e6;

/// Turns the demand of each interval into one query.
#[derive(Debug, Clone, Copy)]
pub struct Dashboard {
    pub every_ms: u64,
    /// How fast each node stores columns, one range after the other. `None`: nodes store none.
    pub stored_bytes_per_second: Option<u64>,
}

impl Dashboard {
    /// The cores that `range` uses in the tick at `now_ms`. A scan that begins is added to `scans`.
    pub(super) fn serve(
        self,
        range: &mut RangeView,
        actual: &mut ActualLoad,
        now_ms: u64,
        scans: &mut usize,
    ) -> f64 {
        if now_ms.is_multiple_of(self.every_ms) && actual.query_seconds <= 0.0 {
            actual.query_seconds = actual.demand.0 * self.every_ms as f64 / 1000.0;
            if !std::mem::replace(&mut range.has_columns, true) {
                let is_stored = range.leader.is_some_and(|node| range.stored_on.contains(&node));
                let speed =
                    if is_stored { LOADED_BYTES_PER_SECOND } else { SCANNED_BYTES_PER_SECOND };
                *scans += usize::from(!is_stored);
                actual.query_seconds += range.size_bytes as f64 / speed;
            }
        }
        let tick = TICK_MS as f64 / 1000.0;
        let served = actual.query_seconds.min(tick);
        actual.query_seconds -= served;
        served / tick
    }

    /// Lets each node store columns for one tick. They outlast a restart, but not their replica.
    pub(super) fn store_columns(
        self,
        ranges: &mut [RangeView],
        stored_bytes: &mut HashMap<(RangeId, ReplicaId), u64>,
    ) {
        let Some(speed) = self.stored_bytes_per_second else { return };
        let mut busy = BTreeSet::new();
        for range in ranges {
            range.stored_on.clear();
            range.storing_on.clear();
            for replica in range.descriptor.replicas.iter().filter(|r| range.live.contains(&r.id)) {
                let bytes = stored_bytes.entry((range.descriptor.id, replica.id)).or_default();
                if *bytes >= range.size_bytes {
                    range.stored_on.push(replica.node);
                } else {
                    range.storing_on.push(replica.node);
                    if busy.insert(replica.node) {
                        *bytes += speed * TICK_MS / 1000;
                    }
                }
            }
        }
    }
}
