//! Runs a SQL statement with the rights of the viewer.
//!
//! The client of the console has the rights of its process. So a statement is first authorized and audited as one of the viewer.
//! Then a node runs it, within its memory: this process may be a member of the meta service. Only `SHOW TABLES` runs here,
//! because its result depends on the rights. In the `isotherm console` of a limited user the node knows those, and runs it too.
//!
//! The request is `{"sql": "…", "live": true}`. The response has a line of JSON for each result, and ends after an error.
//! Only an error of a live statement that has a timestamp takes the place of a result.
//! Empty lines show that the statement is still running.

use crate::json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::{Stream, StreamExt, stream};
use isotherm_client::{Client, ClientError, ErrorKind, QueryStream, Refresh, Sql, SqlValue};
use isotherm_gateway::{GatewayError, TableSearch, authorize_statement};
use isotherm_net::Peer;
use isotherm_transport::Principal;
use isotherm_types::limits::SQL_BYTES_MAX;
use isotherm_types::{KeyRange, Timestamp};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Most statements at a time.
const STATEMENTS_MAX: usize = 16;
/// Most rows of a result that are sent, and their approximate size.
const ROWS_MAX: usize = 1000;
const ROWS_BYTES_MAX: usize = 2 << 20;
/// A character can take six in JSON.
const REQUEST_BYTES_MAX: usize = 6 * SQL_BYTES_MAX + 64;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A later row can show that the first ones are wrong, so rows that are not shown are read for this long.
const REST_TIMEOUT: Duration = Duration::from_secs(1);
const KEEP_ALIVE_EVERY: Duration = Duration::from_millis(500);

pub struct Queries {
    client: Client,
    free: Arc<Semaphore>,
}

impl Queries {
    pub fn new(client: Client) -> Self {
        Self { client, free: Arc::new(Semaphore::new(STATEMENTS_MAX)) }
    }
}

/// The last line of a statement that has failed. A live query is resumed after a temporary failure.
fn failure_line(error: &GatewayError) -> String {
    let is_temporary = matches!(error, GatewayError::Failed(error)
        if matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Unreachable | ErrorKind::Busy));
    format!("{}\n", json!({"error": error.to_string(), "is_temporary": is_temporary}))
}

fn refusal(status: StatusCode, why: &str) -> Response {
    let body = format!("{}\n", json!({"error": why}));
    (status, [(header::CONTENT_TYPE, "application/json")], body).into_response()
}

pub async fn run(State(queries): State<Arc<Queries>>, request: Request) -> Response {
    // A page of another site can send this type only with a permission, which it never gets.
    let kind = request.headers().get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()?.split(';').next());
    if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
        return refusal(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "send the statement as application/json",
        );
    }
    // Absent without certificates, and in `isotherm console`, whose client has the rights of its user.
    let viewer = request.extensions().get::<(Peer, SocketAddr)>().cloned();
    let viewer = viewer.map(|(peer, address)| Principal::new(peer, address)).unwrap_or_default();
    let body =
        timeout(REQUEST_TIMEOUT, axum::body::to_bytes(request.into_body(), REQUEST_BYTES_MAX));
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
    let user = viewer.peer().map(|peer| peer.name.clone());
    let (client, sql) = (queries.client.for_user(user), sql.to_owned());
    let statement = Statement {
        refresh: Refresh::new(client.clone()),
        client,
        sql,
        viewer,
        is_live,
        last: None,
    };
    let lines = lines(statement).map(move |line| {
        let _counted = &place;
        Ok::<_, Infallible>(line)
    });
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(lines)).into_response()
}

/// What is shown of one result.
#[derive(Default)]
struct Shown {
    at: Timestamp,
    columns: Vec<String>,
    rows: Vec<String>,
    bytes: usize,
    is_cut: bool,
    /// The statement was not read to its end, so it could still have failed.
    is_unchecked: bool,
    /// Codes and messages.
    warnings: Vec<(String, String)>,
    /// Why a live statement has no result at this time.
    error: Option<String>,
}

impl Shown {
    fn of_tables(search: &TableSearch, at: Timestamp) -> Self {
        let columns = TableSearch::COLUMNS.map(str::to_owned).into();
        let mut shown = Self { at, columns, ..Self::default() };
        for (name, prefix) in search.tables() {
            let prefix =
                str::from_utf8(prefix).map_or(SqlValue::Binary(prefix.clone()), SqlValue::from);
            shown.add(&[SqlValue::Text(name), prefix]);
        }
        shown.warnings.extend(search.warning().map(|one| (one.code.to_owned(), one.message)));
        shown
    }

    fn add(&mut self, row: &[SqlValue]) {
        self.is_cut |= self.rows.len() == ROWS_MAX || self.bytes > ROWS_BYTES_MAX;
        if !self.is_cut {
            let row = row.iter().map(cell).collect::<Value>().to_string();
            self.bytes += row.len();
            self.rows.push(row);
        }
    }

    fn says_the_same(&self, other: &Self) -> bool {
        (&self.columns, &self.rows, self.is_cut) == (&other.columns, &other.rows, other.is_cut)
            && (self.is_unchecked, &self.error) == (other.is_unchecked, &other.error)
            && self.warnings == other.warnings
    }

    fn line(&self) -> String {
        if let Some(error) = &self.error {
            let (at, at_ms) = (json::digits(self.at.get()), self.at.physical_ms());
            return format!("{{\"at\":{at},\"at_ms\":{at_ms},\"error\":{}}}\n", json!(error));
        }
        let warnings = self.warnings.iter();
        let warnings: Value =
            warnings.map(|(code, message)| json!({"code": code, "message": message})).collect();
        format!(
            "{{\"at\":{},\"at_ms\":{},\"columns\":{},\"rows\":[{}],\"is_cut\":{},\"is_unchecked\":{},\"warnings\":{warnings}}}\n",
            json::digits(self.at.get()),
            self.at.physical_ms(),
            json!(self.columns),
            self.rows.join(","),
            self.is_cut,
            self.is_unchecked,
        )
    }
}

/// A value with its kind. Numbers are strings of their exact digits.
fn cell(value: &SqlValue) -> Value {
    match value {
        SqlValue::Bool(truth) => json!({"boolean": truth}),
        SqlValue::Number(digits) => json!({"number": digits}),
        SqlValue::Text(text) => json!({"text": text}),
        SqlValue::Date(text) => json!({"date": text}),
        SqlValue::Timestamp(text) => json!({"timestamp": text}),
        other => other.as_bytes().map_or(Value::Null, |bytes| json!({"binary": json::key(bytes)})),
    }
}

/// A statement of a viewer. A live one is repeated here and not by a node, because each run has to be authorized.
struct Statement {
    client: Client,
    sql: String,
    viewer: Principal,
    refresh: Refresh,
    is_live: bool,
    last: Option<Shown>,
}

impl Statement {
    async fn run(&mut self) -> Result<Shown, GatewayError> {
        let (began, at) = (Instant::now(), self.client.timestamp().await?);
        let (mut parsed, declared) =
            authorize_statement(&self.client, self.sql.clone(), at, &self.viewer).await?;
        let search = parsed.table_search().filter(|_| declared.is_some());
        let tables = search.map(|all| Shown::of_tables(all, at));
        let spans = parsed.spans();
        // All grants might not fit into a request, and none would mean all keys.
        let readable = self.viewer.grants().map(|all| {
            let needed = all.iter().filter(|own| parsed.touches(&KeyRange::prefix(&own.prefix)));
            needed.chain(all.first()).map(|own| own.prefix.clone()).collect()
        });
        drop(parsed);
        self.client = self.client.for_reader_of(readable);
        let shown = match tables {
            Some(tables) => tables,
            None => self.ask_a_node(at, declared).await?,
        };
        self.refresh.note(&spans, at, began.elapsed());
        Ok(shown)
    }

    async fn ask_a_node(
        &mut self,
        at: Timestamp,
        declared: Option<u64>,
    ) -> Result<Shown, GatewayError> {
        let client =
            declared.map_or_else(|| self.client.clone(), |own| self.client.with_tables(own));
        // A mistake in the text shows in the first plan. Any other can be corrected in the rows.
        let error = match client.query_stream(Sql::new(&self.sql).at(at)).await {
            Err(error) if self.last.is_none() => return Err(error.into()),
            Err(error) => error,
            Ok(result) => match self.read(result).await {
                Ok(shown) => return Ok(shown),
                Err(error) => error,
            },
        };
        if self.is_live && error.kind == ErrorKind::Invalid {
            return Ok(Shown { at, error: Some(error.message), ..Shown::default() });
        }
        Err(error.into())
    }

    async fn read(&mut self, mut result: QueryStream) -> Result<Shown, ClientError> {
        let at = result.at();
        let mut shown = Shown { at, columns: result.columns().to_vec(), ..Shown::default() };
        while !shown.is_cut
            && let Some(rows) = result.next_rows().await?
        {
            rows.iter().for_each(|row| shown.add(row));
        }
        // A live statement would read in vain again, and its pauses grow with the time that it takes.
        if self.last.as_ref().is_none_or(|last| !last.is_unchecked) {
            let rest = async {
                while result.next_rows().await?.is_some() {}
                Ok::<_, ClientError>(())
            };
            // That other rows are unavailable does not make the shown ones wrong.
            if let Ok(Err(error)) = timeout(REST_TIMEOUT, rest).await
                && error.kind == ErrorKind::Invalid
            {
                return Err(error);
            }
        }
        shown.is_unchecked = result.summary().is_none();
        let warnings = result.summary().into_iter().flat_map(|summary| summary.warnings.clone());
        shown.warnings = warnings.map(|one| (one.code, one.message)).collect();
        Ok(shown)
    }

    /// The line of the first result, or of the next one that is different.
    async fn next_line(&mut self) -> Result<String, GatewayError> {
        loop {
            self.refresh.wait().await;
            let shown = self.run().await?;
            if !self.last.as_ref().is_some_and(|last| last.says_the_same(&shown)) {
                return Ok(self.last.insert(shown).line());
            }
        }
    }
}

/// The lines of the response. Dropping them ends the statement.
fn lines(statement: Statement) -> impl Stream<Item = String> {
    let results = stream::unfold(Some(statement), move |statement| async move {
        let mut statement = statement?;
        Some(match statement.next_line().await {
            Ok(line) => (line, statement.is_live.then_some(statement)),
            Err(error) => (failure_line(&error), None),
        })
    });
    stream::unfold(results.boxed(), |mut results| async move {
        let line = timeout(KEEP_ALIVE_EVERY, results.next()).await;
        Some((line.unwrap_or_else(|_| Some("\n".to_owned()))?, results))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_with_another_message_in_its_warning_is_sent() {
        let warned = |message: &str| Shown {
            warnings: vec![("omitted_tables".to_owned(), message.to_owned())],
            ..Shown::default()
        };
        assert!(warned("the first 7").says_the_same(&warned("the first 7")));
        assert!(!warned("the first 7").says_the_same(&warned("the first 8")));
    }
}
