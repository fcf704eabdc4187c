//! What the transactions of a node share.

use crate::failing::FailingSpans;
use crate::metrics as names;
use crate::ranges::{Ranges, busy};
use crate::transaction::Finished;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::txn::AttemptId;
use isotherm_types::{FaultSet, Key, Timestamp};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How long the time is estimated from one timestamp.
const ESTIMATE_FOR: Duration = Duration::from_secs(1);
/// Most bytes of records that wait for their deletion. The leaders of their primary ranges find further ones later.
const FINISHED_BYTES_MAX: usize = 4 << 20;

/// Most records in one step, so that it has at most 1 MiB of keys.
pub const FORGET_RECORDS_MAX: usize = 256;

/// The first key and the attempt of a record.
pub type RecordName = (Key, AttemptId);

pub struct Shared<R> {
    pub ranges: R,
    pub faults: FaultSet,
    pub failing: FailingSpans,
    commits: metrics::Counter,
    failed_guards: metrics::Counter,
    seconds: metrics::Histogram,
    /// The last timestamp, and when it arrived.
    clock: Mutex<Option<(Timestamp, Instant)>>,
    /// Records that are not needed any more, and their bytes.
    finished: Mutex<(Vec<RecordName>, usize)>,
    /// Tells that those fill a step. A record that is deleted soon never leaves the memory of its replicas.
    pub has_batch: Notify,
}

impl<R: Ranges> Shared<R> {
    pub fn new(ranges: R) -> Self {
        Self {
            ranges,
            faults: FaultSet::from_env(),
            commits: metrics::counter!(names::TRANSACTIONS, "outcome" => "committed"),
            failed_guards: metrics::counter!(names::TRANSACTIONS, "outcome" => "guard_failed"),
            seconds: metrics::histogram!(names::TRANSACTION_SECONDS),
            failing: FailingSpans::default(),
            clock: Mutex::default(),
            finished: Mutex::default(),
            has_batch: Notify::new(),
        }
    }

    /// Counts a transaction that has got `response` after this `time`.
    pub fn count(&self, response: &Result<Finished, WireError>, time: Duration) {
        let count = |outcome: &'static str| {
            metrics::counter!(names::TRANSACTIONS, "outcome" => outcome).increment(1);
        };
        match response {
            Ok(Finished::Committed { .. }) => self.commits.increment(1),
            Ok(Finished::GuardFailed(..)) => self.failed_guards.increment(1),
            Err(error) if error.code() == Code::Indeterminate => count("unknown"),
            Err(_) => count("not_applied"),
        }
        self.seconds.record(time.as_secs_f64());
    }

    /// An estimate of the oracle's time, for ages and time limits. A wrong one only aborts attempts.
    pub async fn now(&self, until: Instant) -> Result<Timestamp, WireError> {
        let known = *self.clock.lock();
        if let Some((ts, age)) = known.map(|(ts, at)| (ts, at.elapsed()))
            && age < ESTIMATE_FOR
        {
            return Ok(Timestamp::from_physical_ms(ts.physical_ms() + age.as_millis() as u64));
        }
        self.fresh_time(until).await
    }

    /// The oracle's time now. The node has then learned the tables that are declared.
    pub async fn fresh_time(&self, until: Instant) -> Result<Timestamp, WireError> {
        let ts = timeout_at(until, self.ranges.timestamp()).await;
        let ts = ts.map_err(|_| busy("the meta service gave no timestamp in time"))??;
        *self.clock.lock() = Some((ts, Instant::now()));
        Ok(ts)
    }

    /// Drops the estimate, because the oracle's time may have jumped.
    pub fn reset_clock(&self) {
        *self.clock.lock() = None;
    }

    /// Adds a record to the next batch of deletions.
    pub fn forget(&self, primary: &[u8], attempt: AttemptId) {
        // A copy, because the key would keep the whole message of its request in memory.
        let record = (Key::copy_from_slice(primary), attempt);
        let mut finished = self.finished.lock();
        if finished.1 < FINISHED_BYTES_MAX {
            finished.1 += primary.len() + size_of::<RecordName>();
            finished.0.push(record);
            if finished.0.len() == FORGET_RECORDS_MAX {
                self.has_batch.notify_one();
            }
        }
    }

    /// The next batch of deletions.
    pub fn take_finished(&self) -> Vec<RecordName> {
        std::mem::take(&mut *self.finished.lock()).0
    }
}
