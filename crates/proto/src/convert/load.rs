//! Loads of ranges.

use crate::internal as pb;
use isotherm_types::load::{CpuPool, HotKey, KeySample, RangeCost, RangeLoad, Rates};

impl From<Rates> for pb::Rates {
    fn from(Rates { reads, writes, bytes, appends, cores }: Rates) -> Self {
        Self { reads, writes, bytes, appends, cores }
    }
}

impl From<pb::Rates> for Rates {
    fn from(pb::Rates { reads, writes, bytes, appends, cores }: pb::Rates) -> Self {
        Self { reads, writes, bytes, appends, cores }
    }
}

impl From<RangeCost> for pb::RangeCost {
    fn from(
        RangeCost { entries, entry_cores, write_cores, read_cores, futile_writes }: RangeCost,
    ) -> Self {
        Self { entries, entry_cores, write_cores, read_cores, futile_writes }
    }
}

impl From<pb::RangeCost> for RangeCost {
    fn from(
        pb::RangeCost { entries, entry_cores, write_cores, read_cores, futile_writes }: pb::RangeCost,
    ) -> Self {
        Self { entries, entry_cores, write_cores, read_cores, futile_writes }
    }
}

impl From<CpuPool> for pb::CpuPool {
    fn from(CpuPool { id, cores, busy_cores }: CpuPool) -> Self {
        Self { id, cores, busy_cores }
    }
}

impl From<pb::CpuPool> for CpuPool {
    fn from(pb::CpuPool { id, cores, busy_cores }: pb::CpuPool) -> Self {
        Self { id, cores, busy_cores }
    }
}

impl From<KeySample> for pb::KeySample {
    fn from(KeySample { key, weight, is_scanned, transaction }: KeySample) -> Self {
        let (transaction_lowest, transaction_highest) = transaction.unwrap_or_default();
        Self { key, weight, is_scanned, transaction_lowest, transaction_highest }
    }
}

impl From<pb::KeySample> for KeySample {
    fn from(sampled: pb::KeySample) -> Self {
        let (lowest, highest) = (sampled.transaction_lowest, sampled.transaction_highest);
        Self {
            key: sampled.key,
            weight: sampled.weight,
            is_scanned: sampled.is_scanned,
            transaction: (lowest < highest).then_some((lowest, highest)),
        }
    }
}

impl From<HotKey> for pb::HotKey {
    fn from(HotKey { key, reads, requests }: HotKey) -> Self {
        Self { key, reads, requests }
    }
}

impl From<pb::HotKey> for HotKey {
    fn from(pb::HotKey { key, reads, requests }: pb::HotKey) -> Self {
        Self { key, reads, requests }
    }
}

/// The message says nothing about the range itself: the sender adds its id.
impl From<RangeLoad> for pb::RangeLoad {
    fn from(RangeLoad { fast, slow, sample, hot_keys }: RangeLoad) -> Self {
        Self {
            fast: Some(fast.into()),
            slow: Some(slow.into()),
            sample: sample.into_iter().map(Into::into).collect(),
            hot_keys: hot_keys.into_iter().map(Into::into).collect(),
            ..Self::default()
        }
    }
}

impl From<pb::RangeLoad> for RangeLoad {
    fn from(load: pb::RangeLoad) -> Self {
        Self {
            fast: load.fast.unwrap_or_default().into(),
            slow: load.slow.unwrap_or_default().into(),
            sample: load.sample.into_iter().map(Into::into).collect(),
            hot_keys: load.hot_keys.into_iter().map(Into::into).collect(),
        }
    }
}
