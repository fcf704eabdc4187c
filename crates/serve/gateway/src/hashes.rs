//! Keeps encoded hashes out of the results of writes and transactions, which have no type and would pass them for strings.
//!
//! The write is done by then and must not fail, so such a result is marked as forgotten, as one that is too large is.

use futures::future::join_all;
use isotherm_client::{Action, ActionResult, Client, ClientError, Write, WriteResult};
use isotherm_types::{Key, Timestamp, ValueKind};

/// The key of a write that can return its value.
pub(crate) fn compared_key(write: &Write) -> Option<Key> {
    matches!(write, Write::Cas { .. } | Write::CasRemove { .. }).then(|| write.key().clone())
}

/// The same for an action of a transaction.
pub(crate) fn read_key(action: &Action) -> Option<Key> {
    action.is_read_only().then(|| action.key().clone())
}

async fn is_string(client: &Client, key: &Key, value: &[u8], ts: Timestamp) -> bool {
    matches!(client.returned_kind(key, value, ts).await, Ok(Some(ValueKind::String)))
}

/// Forgets the value that a failed compare-and-set of `key` has met, unless it is known to be a string.
pub(crate) async fn forget_in_write(client: &Client, key: Key, result: &mut WriteResult) {
    let WriteResult::Cas(cas) = result else { return };
    let Some(value) = &cas.current else { return };
    if !is_string(client, &key, value, cas.ts).await {
        (cas.current, cas.current_forgotten) = (None, true);
    }
}

/// The same for a batch, with the [`compared_key`] of each write.
pub(crate) async fn forget_in_batch(
    client: &Client,
    keys: Vec<Option<Key>>,
    outcomes: &mut [Result<WriteResult, ClientError>],
) {
    let mut all = Vec::new();
    for (key, outcome) in keys.into_iter().zip(outcomes) {
        if let (Some(key), Ok(result)) = (key, outcome) {
            all.push(forget_in_write(client, key, result));
        }
    }
    join_all(all).await;
}

async fn forget_in_get(client: &Client, key: Key, ts: Timestamp, result: &mut ActionResult) {
    let ActionResult::Got(Some(value)) = &*result else { return };
    if !is_string(client, &key, value, ts).await {
        *result = ActionResult::Forgotten;
    }
}

/// The same for the gets of a transaction that has committed at `ts`, with the [`read_key`] of each action.
pub(crate) async fn forget_in_transaction(
    client: &Client,
    keys: Vec<Option<Key>>,
    ts: Timestamp,
    results: &mut [ActionResult],
) {
    let mut all = Vec::new();
    for (key, result) in keys.into_iter().zip(results) {
        if let (Some(key), ActionResult::Got(Some(_))) = (key, &*result) {
            all.push(forget_in_get(client, key, ts, result));
        }
    }
    join_all(all).await;
}
