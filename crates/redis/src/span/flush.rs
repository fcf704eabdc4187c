//! `FLUSHDB` and `FLUSHALL`.

use crate::data::{Database, error_reply};
use crate::resp::Reply;
use isotherm_gateway::{Authorized, DeletePrefixes, DeleteProgress};
use isotherm_types::Key;

/// Deletes nothing unless the sender may write all of `prefixes`.
pub(super) async fn run(database: &Database, prefixes: Vec<Key>) -> Result<Reply, Reply> {
    let request = Authorized::new(DeletePrefixes(prefixes), &database.sender)
        .map_err(|error| error_reply(error, true))?;
    let mut progress = DeleteProgress::default();
    let done = database.gateway.delete_prefixes(request, &mut progress).await;
    done.map(|()| Reply::ok()).map_err(|error| {
        match progress {
        DeleteProgress { deleted: 0, unknown: 0 } => {
            Reply::NotApplied(format!("ERR nothing was deleted: {error}").into())
        }
        DeleteProgress { deleted, unknown } => Reply::Unconfirmed(format!(
            "ERR the flush stopped: {deleted} keys were deleted, and {unknown} more may have been; \
             repeat the command to delete the rest: {error}"
        ).into()),
    }
    })
}
