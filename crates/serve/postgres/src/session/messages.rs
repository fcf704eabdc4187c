//! The simple and the extended protocol.

use super::execute::{ALL_ROWS, describe_rows};
use super::halt::{Halt, while_connected};
use super::portals::{Portal, Prepared};
use super::state::Session;
use crate::command::{Command, split};
use crate::socket::{End, Socket};
use isotherm_pgtypes::{Datum, PgError, SqlState, Type, WireFormat, decode};
use isotherm_types::metrics as names;
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::data::ParameterDescription;
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Parse, ParseComplete, TARGET_TYPE_BYTE_PORTAL as PORTAL,
    TARGET_TYPE_BYTE_STATEMENT as STATEMENT,
};
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery};
use pgwire::messages::simplequery::MESSAGE_TYPE_BYTE_QUERY as QUERY;
use pgwire::messages::startup::ParameterStatus;

/// With these OIDs a client leaves the type of a parameter to the server.
const UNKNOWN_OIDS: [u32; 2] = [0, 705];

/// Reads the codes of formats: one for all of `count` values, or one for each.
fn formats(codes: &[i16], count: usize) -> Result<Vec<WireFormat>, PgError> {
    match codes.len() {
        0 => Ok(vec![WireFormat::Text]),
        given if given == 1 || given == count => {
            codes.iter().copied().map(WireFormat::of_code).collect()
        }
        given => Err(SqlState::PROTOCOL_VIOLATION
            .error(format!("Bind has {given} formats for {count} values"))),
    }
}

fn declared_type(oid: u32) -> Result<Option<Type>, PgError> {
    match Type::of_oid(oid) {
        None if !UNKNOWN_OIDS.contains(&oid) => Err(SqlState::FEATURE_NOT_SUPPORTED.error(format!("a parameter has the type with the OID {oid}, which is not supported: pass it as text"))),
        known => Ok(known),
    }
}

impl Session {
    /// Ends an implicit transaction, and tells the client that it may send its next statement.
    pub fn ready(&mut self, socket: &mut Socket) {
        self.state.sync();
        if !self.is_in_block() {
            self.portals.end_transaction(!self.has_failed);
        }
        (self.has_failed, self.is_in_script) = (false, false);
        for (name, value) in self.state.take_reports() {
            socket.send(&ParameterStatus::new(name, value));
        }
        socket.send(&ReadyForQuery::new(self.state.status()));
    }

    /// Responds to a message, or to the tag of one that could not be read.
    pub async fn handle(
        &mut self,
        message: Result<Message, (u8, PgError)>,
        socket: &mut Socket,
    ) -> Result<(), End> {
        let is_sync = matches!(message, Ok(Message::Sync(_)));
        if self.has_failed && !is_sync {
            return Ok(());
        }
        let is_last = is_sync || matches!(message, Ok(Message::Query(_)) | Err((QUERY, _)));
        let is_awaited = is_last || matches!(message, Ok(Message::Flush(_)));
        let mut handled = match message {
            Ok(Message::Sync(_) | Message::Flush(_)) => Ok(()),
            // A client may have sent these before it learned that its COPY FROM has failed.
            Ok(Message::CopyData(_) | Message::CopyDone(_) | Message::CopyFail(_)) => Ok(()),
            Ok(Message::Execute(execute)) => {
                let limit = u64::try_from(execute.max_rows).ok().filter(|rows| *rows > 0);
                let name = execute.name.unwrap_or_default();
                Box::pin(self.execute(&name, limit.unwrap_or(ALL_ROWS), false, socket)).await
            }
            Ok(Message::Query(query)) => Box::pin(self.simple_query(&query.query, socket)).await,
            Ok(other) => self.interrupts().around(Box::pin(self.extended(other, socket))).await,
            Err((_, error)) => Err(error.into()),
        };
        if is_last && handled.is_ok() {
            handled = self.commit_implicit(socket).await;
        }
        match handled {
            Ok(()) => {}
            Err(Halt::Ended(end)) => return Err(end),
            Err(Halt::Failed(error)) => self.fail(&error, socket),
        }
        if is_last {
            self.ready(socket);
        }
        self.portals.settle(self.state.size_bytes());
        if is_awaited || self.has_failed {
            self.cancel = None;
            socket.flush().await
        } else {
            socket.flush_if_full().await
        }
    }

    fn fail(&mut self, error: &PgError, socket: &mut Socket) {
        metrics::counter!(names::POSTGRES_STATEMENTS, "outcome" => "error").increment(1);
        tracing::debug!(code = error.state.0, why = ?error.message, "PostgreSQL statement failed");
        self.state.fail();
        (self.has_failed, self.started) = (true, None);
        if !self.is_in_block() {
            self.roll_back_with_warning(socket);
        }
        socket.send_error(error);
    }

    async fn simple_query(&mut self, text: &str, socket: &mut Socket) -> Result<(), Halt> {
        self.portals.deallocate("");
        let statements = split(text)?;
        self.is_in_script = statements.len() > 1;
        if statements.is_empty() {
            socket.send(&EmptyQueryResponse::new());
        }
        for (at, text) in statements.iter().enumerate() {
            let statement = Prepared::simple(Command::parse(text)?, text);
            // This takes no reservation, or a client that has reached its limit could not send DEALLOCATE.
            self.portals.open.insert(String::new(), Portal::new(statement.into()));
            let done = self.execute("", ALL_ROWS, at + 1 == statements.len(), socket).await;
            self.portals.open.remove("");
            done?;
            socket.flush_if_full().await?;
        }
        Ok(())
    }

    async fn extended(&mut self, message: Message, socket: &mut Socket) -> Result<(), Halt> {
        match message {
            Message::Parse(parse) => {
                let is_executed = socket.executes_unnamed_next();
                while_connected(socket, self.parse(parse, is_executed)).await?;
                socket.send(&ParseComplete::new());
            }
            Message::Bind(bind) => {
                self.bind(bind)?;
                socket.send(&BindComplete::new());
            }
            Message::Describe(target) if target.target_type == STATEMENT => {
                let statement = self.portals.statement(&target.name.unwrap_or_default())?;
                let columns = self.columns(&statement)?;
                let oids = statement.description.parameters.iter().map(|kind| kind.oid());
                socket.send(&ParameterDescription::new(oids.collect()));
                describe_rows(socket, columns.as_deref(), &[WireFormat::Text]);
            }
            Message::Describe(target) if target.target_type == PORTAL => {
                let portal = self.portals.portal(&target.name.unwrap_or_default())?;
                describe_rows(socket, portal.columns.as_deref(), &portal.formats);
            }
            Message::Close(target) if target.target_type == STATEMENT => {
                self.portals.deallocate(&target.name.unwrap_or_default());
                socket.send(&CloseComplete::new());
            }
            Message::Close(target) if target.target_type == PORTAL => {
                self.portals.open.remove(&target.name.unwrap_or_default());
                socket.send(&CloseComplete::new());
            }
            _ => {
                return Err(SqlState::PROTOCOL_VIOLATION
                    .error("this message is not expected here")
                    .into());
            }
        }
        Ok(())
    }

    async fn parse(&mut self, parse: Parse, is_executed: bool) -> Result<(), PgError> {
        let name = parse.name.unwrap_or_default();
        if name.is_empty() {
            self.portals.deallocate("");
        }
        let text = match split(&parse.query)?[..] {
            [] => "",
            [one] => one,
            _ => {
                return Err(SqlState::SYNTAX_ERROR
                    .error("a prepared statement has only one command: send them one by one"));
            }
        };
        let may_have_parameters = !parse.type_oids.is_empty() || text.contains('$');
        let statement = if is_executed && name.is_empty() && !may_have_parameters {
            self.prepare_and_start(text).await?
        } else {
            let types = parse.type_oids.into_iter().map(declared_type).collect::<Result<_, _>>()?;
            self.prepare(text, types).await?
        };
        self.portals.prepare(name, statement)
    }

    fn bind(&mut self, bind: Bind) -> Result<(), PgError> {
        let statement = self.portals.statement(&bind.statement_name.unwrap_or_default())?;
        self.state.admit(&statement.command)?;
        let (types, given) = (&statement.description.parameters, bind.parameters.len());
        if types.len() != given {
            return Err(SqlState::PROTOCOL_VIOLATION.error(format!(
                "the statement has {} parameters, but Bind has {given}",
                types.len()
            )));
        }
        let (mut values, codes) = (Vec::new(), formats(&bind.parameter_format_codes, given)?);
        for ((kind, format), bytes) in types.iter().zip(codes.iter().cycle()).zip(&bind.parameters)
        {
            let value = bytes
                .as_ref()
                .map_or(Ok(Datum::NULL), |bytes| decode(*kind, *format, bytes, self.state.zone()));
            values.push(value.map_err(|error| {
                error.state.error(format!("parameter ${}: {error}", values.len() + 1))
            })?);
        }
        let columns = self.columns(&statement)?;
        let formats = match &columns {
            Some(columns) => formats(&bind.result_column_format_codes, columns.len())?,
            None => vec![WireFormat::Text],
        };
        let portal = Portal {
            values,
            columns,
            formats,
            savepoints: self.state.savepoints(),
            ..Portal::new(statement)
        };
        self.portals.add(bind.portal_name.unwrap_or_default(), portal)
    }
}
