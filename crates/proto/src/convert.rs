//! Conversions between wire messages and `isotherm-types`. Received messages are validated; outgoing
//! conversions cannot fail.

mod activity;
mod health;
mod load;
mod write;

use crate::internal as pb;
use isotherm_types::{
    HighWater, Incarnation, KeyRange, KeyRangeError, NodeId, RaftTiming, RangeDescriptor,
    RangeEpoch, RangeId, ReplicaDescriptor, ReplicaId, ReplicaRole, SessionId, Timestamp, WriteId,
    limits,
};
use thiserror::Error;

/// A received message that is valid protobuf but has invalid content.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ConvertError {
    /// A required field is missing.
    #[error("field {0} is missing")]
    Missing(&'static str),
    /// The bounds of a span are in the wrong order.
    #[error(transparent)]
    Span(#[from] KeyRangeError),
    /// A field exceeds its limit.
    #[error("field {field} has {n}: the limit is {max}")]
    TooLarge {
        /// Name of the field.
        field: &'static str,
        /// Number of items or bytes in the field.
        n: usize,
        /// Limit for that number.
        max: usize,
    },
    /// An enum value that this version does not know.
    #[error("unknown value {value} in field {field}")]
    Unknown {
        /// Name of the field.
        field: &'static str,
        /// Received value.
        value: i32,
    },
}

impl ConvertError {
    /// Fails if `field` has more than `max` items or bytes.
    pub fn check_max(field: &'static str, n: usize, max: usize) -> Result<(), Self> {
        if n > max { Err(Self::TooLarge { field, n, max }) } else { Ok(()) }
    }
}

impl From<HighWater> for pb::HighWater {
    fn from(marks: HighWater) -> Self {
        Self {
            range_id: marks.range.get(),
            node_id: marks.node.get(),
            incarnation: marks.incarnation.get(),
            timestamp: marks.timestamp.get(),
        }
    }
}

impl From<pb::HighWater> for HighWater {
    fn from(marks: pb::HighWater) -> Self {
        Self {
            range: RangeId(marks.range_id),
            node: NodeId(marks.node_id),
            incarnation: Incarnation(marks.incarnation),
            timestamp: Timestamp(marks.timestamp),
        }
    }
}

impl From<&KeyRange> for pb::KeyRange {
    fn from(span: &KeyRange) -> Self {
        Self { start: span.start().clone(), end: span.end().clone() }
    }
}

impl TryFrom<pb::KeyRange> for KeyRange {
    type Error = ConvertError;
    fn try_from(span: pb::KeyRange) -> Result<Self, ConvertError> {
        Ok(KeyRange::new(span.start, span.end)?)
    }
}

impl From<RangeEpoch> for pb::Epoch {
    fn from(epoch: RangeEpoch) -> Self {
        Self { version: epoch.version, conf_ver: epoch.conf_ver }
    }
}

impl From<pb::Epoch> for RangeEpoch {
    fn from(epoch: pb::Epoch) -> Self {
        Self { version: epoch.version, conf_ver: epoch.conf_ver }
    }
}

impl From<&ReplicaDescriptor> for pb::Replica {
    fn from(replica: &ReplicaDescriptor) -> Self {
        let role = match replica.role {
            ReplicaRole::Voter => pb::Role::Voter,
            ReplicaRole::Learner => pb::Role::Learner,
            ReplicaRole::Incoming => pb::Role::Incoming,
            ReplicaRole::Outgoing => pb::Role::Outgoing,
        };
        Self { id: replica.id.get(), node: replica.node.get(), role: role.into() }
    }
}

impl TryFrom<pb::Replica> for ReplicaDescriptor {
    type Error = ConvertError;
    fn try_from(replica: pb::Replica) -> Result<Self, ConvertError> {
        let role = match pb::Role::try_from(replica.role) {
            Ok(pb::Role::Voter) => ReplicaRole::Voter,
            Ok(pb::Role::Learner) => ReplicaRole::Learner,
            Ok(pb::Role::Incoming) => ReplicaRole::Incoming,
            Ok(pb::Role::Outgoing) => ReplicaRole::Outgoing,
            _ => return Err(ConvertError::Unknown { field: "role", value: replica.role }),
        };
        Ok(Self { id: ReplicaId(replica.id), node: NodeId(replica.node), role })
    }
}

impl From<&RangeDescriptor> for pb::Descriptor {
    fn from(d: &RangeDescriptor) -> Self {
        Self {
            id: d.id.get(),
            span: Some((&d.span).into()),
            epoch: Some(d.epoch.into()),
            replicas: d.replicas.iter().map(Into::into).collect(),
            next_replica_id: d.next_replica_id.get(),
        }
    }
}

impl TryFrom<pb::Descriptor> for RangeDescriptor {
    type Error = ConvertError;
    fn try_from(d: pb::Descriptor) -> Result<Self, ConvertError> {
        ConvertError::check_max("replicas", d.replicas.len(), limits::REPLICAS_MAX)?;
        for bound in d.span.iter().flat_map(|span| [&span.start, &span.end]) {
            ConvertError::check_max("span", bound.len(), limits::KEY_BYTES_MAX)?;
        }
        if d.replicas.iter().any(|replica| replica.id >= d.next_replica_id) {
            return Err(ConvertError::Missing("next_replica_id"));
        }
        Ok(Self {
            id: RangeId(d.id),
            span: d.span.ok_or(ConvertError::Missing("span"))?.try_into()?,
            epoch: d.epoch.ok_or(ConvertError::Missing("epoch"))?.into(),
            replicas: d.replicas.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            next_replica_id: ReplicaId(d.next_replica_id),
        })
    }
}

impl From<RaftTiming> for pb::RaftTiming {
    fn from(t: RaftTiming) -> Self {
        Self {
            heartbeat_ms: t.heartbeat_ms,
            election_min_ms: t.election_min_ms,
            election_max_ms: t.election_max_ms,
        }
    }
}

impl From<pb::RaftTiming> for RaftTiming {
    fn from(t: pb::RaftTiming) -> Self {
        Self {
            heartbeat_ms: t.heartbeat_ms,
            election_min_ms: t.election_min_ms,
            election_max_ms: t.election_max_ms,
        }
    }
}

impl pb::WriteBatch {
    /// Identity of the write, the same in all its attempts.
    pub fn write_id(&self) -> WriteId {
        WriteId {
            session: SessionId { issuer: self.session_issuer, number: self.session_number },
            seq: self.seq,
            lowest_outstanding_seq: self.lowest_outstanding_seq,
            issued_at: Timestamp(self.issued_at),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_descriptor_is_accepted_up_to_its_limits() {
        let nodes = |n: usize| (1..=n as u64).map(NodeId).collect::<Vec<_>>();
        let descriptor = |key: usize, replicas: usize| {
            let span = KeyRange::new(vec![b'a'; key], vec![b'b'; key]).unwrap();
            pb::Descriptor::from(&RangeDescriptor::first(RangeId(1), span, &nodes(replicas)))
        };
        let (key, replicas) = (limits::KEY_BYTES_MAX, limits::REPLICAS_MAX);
        assert!(RangeDescriptor::try_from(descriptor(key, replicas)).is_ok());
        for (key, replicas, field) in [(key + 1, 1, "span"), (1, replicas + 1, "replicas")] {
            let refused = RangeDescriptor::try_from(descriptor(key, replicas)).unwrap_err();
            assert!(refused.to_string().contains(field), "{refused}");
            assert!(refused.to_string().contains("the limit is"), "{refused}");
        }
    }
}
