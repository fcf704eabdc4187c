//! Protected timestamps of long reads: registration, renewal, and loss of the registration.

use crate::scripted::{Scripted, page, range};
use isotherm_client::{ErrorKind, ScanOptions};
use isotherm_types::{KeyRange, Timestamp};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// A renewal may be late by two thirds of this.
const LIFETIME_MS: u64 = 1500;

/// A cluster whose keys take ten pages to scan.
async fn ten_pages() -> Scripted {
    Scripted::start(vec![range(1, "", "", 1)], |_, received| {
        let start = received.scan().span.clone().unwrap().start;
        let n = start[0];
        let next = char::from(n + 1).to_string();
        let key = char::from(n).to_string();
        page(77, &key, &next, &[&key])
    })
    .await
}

fn options(at: Option<u64>) -> ScanOptions {
    let span = KeyRange::new("0", ":").unwrap();
    ScanOptions { span, at: at.map(Timestamp), ..ScanOptions::default() }
}

fn registered(cluster: &Scripted) -> Vec<(u64, u64)> {
    cluster.state.holds.lock().unwrap().iter().map(|h| (h.id, h.at)).collect()
}

async fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while !condition() {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn scan_at_a_past_timestamp_protects_it_until_the_end() {
    let cluster = ten_pages().await;
    let mut scan = cluster.client.scan(options(Some(77)));
    scan.next_page().await.unwrap();
    assert_eq!(registered(&cluster), [(0, 77)]);
    assert_eq!(scan.collect().await.unwrap().len(), 9);
    assert_eq!(registered(&cluster).len(), 1);
    assert_eq!(*cluster.state.released.lock().unwrap(), [5]);
    cluster.state.safe_point.store(78, Ordering::SeqCst);
    let mut late = cluster.client.scan(options(Some(77)));
    assert_eq!(late.next_page().await.unwrap_err().kind, ErrorKind::SnapshotTooOld);
}

#[tokio::test]
async fn scan_as_of_now_protects_its_timestamp_only_if_it_takes_long() {
    let cluster = ten_pages().await;
    let started = Instant::now();
    assert_eq!(cluster.client.scan(options(None)).collect().await.unwrap().len(), 10);
    // On a loaded machine this scan can take long, too.
    assert!(registered(&cluster).is_empty() || started.elapsed() >= Duration::from_millis(500));
    let cluster = ten_pages().await;
    let mut slow = cluster.client.scan(options(None));
    slow.next_page().await.unwrap();
    tokio::time::sleep(Duration::from_millis(600)).await;
    slow.next_page().await.unwrap();
    assert_eq!(registered(&cluster), [(0, 77)]);
    drop(slow);
    let released = || !cluster.state.released.lock().unwrap().is_empty();
    eventually("a dropped scan releases its timestamp", released).await;
}

#[tokio::test]
async fn scan_fails_when_its_protected_timestamp_is_lost() {
    let cluster = ten_pages().await;
    cluster.state.hold_lifetime_ms.store(LIFETIME_MS, Ordering::SeqCst);
    let mut scan = cluster.client.scan(options(Some(77)));
    scan.next_page().await.unwrap();
    // The fourth renewal comes after the end of the first lifetime.
    let renewed = || registered(&cluster).iter().filter(|hold| **hold == (5, 77)).count() >= 4;
    eventually("it is renewed under its id", renewed).await;
    scan.next_page().await.unwrap();
    cluster.state.safe_point.store(78, Ordering::SeqCst);
    let before = registered(&cluster).len();
    eventually("the next renewal", || registered(&cluster).len() > before).await;
    // This response follows that of the renewal on the same connection.
    cluster.client.hold_once(None, Timestamp(77)).await.unwrap_err();
    let received = cluster.state.received().len();
    assert_eq!(scan.next_page().await.unwrap_err().kind, ErrorKind::SnapshotTooOld);
    assert_eq!(cluster.state.received().len(), received, "no request must reach a node");
}

#[tokio::test]
async fn protected_timestamp_expires_without_renewal() {
    let cluster = ten_pages().await;
    cluster.state.hold_lifetime_ms.store(LIFETIME_MS, Ordering::SeqCst);
    let hold = cluster.client.hold(Timestamp(77)).await.unwrap();
    hold.check().unwrap();
    cluster.state.is_meta_silent.store(true, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(LIFETIME_MS)).await;
    assert_eq!(hold.check().unwrap_err().kind, ErrorKind::SnapshotTooOld);
}
