//! Admission of bulk writes (ADR 0032): alone they pass at once, beside other clients they wait for a window and for the pacer.
//!
//! They wait before the queue of their range. So they are not pending and have no timestamp yet, and no read waits for them.
//!
//! | file | what |
//! |---|---|
//! | `contention.rs` | whether there are other clients, here or on other nodes |
//! | `window.rs` | how much may be in flight then |

mod contention;
#[cfg(test)]
mod tests;
mod window;

use super::Store;
use super::replica_table::ReplicaTable;
use crate::context::{Progress, RangeError, StoreContext};
use crate::metrics as names;
use bytes::Bytes;
use contention::Contention;
use isotherm_pacer::{Account, Class};
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_types::RangeId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore};
use window::BulkWindow;

/// The CPU time of a log entry, as the bytes of values that take about as much.
const ENTRY_COST: usize = 8 << 10;
/// The CPU time of a row, in the same unit.
const ROW_COST: usize = 128;
/// An estimate of the CPU time, because a write shares its threads with all others.
const TIME_PER_BYTE: Duration = Duration::from_nanos(20);
/// After this part of its timeout a write passes in any case: other clients slow an import down, but do not fail it.
const WAIT_PART: u32 = 3;

/// Admits the bulk writes to all ranges that a node leads.
pub struct BulkAdmission {
    contention: Arc<Contention>,
    window: Mutex<BulkWindow>,
    account: Account,
    /// One permit, for the write that is next. The others wait for it in the order of their arrival.
    front: Semaphore,
    ended: Notify,
}

/// A part of the window. It is returned however the write ends.
struct BulkPermit<'a> {
    of: &'a BulkAdmission,
    bytes: usize,
}

impl Drop for BulkPermit<'_> {
    fn drop(&mut self) {
        self.of.window.lock().end(self.bytes);
        self.of.ended.notify_one();
    }
}

impl BulkAdmission {
    /// For the node with these replicas.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self {
            contention: Contention::new(ctx, replicas),
            window: Mutex::new(BulkWindow::new(Instant::now())),
            account: ctx.pacer.account(Class::Imports),
            front: Semaphore::new(1),
            ended: Notify::new(),
        }
    }

    /// The response to another node that asks for the contention here.
    pub fn report(&self) -> Bytes {
        self.contention.report()
    }

    async fn admit(&self, bytes: usize, wait_max: Duration) -> BulkPermit<'_> {
        let waited = tokio::time::timeout(wait_max, self.wait_for_window(bytes)).await;
        waited.unwrap_or_else(|_| self.grant(bytes))
    }

    async fn wait_for_window(&self, bytes: usize) -> BulkPermit<'_> {
        // The semaphore is never closed.
        let _front = self.front.acquire().await;
        loop {
            self.contention.refresh().await;
            if !self.contention.has_foreground() {
                break;
            }
            let opens_at = self.window.lock().opens_at(bytes);
            match opens_at.map(|at| at.saturating_duration_since(Instant::now())) {
                Some(Duration::ZERO) => {
                    self.account.wait_for_share().await;
                    self.account.charge(TIME_PER_BYTE * bytes as u32);
                    break;
                }
                Some(pause) => tokio::time::sleep(pause).await,
                None => self.ended.notified().await,
            }
        }
        self.grant(bytes)
    }

    fn grant(&self, bytes: usize) -> BulkPermit<'_> {
        self.window.lock().begin(bytes);
        BulkPermit { of: self, bytes }
    }
}

impl Store {
    /// Notes a request of a client that is not a bulk write. Bulk writes yield for the next moments.
    pub fn note_foreground(&self) {
        self.admission.contention.note_foreground();
    }

    /// Whether bulk writes yield to other clients now.
    pub fn is_contended(&self) -> bool {
        self.admission.contention.has_foreground()
    }

    /// As [`Store::write`], but yields to other clients. Keep polling the future: later bulk writes wait behind it.
    pub async fn write_bulk(
        &self,
        range: RangeId,
        version: u64,
        request: WriteRequest,
        timeout: Duration,
    ) -> Result<WriteOutcome, RangeError> {
        let leads = self.replicas.find(range)?.leadership().is_some();
        if !leads {
            // A redirect need not wait.
            return self.write(range, version, request, timeout).await;
        }
        let (admission, arrived) = (&self.admission, Instant::now());
        let bytes = ENTRY_COST + request.keys().count() * ROW_COST + request.size_bytes();
        let grant = admission.admit(bytes, timeout / WAIT_PART).await;
        let (began, is_contended) = (Instant::now(), self.is_contended());
        let left = timeout.saturating_sub(began - arrived);
        let mut started = self.start_writes(range, version, vec![request], left, None).await?;
        let outcome = match started.pop().ok_or(RangeError::Indeterminate)? {
            Progress::Done(outcome) => outcome?,
            Progress::Waiting(outcome) => {
                // A wait for a transaction says nothing about the disk, and must not stop other bulk writes.
                drop(grant);
                return outcome.await;
            }
        };
        if is_contended {
            metrics::counter!(names::BULK_WRITES_PACED).increment(1);
            let is_near_stall = admission.contention.is_near_stall();
            admission.window.lock().adapt(bytes, began, Instant::now(), is_near_stall);
        }
        Ok(outcome)
    }
}
