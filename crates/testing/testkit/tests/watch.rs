//! Watches, through the Rust client and the public API.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::shown;
use crate::common::{channel, client, eventually};
use crate::live_totals::{count_and_sum, count_and_sum_sql, figures};
use isotherm_client::{
    Action, Change, ChangeKind, Changes, Client, ClientError, Entry, ErrorKind, Key, KeyRange,
    NodeId, OperationState, ScanOptions, Timestamp, TransactOutcome, ValueKind, Watch,
    WatchOptions,
};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};
use tonic_types::StatusExt;

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Repeats `call` after the errors that a watch or a live total outlasts.
pub async fn patiently<T>(
    mut call: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    const PASSING: [ErrorKind; 3] =
        [ErrorKind::Unavailable, ErrorKind::Unreachable, ErrorKind::Busy];
    let deadline = Instant::now() + PATIENCE;
    loop {
        match timeout(PATIENCE, call()).await.expect("no response in time") {
            Err(error) if PASSING.contains(&error.kind) && Instant::now() < deadline => {
                sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

async fn try_next(watch: &mut Watch) -> Result<Option<Changes>, ClientError> {
    patiently(async || watch.next().await).await
}

pub async fn next(watch: &mut Watch) -> Changes {
    try_next(watch).await.unwrap().expect("the watch has ended")
}

/// The error that `watch` must return in place of its next message.
pub async fn failure(watch: &mut Watch) -> ClientError {
    try_next(watch).await.unwrap_err()
}

/// The changes of all messages up to the first that resolves `ts` or a later timestamp.
pub async fn changes_up_to(watch: &mut Watch, ts: Timestamp) -> Vec<Change> {
    let (deadline, mut changes) = (Instant::now() + PATIENCE, Vec::new());
    loop {
        let message = next(watch).await;
        changes.extend(message.changes);
        if message.resolved.is_some_and(|resolved| resolved >= ts) {
            return changes;
        }
        assert!(Instant::now() < deadline, "{ts:?} is not resolved");
    }
}

/// All changes of a watch that ends at `until`. No change may be on the wrong side of a resolved timestamp.
async fn all_changes(client: &Client, options: WatchOptions, until: Timestamp) -> Vec<Change> {
    let (mut watch, deadline) = (client.watch(options.until(until)), Instant::now() + PATIENCE);
    let (mut changes, mut resolved) = (Vec::new(), Timestamp::ZERO);
    while let Some(message) = try_next(&mut watch).await.unwrap() {
        assert!(message.changes.iter().all(|change| change.ts > resolved));
        changes.extend(message.changes);
        if let Some(later) = message.resolved {
            assert!(later >= resolved && changes.iter().all(|change| change.ts <= later));
            resolved = later;
        }
        assert!(Instant::now() < deadline, "the watch does not end");
    }
    assert_eq!(resolved, until);
    changes
}

/// The changes, as in `Put k=2 was 1; Delete k was 2`.
pub fn described(changes: &[Change]) -> String {
    let value = |before: &str, entry: Option<&Entry>| match entry {
        Some(entry) => format!("{before}{}", String::from_utf8_lossy(&entry.value)),
        None => String::new(),
    };
    let line = |change: &Change| {
        let (new, old) =
            (value("=", change.entry.as_ref()), value(" was ", change.previous.as_ref()));
        format!("{:?} {}{new}{old}", change.kind, String::from_utf8_lossy(&change.key))
    };
    Vec::from_iter(changes.iter().map(line)).join("; ")
}

pub fn of_prefix(prefix: &str) -> WatchOptions {
    WatchOptions::new(KeyRange::prefix(prefix.as_bytes()))
}

pub fn request_of_prefix(prefix: &str) -> pb::WatchRequest {
    let span = KeyRange::prefix(prefix.as_bytes());
    let (start_key, end_key) = (span.start().clone(), span.end().clone());
    pb::WatchRequest { start_key, end_key, ..Default::default() }
}

/// A new connection to the public API of the first node.
pub async fn public_api(cluster: &ProcessCluster) -> KvClient<Channel> {
    KvClient::new(channel(cluster.process(Member::Node(0)).spec().listen).await.unwrap())
}

/// The next message of a stream that must not fail.
pub async fn received<T>(stream: &mut Streaming<T>) -> Option<T> {
    timeout(PATIENCE, stream.message()).await.expect("no message in time").unwrap()
}

/// The error of a call, which can also arrive in its stream.
pub async fn refusal<T>(
    call: impl Future<Output = Result<Response<Streaming<T>>, Status>>,
) -> Status {
    let read = async {
        let mut stream = call.await?.into_inner();
        while stream.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    timeout(PATIENCE, read).await.expect("the call is not refused").unwrap_err()
}

/// The changes of a call of the public API that ends by itself.
async fn all_public_changes(
    cluster: &ProcessCluster,
    request: pb::WatchRequest,
) -> Vec<pb::Change> {
    let (until, mut kv) = (request.until, public_api(cluster).await);
    let read = async {
        let mut stream = kv.watch(request).await.unwrap().into_inner();
        let (mut changes, mut resolved) = (Vec::new(), None);
        while let Some(message) = received(&mut stream).await {
            changes.extend(message.changes);
            resolved = message.resolved;
        }
        assert_eq!(resolved, until);
        changes
    };
    timeout(PATIENCE, read).await.expect("the stream does not end")
}

/// Lets a range begin at `key`. A busy range may refuse the first attempts.
pub async fn split(client: &Client, key: &'static str) {
    eventually(PATIENCE, async || {
        let outcome = client.admin().split(key).await;
        let range = client.admin().range_of_key(key.as_bytes()).await.map_err(|e| e.to_string())?;
        if *range.descriptor.span.start() == key { Ok(()) } else { Err(format!("{outcome:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_returns_the_same_changes_live_and_later_in_the_form_that_was_asked_for() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let (cluster, client) = (&operator.cluster, client(&operator.cluster));
    split(&client, "k/b").await;
    let (began, live) = writes_and_an_expiry_arrive(&client).await;
    later_watches_return_the_past(&client, began, &live).await;
    public_api_returns_the_past(cluster, began, &live).await;
    snapshot_is_followed_by_changes(&client).await;
    hash_arrives_with_its_kind(cluster, &client).await;
    impossible_beginnings_are_refused(cluster, &client).await;
}

/// Returns the first resolved timestamp, and the changes after it.
async fn writes_and_an_expiry_arrive(client: &Client) -> (Timestamp, Vec<Change>) {
    let earlier = client.put("k/old", "0").await.unwrap();
    let mut watch = client.watch(of_prefix("k/").with_previous());
    let first = next(&mut watch).await;
    let began = first.resolved.unwrap();
    assert!(first.changes.is_empty() && !first.is_snapshot && began >= earlier, "{first:?}");

    let (mut live, mut times) = (Vec::new(), Vec::new());
    for (key, value) in
        [("k/b", Some("1")), ("k/b", Some("2")), ("k/a", Some("3")), ("k/a", None), ("k/old", None)]
    {
        // The first key after the span.
        client.put("k0", "outside").await.unwrap();
        let ts = match value {
            Some(value) => client.put(key, value).await.unwrap(),
            None => client.delete(key).await.unwrap().ts,
        };
        live.extend(changes_up_to(&mut watch, ts).await);
        times.push(ts);
    }
    let written = client.put_with_ttl("k/t", "4", Duration::from_millis(300)).await.unwrap();
    let entry = client.get_entry("k/t", Some(written)).await.unwrap().unwrap();
    let deadline = entry.expires_at.unwrap();
    live.extend(changes_up_to(&mut watch, deadline).await);
    times.extend([written, deadline]);

    assert_eq!(
        described(&live),
        "Put k/b=1; Put k/b=2 was 1; Put k/a=3; Delete k/a was 3; Delete k/old was 0; \
         Put k/t=4; Expire k/t was 4"
    );
    assert_eq!(Vec::from_iter(live.iter().map(|change| change.ts)), times);
    assert_eq!(live[5].entry, Some(entry));
    (began, live)
}

async fn later_watches_return_the_past(client: &Client, began: Timestamp, live: &[Change]) {
    let (all, end) = (of_prefix("k/").after(began), live.last().unwrap().ts);
    assert_eq!(all_changes(client, all.clone().with_previous(), end).await, live);
    // `after` is exclusive, and `until` is inclusive.
    for (index, change) in live[..live.len() - 1].iter().enumerate() {
        let rest = of_prefix("k/").after(change.ts).with_previous();
        assert_eq!(all_changes(client, rest, end).await, live[index + 1..]);
        assert_eq!(
            all_changes(client, all.clone().with_previous(), change.ts).await,
            live[..=index]
        );
    }
    assert_eq!(
        described(&all_changes(client, all.clone().keys_only(), end).await),
        "Put k/b=; Put k/b=; Put k/a=; Delete k/a; Delete k/old; Put k/t=; Expire k/t"
    );
    // A consumer may have read `k/a` or `k/t` while it existed, so it has to learn of their ends.
    assert_eq!(
        described(&all_changes(client, all.coalesce().with_previous(), end).await),
        "Delete k/a; Put k/b=2; Delete k/old was 0; Expire k/t"
    );
    let soon = Timestamp::from_physical_ms(client.timestamp().await.unwrap().physical_ms() + 300);
    assert_eq!(described(&all_changes(client, of_prefix("k/").after(end), soon).await), "");
}

async fn public_api_returns_the_past(cluster: &ProcessCluster, began: Timestamp, live: &[Change]) {
    let (after, until) = (Some(began.get()), live.last().map(|change| change.ts.get()));
    let request = pb::WatchRequest { after, until, with_previous: true, ..request_of_prefix("k/") };
    let found = all_public_changes(cluster, request).await;
    assert_eq!(found.len(), live.len(), "{found:?}");
    for (found, change) in found.into_iter().zip(live) {
        let kind = match change.kind {
            ChangeKind::Put => pb::ChangeKind::Put,
            ChangeKind::Delete => pb::ChangeKind::Delete,
            ChangeKind::Expire => pb::ChangeKind::Expire,
        };
        assert_eq!((&found.key, found.ts, found.kind()), (&change.key, change.ts.get(), kind));
        for (row, entry) in [(found.row, &change.entry), (found.previous, &change.previous)] {
            assert_eq!(
                row.map(|row| (row.value, row.expires_at.map(Timestamp))),
                entry.as_ref().map(|entry| (entry.value.clone(), entry.expires_at))
            );
        }
    }
}

async fn snapshot_is_followed_by_changes(client: &Client) {
    client.put("k/a", "5").await.unwrap();
    let mut watch = client.watch(of_prefix("k/").snapshot());
    let mut message = next(&mut watch).await;
    // The snapshot has more pages to read, which must not show this write.
    let written = client.put("k/b", "6").await.unwrap();
    let mut rows = Vec::new();
    loop {
        assert!(message.is_snapshot, "{message:?}");
        rows.extend(message.changes);
        if message.resolved.is_some() {
            break;
        }
        message = next(&mut watch).await;
    }
    assert_eq!(described(&rows), "Put k/a=5; Put k/b=2");
    assert_eq!(described(&changes_up_to(&mut watch, written).await), "Put k/b=6");
}

async fn hash_arrives_with_its_kind(cluster: &ProcessCluster, client: &Client) {
    let mut watch = client.watch(of_prefix("redis/0/"));
    next(&mut watch).await;
    assert_eq!(cluster.redis(Member::Node(0)).await.run("HSET cart pears 2").await.text(), "1");
    let entry = client.get_entry("redis/0/cart", None).await.unwrap().unwrap();
    assert_eq!(entry.kind, ValueKind::Hash);
    let changes = changes_up_to(&mut watch, entry.ts).await;
    assert_eq!(Vec::from_iter(changes.into_iter().map(|change| change.entry)), [Some(entry)]);
}

async fn impossible_beginnings_are_refused(cluster: &ProcessCluster, client: &Client) {
    let (now, mut kv) = (client.timestamp().await.unwrap(), public_api(cluster).await);
    let in_an_hour = Timestamp::from_physical_ms(now.physical_ms() + 3_600_000);
    for (after, kind, reason) in [
        (in_an_hour, ErrorKind::TsTooNew, "TIMESTAMP_TOO_NEW"),
        // Before the cluster was founded, but within the retention of its history.
        (now.minus_ms(8 * 60_000), ErrorKind::SnapshotTooOld, "SNAPSHOT_TOO_OLD"),
    ] {
        let error = failure(&mut client.watch(of_prefix("k/").after(after))).await;
        assert_eq!(error.kind, kind, "{error}");
        let request = pb::WatchRequest { after: Some(after.get()), ..request_of_prefix("k/") };
        let status = refusal(kv.watch(request)).await;
        assert_eq!(status.code(), Code::OutOfRange, "{status}");
        assert_eq!(status.get_details_error_info().unwrap().reason, reason);
    }
    let backwards = of_prefix("k/").after(now).until(now.minus_ms(1));
    assert_eq!(failure(&mut client.watch(backwards)).await.kind, ErrorKind::Invalid);
    let both =
        pb::WatchRequest { after: Some(now.get()), snapshot: true, ..request_of_prefix("k/") };
    assert_eq!(refusal(kv.watch(both)).await.code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_larger_than_the_memory_for_sorting_arrives_whole_and_in_order() {
    const VALUE_BYTES: usize = 512 << 10;
    /// The versions of one key exceed the 32 MiB, and so do the last versions of all keys.
    const ROUNDS: u8 = 68;
    let operator = Operated::start_empty(with_redis(1)).await;
    let client = client(&operator.cluster);
    split(&client, "big/m").await;
    let began = client.timestamp().await.unwrap();
    let mut written = Vec::new();
    for round in 0..ROUNDS {
        // The keys descend and alternate between the ranges, so their order is not that of their timestamps.
        let cold = format!("big/{}{:02}", ["a", "z"][usize::from(round % 2)], ROUNDS - round);
        for key in [Key::from(cold), Key::from("big/hot")] {
            let ts = client.put(key.clone(), vec![round; VALUE_BYTES]).await.unwrap();
            written.push((key, ts, round));
        }
    }
    let end = written.last().unwrap().1;
    // A failed comparison of whole values would print too much.
    let byte_of = |value: &[u8]| {
        assert!(value == vec![value[0]; VALUE_BYTES], "a value is damaged");
        value[0]
    };
    let outline = |change: Change| (change.key, change.ts, byte_of(&change.entry.unwrap().value));

    let options = of_prefix("big/").after(began);
    let changes = all_changes(&client, options.clone(), end).await;
    assert_eq!(Vec::from_iter(changes.into_iter().map(outline)), written);

    let last = BTreeMap::from_iter(written.iter().map(|write| (&write.0, write.clone())));
    let changes = all_changes(&client, options.coalesce(), end).await;
    assert_eq!(
        Vec::from_iter(changes.into_iter().map(outline)),
        Vec::from_iter(last.into_values())
    );

    // A node takes the memory from a budget, and its messages must suit a client with the default limits.
    let (after, until) = (Some(began.get()), Some(end.get()));
    let request = pb::WatchRequest { after, until, ..request_of_prefix("big/") };
    let changes = all_public_changes(&operator.cluster, request).await;
    let outline = |change: pb::Change| {
        (change.key, Timestamp(change.ts), byte_of(&change.row.unwrap().value))
    };
    assert_eq!(Vec::from_iter(changes.into_iter().map(outline)), written);
}

const ACCOUNTS: usize = 8;
/// An empty account, whose creation tells every consumer that the transfers are over.
const LAST_ACCOUNT: &str = "bank/last";
/// The count and the sum of the accounts, before and after that.
const TOTALS: [&str; 2] = ["8 800", "9 800"];

fn account(number: usize) -> String {
    format!("bank/{}", number % ACCOUNTS)
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_keep_every_sum_during_a_split_a_merge_and_the_loss_of_a_leader() {
    let mut operator =
        Operated::start_empty(ClusterOptions { ranges: 1, ..Default::default() }).await;
    let client = client(&operator.cluster);
    split(&client, "bank/4").await;
    for number in 0..ACCOUNTS {
        client.put(account(number), "100").await.unwrap();
    }
    let mut total = client.watch_aggregate(count_and_sum("bank/"));
    let mut query = client.watch_query(count_and_sum_sql("bank/").as_str());
    let mut watch = client.watch(of_prefix("bank/").snapshot());
    let rows = changes_up_to(&mut watch, Timestamp::ZERO).await;

    let (transfers, is_over) = (Cell::new(0), Cell::new(false));
    let disturb = async {
        split_merge_and_kill(&mut operator, &client, &transfers).await;
        is_over.set(true);
        patiently(async || client.put(LAST_ACCOUNT, "0").await).await.unwrap();
    };
    let all = async {
        tokio::join!(
            disturb,
            transfer(&client, &transfers, &is_over),
            transfer(&client, &transfers, &is_over),
            replay(&client, watch, rows),
            follow_total(async || total.next().await.map(|total| figures(&total))),
            follow_total(async || query.next().await.map(|result| shown(&result))),
        )
    };
    timeout(2 * PATIENCE, Box::pin(all)).await.expect("the consumers do not reach the end");
}

async fn transfer(client: &Client, transfers: &Cell<u64>, is_over: &Cell<bool>) {
    while !is_over.get() {
        let (from, amount) = (fastrand::usize(..ACCOUNTS), fastrand::i64(1..50));
        let to = from + fastrand::usize(1..ACCOUNTS);
        let actions = vec![Action::add(account(from), -amount), Action::add(account(to), amount)];
        match client.transact(actions).await {
            Ok(TransactOutcome::Committed { .. }) => transfers.set(transfers.get() + 1),
            // Whatever became of it, the sum is the same.
            _ => sleep(RETRY_PAUSE).await,
        }
    }
}

/// Waits for transfers before and after each step.
async fn split_merge_and_kill(operator: &mut Operated, client: &Client, transfers: &Cell<u64>) {
    let more_transfers = async || {
        let enough = transfers.get() + 50;
        let check = async || {
            if transfers.get() >= enough { Ok(()) } else { Err("no transfers".to_owned()) }
        };
        eventually(PATIENCE, check).await;
    };
    let admin = client.admin();
    more_transfers().await;
    split(client, "bank/2").await;
    more_transfers().await;

    let left = admin.range_of_key(b"bank/2").await.unwrap().descriptor.id;
    eventually(PATIENCE, async || {
        let merge = admin.merge_ranges(left, PATIENCE).await.map_err(|e| e.to_string())?;
        let ended = admin.wait_for_operation(merge.id).await.map_err(|e| e.to_string())?;
        if ended.state == OperationState::Done { Ok(()) } else { Err(format!("{ended:?}")) }
    })
    .await;
    more_transfers().await;

    let victim = NodeId(operator.id(Member::Node(0)));
    eventually(PATIENCE, async || {
        admin.transfer_leader(left, victim).await.map_err(|e| e.to_string())
    })
    .await;
    more_transfers().await;
    operator.kill(&[Member::Node(0)]);
    more_transfers().await;
}

/// Applies the changes to the rows of the `snapshot`, until the last account exists.
async fn replay(client: &Client, mut watch: Watch, snapshot: Vec<Change>) {
    let row = |change: Change| (change.key, change.entry.unwrap());
    let mut rows = BTreeMap::from_iter(snapshot.into_iter().map(row));
    let balance = |entry: &Entry| String::from_utf8_lossy(&entry.value).parse::<i64>().unwrap();
    let (mut position, mut closed) = ((Timestamp::ZERO, Key::new()), Timestamp::ZERO);
    let at = loop {
        let message = next(&mut watch).await;
        for change in message.changes {
            let later = (change.ts, change.key.clone());
            assert!(
                later > position && change.ts > closed,
                "{later:?} follows {position:?} and {closed:?}"
            );
            position = later;
            rows.extend([row(change)]);
        }
        let Some(resolved) = message.resolved else { continue };
        assert!(position.0 <= resolved, "{position:?} precedes {resolved:?}");
        assert_eq!(rows.values().map(balance).sum::<i64>(), 800, "at {resolved:?}: {rows:?}");
        if rows.contains_key(LAST_ACCOUNT.as_bytes()) {
            break resolved;
        }
        closed = resolved;
    };
    let options =
        ScanOptions { span: KeyRange::prefix(b"bank/"), at: Some(at), ..Default::default() };
    let (mut scan, mut scanned) = (client.scan(options), BTreeMap::new());
    while let Some(page) = scan.next_entries().await.unwrap() {
        scanned.extend(page.entries);
    }
    assert_eq!(rows, scanned);
}

/// A live total returns every result that differs from the last, so it would return a wrong one.
async fn follow_total(mut next: impl AsyncFnMut() -> Result<String, ClientError>) {
    loop {
        let total = patiently(async || next().await).await.unwrap();
        if total == TOTALS[1] {
            return;
        }
        assert_eq!(total, TOTALS[0]);
    }
}

/// The lines of the metrics of all nodes that count sleeping replicas and wakes.
async fn sleep_metrics(cluster: &ProcessCluster) -> Vec<String> {
    const NAMES: [&str; 2] = ["isotherm_replicas_asleep", "isotherm_replica_wakes_total"];
    let mut lines = Vec::new();
    for node in cluster.nodes() {
        let (_, text) =
            http::get(cluster.process(node).http(), "/metrics", PATIENCE).await.unwrap();
        let found = text.lines().filter(|line| NAMES.iter().any(|name| line.starts_with(name)));
        lines.extend(found.map(|line| format!("{node} {line}")));
    }
    lines.sort();
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_and_live_total_let_an_idle_range_sleep_and_notice_its_next_write() {
    let operator = Operated::start_empty(ClusterOptions { ranges: 1, ..Default::default() }).await;
    let (cluster, client) = (&operator.cluster, client(&operator.cluster));
    split(&client, "s/idle").await;
    for key in ["s/busy", "s/idle"] {
        client.put(key, "0").await.unwrap();
    }
    let mut watch = client.watch(of_prefix("s/"));
    let mut total = client.watch_aggregate(count_and_sum("s/"));
    next(&mut watch).await;
    // Each call makes the watch and the total read both ranges.
    let mut write = async |key: &'static str, value: u64, sum: u64| {
        let ts = client.put(key, value.to_string()).await.unwrap();
        assert_eq!(described(&changes_up_to(&mut watch, ts).await), format!("Put {key}={value}"));
        let found = patiently(async || total.next().await).await.unwrap();
        assert_eq!(figures(&found), format!("2 {sum}"));
    };
    client.admin().set_setting("range.hibernate_after", "1s").await.unwrap();

    // On a slow machine the busy range can sleep and wake, too. So one period without a wake is enough: if the reads
    // kept the idle range awake or woke it, there would be none.
    let (deadline, mut value) = (Instant::now() + PATIENCE, 0);
    loop {
        let before = sleep_metrics(cluster).await;
        for _ in 0..8 {
            value += 1;
            write("s/busy", value, value).await;
        }
        let after = sleep_metrics(cluster).await;
        let has_one_asleep = |line: &&String| {
            line.contains("replicas_asleep")
                && line.rsplit(' ').next().unwrap().parse::<f64>() == Ok(1.0)
        };
        if before == after && after.iter().filter(has_one_asleep).count() == cluster.nodes().len() {
            break;
        }
        assert!(Instant::now() < deadline, "the idle range does not sleep: {before:?} {after:?}");
    }
    write("s/idle", 1000, value + 1000).await;
}
