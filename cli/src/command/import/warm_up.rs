//! Leaves the columns of imported records in the memory of the nodes, so that the first total is fast.

use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, KeyRange, ScanOptions};
use serde_json::{Map, Value};
use std::time::Duration;

/// Nodes do not cache fewer rows.
pub const ROWS_MIN: u64 = 1024;
const TIME_MIN: Duration = Duration::from_secs(1);

/// Takes at most as long as the import `took`, because the prefix may have far more rows than that has added. What was read
/// by then stays cached. A failure only makes the first total slower.
pub async fn run(client: &Client, prefix: &[u8], took: Duration) {
    tokio::select! {
        _ = tokio::time::timeout(took.max(TIME_MIN), sum_any_field(client, KeyRange::prefix(prefix))) => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

/// A total of one field caches the other usual ones too.
async fn sum_any_field(client: &Client, span: KeyRange) -> Option<()> {
    let first = client
        .scan(ScanOptions { span: span.clone(), limit: Some(1), ..ScanOptions::default() })
        .collect()
        .await
        .ok()?;
    let record: Map<String, Value> = serde_json::from_slice(&first.first()?.1.value).ok()?;
    let (name, _) = record.iter().min_by_key(|(_, value)| value.to_string().len())?;
    let query = QueryText {
        functions: "sum".to_owned(),
        value: format!("json:[\"{name}\"]"),
        ..QueryText::default()
    };
    client
        .aggregate(AggregateOptions { span, query, ..AggregateOptions::default() })
        .await
        .ok()
        .map(drop)
}
