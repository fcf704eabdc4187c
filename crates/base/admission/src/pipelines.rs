//! Admission for senders that name no deadline, and whose requests can stay in their socket: Redis pipelines.
//!
//! Such a sender is never refused. It begins only a batch of its requests, so that all batches together fit into a window. One
//! that stays behind for the target time *lags*: it is either patient, or its requests are about to be given up. It waits for the
//! capacity that the others leave, so that those keep up, and stop repeating their requests.
//!
//! Senders that keep up get a small batch even without capacity, so that all are served equally. With enough of them, all are equally
//! late. So while clients leave a crowded port without their replies, it is *strict*: every sender needs capacity, and the newest gets it first.

use crate::window::{AdmissionWindow, Moment, target};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;

/// A pipeline with at most this number of requests is not counted.
const UNCOUNTED_MAX: usize = 4;
/// Smaller batches would waste most of their commit.
const SIZE_MIN: u32 = 64;
/// The requests that a sender may begin at once if it is alone.
const FLOOR: u32 = 1024;
/// A lagging sender waits for this part of the window, so that the batches of all are equal, and stay large.
const LAGGING_PART: u32 = 8;
/// How long lagging senders get only their minimum, after another sender has had a slow batch or a long wait.
const CROWDED_FOR: Duration = Duration::from_secs(1);
/// How long the port is strict after a client has left.
const STRICT_FOR: Duration = Duration::from_secs(3);
/// The target times after which a sender of a strict port lags. It gets more than one, because it also waits for capacity.
const STRICT_PATIENCE: u32 = 3;
/// The minimum of a lagging sender of a strict port. It is small, because that sender is probably served in vain.
const STRICT_LAGGING_SIZE: u32 = 16;
/// A sender that waits begins one request in this time. Only the response shows whether its client has left.
const PROBE_EVERY: Duration = Duration::from_secs(1);
/// Capacity also appears when batches become overdue.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// How far one sender is behind.
#[derive(Default)]
pub struct Backlog {
    /// Since when more of its requests have arrived at once than a batch takes.
    since: Option<Instant>,
    /// Whether its last batch has left some of them.
    has_rest: bool,
    /// Its position among those that wait, which it keeps during a probe.
    position: Option<u64>,
}

impl Backlog {
    fn note(&mut self, taken: usize, waiting: usize, now: impl FnOnce() -> Instant) {
        if taken < waiting {
            self.since.get_or_insert_with(now);
        } else if !self.has_rest {
            self.since = None;
        }
        (self.has_rest, self.position) = (taken < waiting, None);
    }
}

/// The requests that the senders of one port have begun.
pub struct PipelineAdmission(Mutex<State>);

/// The start of a batch, and a unique number.
type BatchId = (Instant, u64);

struct State {
    window: AdmissionWindow,
    /// The sizes of the batches that are not overdue.
    recent: BTreeMap<BatchId, u32>,
    /// The senders that wait, by their position.
    queue: BTreeMap<u64, Arc<Notify>>,
    /// The latest batch of a lagging sender.
    lagging: Option<BatchId>,
    crowded_until: Instant,
    strict_until: Option<Instant>,
    numbers: u64,
}

impl State {
    fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn wake_next(&self) {
        let mut senders = self.queue.values();
        let newest = self.strict_until.and_then(|_| senders.next_back());
        newest.into_iter().chain(senders.next()).for_each(|sender| sender.notify_one());
    }

    /// The most that a sender which keeps up may begin, and for how long it may be behind.
    fn share(&mut self, at: Moment) -> (u32, Duration) {
        if self.strict_until.take_if(|until| *until <= at.now).is_some() {
            self.window.set_floor(FLOOR);
        }
        if self.strict_until.is_some() {
            // A batch for a dead range must leave capacity for others.
            let free = self.window.free_capacity(1, at).min(self.window.limit(at) / 2);
            return (if free == 0 { 0 } else { free.max(SIZE_MIN) }, at.target * STRICT_PATIENCE);
        }
        // Together they may fill the window twice.
        let share = 2 * self.window.limit(at) / (self.recent.len() as u32 + 1);
        (share.min(self.window.free_capacity(2, at)).max(SIZE_MIN), at.target)
    }

    /// The size of a batch for a lagging sender with this `position`, if it may begin.
    fn lagging_size(&mut self, position: Option<u64>, waiting: u32, at: Moment) -> Option<u32> {
        let (size, free) = match at.now < self.crowded_until {
            true if self.strict_until.is_some() => (STRICT_LAGGING_SIZE, 0),
            true => (SIZE_MIN, 0),
            false => (
                (self.window.limit(at) / LAGGING_PART).max(SIZE_MIN),
                self.window.free_capacity(1, at),
            ),
        };
        let is_first = self.queue.keys().next().is_none_or(|first| Some(*first) == position);
        // One batch always runs, so that they do not starve.
        let is_one_running = self.lagging.is_some_and(|id| self.recent.contains_key(&id));
        (is_first && (free >= size.min(waiting) || !is_one_running)).then_some(size)
    }
}

/// A sender in the queue, until this is dropped.
struct Queued<'a>(&'a PipelineAdmission, u64);

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.queue.remove(&self.1);
        state.wake_next();
    }
}

impl PipelineAdmission {
    /// Nothing has begun.
    pub fn new(now: Instant) -> Self {
        let (window, (recent, queue)) = (AdmissionWindow::new(FLOOR, now), Default::default());
        Self(Mutex::new(State {
            window,
            recent,
            queue,
            lagging: None,
            crowded_until: now,
            strict_until: None,
            numbers: 0,
        }))
    }

    /// Begins a batch of the `waiting` requests; `None`: all of them, uncounted. `round` is the time of a round of replication
    /// without load. Cancel-safe.
    pub async fn take(
        &self,
        backlog: &mut Backlog,
        waiting: usize,
        round: impl Fn() -> Duration,
    ) -> Option<AdmittedBatch<'_>> {
        if waiting <= UNCOUNTED_MAX {
            backlog.note(waiting, waiting, Instant::now);
            return None;
        }
        let (began, target) = (Instant::now(), target(round()));
        if let Some(batch) = self.try_take(backlog, waiting, Moment { now: began, target }) {
            return Some(batch);
        }
        let woken = Arc::new(Notify::new());
        let _queued = {
            let mut state = self.0.lock();
            let position = *backlog.position.get_or_insert_with(|| state.next_number());
            state.queue.insert(position, woken.clone());
            Queued(self, position)
        };
        loop {
            let at = Moment { now: Instant::now(), target };
            if let Some(batch) = self.try_take(backlog, waiting, at) {
                return Some(batch);
            }
            if at.now >= began + PROBE_EVERY {
                backlog.has_rest = true;
                return Some(self.begin(&mut self.0.lock(), 1, true, at));
            }
            let _ = timeout(LOOK_EVERY, woken.notified()).await;
        }
    }

    /// Notes that a client has left without some of its replies.
    pub fn note_departure(&self, now: Instant) {
        let state = &mut *self.0.lock();
        if now < state.crowded_until {
            state.strict_until = Some(now + STRICT_FOR);
            state.window.set_floor(SIZE_MIN);
        }
    }

    /// Counts the `requests` that are left of an earlier batch, and so do not wait again.
    pub fn resume(
        &self,
        requests: usize,
        round: impl Fn() -> Duration,
    ) -> Option<AdmittedBatch<'_>> {
        (requests > UNCOUNTED_MAX).then(|| {
            let at = Moment { now: Instant::now(), target: target(round()) };
            self.begin(&mut self.0.lock(), requests as u32, true, at)
        })
    }

    fn try_take(
        &self,
        backlog: &mut Backlog,
        waiting: usize,
        at: Moment,
    ) -> Option<AdmittedBatch<'_>> {
        let state = &mut *self.0.lock();
        let State { window, recent, .. } = state;
        while let Some(oldest) = recent.first_entry().filter(|one| at.is_overdue(one.key().0)) {
            window.mark_overdue(oldest.remove());
        }
        let wanted = u32::try_from(waiting).unwrap_or(u32::MAX);
        let (share, patience) = state.share(at);
        let catches_up = wanted <= share && !backlog.has_rest;
        if share == 0 {
            let since = *backlog.since.get_or_insert(at.now);
            if !backlog.has_rest && at.now > since + at.target {
                state.crowded_until = at.now + CROWDED_FOR;
            }
        } else if catches_up || backlog.since.is_none_or(|since| at.now <= since + patience) {
            backlog.note(share.min(wanted) as usize, waiting, || at.now);
            return Some(self.begin(state, share.min(wanted), false, at));
        }
        let size = state.lagging_size(backlog.position, wanted, at)?.min(wanted);
        (backlog.has_rest, backlog.position) = (size < wanted, None);
        let batch = self.begin(state, size, true, at);
        state.lagging = Some(batch.id);
        Some(batch)
    }

    fn begin(&self, state: &mut State, size: u32, lags: bool, at: Moment) -> AdmittedBatch<'_> {
        let id = (at.now, state.next_number());
        state.window.begin(size, at.now);
        state.recent.insert(id, size);
        AdmittedBatch { pipelines: self, id, size, target: at.target, lags }
    }
}

/// Requests in progress. Dropping it gives their capacity to others.
pub struct AdmittedBatch<'a> {
    pipelines: &'a PipelineAdmission,
    id: BatchId,
    size: u32,
    target: Duration,
    lags: bool,
}

impl AdmittedBatch<'_> {
    /// The number of requests that may begin.
    pub fn size(&self) -> usize {
        self.size as usize
    }

    /// Reduces the batch to a size of `requests`, and gives back the other capacity.
    pub fn shrink_to(&mut self, requests: usize) {
        if requests < self.size() {
            let State { window, recent, .. } = &mut *self.pipelines.0.lock();
            let noted = recent.get_mut(&self.id).map(|size| *size = requests as u32);
            window.end(self.size - requests as u32, noted.is_none());
            self.size = requests as u32;
        }
    }

    /// Ends the batch. `succeeded` is the number of its requests that had no error.
    pub fn finish(self, succeeded: usize, now: Instant) {
        let (at, weight) = (Moment { now, target: self.target }, succeeded.min(self.size()));
        let mut state = self.pipelines.0.lock();
        state.window.note_success(weight as u32, self.id.0, Duration::MAX, at);
        if !self.lags && now > self.id.0 + self.target {
            state.crowded_until = now + CROWDED_FOR;
        }
    }
}

impl Drop for AdmittedBatch<'_> {
    fn drop(&mut self) {
        let mut state = self.pipelines.0.lock();
        let was_overdue = state.recent.remove(&self.id).is_none();
        state.window.end(self.size, was_overdue);
        state.wake_next();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::window::TARGET;
    use std::collections::VecDeque;

    /// The size of a batch of `waiting` requests, which then stays in progress.
    fn begin(
        pipelines: &PipelineAdmission,
        backlog: &mut Backlog,
        waiting: usize,
        now: Instant,
    ) -> Option<usize> {
        let batch = pipelines.try_take(backlog, waiting, Moment { now, target: TARGET })?;
        Some(std::mem::ManuallyDrop::new(batch).size())
    }

    #[test]
    fn endless_pipelines_share_equally_what_a_node_of_any_speed_finishes_soon() {
        for rate in [4000, 60_000] {
            let start = Instant::now();
            let (pipelines, mut now) = (PipelineAdmission::new(start), start);
            let mut waiting: VecDeque<_> = (0..50).map(|_| (Backlog::default(), 0)).collect();
            let (mut running, mut latency) = (VecDeque::new(), Duration::ZERO);
            while now < start + Duration::from_secs(30) {
                while let Some((backlog, _)) = waiting.front_mut()
                    && let Some(batch) =
                        pipelines.try_take(backlog, 1000, Moment { now, target: TARGET })
                {
                    running.push_back((batch, waiting.pop_front().unwrap()));
                }
                let (batch, (backlog, served)) = running.pop_front().unwrap();
                let size = batch.size();
                now += Duration::from_secs(1) * batch.size / rate;
                latency = now - batch.id.0;
                batch.finish(size, now);
                waiting.push_back((backlog, served + size));
            }
            assert!(latency < Duration::from_millis(600), "{rate}: {latency:?}");
            let all = waiting.iter().chain(running.iter().map(|(_, sender)| sender));
            let served: Vec<_> = all.map(|(_, served)| *served).collect();
            let fair = rate as usize * 30 / 50;
            assert!(served.iter().all(|own| (fair / 2..fair * 2).contains(own)), "{served:?}");
        }
    }

    #[test]
    fn lagging_sender_waits_behind_those_that_keep_up_but_does_not_starve() {
        let start = Instant::now();
        let (pipelines, now) = (PipelineAdmission::new(start), start + TARGET * 2);
        let lagging = || Backlog { since: Some(start), has_rest: true, position: None };
        assert_eq!(begin(&pipelines, &mut Backlog::default(), 1000, now), Some(1000));
        assert_eq!(begin(&pipelines, &mut lagging(), 1000, now), Some(128));
        assert_eq!(begin(&pipelines, &mut lagging(), 1000, now), None);
        assert_eq!(begin(&pipelines, &mut Backlog::default(), 500, now), Some(500));
        let mut caught_up = Backlog { has_rest: false, ..lagging() };
        assert_eq!(begin(&pipelines, &mut caught_up, 50, now), Some(50));
        assert_eq!(caught_up.since, None);
    }

    #[tokio::test]
    async fn room_that_a_batch_does_not_use_goes_to_others() {
        let (pipelines, round) =
            (PipelineAdmission::new(Instant::now()), || Duration::from_secs(1));
        let free = || {
            pipelines
                .0
                .lock()
                .window
                .free_capacity(1, Moment { now: Instant::now(), target: TARGET })
        };
        let mut batch = pipelines.take(&mut Backlog::default(), 1000, round).await.unwrap();
        batch.shrink_to(10);
        let rest = pipelines.resume(20, round);
        assert_eq!(free(), FLOOR - 30);
        drop((batch, rest));
        assert_eq!(free(), FLOOR);
    }

    #[tokio::test]
    async fn sender_that_gets_no_turn_probes_its_client_and_keeps_its_place() {
        let start = Instant::now();
        let (pipelines, round) = (PipelineAdmission::new(start), || Duration::from_secs(1));
        let since = Some(start - Duration::from_secs(3));
        let [mut running, mut first, mut second] =
            [(); 3].map(|()| Backlog { since, has_rest: true, position: None });
        let _window = pipelines.take(&mut Backlog::default(), 2000, round).await;
        let _minimum = pipelines.take(&mut running, 1000, round).await;
        for backlog in [&mut first, &mut second] {
            assert_eq!(pipelines.take(backlog, 1000, round).await.unwrap().size(), 1);
        }
        assert!(first.position.is_some() && first.position < second.position);
        assert!(pipelines.0.lock().queue.is_empty());
    }

    #[test]
    fn pipelines_that_wait_for_a_dead_range_leave_their_room_to_others() {
        let start = Instant::now();
        let pipelines = PipelineAdmission::new(start);
        let fresh = |now| begin(&pipelines, &mut Backlog::default(), 1000, now).unwrap();
        let stuck: Vec<_> = (0..200).map(|_| fresh(start)).collect();
        assert_eq!((stuck[0], stuck[199]), (1000, SIZE_MIN as usize));
        assert_eq!(fresh(start + Duration::from_secs(1)), 1000);
    }

    #[test]
    fn senders_need_room_only_while_clients_leave_a_crowded_port() {
        let start = Instant::now();
        let pipelines = PipelineAdmission::new(start);
        let begun = |now| {
            let at = Moment { now, target: TARGET };
            let all = (0..100).filter_map(|_| pipelines.try_take(&mut Backlog::default(), 50, at));
            all.collect::<Vec<_>>()
        };
        pipelines.note_departure(start);
        let mut running = begun(start);
        assert_eq!(running.len(), 100, "the port was not crowded");
        let late = start + TARGET * 2;
        running.pop().unwrap().finish(50, late);
        drop(running);
        assert_eq!(begun(late).len(), 100, "its clients are patient");
        pipelines.note_departure(late);
        let sizes: Vec<_> = begun(late).iter().map(|batch| batch.size).collect();
        assert_eq!(sizes, [50, 50, 50, STRICT_LAGGING_SIZE]);
        assert_eq!(begun(late + STRICT_FOR).len(), 100);
    }
}
