//! Commands that only read. This node fetches their rows and evaluates them, so they need no log entry.

use super::database::{Database, Permit};
use super::error::{error_reply, kind_of};
use super::limits::{
    FETCHED_BYTES_MAX, KEY_OVERHEAD_BYTES, check_read_bytes, check_size, check_time,
};
use super::plan::Ops;
use crate::resp::Reply;
use futures::stream::{self, BoxStream, StreamExt};
use isotherm_client::{Entry, ErrorKind};
use isotherm_gateway::{Gateway, GatewayError};
use isotherm_types::{Timestamp, ValueKind};
use isotherm_values::Stored;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Rows that one connection reads at the same time.
const ROWS_AT_ONCE: usize = 16;
/// A group of a pipeline ends once its replies keep this many bytes.
const GROUP_BYTES: usize = 4 << 20;
/// Other tasks get a turn after a command on a hash of this size, because it visits every field.
const LARGE_HASH_BYTES: usize = 4 << 10;

/// What a read found.
pub(super) struct Fetched {
    pub permit: Permit,
    pub row: Option<Stored>,
    /// `None`: the row is absent.
    pub written_at: Option<Timestamp>,
    _memory: OwnedSemaphorePermit,
}

pub(super) fn value_bytes(row: Option<&Stored>) -> usize {
    row.map_or(0, |row| row.value.len())
}

fn stored(entry: Entry) -> Stored {
    Stored { value: entry.value, kind: entry.kind, expires_at: entry.expires_at }
}

/// The rows of `permits`, in their order. All values count against the limit of a command, also those that it does not
/// return: a range reads and sends only whole rows.
pub(super) fn fetch_all<'a>(
    gateway: &'a Gateway,
    permits: Vec<&'a Permit>,
    at: Option<Timestamp>,
) -> BoxStream<'a, Result<Fetched, GatewayError>> {
    let (started, own) = (Instant::now(), Arc::new(Semaphore::new(1)));
    let reads =
        stream::iter(permits).map(move |permit| fetch(gateway, permit, at, started, own.clone()));
    let mut bytes = 0;
    let counted = reads.buffered(ROWS_AT_ONCE).map(move |fetched| {
        let fetched = fetched?;
        bytes += value_bytes(fetched.row.as_ref());
        check_size(bytes, FETCHED_BYTES_MAX, "bytes read at once").map(|()| fetched)
    });
    counted.boxed()
}

/// A command always has room of its `own` for one read, or those that wait for an unavailable range would stop all others.
async fn room_for_value<'a>(own: &'a Semaphore, shared: &'a Semaphore) -> SemaphorePermit<'a> {
    let room = tokio::select! {
        biased;
        room = own.acquire() => room,
        room = shared.acquire() => room,
    };
    room.expect("they are never closed")
}

async fn fetch(
    gateway: &Gateway,
    permit: &Permit,
    at: Option<Timestamp>,
    started: Instant,
    own: Arc<Semaphore>,
) -> Result<Fetched, GatewayError> {
    let _room = room_for_value(&own, gateway.reads_ahead()).await;
    check_time(started)?;
    let entry = gateway.get(permit.read(at)).await?;
    let written_at = entry.as_ref().map(|entry| entry.ts);
    let row = entry.map(stored);
    let memory =
        gateway.try_reserve(KEY_OVERHEAD_BYTES + permit.key().len() + value_bytes(row.as_ref()))?;
    Ok(Fetched { permit: permit.clone(), row, written_at, _memory: memory })
}

/// Runs a command by itself.
pub async fn read_one(database: &Database, command: &Ops) -> Reply {
    let reply = match command.rows.as_slice() {
        [(permit, op)] if !op.needs_time() => {
            database.gateway.get(permit.read(None)).await.map(|entry| {
                let (_, result) = op.clone().evaluate(entry.map(stored).as_ref(), Timestamp::ZERO);
                command.shape.reply(vec![result])
            })
        }
        _ => Box::pin(read_at_snapshot(database, command)).await,
    };
    reply.unwrap_or_else(|error| error_reply(error, false))
}

async fn read_at_snapshot(database: &Database, command: &Ops) -> Result<Reply, GatewayError> {
    let at = database.now().await?;
    let mut snapshot = Snapshot::new(&database.gateway, &[command], at);
    snapshot.reply(command).await
}

/// The replies of all `commands` at `at`.
pub async fn read_all(
    gateway: &Gateway,
    commands: &[&Ops],
    at: Timestamp,
) -> Result<Vec<Reply>, GatewayError> {
    let mut snapshot = Snapshot::new(gateway, commands, at);
    let mut replies = Vec::with_capacity(commands.len());
    for command in commands {
        replies.push(snapshot.reply(command).await?);
    }
    Ok(replies)
}

/// The replies of the first of `commands`. There may be none. Unavailable data fails all that remain, because each
/// could wait as long again.
pub async fn read_group(database: &Database, commands: &[&Ops]) -> Vec<Reply> {
    let at = match database.now().await {
        Ok(at) => at,
        Err(error) => return vec![error_reply(error, false); commands.len()],
    };
    let mut snapshot = Snapshot::new(&database.gateway, commands, at);
    let mut replies = Vec::with_capacity(commands.len());
    for command in commands {
        match snapshot.reply(command).await {
            Ok(reply) => replies.push(reply),
            Err(error) => {
                // Any other error can be due to the size or the age of the group.
                if matches!(kind_of(&error), Some(ErrorKind::Unavailable | ErrorKind::Unreachable))
                {
                    replies.resize(commands.len(), error_reply(error, false));
                }
                break;
            }
        }
        if snapshot.bytes >= GROUP_BYTES {
            break;
        }
    }
    replies
}

/// Reads the rows of commands ahead of their evaluation, each only once.
struct Snapshot<'a> {
    /// In the order of their first use, as is `slots`.
    rows: BoxStream<'a, Result<Fetched, GatewayError>>,
    slots: Vec<Slot>,
    /// The slot of each remaining operation.
    order: std::vec::IntoIter<usize>,
    at: Timestamp,
    started: Instant,
    /// Of the replies.
    bytes: usize,
    /// Of the values in `slots`.
    kept_bytes: usize,
}

/// Keeps a row while it is needed.
#[derive(Default)]
struct Slot {
    fetched: Option<Fetched>,
    /// Operations that have not run, or whose replies share memory with the row.
    users: usize,
}

impl<'a> Snapshot<'a> {
    fn new(gateway: &'a Gateway, commands: &[&'a Ops], at: Timestamp) -> Self {
        let count = commands.iter().map(|command| command.count()).sum();
        let mut positions: HashMap<&[u8], usize> = HashMap::with_capacity(count);
        let (mut permits, mut slots, mut order) =
            (Vec::new(), Vec::new(), Vec::with_capacity(count));
        for (permit, _) in commands.iter().copied().flat_map(|command| &command.rows) {
            let position = *positions.entry(&permit.key()[..]).or_insert(slots.len());
            if position == slots.len() {
                permits.push(permit);
                slots.push(Slot::default());
            }
            slots[position].users += 1;
            order.push(position);
        }
        let rows = fetch_all(gateway, permits, Some(at));
        Self {
            rows,
            slots,
            order: order.into_iter(),
            at,
            started: Instant::now(),
            bytes: 0,
            kept_bytes: 0,
        }
    }

    /// Evaluates the next command. After an error the snapshot is unusable.
    async fn reply(&mut self, command: &Ops) -> Result<Reply, GatewayError> {
        let (before, mut results) = (self.bytes, Vec::with_capacity(command.count()));
        let mut is_costly = command.is_costly();
        for (_, op) in &command.rows {
            let slot = &mut self.slots[self.order.next().expect("each operation has a slot")];
            let fetched = match slot.fetched.take() {
                Some(fetched) => {
                    self.kept_bytes -= value_bytes(fetched.row.as_ref());
                    fetched
                }
                None => self.rows.next().await.expect("each slot has a row")?,
            };
            let row = fetched.row.as_ref();
            results.push(op.clone().evaluate(row, self.at).1);
            is_costly |= row.is_some_and(|row| {
                row.kind == ValueKind::Hash && row.value.len() >= LARGE_HASH_BYTES
            });
            if op.may_return_value() {
                self.bytes += value_bytes(row);
                check_read_bytes(self.bytes)?;
            } else {
                slot.users -= 1;
            }
            if slot.users > 0 {
                self.kept_bytes += value_bytes(row);
                check_read_bytes(self.kept_bytes)?;
                slot.fetched = Some(fetched);
            }
        }
        if is_costly {
            // Rows that were read ahead do not wait, and this thread has other tasks.
            tokio::task::yield_now().await;
            check_time(self.started)?;
        }
        let reply = command.shape.reply(results);
        self.bytes = self.bytes.max(before + reply.size_bytes());
        check_read_bytes(self.bytes)?;
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn reading_ahead_is_bounded_and_stops_no_other_command() {
        let [first, second, shared] = [1, 1, 1].map(Semaphore::new);
        let reads = [&first, &first, &first, &second, &second]
            .map(|own| room_for_value(own, &shared).now_or_never());
        assert_eq!(reads.each_ref().map(Option::is_some), [true, true, false, true, false]);
    }
}
