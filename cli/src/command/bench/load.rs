//! The operations of a load.

use super::keys::Keys;
use crate::args::{LoadOptions, Workload};
use crate::command::import;
use crate::failure::{Failure, INTERRUPTED};
use bytes::Bytes;
use futures::StreamExt;
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, ClientError, ScanOptions, Write};
use isotherm_types::{Key, KeyRange};
use rand::rngs::SmallRng;
use rand::{Rng, RngCore};
use tokio_util::sync::CancellationToken;

const FILL_BATCH: usize = 500;
const FILL_BYTES: usize = 1 << 20;
const FILLS_AT_ONCE: usize = 16;

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadKind {
    Put,
    /// A put of a new key.
    Insert,
    Get,
    Incr,
    /// An increment by get and compare-and-set.
    Cas,
    /// A get followed by a put of the same key.
    Modify,
    Scan,
    Aggregate,
}

impl LoadKind {
    /// Whether the operation writes a random value.
    pub fn needs_value(self) -> bool {
        matches!(self, Self::Put | Self::Insert | Self::Modify)
    }
}

pub fn pick(workload: Workload, read_percent: u8, rng: &mut SmallRng) -> LoadKind {
    let mut either = |percent: u8, first: LoadKind, second: LoadKind| {
        if rng.random_range(0..100) < percent { first } else { second }
    };
    match workload {
        Workload::Put | Workload::Append => LoadKind::Put,
        Workload::Scan => LoadKind::Scan,
        Workload::Aggregate => LoadKind::Aggregate,
        Workload::Get | Workload::YcsbC => LoadKind::Get,
        Workload::Incr => LoadKind::Incr,
        Workload::Cas => LoadKind::Cas,
        Workload::Mixed | Workload::HotspotShift => {
            either(read_percent, LoadKind::Get, LoadKind::Put)
        }
        Workload::YcsbA => either(50, LoadKind::Get, LoadKind::Put),
        Workload::YcsbB => either(95, LoadKind::Get, LoadKind::Put),
        Workload::YcsbD => either(95, LoadKind::Get, LoadKind::Insert),
        Workload::YcsbE => either(95, LoadKind::Scan, LoadKind::Insert),
        Workload::YcsbF => either(50, LoadKind::Get, LoadKind::Modify),
    }
}

/// A value of random bytes, which cannot be compressed, or a random number.
pub fn value(options: &LoadOptions, rng: &mut SmallRng) -> Bytes {
    if options.numbers {
        return format!("{:.2}", rng.random_range(0.0..100_000.0_f64)).into();
    }
    let mut value = vec![0; options.value_size];
    rng.fill_bytes(&mut value);
    value.into()
}

/// Whether an operation found the rows that it reads. Writes are always hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    Hit,
    Miss,
}

/// Runs one operation. Scans and aggregates read only keys with the prefix. Their large futures are boxed, so that those
/// of the other operations are small.
pub async fn execute(
    client: &Client,
    kind: LoadKind,
    key: Key,
    value: Bytes,
    load: &LoadOptions,
) -> Result<Lookup, ClientError> {
    let prefix = &load.prefix;
    let lookup = |found: bool| if found { Lookup::Hit } else { Lookup::Miss };
    match kind {
        LoadKind::Put | LoadKind::Insert => client.put(key, value).await.map(|_| Lookup::Hit),
        LoadKind::Modify => {
            let found = client.get(key.clone()).await?.is_some();
            client.put(key, value).await.map(|_| lookup(found))
        }
        LoadKind::Cas => increment_with_cas(client, key).await.map(|()| Lookup::Hit),
        LoadKind::Get => client.get(key).await.map(|row| lookup(row.is_some())),
        LoadKind::Incr => client.incr(key, 1).await.map(|_| Lookup::Hit),
        LoadKind::Scan => {
            let all = KeyRange::prefix(prefix.as_bytes());
            let span = KeyRange::new(key, all.end().clone()).unwrap_or(all);
            let options =
                ScanOptions { span, limit: Some(load.scan_rows), ..ScanOptions::default() };
            let rows = Box::pin(client.scan(options).collect()).await?;
            Ok(lookup(!rows.is_empty()))
        }
        LoadKind::Aggregate => {
            let query = QueryText {
                functions: load.functions.clone(),
                group_by: load.group_by.clone().unwrap_or_default(),
                ..QueryText::default()
            };
            let span = KeyRange::prefix(prefix.as_bytes());
            let options = AggregateOptions { span, query, at: None, no_index: load.no_index };
            let done = Box::pin(client.aggregate(options)).await?;
            Ok(lookup(done.response.rows > 0))
        }
    }
}

/// Increments by get and compare-and-set, for comparison with `incr`: of concurrent clients one succeeds and
/// the others repeat.
async fn increment_with_cas(client: &Client, key: Key) -> Result<(), ClientError> {
    let mut current = client.get(key.clone()).await?.map(|row| row.value);
    loop {
        let text = current.as_deref().map_or("0".into(), String::from_utf8_lossy);
        let next = (text.parse::<i64>().unwrap_or(0) + 1).to_string();
        let outcome = client.cas(key.clone(), current, next).await?;
        if outcome.applied {
            return Ok(());
        }
        current = match outcome.current_forgotten {
            false => outcome.current,
            true => client.get(key.clone()).await?.map(|row| row.value),
        };
    }
}

/// Splits the keys into `pieces` ranges.
pub async fn presplit(client: &Client, keys: &Keys, pieces: usize) -> Result<(), Failure> {
    let sample = (0..keys.count().min(20_000)).map(|n| keys.key(n)).collect();
    import::presplit(client, sample, pieces).await
}

/// Writes every key once, with decimal numbers as values for aggregates.
pub async fn fill(
    client: &Client,
    keys: &Keys,
    workload: Workload,
    value_size: usize,
    stop: &CancellationToken,
) -> Result<(), Failure> {
    let value = |n: u64| match workload {
        Workload::Aggregate => format!("{}.{:02}", n % 1_000_003, n % 97).into_bytes(),
        _ => vec![b'.'; value_size],
    };
    // Bounded by the size of a batch too.
    let rows = (FILL_BYTES / (value_size + 64)).clamp(1, FILL_BATCH) as u64;
    let starts = (0..keys.count()).step_by(rows as usize);
    let batches = starts.map(|start| {
        let end = (start + rows).min(keys.count());
        let writes: Vec<_> = (start..end).map(|n| Write::put(keys.key(n), value(n))).collect();
        async move { client.write_all(writes).await.map(|_| end - start) }
    });
    let mut running = futures::stream::iter(batches).buffer_unordered(FILLS_AT_ONCE);
    let mut done = 0;
    loop {
        match stop.run_until_cancelled(running.next()).await {
            Some(Some(written)) => done += written?,
            Some(None) => return Ok(()),
            None => {
                let all = keys.count();
                let why =
                    format!("interrupted before the measurement: {done} of {all} keys written");
                return Err(Failure::new(INTERRUPTED, why));
            }
        }
    }
}
