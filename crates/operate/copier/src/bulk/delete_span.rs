//! Removes the keys of a span, until it is stopped.
//!
//! Values that are written meanwhile are kept. After a stop or an error, the pages in flight are awaited and counted, so that the
//! number of removed keys is exact unless an outcome is unknown.

use isotherm_client::{Client, ClientError, DeleteKind, DeleteProgress};
use isotherm_types::KeyRange;
use std::ops::ControlFlow;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Why a delete ended early.
#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// The caller has stopped it.
    #[error("interrupted: the remaining keys were not removed")]
    Interrupted,
    /// Keys cannot be read or removed.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// The result, also of a delete that ended early.
#[derive(Debug)]
pub struct DeleteOutcome {
    /// Number of keys that existed and were removed.
    pub removed: u64,
    /// Why not all keys were removed.
    pub failure: Option<DeleteError>,
}

/// Removes the keys of `span` until `stop`. Now and then, `on_removed` gets the number of all removed keys.
pub async fn delete_span(
    client: &Client,
    span: KeyRange,
    stop: &CancellationToken,
    mut on_removed: impl FnMut(u64),
) -> DeleteOutcome {
    let (mut progress, (count, mut counted)) = (DeleteProgress::default(), watch::channel(0));
    let mut on_page = |progress: DeleteProgress| {
        count.send_replace(progress.deleted);
        if stop.is_cancelled() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let mut deleting = client.delete_span(span, DeleteKind::Sparing, &mut progress, &mut on_page);
    let ended = loop {
        tokio::select! {
            ended = &mut deleting => break ended,
            Ok(()) = counted.changed() => on_removed(*counted.borrow()),
        }
    };
    drop(deleting);
    on_removed(progress.deleted);
    let failure = match ended {
        Ok(ControlFlow::Continue(())) => None,
        Ok(ControlFlow::Break(())) => Some(DeleteError::Interrupted),
        Err(error) => Some(error.into()),
    };
    DeleteOutcome { removed: progress.deleted, failure }
}
