//! Groups the small writes that came together, so that a group needs one future, one timer and one channel.

use isotherm_rangestate::txn::TxnStep;
use isotherm_rangestore::WriteRequest;
use isotherm_types::RangeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Most writes of a group. A group is never divided, so it must fit into a log entry.
const WRITES_MAX: usize = 64;
/// Largest write in a group, in bytes, for the same reason.
const WRITE_BYTES_MAX: usize = 2 << 10;
/// Most keys of a step in a group. Each counts as a write.
const STEP_KEYS_MAX: usize = 8;

/// Writes to one version of a range. An `M` says what a write is for.
pub struct GroupedWrites<M> {
    pub range: RangeId,
    pub version: u64,
    /// One for each write.
    pub members: Vec<M>,
    pub writes: Vec<WriteRequest>,
    /// The shortest timeout of the requests.
    pub timeout: Duration,
    /// Number of keys of all writes.
    keys: usize,
}

impl<M> GroupedWrites<M> {
    /// A group for a write that can be in no other.
    pub fn alone(
        member: M,
        (range, version): (RangeId, u64),
        write: WriteRequest,
        timeout: Duration,
    ) -> Self {
        Self { range, version, members: vec![member], writes: vec![write], timeout, keys: 0 }
    }
}

/// What the writes of a group have in common: range, version, rounded timeout, whether a nearly full disk accepts them, and whether
/// they are Resolves, which need no disk space and can wait for another entry.
type Common = (RangeId, u64, u128, bool, bool);

/// The groups of writes that came together.
pub struct WriteGrouper<M> {
    full: Vec<GroupedWrites<M>>,
    open: BTreeMap<Common, GroupedWrites<M>>,
}

impl<M> Default for WriteGrouper<M> {
    fn default() -> Self {
        Self { full: Vec::new(), open: BTreeMap::new() }
    }
}

/// Whether `write` and its response are small enough for a group.
pub fn fits_group(write: &WriteRequest) -> bool {
    let is_simple = match write.as_step() {
        Some(step) => {
            step.keys().len() <= STEP_KEYS_MAX
                && !step.ops().iter().any(|op| op.op.may_return_value())
        }
        None => matches!(&write.ops[..], [op] if !op.write.may_return_value()),
    };
    is_simple && write.size_bytes() <= WRITE_BYTES_MAX
}

impl<M> WriteGrouper<M> {
    /// Adds the write of `member`, which [`fits_group`].
    pub fn add(
        &mut self,
        member: M,
        (range, version): (RangeId, u64),
        write: WriteRequest,
        timeout: Duration,
    ) {
        let resolves = matches!(write.as_step(), Some(TxnStep::Resolve { .. }));
        let common = (range, version, rounded_ms(timeout), write.frees_disk_space(), resolves);
        let new = || GroupedWrites {
            range,
            version,
            members: Vec::new(),
            writes: Vec::new(),
            timeout,
            keys: 0,
        };
        let group = self.open.entry(common).or_insert_with(new);
        let keys = write.as_step().map_or(1, |step| step.keys().len());
        if group.keys + keys > WRITES_MAX {
            self.full.push(std::mem::replace(group, new()));
        }
        group.keys += keys;
        group.members.push(member);
        group.writes.push(write);
        group.timeout = timeout.min(group.timeout);
    }

    /// All groups.
    pub fn finish(self) -> impl Iterator<Item = GroupedWrites<M>> {
        self.full.into_iter().chain(self.open.into_values())
    }
}

/// Keeps the five highest bits, so that a write loses at most a sixteenth of its time to others in its group.
pub fn rounded_ms(timeout: Duration) -> u128 {
    let ms = timeout.as_millis().max(1);
    let dropped = ms.ilog2().saturating_sub(4);
    (ms >> dropped) << dropped
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::request::Write;
    use isotherm_types::{SessionId, Timestamp, WriteId};

    #[test]
    fn groups_are_limited_and_have_only_similar_writes() {
        let (session, issued_at) = (SessionId::default(), Timestamp::ZERO);
        let id = WriteId { session, seq: 1, lowest_outstanding_seq: 0, issued_at };
        let mut groups = WriteGrouper::default();
        let mut add = |range: u64, write: Write, ms: u64| {
            groups.add(
                (),
                (RangeId(range), 1),
                WriteRequest::new(id, [write]),
                Duration::from_millis(ms),
            );
        };
        (0..65).for_each(|_| add(1, Write::put("k", "v"), 3000));
        add(1, Write::put("k", "v"), 2990);
        add(1, Write::put("k", "v"), 5);
        add(1, Write::delete("k"), 3000);
        add(2, Write::put("k", "v"), 3000);
        let found: Vec<_> =
            groups.finish().map(|g| (g.writes.len(), g.timeout.as_millis())).collect();
        assert_eq!(found, [(64, 3000), (1, 5), (2, 2990), (1, 3000), (1, 3000)]);
    }
}
