//! Lets a command that follows the cluster outlast a failover.

use crate::output;
use isotherm_client::{ClientError, ErrorKind};
use std::time::Duration;

/// Pause before another attempt. Some errors come at once, and would be repeated in a busy loop.
const PAUSE: Duration = Duration::from_millis(500);

/// Decides which errors end the command.
#[derive(Default)]
pub struct Outages {
    /// Before the first result, an error more likely means a wrong address than an outage.
    has_result: bool,
    has_warned: bool,
}

impl Outages {
    /// Notes a result. Returns whether it is the first.
    pub fn note_result(&mut self) -> bool {
        self.has_warned = false;
        !std::mem::replace(&mut self.has_result, true)
    }

    /// Pauses before another attempt, or returns `error` if none is to be made. Warns once in each outage.
    pub async fn wait(&mut self, error: ClientError) -> Result<(), ClientError> {
        let passes =
            matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Unreachable | ErrorKind::Busy);
        if !passes || !self.has_result {
            return Err(error);
        }
        if !std::mem::replace(&mut self.has_warned, true) {
            output::stderr_line(&format!("warning: trying again until this passes: {error}"));
        }
        tokio::time::sleep(PAUSE.max(error.retry_after.unwrap_or_default())).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_passing_error_after_a_result_is_tried_again() {
        let (mut outages, error) = (Outages::default(), |kind| ClientError::new(kind, "no"));
        assert!(outages.wait(error(ErrorKind::Unavailable)).await.is_err());
        assert!(outages.note_result());
        assert!(!outages.note_result());
        assert!(outages.wait(error(ErrorKind::Unavailable)).await.is_ok());
        assert!(outages.wait(error(ErrorKind::SnapshotTooOld)).await.is_err());
    }
}
