//! Statements with stages in one pool.
#![allow(clippy::unwrap_used)]

use super::query_memory::{QueryPool, StatementMemory};
use futures::FutureExt;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const MIB: usize = 1 << 20;
const LIMIT: Duration = Duration::from_secs(10);

/// They share 28 MiB. The first has 20 of them, and the second was refused as many.
fn rivals() -> (StatementMemory, StatementMemory) {
    let pool = QueryPool::new(32 * MIB);
    let [mut first, mut second] = [(); 2].map(|()| StatementMemory::new(&pool, true));
    assert!(first.admits(20 * MIB) && !second.admits(20 * MIB) && second.has_lacked());
    (first, second)
}

fn long_ago() -> Option<Instant> {
    Some(Instant::now() - Duration::from_secs(3))
}

#[tokio::test]
async fn statement_with_the_grant_displaces_another_and_keeps_it_until_it_has_rows() {
    let (mut first, mut second) = rivals();
    let mut waiting = Box::pin(second.queue(LIMIT));
    assert!(waiting.as_mut().now_or_never().is_none());
    assert!((0..1000).any(|_| !first.admits(20 * MIB)), "it gives way without growing");
    let mut displaced = Box::pin(first.queue(LIMIT));
    assert!(displaced.as_mut().now_or_never().is_none());
    waiting.await.unwrap();

    assert!(second.admits(60 * MIB));
    second.keep(60 * MIB);
    let read = second.for_read(3);
    assert!(read.grow_to(MIB, LIMIT).await.unwrap(), "it does not wait for itself");
    read.end_grant();
    assert!(read.wanted(None).now_or_never().is_none());
    timeout(LIMIT, read.wanted(long_ago())).await.expect("a dead range costs it the grant");
    second.settle(0, true);
    displaced.await.unwrap();
}

#[tokio::test]
async fn statement_that_has_returned_rows_neither_waits_nor_begins_again() {
    let (mut first, mut second) = rivals();
    first.settle(20 * MIB, true);
    first.keep(19 * MIB);
    let mut waiting = Box::pin(second.queue(LIMIT));
    assert!(waiting.as_mut().now_or_never().is_none());
    let read = first.for_read(1);
    assert!(read.grow_to(2 * MIB, LIMIT).await.unwrap());
    assert!(read.wanted(None).now_or_never().is_none());
    timeout(LIMIT, read.wanted(long_ago())).await.unwrap();
    first.queue(LIMIT).await.unwrap_err();
    waiting.await.unwrap();
}

#[tokio::test]
async fn statement_begins_again_beside_a_long_stream_that_leaves_it_room() {
    let (mut first, mut second) = rivals();
    first.settle(2 * MIB, true);
    second.queue(Duration::from_millis(40)).await.unwrap();
    assert!(second.admits(22 * MIB));
}
