//! Runs statements that arrive together, without a session.

use super::block::{Block, Isolation};
use super::call::{Attempts, Call, Setback, fail};
use super::draft::DRAFT_BYTES_MAX;
use super::options::{WriteOptions, Written};
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::sql::SqlRequest;
use crate::typed::{TypedPage, description};
use futures::future::BoxFuture;
use isotherm_pgtypes::{Datum, SqlState, Type, WireFormat, Zone, decode};
use isotherm_plan::value::Value;
use isotherm_sql::Postgres;
use isotherm_sql::dml::StatementKind;
use isotherm_transport::Principal;

/// A statement, and the values of its parameters.
type Listed = (String, Vec<Value>);

impl Call<'_> {
    /// Reads values as PostgreSQL reads the text of parameters with these `types`.
    fn typed(self, values: &[Value], types: &[Type]) -> Result<Vec<Datum>, GatewayError> {
        if values.len() != types.len() {
            let (given, used) = (values.len(), types.len());
            let why = format!(
                "the number of parameters is {used} in the statement, but {given} in the request"
            );
            return fail(SqlState::UNDEFINED_PARAMETER, why);
        }
        let zone = self.options.zone.as_deref().map_or_else(|| Ok(Zone::default()), Zone::named);
        let zone = zone.map_err(GatewayError::Statement)?;
        let typed = |(value, kind): (&Value, &Type)| match value.to_text() {
            Some(text) => decode(*kind, WireFormat::Text, &text, &zone),
            None => Ok(Datum::NULL),
        };
        values
            .iter()
            .zip(types)
            .map(typed)
            .collect::<Result<_, _>>()
            .map_err(GatewayError::Statement)
    }

    async fn write(
        self,
        (sql, values): &Listed,
        block: Option<&mut Block>,
    ) -> Result<Written, GatewayError> {
        let Call { gateway, options, sender } = self;
        let statement = gateway.prepare_write(sql, Vec::new(), options, sender).await?;
        let _memory = gateway.try_reserve(statement.size_bytes(), 0)?;
        let values = self.typed(values, &statement.description().parameters)?;
        gateway.execute_write(&statement, values, options, block, sender).await
    }

    /// Runs a query to its end. The earlier statements keep `kept` bytes of rows.
    async fn query(
        self,
        (sql, values): &Listed,
        block: &mut Block,
        kept: usize,
    ) -> Result<Written, GatewayError> {
        let Call { gateway, options, sender } = self;
        let request = |types: Vec<Type>, values| SqlRequest {
            sql: sql.clone(),
            namespace: options.namespace.clone(),
            postgres: Some(Postgres {
                zone: options.zone.clone(),
                types: types.into_iter().map(Some).collect(),
                values,
                ..Postgres::default()
            }),
            ..SqlRequest::default()
        };
        let types = match values[..] {
            [] => Vec::new(),
            _ => gateway.describe(request(Vec::new(), None), sender).await?.parameters,
        };
        let values = Some(self.typed(values, &types)?);
        let mut run = gateway.begin_in_block(request(types, values), block, sender).await?;
        let columns = description(run.mode, run.cursor()?).columns;
        let (mut rows, mut memory) = (Vec::new(), gateway.read_memory());
        while let Some(page) = run.next_rows(TypedPage::of).await? {
            if kept + memory.bytes() + page.bytes > DRAFT_BYTES_MAX {
                let why = "the results of the statements are too large: run the query by itself";
                return fail(SqlState::PROGRAM_LIMIT_EXCEEDED, why);
            }
            memory.grow_to(memory.bytes() + page.bytes)?;
            rows.extend(page.rows);
        }
        let notices = run.summary().await?.warnings.into_iter().map(|own| own.message).collect();
        let (count, memory) = (rows.len() as u64, Some(memory));
        let (command, tag) = ("SELECT", format!("SELECT {count}"));
        Ok(Written { command, tag, count, columns, rows, notices, at: None, memory })
    }

    async fn attempt_list(
        self,
        all: &[Listed],
        block: &mut Block,
    ) -> Result<Vec<Written>, Setback> {
        let (mut results, mut kept) = (Vec::<Written>::new(), 0);
        for one in all {
            let written = match StatementKind::of(&one.0) {
                StatementKind::Query => Box::pin(self.query(one, block, kept)).await?,
                _ => self.write(one, Some(&mut *block)).await?,
            };
            kept += written.memory.as_ref().map_or(0, |own| own.bytes());
            if kept > DRAFT_BYTES_MAX {
                let why = "the results of the statements are too large: return fewer rows";
                return Ok(fail(SqlState::PROGRAM_LIMIT_EXCEEDED, why)?);
            }
            results.push(written);
        }
        let at = self.gateway.commit_block(block, &self.options.progress, self.sender).await?;
        results.iter_mut().for_each(|own| own.at = at);
        Ok(results)
    }
}

impl Gateway {
    /// Runs statements as one transaction, which it repeats after a conflict. A single one can run in parts.
    pub fn execute_statements<'a>(
        &'a self,
        statements: Vec<(String, Vec<Value>)>,
        options: &'a WriteOptions,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<Vec<Written>, GatewayError>> {
        Box::pin(async move {
            let call = Call { gateway: self, options, sender };
            match &statements[..] {
                [only] if StatementKind::of(&only.0) != StatementKind::Query => {
                    return Ok(vec![call.write(only, None).await?]);
                }
                [_, _, ..] if options.in_parts => {
                    let why = "only a single statement can run in parts";
                    return fail(SqlState::FEATURE_NOT_SUPPORTED, why);
                }
                _ => {}
            }
            let mut attempts = Attempts::new(self);
            loop {
                let mut block = Block::new(Isolation::RepeatableRead);
                match call.attempt_list(&statements, &mut block).await {
                    Ok(results) => return Ok(results),
                    Err(setback) if block.what_stays(0).is_some() => {
                        return Err(block.failure(setback));
                    }
                    Err(setback) => {
                        drop(block);
                        attempts.again(self, setback).await?;
                    }
                }
            }
        })
    }
}
