//! `FLUSHDB` and `FLUSHALL`.

use crate::data::{Database, error_reply};
use crate::resp::Reply;
use isotherm_gateway::{Authorized, DeletePrefixes, DeleteProgress};
use isotherm_types::Key;

/// Deletes nothing unless the sender may write all of `prefixes`.
pub(super) async fn run(database: &Database, prefixes: Vec<Key>) -> Result<Reply, Reply> {
    let request = Authorized::new(DeletePrefixes(prefixes.clone()), &database.sender)
        .map_err(|error| error_reply(error, true))?;
    let mut progress = DeleteProgress::default();
    // A flush can outlive its client, and then only the log says when it is safe to write again.
    tracing::info!(?prefixes, "flush of Redis keys began");
    let done = database.gateway.delete_prefixes(request, &mut progress).await;
    let DeleteProgress { deleted, unknown } = progress;
    tracing::info!(?prefixes, deleted, is_complete = done.is_ok(), "flush of Redis keys ended");
    let Err(error) = done else { return Ok(Reply::ok()) };
    if (deleted, unknown) == (0, 0) {
        return Err(Reply::NotApplied(format!("ERR nothing was deleted: {error}").into()));
    }
    let text = format!(
        "ERR the flush stopped: {deleted} keys were deleted, and {unknown} more may have been; \
         repeat the command to delete the rest: {error}"
    );
    Err(Reply::Unconfirmed(text.into()))
}
