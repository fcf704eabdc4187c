//! What nodes have acknowledged and served in one attempt, and its comparison with the rows afterwards.
//!
//! Every write has new keys, so the final rows tell what each snapshot and each watch must have.

use crate::operator::wait_for;
use crate::situations::leadership::Leadership;
use anyhow::{bail, ensure};
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, ScanOptions, WatchOptions, Write};
use isotherm_proto::internal::range_request::Body as Request;
use isotherm_proto::internal::range_response::Body as Response;
use isotherm_proto::internal::{
    OpenSessionResponse, ReadChanges, ReadPage, Transact, WriteBatch, WriteOp,
};
use isotherm_types::{Key, KeyRange, Timestamp};

/// Keys, with the timestamps of their writes.
type Versions = Vec<(Key, Timestamp)>;

/// The requests of one session.
pub struct History {
    /// Opened before the cut. A write that carried a timestamp of the successor would never get a stale one.
    session: OpenSessionResponse,
    /// The keys of each write, and its timestamp if it was acknowledged.
    writes: Vec<(Vec<Key>, Option<Timestamp>)>,
    snapshots: Vec<Snapshot>,
    /// Keys of writes, each with a timestamp that was issued before the write began.
    ordered: Versions,
}

/// What the leader of `span` has served for the timestamp `at`.
struct Snapshot {
    span: KeyRange,
    at: Timestamp,
    rows: Versions,
    /// The round of a watch from the start of the session.
    changes: Versions,
}

impl History {
    pub fn new(session: OpenSessionResponse) -> Self {
        Self { session, writes: Vec::new(), snapshots: Vec::new(), ordered: Vec::new() }
    }

    /// Number of acknowledged writes.
    pub fn acknowledged(&self) -> usize {
        self.writes.iter().filter(|(_, ts)| ts.is_some()).count()
    }

    /// Puts a new key under each of `prefixes`, by a transaction if there are several. Returns the acknowledged timestamp.
    pub async fn write(&mut self, leader: &Leadership<'_>, prefixes: &[&str]) -> Option<Timestamp> {
        let (issued_at, seq) = (self.session.ts, self.writes.len() as u64 + 1);
        let keys: Vec<Key> = prefixes
            .iter()
            .map(|prefix| Key::from(format!("{prefix}/{issued_at}/{seq}")))
            .collect();
        let batch = WriteBatch {
            session_issuer: self.session.session_issuer,
            session_number: self.session.session_number,
            seq,
            lowest_outstanding_seq: 1,
            issued_at,
            ops: keys.iter().map(|key| WriteOp::from(&Write::put(key.clone(), "1"))).collect(),
            ..WriteBatch::default()
        };
        let request = match keys.len() {
            1 => Request::Write(batch),
            _ => Request::Transact(Transact { batch: Some(batch), skip_results: false }),
        };
        let response = leader.node.send(&leader.range, request).await;
        tracing::info!(?keys, ?response, "write with frozen clocks");
        let ts = match response {
            Some(Response::Write(written)) => Some(Timestamp(written.ts)),
            Some(Response::Transact(committed)) => Some(Timestamp(committed.ts)),
            _ => None,
        };
        self.writes.push((keys, ts));
        ts
    }

    /// Like [`Self::write`], for a write that has to lie above the timestamp `issued`. Returns whether it was acknowledged.
    pub async fn write_after(
        &mut self,
        leader: &Leadership<'_>,
        prefix: &str,
        issued: Timestamp,
    ) -> bool {
        let acknowledged = self.write(leader, &[prefix]).await;
        self.ordered.extend(self.writes.last().map(|(keys, _)| (keys[0].clone(), issued)));
        acknowledged.is_some()
    }

    /// Has `leader` serve a scan of its range, and a round of a watch. Each fits into one page.
    pub async fn read(&mut self, leader: &Leadership<'_>, at: Timestamp) -> anyhow::Result<()> {
        let (node, range, span) = (leader.node, &leader.range, &leader.range.span);
        let scan = ReadPage { span: Some(span.into()), at: at.get(), ..ReadPage::default() };
        let (after, until) = (self.session.ts, at.get());
        let round = ReadChanges { span: Some(span.into()), after, until, ..ReadChanges::default() };
        let responses = tokio::join!(
            node.send(range, Request::Scan(scan)),
            node.send(range, Request::ReadChanges(round))
        );
        let (page, round) = match responses {
            (Some(Response::Scan(page)), Some(Response::Changes(round))) => (page, round),
            refused => bail!("no snapshot is served: {refused:?}"),
        };
        let rows = page.rows.into_iter().map(|row| (row.key, Timestamp(row.ts))).collect();
        let changes = round.changes.into_iter().map(|row| (row.key, Timestamp(row.ts))).collect();
        self.snapshots.push(Snapshot { span: span.clone(), at, rows, changes });
        Ok(())
    }

    /// Fails if the cluster has broken a promise. Call it after the repair.
    pub async fn check(&self, client: &Client) -> anyhow::Result<()> {
        let end = wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?;
        let all = wait_for("a scan", async || rows_at(client, KeyRange::all(), end).await).await?;
        for (key, issued) in &self.ordered {
            let below = all.iter().find(|row| row.0 == *key && row.1 <= *issued);
            ensure!(below.is_none(), "the write {below:?} began after {issued}");
        }
        for (keys, acknowledged) in &self.writes {
            let ts_of = |key: &Key| all.iter().find(|row| row.0 == *key).map(|row| row.1);
            let found: Vec<_> = keys.iter().map(ts_of).collect();
            let is_atomic = found.iter().all(|ts| *ts == found[0]);
            ensure!(is_atomic, "a transaction is not atomic: {keys:?} are written at {found:?}");
            ensure!(
                acknowledged.is_none() || *acknowledged == found[0],
                "{keys:?} were acknowledged at {acknowledged:?}, and are written at {found:?}"
            );
        }
        for snapshot in &self.snapshots {
            snapshot.check(client, &all, Timestamp(self.session.ts), end).await?;
        }
        Ok(())
    }
}

impl Snapshot {
    /// `all`: the rows at `end`. `start`: that of the session.
    async fn check(
        &self,
        client: &Client,
        all: &[(Key, Timestamp)],
        start: Timestamp,
        end: Timestamp,
    ) -> anyhow::Result<()> {
        let (span, at, rows) = (&self.span, self.at, &self.rows);
        let between = |after: Timestamp, until: Timestamp| -> Versions {
            let own = all.iter().filter(|row| span.contains(&row.0));
            own.filter(|row| after < row.1 && row.1 <= until).cloned().collect()
        };
        let mut missed = between(Timestamp::ZERO, at);
        missed.retain(|row| !rows.contains(row));
        ensure!(missed.is_empty(), "the snapshot at {at} was served without {missed:?}");
        let again = wait_for("a scan", async || rows_at(client, span.clone(), at).await).await?;
        ensure!(again == *rows, "the snapshot at {at} has changed from {rows:?} to {again:?}");

        let query = QueryText { functions: "count".to_owned(), ..QueryText::default() };
        let options = AggregateOptions { span: span.clone(), query, at: Some(at), no_index: false };
        let total = async || anyhow::Ok(client.aggregate(options.clone()).await?);
        let count = wait_for("a total", total).await?.response.rows;
        ensure!(count == rows.len() as u64, "a total at {at} has {count} rows, not {rows:?}");

        let mut changes = self.changes.clone();
        let mut watch = client.watch(WatchOptions::new(span.clone()).after(at).until(end));
        while let Some(message) = watch.next().await? {
            changes.extend(message.changes.iter().map(|change| (change.key.clone(), change.ts)));
        }
        changes.sort();
        let written = between(start, end);
        ensure!(changes == written, "a watch across {at} has {changes:?}, not {written:?}");
        Ok(())
    }
}

async fn rows_at(client: &Client, span: KeyRange, at: Timestamp) -> anyhow::Result<Versions> {
    let mut scan = client.scan(ScanOptions { span, at: Some(at), ..ScanOptions::default() });
    let mut rows = Vec::new();
    while let Some(page) = scan.next_page().await? {
        rows.extend(page.rows.into_iter().map(|(key, row)| (key, row.ts)));
    }
    Ok(rows)
}
