//! Decoding and merging partial aggregates. Long work does not run on the async threads.

use super::read::unexpected_response;
use crate::{ClientError, ErrorKind};
use bytes::Bytes;
use isotherm_aggregate::{Job, JobPartial};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use std::sync::Arc;

/// Larger messages are not decoded on the async threads.
const BYTES_INLINE_MAX: usize = 64 << 10;

/// The sum of the partials so far. Freeing millions of groups takes long, so another thread does that if a query ends early.
#[derive(Default)]
pub(super) struct Merged(pub JobPartial);

impl Drop for Merged {
    fn drop(&mut self) {
        if self.0.is_slow_to_merge() && tokio::runtime::Handle::try_current().is_ok() {
            let partial = std::mem::take(&mut self.0);
            drop(isotherm_task::blocking(move || drop(partial)));
        }
    }
}

/// Runs long work outside of the async threads.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ClientError> {
    let done = isotherm_pacer::run(work).await;
    done.map_err(|e| ClientError::from_source(ErrorKind::Internal, e))
}

/// Merges `other` into `sum`; a large merge runs outside of the async threads.
pub(super) async fn merge(
    sum: &mut JobPartial,
    other: JobPartial,
    query: &Arc<Job>,
) -> Result<(), ClientError> {
    if sum.is_empty() {
        *sum = other;
        return Ok(());
    }
    let (mut merging, query) = (std::mem::take(sum), query.clone());
    let is_large = other.is_slow_to_merge();
    let work = move || merging.merge(other, &query).map(|()| merging);
    let merged = if is_large { off_thread(work).await? } else { work() };
    *sum = merged.map_err(|e| ClientError::from_source(ErrorKind::Invalid, e))?;
    Ok(())
}

/// Decodes the partial of a message, if it has one.
pub(super) async fn read_partial(
    bytes: Bytes,
    query: &Arc<Job>,
) -> Result<Option<JobPartial>, WireError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let (is_large, query) = (bytes.len() > BYTES_INLINE_MAX, query.clone());
    let work = move || JobPartial::decode(&bytes, &query);
    let unexpected = |error: ClientError| WireError::new(Code::Internal, error.message);
    let read = if is_large { off_thread(work).await.map_err(unexpected)? } else { work() };
    read.map(Some).map_err(|_| unexpected(unexpected_response()))
}
