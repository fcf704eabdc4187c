//! How many intents a range admits. Apply enforces the limits, so other values need a new cluster version.
//!
//! From [`ClusterVersion::CONTAINMENT`] on there are two budgets, so that the writes behind a blocked key cannot take what
//! transactions on other keys need:
//!
//! * *Undecided intents* count by the rows that they met. A Prepare is admitted while the older transactions are below the
//!   limit, so under overload all ranges serve the same, oldest ones.
//! * *Shared queues*, which have several intents, count their worst case, because each intent can enlarge the row of the
//!   next. A request that does not fit conflicts with the queue, and runs when that is empty.
//!
//! [`ClusterVersion::CONTAINMENT`]: isotherm_types::ClusterVersion::CONTAINMENT

use super::queue::{Place, Queue};
use super::stored::Intent;
use super::usage::Usage;
use crate::txn::Age;
use std::collections::BTreeMap;

/// Each of the two budgets of a range; the only one before there were two.
const RANGE_MAX: Usage = Usage { ops: 16_384, bytes: 32 << 20, floats: 512 };
/// Undecided intents of any age.
const UNDECIDED_MAX: Usage = RANGE_MAX.scaled(2, 1);
/// The most that a transaction counts against younger ones, so that a single one in doubt does not stop them.
const TRANSACTION_MAX: Usage = RANGE_MAX.scaled(1, 2);
/// The shared queue of one key.
const KEY_MAX: Usage = RANGE_MAX.scaled(1, 4);
const KEY_INTENTS_MAX: usize = 1024;

/// What the intents of a range take. It follows from them alone, so a restarted replica has the same.
#[derive(Debug, Default)]
pub(crate) struct IntentCapacity {
    /// The worst case of all intents.
    pub(super) all: Usage,
    shared: Usage,
    undecided: Usage,
    by_age: BTreeMap<Age, Usage>,
}

/// What `queue` takes of the budget of shared queues.
fn shared_part(queue: &Queue) -> Usage {
    if queue.count() > 1 { queue.worst_case } else { Usage::default() }
}

impl IntentCapacity {
    /// Puts `intent` into `queue`.
    pub(super) fn insert(&mut self, queue: &mut Queue, intent: Box<Intent>) {
        if let Some(attempt) = intent.undecided() {
            let usage = Usage::expected(&intent.ops, intent.met_bytes, &attempt.primary);
            self.undecided += usage;
            *self.by_age.entry(attempt.age).or_default() += usage;
        }
        self.change(queue, |queue| queue.insert(intent));
    }

    /// Takes an intent out of `queue`.
    pub(super) fn remove(&mut self, queue: &mut Queue, place: Place) -> Option<Box<Intent>> {
        let intent = self.change(queue, |queue| queue.remove(place))?;
        if let Some(attempt) = intent.undecided() {
            let usage = Usage::expected(&intent.ops, intent.met_bytes, &attempt.primary);
            self.undecided -= usage;
            let own = self.by_age.entry(attempt.age).or_default();
            *own -= usage;
            if own.ops == 0 {
                self.by_age.remove(&attempt.age);
            }
        }
        Some(intent)
    }

    fn change<T>(&mut self, queue: &mut Queue, change: impl FnOnce(&mut Queue) -> T) -> T {
        self.all -= queue.worst_case;
        self.shared -= shared_part(queue);
        let changed = change(queue);
        self.all += queue.worst_case;
        self.shared += shared_part(queue);
        changed
    }

    /// Begins to admit a request. `is_divided`: the range has the two budgets.
    pub fn claim(&self, is_divided: bool) -> Claim<'_> {
        Claim { capacity: self, is_divided, shared: self.shared, is_refused: false }
    }

    /// The size of the newcomer does not count, so that no valid one is too large for ever.
    fn admits_undecided(&self, age: Age) -> bool {
        if self.undecided.is_below(RANGE_MAX) {
            return true;
        }
        let mut older = Usage::default();
        self.undecided.is_below(UNDECIDED_MAX)
            && self.by_age.range(..=age).all(|(_, usage)| {
                older += usage.at_most(TRANSACTION_MAX);
                older.is_below(RANGE_MAX)
            })
    }
}

/// The capacity that one request needs, while its keys are checked. It changes nothing.
pub(crate) struct Claim<'a> {
    capacity: &'a IntentCapacity,
    is_divided: bool,
    /// The shared queues, with those that the request has joined so far.
    shared: Usage,
    is_refused: bool,
}

impl Claim<'_> {
    /// Adds operations with this `worst_case` to `queue`. Returns `false` if they must wait until it is empty.
    pub fn join(&mut self, queue: &Queue, worst_case: Usage) -> bool {
        let has_place = queue.count() < KEY_INTENTS_MAX;
        if !self.is_divided {
            self.is_refused |= !has_place || !self.capacity.all.is_below(RANGE_MAX);
            return true;
        }
        let mut joined = queue.worst_case;
        joined += worst_case;
        self.shared -= shared_part(queue);
        self.shared += joined;
        // One Resolve can execute all of them, and a float with thousands of digits takes a millisecond.
        let fits = |usage: Usage, max: Usage| usage.is_below(max) && usage.floats <= max.floats;
        has_place && fits(joined, KEY_MAX) && fits(self.shared, RANGE_MAX)
    }

    /// Adds undecided intents of a transaction of this `age`.
    pub fn prepare(&mut self, age: Age) {
        self.is_refused |= match self.is_divided {
            true => !self.capacity.admits_undecided(age),
            false => !self.capacity.all.is_below(RANGE_MAX),
        };
    }

    /// Whether the range has no capacity for the request.
    pub fn is_refused(&self) -> bool {
        self.is_refused
    }
}
