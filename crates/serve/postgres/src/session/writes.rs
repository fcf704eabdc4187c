//! Runs the statements that write.

use super::halt::{Halt, Interrupts, write_while_connected};
use super::portals::Prepared;
use super::state::Session;
use crate::command::Command;
use crate::socket::Socket;
use isotherm_gateway::Written;
use isotherm_pgtypes::{Datum, PgError, SqlState};

impl Session {
    /// A statement that `is_alone` in its transaction commits by itself, and is repeated after a conflict. Others join the block.
    pub(super) async fn run_write(
        &mut self,
        statement: &Prepared,
        values: Vec<Datum>,
        is_alone: bool,
        socket: &mut Socket,
    ) -> Result<Written, Halt> {
        self.state.admit_write()?;
        self.progress.reset();
        let interrupts = self.interrupts();
        if !is_alone {
            if self.state.keeps_snapshot() {
                interrupts.around(Box::pin(async { Ok(self.take_snapshot().await?) })).await?;
            }
            self.open_block();
        }
        let written = match &statement.command {
            Command::CopyFrom(copy) => Box::pin(self.copy_from(copy, &interrupts, socket)).await,
            _ => self.change(statement, values, &interrupts, socket).await,
        };
        let mut written = written.map_err(|halt| match halt {
            Halt::Failed(error) => self.with_progress(error).into(),
            ended => ended,
        })?;
        let level = self.state.settings().get("client_min_messages");
        for notice in written.notices.drain(..).filter(|_| !matches!(level, "warning" | "error")) {
            socket.send_notice(&SqlState::SUCCESSFUL_COMPLETION.error(notice));
        }
        Ok(written)
    }

    async fn change(
        &mut self,
        statement: &Prepared,
        values: Vec<Datum>,
        interrupts: &Interrupts,
        socket: &mut Socket,
    ) -> Result<Written, Halt> {
        let options = self.write_options(self.block.is_none());
        let (gateway, sender) = (&self.gateway, &self.login.sender);
        let simple;
        let prepared = match (&statement.write, &statement.command) {
            (Some(prepared), _) => prepared,
            (None, Command::Write(sql)) => {
                let preparing = Box::pin(gateway.prepare_write(sql, Vec::new(), &options, sender));
                simple = interrupts.around(write_while_connected(socket, preparing)).await?;
                if !simple.description().parameters.is_empty() {
                    let why = "a simple query has no parameters";
                    return Err(SqlState::UNDEFINED_PARAMETER.error(why).into());
                }
                &simple
            }
            _ => {
                return Err(SqlState::INTERNAL_ERROR
                    .error("a command was taken for a write")
                    .into());
            }
        };
        let block = self.block.as_mut();
        let writing = Box::pin(gateway.execute_write(prepared, values, &options, block, sender));
        interrupts.around_write(&self.progress, write_while_connected(socket, writing)).await
    }

    /// Says what stays of a statement that has failed.
    fn with_progress(&self, mut error: PgError) -> PgError {
        if let Some(note) =
            self.progress.note().filter(|note| !error.message.contains(note.as_str()))
        {
            error.message = format!("{}; {note}", error.message);
        }
        error
    }
}
