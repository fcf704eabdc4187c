//! Decides which requests begin, wait or are refused. Its caller supplies the time, and calls [`AdmissionState::tick`].

use crate::request::{Arrival, Refusal, Resources, Verdict};
use crate::shares::Shares;
use crate::window::{Moment, TARGET, target, weight};
use crate::work_queues::{QueueId, WorkQueues};
use foldhash::HashMap;
use isotherm_types::Origin;
use isotherm_types::activity::Overload;
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// Longest wait. The node cannot tell whether a caller has left, so a patient one has to ask again.
const WAIT_MAX: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The end of a wait, and a unique number.
type WaiterId = (Instant, u64);
/// The time of the first attempt, by which the requests of a connection are ordered.
type Position = (Instant, WaiterId);

struct Waiter {
    stream: u64,
    id: u64,
    origin: Origin,
    queue: QueueId,
    position: Position,
    arrived: Instant,
    timeout: Duration,
    cost: u32,
    members: u32,
    bytes: usize,
    resources: Resources,
}

struct InProgress {
    queue: QueueId,
    began: Instant,
    timeout: Duration,
    /// The weight of each of the `members` that have not ended.
    weight: u32,
    members: u32,
    is_overdue: bool,
    resources: Resources,
}

/// The verdicts that a stream has not taken yet.
#[derive(Default)]
struct Mailbox {
    verdicts: Vec<(u64, Verdict)>,
    since: Option<Instant>,
    waker: Option<Waker>,
}

pub(crate) struct AdmissionState {
    queues: WorkQueues<Position>,
    /// By stream and id.
    in_progress: HashMap<(u64, u64), InProgress>,
    waiters: BTreeMap<WaiterId, Waiter>,
    mailboxes: HashMap<u64, Mailbox>,
    shares: Shares,
    bytes: usize,
    bytes_max: usize,
    numbers: u64,
    target: Duration,
    /// The time until which the node counts as overloaded.
    overloaded_until: Instant,
    report: Overload,
}

impl AdmissionState {
    /// Waiting requests get about `bytes_max` of memory.
    pub fn new(bytes_max: usize, now: Instant) -> Self {
        Self {
            queues: WorkQueues::new(),
            in_progress: HashMap::default(),
            waiters: BTreeMap::new(),
            mailboxes: HashMap::default(),
            shares: Shares::default(),
            bytes: 0,
            bytes_max,
            numbers: 0,
            target: TARGET,
            overloaded_until: now,
            report: Overload::default(),
        }
    }

    fn at(&self, now: Instant) -> Moment {
        Moment { now, target: self.target }
    }

    /// A number that no stream has.
    pub fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// `None`: the request waits, and its verdict comes from [`Self::poll_verdicts`].
    pub fn arrive(&mut self, stream: u64, request: &Arrival<'_>, now: Instant) -> Option<Verdict> {
        let Arrival { id, kind, user, connection, cost, members, bytes, resources, timeout, age } =
            *request;
        let (at, queue) = (self.at(now), self.queues.choose(kind, resources));
        let chosen = self.queues.get(queue, now);
        if chosen.waiting.is_empty() && chosen.window.has_capacity(at) {
            self.begin((stream, id), queue, (cost, members), resources, timeout, now);
            return Some(Ok(()));
        }
        // What is begun with little time left would often be finished in vain.
        let reserve = chosen.window.expected_latency(at).max(timeout / 2);
        let wait = timeout.saturating_sub(reserve).min(WAIT_MAX);
        let origin = Origin {
            user: (!user.is_empty()).then(|| user.into()),
            connection: if connection == 0 { stream } else { connection },
        };
        let free = self.bytes_max.saturating_sub(self.bytes);
        if wait.is_zero() || free == 0 || !self.shares.try_take(&origin, bytes, free) {
            return Some(Err(self.refuse(queue, &origin, cost, Duration::ZERO, at)));
        }
        self.bytes += bytes;
        let position = (now.checked_sub(age).unwrap_or(now), (now + wait, self.next_number()));
        self.queues.get(queue, now).waiting.push(&origin, position, cost, age >= PAUSE_MIN);
        let waiter = Waiter {
            stream,
            id,
            origin,
            queue,
            position,
            arrived: now,
            timeout,
            cost,
            members,
            bytes,
            resources,
        };
        self.waiters.insert(position.1, waiter);
        None
    }

    fn begin(
        &mut self,
        id: (u64, u64),
        queue: QueueId,
        (cost, members): (u32, u32),
        resources: Resources,
        timeout: Duration,
        now: Instant,
    ) {
        let weight = weight(cost / members.max(1));
        self.queues.get(queue, now).window.begin(weight * members, now);
        let request = InProgress {
            queue,
            began: now,
            timeout,
            weight,
            members,
            is_overdue: false,
            resources,
        };
        // A client chooses its ids, and may use one twice.
        if let Some(twin) = self.in_progress.insert(id, request) {
            self.queues
                .get(twin.queue, now)
                .window
                .end(twin.weight * twin.members, twin.is_overdue);
        }
    }

    /// Ends the requests with these ids, if they were admitted. The flag says whether a request has succeeded.
    pub fn finish(&mut self, stream: u64, ended: impl Iterator<Item = (u64, bool)>, now: Instant) {
        let at = self.at(now);
        for (id, has_succeeded) in ended {
            self.end((stream, id), u32::MAX, has_succeeded, at);
        }
        self.advance(at);
    }

    /// As [`Self::finish`], but each item ends only one member of its request.
    pub fn finish_members(
        &mut self,
        stream: u64,
        ended: impl Iterator<Item = (u64, bool)>,
        now: Instant,
    ) {
        let at = self.at(now);
        for (id, has_succeeded) in ended {
            self.end((stream, id), 1, has_succeeded, at);
        }
        self.advance(at);
    }

    /// Ends up to `members_max` members of a request.
    fn end(&mut self, id: (u64, u64), members_max: u32, has_succeeded: bool, at: Moment) {
        let Entry::Occupied(mut entry) = self.in_progress.entry(id) else { return };
        let request = entry.get_mut();
        let members = request.members.min(members_max);
        let window = &mut self.queues.get(request.queue, at.now).window;
        window.end(request.weight * members, request.is_overdue);
        if has_succeeded {
            window.note_success(request.weight * members, request.began, request.timeout, at);
        }
        request.members -= members;
        if request.members == 0 {
            entry.remove();
        }
    }

    /// Forgets all requests of a stream that has ended.
    pub fn close(&mut self, stream: u64, now: Instant) {
        let waiting = self.waiters.iter().filter(|(_, waiter)| waiter.stream == stream);
        for id in waiting.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.dequeue(id, false, now);
        }
        self.mailboxes.remove(&stream);
        let begun = self.in_progress.keys().filter(|(of, _)| *of == stream);
        let begun: Vec<_> = begun.map(|(_, id)| (*id, false)).collect();
        self.finish(stream, begun.into_iter(), now);
    }

    /// Notices what is overdue. `round` is the time of a round of replication without load.
    pub fn tick(&mut self, round: Duration, now: Instant) {
        self.target = target(round);
        let (at, mut overdue) = (self.at(now), Vec::new());
        for request in self.in_progress.values_mut().filter(|request| at.is_overdue(request.began))
        {
            let weight = request.weight * request.members;
            if !std::mem::replace(&mut request.is_overdue, true) {
                self.queues.get(request.queue, now).window.mark_overdue(weight);
            }
            overdue.push((request.queue, request.resources, request.members, weight));
        }
        if self.queues.review(&overdue, at) {
            for waiter in self.waiters.values_mut() {
                let queue = self.queues.choose(waiter.queue.0, waiter.resources);
                if queue != waiter.queue {
                    self.queues.get(waiter.queue, now).waiting.remove(
                        &waiter.origin,
                        &waiter.position,
                        0,
                    );
                    let waiting = &mut self.queues.get(queue, now).waiting;
                    waiting.push(&waiter.origin, waiter.position, waiter.cost, false);
                    waiter.queue = queue;
                }
            }
        }
        self.advance(at);
    }

    /// Refuses the waiters whose time is over, and admits those for which there is capacity.
    fn advance(&mut self, at: Moment) {
        let now = at.now;
        while let Some(id) = self.waiters.keys().next().copied().filter(|(end, _)| *end <= now) {
            let waiter = self.dequeue(id, false, now);
            let waited = now - waiter.arrived;
            let refusal = self.refuse(waiter.queue, &waiter.origin, waiter.cost, waited, at);
            self.deliver(&waiter, Err(refusal), now);
        }
        for id in self.queues.with_waiters() {
            loop {
                let queue = self.queues.get(id, now);
                let next = queue.waiting.first().copied().filter(|_| queue.window.has_capacity(at));
                let Some((_, next)) = next else { break };
                let waiter = self.dequeue(next, true, now);
                self.admit(&waiter, at);
            }
        }
    }

    fn dequeue(&mut self, id: WaiterId, is_admitted: bool, now: Instant) -> Waiter {
        let waiter = self.waiters.remove(&id).expect("the queues have only requests that wait");
        let served = if is_admitted { waiter.cost } else { 0 };
        self.queues.get(waiter.queue, now).waiting.remove(&waiter.origin, &waiter.position, served);
        self.shares.release(&waiter.origin, waiter.bytes);
        self.bytes -= waiter.bytes;
        waiter
    }

    fn admit(&mut self, waiter: &Waiter, at: Moment) {
        let Waiter { stream, id, queue, cost, members, resources, arrived, .. } = *waiter;
        // A stream whose client reads no responses begins nothing, and would only occupy the window.
        let unread = self.mailboxes.get(&stream).and_then(|mailbox| mailbox.since);
        if unread.is_some_and(|since| at.is_overdue(since)) {
            return self.deliver(waiter, Err(Refusal::Stalled), at.now);
        }
        if at.now - arrived > at.target {
            self.queues.keep_slow(resources, at.now);
            if !self.queues.is_held_up(queue, at) {
                self.note_overload(queue.0.name(), &waiter.origin, cost, at.now);
            }
        }
        self.begin((stream, id), queue, (cost, members), resources, waiter.timeout, at.now);
        self.deliver(waiter, Ok(()), at.now);
    }

    fn refuse(
        &mut self,
        queue: QueueId,
        origin: &Origin,
        cost: u32,
        waited: Duration,
        at: Moment,
    ) -> Refusal {
        if !self.queues.is_held_up(queue, at) {
            self.note_overload(queue.0.name(), origin, cost, at.now);
        }
        // On an overloaded node a small queue can seem held up too. The retries of its requests must not escape the budget.
        if !self.is_overloaded(at.now) {
            return Refusal::Stalled;
        }
        Refusal::Overloaded(waited.clamp(PAUSE_MIN, WAIT_MAX))
    }

    /// Notes that a request of this `kind` has waited long, or was refused.
    pub fn note_overload(&mut self, kind: &str, origin: &Origin, cost: u32, now: Instant) {
        let until = self.overloaded_until.max(now + TARGET);
        self.report.micros += (until - self.overloaded_until.max(now)).as_micros() as u64;
        self.overloaded_until = until;
        self.report.kinds.add(kind, cost.into());
        if let Some(user) = &origin.user {
            self.report.users.add(user, cost.into());
        }
    }

    fn deliver(&mut self, waiter: &Waiter, verdict: Verdict, now: Instant) {
        let mailbox = self.mailboxes.entry(waiter.stream).or_default();
        mailbox.verdicts.push((waiter.id, verdict));
        mailbox.since.get_or_insert(now);
        if let Some(waker) = mailbox.waker.take() {
            waker.wake();
        }
    }

    /// The verdicts on the requests of `stream` that have waited, with their ids.
    pub fn poll_verdicts(&mut self, stream: u64, waker: &Waker) -> Poll<Vec<(u64, Verdict)>> {
        let mailbox = self.mailboxes.entry(stream).or_default();
        if mailbox.verdicts.is_empty() {
            mailbox.waker = Some(waker.clone());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(mailbox).verdicts)
    }

    pub fn waiting(&self) -> usize {
        self.waiters.len()
    }

    pub fn needs_ticks(&self) -> bool {
        !self.waiters.is_empty() || self.queues.has_slow_resources()
    }

    pub fn is_overloaded(&self, now: Instant) -> bool {
        now < self.overloaded_until
    }

    /// The overload since the last call.
    pub fn take_report(&mut self) -> Overload {
        std::mem::take(&mut self.report)
    }
}
