//! The operations on rows. Each has one file with its stored fields, version, bounds, evaluation and dump.
//!
//! The log contains the fields of an operation in their order, so these never change.

mod add;
pub(crate) mod attempt;
mod cas;
mod cas_expiring;
mod cas_remove;
mod check;
mod delete;
mod get;
mod incr;
mod incr_expiring;
mod operation;
mod put;
mod put_expiring;
mod remove_version;
pub(crate) mod result;
mod rows;
mod set_expiry;
pub(crate) mod step;
mod value;

pub use add::Add;
pub use cas::Cas;
pub use cas_expiring::CasExpiring;
pub use cas_remove::CasRemove;
pub use check::{Check, Expected};
pub use delete::Delete;
pub use get::Get;
pub use incr::Incr;
pub(crate) use incr::counter_value;
pub use incr_expiring::IncrExpiring;
pub use operation::Dump;
pub use put::Put;
pub use put_expiring::PutExpiring;
pub use remove_version::RemoveVersion;
pub use result::{OpResult, Refusal};
pub(crate) use rows::{Rows, TrialRow};
pub use set_expiry::SetExpiry;
pub use value::Value;

use isotherm_storage::StorageError;
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use operation::{Bounds, Operation};
use std::fmt;
use step::TxnStep;

/// Defines [`Op`] over types that implement [`Operation`] and have a field `key`.
macro_rules! operations {
    ($($name:ident),*) => {
        /// Any operation. It can get new variants, unlike [`Write`], which programs match exhaustively.
        #[derive(Clone, PartialEq, Eq)]
        pub enum Op {
            $(
                /// The operation of this name.
                $name($name),
            )*
            /// A step of a transaction. It is the only operation of its request.
            Txn(Box<TxnStep>),
        }

        impl Op {
            /// Key that it reads or writes; the first key of a step.
            #[inline]
            pub fn key(&self) -> &Key {
                match self {
                    $(Self::$name(op) => &op.key,)*
                    Self::Txn(step) => step.key(),
                }
            }

            /// The oldest cluster version that supports it.
            #[inline]
            pub fn since(&self) -> ClusterVersion {
                match self {
                    $(Self::$name(_) => $name::SINCE,)*
                    Self::Txn(step) => step.since(),
                }
            }

            #[inline]
            pub(crate) fn bounds(&self) -> Bounds {
                match self {
                    $(Self::$name(op) => op.bounds(),)*
                    Self::Txn(step) => step.bounds(),
                }
            }

            #[inline]
            pub(crate) fn evaluate(
                self,
                overlay: &mut impl Rows,
                ts: Timestamp,
                index: u32,
            ) -> Result<OpResult, StorageError> {
                match self {
                    $(Self::$name(op) => op.evaluate(overlay, ts, index),)*
                    // A step has an effect only as the single operation of its request.
                    Self::Txn(_) => Ok(OpResult::Forgotten),
                }
            }

            /// What `isotherm debug dump` shows.
            pub fn dump(&self) -> Dump {
                match self {
                    $(Self::$name(op) => op.dump(),)*
                    Self::Txn(step) => step.dump(),
                }
            }
        }

        // A derived one would print each name twice. The snapshot of stored commands contains this text.
        impl fmt::Debug for Op {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name(op) => fmt::Debug::fmt(op, f),)*
                    Self::Txn(step) => fmt::Debug::fmt(step, f),
                }
            }
        }
    };
}

operations!(
    Put,
    Delete,
    Cas,
    Incr,
    CasRemove,
    RemoveVersion,
    PutExpiring,
    CasExpiring,
    IncrExpiring,
    SetExpiry,
    Get,
    Check,
    Add,
    Value
);

impl Op {
    /// Bytes of key and values together.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        self.key().len() + self.bounds().argument_bytes
    }

    /// Whether it is a guard, whose failure cancels its transaction.
    pub fn is_guard(&self) -> bool {
        matches!(self, Self::Check(_) | Self::Add(_))
    }

    /// Whether it is a read or a check.
    pub fn is_read_only(&self) -> bool {
        match self {
            Self::Get(_) | Self::Check(_) => true,
            Self::Value(value) => value.op.is_read_only(),
            _ => false,
        }
    }

    /// Whether a [bulk transaction](isotherm_types::limits::BULK_OPS_MAX) may contain it.
    pub fn is_allowed_in_bulk(&self) -> bool {
        matches!(self, Self::Value(value) if value.op.overwrites())
    }

    /// Maximum size of the value that it builds from the old one, in bytes. A small operation can copy a large row.
    #[inline]
    pub fn rewritten_bytes_max(&self) -> usize {
        match self {
            Self::Value(value) => value.rewritten_bytes_max(),
            _ => 0,
        }
    }

    /// The time that it can take whatever its own size, as bytes of rows to process. No result depends on this.
    #[inline]
    pub fn work_bytes_max(&self) -> usize {
        match self {
            Self::Value(value) => value.work_bytes_max(),
            Self::Txn(step) => step.ops().iter().map(|op| op.op.work_bytes_max()).sum(),
            _ => 0,
        }
    }

    /// The deadline that it may set.
    pub fn expiry(&self) -> Option<Expiry> {
        match self {
            Self::PutExpiring(PutExpiring { expiry, .. })
            | Self::CasExpiring(CasExpiring { expiry, .. })
            | Self::IncrExpiring(IncrExpiring { expiry, .. }) => Some(*expiry),
            Self::SetExpiry(SetExpiry { expiry, .. }) | Self::Add(Add { expiry, .. }) => *expiry,
            Self::Value(value) => value.op.expiry(),
            _ => None,
        }
    }

    /// Its result while it waits in a queue. Some results do not depend on the row.
    pub fn queued_result(&self) -> OpResult {
        match self {
            Self::Put(_) | Self::PutExpiring(_) => OpResult::Put,
            Self::Check(_) => OpResult::Checked,
            Self::Value(value) => value.queued_result(),
            _ => OpResult::Queued,
        }
    }

    /// Whether its result can contain the current value, because a condition on it can fail.
    #[inline]
    pub fn may_return_value(&self) -> bool {
        self.bounds().may_return_value
    }
}

impl From<Write> for Op {
    #[inline]
    fn from(write: Write) -> Self {
        match write {
            Write::Put { key, value } => Self::Put(Put { key, value }),
            Write::Delete { key } => Self::Delete(Delete { key }),
            Write::Cas { key, expected, value } => Self::Cas(Cas { key, expected, value }),
            Write::Incr { key, by } => Self::Incr(Incr { key, by }),
            Write::CasRemove { key, expected } => Self::CasRemove(CasRemove { key, expected }),
            Write::RemoveVersion { key, ts } => Self::RemoveVersion(RemoveVersion { key, ts }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a range could refuse a batch that the client has cut to the limit.
    #[test]
    fn clients_and_ranges_agree_on_the_size_and_version_of_each_write() {
        for write in crate::fuzz_tests::writes() {
            let op = Op::from(write.clone());
            assert_eq!(op.size_bytes(), write.size_bytes(), "{op:?}");
            assert_eq!(op.since(), write.since(), "{op:?}");
            assert_eq!(op.may_return_value(), write.may_return_value(), "{op:?}");
        }
    }
}
