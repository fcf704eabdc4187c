//! Inserts rows and deletes spans, and knows which of these rows existed at any instant.

use anyhow::ensure;
use fastrand::Rng;
use futures::future::join_all;
use isotherm_client::Client;
use isotherm_copier::bulk::delete_span;
use isotherm_recovery::ranges::Plan;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const PAUSE_MAX_MS: u64 = 1_000;
const ROWS_PER_SPAN: usize = 2;

/// When a write has taken effect.
#[derive(Debug, Clone, Copy)]
struct Effect {
    earliest: Timestamp,
    /// `None`: the outcome is unknown.
    latest: Option<Timestamp>,
}

/// A row that is inserted once, and deleted at most once afterwards.
#[derive(Debug)]
struct ModelRow {
    value: String,
    insert: Effect,
    delete: Option<Effect>,
}

/// The model of the rows.
#[derive(Default)]
pub struct Timeline {
    rows: RefCell<BTreeMap<Key, ModelRow>>,
    /// The prefixes whose inserts have ended, and that were not deleted yet.
    spans: RefCell<Vec<String>>,
    /// A timestamp between the loss and its recovery, and the plan of that.
    recovery: RefCell<Option<(Timestamp, Plan)>>,
}

impl Timeline {
    /// Writes until the future is dropped.
    pub async fn keep_writing(&self, client: &Client, mut rng: Rng) {
        loop {
            if rng.u8(..3) == 0 {
                self.delete(client, &mut rng).await;
            } else {
                self.insert(client, 1, &mut rng).await;
            }
            sleep(Duration::from_millis(rng.u64(..PAUSE_MAX_MS))).await;
        }
    }

    /// Fills `count` new spans at once, anywhere in the key space. The writes may fail.
    pub async fn insert(&self, client: &Client, count: usize, rng: &mut Rng) {
        let Ok(now) = client.timestamp().await else { return };
        let prefix = |span| format!("{}-span-{now}-{span}/", char::from(rng.u8(b'!'..=b'~')));
        let spans: Vec<_> = (0..count).map(prefix).collect();
        let keys =
            spans.iter().flat_map(|span| (0..ROWS_PER_SPAN).map(move |row| format!("{span}{row}")));
        join_all(keys.map(|key| self.put(client, key.into(), now))).await;
        self.spans.borrow_mut().extend(spans);
    }

    async fn put(&self, client: &Client, key: Key, now: Timestamp) {
        let (value, was_recovered) = (self.rows.borrow().len().to_string(), self.is_recovered());
        let note = |earliest, latest| {
            let row = ModelRow {
                value: value.clone(),
                insert: Effect { earliest, latest },
                delete: None,
            };
            self.rows.borrow_mut().insert(key.clone(), row);
        };
        note(now, None);
        // Across a recovery, a retry can return the timestamp of an attempt that only the recovery has committed.
        if let Ok(ts) = client.put(key.clone(), value.clone()).await
            && was_recovered == self.is_recovered()
        {
            note(ts, Some(ts));
        }
    }

    async fn delete(&self, client: &Client, rng: &mut Rng) {
        let Some(position) = rng.choice(0..self.spans.borrow().len()) else { return };
        let span = KeyRange::prefix(self.spans.borrow_mut().swap_remove(position).as_bytes());
        let Ok(earliest) = client.timestamp().await else { return };
        let note = |latest| {
            for (_, row) in self.rows.borrow_mut().iter_mut().filter(|(key, _)| span.contains(key))
            {
                row.delete = Some(Effect { earliest, latest });
            }
        };
        note(None);
        if delete_span(client, span.clone(), &CancellationToken::new(), drop)
            .await
            .failure
            .is_none()
        {
            note(client.timestamp().await.ok());
        }
    }

    /// Allows instants after `now` to lack the writes that `plan` may lose. Call it before the plan is applied.
    pub fn allow_loss(&self, now: Timestamp, plan: &Plan) {
        self.recovery.replace(Some((now, plan.clone())));
    }

    fn is_recovered(&self) -> bool {
        self.recovery.borrow().is_some()
    }

    /// Whether the rows of the instant `at` have a write of `key`; `None` if both are right.
    fn has_happened(&self, key: &Key, effect: Effect, at: Timestamp) -> Option<bool> {
        if let Some((recovered, plan)) = &*self.recovery.borrow()
            && (effect.earliest..at).contains(recovered)
            && let Some(piece) = plan.pieces.iter().find(|piece| piece.span.contains(key))
            && effect.latest > piece.survivor.map(|survivor| survivor.complete_until)
        {
            return None;
        }
        if at < effect.earliest { Some(false) } else { (effect.latest? <= at).then_some(true) }
    }

    /// Compares `found`, all values of the instant `at`, with the model. Returns how many rows the model was certain of.
    pub fn check(
        &self,
        found: &BTreeMap<Key, bytes::Bytes>,
        at: Timestamp,
    ) -> anyhow::Result<usize> {
        let mut certain = 0;
        for (key, row) in self.rows.borrow().iter() {
            let is_deleted =
                row.delete.map_or(Some(false), |delete| self.has_happened(key, delete, at));
            let exists = match (self.has_happened(key, row.insert, at), is_deleted) {
                (Some(false), _) | (Some(true), Some(true)) => Some(false),
                (Some(true), Some(false)) => Some(true),
                _ => None,
            };
            let value = found.get(key);
            let is_right = exists.is_none_or(|exists| exists == value.is_some())
                && value.is_none_or(|value| *value == row.value);
            ensure!(is_right, "at {at} it has {value:?} for {key:?}, but the model has {row:?}");
            certain += usize::from(exists.is_some());
        }
        Ok(certain)
    }
}
