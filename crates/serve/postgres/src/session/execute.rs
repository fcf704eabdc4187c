//! Executes a portal.
//!
//! A portal is [spent](PortalState::Spent) while it runs. So after an error or a cancel it cannot go on behind rows that were lost.

use super::halt::{Halt, while_connected};
use super::portals::{Portal, PortalLifetime, PortalState, Prepared, spent};
use super::rows::{ResultRows, Suspended};
use super::state::Session;
use crate::command::Command;
use crate::socket::Socket;
use isotherm_gateway::Block;
use isotherm_pgtypes::{Column, CopyOptions, PgError, RowEncoder, SqlState, WireFormat};
use isotherm_types::metrics as names;
use pgwire::messages::copy::{CopyData, CopyDone, CopyOutResponse};
use pgwire::messages::data::{FieldDescription, NoData, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use std::mem;
use std::sync::Arc;

/// A limit that no result reaches.
pub(super) const ALL_ROWS: u64 = u64::MAX;

pub(super) fn describe_rows(
    socket: &mut Socket,
    columns: Option<&[Column]>,
    formats: &[WireFormat],
) {
    let Some(columns) = columns else { return socket.send(&NoData::new()) };
    let field = |(Column { name, kind }, format): (&Column, &WireFormat)| {
        // The name of a stored field can have the character that ends a name here.
        let name = name.replace('\0', "\u{fffd}");
        FieldDescription::new(name, 0, 0, kind.oid(), kind.size(), kind.modifier(), format.code())
    };
    socket.send(&RowDescription::new(
        columns.iter().zip(formats.iter().cycle()).map(field).collect(),
    ));
}

/// An error in the rows of `RETURNING`. Its own code would tell the client that the statement has had no effect.
fn after_write(halt: Halt, is_committed: bool) -> Halt {
    match halt {
        Halt::Failed(error) if is_committed => SqlState::STATEMENT_COMPLETION_UNKNOWN
            .error(format!("the statement is committed, but its rows cannot be returned: {error}"))
            .into(),
        other => other,
    }
}

impl Session {
    /// Runs a portal until it has ended or has returned `limit` rows. `ends_query` marks the last statement of a simple query.
    pub(super) async fn execute(
        &mut self,
        name: &str,
        limit: u64,
        ends_query: bool,
        socket: &mut Socket,
    ) -> Result<(), Halt> {
        let statement = self.portals.portal(name)?.statement.clone();
        self.state.admit(&statement.command)?;
        let tag = match &statement.command {
            Command::Empty => {
                socket.send(&EmptyQueryResponse::new());
                return Ok(());
            }
            // As in PostgreSQL, nothing interrupts a commit.
            Command::Control(control) => {
                self.portals.portal_mut(name)?.begin(name)?;
                Some(self.control(control, socket).await?.to_owned())
            }
            Command::Write(_) | Command::CopyFrom(_) => {
                self.write(name, &statement, limit, ends_query, socket).await?
            }
            _ => {
                let interrupts = self.interrupts();
                interrupts.around(Box::pin(self.read(name, &statement, limit, socket))).await?
            }
        };
        // A client that has the last tag of its query takes the query for done.
        if ends_query {
            self.commit_implicit(socket).await?;
        }
        match tag {
            Some(tag) => {
                metrics::counter!(names::POSTGRES_STATEMENTS, "outcome" => "ok").increment(1);
                socket.send(&CommandComplete::new(tag));
            }
            None => socket.send(&PortalSuspended::new()),
        }
        Ok(())
    }

    /// Runs a portal that writes. Returns its tag, unless `limit` has suspended it.
    async fn write(
        &mut self,
        name: &str,
        statement: &Prepared,
        limit: u64,
        ends_query: bool,
        socket: &mut Socket,
    ) -> Result<Option<String>, Halt> {
        let mut is_committed = false;
        let portal = self.portals.portal_mut(name)?;
        if !matches!(portal.progress, PortalState::Running(_)) {
            let values = portal.begin(name)?;
            let is_alone = !self.is_in_block()
                && self.block.is_none()
                && if statement.is_simple { ends_query } else { socket.is_sync_next().await? };
            let written = self.run_write(statement, values, is_alone, socket).await?;
            if written.columns.is_empty() {
                return Ok(Some(written.tag));
            }
            is_committed = is_alone;
            if statement.is_simple {
                describe_rows(socket, Some(&written.columns), &[WireFormat::Text]);
            }
            let rows = ResultRows::of_write(&self.gateway, written.columns, written.rows);
            let rows = rows.map_err(|error| after_write(error.into(), is_committed))?;
            let portal = self.portals.portal_mut(name)?;
            (portal.progress, portal.tag) = (PortalState::Running(rows.suspend()), written.tag);
        }
        let formats = self.portals.portal(name)?.formats.clone();
        let sent = self.pass_rows(name, Some(&formats), limit, socket).await;
        let has_ended = sent.map_err(|halt| after_write(halt, is_committed))? < limit;
        let tag = &self.portals.portal(name)?.tag;
        Ok(has_ended.then(|| tag.clone()))
    }

    /// Runs any other portal.
    async fn read(
        &mut self,
        name: &str,
        statement: &Arc<Prepared>,
        limit: u64,
        socket: &mut Socket,
    ) -> Result<Option<String>, Halt> {
        let portal = self.portals.portal(name)?;
        let formats = portal.formats.clone();
        let is_cursor = matches!(portal.progress, PortalState::Running(_));
        Ok(match &statement.command {
            Command::Show(_) => (self.pass_rows(name, Some(&formats), limit, socket).await?
                < limit)
                .then(|| "SHOW".to_owned()),
            command if is_cursor || matches!(command, Command::Query(_)) => {
                let count = self.pass_rows(name, Some(&formats), limit, socket).await?;
                (count < limit).then(|| format!("SELECT {count}"))
            }
            Command::Fetch { name: cursor, count, is_move: false } => {
                self.fetch(name, cursor, *count, limit, socket).await?
            }
            _ => Some(self.run_once(name, statement, socket).await?),
        })
    }

    /// Sends up to `limit` rows of a portal, or skips them without `formats`.
    async fn pass_rows(
        &mut self,
        name: &str,
        formats: Option<&[WireFormat]>,
        limit: u64,
        socket: &mut Socket,
    ) -> Result<u64, Halt> {
        let portal = self.portals.portal_mut(name)?;
        let mut rows = match mem::replace(&mut portal.progress, PortalState::Spent) {
            PortalState::Running(rows) => rows.map(Suspended::resume).transpose()?,
            PortalState::Fetched(_) | PortalState::Spent => return Err(spent(name).into()),
            PortalState::New => {
                let (statement, values) = (portal.statement.clone(), mem::take(&mut portal.values));
                let rows = while_connected(socket, self.start(&statement, values)).await?;
                if statement.is_simple {
                    describe_rows(socket, Some(&rows.columns), &[WireFormat::Text]);
                }
                Some(rows)
            }
        };
        let mut count = 0;
        if let Some(rows) = &mut rows {
            let each =
                formats.map(|all| all.iter().copied().cycle().take(rows.columns.len()).collect());
            let encoder = each.map(|each| {
                RowEncoder::rows(rows.columns.clone(), each, self.state.zone().clone())
            });
            count = rows.send(socket, encoder.as_ref(), limit).await?;
        }
        self.portals.portal_mut(name)?.progress =
            PortalState::Running(rows.and_then(ResultRows::suspend));
        Ok(count)
    }

    /// Runs the portal `name`, which fetches `count` rows from `cursor`. Returns its tag, unless `limit` has suspended it.
    async fn fetch(
        &mut self,
        name: &str,
        cursor: &str,
        count: Option<u64>,
        limit: u64,
        socket: &mut Socket,
    ) -> Result<Option<String>, Halt> {
        let (portal, source) = (self.portals.portal(name)?, self.portals.portal(cursor)?);
        let is_simple = portal.statement.is_simple;
        if count == Some(0) {
            return Err(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE
                .error("a cursor can only scan forward: fetch at least one row")
                .into());
        }
        if source.columns.is_none() || !is_simple && portal.columns != source.columns {
            return Err(SqlState::INVALID_CURSOR_STATE
                .error("the cursor has no rows, or was declared after this FETCH was bound")
                .into());
        }
        // The formats of Bind replace those of DECLARE.
        let formats = if is_simple { source } else { portal }.formats.clone();
        if is_simple {
            describe_rows(socket, source.columns.as_deref(), &formats);
        }
        let before = if let PortalState::Fetched(before) = portal.progress { before } else { 0 };
        let wanted = limit.min(count.unwrap_or(ALL_ROWS) - before);
        let sent = self.pass_rows(cursor, Some(&formats), wanted, socket).await?;
        self.portals.portal_mut(name)?.progress = PortalState::Fetched(before + sent);
        Ok((sent < limit).then(|| format!("FETCH {}", before + sent)))
    }

    /// Runs a command that cannot be suspended, and returns its tag.
    async fn run_once(
        &mut self,
        name: &str,
        statement: &Arc<Prepared>,
        socket: &mut Socket,
    ) -> Result<String, Halt> {
        let values = self.portals.portal_mut(name)?.begin(name)?;
        Ok(match &statement.command {
            Command::Copy { options, .. } => {
                let rows = while_connected(socket, self.start(statement, values)).await?;
                format!("COPY {}", self.copy(rows, options, socket).await?)
            }
            Command::Declare { name, is_binary, is_held, .. } => {
                if !(*is_held || self.is_in_block() || self.is_in_script) {
                    return Err(SqlState::NO_ACTIVE_SQL_TRANSACTION.error("a cursor ends with its transaction: call BEGIN first, or declare it WITH HOLD").into());
                }
                let rows = while_connected(socket, self.start(statement, values)).await?;
                let cursor = Portal {
                    columns: Some(rows.columns.clone()),
                    formats: vec![if *is_binary { WireFormat::Binary } else { WireFormat::Text }],
                    progress: PortalState::Running(rows.suspend()),
                    lifetime: if *is_held {
                        PortalLifetime::IfCommitted
                    } else {
                        PortalLifetime::Transaction
                    },
                    savepoints: self.state.savepoints(),
                    ..Portal::new(statement.clone())
                };
                self.portals.add(name.clone(), cursor)?;
                "DECLARE CURSOR".to_owned()
            }
            Command::Fetch { name, count, .. } => format!(
                "MOVE {}",
                self.pass_rows(name, None, count.unwrap_or(ALL_ROWS), socket).await?
            ),
            other => self.change_state(other, socket)?.to_owned(),
        })
    }

    fn change_state(
        &mut self,
        command: &Command,
        socket: &mut Socket,
    ) -> Result<&'static str, PgError> {
        Ok(match command {
            Command::Close(Some(name)) => {
                self.portals.portal(name)?;
                self.portals.open.remove(name);
                "CLOSE CURSOR"
            }
            Command::Close(None) => {
                self.portals.open.clear();
                "CLOSE CURSOR ALL"
            }
            Command::Deallocate(Some(name)) => {
                self.portals.statement(name)?;
                self.portals.deallocate(name);
                "DEALLOCATE"
            }
            Command::Deallocate(None) => {
                self.portals.deallocate_all();
                "DEALLOCATE ALL"
            }
            Command::DiscardAll => {
                if self.block.as_ref().is_some_and(Block::has_writes) {
                    return Err(SqlState::ACTIVE_SQL_TRANSACTION
                        .error("DISCARD ALL cannot run after a write of its transaction"));
                }
                self.state.discard_all()?;
                self.roll_back_with_warning(socket);
                self.portals.open.clear();
                self.portals.deallocate_all();
                "DISCARD ALL"
            }
            _ => return Err(SqlState::INTERNAL_ERROR.error("a query was taken for a command")),
        })
    }

    /// Clients take each message for one row. So a line of names is a message, but the binary header is a part of the next one.
    async fn copy(
        &self,
        mut rows: ResultRows,
        options: &CopyOptions,
        socket: &mut Socket,
    ) -> Result<u64, Halt> {
        let (format, width) = (options.format(), rows.columns.len());
        let encoder =
            RowEncoder::copy(rows.columns.clone(), options.clone(), self.state.zone().clone());
        let send = |socket: &mut Socket, data: Vec<u8>| {
            if !data.is_empty() {
                socket.send(&CopyData::new(data.into()));
            }
        };
        socket.send(&CopyOutResponse::new(
            format.code() as i8,
            width as i16,
            vec![format.code(); width],
        ));
        match format {
            WireFormat::Text => send(socket, encoder.copy_header()),
            WireFormat::Binary => rows.preamble = encoder.copy_header(),
        }
        let count = rows.send(socket, Some(&encoder), ALL_ROWS).await?;
        send(socket, [rows.preamble, encoder.copy_trailer()].concat());
        socket.send(&CopyDone::new());
        Ok(count)
    }
}
