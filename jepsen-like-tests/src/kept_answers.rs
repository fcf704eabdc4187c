//! Counts the answers of kept totals, by the metrics of the nodes. Each range of a statement counts once.

use std::net::SocketAddr;

use crate::counters;

const SERIES: &str = r#"isotherm_aggregate_parts_total{by="kept"}"#;

/// Runs `work`, and meanwhile counts at the nodes with these HTTP addresses.
pub(crate) async fn count_during<T>(
    nodes: &[SocketAddr],
    work: impl Future<Output = T>,
) -> (T, u64) {
    let read = |metrics: &str| [counters::sum(metrics, SERIES)];
    let (output, [answers]) = counters::count_during(nodes, read, work).await;
    (output, answers)
}
