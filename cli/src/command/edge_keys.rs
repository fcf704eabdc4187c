//! The first and the last keys of a span, which commands look at before they remove or overwrite it.

use crate::args::Global;
use isotherm_client::{Client, ClientError, ScanOptions};
use isotherm_types::{Key, KeyRange};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edge {
    First,
    Last,
}

/// Up to `count` keys at one edge of `span`, the outermost first.
pub async fn edge_keys(
    client: &Client,
    span: &KeyRange,
    edge: Edge,
    count: u64,
) -> Result<Vec<Key>, ClientError> {
    let options = ScanOptions {
        span: span.clone(),
        limit: Some(count),
        reverse: edge == Edge::Last,
        keys_only: true,
        ..ScanOptions::default()
    };
    let rows = Box::pin(client.scan(options).collect()).await?;
    Ok(rows.into_iter().map(|(key, _)| key).collect())
}

/// A key in quotes, for messages.
pub fn quoted(global: &Global, key: &[u8]) -> String {
    let text = global.encoding().plain(key, true);
    // Such a text is in quotes already.
    if text.starts_with("b\"") { text } else { format!("{text:?}") }
}
