//! The controller that the request streams of a node share, with its clock. A message takes the lock once for all its requests.

use crate::request::{Arrival, Verdict};
use crate::state::AdmissionState;
use isotherm_types::Origin;
use isotherm_types::activity::Overload;
use isotherm_types::metrics as names;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const TICK: Duration = Duration::from_millis(20);

/// Admits the reads and writes of a node.
pub struct AdmissionController {
    state: Mutex<AdmissionState>,
    /// Wakes the periodic tick, which does not run on an idle node.
    contended: Notify,
    /// The calls that the gateway has refused undecoded.
    shed: AtomicU64,
}

impl AdmissionController {
    /// Waiting requests get about `bytes_max` of memory. Their waits end only while [`Self::run`] runs.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        let state = Mutex::new(AdmissionState::new(bytes_max, Instant::now()));
        Arc::new(Self { state, contended: Notify::new(), shed: AtomicU64::new(0) })
    }

    /// The handle for a new stream of requests.
    pub fn handle(self: &Arc<Self>) -> AdmissionHandle {
        AdmissionHandle { stream: self.state.lock().next_number(), controller: self.clone() }
    }

    /// Runs the periodic tick, and never returns. `round` is the time of a round of replication without load, and `on_overload`
    /// is called again and again while the node is overloaded.
    pub async fn run(&self, round: impl Fn() -> Duration, on_overload: impl Fn()) {
        loop {
            let (is_overloaded, needs_ticks) = self.tick(round());
            if is_overloaded {
                on_overload();
            } else if !needs_ticks {
                self.contended.notified().await;
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Returns whether the node is overloaded, and whether the controller needs another tick.
    fn tick(&self, round: Duration) -> (bool, bool) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        state.tick(round, now);
        let is_overloaded = state.is_overloaded(now);
        metrics::gauge!(names::ADMISSION_WAITING).set(state.waiting() as f64);
        metrics::gauge!(names::OVERLOADED).set(u8::from(is_overloaded));
        (is_overloaded, state.needs_ticks())
    }

    /// Counts a call that the gateway has refused undecoded.
    pub fn note_shed_call(&self) {
        self.shed.fetch_add(1, Relaxed);
    }

    /// Notes a call that this node could not even read in time. The leader of the call's range may be idle, and then
    /// reports no overload.
    pub fn note_late_call(&self, origin: &Origin) {
        self.state.lock().note_overload("calls", origin, 1, Instant::now());
        self.contended.notify_one();
    }

    /// The number of shed calls since the last call of this function.
    pub fn take_shed_calls(&self) -> u64 {
        self.shed.swap(0, Relaxed)
    }

    /// The overload since the last call.
    pub fn take_report(&self) -> Overload {
        self.state.lock().take_report()
    }
}

/// The access of one stream to the [`AdmissionController`]. Dropping it ends all of its requests.
pub struct AdmissionHandle {
    controller: Arc<AdmissionController>,
    stream: u64,
}

impl AdmissionHandle {
    /// One verdict for each of `requests`, or `None` if it has to wait for [`Self::verdicts`]. A `None` in `requests`
    /// needs no admission.
    pub fn arrive(&self, requests: &[Option<Arrival<'_>>]) -> Vec<Option<Verdict>> {
        let (mut state, now) = (self.controller.state.lock(), Instant::now());
        let decide = |request: &Option<Arrival<'_>>| match request {
            Some(request) => state.arrive(self.stream, request, now),
            None => Some(Ok(())),
        };
        let verdicts: Vec<_> = requests.iter().map(decide).collect();
        if verdicts.iter().any(|verdict| *verdict != Some(Ok(()))) {
            self.controller.contended.notify_one();
        }
        verdicts
    }

    /// The next verdicts on requests that have waited, with their ids. Cancel-safe.
    pub async fn verdicts(&self) -> Vec<(u64, Verdict)> {
        poll_fn(|cx| self.controller.state.lock().poll_verdicts(self.stream, cx.waker())).await
    }

    /// Ends the requests with these ids, if they were admitted. The flag says whether a request has succeeded.
    pub fn finish(&self, ended: impl Iterator<Item = (u64, bool)>) {
        self.controller.state.lock().finish(self.stream, ended, Instant::now());
    }

    /// As [`Self::finish`], but each item ends only one of the [members](Arrival::members) of its request.
    pub fn finish_members(&self, ended: impl Iterator<Item = (u64, bool)>) {
        self.controller.state.lock().finish_members(self.stream, ended, Instant::now());
    }
}

impl Drop for AdmissionHandle {
    fn drop(&mut self) {
        self.controller.state.lock().close(self.stream, Instant::now());
    }
}
