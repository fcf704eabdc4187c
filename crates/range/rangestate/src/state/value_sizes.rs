//! Whether a replica may hold a large value. Replicas can differ in it, so it may decide how entries are
//! formed and scheduled, but never their effect.

use crate::command::WriteRequest;
use parking_lot::Mutex;

/// Largest value that counts as small, in bytes.
pub const SMALL_VALUE_BYTES_MAX: usize = 128 << 10;
// Otherwise any change of a hash would make the entries of its range short.
const _: () = assert!(isotherm_types::limits::HASH_BYTES_MAX <= SMALL_VALUE_BYTES_MAX);

/// Ordered so that the maximum describes two ranges together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Largest {
    Small,
    #[default]
    Unknown,
    /// No garbage scan lowers this, because the value may still be in flight.
    Large,
}

#[derive(Debug, Default)]
struct Known {
    largest: Largest,
    /// Increased when the replica gets other rows, which voids a running scan.
    generation: u64,
    /// Whether the disk may say that values are small.
    is_stored_as_small: bool,
}

/// What is known about the largest value of a replica. By default nothing.
#[derive(Debug, Default)]
pub struct ValueSizes(Mutex<Known>);

impl ValueSizes {
    /// Whether the replica is known to hold no value above 128 KiB.
    pub fn are_small(&self) -> bool {
        self.0.lock().largest == Largest::Small
    }

    /// Notes writes that are about to be proposed or applied.
    pub fn note_writes(&self, writes: &[WriteRequest]) {
        let mut ops = writes.iter().flat_map(|write| &write.ops);
        if ops.any(|op| op.write.bounds().written_bytes > SMALL_VALUE_BYTES_MAX) {
            self.0.lock().largest = Largest::Large;
        }
    }

    /// Notes the size of a value that apply has set. Only apply knows it for an append. Entries that are formed
    /// meanwhile meet at most the appended bytes more than expected.
    pub(super) fn note_value(&self, bytes: usize) {
        if bytes > SMALL_VALUE_BYTES_MAX {
            self.0.lock().largest = Largest::Large;
        }
    }

    /// The generation for [`Self::end_scan`], if a scan is needed. Call it under the lock of the state.
    pub fn begin_scan(&self) -> Option<u64> {
        let known = self.0.lock();
        (known.largest == Largest::Unknown).then_some(known.generation)
    }

    /// Notes the size of the largest value that a scan found, unless that is out of date.
    pub fn end_scan(&self, generation: u64, bytes: usize) {
        let mut known = self.0.lock();
        if known.generation == generation && known.largest == Largest::Unknown {
            known.largest =
                if bytes > SMALL_VALUE_BYTES_MAX { Largest::Large } else { Largest::Small };
        }
    }

    /// Starts anew, for a new span.
    pub(super) fn reset(&self, are_small: bool) {
        self.change(|_| if are_small { Largest::Small } else { Largest::Unknown });
    }

    /// Adds what is known about `other` rows.
    pub(super) fn include(&self, other: &Self) {
        let Known { largest, is_stored_as_small, .. } = *other.0.lock();
        self.change(|own| own.max(largest));
        self.0.lock().is_stored_as_small |= is_stored_as_small;
    }

    /// Takes over what the disk says.
    pub(super) fn load(&self, are_small: bool) {
        self.change(|_| if are_small { Largest::Small } else { Largest::Large });
        self.0.lock().is_stored_as_small = are_small;
    }

    /// Whether values are small, if that is known. The caller stores it.
    pub(super) fn store(&self) -> Option<bool> {
        let mut known = self.0.lock();
        let are_small =
            (known.largest != Largest::Unknown).then_some(known.largest == Largest::Small)?;
        known.is_stored_as_small = are_small;
        Some(are_small)
    }

    /// Whether the caller has to delete what was stored.
    pub(super) fn take_outdated(&self) -> bool {
        let mut known = self.0.lock();
        known.largest != Largest::Small && std::mem::take(&mut known.is_stored_as_small)
    }

    fn change(&self, to: impl FnOnce(Largest) -> Largest) {
        let mut known = self.0.lock();
        known.largest = to(known.largest);
        known.generation += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_scan_of_the_current_rows_shows_that_values_are_small() {
        let sizes = ValueSizes::default();
        let begin = || sizes.begin_scan().expect("the sizes are unknown");
        let outdated = begin();
        sizes.include(&ValueSizes::default());
        sizes.end_scan(outdated, 0);
        sizes.end_scan(begin(), SMALL_VALUE_BYTES_MAX);
        assert!(sizes.are_small());
        sizes.include(&ValueSizes::default());
        sizes.end_scan(begin(), SMALL_VALUE_BYTES_MAX + 1);
        assert!(!sizes.are_small() && sizes.begin_scan().is_none());
    }
}
