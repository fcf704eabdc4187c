//! Commands that only read. This node fetches their rows and evaluates them, so they need no log entry.

use super::database::{Database, Permit};
use super::error::{error_reply, kind_of};
use super::limits::{
    FETCHED_BYTES_MAX, KEY_OVERHEAD_BYTES, check_read_bytes, check_size, check_time,
};
use super::plan::Ops;
use crate::resp::Reply;
use isotherm_client::{Entry, ErrorKind, RowReader};
use isotherm_gateway::{Gateway, GatewayError};
use isotherm_memory::BytesHeld;
use isotherm_types::{Key, Timestamp, ValueKind};
use isotherm_values::Stored;
use std::collections::HashMap;
use tokio::time::Instant;

/// A group of a pipeline ends once its replies keep this many bytes.
const GROUP_BYTES: usize = 4 << 20;
/// Other tasks get a turn after a command on a hash of this size, because it visits every field.
const LARGE_HASH_BYTES: usize = 4 << 10;

/// What a read found.
pub(super) struct Fetched {
    pub row: Option<Stored>,
    /// `None`: the row is absent.
    pub written_at: Option<Timestamp>,
    memory: BytesHeld,
}

impl Fetched {
    /// For a request that has already read `before` bytes.
    pub(super) fn new(
        gateway: &Gateway,
        key: &Key,
        entry: Option<Entry>,
        before: usize,
    ) -> Result<Self, GatewayError> {
        let (written_at, row) = (entry.as_ref().map(|entry| entry.ts), entry.map(stored));
        let memory = gateway
            .try_reserve(KEY_OVERHEAD_BYTES + key.len() + value_bytes(row.as_ref()), before)?;
        Ok(Self { row, written_at, memory })
    }
}

pub(super) fn value_bytes(row: Option<&Stored>) -> usize {
    row.map_or(0, |row| row.value.len())
}

fn stored(entry: Entry) -> Stored {
    Stored { value: entry.value, kind: entry.kind, expires_at: entry.expires_at }
}

/// The rows of permits, in their order and at one timestamp. All values count against the limit of a command, also those that it
/// does not return: a range reads and sends only whole rows.
pub(super) struct Rows<'a> {
    gateway: &'a Gateway,
    permits: std::vec::IntoIter<&'a Permit>,
    source: Source,
    started: Instant,
    bytes: usize,
    /// The memory that its rows have taken so far.
    charged: usize,
}

enum Source {
    Reader(RowReader),
    /// They have arrived with those of other connections.
    Arrived(std::vec::IntoIter<Option<Entry>>),
}

impl<'a> Rows<'a> {
    /// `at`: `None` is now.
    pub(super) fn new(
        gateway: &'a Gateway,
        permits: Vec<&'a Permit>,
        at: Option<Timestamp>,
    ) -> Self {
        let reader = gateway.read_rows(Permit::read_all(&permits, at));
        Self::of(gateway, permits, Source::Reader(reader))
    }

    fn of(gateway: &'a Gateway, permits: Vec<&'a Permit>, source: Source) -> Self {
        Self {
            gateway,
            permits: permits.into_iter(),
            source,
            started: Instant::now(),
            bytes: 0,
            charged: 0,
        }
    }

    pub(super) async fn next(&mut self) -> Result<Option<(&'a Permit, Fetched)>, GatewayError> {
        let entry = match &mut self.source {
            Source::Reader(reader) => {
                check_time(self.started)?;
                reader.next().await?
            }
            Source::Arrived(entries) => entries.next(),
        };
        let Some((entry, permit)) = entry.zip(self.permits.next()) else {
            return Ok(None);
        };
        let fetched = Fetched::new(self.gateway, permit.key(), entry, self.charged)?;
        self.charged += fetched.memory.bytes();
        self.bytes += value_bytes(fetched.row.as_ref());
        check_size(self.bytes, FETCHED_BYTES_MAX, "bytes read at once")?;
        Ok(Some((permit, fetched)))
    }
}

/// Runs a command by itself.
pub async fn read_one(database: &Database, command: &Ops) -> Reply {
    let reply = match command.rows.as_slice() {
        [(permit, op)] if !op.needs_time() => {
            database.gateway.get(permit.read()).await.map(|entry| {
                let (_, result) = op.clone().evaluate(entry.map(stored).as_ref(), Timestamp::ZERO);
                command.shape.reply(vec![result])
            })
        }
        _ => Box::pin(read_at_snapshot(database, command)).await,
    };
    reply.unwrap_or_else(|error| error_reply(error, false))
}

async fn read_at_snapshot(database: &Database, command: &Ops) -> Result<Reply, GatewayError> {
    Snapshot::now(database, &[command]).await?.reply(command).await
}

/// The replies of all `commands` at `at`.
pub async fn read_all(
    gateway: &Gateway,
    commands: &[&Ops],
    at: Timestamp,
) -> Result<Vec<Reply>, GatewayError> {
    let mut snapshot = Snapshot::at(gateway, commands, at);
    let mut replies = Vec::with_capacity(commands.len());
    for command in commands {
        replies.push(snapshot.reply(command).await?);
    }
    Ok(replies)
}

/// The replies of the first of `commands`. There may be none. If data is unavailable, also the error for all that remain,
/// because each could wait as long again.
pub async fn read_group(database: &Database, commands: &[&Ops]) -> (Vec<Reply>, Option<Reply>) {
    let mut snapshot = match Snapshot::now(database, commands).await {
        Ok(snapshot) => snapshot,
        Err(error) => return (Vec::new(), Some(error_reply(error, false))),
    };
    let mut replies = Vec::with_capacity(commands.len());
    for command in commands {
        match snapshot.reply(command).await {
            Ok(reply) => replies.push(reply),
            Err(error) => {
                // Any other error can be due to the size or the age of the group.
                let is_final = matches!(
                    kind_of(&error),
                    Some(ErrorKind::Unavailable | ErrorKind::Unreachable)
                );
                return (replies, is_final.then(|| error_reply(error, false)));
            }
        }
        if snapshot.bytes >= GROUP_BYTES {
            break;
        }
    }
    (replies, None)
}

/// Reads the rows of commands ahead of their evaluation, each only once.
struct Snapshot<'a> {
    /// In the order of their first use, as is `slots`.
    rows: Rows<'a>,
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

/// The slots of a [`Snapshot`], and their order.
struct Layout {
    slots: Vec<Slot>,
    order: Vec<usize>,
}

impl Layout {
    /// Also returns the permit for each slot.
    fn of<'a>(commands: &[&'a Ops]) -> (Vec<&'a Permit>, Self) {
        let count = commands.iter().map(|command| command.count()).sum();
        let mut positions: HashMap<&[u8], usize> = HashMap::with_capacity(count);
        let (mut permits, mut slots, mut order) =
            (Vec::with_capacity(count), Vec::with_capacity(count), Vec::with_capacity(count));
        for (permit, _) in commands.iter().copied().flat_map(|command| &command.rows) {
            let position = *positions.entry(&permit.key()[..]).or_insert(slots.len());
            if position == slots.len() {
                permits.push(permit);
                slots.push(Slot::default());
            }
            slots[position].users += 1;
            order.push(position);
        }
        (permits, Self { slots, order })
    }
}

impl<'a> Snapshot<'a> {
    /// At a new timestamp, which it shares with other connections if it can.
    async fn now(database: &'a Database, commands: &[&'a Ops]) -> Result<Self, GatewayError> {
        let (gateway, (permits, layout)) = (&database.gateway, Layout::of(commands));
        let mut ops = commands.iter().flat_map(|command| &command.rows);
        if permits.len() == 1 && !ops.any(|(_, op)| op.needs_time()) {
            // One row is a snapshot by itself.
            return Ok(Self::new(Rows::new(gateway, permits, None), layout, Timestamp::ZERO));
        }
        let keys = permits.iter().map(|permit| permit.key().clone()).collect();
        if let Some((at, entries)) = database.snapshots.read(gateway, keys).await {
            return Ok(Self::new(
                Rows::of(gateway, permits, Source::Arrived(entries.into_iter())),
                layout,
                at,
            ));
        }
        let at = database.now().await?;
        Ok(Self::new(Rows::new(gateway, permits, Some(at)), layout, at))
    }

    fn at(gateway: &'a Gateway, commands: &[&'a Ops], at: Timestamp) -> Self {
        let (permits, layout) = Layout::of(commands);
        Self::new(Rows::new(gateway, permits, Some(at)), layout, at)
    }

    fn new(rows: Rows<'a>, Layout { slots, order }: Layout, at: Timestamp) -> Self {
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
                None => self.rows.next().await?.expect("each slot has a row").1,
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
