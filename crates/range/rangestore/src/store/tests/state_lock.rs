//! Tests that a replica whose state stays locked stops no other one. The runtime has one thread, which any blocked task would take.

use crate::context::StoreTuning;
use crate::testing::{Cluster, put};
use isotherm_types::RangeId;
use std::sync::mpsc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Holds the lock of `range` on node 1 until the range of the key `a` has taken some writes, while `step` waits.
async fn beside_writes<T>(cluster: &Cluster, range: RangeId, step: impl Future<Output = T>) -> T {
    let replica = cluster.store(1).replica(range).unwrap();
    let ((locked, is_locked), (release, released)) = (oneshot::channel(), mpsc::channel());
    let holder = isotherm_task::blocking(move || {
        let _state = replica.lock_state();
        locked.send(()).unwrap();
        released.recv_timeout(Duration::from_secs(20)).is_ok()
    });
    is_locked.await.unwrap();
    let writes = async {
        for _ in 0..10 {
            cluster.write(vec![put("a", "1")]).await;
        }
        release.send(()).expect("the writes have waited for the lock of another range");
    };
    let (done, ()) = tokio::join!(step, writes);
    assert!(holder.await.unwrap());
    done
}

#[tokio::test]
async fn split_and_merge_wait_for_a_locked_state_without_blocking_their_thread() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let left = cluster.seed(&[("", "m"), ("m", "")]).await[1].id;
    cluster.write(vec![put("z", "1")]).await;
    let right = beside_writes(&cluster, left, cluster.split("t", 100)).await[1].id;
    cluster.leader(right).await;
    let merge = cluster.plan_merge("m");
    let frozen = beside_writes(&cluster, right, cluster.freeze(&merge)).await.unwrap();
    let is_frozen = cluster.await_frozen(&[1], &frozen, Duration::from_secs(60));
    assert!(beside_writes(&cluster, right, is_frozen).await);
    beside_writes(&cluster, left, cluster.absorb(&merge)).await.unwrap();
    assert_eq!(cluster.get("z").await.unwrap(), "1");
    cluster.stop().await;
}
