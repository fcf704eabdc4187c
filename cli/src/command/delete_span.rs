//! `delete --prefix` and `delete --all`: removes the keys of a span, with a progress bar.

use super::import::bar;
use crate::failure::{Failure, UNEXPECTED};
use isotherm_client::Client;
use isotherm_copier::bulk::{self, DeleteError};
use isotherm_types::KeyRange;
use tokio_util::sync::CancellationToken;

/// The result, also of a delete that ended early.
pub struct Outcome {
    /// Number of keys that existed and were removed.
    pub removed: u64,
    /// Why not all keys were removed.
    pub failure: Option<Failure>,
}

/// Removes the keys of `span` until `stop`.
pub async fn delete_span(client: &Client, span: KeyRange, stop: &CancellationToken) -> Outcome {
    let bar = bar(None, "keys removed");
    let outcome = bulk::delete_span(client, span, stop, |removed| bar.set_position(removed)).await;
    bar.finish_and_clear();
    Outcome { removed: outcome.removed, failure: outcome.failure.map(Failure::from) }
}

impl From<DeleteError> for Failure {
    fn from(error: DeleteError) -> Self {
        match error {
            DeleteError::Interrupted => Self::new(UNEXPECTED, error),
            DeleteError::Client(error) => error.into(),
        }
    }
}
