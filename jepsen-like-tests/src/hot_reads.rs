//! Counts the reads that have shared a request or gone through a relay, by the metrics of the nodes.

use std::net::SocketAddr;
use std::time::Duration;

use isotherm_testkit::http;
use serde::Serialize;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Readers that each request of a crowd claims beyond its own. They do not exist, and are left out of the counts.
pub(crate) const CROWD: u32 = 50_000;

/// Interval and time limit of reading the metrics. A node that is killed loses what it has counted since.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// Numbers of reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct HotReads {
    /// Those that leaders have answered beyond one for each request.
    pub shared: u64,
    /// The requests that relays have taken.
    pub relayed: u64,
}

impl HotReads {
    /// The counts in `metrics`, which have the text format of Prometheus.
    pub fn of(metrics: &str) -> Self {
        let count = |name: &str| -> u64 {
            let lines = metrics.lines().filter(|line| line.starts_with(name));
            lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok()).sum()
        };
        Self {
            shared: count("isotherm_reads_shared_total") % u64::from(CROWD),
            relayed: count("isotherm_reads_relayed_total"),
        }
    }
}

/// Runs `work`, and meanwhile counts at the nodes with these HTTP addresses.
pub(crate) async fn count_during<T>(
    nodes: &[SocketAddr],
    work: impl Future<Output = T>,
) -> (T, HotReads) {
    let (ended, mut total) = (CancellationToken::new(), HotReads::default());
    let work = async {
        let output = work.await;
        ended.cancel();
        output
    };
    let (output, _) = tokio::join!(work, ended.run_until_cancelled(watch(nodes, &mut total)));
    (output, total)
}

async fn watch(nodes: &[SocketAddr], total: &mut HotReads) {
    let mut counted = vec![HotReads::default(); nodes.len()];
    // A count that has fallen began again at 0.
    let increase = |before: u64, now: u64| now.checked_sub(before).unwrap_or(now);
    loop {
        sleep(SAMPLE_EVERY).await;
        for (node, before) in nodes.iter().zip(&mut counted) {
            if let Ok((200, metrics)) = http::get(*node, "/metrics", SAMPLE_EVERY).await {
                let now = HotReads::of(&metrics);
                total.shared += increase(before.shared, now.shared);
                total.relayed += increase(before.relayed, now.relayed);
                *before = now;
            }
        }
    }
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
