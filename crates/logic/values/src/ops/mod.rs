//! The operations on rows. Each has one file with its fields, version, conflict class, bounds and evaluation.

mod add;
pub mod attempt;
mod cas;
mod cas_remove;
mod check;
mod delete;
mod get;
mod incr;
mod operation;
mod put;
mod remove_version;
pub mod result;
mod row;
mod set_expiry;
mod size;
pub mod step;
pub mod stored_form;
mod tally_guard;
mod value;

pub use add::Add;
pub use cas::Cas;
pub use cas_remove::CasRemove;
pub use check::{Check, Expected};
pub use delete::Delete;
pub use get::Get;
pub use incr::{Incr, counter_value};
pub use operation::{Bounds, ConflictClass, Dump, Weight};
pub use put::Put;
pub use remove_version::RemoveVersion;
pub use result::{OpResult, Refusal};
pub use row::Row;
pub use set_expiry::SetExpiry;
pub use size::check_size;
pub use value::Value;

use crate::{Change, Stored};
use attempt::GuardReason;
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use operation::Operation;
use serde::{Serializer, de};
use std::fmt;
use step::TxnStep;
use stored_form::{NUMBERED, Never, STEP, stored_forms};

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
                    $(Self::$name(op) => op.since(),)*
                    Self::Txn(step) => step.since(),
                }
            }

            /// Which intents it may share a queue with.
            #[inline]
            pub fn conflict_class(&self) -> ConflictClass {
                match self {
                    $(Self::$name(op) => op.conflict_class(),)*
                    Self::Txn(_) => ConflictClass::Write,
                }
            }

            /// How much of a log entry it takes.
            #[inline]
            pub fn weight(&self) -> Weight {
                match self {
                    $(Self::$name(op) => op.weight(),)*
                    Self::Txn(_) => Weight::Heavy,
                }
            }

            /// The deadline that it may set.
            #[inline]
            pub fn expiry(&self) -> Option<Expiry> {
                match self {
                    $(Self::$name(op) => op.expiry(),)*
                    Self::Txn(_) => None,
                }
            }

            /// Its sizes.
            #[inline]
            pub fn bounds(&self) -> Bounds {
                match self {
                    $(Self::$name(op) => op.bounds(),)*
                    Self::Txn(step) => step.bounds(),
                }
            }

            /// Whether [`Self::evaluate`] needs the row.
            #[inline]
            pub fn reads_row(&self) -> bool {
                match self {
                    $(Self::$name(_) => $name::READS_ROW,)*
                    Self::Txn(_) => false,
                }
            }

            /// Its key, what it does at `ts` to the `row` that is visible then, and its result. Guards are not tested.
            #[inline]
            pub fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Key, (Change, OpResult)) {
                match self {
                    // The first clone of a key would allocate a reference count.
                    $(Self::$name(mut op) => (std::mem::take(&mut op.key), op.evaluate(row, ts)),)*
                    // A step has an effect only as the single operation of its request.
                    Self::Txn(_) => (Key::new(), (Change::None, OpResult::Forgotten)),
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
    };
}

operations!(Put, Delete, Cas, Incr, CasRemove, RemoveVersion, SetExpiry, Get, Check, Add, Value);

// The number in the log and in a step, the stored fields in their order, and the operation. Logs contain these forms and
// digests hash them, so a row never changes. A new one takes the next two numbers.
stored_forms! {
    0, 0 => Put(key, value) = Put { key, value, expiry: None };
    1, 1 => Delete(key) = Delete { key };
    2, 2 => Cas(key, expected, value) = Cas { key, expected, value, expiry: None };
    3, 3 => Incr(key, by) = Incr { key, by, expiry: None };
    4, 4 => CasRemove(key, expected) = CasRemove { key, expected };
    5, 5 => RemoveVersion(key, ts) = RemoveVersion { key, ts };
    7, 6 => PutExpiring(key, value, expiry) = Put { key, value, expiry: Some(expiry) };
    8, 7 => CasExpiring(key, expected, value, expiry) = Cas { key, expected, value, expiry: Some(expiry) };
    9, 8 => IncrExpiring(key, by, expiry) = Incr { key, by, expiry: Some(expiry) };
    10, 9 => SetExpiry(key, expiry) = SetExpiry { key, expiry };
    11, 10 => Get(key) = Get { key };
    12, 11 => Check(key, expected) = Check { key, expected };
    13, 12 => Add(key, by, min, max, expiry) = Add { key, by, min, max, expiry };
    15, 13 => Value(key, op) = Value { key, op };
}

impl Op {
    /// Applies it at `ts` to a copy of its row, on which later operations of its transaction see the effect.
    pub fn apply_to_copy(&self, row: &mut Option<Row>, ts: Timestamp) -> OpResult {
        let (_, (change, result)) = self.clone().evaluate(row.clone(), ts);
        match change {
            Change::None => {}
            Change::Set(Stored { value, kind, expires_at })
                if expires_at.is_none_or(|at| ts < at) =>
            {
                // The commit timestamp is not known yet, but differs from every one that a caller has read.
                *row = Some(Row { value, kind, ts: Timestamp::MAX, expires_at });
            }
            Change::Set(_) | Change::Delete => *row = None,
        }
        result
    }

    /// Bytes of key and values together.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        self.key().len() + self.bounds().argument_bytes
    }

    /// Whether it is a guard, whose failure cancels its transaction.
    pub fn is_guard(&self) -> bool {
        matches!(self.conflict_class(), ConflictClass::Check | ConflictClass::Add(_))
    }

    /// Why it cancels its transaction if it meets `row`.
    pub fn guard_failure(&self, row: Option<&Row>) -> Option<GuardReason> {
        match self {
            Self::Check(check) => check.failure(row),
            Self::Add(add) => add.failure(row),
            Self::Value(_) => self.as_tally()?.failure(row),
            // No wildcard: a new guard that is forgotten here would always hold.
            Self::Put(_)
            | Self::Delete(_)
            | Self::Cas(_)
            | Self::Incr(_)
            | Self::CasRemove(_)
            | Self::RemoveVersion(_)
            | Self::SetExpiry(_)
            | Self::Get(_)
            | Self::Txn(_) => None,
        }
    }

    /// Its tally, if it changes a group of a counter.
    #[inline]
    pub fn as_tally(&self) -> Option<&crate::Tally> {
        let Self::Value(value) = self else { return None };
        if let crate::ValueOp::Tally(tally) = &*value.op { Some(tally) } else { None }
    }

    /// Whether a [write by table](isotherm_types::limits::TABLE_WRITE_OPS_MAX) may contain it.
    pub fn is_allowed_in_table_write(&self) -> bool {
        use crate::ValueOp::{Replace, Tally};
        match self {
            Self::Value(value) => matches!(*value.op, Tally(_) | Replace(_)),
            other => matches!(other, Self::Put(_) | Self::Delete(_) | Self::Check(_)),
        }
    }

    /// Whether it is a read or a check.
    pub fn is_read_only(&self) -> bool {
        matches!(self.conflict_class(), ConflictClass::Read | ConflictClass::Check)
    }

    /// Whether it is a read or a guard, which an ordinary batch must not contain.
    #[inline]
    pub fn needs_transaction(&self) -> bool {
        !matches!(self.conflict_class(), ConflictClass::Increment(_) | ConflictClass::Write)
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

    /// Its result while it waits in a queue. Some results do not depend on the row.
    pub fn queued_result(&self) -> OpResult {
        match self {
            Self::Put(_) => OpResult::Put,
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
            Write::Put { key, value } => Self::Put(Put { key, value, expiry: None }),
            Write::Delete { key } => Self::Delete(Delete { key }),
            Write::Cas { key, expected, value } => {
                Self::Cas(Cas { key, expected, value, expiry: None })
            }
            Write::Incr { key, by } => Self::Incr(Incr { key, by, expiry: None }),
            Write::CasRemove { key, expected } => Self::CasRemove(CasRemove { key, expected }),
            Write::RemoveVersion { key, ts } => Self::RemoveVersion(RemoveVersion { key, ts }),
        }
    }
}
