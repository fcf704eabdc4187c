//! Has the nodes copy the pieces of a backup that they lead.

use crate::{BegunBackup, Copier, CopyError, CopyPace, Result};
use futures::{StreamExt, TryStreamExt, stream};
use isotherm_backup::Piece;
use isotherm_client::{BackupPiece, Client, ClientError, ErrorKind};
use isotherm_task::blocking;
use isotherm_types::{Backoff, NodeId};
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Pieces that are requested at once, for each node: more than it copies at once, so that it always has some.
const REQUESTS_PER_NODE: usize = 4;
const REQUESTS_MAX: usize = 64;
/// Pieces that a gentle backup requests at once.
const GENTLE_AT_ONCE: usize = 2;
/// Pieces that the driver copies itself at once.
const OWN_AT_ONCE: usize = 4;
/// How long a piece waits for a busy node, with pauses that grow.
const BUSY_MAX: Duration = Duration::from_secs(600);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// The process that hands out the pieces: the command, or the leader of the meta service.
pub trait Driver: Sync {
    /// Reports that `rows` more rows were read. The number is negative after an attempt that failed.
    fn note_rows(&self, rows: i64);

    /// A node did not copy a piece. Returns whether this process copies it itself; otherwise the copy fails.
    fn takes_over(&self, why: &CopyError) -> bool;
}

/// The pieces of a backup that was begun.
pub struct Pieces<'a> {
    client: &'a Client,
    backup: Arc<BegunBackup>,
    address: &'a str,
    driver: &'a dyn Driver,
    own: Semaphore,
    by_nodes: AtomicUsize,
    /// Nodes that cannot copy to this place.
    refusing: Mutex<HashSet<NodeId>>,
}

impl<'a> Pieces<'a> {
    /// The pieces of `backup`. Its `address` must not depend on the working directory.
    pub fn new(
        client: &'a Client,
        backup: Arc<BegunBackup>,
        address: &'a str,
        driver: &'a dyn Driver,
    ) -> Self {
        let (by_nodes, refusing) = Default::default();
        Self {
            client,
            backup,
            address,
            driver,
            own: Semaphore::new(OWN_AT_ONCE),
            by_nodes,
            refusing,
        }
    }

    /// Copies all pieces, except for those that an earlier attempt has copied.
    pub async fn copy(&self, pace: CopyPace) -> Result<Vec<Piece>> {
        let place = self.backup.place.clone();
        let names: HashSet<_> = blocking(move || place.names()).await??.into_iter().collect();
        let at_once = match pace {
            CopyPace::Fast => {
                let nodes = self.client.admin().nodes().await?.len();
                (REQUESTS_PER_NODE * nodes).clamp(OWN_AT_ONCE, REQUESTS_MAX)
            }
            CopyPace::Gentle => GENTLE_AT_ONCE,
        };
        let piece =
            |number| self.piece(number, names.contains(&self.backup.plan.piece_name(number)));
        stream::iter(0..self.backup.spans.len()).map(piece).buffered(at_once).try_collect().await
    }

    /// Number of pieces that nodes have copied.
    pub fn by_nodes(&self) -> usize {
        self.by_nodes.load(Ordering::Relaxed)
    }

    async fn piece(&self, number: usize, is_copied: bool) -> Result<Piece> {
        if is_copied && let Some(piece) = self.record(number).await? {
            return Ok(piece);
        }
        match self.ask_leader(number).await {
            Err(why) if self.driver.takes_over(&why) => {}
            copied => return copied,
        }
        let _own = self.own.acquire().await;
        let on_page = |rows: u64| {
            self.driver.note_rows(rows.cast_signed());
            true
        };
        Copier::new(self.client.clone(), self.backup.clone()).piece(number, &on_page).await
    }

    /// What a piece consists of, if it is complete.
    async fn record(&self, number: usize) -> Result<Option<Piece>> {
        let backup = self.backup.clone();
        Ok(blocking(move || backup.place.piece(&backup.plan, number)).await??)
    }

    /// Asks the node that leads the first key of a piece to copy it.
    async fn ask_leader(&self, number: usize) -> Result<Piece> {
        let range = self.client.admin().range_of_key(self.backup.spans[number].start()).await?;
        // Every node can read all rows, and the leader has them already.
        let any = range.descriptor.replicas.first().map(|replica| replica.node);
        let node = range.leader.or(any).ok_or(CopyError::NoPiece(number))?;
        let failed = |why: &str| CopyError::Node { node, why: why.to_owned() };
        if self.refusing.lock().contains(&node) {
            return Err(failed("it has refused another piece"));
        }
        let why = match self.request(node, number).await {
            // Not read earlier: a network file system can remember for a while that there was no such file.
            Ok(()) => match self.record(number).await? {
                Some(piece) => {
                    self.by_nodes.fetch_add(1, Ordering::Relaxed);
                    return Ok(piece);
                }
                None => failed("its files are not visible here"),
            },
            Err(error) if matches!(error.kind, ErrorKind::Unreachable | ErrorKind::Unavailable) => {
                return Err(failed(&error.message));
            }
            // A node that stays busy this long will not respond soon either: its disk may hang.
            Err(error) => failed(&error.message),
        };
        self.refusing.lock().insert(node);
        Err(why)
    }

    /// Requests a piece from a node until it has copied it, or cannot.
    async fn request(&self, node: NodeId, number: usize) -> std::result::Result<(), ClientError> {
        let piece = BackupPiece {
            place: self.address,
            plan: self.backup.plan.id().unwrap_or_default(),
            number: number as u32,
        };
        let (begun, mut backoff) = (Instant::now(), BACKOFF);
        loop {
            let mut rows = 0;
            let on_progress = |now: u64| {
                self.driver.note_rows(now.saturating_sub(rows).cast_signed());
                rows = now;
            };
            let copied = self.client.admin().copy_piece(node, piece, on_progress).await;
            let Err(error) = copied else { return Ok(()) };
            self.driver.note_rows(-rows.cast_signed());
            if error.kind != ErrorKind::Busy || begun.elapsed() > BUSY_MAX {
                return Err(error);
            }
            tokio::time::sleep(backoff.next_pause().max(error.retry_after.unwrap_or_default()))
                .await;
        }
    }
}
