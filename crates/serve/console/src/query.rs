//! Runs a SQL statement with the rights of the viewer.
//!
//! The client of the console has the rights of its process. So a statement passes a gateway, which authorizes and audits it
//! as one of the viewer, like the gateway of a node.
//!
//! The request is `{"sql": "…", "live": true}`. The response has a line of JSON for each result, and ends after an error.
//! Empty lines show that the statement is still running.

use crate::json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt, stream};
use isotherm_client::Client;
use isotherm_gateway::Gateway;
use isotherm_gateway::grpc::KvGateway;
use isotherm_net::Peer;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_server::Kv;
use isotherm_proto::v1::query_response::Part;
use isotherm_proto::v1::sql_value::Kind;
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use isotherm_types::limits::SQL_BYTES_MAX;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// Most statements at a time. They run in a process that also serves the cluster.
const STATEMENTS_MAX: usize = 16;
/// Most rows of a result that are sent, and their approximate size.
const ROWS_MAX: usize = 1000;
const ROWS_BYTES_MAX: usize = 2 << 20;
/// A character can take six in JSON.
const REQUEST_BYTES_MAX: usize = 6 * SQL_BYTES_MAX + 64;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A statement whose page reads nothing for this long is ended.
const IDLE_MAX: Duration = Duration::from_secs(60);

pub struct Queries {
    gateway: KvGateway,
    free: Arc<Semaphore>,
}

impl Queries {
    pub fn new(client: Client) -> Self {
        Self {
            gateway: KvGateway::new(Gateway::new(client, IDLE_MAX)),
            free: Arc::new(Semaphore::new(STATEMENTS_MAX)),
        }
    }
}

/// The last line of a statement that has failed. A live query is resumed after a temporary failure.
fn failure_line(status: &Status) -> String {
    let is_temporary =
        matches!(status.code(), Code::Unavailable | Code::ResourceExhausted | Code::Aborted);
    format!("{}\n", json!({"error": status.message(), "is_temporary": is_temporary}))
}

fn refusal(status: StatusCode, why: &str) -> Response {
    let body = format!("{}\n", json!({"error": why}));
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

pub async fn run(State(queries): State<Arc<Queries>>, request: Request) -> Response {
    // A page of another site can send this type only with a permission, which it never gets.
    if request.headers().get(header::CONTENT_TYPE).is_none_or(|kind| kind != "application/json") {
        return refusal(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "send the statement as application/json",
        );
    }
    // Absent without certificates, and in `isotherm console`, whose client has the rights of its user.
    let viewer = request.extensions().get::<(Peer, SocketAddr)>().cloned();
    let viewer = viewer.map(|(peer, address)| Principal::new(peer, address)).unwrap_or_default();
    let body = tokio::time::timeout(
        REQUEST_TIMEOUT,
        axum::body::to_bytes(request.into_body(), REQUEST_BYTES_MAX),
    );
    let asked = body
        .await
        .ok()
        .and_then(Result::ok)
        .and_then(|body| serde_json::from_slice::<Value>(&body).ok());
    let Some((sql, is_live)) =
        asked.as_ref().and_then(|asked| Some((asked["sql"].as_str()?, asked["live"] == true)))
    else {
        let why =
            format!(r#"send {{"sql": "…"}}, with a statement of at most {SQL_BYTES_MAX} bytes"#);
        return refusal(StatusCode::BAD_REQUEST, &why);
    };
    let Ok(place) = queries.free.clone().try_acquire_owned() else {
        let why =
            "too many queries are open at this process: close some, or use the console of another";
        return refusal(StatusCode::SERVICE_UNAVAILABLE, why);
    };
    let mut request = tonic::Request::new(pb::QueryRequest {
        sql: sql.to_owned(),
        ..pb::QueryRequest::default()
    });
    request.extensions_mut().insert(viewer);
    let started = match is_live {
        true => queries.gateway.watch_query(request).await,
        false => queries.gateway.query(request).await,
    };
    let messages = match started {
        Ok(messages) => messages.into_inner().boxed(),
        Err(status) => stream::once(async { Err(status) }).boxed(),
    };
    let lines = lines(messages, is_live).map(move |line| {
        let _counted = &place;
        Ok::<_, Infallible>(line)
    });
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response()
}

/// The messages of one result so far.
#[derive(Default)]
struct Shown {
    header: pb::QueryHeader,
    rows: Vec<String>,
    bytes: usize,
    is_cut: bool,
}

impl Shown {
    fn add(&mut self, row: &pb::QueryRow) {
        self.is_cut |= self.rows.len() == ROWS_MAX || self.bytes > ROWS_BYTES_MAX;
        if !self.is_cut {
            let row = row.values.iter().map(cell).collect::<Value>().to_string();
            self.bytes += row.len();
            self.rows.push(row);
        }
    }

    /// `summary` is unknown if the statement was ended early.
    fn line(&self, summary: Option<pb::QuerySummary>) -> String {
        let warnings = summary.iter().flat_map(|summary| &summary.warnings);
        let warnings: Value = warnings
            .map(|warning| json!({"code": warning.code, "message": warning.message}))
            .collect();
        format!(
            "{{\"at\":{},\"at_ms\":{},\"columns\":{},\"rows\":[{}],\"is_cut\":{},\"warnings\":{warnings}}}\n",
            json::digits(self.header.at),
            Timestamp(self.header.at).physical_ms(),
            json!(self.header.columns),
            self.rows.join(","),
            self.is_cut,
        )
    }
}

/// A value with its kind. Numbers are strings of their exact digits.
fn cell(value: &pb::SqlValue) -> Value {
    match &value.kind {
        None => Value::Null,
        Some(Kind::Boolean(truth)) => json!({"boolean": truth}),
        Some(Kind::Number(digits)) => json!({"number": digits}),
        Some(Kind::Text(text)) => json!({"text": text}),
        Some(Kind::Date(text)) => json!({"date": text}),
        Some(Kind::Timestamp(text)) => json!({"timestamp": text}),
        Some(Kind::Binary(bytes)) => json!({"binary": json::key(bytes)}),
    }
}

/// The lines of the response. Dropping `messages` ends the statement.
fn lines(
    messages: impl Stream<Item = Result<pb::QueryResponse, Status>> + Unpin,
    is_live: bool,
) -> impl Stream<Item = String> {
    stream::unfold(Some((messages, Shown::default())), move |state| async move {
        let (mut messages, mut shown) = state?;
        loop {
            let line = match messages.next().await?.map(|message| message.part) {
                Err(status) => return Some((failure_line(&status), None)),
                Ok(None) => "\n".to_owned(),
                Ok(Some(Part::Summary(summary))) => std::mem::take(&mut shown).line(Some(summary)),
                Ok(Some(Part::Header(header))) => {
                    shown.header = header;
                    continue;
                }
                Ok(Some(Part::Rows(rows))) => {
                    rows.rows.iter().for_each(|row| shown.add(row));
                    // The rest of a large table would be read for nothing.
                    if shown.is_cut && !is_live {
                        return Some((shown.line(None), None));
                    }
                    continue;
                }
            };
            return Some((line, Some((messages, shown))));
        }
    })
}
