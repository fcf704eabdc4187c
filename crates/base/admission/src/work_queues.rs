//! Keeps the requests that a key or a range holds up from filling the window of all others.
//!
//! A resource is *slow* if it is common among overdue requests. Those with the same slow resources share a *work queue*, which
//! has its own window. A wrong guess does little harm, because every window keeps its own requests to the same target time.

use crate::origin_queue::OriginQueue;
use crate::request::{Kind, Resources};
use crate::window::{AdmissionWindow, Moment};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The floors of the windows for requests without slow resources, and with some.
const MAIN_FLOOR: u32 = 128;
const SIDE_FLOOR: u32 = 32;
const QUEUES_MAX: usize = 32;
const SLOW_MAX: usize = 32;
/// How long a resource stays slow after one of its requests was overdue or had to wait.
const SLOW_FOR: Duration = Duration::from_secs(5);
/// The fewest overdue requests that make a resource slow.
const OVERDUE_MIN: u32 = 4;
/// Those requests must also be this part of their window, and of all that is overdue there.
const OVERDUE_PART: u32 = 8;

/// The kind of the requests, and a hash of their slow resources, which has [`Resources::KEY_BIT`] if any of these has.
pub(crate) type QueueId = (Kind, u64);

fn has_key((_, resources): QueueId) -> bool {
    resources & Resources::KEY_BIT != 0
}

pub(crate) struct WorkQueue<T> {
    pub window: AdmissionWindow,
    pub waiting: OriginQueue<T>,
}

pub(crate) struct WorkQueues<T> {
    queues: BTreeMap<QueueId, WorkQueue<T>>,
    /// The slow resources, and until when they are.
    slow: BTreeMap<u64, Instant>,
}

impl<T: Ord> WorkQueues<T> {
    pub fn new() -> Self {
        Self { queues: BTreeMap::new(), slow: BTreeMap::new() }
    }

    pub fn choose(&self, kind: Kind, resources: Resources) -> QueueId {
        let slow = resources.iter().filter(|resource| self.slow.contains_key(resource));
        let id = (kind, slow.fold(0, |all, hash| (all ^ hash) | (hash & Resources::KEY_BIT)));
        if self.queues.len() < QUEUES_MAX || self.queues.contains_key(&id) { id } else { (kind, 0) }
    }

    pub fn get(&mut self, id: QueueId, now: Instant) -> &mut WorkQueue<T> {
        self.queues.entry(id).or_insert_with(|| {
            let floor = if id.1 == 0 { MAIN_FLOOR } else { SIDE_FLOOR };
            WorkQueue { window: AdmissionWindow::new(floor, now), waiting: OriginQueue::new() }
        })
    }

    /// The queues in which requests wait.
    pub fn with_waiters(&self) -> Vec<QueueId> {
        self.queues
            .iter()
            .filter(|(_, queue)| !queue.waiting.is_empty())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Whether the waiters of a queue are no sign of overload: nothing succeeds there, or a contended key lets only little through,
    /// or holds up none but its own requests.
    pub fn is_held_up(&mut self, id: QueueId, at: Moment) -> bool {
        let window = &mut self.get(id, at.now).window;
        window.is_stalled(at)
            || (has_key(id) && (window.limit(at) < MAIN_FLOOR || self.other_keys_pass(id.0, at)))
    }

    /// Whether there are requests without slow keys, and none of them waits.
    fn other_keys_pass(&self, kind: Kind, at: Moment) -> bool {
        let mut others = self.queues.iter().filter(|(id, _)| id.0 == kind && !has_key(**id));
        others.clone().all(|(_, queue)| queue.waiting.is_empty())
            && others.any(|(_, queue)| !queue.window.is_stalled(at))
    }

    pub fn has_slow_resources(&self) -> bool {
        !self.slow.is_empty()
    }

    /// Notes that a request has waited. Its window may be the only reason why its slow resources have nothing overdue.
    pub fn keep_slow(&mut self, resources: Resources, now: Instant) {
        for resource in resources.iter() {
            self.slow.entry(resource).and_modify(|until| *until = now + SLOW_FOR);
        }
    }

    /// Finds the slow resources from the queues, resources, members and weights of all `overdue` requests. Returns whether there are new ones.
    pub fn review(&mut self, overdue: &[(QueueId, Resources, u32, u32)], at: Moment) -> bool {
        let mut sums = BTreeMap::<(QueueId, u64), (u32, u32)>::new();
        for (queue, resources, members, weight) in overdue {
            for resource in resources.iter() {
                let sum = sums.entry((*queue, resource)).or_default();
                *sum = (sum.0 + members, sum.1 + weight);
            }
        }
        self.slow.retain(|_, until| *until > at.now);
        let known = self.slow.len();
        for ((queue, resource), (count, weight)) in sums {
            let window = &mut self.get(queue, at.now).window;
            let is_common = weight * OVERDUE_PART >= window.limit(at).max(window.overdue());
            let fits = self.slow.len() < SLOW_MAX || self.slow.contains_key(&resource);
            if count >= OVERDUE_MIN && is_common && fits {
                self.slow.insert(resource, at.now + SLOW_FOR);
            }
        }
        self.queues.retain(|_, WorkQueue { window, waiting }| {
            !(window.is_idle() && window.is_stalled(at) && waiting.is_empty())
        });
        self.slow.len() > known
    }
}
