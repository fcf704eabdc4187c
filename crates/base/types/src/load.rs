//! Load of a range on the node of its leader, which measures and reports it.

use crate::Key;

/// Rates of one range, each an exponentially weighted average.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Rates {
    /// Keys read per second: gets, and rows of scans and aggregates.
    pub reads: f64,
    /// Write operations per second.
    pub writes: f64,
    /// Bytes per second, read and written.
    pub bytes: f64,
    /// Writes per second to keys above all earlier written keys.
    pub appends: f64,
    /// CPU at the leader, in cores, including the demand of queued and refused requests.
    pub cores: f64,
}

impl Rates {
    /// Applies `change` to each rate.
    #[must_use]
    pub fn map(self, change: impl Fn(f64) -> f64) -> Self {
        self.zip(Self::default(), |rate, _| change(rate))
    }

    /// Combines each rate with the same one of `other`.
    #[must_use]
    pub fn zip(self, other: Self, combine: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            reads: combine(self.reads, other.reads),
            writes: combine(self.writes, other.writes),
            bytes: combine(self.bytes, other.bytes),
            appends: combine(self.appends, other.appends),
            cores: combine(self.cores, other.cores),
        }
    }
}

/// A sampled key that was read or written.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct KeySample {
    /// The key.
    pub key: Key,
    /// Cost of the operation, relative to the other keys of the sample.
    pub weight: f64,
    /// Whether a scan or an aggregate read the key as one of its rows; otherwise it was read or written by
    /// itself.
    pub is_scanned: bool,
    /// The lowest and the highest key that its transaction has in this range, if they differ. A boundary above the
    /// lowest and up to the highest key would cut the transaction.
    pub transaction: Option<(Key, Key)>,
}

impl KeySample {
    /// What it counts towards [`crate::limits::SAMPLE_BYTES_MAX`].
    pub fn size_bytes(&self) -> usize {
        /// The tags and lengths of two more keys in a message.
        const FRAMING: usize = 8;
        let both = |(lowest, highest): &(Key, Key)| lowest.len() + highest.len() + FRAMING;
        self.key.len() + self.transaction.as_ref().map_or(0, both)
    }
}

/// A key with too many reads for one node. Clients share them through all nodes.
#[derive(Debug, Clone, PartialEq)]
pub struct HotKey {
    /// The key.
    pub key: Key,
    /// Its demand: the reads per second of all clients.
    pub reads: f64,
    /// The requests per second with which the leader answers them.
    pub requests: f64,
}

/// The load of a range as its leader reports it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RangeLoad {
    /// Averaged over about a second.
    pub fast: Rates,
    /// Averaged over about ten seconds.
    pub slow: Rates,
    /// Weighted sample of the keys that were used in the last seconds, the oldest first and with repetitions. Empty
    /// if the range has too little load to be sampled.
    pub sample: Vec<KeySample>,
    /// The keys that clients read through all nodes, the one with the highest demand first. The rates and the sample count
    /// only the requests that reach the leader.
    pub hot_keys: Vec<HotKey>,
}

/// What the leader of a range spends its CPU on, averaged over about a second. Only served requests count.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RangeCost {
    /// Log entries with writes per second.
    pub entries: f64,
    /// Cores for the entries themselves, however many writes they contain.
    pub entry_cores: f64,
    /// Cores for the writes in the entries.
    pub write_cores: f64,
    /// Cores for gets, scans and aggregates.
    pub read_cores: f64,
    /// The part of [`Rates::writes`] that had no effect, because it met a lock or its transaction was aborted.
    pub futile_writes: f64,
}

impl RangeCost {
    /// Cores in total.
    pub fn cores(&self) -> f64 {
        self.replicated_cores() + self.read_cores
    }

    /// Cores for the work in which followers take part.
    pub fn replicated_cores(&self) -> f64 {
        self.entry_cores + self.write_cores
    }

    /// Applies `change` to each figure.
    #[must_use]
    pub fn map(self, change: impl Fn(f64) -> f64) -> Self {
        self.zip(Self::default(), |figure, _| change(figure))
    }

    /// Combines each figure with the same one of `other`.
    #[must_use]
    pub fn zip(self, other: Self, combine: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            entries: combine(self.entries, other.entries),
            entry_cores: combine(self.entry_cores, other.entry_cores),
            write_cores: combine(self.write_cores, other.write_cores),
            read_cores: combine(self.read_cores, other.read_cores),
            futile_writes: combine(self.futile_writes, other.futile_writes),
        }
    }
}

/// CPU that processes share: the cores of a machine, or the quota of a control group.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CpuPool {
    /// Identifies the pool. All processes that share it report the same id.
    pub id: u64,
    /// Its size.
    pub cores: f64,
    /// What all processes use of it, averaged over about a second; 0 if that is not known.
    pub busy_cores: f64,
}

/// The requests of one node, averaged over about five seconds.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct RequestRates {
    /// Requests per second that enter the cluster at its ports, wherever their leaders are.
    pub entered: f64,
    /// Requests per second with writes that its leaders serve, without bulk writes.
    pub writes: f64,
    /// For how long it has served writes without a break.
    pub written_ms: u64,
}

/// The memory of one node for cached columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ColumnMemory {
    /// The bytes in use.
    pub used_bytes: u64,
    /// The bytes that it may use.
    pub limit_bytes: u64,
    /// Whether the columns of a query have not fitted lately.
    pub is_short: bool,
}
