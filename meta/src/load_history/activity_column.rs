//! The figures of the nodes during one interval.

use super::history::Column;
use super::hot_prefix::HotPrefix;
use isotherm_codec::{list_bytes, sized_bytes, uint_bytes};
use isotherm_types::NodeId;
use isotherm_types::activity::Figures;
use isotherm_types::limits::{ACTIVITY_NODES_MAX, HOT_PREFIXES_MAX, SHOWN_KEY_BYTES_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const U64: usize = uint_bytes(u64::MAX);

/// What the nodes did during one interval.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct ActivityColumn {
    /// End of the interval, in milliseconds since 1970.
    pub ends_ms: u64,
    /// Length of the interval.
    pub seconds: u32,
    /// The figures of all nodes together, including the nodes that are not listed.
    pub cluster: Figures,
    /// In the order of their ids.
    pub nodes: Vec<(NodeId, Figures)>,
    /// The one with the most load first.
    pub hot: Vec<HotPrefix>,
}

impl ActivityColumn {
    /// The column within its limits: with the slowest nodes and the hottest prefixes.
    pub fn bounded(mut self) -> Self {
        let slowest = |figures: &Figures| figures.reads.p99_ms.max(figures.writes.p99_ms);
        self.nodes.sort_by(|(_, a), (_, b)| slowest(b).total_cmp(&slowest(a)));
        self.nodes.truncate(ACTIVITY_NODES_MAX);
        self.nodes.sort_by_key(|(node, _)| *node);
        self.hot.sort_by(|a, b| b.cores.total_cmp(&a.cores));
        self.hot.truncate(HOT_PREFIXES_MAX);
        for hot in self.hot.iter_mut().filter(|hot| hot.prefix.len() > SHOWN_KEY_BYTES_MAX) {
            hot.prefix = hot.prefix[..SHOWN_KEY_BYTES_MAX].to_vec();
            hot.is_key = false;
        }
        self.nodes.shrink_to_fit();
        self.hot.shrink_to_fit();
        self
    }
}

impl Column for ActivityColumn {
    const BYTES_MAX: usize = 2 * U64
        + Figures::BYTES
        + list_bytes(ACTIVITY_NODES_MAX, U64 + Figures::BYTES)
        + list_bytes(
            HOT_PREFIXES_MAX,
            U64 + sized_bytes(SHOWN_KEY_BYTES_MAX) + 1 + 2 * size_of::<f32>(),
        );

    fn ends_ms(&self) -> u64 {
        self.ends_ms
    }

    fn seconds(&self) -> u32 {
        self.seconds
    }

    fn average(columns: &[&Self], ends_ms: u64, seconds: u32) -> Self {
        let mut nodes: BTreeMap<NodeId, Vec<Figures>> = BTreeMap::new();
        for (node, figures) in columns.iter().flat_map(|column| &column.nodes) {
            nodes.entry(*node).or_default().push(*figures);
        }
        let mut hot: BTreeMap<_, HotPrefix> = BTreeMap::new();
        for part in columns.iter().flat_map(|column| &column.hot) {
            let empty = || HotPrefix { share: 0.0, cores: 0.0, ..part.clone() };
            let mean = hot.entry((part.range, &part.prefix, part.is_key)).or_insert_with(empty);
            mean.share += part.share / columns.len() as f32;
            mean.cores += part.cores / columns.len() as f32;
        }
        let column = Self {
            ends_ms,
            seconds,
            cluster: Figures::average(&Vec::from_iter(columns.iter().map(|column| column.cluster))),
            nodes: nodes
                .into_iter()
                .map(|(node, parts)| (node, Figures::average(&parts)))
                .collect(),
            hot: hot.into_values().collect(),
        };
        column.bounded()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load_history::ActivityHistory;
    use isotherm_types::RangeId;

    #[test]
    fn large_cluster_keeps_its_slowest_nodes_within_the_size_limit() {
        let node = |n: u64| {
            let mut figures = Figures::default();
            figures.writes.p99_ms = n as f32;
            (NodeId(u64::MAX - n), figures)
        };
        let hot = HotPrefix {
            range: RangeId(u64::MAX),
            prefix: vec![7; 4096],
            is_key: true,
            share: 1.0,
            cores: 1.0,
        };
        let (nodes, hot) = ((0..2_000).map(node).collect(), vec![hot; 100]);
        let column = ActivityColumn {
            ends_ms: u64::MAX,
            seconds: 10,
            nodes,
            hot,
            ..ActivityColumn::default()
        }
        .bounded();
        assert_eq!(column.nodes.first(), Some(&node(1_999)));
        assert!(column.hot.iter().all(|hot| !hot.is_key), "a part of a key is a prefix");
        let mut history = ActivityHistory::default();
        history.add(column);
        let bytes = isotherm_codec::encode(&history).len();
        assert!(
            (ActivityColumn::BYTES_MAX - 16..=ActivityColumn::BYTES_MAX).contains(&bytes),
            "{bytes}"
        );
    }
}
