//! The rule that says when a proposer may begin its next entry (ADR 0047, ADR 0071). It reads no clock.
//!
//! Every replica pays about the same for each entry, however many writes are in it, so a small entry beside a large one is
//! inefficient. An entry therefore takes one of two slots, and the next one begins when all slots are free, or when at least as
//! many writes wait for it as the entries in the slots have on average. Half of a range's closed-loop clients are then in one
//! entry and half in the other.
//!
//! An entry costs nothing while it crosses a link. On a slow link it keeps its slot only for the time that entries spend in
//! processors and disks. So the entries are as large as the same load would make them without the distance.

use crate::context::StoreTuning;
use isotherm_raft::log_store::READ_BYTES_MAX;
use isotherm_rangestate::sizes::{SHARED_ENTRY_BYTES_MAX, SHARED_ENTRY_OPS_MAX};
use std::time::{Duration, Instant};

/// Most entries in flight on a slow link.
pub const ENTRIES_MAX: usize = 64;
/// No entry begins beyond the slots while those in flight have this weight of operations …
const OPS_MAX: usize = 4 * SHARED_ENTRY_OPS_MAX;
/// … or these bytes.
const BYTES_MAX: usize = 2 * SHARED_ENTRY_BYTES_MAX;
// A follower with a full disk accepts inherited entries only in one request. That needs space for one more entry, and for framing.
const _: () = assert!(BYTES_MAX + 2 * SHARED_ENTRY_BYTES_MAX <= READ_BYTES_MAX);
/// A shorter round trip is below the resolution of timers.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(2);
/// An entry is overdue after this multiple of the usual time.
const OVERDUE_FACTOR: u32 = 2;

/// What an entry contains.
#[derive(Debug, Clone, Copy, Default)]
pub struct EntrySize {
    pub writes: usize,
    /// The writes that a caller waits for. The others follow the response of their transaction.
    pub awaited: usize,
    /// The weight of the operations.
    pub ops: usize,
    pub bytes: usize,
}

#[derive(Debug)]
struct Entry {
    number: u64,
    began: Instant,
    size: EntrySize,
}

/// The condition for the next entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Opening {
    /// Number of writes that must wait for it; `None`: no number is enough.
    pub writes: Option<usize>,
    /// When a slot becomes free although no entry ends.
    pub changes_at: Option<Instant>,
}

/// The entries in flight of one proposer.
#[derive(Debug, Default)]
pub struct EntryWindow {
    /// In the order in which they began.
    entries: Vec<Entry>,
    begun: u64,
    /// The best recent round trip to a quorum.
    round_trip: Duration,
    /// Moving average of the time that entries take beyond the round trip.
    work_time: Duration,
}

impl EntryWindow {
    pub fn set_round_trip(&mut self, round_trip: Duration) {
        self.round_trip = round_trip;
    }

    /// Whether the link is a good part of the wait. Pings are late on an overloaded node too, but its entries are far later.
    pub fn is_link_slow(&self) -> bool {
        self.round_trip >= ROUND_TRIP_MIN.max(self.work_time / 3)
    }

    fn is_full(&self) -> bool {
        let sizes = || self.entries.iter().map(|entry| entry.size);
        self.entries.len() >= ENTRIES_MAX
            || sizes().map(|size| size.ops).sum::<usize>() >= OPS_MAX
            || sizes().map(|size| size.bytes).sum::<usize>() >= BYTES_MAX
    }

    /// The condition for an entry that begins `now`.
    pub fn opening(&self, now: Instant, tuning: &StoreTuning) -> Opening {
        let frees_slots = self.is_link_slow() && !self.is_full();
        // Overdue entries wait for more than the link. If the quorum is lost, each further one would get an unknown outcome.
        let overdue_after = (self.round_trip + self.work_time) * OVERDUE_FACTOR;
        let (mut slots, mut writes, mut changes_at) = (0_usize, 0_usize, None);
        for Entry { began, size, .. } in &self.entries {
            let age = now.saturating_duration_since(*began);
            if !frees_slots || age > overdue_after {
                slots += 1;
                writes += if size.awaited == 0 { 0 } else { size.writes };
            } else if age < self.work_time && size.awaited > 0 {
                slots += 1;
                writes += size.awaited;
                changes_at.get_or_insert(*began + self.work_time);
            }
        }
        let average = writes.div_ceil(slots.max(1)).min(tuning.entry_ops_max);
        Opening { writes: (slots < tuning.entry_slots).then_some(average), changes_at }
    }

    /// Adds an entry, and returns its number.
    pub fn begin(&mut self, size: EntrySize, now: Instant) -> u64 {
        self.begun += 1;
        self.entries.push(Entry { number: self.begun, began: now, size });
        self.begun
    }

    /// Removes the entry with this `number`.
    pub fn end(&mut self, number: u64, now: Instant) {
        let Some(at) = self.entries.iter().position(|entry| entry.number == number) else { return };
        let took = now.saturating_duration_since(self.entries.remove(at).began);
        // Clipped, so that one lost packet or one election does not delay the next entries.
        let work = took.saturating_sub(self.round_trip).min(self.work_time * 2 + ROUND_TRIP_MIN);
        self.work_time = (self.work_time * 7 + work) / 8;
    }
}
