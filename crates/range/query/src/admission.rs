//! Admission control: how many queries are read at the same time, and how many wait.
//!
//! Indexes and rows have separate permits, and a query takes one only when it needs it. So a total from an index never waits for scans.

use crate::UserShare;
use crate::limits::{ACTIVE_MAX, BRIEF_SLICES_MAX, BRIEF_TIME, WAITING_MAX};
use crate::metrics as names;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::{Notify, OnceCell, OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Permits, and the queue for them.
struct Queue {
    active: Arc<Semaphore>,
    waiting: Semaphore,
}

/// The permits of a node, or the share that one user has in them.
struct Limits {
    indexes: Queue,
    rows: Queue,
    /// Limits the brief slices that wait, are read or are being sent.
    passing: Semaphore,
}

impl Limits {
    fn new(count: usize) -> Arc<Self> {
        let waiting = || Semaphore::new(WAITING_MAX * count / ACTIVE_MAX);
        let queue = || Queue { active: Arc::new(Semaphore::new(count)), waiting: waiting() };
        Arc::new(Self { indexes: queue(), rows: queue(), passing: waiting() })
    }
}

/// The queues of all queries.
pub struct QueryAdmission {
    all: Arc<Limits>,
    /// By user and number of permits, so that a changed share applies to the next query.
    users: Mutex<HashMap<(String, usize), Weak<Limits>>>,
    brief: Arc<Semaphore>,
}

impl QueryAdmission {
    /// Empty queues.
    pub fn new() -> Self {
        let brief = Arc::new(Semaphore::new(BRIEF_SLICES_MAX));
        Self { all: Limits::new(ACTIVE_MAX), users: Mutex::default(), brief }
    }

    /// The ticket of a new query, which has no permit yet.
    pub fn ticket(&self, share: Option<UserShare>) -> QueryTicket {
        let own = share.map(|share| self.limits_of(share));
        QueryTicket {
            limits: own.into_iter().chain([self.all.clone()]).collect(),
            brief: self.brief.clone(),
            own_brief: Semaphore::new(BRIEF_SLICES_MAX / 2),
            brief_time: Mutex::default(),
            for_indexes: tokio::sync::Mutex::default(),
            for_rows: OnceCell::new(),
            is_waiting: AtomicBool::new(false),
            refusal: Notify::new(),
            running: OnceLock::new(),
        }
    }

    fn limits_of(&self, UserShare { user, share }: UserShare) -> Arc<Limits> {
        let count = ((ACTIVE_MAX as f64 * share) as usize).clamp(1, ACTIVE_MAX);
        let mut users = self.users.lock();
        users.retain(|_, limits| limits.strong_count() > 0);
        let known = users.entry((user, count)).or_default();
        let limits = known.upgrade().unwrap_or_else(|| Limits::new(count));
        *known = Arc::downgrade(&limits);
        limits
    }
}

/// The permits of one query. If a queue is full, a wait for it never ends, and [`Self::refused`] returns.
pub struct QueryTicket {
    /// The limits of the user come first, so that a query beyond the share keeps no permit from others.
    limits: Vec<Arc<Limits>>,
    brief: Arc<Semaphore>,
    /// Leaves some of `brief` to other queries.
    own_brief: Semaphore,
    brief_time: Mutex<Duration>,
    for_indexes: tokio::sync::Mutex<Weak<ReadPermit>>,
    for_rows: OnceCell<ReadPermit>,
    is_waiting: AtomicBool,
    refusal: Notify,
    running: OnceLock<Running>,
}

impl QueryTicket {
    /// Waits for a permit to read indexes, which the parts that do so at the same time share.
    pub async fn indexes(&self) -> Arc<ReadPermit> {
        let mut shared = self.for_indexes.lock().await;
        if let Some(permit) = shared.upgrade() {
            return permit;
        }
        let permit = Arc::new(self.admit(self.limits.iter().map(|of| &of.indexes).collect()).await);
        *shared = Arc::downgrade(&permit);
        permit
    }

    /// Waits for a permit to read rows, which the query keeps until its end.
    pub async fn rows(&self) {
        let admit = || self.admit(self.limits.iter().map(|of| &of.rows).collect());
        self.for_rows.get_or_init(admit).await;
    }

    /// Takes that permit if one is free, without joining the queue. Returns whether the query has it.
    pub fn try_rows(&self) -> bool {
        if self.for_rows.initialized() {
            return true;
        }
        let free: Option<Vec<_>> =
            self.limits.iter().map(|of| of.rows.active.clone().try_acquire_owned().ok()).collect();
        free.is_some_and(|permits| self.for_rows.set(self.admitted(permits)).is_ok())
    }

    /// Waits until a slice may be read. For [`BRIEF_TIME`], a query without a permit gets a [`Pass`] for each slice.
    pub async fn slice(&self) -> Option<Pass<'_>> {
        if self.try_rows() {
            return None;
        }
        let pass = self.pass().await;
        if pass.is_none() {
            self.rows().await;
        }
        pass
    }

    async fn pass(&self) -> Option<Pass<'_>> {
        let own = self.own_brief.acquire().await.ok()?;
        if *self.brief_time.lock() >= BRIEF_TIME {
            return None;
        }
        let mut passing = Vec::new();
        for of in &self.limits {
            passing.push(of.passing.try_acquire().ok()?);
        }
        let shared = self.brief.acquire().await.ok()?;
        self.running.get_or_init(Running::new);
        Some(Pass { reading: Some([own, shared]), _passing: passing })
    }

    /// Counts the time of a slice.
    pub fn spend(&self, time: Duration) {
        *self.brief_time.lock() += time;
    }

    /// Whether it lacks the permit that it has asked for last.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting.load(Ordering::Relaxed)
    }

    /// Returns when the query has found a queue full.
    pub async fn refused(&self) {
        self.refusal.notified().await;
    }

    async fn admit(&self, queues: Vec<&Queue>) -> ReadPermit {
        let queued: Option<Vec<_>> =
            queues.iter().map(|of| of.waiting.try_acquire().ok()).collect();
        let Some(_queued) = queued else {
            self.refusal.notify_one();
            return std::future::pending().await;
        };
        self.is_waiting.store(true, Ordering::Relaxed);
        let mut permits = Vec::new();
        for queue in &queues {
            let permit = queue.active.clone().acquire_owned().await;
            permits.push(permit.expect("the semaphore is never closed"));
        }
        self.is_waiting.store(false, Ordering::Relaxed);
        self.admitted(permits)
    }

    fn admitted(&self, permits: Vec<OwnedSemaphorePermit>) -> ReadPermit {
        self.running.get_or_init(Running::new);
        ReadPermit { _permits: permits }
    }
}

/// The right to be read, until this is dropped.
pub struct ReadPermit {
    _permits: Vec<OwnedSemaphorePermit>,
}

/// The right to read and send one slice without a permit.
pub struct Pass<'a> {
    reading: Option<[SemaphorePermit<'a>; 2]>,
    _passing: Vec<SemaphorePermit<'a>>,
}

impl Pass<'_> {
    /// Lets the next brief slice begin.
    pub fn make_way(&mut self) {
        drop(self.reading.take());
    }
}

/// Counts a query in the metrics, from its first admission of any kind until its end.
struct Running;

impl Running {
    fn new() -> Self {
        metrics::counter!(names::AGGREGATES).increment(1);
        metrics::gauge!(names::AGGREGATES_ACTIVE).increment(1.0);
        Self
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        metrics::gauge!(names::AGGREGATES_ACTIVE).decrement(1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn user_gets_only_a_share_of_the_permits() {
        let admission = QueryAdmission::new();
        let ticket =
            |user: &str| admission.ticket(Some(UserShare { user: user.into(), share: 0.25 }));
        let mut tickets: Vec<_> = (0..ACTIVE_MAX).map(|_| ticket("ada")).collect();
        assert_eq!(tickets.iter().filter(|ticket| ticket.try_rows()).count(), ACTIVE_MAX / 4);
        assert!(ticket("bob").try_rows() && !ticket("ada").try_rows());
        tickets.remove(0);
        assert!(ticket("ada").try_rows());
    }

    #[test]
    fn query_passes_the_scans_only_briefly() {
        let admission = QueryAdmission::new();
        let scans: Vec<_> = (0..ACTIVE_MAX).map(|_| admission.ticket(None)).collect();
        assert!(scans.iter().all(QueryTicket::try_rows));
        let ticket = admission.ticket(None);
        let has_permit = || ticket.slice().now_or_never().map(|permit| permit.is_some());
        assert_eq!(has_permit(), Some(true));
        ticket.spend(BRIEF_TIME);
        assert_eq!(has_permit(), None);
        drop(scans);
        assert_eq!(has_permit(), Some(false));
    }

    #[test]
    fn one_query_leaves_brief_slices_to_others() {
        let admission = QueryAdmission::new();
        let scans: Vec<_> = (0..ACTIVE_MAX).map(|_| admission.ticket(None)).collect();
        assert!(scans.iter().all(QueryTicket::try_rows));
        let (wide, other) = (admission.ticket(None), admission.ticket(None));
        let held: Vec<_> = (0..BRIEF_SLICES_MAX).map(|_| wide.slice().now_or_never()).collect();
        assert!(held[0].is_some() && !other.try_rows() && other.running.get().is_none());
        assert!(other.slice().now_or_never().is_some() && other.running.get().is_some());
    }
}
