//! Tests of when compactions pause.

use crate::context::{FreeSpace, StoreTuning};
use crate::store::compaction_pace::counted_part;
use crate::testing::{Cluster, put};
use std::collections::BTreeMap;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compactions_are_charged_less_as_they_lag_and_fully_again_afterwards() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    let (store, mut parts) = (cluster.store(1).clone(), BTreeMap::new());
    let ctx = store.ctx.clone();
    ctx.data.set_compacts(false).unwrap();
    for _ in 0..12 {
        let value = "v".repeat(40_000);
        cluster.write(Vec::from_iter((0..16).map(|key| put(&format!("{key}"), &value)))).await;
        let store = store.clone();
        let flush = move || {
            store.write_rows();
            store.ctx.data.flush().unwrap();
        };
        isotherm_task::blocking(flush).await.unwrap();
        let (lag, part) = (ctx.data.level_0_lag(), counted_part(&ctx));
        // The store also flushes by itself.
        if lag == ctx.data.level_0_lag() {
            parts.insert(lag, part);
        }
    }
    let parts = Vec::from_iter(parts.into_values());
    assert!(parts.is_sorted_by(|earlier, later| earlier >= later), "{parts:?}");
    assert_eq!((parts.first(), parts.last()), (Some(&1.0), Some(&0.0)));
    assert!(parts.iter().any(|part| 0.0 < *part && *part < 1.0), "{parts:?}");

    ctx.data.set_compacts(true).unwrap();
    cluster.wait_for("compactions are charged fully", || counted_part(&ctx) >= 1.0).await;
    let times = BTreeMap::from_iter(ctx.pacer.cpu_times());
    assert!(!times["compactions"].is_zero());

    {
        let _erasure = ctx.erasure_step.lock();
        assert!(counted_part(&ctx) <= 0.0);
    }
    store.set_free_space(FreeSpace::Little);
    assert!(counted_part(&ctx) <= 0.0);
    drop((store, ctx));
    cluster.stop().await;
}
