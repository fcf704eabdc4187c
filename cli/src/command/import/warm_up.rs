//! Leaves the columns of imported records in the memory of the nodes, so that the first total is fast.

use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, Client, KeyRange};
use std::time::Duration;

/// Nodes do not cache fewer rows.
pub const ROWS_MIN: u64 = 1024;
const TIME_MIN: Duration = Duration::from_secs(1);

/// Caches the columns. It takes at most as long as the import `took`, because the prefix may have far more rows than the
/// import has added. What was read by then stays cached. A failure only makes the first total slower.
pub async fn run(client: &Client, prefix: &[u8], took: Duration) {
    tokio::select! {
        _ = tokio::time::timeout(took.max(TIME_MIN), cache_usual_fields(client, KeyRange::prefix(prefix))) => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

/// Nodes take a total of the field with the empty name as the request to cache the usual fields.
async fn cache_usual_fields(client: &Client, span: KeyRange) -> Option<()> {
    let query = QueryText {
        functions: "sum".to_owned(),
        value: r#"try:json:[""]"#.to_owned(),
        ..QueryText::default()
    };
    client
        .aggregate(AggregateOptions { span, query, ..AggregateOptions::default() })
        .await
        .ok()
        .map(drop)
}
