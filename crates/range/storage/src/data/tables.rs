//! The layout of the data engine's files, and how their blocks are cached.
//!
//! The filter of a file with millions of small rows has megabytes. In one piece, all of it would be read for a single
//! key whenever it is not cached. So filters and indexes are partitioned into blocks of 4 KiB. A file names its own
//! layout, and every release reads both.

use super::database::LIVE;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, BlockBasedTablePinningTier, Cache, LruCacheOptions,
};

/// A cache with up to 64 shards of at least 8 MiB. RocksDB would make smaller shards, which a single large value or
/// an unpartitioned filter fills.
pub(super) fn block_cache(bytes: usize) -> Cache {
    let mut options = LruCacheOptions::default();
    options.set_capacity(bytes);
    options.set_num_shard_bits((bytes >> 23).clamp(1, 64).ilog2() as i32);
    Cache::new_lru_cache_opts(&options)
}

/// How the files of a column family are written, by the engine and for snapshots.
pub(super) fn layout(family: &str) -> BlockBasedOptions {
    let mut table = BlockBasedOptions::default();
    // A get that misses the cache decompresses a whole block. Smaller ones would compress worse, and slow down scans.
    table.set_block_size(8 << 10);
    table.set_format_version(5);
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_metadata_block_size(4 << 10);
    if family == LIVE {
        table.set_bloom_filter(10.0, false);
        table.set_partition_filters(true);
    }
    table
}

/// The same, and how they are read through `cache`.
pub(super) fn cached(family: &str, cache: &Cache) -> BlockBasedOptions {
    let mut table = layout(family);
    table.set_block_cache(cache);
    table.set_cache_index_and_filter_blocks(true);
    table.set_top_level_index_pinning_tier(BlockBasedTablePinningTier::All);
    table.set_partition_pinning_tier(BlockBasedTablePinningTier::FlushAndSimilar);
    // For files of older versions, until a compaction rewrites them.
    table.set_unpartitioned_pinning_tier(BlockBasedTablePinningTier::All);
    table
}
