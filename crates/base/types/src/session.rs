//! Identities of sessions and writes, with which a retried write takes effect exactly once.

use crate::{ClusterId, Incarnation, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A client session: the low 32 bits of the cluster id, 32 bits of the issuing node's incarnation, and 64 random bits.
/// Unique without coordination, and a secret of the client: a request with it gets the results of its writes.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct SessionId {
    /// `cluster << 32 | incarnation`.
    pub issuer: u64,
    /// Drawn at random.
    pub number: u64,
}

impl SessionId {
    /// The session `number`, which was drawn by `incarnation` of a node of `cluster`.
    pub fn new(cluster: ClusterId, incarnation: Incarnation, number: u64) -> Self {
        let low = |x: u64| x & 0xffff_ffff;
        Self { issuer: low(cluster.0) << 32 | low(incarnation.0), number }
    }
}

/// The [`WriteId::seq`] of a write whose caller chose a random request id: the session holds that id.
/// Sessions count their writes up from 1 and never reach this value.
pub const REQUEST_SEQ: u64 = u64::MAX;

/// The [`WriteId::seq`] of the write at position `number` of a batch whose caller chose a random request
/// id: the session holds that id. Each write of the batch has its own identity, because ranges may split or
/// merge between two attempts: writes that one range got together can then go to two ranges, or the other
/// way round.
pub fn numbered_seq(number: u32) -> u64 {
    REQUEST_SEQ - 1 - u64::from(number)
}

/// The [`WriteId::seq`] of a transaction whose caller chose a request id. It lies below every [`numbered_seq`].
pub const TRANSACTION_SEQ: u64 = REQUEST_SEQ - 2 - u32::MAX as u64;

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:x}", self.issuer, self.number)
    }
}

/// Identity of one write across its attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriteId {
    /// Session that the write belongs to.
    pub session: SessionId,
    /// Number of the write in its session; the same in every attempt.
    pub seq: u64,
    /// The client has got a response to every lower `seq`: a request with a lower one is a late duplicate.
    pub lowest_outstanding_seq: u64,
    /// A timestamp from before the first attempt. If the range has already dropped results that new, it rejects the
    /// attempt as expired instead of evaluating it again.
    pub issued_at: Timestamp,
}
