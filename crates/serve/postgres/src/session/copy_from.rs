//! Receives the rows of `COPY FROM`, and passes them on in pieces.

use super::halt::{Halt, Interrupts, write_while_connected};
use super::state::Session;
use crate::command::CopyFrom;
use crate::socket::{End, Socket};
use isotherm_gateway::{CopyIn, SqlValue, Written};
use isotherm_pgtypes::{CopyReader, Datum, PgError, SqlState};
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::copy::CopyInResponse;
use tokio::time::timeout;

/// The most rows of one piece. Rows of nulls take far more memory than their bytes on the wire.
const PIECE_ROWS: usize = 128;

/// The next whole rows, each with its line.
fn next_rows(reader: &mut CopyReader) -> Result<Vec<(u64, Vec<SqlValue>)>, PgError> {
    let scalar = |datum| match datum {
        Datum::Scalar(value) => Ok(value),
        Datum::Array(_) => Err(SqlState::INTERNAL_ERROR.error("a column has an array")),
    };
    let mut rows = Vec::new();
    while rows.len() < PIECE_ROWS
        && let Some((line, row)) = reader.next_row()?
    {
        rows.push((line, row.into_iter().map(scalar).collect::<Result<_, _>>()?));
    }
    Ok(rows)
}

impl Session {
    pub(super) async fn copy_from(
        &mut self,
        CopyFrom { table, columns, options: layout }: &CopyFrom,
        interrupts: &Interrupts,
        socket: &mut Socket,
    ) -> Result<Written, Halt> {
        let options = self.write_options(self.block.is_none());
        let beginning = self.gateway.begin_copy(table, columns, &options, &self.login.sender);
        let mut sink =
            interrupts.around(write_while_connected(socket, Box::pin(beginning))).await?;
        let reader =
            CopyReader::new(table, sink.columns(), layout.clone(), self.state.zone().clone())?;
        let (code, width) = (layout.format().code(), sink.columns().len());
        socket.send(&CopyInResponse::new(code as i8, width as i16, vec![code; width]));
        let copied = self.receive_rows(&mut sink, reader, interrupts, socket).await;
        let Err(Halt::Failed(error)) = &copied else { return copied };
        if error.state == SqlState::QUERY_CANCELED {
            self.progress.stop();
        }
        match sink.settle().await.map_err(PgError::from) {
            Err(earlier) if earlier.state != SqlState::QUERY_CANCELED => Err(earlier.into()),
            _ => copied,
        }
    }

    async fn receive_rows(
        &mut self,
        sink: &mut CopyIn,
        mut reader: CopyReader,
        interrupts: &Interrupts,
        socket: &mut Socket,
    ) -> Result<Written, Halt> {
        let idle_limit = self.idle_limit();
        let (mut memory, mut is_done) = (self.gateway.read_memory(), false);
        while !is_done {
            let receiving = async {
                let received = timeout(idle_limit, socket.receive_copy()).await;
                received.map_err(|_| End::Abandoned)??.map_err(|(_, error)| Halt::Failed(error))
            };
            match interrupts.around(receiving).await? {
                Message::CopyData(piece) => reader.push(&piece.data),
                Message::CopyDone(_) => {
                    reader.close();
                    is_done = true;
                }
                Message::CopyFail(failure) => {
                    let why = format!("COPY from stdin failed: {}", failure.message);
                    return Err(SqlState::QUERY_CANCELED.error(why).into());
                }
                // A driver sends Sync before it knows that its statement is a COPY.
                _ => continue,
            }
            memory.grow_to(reader.size_bytes().max(memory.bytes())).map_err(PgError::from)?;
            loop {
                let rows = next_rows(&mut reader)?;
                if rows.is_empty() {
                    break;
                }
                let pushing = write_while_connected(socket, sink.push(rows));
                interrupts.around_write(&self.progress, pushing).await?;
            }
        }
        let finishing = write_while_connected(socket, sink.finish(self.block.as_mut()));
        interrupts.around_write(&self.progress, finishing).await
    }
}
