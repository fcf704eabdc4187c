//! Adds up counters of the nodes, across their restarts.

use std::net::SocketAddr;
use std::time::Duration;

use isotherm_testkit::http;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Interval and time limit of reading the metrics. A node that is killed loses what it has counted since.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// The sum of the series that begin with `name` in `metrics`, which have the text format of Prometheus.
pub fn sum(metrics: &str, name: &str) -> u64 {
    let lines = metrics.lines().filter(|line| line.starts_with(name));
    lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok()).sum()
}

/// Runs `work`, and meanwhile adds up what `read` finds in the metrics of the nodes with these HTTP addresses.
pub(crate) async fn count_during<T, const N: usize>(
    nodes: &[SocketAddr],
    read: fn(&str) -> [u64; N],
    work: impl Future<Output = T>,
) -> (T, [u64; N]) {
    let (ended, mut totals) = (CancellationToken::new(), [0; N]);
    let work = async {
        let output = work.await;
        ended.cancel();
        output
    };
    let (output, _) =
        tokio::join!(work, ended.run_until_cancelled(watch(nodes, read, &mut totals)));
    (output, totals)
}

async fn watch<const N: usize>(
    nodes: &[SocketAddr],
    read: fn(&str) -> [u64; N],
    totals: &mut [u64; N],
) {
    let mut counted = vec![[0; N]; nodes.len()];
    loop {
        sleep(SAMPLE_EVERY).await;
        for (node, counted) in nodes.iter().zip(&mut counted) {
            if let Ok((200, metrics)) = http::get(*node, "/metrics", SAMPLE_EVERY).await {
                for ((total, before), now) in totals.iter_mut().zip(counted).zip(read(&metrics)) {
                    // A count that has fallen began again at 0.
                    *total += now.checked_sub(*before).unwrap_or(now);
                    *before = now;
                }
            }
        }
    }
}
