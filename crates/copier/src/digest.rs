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
    let (mut rows, mut sum) = (0, Digest::default());
    for span in spans {
        let functions = format!("digest:{prefix_len}");
        let query = QueryText { functions, ..QueryText::default() };
        let options = AggregateOptions { span: span.clone(), query, at, no_index: true };
        let result = client.aggregate(options).await?.response;
        let digest = match result.groups.first().and_then(|group| group.figures.first()) {
            Some((_, Figure::Number(digits))) => digits.parse().ok(),
            _ => None,
        };
        let missing = || ClientError::new(ErrorKind::Internal, "the cluster computed no digest");
        sum.merge(Digest(digest.ok_or_else(missing)?));
        rows += result.rows;
    }
    Ok((rows, sum))
}
