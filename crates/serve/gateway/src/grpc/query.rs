//! `Query` of the public API.

use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::responses::{ResponseSender, ResponseStream, response_channel};
use crate::sql::{SqlRequest, SqlRun, SqlSummary};
use isotherm_net::{Grant, Peer, Role};
use isotherm_pgtypes::Type;
use isotherm_plan::value::{Exact, Time, Value};
use isotherm_proto::internal::QueryTag;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::query_response::Part;
use isotherm_proto::v1::sql_value::Kind;
use isotherm_proto::{QUERY_TAG_HEADER, READABLE_HEADER, TABLES_HEADER};
use isotherm_sql::Warning;
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use prost::Message;
use std::time::Duration;
use tonic::{Request, Status};

pub(super) const KEEP_ALIVE_EVERY: Duration = Duration::from_millis(500);

type Responses = ResponseSender<pb::QueryResponse, Status>;

/// Starts a statement, which ends when the stream is dropped. All errors arrive in the stream.
pub(super) fn start(
    gateway: Gateway,
    request: Request<pb::QueryRequest>,
) -> ResponseStream<pb::QueryResponse, Status> {
    let tag = request.metadata().get_bin(QUERY_TAG_HEADER);
    let tag = tag.and_then(|tag| QueryTag::decode(tag.to_bytes().ok()?).ok()).unwrap_or_default();
    let tables =
        request.metadata().get(TABLES_HEADER).and_then(|own| own.to_str().ok()?.parse().ok());
    let (sender, request) = (sender_of(&request), request.into_inner());
    let (responses, stream) = response_channel(gateway.stream_limits());
    isotherm_task::spawn(async move {
        let sent = tokio::select! {
            sent = send_all(&gateway, (request, tables), &sender, tag, &responses) => sent,
            () = keep_alive(&responses) => Ok(()),
        };
        if let Err(error) = sent {
            responses.fail(error.into()).await;
        }
    });
    stream
}

/// A process that runs a statement for a user with grants has only those.
fn sender_of(request: &Request<pb::QueryRequest>) -> Principal {
    let sender = Principal::of(request);
    let prefixes = request.metadata().get_all_bin(READABLE_HEADER);
    let prefixes = prefixes.iter().filter_map(|own| own.to_bytes().ok());
    let grants =
        Vec::from_iter(prefixes.map(|own| Grant { prefix: own.to_vec(), may_write: false }));
    match sender.peer().zip(sender.address()) {
        Some((peer, address)) if peer.role == Role::Node && !grants.is_empty() => {
            Principal::new(Peer { grants: Some(grants.into()), ..peer.clone() }, address)
        }
        _ => sender,
    }
}

/// Returns when the client is gone.
async fn keep_alive(responses: &Responses) {
    while tokio::time::timeout(KEEP_ALIVE_EVERY, responses.closed()).await.is_err() {
        responses.try_send(pb::QueryResponse::default());
    }
}

fn sized(part: Part) -> (pb::QueryResponse, usize) {
    let message = pb::QueryResponse { part: Some(part) };
    let bytes = message.encoded_len();
    (message, bytes)
}

async fn send_all(
    gateway: &Gateway,
    (request, tables): (pb::QueryRequest, Option<u64>),
    sender: &Principal,
    tag: QueryTag,
    responses: &Responses,
) -> Result<(), GatewayError> {
    let request = SqlRequest { tables, ..sql_request(request)? };
    let mut run = gateway.tagged_query(request, sender, tag.into()).await?;
    let mut next = Some(header(&run));
    while let Some(part) = next {
        if !run.send(responses, sized(part)).await {
            return Ok(());
        }
        next = run.next_rows(rows).await?;
    }
    let (message, bytes) = sized(summary(run.summary().await?));
    responses.send(message, bytes).await;
    Ok(())
}

pub(super) fn sql_request(request: pb::QueryRequest) -> Result<SqlRequest, GatewayError> {
    let pb::QueryRequest { sql, parameters, at, no_index, timeout_ms } = request;
    let (at, timeout) = (at.map(Timestamp), timeout_ms.map(Duration::from_millis));
    let parameters = parameters_of(parameters)?;
    Ok(SqlRequest { sql, parameters, at, no_index, timeout, ..SqlRequest::default() })
}

pub(super) fn header(run: &SqlRun) -> Part {
    let name = |kind: &Option<Type>| kind.map(|own| own.to_string()).unwrap_or_default();
    let types = run.column_types().iter().map(name).collect();
    Part::Header(pb::QueryHeader { at: run.at().get(), columns: run.columns().to_vec(), types })
}

pub(super) fn summary(SqlSummary { warnings, rows_read, ranges }: SqlSummary) -> Part {
    let warning = |Warning { code, message, count, .. }| pb::QueryWarning {
        code: code.to_owned(),
        message,
        count,
    };
    Part::Summary(pb::QuerySummary {
        warnings: warnings.into_iter().map(warning).collect(),
        rows_read,
        ranges,
    })
}

pub(super) fn parameters_of(values: Vec<pb::SqlValue>) -> Result<Vec<Value>, GatewayError> {
    let parameter = |(number, value): (usize, pb::SqlValue)| {
        value_of(value).map_err(|expected| {
            GatewayError::invalid(format!("the parameter ${number} is not {expected}"))
        })
    };
    (1..).zip(values).map(parameter).collect()
}

/// The error describes what the text of the value should have been.
pub(super) fn value_of(value: pb::SqlValue) -> Result<Value, &'static str> {
    let (value, expected) = match value.kind {
        None => return Ok(Value::Null),
        Some(Kind::Boolean(truth)) => return Ok(Value::Bool(truth)),
        Some(Kind::Text(text)) => return Ok(Value::Text(text.into())),
        Some(Kind::Binary(bytes)) => return Ok(Value::text(bytes)),
        Some(Kind::Number(text)) => {
            (Exact::parse(text.as_bytes()).map(Value::Number), "a number such as -12.5")
        }
        Some(Kind::Date(text)) => {
            (Time::parse_date(text.as_bytes()).map(Value::Time), "a date such as 2026-03-01")
        }
        Some(Kind::Timestamp(text)) => {
            let time = Time::parse(text.as_bytes()).and_then(|time| Time::of_micros(time.micros()));
            (time.map(Value::Time), "a time such as 2026-03-01T12:30:00Z")
        }
    };
    value.ok_or(expected)
}

pub(super) fn rows(rows: Vec<Vec<Value>>) -> Part {
    Part::Rows(pb::QueryRows { rows: rows.into_iter().map(row_of).collect() })
}

pub(super) fn row_of(values: Vec<Value>) -> pb::QueryRow {
    let kind = |value: Value| {
        Some(match value {
            Value::Null | Value::Invalid => return None,
            Value::Bool(truth) => Kind::Boolean(truth),
            Value::Number(number) => Kind::Number(number.to_string()),
            Value::Time(time) if time.is_date() => Kind::Date(time.to_string()),
            Value::Time(time) => Kind::Timestamp(time.to_string()),
            Value::Text(text) => String::from_utf8(text.into())
                .map_or_else(|error| Kind::Binary(error.into_bytes().into()), Kind::Text),
        })
    };
    pb::QueryRow {
        values: values.into_iter().map(|value| pb::SqlValue { kind: kind(value) }).collect(),
    }
}
