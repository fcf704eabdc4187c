//! Statements in PostgreSQL's dialect: their types are known before they run.

use crate::authorize::Authorized;
use crate::declarations::check_visible;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Now;
use crate::responses::{ResponseSender, ResponseStream, StreamLimits, response_channel};
use crate::sql::{EXPLAIN_COLUMNS, SqlRequest, SqlRun};
use crate::statement_text::{PACER_CHECKPOINT, Text, off_thread};
use isotherm_pgtypes::{Column, Description, PgError, Scalar};
use isotherm_plan::value::Value;
use isotherm_sql::{Context, Cursor, Mode, Planning, Samples};
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use std::sync::Arc;

/// A running statement.
pub struct TypedResult {
    /// The timestamp of all rows.
    pub at: Timestamp,
    /// Their columns.
    pub columns: Vec<Column>,
    /// Dropping it ends the statement. The result is whole only if its [last](TypedPage::is_last) page has arrived.
    pub pages: ResponseStream<TypedPage, PgError>,
}

/// Some rows of a result.
#[derive(Default)]
pub struct TypedPage {
    /// They are not checked against the types yet.
    pub rows: Vec<Vec<Value>>,
    /// Their memory.
    pub bytes: usize,
    /// Whether the statement has ended.
    pub is_last: bool,
    /// The messages of the warnings.
    pub notices: Vec<String>,
}

pub(crate) fn description(mode: Mode, cursor: &Cursor) -> Description {
    let mut description = cursor.description().clone();
    if mode != Mode::Rows {
        description.columns = EXPLAIN_COLUMNS
            .map(|name| Column { name: name.to_owned(), kind: Scalar::Text.into() })
            .into();
    }
    description
}

impl Gateway {
    /// The types of a statement. Its keys can depend on its parameters, so they are authorized only when it runs.
    pub async fn describe(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<Description, GatewayError> {
        let SqlRequest { sql, namespace, postgres, .. } = request;
        Authorized::precheck(&Now, sender)?;
        let tables = self.tables_to_describe().await?;
        let memory = self.tree_memory(&sql, 0).await?;
        let context = Context {
            namespace,
            postgres,
            tables,
            checkpoint: PACER_CHECKPOINT,
            ..Context::default()
        };
        let (statement, memory) = Arc::new(Text { sql, context }).parse(memory).await?;
        check_visible(&statement, sender)?;
        let plan = move || {
            let _memory = memory;
            Ok(match statement.plan(&Samples::default())? {
                Planning::Ready(cursor) => Some(description(statement.mode(), &cursor)),
                Planning::NeedsSamples(_) => None,
            })
        };
        let why = "only a statement on declared tables can be described";
        off_thread(plan).await?.ok_or_else(|| GatewayError::invalid(why))
    }

    /// Starts a statement as [`Self::query`] does.
    pub async fn typed_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<TypedResult, GatewayError> {
        self.typed_result(self.query(request, sender).await?)
    }

    pub(crate) fn typed_result(&self, run: SqlRun) -> Result<TypedResult, GatewayError> {
        let (at, columns) = (run.at(), description(run.mode, run.cursor()?).columns);
        // The front end holds a page too.
        let (responses, pages) =
            response_channel(StreamLimits { messages: 1, ..self.stream_limits() });
        isotherm_task::spawn(async move {
            let sent = tokio::select! {
                sent = send_pages(run, &responses) => sent,
                () = responses.closed() => Ok(()),
            };
            if let Err(error) = sent {
                responses.fail(error).await;
            }
        });
        Ok(TypedResult { at, columns, pages })
    }
}

impl TypedPage {
    /// A page that is not the last.
    pub fn of(rows: Vec<Vec<Value>>) -> Self {
        let values = rows.iter().flatten().map(|value| size_of::<Value>() + value.heap_bytes());
        Self { bytes: size_of_val(&rows[..]) + values.sum::<usize>(), rows, ..Self::default() }
    }
}

async fn send_pages(
    mut run: SqlRun,
    responses: &ResponseSender<TypedPage, PgError>,
) -> Result<(), PgError> {
    let last = loop {
        let Some(page) = run.next_rows(TypedPage::of).await? else { break TypedPage::default() };
        if run.cursor()?.is_done() {
            break page;
        }
        let bytes = page.bytes;
        if !run.send(responses, (page, bytes)).await {
            return Ok(());
        }
    };
    let charge = run.take_page_charge(last.bytes);
    let warnings = run.summary().await?.warnings;
    let (notices, bytes) = (warnings.into_iter().map(|own| own.message).collect(), last.bytes);
    responses.send_charged(TypedPage { is_last: true, notices, ..last }, bytes, charge).await;
    Ok(())
}
