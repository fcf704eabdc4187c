//! Divides the memory of a node into pools.

use crate::budget::ByteBudget;
use isotherm_types::metrics as names;
use metrics::Gauge;

const MIB: usize = 1 << 20;
/// The memory for which the table below gives the sizes. They are proportional to the memory, within their bounds.
const BASE_MIB: usize = 512;
/// No pool shrinks further below this memory.
const MEMORY_MIB_MIN: usize = 128;
/// Queries also get a quarter of the memory above this, where most other pools have stopped growing.
const LARGE_MIB: usize = 4096;
/// The block cache gets up to a quarter of the memory above this. The rest is left to the page cache, which holds the same blocks
/// compressed.
const CACHE_MIB: usize = 2048;
const ANY: usize = usize::MAX / MIB;

/// Declares each pool with its name, its MiB of [`BASE_MIB`], their bounds, and what it holds.
macro_rules! pools {
    ($($pool:ident = $name:literal, $mib:literal, $bounds:expr, $holds:literal;)*) => {
        /// A named part of the memory of a node.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Pool {
            $(#[doc = $holds] $pool,)*
        }

        impl Pool {
            /// All pools, in the order of the manual.
            pub const ALL: &[Self] = &[$(Self::$pool),*];

            /// Its label in metrics.
            pub fn name(self) -> &'static str {
                match self { $(Self::$pool => $name,)* }
            }

            #[cfg(test)]
            fn holds(self) -> &'static str {
                match self { $(Self::$pool => $holds,)* }
            }

            fn share_of(self, memory_mib: usize) -> usize {
                let (mib, bounds) = match self { $(Self::$pool => ($mib, $bounds),)* };
                (mib * MIB / BASE_MIB * memory_mib).clamp(bounds.start() * MIB, bounds.end() * MIB)
            }
        }
    };
}

// A lower bound is what the largest allowed requests need. A live result exists twice while it is replaced.
pools! {
    BlockCache = "block_cache", 32, 0..=128, "blocks read from disk (`--block-cache-bytes`)";
    Memtables = "memtables", 60, 0..=768, "rows that wait for a flush (`--memtable-bytes`)";
    Rows = "rows", 12, 0..=128, "rows that are written often (`--row-memory-bytes`)";
    Columns = "columns", 64, 0..=ANY, "cached columns (`--column-memory-bytes`)";
    Indexes = "indexes", 32, 0..=256, "indexes and kept totals (`--index-memory-bytes`)";
    Expiry = "expiry", 4, 0..=32, "the earliest expiry times; an eighth of `indexes`";
    LogFiles = "log_files", 15, 0..=80, "the buffers and blocks of the files of the Raft log";
    LogEntries = "log_entries", 5, 0..=256, "the newest entries of the Raft log";
    Requests = "requests", 32, 16..=256, "requests and their responses (`--request-memory-bytes`)";
    Transactions = "transactions", 8, 4..=64, "transactions and their steps; a quarter of `requests`";
    Intents = "intents", 16, 8..=128, "unfinished transactions in replicas; half of `requests`";
    Results = "results", 8, 4..=64, "large results that are kept for retries; a quarter of `requests`";
    Reads = "reads", 20, 40..=512, "the rows that reads of several keys and Redis commands keep";
    Streams = "streams", 12, 0..=256, "messages of scans, queries and watches that wait for their client";
    Scans = "scans", 16, 0..=1024, "the partial results of leaders";
    Queries = "queries", 48, 0..=ANY, "statements, and the merged groups and rows of queries";
    Watches = "watches", 12, 0..=128, "the changes that watches have read";
    LiveResults = "live_results", 12, 20..=64, "the results of live totals";
    ChangedKeys = "changed_keys", 4, 0..=256, "recently changed keys, for watches";
    Interpreters = "interpreters", 56, 56..=224, "running and idle interpreters of Lua";
    Scripts = "scripts", 10, 10..=112, "cached and waiting scripts";
    Cursors = "cursors", 2, 1..=64, "the cursors of Redis clients";
}

impl Pool {
    /// Shows how many of its bytes are in use.
    pub fn gauge(self) -> Gauge {
        metrics::gauge!(names::POOL_BYTES, "pool" => self.name())
    }

    /// Reports the use of a pool whose owner counts it.
    pub fn report(self, bytes: usize) {
        self.gauge().set(bytes as f64);
    }

    /// A budget for `bytes_max` of its bytes.
    pub fn budget(self, bytes_max: usize) -> ByteBudget {
        ByteBudget::with_gauges(bytes_max, [self.gauge()])
    }
}

/// The size of every pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemoryPlan([usize; Pool::ALL.len()]);

impl MemoryPlan {
    /// The defaults for a node whose memory has `bytes`. From 512 MiB on they leave at least a sixteenth for all else.
    pub fn of(bytes: u64) -> Self {
        let mib = ((bytes >> 20) as usize).clamp(MEMORY_MIB_MIN, u32::MAX as usize);
        let mut plan = Self(std::array::from_fn(|at| Pool::ALL[at].share_of(mib)));
        let bytes_max = mib * MIB / 16 * 15;
        // On a small node, the caches pay for the lower bounds of other pools.
        for pool in [Pool::BlockCache, Pool::Indexes, Pool::Memtables] {
            let (bytes, excess) = (plan.bytes(pool), plan.total().saturating_sub(bytes_max));
            plan = plan.with(pool, bytes - excess.min(bytes / 4));
        }
        for (pool, above) in [(Pool::Queries, LARGE_MIB), (Pool::BlockCache, CACHE_MIB)] {
            let left = bytes_max.saturating_sub(plan.total());
            plan.0[pool as usize] += left.min(mib.saturating_sub(above) * MIB / 4);
        }
        plan
    }

    /// This plan with another size for `pool`, and for the pools that follow from it.
    pub fn with(mut self, pool: Pool, bytes: usize) -> Self {
        self.0[pool as usize] = bytes;
        match pool {
            Pool::Indexes => self.with(Pool::Expiry, bytes / 8),
            Pool::Requests => self
                .with(Pool::Transactions, bytes / 4)
                .with(Pool::Intents, bytes / 2)
                .with(Pool::Results, bytes / 4),
            _ => self,
        }
    }

    /// The size of `pool`.
    pub fn bytes(&self, pool: Pool) -> usize {
        self.0[pool as usize]
    }

    /// A budget for all of `pool`. A process creates only one for each.
    pub fn budget(&self, pool: Pool) -> ByteBudget {
        pool.budget(self.bytes(pool))
    }

    /// The bytes of all pools together.
    pub fn total(&self) -> usize {
        self.0.iter().copied().fold(0, usize::saturating_add)
    }

    /// Shows every pool in the metrics, also before its first use.
    pub fn publish(&self) {
        for pool in Pool::ALL {
            let bytes = self.bytes(*pool) as f64;
            metrics::gauge!(names::POOL_LIMIT_BYTES, "pool" => pool.name()).set(bytes);
            pool.gauge().increment(0.0);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn plan(mib: usize) -> MemoryPlan {
        MemoryPlan::of((mib * MIB) as u64)
    }

    #[test]
    fn pools_leave_a_sixteenth_of_any_memory() {
        for mib in (512..70_000).step_by(61).chain([1 << 24]) {
            assert!(plan(mib).total() <= mib * MIB / 16 * 15, "{mib} MiB");
        }
        assert_eq!(plan(0), plan(128));
    }

    #[test]
    fn flag_with_its_default_changes_no_other_pool() {
        for usual in [128, 300, 512, 3000, 65_536].map(plan) {
            for pool in Pool::ALL {
                assert_eq!(usual.clone().with(*pool, usual.bytes(*pool)), usual, "{pool:?}");
            }
        }
    }

    #[test]
    fn table_of_the_reference_page_is_up_to_date() {
        const HEAD: &str = "| pool | holds | 512 MiB | 2 GiB | 8 GiB |\n|---|---|---|---|---|\n";
        let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
        let path = format!("{package}/../../../docs/book/reference/resources.md");
        let row = |pool: &Pool| {
            let sizes = [512, 2048, 8192].map(|mib| (plan(mib).bytes(*pool) / MIB).to_string());
            format!("| `{}` | {} | {} |", pool.name(), pool.holds(), sizes.join(" | "))
        };
        let table = Vec::from_iter(Pool::ALL.iter().map(row)).join("\n");
        let page = std::fs::read_to_string(&path).unwrap();
        let (before, rest) = page.split_once(HEAD).unwrap();
        let (shown, after) = rest.split_once("\n\n").unwrap();
        if std::env::var_os("ISOTHERM_WRITE_PAGES").is_some() {
            return std::fs::write(&path, format!("{before}{HEAD}{table}\n\n{after}")).unwrap();
        }
        assert_eq!(shown, table, "run `make book-commands`");
    }
}
