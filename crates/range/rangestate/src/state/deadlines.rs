//! The earliest deadlines of the rows of a replica, in memory.
//!
//! Replicas can differ in them, so they decide what is swept and whether an index answers, but never the effect of an
//! entry. Invariants:
//! * every member of the set is the deadline of a row that is not deleted yet;
//! * every such deadline below the *horizon* is a member.
//!
//! A full set drops its latest members, which lowers the horizon. A *refill* raises it again: it reads all rows slice by
//! slice, each slice from a new snapshot, while the changes go on.
//!
//! With an *overflow*, the set passes on what it has no room for. Every deadline below the horizon of the overflow is then a
//! member, or was passed on. So a refill can read what was passed on in place of the rows.

use isotherm_storage::DeadlineChange;
use isotherm_types::{Key, KeyRange, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};

/// Memory of a member beside its key: its place in a half-full node of the tree, and the allocator's overhead.
const MEMBER_BYTES: usize = 104;
/// Memory of a set until the node gives it a share of its budget.
const FIRST_BYTES_MAX: usize = 64 << 10;
/// Memory of the deadlines that end while one slice is read. Beyond it the refill fails.
const ENDED_BYTES_MAX: usize = 8 << 20;
/// Memory of the deadlines that have overflowed, and were not taken yet. Beyond it the horizon of the overflow falls.
const OVERFLOW_BYTES_MAX: usize = 4 << 20;
/// Differs from every bound, because deadlines are whole milliseconds.
const NOT_STORED: u64 = u64::MAX - 1;

type Member = (Timestamp, Key);

fn member_bytes(key: &[u8]) -> usize {
    MEMBER_BYTES + key.len()
}

struct Refill {
    /// The horizon after the refill.
    horizon: Timestamp,
    /// Deadlines that ended since the current slice began. Its snapshot may still have them.
    ended: BTreeSet<Member>,
    ended_bytes: usize,
}

struct Overflow {
    horizon: Timestamp,
    /// Some may have ended, or be there twice.
    members: Vec<Member>,
    bytes: usize,
}

struct Set {
    members: BTreeSet<Member>,
    horizon: Timestamp,
    bytes: usize,
    bytes_max: usize,
    refill: Option<Refill>,
    overflow: Option<Overflow>,
    /// Whether the horizon comes from a stored bound, and not from a lack of memory.
    is_restored: bool,
}

impl Set {
    fn new(horizon: Timestamp, bytes_max: usize) -> Self {
        Self {
            members: BTreeSet::new(),
            horizon,
            bytes: 0,
            bytes_max,
            refill: None,
            overflow: None,
            is_restored: false,
        }
    }

    fn earliest(&self) -> Timestamp {
        self.members.first().map_or(self.horizon, |first| first.0.min(self.horizon))
    }

    fn add(&mut self, deadline: Timestamp, key: &[u8]) {
        let horizon = self.refill.as_ref().map_or(self.horizon, |refill| refill.horizon);
        // Copied, because the key shares memory with its whole entry.
        if deadline >= horizon {
            self.pass_on(deadline, key);
        } else if self.members.insert((deadline, Key::copy_from_slice(key))) {
            self.bytes += member_bytes(key);
            self.trim();
        }
    }

    fn pass_on(&mut self, deadline: Timestamp, key: &[u8]) {
        let Some(overflow) = self.overflow.as_mut().filter(|own| deadline < own.horizon) else {
            return;
        };
        if overflow.bytes < OVERFLOW_BYTES_MAX {
            overflow.bytes += member_bytes(key);
            overflow.members.push((deadline, Key::copy_from_slice(key)));
        } else {
            overflow.horizon = deadline;
        }
    }

    fn pass_on_last(&mut self) {
        if let Some((deadline, key)) = self.members.pop_last() {
            self.bytes -= member_bytes(&key);
            self.pass_on(deadline, &key);
        }
    }

    /// The next refill would wait for the memory of these members.
    fn pass_on_beyond_horizon(&mut self) {
        while self.members.last().is_some_and(|last| last.0 > self.horizon) {
            self.pass_on_last();
        }
    }

    fn remove(&mut self, member: Member) {
        let bytes = member_bytes(&member.1);
        if self.members.remove(&member) {
            self.bytes -= bytes;
        }
        if let Some(refill) = &mut self.refill
            && member.0 < refill.horizon
        {
            refill.ended.insert((member.0, Key::copy_from_slice(&member.1)));
            refill.ended_bytes += bytes;
            if refill.ended_bytes > ENDED_BYTES_MAX {
                self.abandon_refill();
            }
        }
    }

    /// Keeps the member that crosses the limit, so that even the smallest set makes progress.
    fn trim(&mut self) {
        while let Some((deadline, key)) = self.members.last()
            && self.bytes - member_bytes(key) > self.bytes_max
        {
            self.horizon = self.horizon.min(*deadline);
            if let Some(refill) = &mut self.refill {
                refill.horizon = refill.horizon.min(*deadline);
            }
            self.pass_on_last();
        }
    }

    /// Also ends the overflow, because the refill may have taken deadlines from it, or may not have found all for it.
    fn abandon_refill(&mut self) {
        (self.refill, self.overflow) = (None, None);
        self.pass_on_beyond_horizon();
    }
}

/// Size and reach of a [`Deadlines`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadlinesStatus {
    /// Memory in use.
    pub bytes: usize,
    /// All deadlines below it are in memory.
    pub horizon: Timestamp,
    /// Whether half of the memory is free, so that a refill is worth its scan.
    pub has_capacity: bool,
    /// All deadlines below it are in memory, or have overflowed. `None` without an overflow.
    pub overflow_horizon: Option<Timestamp>,
    /// Further memory, of those that have overflowed.
    pub overflow_bytes: usize,
    /// Whether the horizon is a stored bound that no refill has raised yet.
    pub is_restored: bool,
}

/// The memory that a set has left for a refill.
pub struct DeadlineCapacity(usize);

impl DeadlineCapacity {
    /// Counts the deadline of `key`. Returns whether there is room for another.
    pub fn take(&mut self, key: &[u8]) -> bool {
        self.0 = self.0.saturating_sub(member_bytes(key));
        !self.is_used_up()
    }

    /// Whether the set will be full.
    pub fn is_used_up(&self) -> bool {
        self.0 == 0
    }
}

/// The earliest deadlines of the rows of a replica.
pub struct Deadlines {
    set: Mutex<Set>,
    /// The earliest deadline in `set`, readable without its lock.
    earliest: AtomicU64,
    /// The bound that was last given to the engine. Changes only under the lock of the state.
    stored: AtomicU64,
}

impl Default for Deadlines {
    /// No row has a deadline.
    fn default() -> Self {
        let set = Mutex::new(Set::new(Timestamp::MAX, FIRST_BYTES_MAX));
        Self {
            set,
            earliest: AtomicU64::new(Timestamp::MAX.get()),
            stored: AtomicU64::new(NOT_STORED),
        }
    }
}

impl Deadlines {
    fn change<T>(&self, change: impl FnOnce(&mut Set) -> T) -> T {
        let mut set = self.set.lock();
        let result = change(&mut set);
        self.earliest.store(set.earliest().get(), Ordering::Release);
        result
    }

    /// A lower bound of all deadlines that are not swept; [`Timestamp::MAX`] if there is none.
    #[inline]
    pub fn earliest(&self) -> Timestamp {
        Timestamp(self.earliest.load(Ordering::Acquire))
    }

    /// Whether nothing is known before a refill, as after a snapshot.
    pub fn is_unknown(&self) -> bool {
        self.earliest() == Timestamp::ZERO
    }

    /// Size and reach of the set.
    pub fn status(&self) -> DeadlinesStatus {
        let set = self.set.lock();
        let has_capacity = set.bytes <= set.bytes_max / 2;
        let (overflow_horizon, overflow_bytes) =
            set.overflow.as_ref().map_or((None, 0), |own| (Some(own.horizon), own.bytes));
        DeadlinesStatus {
            bytes: set.bytes,
            horizon: set.horizon,
            has_capacity,
            overflow_horizon,
            overflow_bytes,
            is_restored: set.is_restored,
        }
    }

    /// The memory that is left now.
    pub fn capacity(&self) -> DeadlineCapacity {
        let set = self.set.lock();
        DeadlineCapacity(set.bytes_max.saturating_sub(set.bytes))
    }

    /// Begins a new overflow, right after a refill that will read all rows has begun.
    pub fn begin_overflow(&self) {
        let mut set = self.set.lock();
        let overflow = Overflow { horizon: Timestamp::MAX, members: Vec::new(), bytes: 0 };
        set.overflow = set.refill.is_some().then_some(overflow);
    }

    /// Takes the deadlines that have overflowed, and tells their memory, if that is at least `bytes_min`. The caller keeps them.
    pub fn take_overflow(&self, bytes_min: usize) -> Option<(Vec<(Timestamp, Key)>, usize)> {
        let mut set = self.set.lock();
        let overflow = set.overflow.as_mut().filter(|own| own.bytes >= bytes_min.max(1))?;
        Some((std::mem::take(&mut overflow.members), std::mem::take(&mut overflow.bytes)))
    }

    /// Notes that the caller could not keep deadlines from `earliest` on.
    pub fn limit_overflow(&self, earliest: Timestamp) {
        self.set.lock().overflow.iter_mut().for_each(|own| own.horizon = own.horizon.min(earliest));
    }

    /// Passes on no more deadlines.
    pub fn end_overflow(&self) {
        self.set.lock().overflow = None;
    }

    /// Limits the memory, which one member can exceed.
    pub fn set_bytes_max(&self, bytes_max: usize) {
        self.change(|set| {
            set.bytes_max = bytes_max;
            set.trim();
        });
    }

    /// Calls `see` with the known deadlines up to `at`, the earliest first, until it breaks. Returns whether it has seen
    /// all that the rows have. `see` must take no lock: apply waits meanwhile, and holds that of the intents.
    pub fn visit_due(
        &self,
        at: Timestamp,
        mut see: impl FnMut(Timestamp, &Key) -> ControlFlow<()>,
    ) -> bool {
        let set = self.set.lock();
        let mut due = set.members.iter().take_while(|member| member.0 <= at);
        due.try_for_each(|(deadline, key)| see(*deadline, key)).is_continue() && at < set.horizon
    }

    /// Calls `see` with the known deadlines above `after`, the earliest first, until it breaks. Returns the horizon. `see` must
    /// take no lock.
    pub fn visit_after(
        &self,
        after: Timestamp,
        mut see: impl FnMut(Timestamp, &Key) -> ControlFlow<()>,
    ) -> Timestamp {
        let set = self.set.lock();
        let mut later = set.members.range((Timestamp(after.get().saturating_add(1)), Key::new())..);
        let _ = later.try_for_each(|(deadline, key)| see(*deadline, key));
        set.horizon
    }

    /// Begins a refill. Call it under the lock of the state, and from one task only.
    pub fn begin_refill(&self) {
        let refill = Refill { horizon: Timestamp::MAX, ended: BTreeSet::new(), ended_bytes: 0 };
        self.set.lock().refill = Some(refill);
    }

    /// Begins a slice, whose snapshot must be taken afterwards. Only deadlines below the result are needed. `None`: the
    /// refill has failed, for example because the replica has other rows now.
    pub fn begin_slice(&self) -> Option<Timestamp> {
        let mut set = self.set.lock();
        let passed_on = set.overflow.as_ref().map_or(Timestamp::ZERO, |own| own.horizon);
        let refill = set.refill.as_mut()?;
        refill.ended.clear();
        refill.ended_bytes = 0;
        Some(refill.horizon.max(passed_on))
    }

    /// Adds deadlines from the snapshot of the current slice.
    pub fn add_found(&self, found: &[(Timestamp, Key)]) {
        self.change(|set| {
            for member in found {
                if set.refill.as_ref().is_some_and(|refill| !refill.ended.contains(member)) {
                    set.add(member.0, &member.1);
                }
            }
        });
    }

    /// Ends a refill that has read all rows. Returns whether it has succeeded.
    pub fn finish_refill(&self) -> bool {
        self.change(|set| {
            let Some(refill) = set.refill.take() else { return false };
            (set.horizon, set.is_restored) = (refill.horizon, false);
            true
        })
    }

    /// Ends a refill that has read what had overflowed when it began, except for the deadlines from `next` on. Returns whether it
    /// has succeeded.
    pub fn finish_load(&self, next: Timestamp) -> bool {
        self.change(|set| {
            let (Some(refill), Some(overflow)) = (&set.refill, &set.overflow) else { return false };
            set.horizon = set.horizon.max(refill.horizon.min(overflow.horizon).min(next));
            set.refill = None;
            set.pass_on_beyond_horizon();
            true
        })
    }

    /// Ends a refill that has not read all rows.
    pub fn abandon_refill(&self) {
        self.change(Set::abandon_refill);
    }

    /// Accepts a restored horizon as it is.
    pub fn forgo_refill(&self) {
        self.set.lock().is_restored = false;
    }

    /// Takes the changes of applied entries, in their order.
    pub(super) fn apply(&self, changes: Vec<DeadlineChange>) {
        self.change(|set| {
            for DeadlineChange { key, old, new } in changes {
                if let Some(old) = old {
                    set.remove((old, key.clone()));
                }
                if let Some(new) = new {
                    set.add(new, &key);
                }
            }
        });
    }

    /// The lower bound, if it is not the stored one. The caller stores it.
    pub(super) fn take_unstored(&self) -> Option<Timestamp> {
        let earliest = self.earliest();
        if self.stored.load(Ordering::Relaxed) == earliest.get() {
            return None;
        }
        self.stored.store(earliest.get(), Ordering::Relaxed);
        Some(earliest)
    }

    /// Starts anew, for rows of which only a lower bound of the deadlines is known.
    pub(super) fn reset(&self, earliest: Timestamp) {
        self.stored.store(NOT_STORED, Ordering::Relaxed);
        let is_restored = earliest < Timestamp::MAX;
        self.change(|set| *set = Set { is_restored, ..Set::new(earliest, set.bytes_max) });
    }

    /// Moves deadlines to the `children` of a split, which are in key order.
    pub(super) fn split(&self, children: &[(&KeyRange, &Self)]) {
        self.change(|set| {
            set.abandon_refill();
            let new =
                || Set { is_restored: set.is_restored, ..Set::new(set.horizon, set.bytes_max) };
            let mut parts: Vec<_> = std::iter::repeat_with(new).take(children.len() + 1).collect();
            for member in std::mem::take(&mut set.members) {
                let at = children.partition_point(|(span, _)| *span.start() <= member.1);
                parts[at].bytes += member_bytes(&member.1);
                parts[at].members.insert(member);
            }
            *set = parts.remove(0);
            for ((_, child), part) in children.iter().zip(parts) {
                child.change(|set| *set = part);
            }
        });
    }

    /// Takes the deadlines of `right`. That keeps their lower bound, because a failed merge is applied again.
    pub(super) fn absorb(&self, right: &Self) {
        let mut right = right.change(|set| {
            let bound = Set::new(set.earliest(), set.bytes_max);
            std::mem::replace(set, bound)
        });
        self.change(|set| {
            set.members.append(&mut right.members);
            set.bytes += right.bytes;
            set.bytes_max = set.bytes_max.saturating_add(right.bytes_max);
            set.horizon = set.horizon.min(right.horizon);
            set.is_restored |= right.is_restored;
            set.abandon_refill();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fastrand::Rng;
    use std::collections::BTreeMap;

    type Rows = BTreeMap<Key, Timestamp>;

    fn check(deadlines: &Deadlines, rows: &Rows, seed: u64) {
        let set = deadlines.set.lock();
        assert!(set.members.iter().all(|(at, key)| rows.get(key) == Some(at)), "seed {seed}");
        for (key, at) in rows {
            assert!(*at >= deadlines.earliest(), "seed {seed}");
            assert!(*at >= set.horizon || set.members.contains(&(*at, key.clone())), "seed {seed}");
        }
        assert_eq!(set.bytes, set.members.len() * (MEMBER_BYTES + 1), "seed {seed}");
    }

    fn write(deadlines: &Deadlines, rows: &mut Rows, rng: &mut Rng) {
        let key = Key::from(vec![rng.u8(..40)]);
        let new = rng.bool().then(|| Timestamp(rng.u64(1..12)));
        let old = match new {
            Some(new) => rows.insert(key.clone(), new),
            None => rows.remove(&key),
        };
        if old != new {
            deadlines.apply(vec![DeadlineChange { key, old, new }]);
        }
    }

    #[test]
    fn set_is_complete_below_its_horizon_under_writes_refills_splits_and_merges() {
        for seed in 0..200 {
            let (mut rng, mut rows) = (Rng::with_seed(seed), Rows::new());
            let deadlines = Deadlines::default();
            for _ in 0..10 {
                deadlines.set_bytes_max(rng.usize(..30 * MEMBER_BYTES));
                deadlines.begin_refill();
                for slice in 0..4 {
                    deadlines.begin_slice();
                    let found = rows.iter().filter(|(key, _)| key[0] / 10 == slice);
                    let found: Vec<_> = found.map(|(key, at)| (*at, key.clone())).collect();
                    (0..5).for_each(|_| write(&deadlines, &mut rows, &mut rng));
                    deadlines.add_found(&found);
                    if rng.u8(..10) == 0 {
                        let span = KeyRange::new(vec![20_u8], vec![40_u8]).expect("ascending");
                        let (child, mut moved) =
                            (Deadlines::default(), rows.split_off(span.start()));
                        deadlines.split(&[(&span, &child)]);
                        check(&deadlines, &rows, seed);
                        check(&child, &moved, seed);
                        deadlines.absorb(&child);
                        check(&child, &moved, seed);
                        rows.append(&mut moved);
                    }
                    check(&deadlines, &rows, seed);
                }
                deadlines.finish_refill();
                check(&deadlines, &rows, seed);
            }
        }
    }

    /// Moves the overflow into `file`, which refuses it now and then.
    fn keep_overflow(deadlines: &Deadlines, file: &mut Vec<Member>, rng: &mut Rng) {
        let Some((members, _)) = deadlines.take_overflow(0) else { return };
        match members.iter().min() {
            Some(first) if rng.u8(..20) == 0 => deadlines.limit_overflow(first.0),
            _ => file.extend(members),
        }
        file.sort();
    }

    #[test]
    fn set_is_complete_below_its_horizon_when_it_is_refilled_from_its_overflow() {
        let mut raised = 0;
        for seed in 0..300 {
            let (mut rng, mut rows, mut file) = (Rng::with_seed(seed), Rows::new(), Vec::new());
            let deadlines = Deadlines::default();
            deadlines.set_bytes_max(rng.usize(..10 * MEMBER_BYTES));
            (0..80).for_each(|_| write(&deadlines, &mut rows, &mut rng));
            deadlines.begin_refill();
            deadlines.begin_overflow();
            for slice in 0..4 {
                let limit = deadlines.begin_slice().expect("nothing has ended it");
                let found = rows.iter().filter(|(key, at)| key[0] / 10 == slice && **at < limit);
                let found: Vec<_> = found.map(|(key, at)| (*at, key.clone())).collect();
                (0..3).for_each(|_| write(&deadlines, &mut rows, &mut rng));
                deadlines.add_found(&found);
                keep_overflow(&deadlines, &mut file, &mut rng);
            }
            assert!(deadlines.finish_refill());
            for _ in 0..8 {
                let due = Vec::from_iter(deadlines.set.lock().members.iter().take(4).cloned());
                for (at, key) in due {
                    rows.remove(&key);
                    deadlines.apply(vec![DeadlineChange { key, old: Some(at), new: None }]);
                }
                write(&deadlines, &mut rows, &mut rng);
                let before = deadlines.status().horizon;
                deadlines.begin_refill();
                keep_overflow(&deadlines, &mut file, &mut rng);
                deadlines.begin_slice();
                let mut found = Vec::from_iter(file.drain(..rng.usize(..=file.len().min(8))));
                found.retain(|(at, key)| rows.get(key) == Some(at));
                write(&deadlines, &mut rows, &mut rng);
                deadlines.add_found(&found);
                assert!(deadlines.finish_load(file.first().map_or(Timestamp::MAX, |next| next.0)));
                check(&deadlines, &rows, seed);
                raised += u32::from(deadlines.status().horizon > before);
            }
        }
        assert!(raised > 500, "only {raised} loads have raised the horizon");
    }

    #[test]
    fn million_deadlines_within_one_second_stay_within_the_limit() {
        let deadlines = Deadlines::default();
        for n in 0..1_000_000_u64 {
            let (key, new) = (Key::copy_from_slice(&n.to_be_bytes()), Timestamp(1 + n % 1_000));
            deadlines.apply(vec![DeadlineChange { key, old: None, new: Some(new) }]);
        }
        assert!(deadlines.status().bytes <= FIRST_BYTES_MAX + MEMBER_BYTES + 8);
        assert_eq!(deadlines.earliest(), Timestamp(1));
        assert!(!deadlines.visit_due(Timestamp(1), |_, _| ControlFlow::Continue(())));
    }
}
