//! Reads of hot keys on real nodes: shared requests, relays, values that are left out, and bounded staleness.

use crate::common::{channel, client, eventually, metric, ranges};
use bytes::Bytes;
use futures::future::join_all;
use isotherm_client::{Action, Client, Key, Timestamp, TransactOptions, TransactOutcome, Write};
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{
    PointResult, RangeRequest, RangeRequests, ReadPoint, range_request, range_response,
};
use isotherm_proto::v1::GetRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use isotherm_types::limits::{READ_KEYS_MAX, VALUE_BYTES_MAX};
use std::time::{Duration, Instant};

const KEY: &str = "hot";
const WAIT: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// One range on all `nodes`, which changes only by the test.
async fn start(nodes: usize) -> (ProcessCluster, Client) {
    let options = ClusterOptions { nodes, replicas: nodes, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    let client = client(&cluster);
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    // A new cluster raises its version a moment after its start.
    eventually(WAIT, async || client.persist("absent").await.map(drop).map_err(|e| e.to_string()))
        .await;
    (cluster, client)
}

fn address(cluster: &ProcessCluster, node: Member) -> String {
    cluster.process(node).spec().listen.to_string()
}

/// Sends one request to the node at `address`, for a range with a version.
pub async fn ask(
    address: &str,
    (range_id, version): (u64, u64),
    body: range_request::Body,
) -> range_response::Body {
    let request = RangeRequest { id: 1, range_id, version, body: Some(body), ..Default::default() };
    let requests = RangeRequests { requests: vec![request], cluster_id: 0 };
    let mut node = RangeServiceClient::new(isotherm_transport::connect(address).await.unwrap());
    let mut responses = node.stream(futures::stream::iter([requests])).await.unwrap().into_inner();
    responses.message().await.unwrap().unwrap().responses.remove(0).body.unwrap()
}

/// Reads [`KEY`] from the only node, naming the version of `known`. As a relay the node must say the same as the leader.
async fn read_after(cluster: &ProcessCluster, client: &Client, known: &PointResult) -> PointResult {
    let address = address(cluster, cluster.nodes()[0]);
    let range = client.admin().range_of_key(KEY.as_bytes()).await.unwrap().descriptor;
    let mut rows = Vec::new();
    for (relay, range) in [(true, (0, 0)), (false, (range.id.get(), range.epoch.version))] {
        let (known_ts, known_index) = (known.ts, known.index);
        let read =
            ReadPoint { key: KEY.into(), known_ts, known_index, relay, ..ReadPoint::default() };
        match ask(&address, range, range_request::Body::Read(read)).await {
            range_response::Body::Read(row) => rows.push(row),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(rows[0], rows[1]);
    rows.remove(0)
}

#[track_caller]
fn assert_sent(row: &PointResult, value: &str) {
    assert!(row.found && !row.is_unchanged && row.value == value, "{row:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_same_version_of_a_row_is_unchanged() {
    let (cluster, client) = start(1).await;
    client.put(KEY, "v").await.unwrap();
    let first = read_after(&cluster, &client, &PointResult::default()).await;
    assert_sent(&first, "v");
    let unchanged = PointResult { value: Bytes::new(), is_unchanged: true, ..first.clone() };
    assert_eq!(read_after(&cluster, &client, &first).await, unchanged);
    // The writes of one log entry share their timestamp.
    let of_same_entry = PointResult { index: first.index + 1, ..first.clone() };
    assert_sent(&read_after(&cluster, &client, &of_same_entry).await, "v");

    client.delete(KEY).await.unwrap();
    assert_eq!(read_after(&cluster, &client, &first).await, PointResult::default());
    client.put(KEY, "v").await.unwrap();
    let second = read_after(&cluster, &client, &first).await;
    assert_sent(&second, "v");
    client.batch(vec![Write::delete(KEY), Write::put(KEY, "w")]).await.unwrap();
    assert_sent(&read_after(&cluster, &client, &second).await, "w");
}

#[tokio::test(flavor = "multi_thread")]
async fn next_request_sees_a_renewal_a_transaction_and_the_expiry() {
    let (cluster, client) = start(1).await;
    client.admin().split("m").await.unwrap();
    eventually(WAIT, async || match ranges(&client).await.len() {
        2 => Ok(()),
        count => Err(format!("{count} ranges")),
    })
    .await;
    client.put_with_ttl(KEY, "v", HOUR).await.unwrap();
    let first = read_after(&cluster, &client, &PointResult::default()).await;
    assert!(client.expire(KEY, 2 * HOUR).await.unwrap());
    let mut last = read_after(&cluster, &client, &first).await;
    assert_sent(&last, "v");
    assert!(last.expires_at > first.expires_at, "{first:?}, {last:?}");

    // Unless the key is in the primary range of the transaction, it can still have its intent after the commit.
    for round in 0..10 {
        let value = round.to_string();
        let mut actions = vec![Action::put(KEY, value.clone()), Action::put("other", "v")];
        actions.rotate_left(round % 2);
        let options = TransactOptions::default().without_results();
        let outcome = client.transact_with(actions, options).await.unwrap();
        assert!(matches!(outcome, TransactOutcome::Committed { .. }));
        last = read_after(&cluster, &client, &last).await;
        assert_sent(&last, &value);
    }

    // This version is named, but nothing is written when it expires.
    let ttl = Duration::from_millis(100);
    let ts = client.put_with_ttl(KEY, "short", ttl).await.unwrap();
    let entry = client.get_entry(KEY, Some(ts)).await.unwrap().unwrap();
    let deadline = entry.expires_at.unwrap();
    eventually(WAIT, async || match client.timestamp().await.unwrap() {
        now if now >= deadline => Ok(()),
        now => Err(format!("{now} is before {deadline}")),
    })
    .await;
    let expired = PointResult { ts: ts.get(), ..PointResult::default() };
    assert_eq!(read_after(&cluster, &client, &expired).await, PointResult::default());
}

/// Writes [`KEY`] with one client, and reads it with another.
struct Rounds {
    writer: Client,
    reader: Client,
    /// The timestamp of each write. Its position is its value.
    written: Vec<Timestamp>,
}

impl Rounds {
    /// After a write, shared reads must return its value, and reads in the past beside them an older one or none.
    async fn play(&mut self) {
        let round = self.written.len();
        self.written.push(self.writer.put(KEY, round.to_string()).await.unwrap());
        let (before_all, half) = (Timestamp(self.written[0].get() - 1), round / 2);
        let (newest, older, absent) = tokio::join!(
            join_all([KEY; 3].map(|key| self.reader.get(key))),
            self.reader.get_at(KEY, self.written[half]),
            self.reader.get_at(KEY, before_all),
        );
        for row in newest {
            assert_eq!(row.unwrap().unwrap().value, round.to_string());
        }
        assert_eq!(older.unwrap().unwrap().value, half.to_string());
        assert_eq!(absent.unwrap(), None);
    }

    /// Plays until a node relays a read, and returns that node.
    async fn play_until_relayed(&mut self, cluster: &ProcessCluster) -> Member {
        let (before, began) = (relayed(cluster).await, Instant::now());
        loop {
            self.play().await;
            let now = relayed(cluster).await;
            if let Some(node) = now.iter().zip(&before).position(|(now, before)| now > before) {
                return cluster.nodes()[node];
            }
            assert!(began.elapsed() < WAIT, "no read is relayed");
        }
    }
}

/// The number of requests that each node has relayed.
async fn relayed(cluster: &ProcessCluster) -> Vec<f64> {
    let of = |node: Member| metric(cluster.process(node).http(), "isotherm_reads_relayed_total");
    join_all(cluster.nodes().into_iter().map(of)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_key_stays_current_through_a_new_leader_a_paused_relay_and_a_split() {
    let (mut cluster, writer) = start(3).await;
    // One client stands for many, and so makes the key hot at little cost.
    let crowd = client(&cluster);
    let crowd = tokio::spawn(async move {
        loop {
            let _ = crowd.read_for(KEY.into(), 50_000, WAIT).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let mut rounds =
        Rounds { writer: writer.clone(), reader: client(&cluster), written: Vec::new() };
    let relay = rounds.play_until_relayed(&cluster).await;

    let (admin, range) = (writer.admin(), ranges(&writer).await.remove(0));
    let (nodes, of_relay) = (admin.nodes().await.unwrap(), address(&cluster, relay));
    let next = nodes.iter().find(|n| n.address != of_relay && Some(n.id) != range.leader);
    let (range, next) = (range.descriptor.id, next.unwrap().id);
    eventually(WAIT, async || admin.transfer_leader(range, next).await.map_err(|e| e.to_string()))
        .await;
    rounds.play().await;

    cluster.process_mut(relay).pause().unwrap();
    rounds.play().await;
    cluster.process_mut(relay).resume().unwrap();
    rounds.play().await;

    // The key moves to the child.
    admin.split("g").await.unwrap();
    rounds.play_until_relayed(&cluster).await;
    crowd.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn many_keys_and_large_values_are_read_at_one_timestamp_across_a_split() {
    let (cluster, writer) = start(1).await;
    // The large values of a range need several responses, and the absent keys several requests.
    let large = VALUE_BYTES_MAX / 2 + 1;
    let sizes = [("a", large), ("x", VALUE_BYTES_MAX), ("b", large), ("y", 1), ("c", large)];
    let mut keys: Vec<Key> = (0..=READ_KEYS_MAX).map(|n| format!("absent/{n}").into()).collect();
    let mut expected: Vec<Option<Bytes>> = vec![None; keys.len()];
    for (key, bytes) in sizes {
        let value = Bytes::from(key.repeat(bytes));
        writer.put(key, value.clone()).await.unwrap();
        keys.push(key.into());
        expected.push(Some(value));
    }
    let reader = client(&cluster);
    let read = async |at: Option<Timestamp>| -> Vec<Option<Bytes>> {
        let rows = reader.get_many(keys.clone(), at).await.unwrap();
        rows.into_iter().map(|row| row.map(|row| row.value)).collect()
    };
    assert!(read(None).await == expected, "before the split");

    let before = writer.timestamp().await.unwrap();
    writer.admin().split("m").await.unwrap();
    writer.delete("c").await.unwrap();
    assert!(read(Some(before)).await == expected, "in the past, with an outdated route");
    *expected.last_mut().unwrap() = None;
    assert!(read(None).await == expected, "after the split");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_get_with_a_staleness_bound_may_miss_a_write() {
    const HOUR_MS: u32 = 3_600_000;
    let (cluster, client) = start(1).await;
    let kv = KvClient::new(channel(address(&cluster, cluster.nodes()[0])).await.unwrap());
    let get = |at: Option<u64>, max_staleness_ms: u32| {
        let (mut kv, request) = (kv.clone(), GetRequest { key: KEY.into(), at, max_staleness_ms });
        async move { kv.get(request).await.map(|response| response.into_inner().value) }
    };
    let old = client.put(KEY, "old").await.unwrap();
    assert_eq!(get(None, HOUR_MS).await.unwrap(), "old");
    client.put(KEY, "new").await.unwrap();
    assert_eq!(get(None, HOUR_MS).await.unwrap(), "old");
    assert_eq!(get(None, 0).await.unwrap(), "new");
    eventually(WAIT, async || match get(None, 1).await.unwrap() {
        value if value == "new" => Ok(()),
        value => Err(format!("{value:?}")),
    })
    .await;

    let refused = get(Some(old.get()), 1).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{refused}");
    assert_eq!(get(Some(old.get()), 0).await.unwrap(), "old");
}
