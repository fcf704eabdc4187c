//! Newtyped identifiers. Ids are never reused, so a stale id refers to nothing instead of to something
//! else.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            /// The bare number, for encoding.
            pub const fn get(self) -> u64 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }

        impl From<u64> for $name {
            fn from(id: u64) -> Self {
                Self(id)
            }
        }
    };
}

id!(
    /// Identifies a cluster. Chosen at random when the meta service is bootstrapped and stored in every
    /// data directory, so that a disk of another cluster is refused.
    ClusterId,
    "c"
);
id!(
    /// Identifies a process that stores data (a node) or a member of the meta service. The meta service
    /// allocates node ids; a node whose data directory was emptied gets a new one.
    NodeId,
    "n"
);
id!(
    /// Identifies a range: a key span and its Raft group. [`RangeId::META`] is the meta service's group.
    RangeId,
    "r"
);
id!(
    /// Identifies a replica of a range. Comes from a counter in the range's descriptor, so a higher id is
    /// newer. Also used as openraft's node id.
    ReplicaId,
    ""
);
id!(
    /// Identifies one start of a node process, numbered by the meta service. Makes session ids unique
    /// across restarts.
    Incarnation,
    "i"
);

impl RangeId {
    /// The Raft group of the meta service. Data ranges start at 1.
    pub const META: RangeId = RangeId(0);
}
