//! Whose work is next: start-time fair queueing among classes, among the users of a class, and among the levels of a user.
//!
//! The level of a query rises with the CPU time that it has had. So a small one passes any number of large ones, and a stream of
//! small ones still leaves the large ones their share.

use crate::class::Class;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The CPU times at which the next level begins.
const LEVELS_MS: [u128; 3] = [2, 20, 200];
/// An interactive class gets so many times the share of another.
const INTERACTIVE_WEIGHT: u32 = 4;

pub fn level_of(used: Duration) -> usize {
    LEVELS_MS.partition_point(|from| *from <= used.as_millis())
}

/// Names one first-in, first-out queue.
#[derive(Clone)]
pub struct Path {
    pub class: Class,
    pub user: Arc<str>,
    pub level: usize,
}

#[derive(Default)]
struct Flow<Q> {
    virtual_time: Duration,
    waiting: usize,
    queue: Q,
}

struct Flows<K, Q> {
    /// The virtual time of the flow that was served last. No flow saves up time before it.
    clock: Duration,
    flows: BTreeMap<K, Flow<Q>>,
}

impl<K, Q> Default for Flows<K, Q> {
    fn default() -> Self {
        Self { clock: Duration::ZERO, flows: BTreeMap::new() }
    }
}

impl<K: Ord, Q: Default> Flows<K, Q> {
    fn update(&mut self, key: K, used: Duration, waiting: isize) -> &mut Q {
        let flow = self.flows.entry(key).or_default();
        flow.virtual_time = flow.virtual_time.max(self.clock) + used;
        flow.waiting = flow.waiting.saturating_add_signed(waiting);
        &mut flow.queue
    }

    fn serve(&mut self, may_run: impl Fn(&K) -> bool) -> Option<&mut Q> {
        self.flows.retain(|_, flow| flow.waiting > 0 || flow.virtual_time >= self.clock);
        let ready = self.flows.iter_mut().filter(|(key, flow)| flow.waiting > 0 && may_run(key));
        let (_, flow) = ready.min_by_key(|(_, flow)| flow.virtual_time)?;
        self.clock = self.clock.max(flow.virtual_time);
        flow.waiting -= 1;
        Some(&mut flow.queue)
    }
}

type Levels = Flows<usize, VecDeque<u64>>;

/// The numbers of the waiting jobs.
#[derive(Default)]
pub struct JobQueue(Flows<Class, Flows<Arc<str>, Levels>>);

impl JobQueue {
    fn update(&mut self, path: &Path, used: Duration, waiting: isize) -> &mut VecDeque<u64> {
        let weight = if path.class.is_interactive() { INTERACTIVE_WEIGHT } else { 1 };
        let users = self.0.update(path.class, used / weight, waiting);
        users.update(path.user.clone(), used, waiting).update(path.level, used, waiting)
    }

    pub fn push(&mut self, path: &Path, job: u64, is_first: bool) {
        let queue = self.update(path, Duration::ZERO, 1);
        if is_first { queue.push_front(job) } else { queue.push_back(job) }
    }

    /// `job` must be waiting at `path`.
    pub fn remove(&mut self, path: &Path, job: u64) {
        self.update(path, Duration::ZERO, -1).retain(|other| *other != job);
    }

    pub fn charge(&mut self, path: &Path, used: Duration) {
        self.update(path, used, 0);
    }

    pub fn pop(&mut self, may_run: impl Fn(&Class) -> bool) -> Option<u64> {
        self.0.serve(may_run)?.serve(|_| true)?.serve(|_| true)?.pop_front()
    }

    /// The classes that have waiting jobs.
    pub fn classes(&self) -> impl Iterator<Item = Class> {
        self.0.flows.iter().filter(|(_, flow)| flow.waiting > 0).map(|(class, _)| *class)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 1,000 turns each kind of endless jobs gets, given its class, user, level and number.
    fn slots(kinds: [(Class, &str, usize, usize); 2]) -> [u32; 2] {
        let paths = kinds.map(|(class, user, level, _)| Path { class, user: user.into(), level });
        let (mut queue, mut slots) = (JobQueue::default(), [0; 2]);
        // The second kind arrives late, which must give it no credit.
        for kind in 0..2 {
            (0..kinds[kind].3).for_each(|_| queue.push(&paths[kind], kind as u64, false));
            slots = [0; 2];
            for _ in 0..1000 {
                let next = queue.pop(|_| true).expect("jobs wait");
                slots[next as usize] += 1;
                queue.charge(&paths[next as usize], Duration::from_millis(1));
                queue.push(&paths[next as usize], next, false);
            }
        }
        slots
    }

    #[test]
    fn shares_of_classes_users_and_levels_do_not_depend_on_their_number_of_jobs() {
        let joins = (Class::Queries, "ada", 3, 48);
        assert_eq!(slots([joins, (Class::Queries, "bob", 3, 1)]), [500, 500]);
        assert_eq!(slots([joins, (Class::Queries, "ada", 0, 1)])[1] / 10, 50);
        assert_eq!(slots([joins, (Class::Scrubs, "", 3, 1)]), [800, 200]);
    }
}
