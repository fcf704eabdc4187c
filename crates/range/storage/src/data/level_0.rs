//! The numbers of files in level 0 at which RocksDB compacts, delays writes and stops them.

use super::database::{HISTORY, LIVE};
use rocksdb::Options;

/// The files beyond [`level_0_trigger`] at which RocksDB delays and stops writes. Its defaults have the same distances.
const DELAYING_LAG: u64 = 16;
const STOPPING_LAG: u64 = 32;

/// The number of files in level 0 that starts a compaction. It rewrites the whole level below if keys are scattered, so rows wait for
/// twice as many files as usual (ADR 0075). The other families have mostly garbage, or are read without the block cache.
pub(super) fn level_0_trigger(family: &str) -> u64 {
    if matches!(family, LIVE | HISTORY) { 8 } else { 4 }
}

/// Sets when the files in level 0 of `family` are compacted, and when they hold writes back.
pub(super) fn limit_level_0(family: &str, options: &mut Options) {
    let trigger = level_0_trigger(family);
    options.set_level_zero_file_num_compaction_trigger(trigger as i32);
    options.set_level_zero_slowdown_writes_trigger((trigger + DELAYING_LAG) as i32);
    options.set_level_zero_stop_writes_trigger((trigger + STOPPING_LAG) as i32);
}
