//! What the cluster has in a span: the number of rows, and their digest.

use crate::Result;
use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{AggregateOptions, Client, ClientError, ErrorKind};
use isotherm_types::{KeyRange, Timestamp};

/// Computes the number of rows in `span` at `at`, and their digest without the first `prefix_len` bytes of the keys.
pub async fn digest(
    client: &Client,
    span: &KeyRange,
    at: Option<Timestamp>,
    prefix_len: usize,
) -> Result<(u64, String)> {
    let functions = format!("digest:{prefix_len}");
    let query = QueryText { functions, ..QueryText::default() };
    let options = AggregateOptions { span: span.clone(), query, at, no_index: true };
    let result = client.aggregate(options).await?.response;
    match result.groups.first().and_then(|group| group.figures.first()) {
        Some((_, Figure::Number(digits))) => Ok((result.rows, digits.clone())),
        _ => Err(ClientError::new(ErrorKind::Internal, "the cluster computed no digest").into()),
    }
}
