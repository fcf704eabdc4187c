//! Describes and starts the statements that have rows.

use super::catalog;
use super::portals::Prepared;
use super::rows::Rows;
use super::state::Session;
use crate::command::Command;
use isotherm_gateway::{Postgres, Schemas, SqlRequest, SqlValue};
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
        schemas: Option<Schemas>,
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
            }),
            schemas: schemas.unwrap_or_else(|| Schemas::new(self.host.declared_tables())),
            ..SqlRequest::default()
        }
    }

    /// Parses a statement, and finds its types.
    pub(super) async fn prepare(
        &self,
        text: &str,
        types: Vec<Option<Type>>,
    ) -> Result<Prepared, PgError> {
        let command = Command::parse(text)?;
        self.state.admit(&command)?;
        let (description, schemas) = match query_of(&command) {
            Some(sql) if isotherm_catalog::concerns(sql) => {
                (catalog::describe(&self.gateway, sql, types).await?, Schemas::default())
            }
            Some(sql) => {
                self.gateway
                    .describe(self.request(sql, types, None, None), &self.login.sender)
                    .await?
            }
            None => {
                let parameters =
                    types.iter().map(|own| own.unwrap_or(Scalar::Text.into())).collect();
                (Description { parameters, columns: Vec::new() }, Schemas::default())
            }
        };
        Ok(Prepared { command, text_bytes: text.len(), description, schemas: Some(schemas) })
    }

    /// `None` for a statement that returns no rows.
    pub(super) fn columns(&self, statement: &Prepared) -> Result<Option<Vec<Column>>, PgError> {
        Ok(match &statement.command {
            Command::Query(_) => Some(statement.description.columns.clone()),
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
    ) -> Result<Rows, PgError> {
        let Prepared { command, description, schemas, .. } = statement;
        if let Command::Show(name) = command {
            return self.show(name.as_deref());
        }
        let sql = query_of(command).ok_or_else(|| {
            SqlState::INVALID_CURSOR_STATE.error("this portal has no rows of its own")
        })?;
        if isotherm_catalog::concerns(sql) {
            let description = match schemas {
                Some(_) => description.clone(),
                None => catalog::describe(&self.gateway, sql, Vec::new()).await?,
            };
            if description.parameters.len() > values.len() {
                return Err(SqlState::UNDEFINED_PARAMETER.error("a simple query has no parameters"));
            }
            return Box::pin(self.ask_catalog(sql, description, values)).await;
        }
        let types = description.parameters.iter().copied().map(Some).collect();
        let request = self.request(sql, types, Some(values), schemas.clone());
        let result = Box::pin(self.gateway.typed_query(request, &self.login.sender)).await?;
        self.state.note_query(result.at);
        // The client would decode the rows by the types that it was told.
        let oid = |column: &Column| column.kind.oid();
        if schemas.is_some()
            && !result.columns.iter().map(oid).eq(description.columns.iter().map(oid))
        {
            return Err(SqlState::FEATURE_NOT_SUPPORTED.error(
                "the types of the result depend on the values of the parameters: cast its columns",
            ));
        }
        Rows::of_query(&self.gateway, result)
    }

    fn show(&self, name: Option<&str>) -> Result<Rows, PgError> {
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
        Rows::of_list(&self.gateway, columns.collect(), rows)
    }
}
