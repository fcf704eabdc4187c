//! The versioned encoding of a range's log entry.
//!
//! Layout: one codec version byte, then [`Envelope`] in bincode. `apply_version` is the oldest version whose
//! rules apply the entry as its proposer meant it. An entry that this software does not know stops the
//! replica and is never skipped, so that replicas with different software never diverge. The rules themselves
//! follow the range's own version, which is part of its state
//! ([`crate::state::AppliedState::apply_version`]). An entry of the log raises it, so that every replica
//! changes its rules at the same entry.

use super::WriteRequest;
use isotherm_types::{
    ClusterVersion, Key, RangeDescriptor, RangeEpoch, RangeId, ReplicaId, Timestamp,
};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// One log entry of a range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The oldest version whose rules apply this entry as its proposer meant it.
    pub apply_version: ClusterVersion,
    /// Version half of the range's epoch when the entry was proposed.
    pub range_version: u64,
    /// Commit timestamp of the entry.
    pub ts: Timestamp,
    /// Lower bound, exclusive, on the timestamps of all later entries; 0 if none is guaranteed.
    pub closed_ts: Timestamp,
    /// Reserved bits; an unknown one stops the replica.
    pub flags: u32,
    /// The command.
    pub body: Body,
}

/// The commands. The log stores the number of the variant, so new variants are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Client writes, applied in order.
    Writes(WriteEntry),
    /// Splits the range.
    Split(Split),
    /// Orders a checksum of the state as of this entry.
    Checksum,
    /// Freezes the range, so that its left neighbour can absorb it.
    Freeze(Freeze),
    /// Unfreezes the range, which then serves requests again.
    Thaw(Thaw),
    /// Makes the frozen right neighbour a part of this range.
    Absorb(Absorb),
    /// Cancels a planned merge: the right neighbour cannot be absorbed any more at the fenced epoch.
    Fence(Fence),
    /// Raises the version of the range's rules, if this version is newer.
    Raise(ClusterVersion),
    /// Orders a checksum by an entry of a version that releases do not support. For tests of upgrades. Only its
    /// version rises: it keeps its number like every command, and new ones come after it.
    Rehearsal,
}

impl Body {
    /// The oldest cluster version that supports this command.
    pub fn since(&self) -> ClusterVersion {
        match self {
            Self::Writes(entry) => {
                entry.writes.iter().map(WriteRequest::since).max().unwrap_or(ClusterVersion(1))
            }
            Self::Split(_) | Self::Checksum => ClusterVersion(1),
            Self::Freeze(_) | Self::Thaw(_) | Self::Absorb(_) | Self::Fence(_) => ClusterVersion(2),
            Self::Raise(to) => ClusterVersion::BOUNDED_WRITES.max(*to),
            Self::Rehearsal => ClusterVersion::REHEARSAL,
        }
    }
}

/// The writes of one entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteEntry {
    /// Applied in order. The index of an operation within the entry counts over all requests.
    pub writes: Vec<WriteRequest>,
}

/// Splits a range at `keys`; the parent keeps the first piece.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// Epoch of the parent. The split is refused unless both halves match when it is applied.
    pub epoch: RangeEpoch,
    /// Ascending, strictly inside the parent.
    pub keys: Vec<Key>,
    /// One child per key.
    pub children: Vec<SplitChild>,
}

/// Identity of one child of a split.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitChild {
    /// Id of the new range.
    pub range: RangeId,
    /// Replica ids, one per replica of the parent and in the order of its descriptor.
    pub replicas: Vec<ReplicaId>,
}

/// Freezes a range, so that its left neighbour can absorb it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// Epoch of the range. The freeze is refused unless both halves match when it is applied.
    pub epoch: RangeEpoch,
    /// The left neighbour that is to absorb the range.
    pub into: RangeId,
    /// The only epoch of `into` at which it may absorb the range.
    pub into_epoch: RangeEpoch,
}

/// Undoes a freeze, or prevents one that was proposed but not applied yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Thaw {
    /// Epoch of the range that the freeze was proposed for.
    pub epoch: RangeEpoch,
    /// The left neighbour that was to absorb the range.
    pub into: RangeId,
    /// Epoch of `into` that the freeze was for.
    pub into_epoch: RangeEpoch,
}

/// Absorbs the right neighbour. Proposed only after all replicas of that range have applied its freeze.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absorb {
    /// Epoch of the absorbing range. The merge is refused unless both halves match when it is applied.
    pub epoch: RangeEpoch,
    /// The frozen range. No entry after the freeze in its log changes rows.
    pub right: RangeDescriptor,
    /// Timestamp of the freeze.
    pub frozen_ts: Timestamp,
}

/// Ends an epoch of the absorbing range, so that it cannot absorb a neighbour at that epoch any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The epoch to end.
    pub epoch: RangeEpoch,
    /// The range that was to be absorbed; the reply says whether it was.
    pub right: RangeId,
}

/// A log entry that this software cannot apply. Fatal for the replica.
#[derive(Debug, Error)]
pub enum EnvelopeError {
    /// The bytes are not an envelope.
    #[error("a log entry cannot be decoded")]
    Decode(#[source] isotherm_codec::DecodeError),
    /// The entry was written by newer software.
    #[error(
        "a log entry needs apply version {found} with flags {flags:#x}; this software knows up to {known}: upgrade it"
    )]
    Unknown {
        /// Apply version that the entry needs.
        found: ClusterVersion,
        /// Flags of the entry.
        flags: u32,
        /// Newest version that this software supports.
        known: ClusterVersion,
    },
}

/// What an operation usually takes in the log beside its key and its value.
const OP_HEAD_BYTES: usize = 24;
/// What a request usually takes in the log beside its operations.
const WRITE_HEAD_BYTES: usize = 64;

impl Envelope {
    /// Encodes the entry for the log.
    pub fn encode(&self) -> bytes::Bytes {
        let writes = match &self.body {
            Body::Writes(entry) => &entry.writes[..],
            _ => &[],
        };
        let sizes = writes.iter().map(|write| write.size_bytes() + write.ops.len() * OP_HEAD_BYTES);
        let capacity = sizes.sum::<usize>() + (writes.len() + 1) * WRITE_HEAD_BYTES;
        isotherm_codec::encode_with_capacity(self, capacity).into()
    }

    /// Decodes a log entry, and refuses one that this software cannot apply.
    pub fn decode(bytes: &[u8]) -> Result<Self, EnvelopeError> {
        let envelope: Self = isotherm_codec::decode(bytes).map_err(EnvelopeError::Decode)?;
        envelope.if_known()
    }

    pub(super) fn if_known(self) -> Result<Self, EnvelopeError> {
        let (found, flags, known) = (self.apply_version, self.flags, ClusterVersion::newest());
        if found > known || flags != 0 {
            return Err(EnvelopeError::Unknown { found, flags, known });
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of a command in the log.
    fn number(body: Body) -> u8 {
        let (ts, closed_ts) = (Timestamp::ZERO, Timestamp::ZERO);
        let apply_version = ClusterVersion(0);
        let envelope = Envelope { apply_version, range_version: 0, ts, closed_ts, flags: 0, body };
        // Behind the version of the codec and five numbers of one byte.
        envelope.encode()[6]
    }

    #[test]
    fn numbers_of_log_commands_stay() {
        let (epoch, into_epoch) = (RangeEpoch::default(), RangeEpoch::default());
        let (into, right) = (RangeId(1), RangeId(2));
        let neighbour = RangeDescriptor::first(right, isotherm_types::KeyRange::all(), &[]);
        assert_eq!(number(Body::Writes(WriteEntry { writes: Vec::new() })), 0);
        assert_eq!(number(Body::Split(Split { epoch, keys: vec![], children: vec![] })), 1);
        assert_eq!(number(Body::Checksum), 2);
        assert_eq!(number(Body::Freeze(Freeze { epoch, into, into_epoch })), 3);
        assert_eq!(number(Body::Thaw(Thaw { epoch, into, into_epoch })), 4);
        let absorb = Absorb { epoch, right: neighbour, frozen_ts: Timestamp::ZERO };
        assert_eq!(number(Body::Absorb(absorb)), 5);
        assert_eq!(number(Body::Fence(Fence { epoch, right })), 6);
        assert_eq!(number(Body::Raise(ClusterVersion::FIRST)), 7);
        assert_eq!(number(Body::Rehearsal), 8);
    }
}
