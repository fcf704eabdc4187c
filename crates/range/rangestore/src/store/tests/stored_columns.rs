//! Every replica stores the columns that queries read on the leader.

use super::columns::{Rows, compare_on, write};
use super::damage::flip_bits_of;
use crate::context::StoreTuning;
use crate::replica::Stored;
use crate::store::{ErasureOrder, ErasureWait, LoadMeter};
use crate::testing::Cluster;
use isotherm_columns::{Image, Want};
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_proto::internal::ColumnState;
use isotherm_query::Part;
use isotherm_storage::StoredChunk;
use isotherm_types::request::Write;
use isotherm_types::{ClusterVersion, KeyRange, NodeId, RangeId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);
const ALL: &[u64] = &[1, 2, 3];
const RESERVE: u64 = 1 << 20;

fn tuning() -> StoreTuning {
    StoreTuning {
        column_chunk_rows: 100,
        flush_interval: Duration::from_millis(500),
        disk_reserve_bytes: RESERVE,
        ..StoreTuning::default()
    }
}

/// Node 1 leads a range of 400 rows on the `members`, and has answered one total.
async fn queried(nodes: u64, members: &[u64], tuning: StoreTuning) -> (Cluster, Rows) {
    let (cluster, mut rows) = (Cluster::start(nodes, tuning).await, Rows::new());
    cluster.seed_on(members, &[("", "")], 1).await;
    cluster.lead(R, 1).await;
    write(&cluster, &mut rows, 0..400, 1).await;
    settle(&cluster).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 0);
    (cluster, rows)
}

async fn stored(nodes: u64, members: &[u64], tuning: StoreTuning) -> (Cluster, Rows) {
    let (cluster, rows) = queried(nodes, members, tuning).await;
    wait_for_answers(&cluster, R, ColumnState::Stored, members).await;
    (cluster, rows)
}

/// Waits until the engines of all replicas have all rows.
async fn settle(cluster: &Cluster) {
    cluster.assert_replicas_agree("").await;
    cluster.stores().for_each(|(_, store)| store.write_rows());
}

/// Checks the total of the range of `key` on its leader. Returns how many rows came from stored columns.
async fn disk_rows(cluster: &Cluster, key: &str, rows: &Rows) -> u64 {
    // A new leader may not serve yet.
    cluster.get(&format!("{key}0")).await;
    let range = cluster.locate(key.as_bytes());
    let part = Part { range: range.id, version: range.epoch.version, span: range.span.clone() };
    let mut own = rows.clone();
    own.retain(|key, _| range.span.contains(key.as_bytes()));
    compare_on(cluster, cluster.leader(range.id).await, &part, &own).await.1
}

/// Waits until the leader knows that exactly the `nodes` are in `state`.
async fn wait_for_answers(cluster: &Cluster, range: RangeId, state: ColumnState, nodes: &[u64]) {
    let nodes = Vec::from_iter(nodes.iter().copied().map(NodeId));
    let is_known = || {
        let mut replicas = cluster.stores().filter_map(|(_, store)| store.replica(range));
        replicas.any(|of| {
            of.leadership().is_some() && of.column_peers.nodes(&of.descriptor(), state) == nodes
        })
    };
    cluster.wait_for(&format!("{nodes:?} answer {state:?}"), is_known).await;
}

fn chunks(cluster: &Cluster, node: u64) -> Vec<Arc<StoredChunk>> {
    cluster.store(node).ctx.data.chunks().list(&KeyRange::all())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_total_after_a_transfer_and_a_restart_comes_from_disk() {
    let mut meter = LoadMeter::default();
    let (mut cluster, mut rows) = stored(3, ALL, tuning()).await;
    assert_eq!(meter.measure(cluster.store(1), 0.1)[0].stored_on, [1, 2, 3].map(NodeId));
    write(&cluster, &mut rows, 395..405, 2).await;
    cluster.lead(R, 2).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 405);

    write(&cluster, &mut rows, 95..105, 3).await;
    for node in 1..=3 {
        cluster.stop_node(node).await;
    }
    for node in 1..=3 {
        cluster.start_node(node).await;
    }
    write(&cluster, &mut rows, 195..205, 4).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 405);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_columns_outlast_a_split_and_a_merge() {
    let (cluster, mut rows) = stored(3, ALL, tuning()).await;
    cluster.split("00150", 2).await;
    cluster.lead(RangeId(2), 2).await;
    wait_for_answers(&cluster, RangeId(2), ColumnState::Stored, ALL).await;
    write(&cluster, &mut rows, 145..150, 2).await;
    write(&cluster, &mut rows, 150..155, 2).await;
    assert_eq!(disk_rows(&cluster, "00150", &rows).await, 250);
    cluster.merge("").await;
    cluster.lead(R, 3).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 400);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_replica_moves_once_its_learner_has_stored_columns() {
    // Rounds of 200 ms, so that the wait is long enough on a busy machine.
    let tuning = StoreTuning { flush_interval: Duration::from_secs(2), ..tuning() };
    let (cluster, rows) = stored(2, &[1], tuning).await;
    cluster.move_replica(R, 1, 2).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 400);
    cluster.wait_for("the old chunks are gone", || chunks(&cluster, 1).is_empty()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_stored_below_the_version_and_then_a_dead_node_delays_no_other() {
    let (mut cluster, mut rows) = (Cluster::start(3, tuning()).await, Rows::new());
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    write(&cluster, &mut rows, 0..400, 1).await;
    settle(&cluster).await;
    // An older cluster takes no writes until it is raised, but answers totals over the rows that it has.
    let before = ClusterVersion::STORED_COLUMNS.0 - 1;
    for (_, store) in cluster.stores() {
        store.ctx.cluster_version.store(before, Ordering::Release);
    }
    assert_eq!(disk_rows(&cluster, "", &rows).await, 0);
    tokio::time::sleep(cluster.tuning.round_interval() * 6).await;
    assert!((1..=3).all(|node| chunks(&cluster, node).is_empty()));
    assert!(cluster.store(3).replica(R).unwrap().wanted_columns().is_empty());
    cluster.stop_node(2).await;
    cluster.raise_version(ClusterVersion::CURRENT).await;
    wait_for_answers(&cluster, R, ColumnState::Stored, &[1, 3]).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sleeping_range_stores_further_columns_and_sleeps_on() {
    let tuning = StoreTuning { hibernate_after: Duration::from_millis(200), ..tuning() };
    let (cluster, _) = stored(3, ALL, tuning).await;
    let replica = |node| cluster.store(node).replica(R).unwrap();
    let all_sleep = || (1..=3).all(|node| replica(node).hibernation().is_asleep());
    cluster.wait_for("the range sleeps", all_sleep).await;
    let frames = cluster.net.frames_of(R);
    let field = Field::Path(vec![Step::Exact(b"a".to_vec())], Records::All);
    replica(1).columns.want(&KeyRange::all(), &[field], 0, &cluster.store(1).ctx.columns);
    let wants = replica(1).wanted_columns();
    let is_stored = || replica(3).covered_columns.growth(&wants).is_some();
    cluster.wait_for("a follower has stored the field", is_stored).await;
    assert!(all_sleep());
    assert_eq!(cluster.net.frames_of(R), frames);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_short_disk_drops_its_columns_and_is_no_successor() {
    let (cluster, rows) = stored(3, ALL, tuning()).await;
    let dir = cluster.path(3).join("data/columns");
    let files = || std::fs::read_dir(&dir).map_or(0, Iterator::count);
    assert!(files() > 0);
    cluster.store(3).ctx.disk.pretend(RESERVE * 3 / 2);
    cluster.wait_for("the files are gone", || files() == 0).await;
    wait_for_answers(&cluster, R, ColumnState::Unable, &[3]).await;
    // Of two equal followers it would choose the last.
    assert_eq!(cluster.store(1).admin().transfer_all_away(Duration::from_secs(20)).await, 0);
    assert_eq!(cluster.leader(R).await, 2);

    cluster.store(3).ctx.disk.pretend(1 << 40);
    wait_for_answers(&cluster, R, ColumnState::Stored, ALL).await;
    cluster.lead(R, 3).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 400);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sampler_finds_a_wrong_chunk_on_a_follower() {
    let (cluster, mut rows) =
        stored(3, ALL, StoreTuning { verify_indexes: true, ..tuning() }).await;
    let (ctx, span) = (&cluster.store(2).ctx, chunks(&cluster, 2)[0].span.clone());
    let (_, fields) = Want::join(&cluster.store(2).replica(R).unwrap().wanted_columns()).remove(0);
    let old =
        Image::of_rows(&Stored::new(&ctx.data.snapshot(), &span), &span, &fields, &ctx.columns)
            .unwrap();
    write(&cluster, &mut rows, 7..8, 2).await;
    settle(&cluster).await;
    // A build that begins after its snapshot misses this write.
    let mut build = ctx.data.chunks().begin(&span);
    build.add(&old.span, old.is_sparse, &old.sections).unwrap();
    let wrong = build.finish().unwrap().remove(0);
    cluster.wait_for("the chunk is discarded", || wrong.is_unusable()).await;
    cluster.lead(R, 2).await;
    disk_rows(&cluster, "", &rows).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chunks_of_deleted_rows_are_joined() {
    let (cluster, mut deleted) = stored(3, ALL, tuning()).await;
    assert!(chunks(&cluster, 2).len() >= 4);
    let rows = deleted.split_off("00300");
    cluster.write(deleted.into_keys().map(Write::delete).collect()).await;
    settle(&cluster).await;
    cluster.wait_for("one empty chunk is left", || chunks(&cluster, 2).len() == 2).await;
    cluster.lead(R, 2).await;
    assert_eq!(disk_rows(&cluster, "", &rows).await, 100);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_asks_for_a_restart_if_patches_are_damaged() {
    let (cluster, mut rows) = stored(1, &[1], tuning()).await;
    let store = cluster.store(1);
    write(&cluster, &mut rows, 0..5, 2).await;
    settle(&cluster).await;
    store.ctx.data.flush().unwrap();
    // Empties level 0, which RocksDB would otherwise compact by itself, replacing the files during the flip.
    store.ctx.data.rewrite_span(&KeyRange::all()).unwrap();
    assert!(flip_bits_of("agg", &cluster.path(1).join("data")) > 0, "no file has patches");
    assert!(store.ctx.data.rewrite_span(&KeyRange::all()).is_err());
    let (before, settled_at) = (Timestamp::ZERO, Some(Timestamp::ZERO));
    let order = ErasureOrder { span: KeyRange::all(), before, settled_at };
    let wait = store.erase(order).await.err();
    assert_eq!(wait, Some(ErasureWait::DamagedColumns));
    cluster.stop().await;
}
