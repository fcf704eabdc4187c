//! Load of ranges.

use isotherm_proto::internal as pb;
use isotherm_types::load::{self, Rates};
use isotherm_types::{Key, RangeId};

/// A key from the sample of accessed keys.
#[derive(Debug, Clone, PartialEq)]
pub struct KeySample {
    /// The accessed key.
    pub key: Key,
    /// Share of the load of the range, from 0 to 1.
    pub share: f64,
}

/// A key with too many reads for one node, as of its leader's last heartbeat. Clients share its reads through all nodes. It stays
/// hot for ten seconds after its demand has ended.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct HotKey {
    /// The range with the key.
    pub range: RangeId,
    /// The key.
    pub key: Key,
    /// Its demand: the reads per second of all clients.
    pub reads: f64,
    /// The requests per second with which the leader answers them. Only these count for the load of the range.
    pub requests: f64,
}

/// The hot keys in the `load` of `range`.
pub(super) fn hot_keys_of(range: RangeId, load: Option<&pb::RangeLoad>) -> Vec<HotKey> {
    let convert = |hot: &pb::HotKey| HotKey {
        range,
        key: hot.key.clone(),
        reads: hot.reads,
        requests: hot.requests,
    };
    load.into_iter().flat_map(|load| &load.hot_keys).map(convert).collect()
}

/// Load of a range at its leader, with its hottest keys.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct RangeLoad {
    /// Averaged over about a second.
    pub fast: Rates,
    /// Averaged over about ten seconds.
    pub slow: Rates,
    /// Sampled keys, the hottest first; empty for ranges with little load.
    pub keys: Vec<KeySample>,
}

impl From<pb::RangeLoad> for RangeLoad {
    fn from(load: pb::RangeLoad) -> Self {
        let load::RangeLoad { fast, slow, mut sample, .. } = load.into();
        let total: f64 = sample.iter().map(|s| s.weight).sum();
        sample.sort_by(|a, b| a.key.cmp(&b.key));
        let mut keys: Vec<KeySample> = Vec::new();
        for load::KeySample { key, weight, .. } in sample {
            let share = weight / total.max(f64::MIN_POSITIVE);
            match keys.last_mut() {
                Some(last) if last.key == key => last.share += share,
                _ => keys.push(KeySample { key, share }),
            }
        }
        keys.sort_by(|a, b| b.share.total_cmp(&a.share));
        Self { fast, slow, keys }
    }
}
