//! Sends results: pieces that are complete at about the same time are merged into one.

use crate::limits::{GATHER, INLINE_BYTES_MAX, PIECES_BYTES_MAX};
use crate::results::{Folded, Piece};
use crate::{QueryError, ResultSink, Results};
use isotherm_aggregate::Query;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;

/// Sends pieces as they are completed, until the channel is closed or the caller is gone.
pub async fn send_all<E: Send + 'static>(
    mut completed: mpsc::Receiver<Piece<E>>,
    aggregate: &Arc<Query>,
    sink: &impl ResultSink<E>,
) {
    while let Some(first) = completed.recv().await {
        let mut bytes = size_bytes(&first, sink);
        let mut gathered = vec![first];
        let until = Instant::now() + GATHER;
        while bytes < PIECES_BYTES_MAX
            && let Ok(Some(more)) = tokio::time::timeout_at(until.into(), completed.recv()).await
        {
            bytes += size_bytes(&more, sink);
            gathered.push(more);
        }
        let aggregate = aggregate.clone();
        let merge = move || Results::merge(gathered, &aggregate);
        let merged = if bytes > INLINE_BYTES_MAX { blocking(merge).await } else { merge() };
        let is_connected = match merged {
            Ok(results) => sink.send(results).await,
            Err(error) => {
                sink.fail(error).await;
                false
            }
        };
        if !is_connected {
            return;
        }
    }
}

/// Approximate size of a piece in memory, which is an upper bound of its encoded size.
fn size_bytes<E>(piece: &Piece<E>, sink: &impl ResultSink<E>) -> usize {
    64 + match &piece.result {
        Ok(Folded { covered, partial, .. }) => {
            covered.start().len() + covered.end().len() + partial.size_bytes()
        }
        Err(error) => sink.refusal_bytes(error),
    }
}

/// Runs long work outside of the async threads.
pub async fn blocking<T: Send + 'static, E: Send + 'static>(
    work: impl FnOnce() -> Result<T, QueryError<E>> + Send + 'static,
) -> Result<T, QueryError<E>> {
    let done = isotherm_task::blocking(work).await;
    done.unwrap_or_else(|e| Err(QueryError::Internal(e.to_string())))
}
