//! `Execute` of the public API.

use super::admission::AdmittedCall;
use super::lists::check_count;
use super::query::{KEEP_ALIVE_EVERY, parameters_of, row_of};
use super::refusal::{Effect, invalid, of_statement};
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::request::Now;
use crate::responses::{ResponseSender, response_channel};
use crate::{Progress, WRITE_BYTES_MAX, WriteOptions, Written, split_statements};
use futures::StreamExt;
use futures::stream::BoxStream;
use isotherm_client::{has_met_overload, with_caller};
use isotherm_plan::value::Value;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::execute_response::Part;
use isotherm_transport::Principal;
use isotherm_types::limits::{EXECUTE_STATEMENTS_MAX, REQUEST_BYTES_MAX, SQL_PAGE_BYTES};
use prost::Message;
use std::mem::take;
use tonic::{Request, Status};

pub(super) type Results = BoxStream<'static, Result<pb::ExecuteResponse, Status>>;
type Statement = (String, Vec<Value>);
type Responses = ResponseSender<pb::ExecuteResponse, Ended>;

/// The error at the end of a stream.
struct Ended(Status);

/// This is how a stream ends that is not read, or lacks memory. Its statements may be committed by then.
impl From<GatewayError> for Ended {
    fn from(error: GatewayError) -> Self {
        Self(of_statement(error, Effect::Unknown))
    }
}

/// Starts the statements, which end when the stream is dropped.
pub(super) fn start(
    gateway: Gateway,
    mut request: Request<pb::ExecuteRequest>,
) -> Result<Results, Status> {
    let (sender, call) = (Principal::of(&request), AdmittedCall::take(&mut request)?);
    Authorized::precheck(&Now, &sender)?;
    check_count(request.get_ref().encoded_len(), REQUEST_BYTES_MAX, "bytes")?;
    let pb::ExecuteRequest { statements, in_parts } = request.into_inner();
    let statements = statements_of(statements)?;
    let (responses, stream) = response_channel(gateway.stream_limits());
    isotherm_task::spawn(with_caller(call.origin.clone(), call.deadline, async move {
        let options = WriteOptions { in_parts, ..WriteOptions::default() };
        let outcome = tokio::select! {
            outcome = gateway.execute_statements(statements, &options, &sender) => outcome,
            () = report_progress(&responses, &options.progress) => return,
        };
        call.note_end(outcome.is_err() && has_met_overload());
        match outcome {
            Ok(results) => {
                send_results(&responses, results).await;
            }
            Err(error) => {
                let has_effects = options.progress.has_effects();
                let earlier = if has_effects { Effect::Partial } else { Effect::None };
                responses.fail(Ended(of_statement(error, earlier))).await;
            }
        }
    }));
    Ok(stream.map(|message| message.map_err(|Ended(status)| status)).boxed())
}

fn statements_of(given: Vec<pb::ExecuteStatement>) -> Result<Vec<Statement>, Status> {
    let mut statements = Vec::new();
    for pb::ExecuteStatement { sql, parameters } in given {
        check_count(sql.len(), WRITE_BYTES_MAX, "bytes in one text")?;
        let (texts, mut parameters) = (split_statements(&sql), parameters_of(parameters)?);
        if texts.is_empty() {
            return Err(invalid("a text has no statement"));
        }
        if texts.len() > 1 && !parameters.is_empty() {
            return Err(invalid("a text with parameters has one statement: send each by itself"));
        }
        check_count(statements.len() + texts.len(), EXECUTE_STATEMENTS_MAX, "statements")?;
        statements.extend(texts.into_iter().map(|text| (text.to_owned(), take(&mut parameters))));
    }
    if statements.is_empty() {
        return Err(invalid("the request is empty: give at least one statement"));
    }
    Ok(statements)
}

/// Returns when the client is gone.
async fn report_progress(responses: &Responses, progress: &Progress) {
    let mut reported = 0;
    while tokio::time::timeout(KEEP_ALIVE_EVERY, responses.closed()).await.is_err() {
        let rows = progress.rows();
        let part = (rows > reported).then_some(Part::Progress(rows));
        responses.try_send(pb::ExecuteResponse { part });
        reported = rows;
    }
}

/// `None`: the client is gone.
async fn send_results(responses: &Responses, results: Vec<Written>) -> Option<()> {
    for Written { command, count, columns, rows, at, memory: _memory, .. } in results {
        if !columns.is_empty() {
            let types = columns.iter().map(|column| column.kind.to_string()).collect();
            let columns = columns.into_iter().map(|column| column.name).collect();
            let at = at.unwrap_or_default().get();
            send(responses, Part::Header(pb::QueryHeader { at, columns, types })).await?;
        }
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            let (mut page, mut bytes) = (pb::QueryRows::default(), 0);
            while bytes < SQL_PAGE_BYTES
                && let Some(row) = rows.next()
            {
                let row = row_of(row);
                bytes += row.encoded_len() + 4;
                page.rows.push(row);
            }
            send(responses, Part::Rows(page)).await?;
        }
        send(responses, Part::Done(pb::StatementDone { command: command.to_owned(), count }))
            .await?;
    }
    send(responses, Part::Committed(true)).await
}

async fn send(responses: &Responses, part: Part) -> Option<()> {
    let message = pb::ExecuteResponse { part: Some(part) };
    let bytes = message.encoded_len();
    responses.send(message, bytes).await.then_some(())
}
