//! Inserts a batch of independent rows, each with an outcome of its own.
//!
//! The rows of one group form a *bundle*, and are first sent as one transaction. If that fails, the bundle reads its keys, refuses
//! the rows that fail there, and sends those that fit, in their order.

use crate::change::{Outcome, Refusal};
use crate::lowering::{Lowering, RowStep, RowWrite, Snapshot};
use crate::writer::{ATTEMPTS_MAX, Sent, TableWriter, contended, options};
use bytes::Bytes;
use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_client::{Action, ClientError};
use isotherm_schema::{Row, Table, Tables};
use isotherm_types::{Key, ValueKind};
use isotherm_values::Stored;
use std::mem::take;

/// Most rows and bytes of a bundle.
const BUNDLE_ROWS_MAX: usize = 500;
const BUNDLE_BYTES_MAX: usize = 128 << 10;
/// Most bundles and bytes that are in flight. Leaders would refuse many more.
const WINDOW_BUNDLES_MAX: usize = 1500;
const WINDOW_BYTES_MAX: usize = 2 << 20;
/// Most bundles that read their keys at a time.
const READERS_MAX: usize = 128;

/// A row that has passed the checks of its table.
#[derive(Debug, Clone)]
pub struct NewRow {
    /// Its key.
    pub key: Key,
    /// Its stored value, which is a string.
    pub value: Bytes,
    /// The values of its columns.
    pub row: Row,
}

/// A row that waits for its outcome.
struct Pending<'t> {
    position: usize,
    key: Key,
    value: Bytes,
    bytes: usize,
    lowering: Lowering<'t>,
}

type Outcomes = Vec<(usize, Outcome)>;

fn lower<'t>(
    tables: &'t Tables,
    table: &Table,
    position: usize,
    new: NewRow,
) -> Result<Pending<'t>, Refusal> {
    let NewRow { key, value, row } = new;
    let bytes = 2 * key.len() + value.len();
    let write =
        RowWrite::Put(Stored { value: value.clone(), kind: ValueKind::String, expires_at: None });
    let step = RowStep { key: key.clone(), written_at: None, write, position };
    Ok(Pending {
        position,
        key,
        value,
        bytes,
        lowering: Lowering::of_insert(tables, table, &row, step)?,
    })
}

/// Takes the bundles that run together. It leaves the rows that have to follow one of them, and those beyond the window.
fn next_bundles<'t>(waiting: &mut Vec<Pending<'t>>) -> Vec<Vec<Pending<'t>>> {
    let (mut bundles, mut bytes) = (Vec::<Vec<Pending<'t>>>::new(), 0);
    let mut of_group = HashMap::<Key, (usize, usize)>::new();
    let mut keys = HashSet::with_capacity(waiting.len());
    for row in take(waiting) {
        let is_due = bundles.len() < WINDOW_BUNDLES_MAX
            && bytes < WINDOW_BYTES_MAX
            && keys.insert(row.key.clone());
        let mut alone = (bundles.len(), 0);
        let (at, bundle_bytes) = match row.lowering.first_group().filter(|_| is_due) {
            Some(group) => of_group.entry(group.clone()).or_insert(alone),
            None => &mut alone,
        };
        let count = bundles.get(*at).map_or(0, Vec::len);
        if !is_due || count >= BUNDLE_ROWS_MAX || *bundle_bytes >= BUNDLE_BYTES_MAX {
            waiting.push(row);
            continue;
        }
        (bytes, *bundle_bytes) = (bytes + row.bytes, *bundle_bytes + row.bytes);
        match bundles.get_mut(*at) {
            Some(bundle) => bundle.push(row),
            None => bundles.push(vec![row]),
        }
    }
    bundles
}

fn actions(bundle: &[Pending<'_>], known: &Snapshot) -> Result<Vec<Action>, Refusal> {
    match bundle {
        [only] => only.lowering.actions(known),
        all => Lowering::of_parts(all.iter().map(|row| &row.lowering))?.actions(known),
    }
}

/// The outcome that all rows of a `bundle` share. `None` if the rows have to be told apart.
fn shared_outcome(bundle: &[Pending<'_>], sent: Result<Sent, ClientError>) -> Option<Outcome> {
    match (sent, bundle) {
        (Ok(Sent::Committed(ts)), _) => Some(Ok(Ok(ts))),
        (Ok(Sent::Outdated), _) => Some(Ok(Err(Refusal::DeclarationsChanged))),
        (Ok(Sent::Failed(key)), [only]) => Some(Ok(Err(only.lowering.refusal_of_guard(&key)?))),
        (Ok(Sent::Failed(_)), _) => None,
        (Err(error), _) => Some(Err(error)),
    }
}

fn conclude(bundle: &[Pending<'_>], outcome: &Outcome, outcomes: &mut Outcomes) {
    outcomes.extend(bundle.iter().map(|row| (row.position, outcome.clone())));
}

/// Ends the `waiting` rows that repeat one of the `sent` ones: its key if that exists, or else the whole row. Each would otherwise
/// take a round of its own.
fn take_repeats(
    waiting: &mut Vec<Pending<'_>>,
    sent: &HashMap<usize, (Key, Bytes)>,
    outcomes: &[(usize, Outcome)],
) -> Outcomes {
    let mut by_key = HashMap::<&[u8], (&Bytes, &Outcome)>::new();
    for (position, outcome) in outcomes {
        by_key.extend(sent.get(position).map(|(key, value)| (&key[..], (value, outcome))));
    }
    let mut repeats = Outcomes::new();
    waiting.retain(|row| {
        let outcome: Outcome = match by_key.get(&row.key[..]).copied() {
            Some((_, Ok(Ok(_) | Err(Refusal::Duplicate(_))))) => {
                Ok(Err(Refusal::Duplicate(row.position)))
            }
            Some((value, outcome)) if *value == row.value => outcome.clone(),
            _ => return true,
        };
        repeats.push((row.position, outcome));
        false
    });
    repeats
}

impl TableWriter {
    /// The outcome of each row. Rows with the same key, and those of one group, are taken in their order.
    pub fn insert<'a>(
        &'a self,
        tables: &'a Tables,
        table: &'a str,
        rows: Vec<NewRow>,
    ) -> BoxFuture<'a, Vec<Outcome>> {
        Box::pin(async move {
            let (mut waiting, mut outcomes) = (Vec::new(), Outcomes::with_capacity(rows.len()));
            let table = tables.writable(table);
            for (position, row) in rows.into_iter().enumerate() {
                let table = table.clone().map_err(|error| Refusal::Invalid(position, error));
                match table.and_then(|table| lower(tables, table, position, row)) {
                    Ok(pending) => waiting.push(pending),
                    Err(refusal) => outcomes.push((position, Ok(Err(refusal)))),
                }
            }
            while !waiting.is_empty() {
                let bundles = next_bundles(&mut waiting);
                let sent = bundles.iter().flatten().filter(|_| !waiting.is_empty());
                let sent: HashMap<usize, (Key, Bytes)> =
                    sent.map(|row| (row.position, (row.key.clone(), row.value.clone()))).collect();
                let first = outcomes.len();
                self.insert_bundles(tables, bundles, &mut outcomes).await;
                let mut repeats = take_repeats(&mut waiting, &sent, &outcomes[first..]);
                outcomes.append(&mut repeats);
            }
            outcomes.sort_unstable_by_key(|(position, _)| *position);
            outcomes.into_iter().map(|(_, outcome)| outcome).collect()
        })
    }

    async fn insert_bundles(
        &self,
        tables: &Tables,
        bundles: Vec<Vec<Pending<'_>>>,
        outcomes: &mut Outcomes,
    ) {
        let mut copies = HashSet::new();
        for row in bundles.iter().flatten() {
            copies.extend(row.lowering.needed_copies());
        }
        let copies = Vec::from_iter(copies.into_iter().cloned());
        // After a failure each bundle reads for itself, so that one range does not fail the rows of the others.
        let known = self.known_copies(copies).await.unwrap_or_default();
        let (mut sent, mut transactions, mut unsettled) = (Vec::new(), Vec::new(), Vec::new());
        for bundle in bundles {
            // The sum of rows with both signs can fit although one of them does not.
            let needs_order =
                bundle.len() > 1 && bundle.iter().any(|row| row.lowering.takes_back());
            match actions(&bundle, &known) {
                Ok(actions) if !needs_order => {
                    transactions.push((actions, options(tables)));
                    sent.push(bundle);
                }
                _ => unsettled.push(bundle),
            }
        }
        match self.client.transact_many(transactions).await {
            Ok(results) => {
                for (bundle, result) in sent.into_iter().zip(results) {
                    match shared_outcome(&bundle, Sent::of(result)) {
                        Some(outcome) => conclude(&bundle, &outcome, outcomes),
                        None => unsettled.push(bundle),
                    }
                }
            }
            // With many counters they exceed the size of a request. Nothing was sent.
            Err(_) => unsettled.append(&mut sent),
        }
        let mut running = FuturesUnordered::new();
        for bundle in unsettled {
            if running.len() >= READERS_MAX {
                outcomes.extend(running.next().await.unwrap_or_default());
            }
            running.push(self.settle(tables, bundle));
        }
        while let Some(settled) = running.next().await {
            outcomes.extend(settled);
        }
    }

    /// Finds the outcome of each row of a bundle.
    async fn settle(&self, tables: &Tables, mut rows: Vec<Pending<'_>>) -> Outcomes {
        let (mut outcomes, mut failures) = (Outcomes::new(), 0);
        while !rows.is_empty() {
            let lowerings = Vec::from_iter(rows.iter().map(|row| &row.lowering));
            let read = if failures < ATTEMPTS_MAX {
                self.snapshot(&lowerings).await
            } else {
                Err(contended())
            };
            let known = match read {
                Ok(known) => known,
                Err(error) => {
                    conclude(&rows, &Err(error), &mut outcomes);
                    break;
                }
            };
            let fitting = take_fitting(&mut rows, known.clone(), &mut outcomes);
            if fitting.is_empty() {
                continue;
            }
            let outcome = match actions(&fitting, &known) {
                Ok(actions) => shared_outcome(&fitting, self.send(tables, actions).await),
                Err(refusal) => Some(Ok(Err(refusal))),
            };
            match outcome {
                Some(outcome) => conclude(&fitting, &outcome, &mut outcomes),
                None => {
                    failures += 1;
                    rows.splice(..0, fitting);
                }
            }
        }
        outcomes
    }
}

/// Takes the first `rows` that fit `snapshot` one after another, and refuses those before them. A row that fails only behind
/// others stays, because those are not stored yet.
fn take_fitting<'t>(
    rows: &mut Vec<Pending<'t>>,
    mut snapshot: Snapshot,
    outcomes: &mut Outcomes,
) -> Vec<Pending<'t>> {
    let (mut fitting, mut all) = (Vec::new(), take(rows).into_iter());
    for row in all.by_ref() {
        match row.lowering.try_on(&mut snapshot) {
            Ok(()) => fitting.push(row),
            Err(refusal) if fitting.is_empty() || matches!(refusal, Refusal::Duplicate(_)) => {
                outcomes.push((row.position, Ok(Err(refusal))));
            }
            Err(_) => {
                rows.push(row);
                break;
            }
        }
    }
    rows.extend(all);
    fitting
}
