//! How much of the cluster a backup uses.

/// How many pieces of a backup are copied, and proved by their digest, at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyPace {
    /// Some on every node, so that a larger cluster is copied faster.
    Fast,
    /// Two copies or one digest in the whole cluster, which delays other clients less.
    Gentle,
}
