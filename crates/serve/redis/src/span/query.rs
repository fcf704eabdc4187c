//! `ISO.QUERY`. Tables and `_key` are Redis keys, so no statement can name a row of another database.

use super::totals::{REPLY_BYTES_MAX, TIME_MAX, number};
use crate::data::{Database, error_reply};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::{GatewayError, SqlRequest, SqlValue};
use isotherm_types::Timestamp;
use tokio::time::timeout;

pub(super) async fn run(
    database: &Database,
    sql: String,
    parameters: Vec<Bytes>,
    at: Option<Timestamp>,
) -> Result<Reply, Reply> {
    // Arguments have no types. Text converts where another type is needed, and keeps a key such as `007` intact.
    let parameters = parameters.into_iter().map(SqlValue::Text).collect();
    let request = SqlRequest {
        sql,
        parameters,
        at,
        namespace: database.prefix.clone(),
        ..SqlRequest::default()
    };
    timeout(TIME_MAX, collect(database, request)).await.map_err(|_| {
        Reply::error(format!(
            "ERR the query was not complete after {TIME_MAX:?}: read fewer keys, or use `isotherm sql`"
        ))
    })?
}

async fn collect(database: &Database, request: SqlRequest) -> Result<Reply, Reply> {
    let gateway = &database.gateway;
    let mut run = gateway.query(request, &database.sender).await.map_err(failed)?;
    let (mut rows, mut memory) = (Vec::new(), gateway.read_memory());
    while let Some(more) = run.next_rows(arrays).await.map_err(failed)? {
        let bytes: usize = more.iter().map(Reply::size_bytes).sum();
        if memory.bytes() + bytes > REPLY_BYTES_MAX {
            return Err(Reply::error(format!(
                "ERR the rows would exceed {} MiB: add LIMIT, or use `isotherm sql`",
                REPLY_BYTES_MAX >> 20
            )));
        }
        memory.grow_to(memory.bytes() + bytes).map_err(failed)?;
        rows.extend(more);
    }
    let (at, columns) = (run.at(), run.columns().iter().cloned().map(Reply::bulk).collect());
    let summary = run.summary().await.map_err(failed)?;
    let warnings = summary.warnings.into_iter().map(|warning| {
        Reply::Map(vec![
            (Reply::bulk("code"), Reply::bulk(warning.code)),
            (Reply::bulk("message"), Reply::bulk(warning.message)),
            number("count", warning.count),
        ])
    });
    Ok(Reply::Map(vec![
        (Reply::bulk("columns"), Reply::Array(columns)),
        (Reply::bulk("rows"), Reply::Array(rows)),
        (Reply::bulk("warnings"), Reply::Array(warnings.collect())),
        number("rows_read", summary.rows_read),
        number("at", at.get()),
    ]))
}

fn arrays(rows: Vec<Vec<SqlValue>>) -> Vec<Reply> {
    let string = |value: &SqlValue| value.to_text().map_or(Reply::Null, Reply::Bulk);
    rows.into_iter().map(|row| Reply::Array(row.iter().map(string).collect())).collect()
}

fn failed(mut error: GatewayError) -> Reply {
    // The mark under the place of a syntax error means nothing within one line, and the first line names that place.
    if let GatewayError::Statement(error) = &mut error
        && error.message.ends_with('^')
        && let Some(end) = error.message.find('\n')
    {
        error.message.truncate(end);
    }
    error_reply(error, false)
}
