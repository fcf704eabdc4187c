//! The names of the processes of a cluster.

use std::fmt;

/// Identifies one process of a cluster by kind and index; indexes start at 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Member {
    /// A member of the meta service; its id is the index plus one.
    Meta(usize),
    /// A data node; meta assigns its node id, which need not match the index.
    Node(usize),
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Member::Meta(index) => write!(f, "meta-{}", index + 1),
            Member::Node(index) => write!(f, "node-{}", index + 1),
        }
    }
}
