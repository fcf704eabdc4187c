//! What the node has done since its last heartbeat, for the charts of the console and for `status --why-slow`.

use crate::request_meter::RequestMeter;
use isotherm_admission::AdmissionController;
use isotherm_gateway::RunningQueries;
use isotherm_pacer::{Class, Pacer};
use isotherm_proto::internal::StuckJob;
use isotherm_rangestore::{RangeWaits, Store};
use isotherm_storage::RocksLog;
use isotherm_telemetry::ThrottlingMeter;
use isotherm_types::activity::{Activity, Tallies};
use isotherm_types::limits::cut_to;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A job should reach a checkpoint several times per millisecond, but it can wait for a busy disk in between.
const STUCK_AFTER: Duration = Duration::from_secs(10);

/// The job that `status` should name, if there is one.
pub fn stuck_job(pacer: &Pacer) -> Option<StuckJob> {
    let job = pacer.stuck_job(STUCK_AFTER)?;
    let mut user = job.user.to_string();
    cut_to(&mut user, Tallies::NAME_BYTES_MAX);
    let class = job.class.name().to_owned();
    Some(StuckJob { class, user, seconds: job.held.as_secs(), blocks_all: job.blocks_all })
}

/// Gathers the counts of all parts of the node.
pub struct ActivityMeter {
    requests: Arc<RequestMeter>,
    admission: Arc<AdmissionController>,
    running: RunningQueries,
    throttling: ThrottlingMeter,
    measured: Instant,
    /// The CPU time of each class of the pacer at that time.
    paced: BTreeMap<&'static str, Duration>,
}

impl ActivityMeter {
    pub fn new(
        requests: Arc<RequestMeter>,
        admission: Arc<AdmissionController>,
        running: RunningQueries,
    ) -> Self {
        Self {
            requests,
            admission,
            running,
            throttling: ThrottlingMeter::default(),
            measured: Instant::now(),
            paced: BTreeMap::new(),
        }
    }

    /// The activity since the last call. The requests that wait for transactions now stand for all of that time.
    pub fn take(&mut self, store: &Store, log: &RocksLog, waits: &[RangeWaits]) -> Activity {
        let since = std::mem::replace(&mut self.measured, Instant::now());
        let micros = self.measured.saturating_duration_since(since).as_micros() as u64;
        let waiting: u64 =
            waits.iter().map(|range| range.parked_writes + range.waiting_reads).sum();
        let (timestamps, commits) = store.take_write_times();
        let (quota_periods, throttled_periods) = self.throttling.measure();
        let requests = self.requests.take();
        let mut overload = self.admission.take_report();
        for (class, total) in store.pacer().cpu_times() {
            let used = total.saturating_sub(self.paced.insert(class, total).unwrap_or_default());
            // The report names work that could run at another time, and compactions follow from the writes.
            if !used.is_zero() && class != Class::Compactions.name() {
                overload.paced.add(class, used.as_micros() as u64);
            }
        }
        Activity {
            micros,
            timestamps,
            commits,
            syncs: log.take_syncs(),
            waiting_micros: waiting.saturating_mul(micros),
            long_query_micros: self.running.long_count().saturating_mul(micros),
            quota_periods,
            throttled_periods,
            refused_no_leader: requests.refused_no_leader + store.take_vain_redirects(),
            refused_busy: requests.refused_busy + self.admission.take_shed_calls(),
            overload,
            ..requests
        }
    }
}
