//! Whose work is next: start-time fair queueing among classes, among the users of a class, and among the levels of a user.
//!
//! The level of a query rises with the CPU time that it has had. So a small one passes any number of large ones, and a stream of
//! small ones still leaves the large ones their share.

use crate::class::Class;
use isotherm_flow::FairQueue;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The CPU times at which the next level begins.
const LEVELS_MS: [u128; 3] = [2, 20, 200];
/// The share of an interactive class, as a multiple of the share of another.
const INTERACTIVE_WEIGHT: u64 = 4;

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

type Levels = FairQueue<usize, VecDeque<u64>>;

/// The numbers of the waiting jobs.
#[derive(Default)]
pub struct JobQueue(FairQueue<Class, FairQueue<Arc<str>, Levels>>);

impl JobQueue {
    fn update(&mut self, path: &Path, used: Duration, waiting: isize) -> &mut VecDeque<u64> {
        let weight = if path.class.is_interactive() { INTERACTIVE_WEIGHT } else { 1 };
        let used = used.as_nanos() as u64;
        let users = self.0.update(&path.class, used / weight, waiting);
        users.update(&path.user, used, waiting).update(&path.level, used, waiting)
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
        self.0.pop(may_run)?.pop(|_| true)?.pop(|_| true)?.pop_front()
    }

    /// The classes that have waiting jobs.
    pub fn classes(&self) -> impl Iterator<Item = Class> {
        self.0.waiting().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 1,000 grants each kind of endless jobs gets, given its class, user, level and number.
    fn grants(kinds: [(Class, &str, usize, usize); 2]) -> [u32; 2] {
        let paths = kinds.map(|(class, user, level, _)| Path { class, user: user.into(), level });
        let (mut queue, mut grants) = (JobQueue::default(), [0; 2]);
        // The second kind arrives late, which must give it no credit.
        for kind in 0..2 {
            (0..kinds[kind].3).for_each(|_| queue.push(&paths[kind], kind as u64, false));
            grants = [0; 2];
            for _ in 0..1000 {
                let next = queue.pop(|_| true).expect("jobs wait");
                grants[next as usize] += 1;
                queue.charge(&paths[next as usize], Duration::from_millis(1));
                queue.push(&paths[next as usize], next, false);
            }
        }
        grants
    }

    #[test]
    fn shares_of_classes_users_and_levels_do_not_depend_on_their_number_of_jobs() {
        let joins = (Class::Queries, "ada", 3, 48);
        assert_eq!(grants([joins, (Class::Queries, "bob", 3, 1)]), [500, 500]);
        assert_eq!(grants([joins, (Class::Queries, "ada", 0, 1)])[1] / 10, 50);
        assert_eq!(grants([joins, (Class::Scrubs, "", 3, 1)]), [800, 200]);
    }
}
