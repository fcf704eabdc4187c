//! The interface of the oracle within the process.

use super::clock_guard::ClockGuard;
use super::extender;
use super::issuer::Issuer;
use super::physical_clock::wall_us;
use super::refusal::OracleRefusal;
use super::rounds::{self, Request};
use super::shared::Shared;
use crate::metrics as names;
use crate::state::{LeaderId, MetaState};
use isotherm_raft::Group;
use isotherm_task::{TaskTracker, until};
use isotherm_types::{Fault, FaultSet, NodeId, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

/// Maximum timestamps per request.
pub const COUNT_MAX: u32 = 10_000;
/// Maximum requests that wait for a quorum round.
const QUEUE: usize = 4096;

/// Receives the first timestamp of a request after its quorum round.
pub type Confirmed = oneshot::Receiver<Result<Timestamp, OracleRefusal>>;

/// Issues timestamps. Cheap to clone.
#[derive(Clone)]
pub struct Oracle {
    queue: mpsc::Sender<Request>,
    shared: Arc<Shared>,
}

impl Oracle {
    /// Starts the tasks of the oracle. They end with `stop`.
    pub fn start(
        me: NodeId,
        group: Arc<Group<MetaState>>,
        tasks: &TaskTracker,
        stop: CancellationToken,
    ) -> Self {
        let shared = Arc::new(Shared {
            me,
            group,
            issuer: Mutex::new(Issuer::new(Instant::now())),
            faults: FaultSet::from_env(),
            extension_requested: Notify::new(),
            extended: watch::Sender::new(0),
        });
        let (queue, requests) = mpsc::channel(QUEUE);
        let collector = rounds::collect(shared.clone(), requests, tasks.clone(), stop.clone());
        tasks.spawn(until("oracle rounds", stop.clone(), collector));
        let extend = extender::run(shared.clone(), stop.clone());
        tasks.spawn(until("timestamp window", stop, extend));
        Self { queue, shared }
    }

    /// Requests `count` (1 to [`COUNT_MAX`]) consecutive timestamps. The request is queued when this
    /// returns; the receiver gets the first timestamp.
    pub fn request(&self, count: u32) -> Confirmed {
        self.enqueue(count, None)
    }

    /// Like [`Self::request`]. If this member has a lease and a window, it also returns its term and the first timestamp at once.
    pub fn request_early(&self, count: u32) -> (Option<(u64, Timestamp)>, Confirmed) {
        let early = self.issue_in_leased_term(count);
        (early, self.enqueue(count, early))
    }

    fn enqueue(&self, count: u32, early: Option<(u64, Timestamp)>) -> Confirmed {
        let (reply, response) = oneshot::channel();
        let request = Request { count: count.clamp(1, COUNT_MAX), early, reply };
        if let Err(refused) = self.queue.try_send(request) {
            let (refusal, request) = match refused {
                mpsc::error::TrySendError::Full(request) => (OracleRefusal::Busy, request),
                mpsc::error::TrySendError::Closed(request) => {
                    (OracleRefusal::Unavailable("this meta member is stopping"), request)
                }
            };
            // Cannot fail: the receiver is returned below.
            let _ = request.reply.send(Err(refusal));
        }
        response
    }

    /// Issues `count` timestamps at once if this member has a lease and a window, and returns the first.
    pub fn issue_by_lease(&self, count: u32) -> Option<Timestamp> {
        self.issue_in_leased_term(count).map(|(_, first)| first)
    }

    fn issue_in_leased_term(&self, count: u32) -> Option<(u64, Timestamp)> {
        let Shared { me, group, issuer, faults, .. } = &*self.shared;
        let window = group.state().read().window();
        let term = match faults.is_on(Fault::FrozenOracleClock) {
            false => group.leased_term()?,
            true => window.leader_id.term,
        };
        let leader_id = LeaderId { term, member: *me };
        let first =
            issuer.lock().issue(window, leader_id, count, Instant::now(), wall_us()).ok()?;
        metrics::counter!(names::TIMESTAMPS_ISSUED).increment(count.into());
        Some((term, first))
    }

    /// Waits for `count` consecutive timestamps and returns the first.
    pub async fn timestamps(&self, count: u32) -> Result<Timestamp, OracleRefusal> {
        let stopping = Err(OracleRefusal::Unavailable("this meta member is stopping"));
        self.request(count).await.unwrap_or(stopping)
    }

    /// Sets the clock to `to` at least, so that timestamps above it advance with the time.
    pub fn skip_to(&self, to: Timestamp) {
        let guard = ClockGuard::of(&self.shared.group.state().read(), self.shared.me);
        let mut issuer = self.shared.issuer.lock();
        issuer.clock.guard = guard;
        issuer.clock.restart(to.physical_ms(), Instant::now(), wall_us());
    }

    /// The physical time of the timestamps, if this member issues them in `term`.
    pub fn time_ms(&self, term: u64) -> Option<u64> {
        let window = self.shared.group.state().read().window();
        let clock = &mut self.shared.issuer.lock().clock;
        let is_own = window.leader_id == LeaderId { term, member: self.shared.me };
        (is_own && !clock.is_waiting()).then(|| clock.advance(Instant::now(), wall_us()))
    }

    /// Fails while timestamps wait for the operator.
    pub fn check_clock(&self) -> Result<(), OracleRefusal> {
        let is_waiting = self.shared.issuer.lock().clock.is_waiting();
        if is_waiting { Err(OracleRefusal::DOUBTFUL_CLOCK) } else { Ok(()) }
    }

    /// What the operator has to do about a wall clock that is not followed, because rows would expire.
    pub fn clock_problem(&self) -> Option<String> {
        let jump = self.shared.issuer.lock().clock.jump()?;
        Some(jump.problem(self.shared.me.get()))
    }

    #[cfg(test)]
    pub fn faults(&self) -> &FaultSet {
        &self.shared.faults
    }

    /// See [`PhysicalClock::skew_secs`](super::physical_clock::PhysicalClock::skew_secs).
    pub fn skew_secs(&self) -> Option<i64> {
        self.shared.issuer.lock().clock.skew_secs()
    }
}
