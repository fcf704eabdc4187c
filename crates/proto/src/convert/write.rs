//! Writes, in the public API and between processes.

use super::ConvertError;
use crate::{internal, v1};
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Mark, Timestamp};

impl From<&Write> for internal::WriteOp {
    fn from(write: &Write) -> Self {
        use internal::write_op::Kind;
        let kind = match write {
            Write::Put { value, .. } => Kind::Put(value.clone()),
            Write::Delete { .. } => Kind::Delete(internal::Unit {}),
            Write::Cas { expected, value, .. } => {
                Kind::Cas(internal::Cas { expected: expected.clone(), value: value.clone() })
            }
            Write::Incr { by, .. } => Kind::Incr(*by),
            Write::CasRemove { expected, .. } => {
                Kind::CasRemove(internal::CasRemove { expected: expected.clone() })
            }
            Write::RemoveVersion { ts, .. } => Kind::RemoveVersion(ts.get()),
        };
        Self { key: write.key().clone(), kind: Some(kind) }
    }
}

impl internal::Mark {
    /// `mark` in a message. A plain write has none, and so keeps the form that older nodes know.
    pub fn of(mark: Mark) -> Option<Self> {
        use internal::mark::Kind;
        let kind = match mark {
            Mark::Plain | Mark::Repeated => return None,
            Mark::Lowered(digest) => Kind::LoweredBy(digest),
            Mark::Restored => Kind::Restored(internal::Unit {}),
        };
        Some(Self { kind: Some(kind) })
    }
}

impl internal::WriteBatch {
    /// How its writes are checked against the declared tables.
    pub fn write_mark(&self) -> Mark {
        use internal::mark::Kind;
        match self.mark.and_then(|mark| mark.kind) {
            None => Mark::Plain,
            Some(Kind::LoweredBy(digest)) => Mark::Lowered(digest),
            Some(Kind::Restored(_)) => Mark::Restored,
        }
    }
}

impl From<Expiry> for internal::Expiry {
    fn from(expiry: Expiry) -> Self {
        use internal::expiry::Kind;
        let kind = match expiry {
            Expiry::AfterMs(ms) => Kind::AfterMs(ms),
            Expiry::At(at) => Kind::At(at.get()),
        };
        Self { kind: Some(kind) }
    }
}

/// Does not check the limits of a time to live.
impl TryFrom<internal::Expiry> for Expiry {
    type Error = ConvertError;
    fn try_from(expiry: internal::Expiry) -> Result<Self, ConvertError> {
        use internal::expiry::Kind;
        Ok(match expiry.kind.ok_or(ConvertError::Missing("expiry"))? {
            Kind::AfterMs(ms) => Self::AfterMs(ms),
            Kind::At(at) => Self::At(Timestamp(at)),
        })
    }
}

impl From<v1::DeleteWrite> for Write {
    fn from(v1::DeleteWrite { key, written_at }: v1::DeleteWrite) -> Self {
        match written_at {
            None => Self::Delete { key },
            Some(ts) => Self::RemoveVersion { key, ts: Timestamp(ts) },
        }
    }
}

/// A [`Write`] has no deadline: the caller must handle `ttl_ms`.
impl From<v1::CompareAndSetWrite> for Write {
    fn from(write: v1::CompareAndSetWrite) -> Self {
        let v1::CompareAndSetWrite { key, expected, value, .. } = write;
        match value {
            Some(value) => Self::Cas { key, expected, value },
            None => Self::CasRemove { key, expected },
        }
    }
}

/// Fails for a kind of write that this version does not know. The caller must handle `ttl_ms`.
impl TryFrom<v1::BatchWrite> for Write {
    type Error = ConvertError;
    fn try_from(write: v1::BatchWrite) -> Result<Self, ConvertError> {
        use v1::batch_write::Kind;
        Ok(match write.kind.ok_or(ConvertError::Missing("kind"))? {
            Kind::Put(v1::PutWrite { key, value, .. }) => Self::Put { key, value },
            Kind::Remove(delete) => delete.into(),
            Kind::CompareAndSet(cas) => cas.into(),
            Kind::Increment(v1::IncrementWrite { key, amount, .. }) => {
                Self::Incr { key, by: amount }
            }
        })
    }
}
