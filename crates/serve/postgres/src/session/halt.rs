//! Why the work on a message stops early.

use crate::socket::{End, Socket};
use futures::TryFutureExt;
use isotherm_gateway::{GatewayError, Progress};
use isotherm_pgtypes::{PgError, SqlState};
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a statement runs before the socket is watched. Watching also sends its output, so until then all responses to a
/// quick statement can leave in one packet.
const WATCH_AFTER: Duration = Duration::from_millis(20);

/// The same for a write, which under load waits for others, and holds little meanwhile.
const WATCH_WRITES_AFTER: Duration = Duration::from_millis(500);

pub(super) enum Halt {
    /// The client gets the error, and the connection goes on.
    Failed(PgError),
    Ended(End),
}

impl From<PgError> for Halt {
    fn from(error: PgError) -> Self {
        Self::Failed(error)
    }
}

impl From<End> for Halt {
    fn from(end: End) -> Self {
        Self::Ended(end)
    }
}

/// Drops `work` if the client goes or loses its rights.
pub(super) async fn while_connected<T>(
    socket: &mut Socket,
    work: impl Future<Output = Result<T, PgError>>,
) -> Result<T, Halt> {
    watched(socket, WATCH_AFTER, work).await
}

/// Like [`while_connected`], for a write or a commit.
pub(super) async fn write_while_connected<T>(
    socket: &mut Socket,
    work: impl Future<Output = Result<T, GatewayError>>,
) -> Result<T, Halt> {
    watched(socket, WATCH_WRITES_AFTER, work.err_into::<PgError>()).await
}

async fn watched<T>(
    socket: &mut Socket,
    after: Duration,
    work: impl Future<Output = Result<T, PgError>>,
) -> Result<T, Halt> {
    let broken = async {
        tokio::time::sleep(after).await;
        socket.broken().await
    };
    tokio::select! {
        biased;
        done = work => Ok(done?),
        end = broken => Err(end.into()),
    }
}

/// What interrupts a statement. The socket is only ever given whole messages, so that is safe at any time.
pub(super) struct Interrupts {
    pub cancel: CancellationToken,
    pub deadline: Option<Instant>,
}

impl Interrupts {
    pub async fn around<T>(&self, work: impl Future<Output = Result<T, Halt>>) -> Result<T, Halt> {
        tokio::select! {
            biased;
            error = self.arrived() => Err(error.into()),
            done = work => done,
        }
    }

    /// Like [`Self::around`], but waits for a commit that is on its way. A client takes an interrupted write for one that has not happened.
    pub async fn around_write<T>(
        &self,
        progress: &Progress,
        work: impl Future<Output = Result<T, Halt>>,
    ) -> Result<T, Halt> {
        let mut work = pin!(work);
        let error = tokio::select! {
            biased;
            error = self.arrived() => error,
            done = &mut work => return done,
        };
        progress.stop();
        if progress.is_committing() {
            match work.await {
                Err(Halt::Failed(stopped)) if stopped.state == SqlState::QUERY_CANCELED => {}
                done => return done,
            }
        }
        Err(error.into())
    }

    async fn arrived(&self) -> PgError {
        let timer = async {
            match self.deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        // Drivers tell the two causes apart by these words.
        let cause = tokio::select! {
            biased;
            () = self.cancel.cancelled() => "user request",
            () = timer => "statement timeout",
        };
        SqlState::QUERY_CANCELED.error(format!("canceling statement due to {cause}"))
    }
}
