//! Tells a leader whether a request that it would refuse has taken effect before.

use super::ReplicaState;
use crate::command::WriteRequest;
use isotherm_types::{Timestamp, numbered_seq};

/// What a range has recorded under the identity of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Earlier {
    /// No attempt was applied.
    Never,
    /// The request is older than the results that the range keeps.
    Forgotten,
    /// Only some of its numbered operations have results.
    InPart,
    /// It has all its results, and the oldest is recorded at this timestamp.
    At(Timestamp),
}

impl ReplicaState {
    /// What the applied entries have recorded of a write, or of a Commit.
    pub fn earlier_result(&self, request: &WriteRequest) -> Earlier {
        let (id, memory) = (request.identity(), &self.applied.memory);
        let recorded = |seq| self.sessions.get(id.session, seq, memory.floor).map(|known| known.ts);
        let all: Vec<_> = match request.is_numbered() {
            true => request
                .ops
                .iter()
                .map(|op| recorded(op.number.map_or(id.seq, numbered_seq)))
                .collect(),
            false => vec![recorded(id.seq)],
        };
        match all.iter().flatten().min() {
            Some(_) if all.contains(&None) => Earlier::InPart,
            Some(oldest) => Earlier::At(*oldest),
            None if id.issued_at < memory.complete_since() => Earlier::Forgotten,
            None => Earlier::Never,
        }
    }
}
