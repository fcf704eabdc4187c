//! `scan`: prints the rows of a span.

use super::at::ReadTime;
use super::{client, hash, limit_step, span};
use crate::args::{Global, Scan};
use crate::failure::Failure;
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use isotherm_client::{Entry, ScanOptions};
use serde_json::{Map, Value};
use std::time::Instant;

pub async fn run(global: &Global, args: Scan) -> Result<(), Failure> {
    let (client, started) = (client(global)?, Instant::now());
    let span = span(global, &args.span)?;
    let read_time = ReadTime::resolve(&client, args.at).await?;
    let Some(span) = span else { return Ok(()) };
    let options = ScanOptions {
        span,
        limit: args.limit,
        reverse: args.reverse,
        keys_only: args.keys_only,
        at: read_time.at(),
        ..ScanOptions::default()
    };
    let mut scan = client.scan(options);
    loop {
        limit_step(global, &client, started);
        let page = match scan.next_entries().await {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(()),
            Err(error) => return Err(read_time.failure(&client, error).await),
        };
        for (key, row) in page.entries {
            print(global, &key, &row, args.keys_only)?;
        }
    }
}

fn print(global: &Global, key: &[u8], row: &Entry, keys_only: bool) -> Result<(), Failure> {
    let encoding = global.encoding();
    match global.plain() {
        OutputFormat::Json => {
            let mut object = describe(encoding, row, keys_only);
            encoding.field(&mut object, "key", key);
            output::json(&Value::from(object))
        }
        OutputFormat::Table if keys_only => output::values(encoding, &[key]),
        OutputFormat::Table => hash::print_row(encoding, key, row.kind, &row.value),
    }
}

/// The JSON of a row, without its key.
pub fn describe(encoding: Encoding, row: &Entry, keys_only: bool) -> Map<String, Value> {
    let mut object = Map::new();
    if !keys_only {
        encoding.field(&mut object, "value", &row.value);
    }
    hash::describe(&mut object, encoding, row.kind, (!keys_only).then_some(&row.value[..]));
    object.insert("ts".to_owned(), output::digits(row.ts.get()));
    object.extend(row.expires_at.map(|at| ("expires_at".to_owned(), output::digits(at.get()))));
    object
}
