//! What a write says about its relation to the declared tables (ADR 0078).

/// Tells the leader of a range how to check a write against the declared tables. It is never stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mark {
    /// Its sender need not know the tables. It may not change the keys that counters depend on.
    #[default]
    Plain,
    /// All operations of its transaction agree with the declarations that have this digest, and it may commit only under those.
    Lowered(u64),
    /// It has rows of a backup, which need not fit their tables.
    Restored,
    /// Its range has its result already, so it writes nothing. Only that range sets this.
    Repeated,
}
