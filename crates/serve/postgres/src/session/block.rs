//! Keeps the writes of a transaction in step with its state, and commits or drops them.

use super::halt::{Halt, write_while_connected};
use super::state::Session;
use crate::command::Control;
use crate::frames::Incoming;
use crate::socket::{End, Socket};
use isotherm_gateway::Block;
use isotherm_pgtypes::PgError;
use pgwire::messages::response::TransactionStatus;
use std::time::Duration;
use tokio::time::timeout;

/// The longest time for which a silent client may hold the memory of its writes.
const IDLE_MAX: Duration = Duration::from_secs(600);

impl Session {
    /// Waits for the next message of the client.
    pub async fn receive(&self, socket: &mut Socket) -> Result<Incoming, End> {
        let receiving = socket.receive(self.is_idle());
        if !self.block.as_ref().is_some_and(Block::has_writes) {
            return receiving.await;
        }
        timeout(self.idle_limit(), receiving).await.map_err(|_| End::Abandoned)?
    }

    pub(super) fn idle_limit(&self) -> Duration {
        let chosen = self.state.settings().timeout("idle_in_transaction_session_timeout");
        chosen.map_or(IDLE_MAX, |chosen| chosen.min(IDLE_MAX))
    }

    pub(super) fn open_block(&mut self) -> &mut Block {
        self.block.get_or_insert_with(|| Block::new(self.state.isolation()))
    }

    /// Runs a command for transactions or settings, and returns its tag.
    pub(super) async fn control(
        &mut self,
        control: &Control,
        socket: &mut Socket,
    ) -> Result<&'static str, Halt> {
        let has_failed = self.state.status() == TransactionStatus::Error;
        if let Control::End { commits: true, chains } = control
            && !has_failed
            && (self.is_in_block() || !chains)
        {
            self.commit(socket).await?;
        }
        let applied = self.state.apply(control)?;
        if let Some(warning) = &applied.warning {
            socket.send_notice(warning);
        }
        let savepoints = self.state.savepoints();
        self.portals.keep_savepoints(savepoints, matches!(control, Control::RollbackTo(_)));
        if applied.has_ended {
            self.portals.end_transaction(applied.tag == "COMMIT");
        }
        self.savepoints.truncate(savepoints);
        let not_undone = match (control, &mut self.block, self.savepoints.last()) {
            (Control::RollbackTo(_), Some(block), Some(last)) => block.roll_back_to(*last),
            (Control::End { .. }, ..) => self.roll_back(),
            (Control::Savepoint(_), ..) => {
                let savepoint = self.open_block().savepoint();
                self.savepoints.push(savepoint);
                None
            }
            _ => None,
        };
        match not_undone {
            // An error would hide the first one from the program.
            Some(warning) if has_failed => socket.send_notice(&warning),
            Some(error) => return Err(error.into()),
            None => {}
        }
        Ok(applied.tag)
    }

    /// Commits the statements since the last Sync, unless `BEGIN` has made them part of a longer transaction.
    pub(super) async fn commit_implicit(&mut self, socket: &mut Socket) -> Result<(), Halt> {
        if self.is_in_block() { Ok(()) } else { self.commit(socket).await }
    }

    /// Drops the writes, for a client that expects no error from that.
    pub(super) fn roll_back_with_warning(&mut self, socket: &mut Socket) {
        if let Some(warning) = self.roll_back() {
            socket.send_notice(&warning);
        }
    }

    /// Returns an error if a declaration has changed, which stays so.
    fn roll_back(&mut self) -> Option<PgError> {
        self.block.take().and_then(Block::roll_back)
    }

    /// If this fails, the transaction has ended.
    async fn commit(&mut self, socket: &mut Socket) -> Result<(), Halt> {
        let Some(block) = self.block.take() else { return Ok(()) };
        let committing = Box::pin(self.gateway.commit(block, &self.login.sender));
        let committed = write_while_connected(socket, committing).await;
        if committed.is_err() {
            self.state.abort();
            self.savepoints.clear();
            self.portals.end_transaction(false);
        }
        committed.map(drop)
    }
}
