//! Why the work on a message stops early.

use crate::socket::{End, Socket};
use isotherm_pgtypes::{PgError, SqlState};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long a statement runs before the socket is watched. Watching also sends its output, so until then all responses to a
/// quick statement can leave in one packet.
const WATCH_AFTER: Duration = Duration::from_millis(20);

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
    let broken = async {
        tokio::time::sleep(WATCH_AFTER).await;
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
    pub timeout: Option<Duration>,
}

impl Interrupts {
    pub async fn around(self, work: impl Future<Output = Result<(), Halt>>) -> Result<(), Halt> {
        let timer = async {
            match self.timeout {
                Some(timeout) => tokio::time::sleep(timeout).await,
                None => std::future::pending().await,
            }
        };
        // Drivers tell the two causes apart by these words.
        let cause = tokio::select! {
            biased;
            () = self.cancel.cancelled() => "user request",
            () = timer => "statement timeout",
            done = work => return done,
        };
        Err(SqlState::QUERY_CANCELED.error(format!("canceling statement due to {cause}")).into())
    }
}
