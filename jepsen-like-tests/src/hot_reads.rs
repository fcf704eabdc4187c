//! Counts the reads that have shared a request or gone through a relay, by the metrics of the nodes.

use std::net::SocketAddr;

use serde::Serialize;

use crate::counters::{self, sum};

/// Readers that each request of a crowd claims beyond its own. They do not exist, and are left out of the counts.
pub(crate) const CROWD: u32 = 50_000;

/// Numbers of reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct HotReads {
    /// The reads that leaders have answered beyond one for each request.
    pub shared: u64,
    /// The requests that relays have taken.
    pub relayed: u64,
}

impl HotReads {
    /// The counts in `metrics`, which have the text format of Prometheus.
    pub fn of(metrics: &str) -> Self {
        Self {
            shared: sum(metrics, "isotherm_reads_shared_total") % u64::from(CROWD),
            relayed: sum(metrics, "isotherm_reads_relayed_total"),
        }
    }
}

/// Runs `work`, and meanwhile counts at the nodes with these HTTP addresses.
pub(crate) async fn count_during<T>(
    nodes: &[SocketAddr],
    work: impl Future<Output = T>,
) -> (T, HotReads) {
    let read = |metrics: &str| {
        let HotReads { shared, relayed } = HotReads::of(metrics);
        [shared, relayed]
    };
    let (output, [shared, relayed]) = counters::count_during(nodes, read, work).await;
    (output, HotReads { shared, relayed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_that_a_crowd_claims_are_not_counted() {
        let metrics = format!(
            "# TYPE isotherm_reads_shared_total counter\nisotherm_reads_shared_total {}\n\
             isotherm_reads_relayed_total 5\n",
            3 * CROWD + 7
        );
        assert_eq!(HotReads::of(&metrics), HotReads { shared: 7, relayed: 5 });
    }
}
