//! Tests of how large writes are kept out of the way of small ones.
#![allow(clippy::unwrap_used)]

use crate::context::StoreTuning;
use crate::testing::{Cluster, put, value};
use futures::FutureExt;
use isotherm_types::request::Write;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const LARGE: usize = 8 << 20;
const MOMENT: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_writes_wait_only_beside_other_clients_and_not_for_ever() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    {
        let store = cluster.store(1);
        let admit = |wait_max| store.admission.admit(LARGE, wait_max);
        let first = admit(PATIENCE).await;
        assert!(admit(PATIENCE).now_or_never().is_some(), "alone there is no limit");
        store.note_foreground();
        assert!(admit(PATIENCE).now_or_never().is_none(), "this caller gives up");
        let mut second = Box::pin(admit(PATIENCE));
        assert!(second.as_mut().now_or_never().is_none());
        drop(timeout(PATIENCE, admit(MOMENT)).await.expect("the wait is bounded"));
        drop(first);
        assert!(second.now_or_never().is_some(), "all of the window was returned");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_and_stalls_of_another_node_count_while_they_last() {
    let cluster = Cluster::start(2, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    let (here, other) = (&cluster.store(1).admission.contention, cluster.store(2));
    for is_busy in [true, false] {
        let learn = async {
            while (here.has_foreground(), here.is_near_stall()) != (is_busy, is_busy) {
                other.ctx.write_stall.pretend(is_busy);
                if is_busy {
                    other.note_foreground();
                }
                here.refresh().await;
                other.admission.contention.refresh().await;
                sleep(MOMENT).await;
            }
        };
        timeout(PATIENCE, learn).await.unwrap();
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_large_entries_and_write_stalls_move_apply_to_another_thread() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let ctx = &cluster.store(1).ctx;
    ctx.write_stall.pretend(false);
    let threads = ctx.apply_threads.available_permits() as u32;
    cluster.seed(&[("", "")]).await;
    for (bytes, is_stalled) in [(1 << 20, false), (1, true)] {
        let all_threads = ctx.apply_threads.acquire_many(threads).await.unwrap();
        cluster.write(vec![put("small", "1")]).await;
        ctx.write_stall.pretend(is_stalled);
        let mut write = Box::pin(cluster.write(vec![Write::put("k", value(bytes))]));
        assert!(timeout(MOMENT * 3, &mut write).await.is_err(), "it needs a thread");
        drop(all_threads);
        write.await;
        assert_eq!(cluster.get("k").await.unwrap().len(), bytes);
    }
    cluster.stop().await;
}
