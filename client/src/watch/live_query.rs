//! Statements whose results follow their rows. A node runs them, because the client has no parser.

use crate::client::Client;
use crate::request::{
    COLLECTED_BYTES_MAX, SILENCE_MAX, error_of, silent, summary_of, unexpected_response, values_of,
};
use crate::retry::Next;
use crate::{ClientError, ErrorKind, QueryResult, QuerySummary, Sql};
use futures::future::BoxFuture;
use isotherm_proto::v1::query_response::Part;
use isotherm_proto::v1::{QueryRequest, QueryResponse};
use isotherm_types::{NodeId, Timestamp};
use prost::Message;
use tokio::time::timeout;
use tonic::Streaming;

/// A statement that follows its rows.
pub struct LiveQuery {
    client: Client,
    request: QueryRequest,
    stream: Option<Stream>,
}

/// The responses of one node.
struct Stream {
    node: NodeId,
    responses: Streaming<QueryResponse>,
    /// The result that is arriving, and its size.
    begun: Option<(QueryResult, usize)>,
}

impl Client {
    /// Creates a live statement. No request is sent before the first call of [`LiveQuery::next`].
    pub fn watch_query(&self, sql: impl Into<Sql>) -> LiveQuery {
        let Sql(request) = sql.into();
        LiveQuery { client: self.clone(), request, stream: None }
    }
}

impl LiveQuery {
    /// The current result at first, and then the next one that is different. Each is exact at its timestamp; those in between
    /// can be left out. If its node fails, another one continues with the current result, which can be the same as the last.
    /// After an error, or after the future was dropped, another call tries again.
    ///
    /// After an error for [unusable rows](ClientError::unusable_rows_at), that call waits until the result or the error is different.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> BoxFuture<'_, Result<QueryResult, ClientError>> {
        Box::pin(async move {
            let (connection, mut attempts) = (self.client.connection.clone(), None);
            loop {
                let error = match self.receive().await {
                    Ok(result) => return Ok(result),
                    Err(error) => error,
                };
                if error.unusable_rows_at().is_some() {
                    return Err(error);
                }
                self.stream = None;
                let attempts = attempts.get_or_insert_with(|| connection.attempts());
                let pause = Next::AfterPause(error.retry_after.unwrap_or_default());
                // A node that reports missing replicas has waited for them already.
                if !matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Busy)
                    || !attempts.again(pause).await
                {
                    return Err(error);
                }
                // The nodes may have new addresses. If this fails, so does the next attempt, with the better message.
                let _ = timeout(attempts.left() / 4, connection.router.refresh_addresses()).await;
            }
        })
    }

    async fn receive(&mut self) -> Result<QueryResult, ClientError> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            closed => closed.insert(Stream::open(&self.client, self.request.clone()).await?),
        };
        loop {
            let message = timeout(SILENCE_MAX, stream.responses.message()).await;
            let message = message.map_err(|_| silent(stream.node))?.map_err(error_of)?;
            match message.ok_or_else(|| silent(stream.node))?.part {
                Some(Part::Failure(failure)) => {
                    return Err(ClientError::of_rows(failure.message, Timestamp(failure.at)));
                }
                Some(part) => {
                    if let Some(result) = stream.add(part)? {
                        return Ok(result);
                    }
                }
                None => {}
            }
        }
    }
}

impl Stream {
    async fn open(client: &Client, request: QueryRequest) -> Result<Self, ClientError> {
        let connection = &client.connection;
        let (node, mut rpc) = connection.attempts().within(connection.any_gateway()).await?;
        // The node plans the statement before it responds, and may wait for a range to do so.
        let opened = timeout(connection.timeout() + SILENCE_MAX, rpc.watch_query(request)).await;
        match opened.map_err(|_| silent(node))? {
            Ok(responses) => Ok(Self { node, responses: responses.into_inner(), begun: None }),
            Err(status) => Err(error_of(status)),
        }
    }

    /// Returns the result that `part` completes.
    fn add(&mut self, part: Part) -> Result<Option<QueryResult>, ClientError> {
        match (part, self.begun.take()) {
            (Part::Header(header), None) => {
                let (at, summary) = (Timestamp(header.at), QuerySummary::default());
                self.begun = Some((
                    QueryResult { at, columns: header.columns, rows: Vec::new(), summary },
                    0,
                ));
            }
            (Part::Rows(rows), Some((mut result, bytes))) if bytes < COLLECTED_BYTES_MAX => {
                let bytes = bytes + rows.encoded_len();
                result.rows.extend(rows.rows.into_iter().map(values_of));
                self.begun = Some((result, bytes));
            }
            (Part::Summary(summary), Some((result, _))) => {
                return Ok(Some(QueryResult { summary: summary_of(summary), ..result }));
            }
            _ => return Err(unexpected_response()),
        }
        Ok(None)
    }
}
