//! What the cluster has in some spans: the number of rows, and their digest.

use crate::Result;
use isotherm_client::aggregate::{Digest, Figure, QueryText};
use isotherm_client::{AggregateOptions, Client, ClientError, ErrorKind};
use isotherm_types::{KeyRange, Timestamp};

/// Computes the number of rows in `spans` at `at`, and their digest without the first `prefix_len` bytes of the keys.
///
/// The spans must not overlap. They are read one after the other, and all ranges of a span at once. Without `at` each
/// span is read at the present.
pub async fn digest(
    client: &Client,
    spans: &[KeyRange],
    at: Option<Timestamp>,
    prefix_len: usize,
) -> Result<(u64, Digest)> {
    let (rows, sum, _) = digest_with_timestamps(client, spans, at, prefix_len).await?;
    Ok((rows, sum))
}

/// Like [`digest`], and also returns the timestamp at which each span was read.
pub(crate) async fn digest_with_timestamps(
    client: &Client,
    spans: &[KeyRange],
    at: Option<Timestamp>,
    prefix_len: usize,
) -> Result<(u64, Digest, Vec<Timestamp>)> {
    let (mut rows, mut sum, mut read_at) = (0, Digest::default(), Vec::new());
    for span in spans {
        let functions = format!("digest:{prefix_len}");
        let query = QueryText { functions, ..QueryText::default() };
        let options = AggregateOptions { span: span.clone(), query, at, no_index: true };
        let aggregated = client.aggregate(options).await?;
        read_at.push(aggregated.at);
        let result = aggregated.response;
        let digest = match result.groups.first().and_then(|group| group.figures.first()) {
            Some((_, Figure::Number(digits))) => digits.parse().ok(),
            _ => None,
        };
        let missing = || ClientError::new(ErrorKind::Internal, "the cluster computed no digest");
        sum.merge(Digest(digest.ok_or_else(missing)?));
        rows += result.rows;
    }
    Ok((rows, sum, read_at))
}
