//! Limits of indexes.

/// Fewest rows of a leaf when an index is built. Smaller leaves need more memory, larger ones more reading at both
/// ends of a span.
pub const LEAF_ROWS_MIN: u64 = 1024;
/// Most rows of a leaf when an index is built, however long its keys are.
pub const LEAF_ROWS_MAX: u64 = 8192;
/// The memory of a leaf for each of its rows, in bytes. Between the two limits above, this decides the number of rows.
pub const LEAF_BYTES_PER_ROW: f64 = 0.165;
/// The memory for each row of a leaf that also keeps the smallest and largest values, in bytes.
pub const LEAF_BYTES_PER_ROW_WITH_EXTREMES: f64 = 0.45;
/// A leaf that has grown by this factor is divided as soon as a build pays off.
pub const LARGE_LEAF: u64 = 4;
/// A leaf that has grown by this factor is divided at once.
pub const LARGEST_LEAF: u64 = 64;
/// An index is rebuilt when it has more leaves than its rows need, but at least this many.
pub const LEAVES_FEW: u64 = 16;
/// How long a change is kept, in milliseconds: timestamps that are older are answered by a scan.
pub const CHANGES_KEPT_MS: u64 = 5_000;
/// Most memory of the changes that one index keeps, in bytes.
pub const CHANGES_BYTES_MAX: usize = 8 << 20;
/// Most memory of the changes that wait for the end of a build, in bytes.
pub const WAITING_BYTES_MAX: usize = 32 << 20;
/// The bytes of changes that may wait for each row of a large build, which takes longer. The total is at most 8 times [`WAITING_BYTES_MAX`].
pub const WAITING_BYTES_PER_ROW: usize = 8;
/// Most builds of one pass over the rows. Their memory counts against the limit of the node only when they end.
pub const SHARED_BUILDS_MAX: usize = 8;
/// Most waiting changes that are applied while writes are held up.
pub const WAITING_FEW: usize = 1_000;
/// Most groups of an index in one range. Beyond that, its rows are scanned.
pub const GROUPS_MAX: usize = 100_000;
/// Most changes that a read at an earlier timestamp undoes; it holds up writes of the range meanwhile.
pub const UNDONE_MAX: usize = 10_000;
/// Most spans between leaves that a read leaves to a scan. Beyond that, the whole span is scanned.
pub const UNKNOWN_MAX: usize = 64;
/// Most rows that are read to verify a part of an index.
pub const SAMPLE_ROWS_MAX: u64 = 10_000;
