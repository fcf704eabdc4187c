//! Copies of backups that nodes make.

use super::Admin;
use crate::ClientError;
use crate::call_error::NoResponse;
use isotherm_proto::internal as pb;
use isotherm_types::NodeId;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Longest time between two responses of a node, which responds at least every second.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Longest time without another row. Writing an object to a slow place takes minutes.
const STALL_MAX: Duration = Duration::from_secs(300);

/// A piece of a backup that was begun.
#[derive(Debug, Clone, Copy)]
pub struct BackupPiece<'a> {
    /// Address of the backup, which does not depend on the working directory.
    pub place: &'a str,
    /// Id of its plan.
    pub plan: u32,
    /// Number of the piece.
    pub number: u32,
}

impl Admin<'_> {
    /// Makes `node` copy a piece of a backup into the place of the backup, which the node has to see, too. Calls
    /// `on_progress` with the number of rows that it has read so far. If the returned future is dropped, the copy ends.
    pub async fn copy_piece(
        &self,
        node: NodeId,
        piece: BackupPiece<'_>,
        mut on_progress: impl FnMut(u64),
    ) -> Result<(), ClientError> {
        let BackupPiece { place, plan, number } = piece;
        let request = pb::CopyPieceRequest {
            cluster_id: self.connection.router.cluster(),
            place: place.to_owned(),
            plan,
            piece: number,
        };
        let failed = |status| ClientError::from(self.node_error(node, status));
        let silent = |_| ClientError::from(self.timed_out(node));
        let mut rpc = self.connection.rpc(node).await?;
        let called = timeout(SILENCE_MAX, rpc.copy_piece(request)).await.map_err(silent)?;
        let mut responses = called.map_err(failed)?.into_inner();
        let (mut rows, mut changed) = (0, Instant::now());
        while changed.elapsed() < STALL_MAX {
            let response = timeout(SILENCE_MAX, responses.message()).await.map_err(silent)?;
            let Some(response) = response.map_err(failed)? else {
                return Err(NoResponse::new(format!("{node} has ended the copy early")).into());
            };
            on_progress(response.rows);
            if response.done {
                return Ok(());
            }
            if response.rows > rows {
                (rows, changed) = (response.rows, Instant::now());
            }
        }
        let seconds = STALL_MAX.as_secs();
        Err(NoResponse::new(format!("{node} has read no row for {seconds} s")).into())
    }
}
