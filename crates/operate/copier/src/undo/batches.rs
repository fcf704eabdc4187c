//! Reads the changes of an undo, in batches that fit into a transaction.

use super::step::{UndoStep, Verdict};
use isotherm_client::{Change, ChangeKind, Client, ClientError, ErrorKind, Watch, WatchOptions};
use isotherm_types::{KeyRange, Timestamp};
use std::collections::VecDeque;

/// Most keys in a batch. It is half of what a transaction allows, because other writers of these keys wait for it.
const BATCH_KEYS: usize = 500;
/// Most bytes in a batch. Only a batch of one key has more.
const BATCH_BYTES: usize = 512 << 10;

/// One pass over the changes, in key order.
pub(super) struct Batches<'a> {
    client: &'a Client,
    watch: Watch,
    until: Timestamp,
    /// The rest of the last message.
    left: VecDeque<Change>,
}

impl<'a> Batches<'a> {
    /// The changes above `after`, and up to `until`, which must have been issued.
    pub fn new(client: &'a Client, span: KeyRange, after: Timestamp, until: Timestamp) -> Self {
        let options = WatchOptions::new(span).after(after).until(until).coalesce().with_previous();
        Self { client, watch: client.watch(options), until, left: VecDeque::new() }
    }

    /// The next batch; `None` after the last one.
    pub async fn read(&mut self) -> Result<Option<Vec<UndoStep>>, ClientError> {
        while self.left.is_empty() {
            let Some(message) = self.watch.next().await? else { return Ok(None) };
            // In a second round a key could come again, with a previous row that is not the old one.
            if message.resolved.is_some_and(|resolved| resolved < self.until) {
                let why = "the changes to undo came in several rounds: report this as a bug";
                return Err(ClientError::new(ErrorKind::Internal, why));
            }
            self.left = message.changes.into();
        }
        let mut bytes = 0;
        let fitting = self.left.iter().take(BATCH_KEYS).take_while(|change| {
            bytes += 2 * change.key.len() + change.previous.as_ref().map_or(0, |r| r.value.len());
            bytes <= BATCH_BYTES
        });
        let count = fitting.count().max(1);
        let changes: Vec<Change> = self.left.drain(..count).collect();
        Box::pin(compare(self.client, changes)).await.map(Some)
    }
}

/// Compares `changes` with the present rows. These are read one by one, because they can be much larger than the old ones.
pub(super) async fn compare(
    client: &Client,
    changes: Vec<Change>,
) -> Result<Vec<UndoStep>, ClientError> {
    let now = client.timestamp().await?;
    let keys = changes.iter().map(|change| change.key.clone()).collect();
    let mut rows = client.read_rows(keys, Some(now), None);
    let mut steps = Vec::with_capacity(changes.len());
    for change in changes {
        let present = rows.next().await?.flatten();
        steps.push(UndoStep::new(change, present.as_ref(), now));
    }
    keep_later_removals(client, &mut steps, now).await?;
    Ok(steps)
}

/// Keeps absent keys absent if they were written and removed after their change, which no row shows.
async fn keep_later_removals(
    client: &Client,
    steps: &mut [UndoStep],
    now: Timestamp,
) -> Result<(), ClientError> {
    let mut absent: Vec<&mut UndoStep> =
        steps.iter_mut().filter(|step| step.is_write() && step.version.is_none()).collect();
    let (Some(first), Some(last)) = (absent.first(), absent.last()) else { return Ok(()) };
    let span = KeyRange::new(first.key().clone(), KeyRange::point(last.key()).end().clone());
    let span = span.map_err(|error| ClientError::new(ErrorKind::Internal, error.to_string()))?;
    // Each `change` is the last one of its key that is undone, so any above all of them is a later write.
    let after = absent.iter().map(|step| step.change.ts).fold(Timestamp::ZERO, Timestamp::max);
    let mut watch = client.watch(WatchOptions::new(span).after(after).until(now).keys_only());
    while let Some(message) = watch.next().await? {
        for later in message.changes.iter().filter(|later| later.kind != ChangeKind::Expire) {
            if let Ok(position) = absent.binary_search_by(|step| step.key().cmp(&later.key)) {
                absent[position].verdict = Verdict::Changed;
            }
        }
    }
    Ok(())
}
