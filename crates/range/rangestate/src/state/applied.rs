//! The persisted progress of a replica.

use super::SessionMemory;
use isotherm_codec as codec;
use isotherm_raft::types::{LogId, StoredMembership};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, RangeEpoch, RangeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Persisted under `LocalKey::Applied`, in the same write batch as the data that it covers.
///
/// Invariants:
/// * `log_id` only grows (asserted in [`AppliedState::advance`]). After a crash it continues from what the
///   last flush made durable, and the log replays the rest;
/// * `last_ts` only grows: an entry whose timestamp is not above it is a no-op.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AppliedState {
    /// The last applied entry.
    pub log_id: Option<LogId>,
    /// The last applied membership.
    pub membership: StoredMembership,
    /// The highest timestamp applied.
    pub last_ts: Timestamp,
    /// Version of the rules that entries are applied by. An entry of the log raises it; children of a split
    /// inherit it.
    pub apply_version: ClusterVersion,
    /// Which results of earlier writes are recorded.
    pub memory: SessionMemory,
    /// Set while the range is frozen for a merge.
    pub frozen: Option<Frozen>,
    /// The last ranges that this one absorbed, the newest last. They tell the caller of a merge whether it
    /// took effect, and a start deletes what a crash left of them. The next merge into a range is ordered
    /// only after all nodes know the last one, so a few are enough.
    pub absorbed: VecDeque<RangeId>,
}

/// Describes the freeze of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frozen {
    /// The range that is to absorb this one.
    pub into: RangeId,
    /// The only epoch of `into` at which it may absorb this range.
    pub into_epoch: RangeEpoch,
    /// Timestamp of the freeze. Nothing is written after it.
    pub ts: Timestamp,
}

/// Largest length of [`AppliedState::absorbed`].
pub const ABSORBED_MAX: usize = 8;

/// Layout of [`AppliedState`] before ranges could be merged. It is a prefix of the current layout, so neither
/// decodes as the other. Only tests encode it.
#[derive(Serialize, Deserialize)]
pub struct BeforeMerges {
    log_id: Option<LogId>,
    membership: StoredMembership,
    last_ts: Timestamp,
    apply_version: ClusterVersion,
    memory: SessionMemory,
}

impl AppliedState {
    /// Decodes a persisted state.
    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        Self::decode_any(bytes)?.checked()
    }

    /// Checks a state that was decoded as a part of another record.
    pub fn checked(mut self) -> Result<Self, StorageError> {
        self.check_supported()?;
        // The first software wrote version 1, although its rules are those of [`ClusterVersion::FIRST`].
        // Nothing raised the version of such a range, and what needs only `FIRST` must not be refused there.
        self.apply_version = self.apply_version.max(ClusterVersion::FIRST);
        Ok(self)
    }

    /// Refuses a range whose version, and so whose rules, this software does not know.
    fn check_supported(&self) -> Result<(), StorageError> {
        let (found, known) = (self.apply_version, ClusterVersion::newest());
        if found <= known {
            return Ok(());
        }
        let why = format!(
            "a range is at cluster version {found}, this software knows up to {known}: upgrade it"
        );
        Err(StorageError::Io(std::io::Error::other(why)))
    }

    fn decode_any(bytes: &[u8]) -> Result<Self, StorageError> {
        match codec::decode::<Self, _>(bytes) {
            Ok(applied) => Ok(applied),
            Err(error) => match codec::decode::<BeforeMerges, _>(bytes) {
                Ok(BeforeMerges { log_id, membership, last_ts, apply_version, memory }) => {
                    let (frozen, absorbed) = (None, VecDeque::new());
                    Ok(Self {
                        log_id,
                        membership,
                        last_ts,
                        apply_version,
                        memory,
                        frozen,
                        absorbed,
                    })
                }
                Err(_) => Err(error.into()),
            },
        }
    }

    /// Records that `right` is part of this range now.
    pub fn note_absorbed(&mut self, right: RangeId) {
        self.absorbed.push_back(right);
        while self.absorbed.len() > ABSORBED_MAX {
            self.absorbed.pop_front();
        }
    }

    /// Sets the last applied entry. Panics unless it follows the previous one.
    pub fn advance(&mut self, log_id: LogId) {
        assert!(
            self.log_id
                .is_none_or(|at| log_id.index == at.index + 1 && log_id.leader_id >= at.leader_id),
            "applied {log_id} after {:?}",
            self.log_id
        );
        self.log_id = Some(log_id);
    }

    /// Index of the last applied entry; 0 if none.
    #[inline]
    pub fn index(&self) -> u64 {
        self.log_id.map_or(0, |id| id.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn applied_state_without_merge_fields_is_decoded() {
        let mut memory = SessionMemory::default();
        memory.record(Timestamp::from_physical_ms(100_000), 10, 60_000, 100, 1);
        let before = BeforeMerges {
            log_id: None,
            membership: StoredMembership::default(),
            last_ts: Timestamp(7),
            apply_version: ClusterVersion(1),
            memory: memory.clone(),
        };
        let read = AppliedState::decode(&codec::encode(&before)).expect("an older layout");
        assert_eq!((read.last_ts, &read.memory, read.frozen), (Timestamp(7), &memory, None));
        assert_eq!(
            read.apply_version,
            ClusterVersion::FIRST,
            "version 1 is read as the first version"
        );
        let newer = AppliedState {
            apply_version: ClusterVersion(ClusterVersion::CURRENT.0 + 1),
            ..read.clone()
        };
        let refused = AppliedState::decode(&codec::encode(&newer));
        assert!(refused.is_err_and(|e| e.to_string().contains("upgrade it")));
        let again = AppliedState::decode(&codec::encode(&read)).expect("the current layout");
        assert_eq!(again, read);
    }
}
