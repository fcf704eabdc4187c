//! Checks of timestamps and snapshots that no workload makes: the timestamp of a write is between those that were issued
//! before and after it, and a snapshot never changes.

use anyhow::ensure;
use fastrand::Rng;
use isotherm_client::{Client, ClientError, Row, ScanOptions};
use isotherm_types::{Key, Timestamp};
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// No workload uses this key.
const ABSENT: &str = "absent";
/// Longest time between the two readings. Most faults last about as long.
const PAUSE_MAX_MS: u64 = 1_500;

/// Deletes a key that is always absent between two timestamps of another client, and reads all rows at one timestamp, now
/// and a moment later, until `stop`. Fails if the timestamps are in the wrong order, or the rows differ.
pub async fn watch(
    [writer, client]: [Client; 2],
    mut rng: Rng,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    while !stop.is_cancelled() {
        if let Ok(earlier) = client.timestamp().await
            && let Ok(written) = writer.delete(ABSENT).await
            && let Ok(later) = client.timestamp().await
        {
            let written = written.ts;
            ensure!(earlier < written, "{earlier} was issued before a write at {written} began");
            ensure!(later > written, "{later} was issued after a write at {written} had ended");
        }
        let first = rows_at(&client, None).await;
        sleep(Duration::from_millis(rng.u64(10..=PAUSE_MAX_MS))).await;
        // Without a leader or after a step of the clocks there is nothing to compare.
        let Ok((Some(at), first)) = first else { continue };
        let Ok((_, again)) = rows_at(&client, Some(at)).await else { continue };
        let differs = first.iter().zip(&again).find(|(one, other)| one != other);
        ensure!(
            first == again,
            "the snapshot at {at} has changed from {} to {} rows: {differs:?}",
            first.len(),
            again.len()
        );
    }
    Ok(())
}

/// All rows of the snapshot `at`, or of the newest one, and its timestamp.
async fn rows_at(
    client: &Client,
    at: Option<Timestamp>,
) -> Result<(Option<Timestamp>, Vec<(Key, Row)>), ClientError> {
    let mut scan = client.scan(ScanOptions { at, ..ScanOptions::default() });
    let mut rows = Vec::new();
    while let Some(page) = scan.next_page().await? {
        rows.extend(page.rows);
    }
    Ok((scan.at(), rows))
}
