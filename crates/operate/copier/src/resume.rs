//! Continues a backup whose command has ended.

use crate::{BegunBackup, CopyError, CopyPace, Driver, PendingBackup, Pieces, Result};
use futures::future::BoxFuture;
use isotherm_client::{Client, ClientOptions};
use isotherm_task::blocking;

/// A driver that reads no rows itself, because the leader of the meta service needs its processor for timestamps.
struct OnlyNodes;

impl Driver for OnlyNodes {
    fn note_rows(&self, _: i64) {}

    fn takes_over(&self, _: &CopyError) -> bool {
        false
    }
}

/// Has the nodes of the cluster with the members `meta` copy the missing pieces of a backup, and completes it. Returns its
/// number of rows. Boxed, so that the crate which awaits it does not compile it again.
pub fn resume(
    meta: Vec<String>,
    PendingBackup { plan, address }: PendingBackup,
) -> BoxFuture<'static, Result<u64>> {
    Box::pin(async move {
        let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
        let place = address.clone();
        let open = move || {
            // The plan proves that this is the right place, before the lock creates a file there.
            let backup = BegunBackup::open(&place, plan, None)?;
            let lock = backup.place.lock()?;
            Result::Ok((BegunBackup::open(&place, plan, Some(backup))?, lock))
        };
        let (backup, _lock) = blocking(open).await??;
        let pieces =
            Pieces::new(&client, backup.clone(), &address, &OnlyNodes).copy(CopyPace::Fast).await?;
        Ok(backup.complete(&client, pieces, CopyPace::Fast).await?.rows)
    })
}
