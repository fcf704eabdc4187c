//! Keeps the requests that a key or a range holds up from filling the window of all others.
//!
//! A resource is *slow* if it is common among overdue requests. Those with the same slow resources share a *lane*: a window with
//! its queue. A wrong guess does little harm, because every window keeps its own requests to the same target time.

use crate::fair_queue::FairQueue;
use crate::request::{Kind, Resources};
use crate::window::{Moment, Window};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The floors of the windows for requests without slow resources, and with some.
const MAIN_FLOOR: u32 = 128;
const SIDE_FLOOR: u32 = 32;
const LANES_MAX: usize = 32;
const SLOW_MAX: usize = 32;
/// A resource stays slow for so long after one of its requests was overdue or had to wait.
const SLOW_FOR: Duration = Duration::from_secs(5);
/// It becomes slow with so many overdue requests, if they are this part of their window and of all that is overdue there.
const OVERDUE_MIN: u32 = 4;
const OVERDUE_PART: u32 = 8;

/// The kind of the requests, and a hash of their slow resources, which has [`Resources::KEY_BIT`] if any of these has.
pub(crate) type LaneId = (Kind, u64);

fn has_key((_, resources): LaneId) -> bool {
    resources & Resources::KEY_BIT != 0
}

pub(crate) struct Lane<T> {
    pub window: Window,
    pub queue: FairQueue<T>,
}

pub(crate) struct Lanes<T> {
    lanes: BTreeMap<LaneId, Lane<T>>,
    /// The slow resources, and until when they are.
    slow: BTreeMap<u64, Instant>,
}

impl<T: Ord> Lanes<T> {
    pub fn new() -> Self {
        Self { lanes: BTreeMap::new(), slow: BTreeMap::new() }
    }

    pub fn choose(&self, kind: Kind, resources: Resources) -> LaneId {
        let slow = resources.iter().filter(|resource| self.slow.contains_key(resource));
        let id = (kind, slow.fold(0, |all, hash| (all ^ hash) | (hash & Resources::KEY_BIT)));
        if self.lanes.len() < LANES_MAX || self.lanes.contains_key(&id) { id } else { (kind, 0) }
    }

    pub fn get(&mut self, id: LaneId, now: Instant) -> &mut Lane<T> {
        self.lanes.entry(id).or_insert_with(|| {
            let floor = if id.1 == 0 { MAIN_FLOOR } else { SIDE_FLOOR };
            Lane { window: Window::new(floor, now), queue: FairQueue::new() }
        })
    }

    /// The lanes in which requests wait.
    pub fn with_waiters(&self) -> Vec<LaneId> {
        self.lanes.iter().filter(|(_, lane)| !lane.queue.is_empty()).map(|(id, _)| *id).collect()
    }

    /// Whether the queue of a lane is no sign of overload: nothing succeeds there, or a contended key lets only little through,
    /// or holds up none but its own requests.
    pub fn is_held_up(&mut self, id: LaneId, at: Moment) -> bool {
        let window = &mut self.get(id, at.now).window;
        window.is_stalled(at)
            || (has_key(id) && (window.limit(at) < MAIN_FLOOR || self.other_keys_pass(id.0, at)))
    }

    /// Whether there are requests without slow keys, and none of them waits.
    fn other_keys_pass(&self, kind: Kind, at: Moment) -> bool {
        let mut others = self.lanes.iter().filter(|(id, _)| id.0 == kind && !has_key(**id));
        others.clone().all(|(_, lane)| lane.queue.is_empty())
            && others.any(|(_, lane)| !lane.window.is_stalled(at))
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

    /// Finds the slow resources from the lanes, resources and weights of all `overdue` requests. Returns whether there are new ones.
    pub fn review(&mut self, overdue: &[(LaneId, Resources, u32)], at: Moment) -> bool {
        let mut sums = BTreeMap::<(LaneId, u64), (u32, u32)>::new();
        for (lane, resources, weight) in overdue {
            for resource in resources.iter() {
                let sum = sums.entry((*lane, resource)).or_default();
                *sum = (sum.0 + 1, sum.1 + weight);
            }
        }
        self.slow.retain(|_, until| *until > at.now);
        let known = self.slow.len();
        for ((lane, resource), (count, weight)) in sums {
            let window = &mut self.get(lane, at.now).window;
            let is_common = weight * OVERDUE_PART >= window.limit(at).max(window.overdue());
            let has_place = self.slow.len() < SLOW_MAX || self.slow.contains_key(&resource);
            if count >= OVERDUE_MIN && is_common && has_place {
                self.slow.insert(resource, at.now + SLOW_FOR);
            }
        }
        self.lanes.retain(|_, Lane { window, queue }| {
            !(window.is_idle() && window.is_stalled(at) && queue.is_empty())
        });
        self.slow.len() > known
    }
}
