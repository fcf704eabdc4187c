//! Decoding and merging partial aggregates. Long work does not run on the async threads, and the memory of
//! the merged groups counts toward a budget that several aggregates share.

use super::read::unexpected_response;
use crate::{ClientError, ErrorKind};
use bytes::Bytes;
use isotherm_aggregate::{AggregateError, Job, JobPartial};
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Larger messages are not decoded on the async threads.
const BYTES_INLINE_MAX: usize = 64 << 10;

/// The memory that an aggregate has taken from the shared budget.
pub(super) struct Memory {
    pub shared: Option<Arc<Semaphore>>,
    pub taken: Option<OwnedSemaphorePermit>,
}

impl Memory {
    /// Takes more memory, up to `bytes` in total.
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), ClientError> {
        let Some(shared) = &self.shared else { return Ok(()) };
        let taken = self.taken.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let missing = u32::try_from(bytes.saturating_sub(taken)).unwrap_or(u32::MAX);
        if missing == 0 {
            return Ok(());
        }
        let more = shared.clone().try_acquire_many_owned(missing).map_err(|_| {
            let message = "the groups of the aggregates of this node take too much memory together: \
                           try again later, or group by less";
            ClientError::new(ErrorKind::Busy, message)
        })?;
        match &mut self.taken {
            Some(taken) => taken.merge(more),
            None => self.taken = Some(more),
        }
        Ok(())
    }
}

/// Runs long work outside of the async threads.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ClientError> {
    let done = isotherm_task::blocking(work).await;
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

/// The partial of a message.
pub(super) enum Read {
    Nothing,
    Partial(JobPartial),
    /// The partial was computed by older rules than requested.
    Older,
}

/// Decodes the partial of a message.
pub(super) async fn read_partial(bytes: Bytes, query: &Arc<Job>) -> Result<Read, WireError> {
    if bytes.is_empty() {
        return Ok(Read::Nothing);
    }
    let (is_large, query) = (bytes.len() > BYTES_INLINE_MAX, query.clone());
    let work = move || JobPartial::decode(&bytes, &query);
    let unexpected = |error: ClientError| WireError::new(Code::Internal, error.message);
    let read = if is_large { off_thread(work).await.map_err(unexpected)? } else { work() };
    match read {
        Ok(partial) => Ok(Read::Partial(partial)),
        Err(AggregateError::OlderRules) => Ok(Read::Older),
        Err(_) => Err(unexpected(unexpected_response())),
    }
}
