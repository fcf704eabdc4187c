//! Pieces of backups, which this node copies for `isotherm backup create`.
//!
//! So their rows do not pass through the machine that runs the command. The node writes only into a place that has the plan
//! of the command: this proves that both see the same directory or bucket.

use super::convert::{invalid, status};
use isotherm_backup::Piece;
use isotherm_client::Client;
use isotherm_copier::{BegunBackup, Copier, CopyError};
use isotherm_gateway::grpc::ResponseSender;
use isotherm_pacer::{Account, Class, Pacer};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_rangestore::RangeError;
use isotherm_task::blocking;
use isotherm_types::limits::PLACE_BYTES_MAX;
use parking_lot::Mutex;
use prost::Message;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::MissedTickBehavior;
use tonic::Status;

/// Pieces that are copied at once. Each has an object of up to 32 MiB in memory, and one more for each backup that it is
/// based on.
const PIECES_AT_ONCE: usize = 2;
/// Suggested pause before the next attempt, while others are copied.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
/// Interval between two reports of the progress.
const REPORT_EVERY: Duration = Duration::from_millis(500);

/// Copies pieces of backups, a few at a time.
pub struct PieceCopies {
    client: Client,
    page_bytes: u32,
    account: Account,
    slots: Arc<Semaphore>,
    /// The backup whose pieces are copied now: the next one is mostly another piece of it.
    last: Arc<Mutex<Weak<BegunBackup>>>,
}

impl PieceCopies {
    /// Reads rows with `client`, and waits for the `pacer` after each `page_bytes` of them.
    pub fn new(client: Client, page_bytes: u32, pacer: &Pacer) -> Self {
        Self {
            client,
            page_bytes,
            account: pacer.account(Class::Backups),
            slots: Arc::new(Semaphore::new(PIECES_AT_ONCE)),
            last: Arc::default(),
        }
    }

    /// Begins to copy a piece, and reports in `responses` how far it is.
    pub(super) fn start(
        &self,
        request: pb::CopyPieceRequest,
        responses: ResponseSender<pb::CopyPieceResponse>,
    ) -> Result<(), Status> {
        check_place(&request.place).map_err(status)?;
        let slot = self.slots.clone().try_acquire_owned();
        let slot = slot.map_err(|_| status(RangeError::Busy { retry_after: BUSY_PAUSE }))?;
        let (client, page_bytes, last) = (self.client.clone(), self.page_bytes, self.last.clone());
        let account = self.account.clone();
        isotherm_task::spawn(async move {
            let copied = account.scope(copy(client, page_bytes, &last, request, &responses)).await;
            // Before the response, after which the caller may ask for the next piece.
            drop(slot);
            match copied {
                Ok(piece) => {
                    let done = pb::CopyPieceResponse { rows: piece.rows, done: true };
                    let bytes = done.encoded_len();
                    responses.send(done, bytes).await;
                }
                Err(error) => responses.fail(refusal(&error).into_detailed_status()).await,
            }
        });
        Ok(())
    }
}

fn check_place(place: &str) -> Result<(), RangeError> {
    let bytes = place.len();
    if bytes > PLACE_BYTES_MAX {
        let why =
            format!("the address of a backup has {bytes} bytes: the limit is {PLACE_BYTES_MAX}");
        return Err(invalid(why));
    }
    if !place.starts_with('/') && !place.contains("://") {
        return Err(invalid(format!("the place of a backup is not an absolute path: {place:?}")));
    }
    Ok(())
}

/// Copies a piece, and reports the number of rows meanwhile.
///
/// When the caller is gone, the copy ends after the current page, and not at once: until work on files has ended, it counts
/// as a copy. Otherwise a file system that does not respond would block more and more threads.
async fn copy(
    client: Client,
    page_bytes: u32,
    last: &Mutex<Weak<BegunBackup>>,
    request: pb::CopyPieceRequest,
    responses: &ResponseSender<pb::CopyPieceResponse>,
) -> Result<Piece, CopyError> {
    let (rows, is_cancelled) = (AtomicU64::new(0), AtomicBool::new(false));
    let on_page = |count: u64| {
        rows.fetch_add(count, Ordering::Relaxed);
        !is_cancelled.load(Ordering::Relaxed)
    };
    let copied = copy_piece(client, page_bytes, last, request, &on_page);
    tokio::pin!(copied);
    let mut tick = tokio::time::interval(REPORT_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            copied = &mut copied => return copied,
            () = responses.closed(), if !is_cancelled.load(Ordering::Relaxed) => {
                is_cancelled.store(true, Ordering::Relaxed);
            }
            _ = tick.tick() => {
                let rows = rows.load(Ordering::Relaxed);
                responses.try_send(pb::CopyPieceResponse { rows, done: false });
            }
        }
    }
}

async fn copy_piece(
    client: Client,
    page_bytes: u32,
    last: &Mutex<Weak<BegunBackup>>,
    request: pb::CopyPieceRequest,
    on_page: &(dyn Fn(u64) -> bool + Sync),
) -> Result<Piece, CopyError> {
    let pb::CopyPieceRequest { place, plan, piece, .. } = request;
    let known = last.lock().upgrade();
    let backup = blocking(move || BegunBackup::open(&place, plan, known)).await??;
    *last.lock() = Arc::downgrade(&backup);
    let copier = Copier::new(client, backup).with_page_bytes(page_bytes);
    copier.piece(piece as usize, on_page).await
}

fn refusal(error: &CopyError) -> WireError {
    let code = match error {
        CopyError::NotBegun(_) | CopyError::NoPiece(_) => Code::NotFound,
        CopyError::Backup(_) => Code::Condition,
        CopyError::Client(_) | CopyError::Cancelled | CopyError::Node { .. } => Code::Unavailable,
        CopyError::Panicked(_) | CopyError::Differs(_) => Code::Internal,
    };
    WireError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::StreamExt;
    use isotherm_backup::{BackupPlan, Place};
    use isotherm_client::ClientOptions;
    use isotherm_gateway::grpc::ResponseStream;
    use isotherm_gateway::{StreamLimits, response_channel};
    use isotherm_types::{KeyRange, Timestamp};

    type Responses = ResponseStream<pb::CopyPieceResponse>;

    fn start(
        copies: &PieceCopies,
        place: &str,
        plan: u32,
        piece: u32,
    ) -> Result<Responses, Status> {
        let idle = Duration::from_secs(10);
        let limits = StreamLimits { messages: 4, bytes: 1 << 10, idle, memory: None };
        let (sender, responses) = response_channel(limits);
        let place = place.to_owned();
        let request = pb::CopyPieceRequest { cluster_id: 0, place, plan, piece };
        copies.start(request, sender).map(|()| responses)
    }

    async fn error(mut responses: Responses) -> Status {
        loop {
            if let Err(error) = responses.next().await.unwrap() {
                return error;
            }
        }
    }

    #[tokio::test]
    async fn node_writes_only_where_a_backup_was_begun() {
        let copies = PieceCopies::new(
            Client::connect(ClientOptions::default()).unwrap(),
            1 << 20,
            &Pacer::new(1.0),
        );
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_str().unwrap();
        let plan = BackupPlan::new(7, Timestamp(1), &KeyRange::all(), &[], None);
        let missing = error(start(&copies, path, 7, 0).unwrap()).await;
        assert_eq!(missing.code(), tonic::Code::NotFound, "{missing}");
        Place::parse(path).unwrap().begin(&plan).unwrap();
        for (plan, piece, why) in [(8, 0, "does not see the backup"), (7, 1, "no piece 1")] {
            let refused = error(start(&copies, path, plan, piece).unwrap()).await;
            assert_eq!(refused.code(), tonic::Code::NotFound, "{refused}");
            assert!(refused.message().contains(why), "{refused}");
        }
        assert_eq!(Place::parse(path).unwrap().names().unwrap(), ["plan.json"]);

        let refused = |place: &str| start(&copies, place, 7, 0).err().map(|error| error.code());
        assert_eq!(refused("backups/monday"), Some(tonic::Code::InvalidArgument));
        let longest = format!("/{}", "x".repeat(PLACE_BYTES_MAX - 1));
        assert_eq!(refused(&longest), None);
        assert_eq!(refused(&format!("{longest}x")), Some(tonic::Code::InvalidArgument));
    }

    #[tokio::test]
    async fn further_pieces_are_refused_while_others_are_copied() {
        let copies = PieceCopies::new(
            Client::connect(ClientOptions::default()).unwrap(),
            1 << 20,
            &Pacer::new(1.0),
        );
        let slots = copies.slots.clone().acquire_many_owned(PIECES_AT_ONCE as u32).await.unwrap();
        let refused = start(&copies, "/backups", 7, 0).err().unwrap();
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        drop(slots);
        assert!(start(&copies, "/backups", 7, 0).is_ok());
    }
}
