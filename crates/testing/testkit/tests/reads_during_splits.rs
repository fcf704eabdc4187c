//! Reads of many ranges while the ranges are split and their leaders change.

use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{
    AggregateOptions, Client, ClientError, ClientOptions, ErrorKind, ScanOptions, Write,
};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const ROWS: u64 = 6_000;

fn key(n: u64) -> String {
    format!("{:04}", n * 9_999 / ROWS) + &format!("{n:05}")
}

/// Count and sum over all keys, and the number of partial reads that were repeated.
async fn totals(client: &Client) -> Result<(String, String, u64), ClientError> {
    let query = QueryText { functions: "count,sum".to_owned(), ..QueryText::default() };
    let done = client.aggregate(AggregateOptions { query, ..AggregateOptions::default() }).await?;
    let figures: Vec<_> = done.response.groups[0]
        .figures
        .iter()
        .map(|(_, figure)| match figure {
            Figure::Number(digits) => digits.clone(),
            other => panic!("{other:?}"),
        })
        .collect();
    Ok((figures[0].clone(), figures[1].clone(), done.repeated))
}

/// Splits ranges and transfers leaderships until `stop` is set. Returns how many of each succeeded.
async fn split_and_transfer(client: Client, stop: Arc<AtomicBool>) -> (u64, u64) {
    let (mut splits, mut transfers) = (0, 0);
    for n in 1.. {
        if stop.load(Ordering::SeqCst) {
            break;
        }
        // A busy range may refuse; the next round tries another one.
        if splits < 30 {
            let at = format!("{:04}", n * 317 % 9_999);
            splits += u64::from(client.admin().split(at).await.is_ok());
        }
        let range = client.admin().range_of_key(key(n * 523 % ROWS).as_bytes()).await;
        if let Ok(range) = range {
            let to = range.descriptor.replicas[n as usize % 3].node;
            let moved = client.admin().transfer_leader(range.descriptor.id, to).await;
            transfers += u64::from(moved.is_ok());
        }
    }
    (splits, transfers)
}

#[tokio::test(flavor = "multi_thread")]
async fn scans_and_aggregates_read_every_key_once_during_splits_and_transfers() {
    let options = ClusterOptions { ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = crate::common::client(&cluster);
    let writes = (0..ROWS).map(|n| Write::put(key(n), (n * 3).to_string()));
    client.batch(writes.collect()).await.unwrap();
    let sum = (0..ROWS).map(|n| n * 3).sum::<u64>().to_string();

    let stop = Arc::new(AtomicBool::new(false));
    let moving = tokio::spawn(split_and_transfer(client.clone(), stop.clone()));
    let (mut repeated, mut rounds) = (0, 0);
    let until = Instant::now() + Duration::from_secs(6);
    while Instant::now() < until || rounds <= 5 {
        let (count, total, again) = totals(&client).await.unwrap();
        assert_eq!((count, &total), (ROWS.to_string(), &sum));
        repeated += again;
        rounds += 1;
        let mut scan = client.scan(ScanOptions { keys_only: true, ..ScanOptions::default() });
        let mut keys = Vec::new();
        while let Some(page) = scan.next_page().await.unwrap() {
            keys.extend(page.rows.into_iter().map(|(key, _)| key));
        }
        assert!(keys.is_sorted() && keys.len() as u64 == ROWS, "{} keys", keys.len());
    }
    stop.store(true, Ordering::SeqCst);
    let (splits, transfers) = moving.await.unwrap();
    // Without splits and transfers during the reads, the test would prove nothing.
    assert!(splits > 5 && transfers > 5, "{splits} {transfers} {rounds}");
    assert!(repeated > 0, "no read met a range that had moved");

    // An aggregate fails if it cannot read all ranges, instead of leaving some out.
    let nodes = cluster.nodes();
    cluster.kill(&nodes[1..]).unwrap();
    let patient = ClientOptions {
        meta: cluster.meta_addresses(),
        timeout: Duration::from_secs(3),
        ..ClientOptions::default()
    };
    let error = totals(&Client::connect(patient).unwrap()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Unreachable), "{error:?}");
}
