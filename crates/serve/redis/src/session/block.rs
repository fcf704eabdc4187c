//! What `WATCH` and `MULTI` collect for the next `EXEC`.

use super::block_memory::Reservation;
use super::client::Client;
use crate::command::{Command, SessionCommand};
use crate::data::{Plan, Watched};
use crate::resp::Reply;
use bytes::Bytes;

/// Most memory of a block. The largest bulk transaction fits, with five arguments for each key.
const BYTES_MAX: usize = 12 << 20;
/// Most memory of a block that runs together with other requests.
const GROUPED_BYTES_MAX: usize = 64 << 10;
/// Approximate memory of a parsed argument, without its bytes.
const ARGUMENT_BYTES: usize = 128;
/// Largest reply of a command about the connection.
const SESSION_REPLY_BYTES: usize = 4 << 10;

pub(super) const NOT_IN_MULTI: &str = "ERR Command not allowed inside a transaction";

#[derive(Default)]
pub(super) struct Block {
    pub watched: Watched,
    /// Each with the number of its database.
    pub commands: Vec<(u8, Command)>,
    /// `MULTI` was sent.
    pub is_open: bool,
    /// A command or a `WATCH` was refused, so `EXEC` must run nothing.
    pub has_failed: bool,
    /// The last queued `SELECT`.
    selected: Option<u8>,
    memory: Option<Reservation>,
}

impl Block {
    /// Frees what will not run.
    pub fn fail(&mut self) {
        *self = Self { is_open: self.is_open, has_failed: true, ..Self::default() };
    }

    /// Whether it can run together with other requests of its pipeline. It then no longer counts as memory of blocks, so it must
    /// be small.
    pub fn may_join_group(&self) -> bool {
        self.watched.is_empty()
            && self.memory.as_ref().is_some_and(|memory| memory.bytes() <= GROUPED_BYTES_MAX)
            && !self.commands.iter().any(|(_, command)| matches!(command, Command::Session(_)))
    }

    pub async fn watch(&mut self, client: &Client, keys: &[Bytes]) -> Result<(), Reply> {
        let (database, before) = (client.database(client.selected)?, self.watched.size_bytes());
        self.watched.add(&database, keys).await?;
        self.reserve(client, self.watched.size_bytes() - before)
    }

    /// Adds the `command` that was parsed from `request`.
    pub fn queue(
        &mut self,
        client: &Client,
        request: &[Bytes],
        command: Command,
    ) -> Result<(), Reply> {
        let number = self.selected.unwrap_or(client.selected);
        let mut bytes: usize = request.iter().map(|word| word.len() + ARGUMENT_BYTES).sum();
        match &command {
            Command::Data(data) => Plan::precheck(&client.database(number)?, data)?,
            Command::Reply(reply) => bytes += reply.size_bytes(),
            Command::Session(SessionCommand::Select(next)) => self.selected = Some(*next),
            Command::Session(_) => bytes += SESSION_REPLY_BYTES,
            Command::Span(_) | Command::Script(_) => {}
        }
        if !self.has_failed {
            self.reserve(client, bytes + size_of::<Command>())?;
            self.commands.push((number, command));
        }
        Ok(())
    }

    fn reserve(&mut self, client: &Client, bytes: usize) -> Result<(), Reply> {
        let memory = self
            .memory
            .get_or_insert_with(|| client.shared.blocks.reservation(client.login.user()));
        if memory.bytes() + bytes > BYTES_MAX {
            return Err(Reply::error(format!(
                "ERR the limit is {BYTES_MAX} bytes of queued commands: use smaller transactions"
            )));
        }
        memory.grow(bytes)
    }
}
