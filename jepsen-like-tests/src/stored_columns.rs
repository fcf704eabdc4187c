//! Counts what the nodes do with stored columns. A chunk that differs from its rows fails a run by its error in the log.

use std::net::SocketAddr;

use serde::Serialize;

use crate::counters;

const COUNTERS: [&str; 4] = [
    "isotherm_column_builds_total",
    "isotherm_column_patches_total",
    "isotherm_column_disk_rows_total",
    "isotherm_column_disk_samples_total",
];

/// The sums over all nodes.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct StoredColumns {
    /// Chunks that were stored.
    pub builds: u64,
    /// Writes of their rows.
    pub patches: u64,
    /// Rows that totals have read from them.
    pub rows: u64,
    /// Chunks that were compared with the rows in the background.
    pub samples: u64,
}

/// Runs `work`, and meanwhile counts at the nodes with these HTTP addresses.
pub(crate) async fn count_during<T>(
    nodes: &[SocketAddr],
    work: impl Future<Output = T>,
) -> (T, StoredColumns) {
    let read = |metrics: &str| COUNTERS.map(|name| counters::sum(metrics, name));
    let (output, [builds, patches, rows, samples]) =
        counters::count_during(nodes, read, work).await;
    (output, StoredColumns { builds, patches, rows, samples })
}
