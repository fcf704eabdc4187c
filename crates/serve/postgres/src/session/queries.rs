//! Describes and starts the statements that have rows.

use super::catalog;
use super::portals::Prepared;
use super::rows::ResultRows;
use super::state::Session;
use crate::command::Command;
use crate::socket::STALE_STATEMENT;
use isotherm_gateway::request::Now;
use isotherm_gateway::{Authorized, Postgres, SqlRequest, SqlValue};
use isotherm_pgtypes::{Column, Datum, Description, PgError, Scalar, SqlState, Type};

fn query_of(command: &Command) -> Option<&str> {
    match command {
        Command::Query(query) | Command::Copy { query, .. } | Command::Declare { query, .. } => {
            Some(query)
        }
        _ => None,
    }
}

impl Session {
    fn request(
        &self,
        sql: &str,
        types: Vec<Option<Type>>,
        values: Option<Vec<Datum>>,
    ) -> SqlRequest {
        SqlRequest {
            sql: sql.to_owned(),
            at: self.state.snapshot(),
            namespace: self.login.namespace.clone(),
            postgres: Some(Postgres {
                zone: self.state.zone().planned(),
                began: self.state.began(),
                types,
                values,
                is_source: false,
            }),
            ..SqlRequest::default()
        }
    }

    /// As in PostgreSQL, the first query of a transaction fixes its snapshot, even if it is only prepared or reads the catalog.
    pub(super) async fn take_snapshot(&mut self) -> Result<(), PgError> {
        if self.state.keeps_snapshot() && self.state.snapshot().is_none() {
            self.state.note_query(
                self.gateway.timestamp(Authorized::new(Now, &self.login.sender)?).await?,
            );
        }
        Ok(())
    }

    /// Parses a statement, and finds its types.
    pub(super) async fn prepare(
        &mut self,
        text: &str,
        types: Vec<Option<Type>>,
    ) -> Result<Prepared, PgError> {
        let command = Command::parse(text)?;
        self.state.admit(&command)?;
        let mut write = None;
        let description = if let Command::Write(sql) = &command {
            let options = self.write_options(true);
            let preparing = self.gateway.prepare_write(sql, types, &options, &self.login.sender);
            write.insert(Box::pin(preparing).await?).description().clone()
        } else if let Some(sql) = query_of(&command) {
            self.take_snapshot().await?;
            match isotherm_pgcatalog::concerns(sql) {
                true => catalog::describe(&self.gateway, &self.login.sender, sql, types).await?,
                false => {
                    let (gateway, sender) = (&self.gateway, &self.login.sender);
                    let describing = gateway.describe(self.request(sql, types, None), sender);
                    let describing = Box::pin(gateway.account(sender).scope(describing));
                    gateway.listed(sql, sender, describing).await?
                }
            }
        } else {
            let parameters = types.iter().map(|own| own.unwrap_or(Scalar::Text.into())).collect();
            Description { parameters, columns: Vec::new() }
        };
        Ok(Prepared { command, text_bytes: text.len(), description, is_simple: false, write })
    }

    /// Prepares a statement without parameters whose Execute has arrived. A query starts now, as a simple one would, so that it
    /// is planned only once.
    pub(super) async fn prepare_and_start(&mut self, text: &str) -> Result<Prepared, PgError> {
        let command = Command::parse(text)?;
        // Functions of the catalog have effects, which must not come before a Bind that fails.
        if !matches!(&command, Command::Query(sql) if !isotherm_pgcatalog::concerns(sql)) {
            return self.prepare(text, Vec::new()).await;
        }
        self.state.admit(&command)?;
        // The Bind replaces that portal, and this statement may need its memory.
        self.portals.open.remove("");
        let mut statement = Prepared::simple(command, text);
        let rows = self.start(&statement, Vec::new()).await?;
        (statement.description.columns, statement.is_simple) = (rows.columns.clone(), false);
        self.started = Some(rows.into());
        Ok(statement)
    }

    /// The columns of a statement; `None` if it returns no rows.
    pub(super) fn columns(&self, statement: &Prepared) -> Result<Option<Vec<Column>>, PgError> {
        Ok(match &statement.command {
            Command::Query(_) => Some(statement.description.columns.clone()),
            Command::Write(_) => {
                Some(statement.description.columns.clone()).filter(|columns| !columns.is_empty())
            }
            Command::Show(name) => Some(self.show(name.as_deref())?.columns),
            Command::Fetch { name, is_move: false, .. } => {
                self.portals.open.get(name).and_then(|cursor| cursor.columns.clone())
            }
            _ => None,
        })
    }

    /// Takes the snapshot of a statement, and begins to read.
    pub(super) async fn start(
        &mut self,
        statement: &Prepared,
        values: Vec<Datum>,
    ) -> Result<ResultRows, PgError> {
        if let Some(rows) = self.started.take() {
            return Ok(*rows);
        }
        let Prepared { command, description, is_simple, .. } = statement;
        if let Command::Show(name) = command {
            return self.show(name.as_deref());
        }
        let sql = query_of(command).ok_or_else(|| {
            SqlState::INVALID_CURSOR_STATE.error("this portal has no rows of its own")
        })?;
        self.take_snapshot().await?;
        if isotherm_pgcatalog::concerns(sql) {
            let description = match is_simple {
                false => description.clone(),
                true => {
                    catalog::describe(&self.gateway, &self.login.sender, sql, Vec::new()).await?
                }
            };
            if description.parameters.len() > values.len() {
                return Err(SqlState::UNDEFINED_PARAMETER.error("a simple query has no parameters"));
            }
            let (gateway, sender) = (self.gateway.clone(), self.login.sender.clone());
            let asking = Box::pin(self.ask_catalog(sql, description, values));
            return gateway.listed(sql, &sender, asking).await;
        }
        let types = description.parameters.iter().copied().map(Some).collect();
        let request = self.request(sql, types, Some(values));
        // What a transaction reads matters at its commit, if it may write later.
        if !self.state.is_read_only() && (self.is_in_block() || self.state.keeps_snapshot()) {
            self.open_block();
        }
        let (gateway, sender) = (&self.gateway, &self.login.sender);
        let result = match &mut self.block {
            Some(block) => Box::pin(gateway.query_in_block(request, block, sender)).await?,
            None => Box::pin(gateway.typed_query(request, sender)).await?,
        };
        self.state.note_query(result.at);
        // The client would decode the rows by the types that it was told.
        let [told, found] = [&description.columns, &result.columns]
            .map(|all| all.iter().map(|own| (&own.name, own.kind.oid())));
        if !is_simple && matches!(command, Command::Query(_)) && !told.eq(found) {
            return Err(SqlState::FEATURE_NOT_SUPPORTED.error(STALE_STATEMENT));
        }
        ResultRows::of_query(&self.gateway, result)
    }

    fn show(&self, name: Option<&str>) -> Result<ResultRows, PgError> {
        let text = |text: String| Datum::from(SqlValue::text(text));
        let (names, rows) = match name.map(|name| self.state.show(name)).transpose()? {
            Some((name, value)) => (vec![name], vec![vec![text(value)]]),
            None => {
                let rows = self
                    .state
                    .all()
                    .into_iter()
                    .map(|(name, value)| vec![text(name), text(value), Datum::NULL]);
                (["name", "setting", "description"].map(str::to_owned).into(), rows.collect())
            }
        };
        let columns = names.into_iter().map(|name| Column { name, kind: Scalar::Text.into() });
        ResultRows::of_list(&self.gateway, columns.collect(), rows)
    }
}
