//! Requests between stores, in addition to those of openraft.

use isotherm_raft::FrameHeader;
use isotherm_types::{RangeId, ReplicaId};

/// A request of one store to another. The number of the variant is its method number on the wire: it never
/// changes, because nodes of different versions call each other. Numbers below 100 belong to openraft's
/// requests ([`isotherm_raft::network::Method`]).
///
/// A node that does not know a number refuses it with the text of `Method::try_from`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub enum StoreMethod {
    /// Whether the node hosts the range, with its rows flushed. Sent by a new child of a split.
    Ready = 101,
    /// Orders a replica to campaign: the fallback of a leadership transfer.
    Campaign = 102,
    /// Creates a missing replica that the descriptor contains. Its node may never get the log entry that
    /// added it, because that entry was purged.
    Create = 103,
    /// Orders followers to stop their clocks (`store/hibernation/mod.rs`).
    Sleep = 104,
    /// Orders a leader to wake up and to send heartbeats to its followers; fails if the replica does not
    /// lead.
    Wake = 105,
    /// A ping of a node (`liveness.rs`).
    Ping = 106,
    /// Reserves a slot for a snapshot of the range (`store/snapshot_slots.rs`).
    SnapshotSlot = 107,
    /// Whether the replica leads the range.
    Leads = 108,
    /// Whether the replica could take over the leadership now. The response is a byte, 0 or 1. With a payload, it also has
    /// to be warm.
    MayLead = 109,
    /// Whether followers recognize their leaders (`vote_checks.rs`).
    CheckVotes = 110,
    /// Whether the node has free disk space and gets timestamps.
    AcceptsWrites = 111,
    /// Reports that the sender has started, accepts entries and votes.
    Started = 112,
    /// Orders a lossy replica to disable voting.
    DisableVoting = 131,
    /// Reports to the leader that the sender is lossy, or damaged.
    ReportLogLoss = 132,
    /// Orders a lossy replica to vote again, because the range has no quorum without it.
    EnableVoting = 133,
    /// Whether the replica has an intact copy of its rows. The response is a `CopyState`, as one byte. A payload is the
    /// byte 1 and the end of the sender's span: a leader whose span covers that begins to scrub its copy.
    CheckCopy = 134,
    /// Whether the disk of the node responds.
    Probe = 141,
    /// Whether the node has clients to which bulk writes yield.
    Contention = 161,
    /// Up to which entry all members of some ranges have the log (`store/purge.rs`).
    Replicated = 151,
    /// Announces the sender's [`FreeSpace`](super::FreeSpace), as one byte.
    FreeSpace = 171,
    /// Asks the leader for a smaller snapshot. The payload is its largest size in bytes, a big-endian `u64`.
    SmallerSnapshot = 172,
    /// Tells followers which columns to store (`store/columns/announce.rs`). From cluster version 11 on.
    WantedColumns = 181,
    /// Gives a follower the copy of a kept total (`replica/totals/copies.rs`). The response is the byte 0 if it needs a newer one.
    /// Without a payload, it drops all its totals.
    TotalCopy = 182,
}

impl StoreMethod {
    const ALL: [Self; 23] = [
        Self::Ready,
        Self::Campaign,
        Self::Create,
        Self::Sleep,
        Self::Wake,
        Self::Ping,
        Self::SnapshotSlot,
        Self::Leads,
        Self::MayLead,
        Self::CheckVotes,
        Self::AcceptsWrites,
        Self::Started,
        Self::DisableVoting,
        Self::ReportLogLoss,
        Self::EnableVoting,
        Self::CheckCopy,
        Self::Probe,
        Self::Contention,
        Self::Replicated,
        Self::FreeSpace,
        Self::SmallerSnapshot,
        Self::WantedColumns,
        Self::TotalCopy,
    ];

    /// The method with this number on the wire; `None` if it is not one of these.
    pub fn from_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|method| *method as u32 == number)
    }

    /// Header of a request from one replica of `range` to another.
    pub const fn between(self, range: RangeId, from: ReplicaId, to: ReplicaId) -> FrameHeader {
        FrameHeader { range, from_replica: from, to_replica: to, method: self as u32 }
    }

    /// Header of a request that concerns the whole node.
    pub const fn to_node(self) -> FrameHeader {
        self.between(RangeId(0), ReplicaId(0), ReplicaId(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes of older versions use these numbers.
    #[test]
    fn numbers_on_the_wire_stay() {
        let numbers = StoreMethod::ALL.map(|method| method as u32);
        assert_eq!(
            numbers,
            [
                101, 102, 103, 104, 105, 106, 107, 108, 109, 110, 111, 112, 131, 132, 133, 134,
                141, 161, 151, 171, 172, 181, 182
            ]
        );
        let found = numbers.map(StoreMethod::from_number);
        assert_eq!(found, StoreMethod::ALL.map(Some));
        assert_eq!(StoreMethod::from_number(1), None, "openraft's numbers are not known here");
    }
}
