//! The operations on rows. Each has one file with its stored fields, version, bounds, evaluation and dump.
//!
//! The log contains the fields of an operation in their order, so these never change.

mod cas;
mod cas_remove;
mod delete;
mod incr;
mod operation;
mod put;
mod remove_version;
mod result;

pub use cas::Cas;
pub use cas_remove::CasRemove;
pub use delete::Delete;
pub use incr::Incr;
pub use operation::Dump;
pub use put::Put;
pub use remove_version::RemoveVersion;
pub use result::{OpResult, Refusal};

use isotherm_storage::{Overlay, StorageError};
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use operation::{Bounds, Operation};
use std::fmt;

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
        }

        impl Op {
            /// Key that it writes.
            #[inline]
            pub fn key(&self) -> &Key {
                match self { $(Self::$name(op) => &op.key,)* }
            }

            /// The oldest cluster version that supports it.
            #[inline]
            pub fn since(&self) -> ClusterVersion {
                match self { $(Self::$name(_) => $name::SINCE,)* }
            }

            #[inline]
            pub(crate) fn bounds(&self) -> Bounds {
                match self { $(Self::$name(op) => op.bounds(),)* }
            }

            #[inline]
            pub(crate) fn evaluate(
                self,
                overlay: &mut Overlay,
                ts: Timestamp,
                index: u32,
            ) -> Result<OpResult, StorageError> {
                match self { $(Self::$name(op) => op.evaluate(overlay, ts, index),)* }
            }

            /// What `isotherm debug dump` shows.
            pub fn dump(&self) -> Dump {
                match self { $(Self::$name(op) => op.dump(),)* }
            }
        }

        // A derived one would print each name twice. The snapshot of stored commands contains this text.
        impl fmt::Debug for Op {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$name(op) => fmt::Debug::fmt(op, f),)* }
            }
        }
    };
}

operations!(Put, Delete, Cas, Incr, CasRemove, RemoveVersion);

impl Op {
    /// Bytes of key and values together.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        self.key().len() + self.bounds().argument_bytes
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
