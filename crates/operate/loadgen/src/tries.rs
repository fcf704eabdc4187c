//! The deadline and the repeats of one operation.

use crate::CallError;
use isotherm_client::BoxFuture;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The pause before a repeat. It ignores the advice of the cluster, as simple programs do.
const PAUSE_MS: RangeInclusive<u64> = 100..=500;

/// When an operation is given up.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// The time limit of each try.
    pub deadline: Duration,
    /// The most tries, including the first.
    pub tries: u64,
}

/// The tries of one operation.
pub struct Tries {
    patience: Patience,
    number: u64,
    pub(crate) made: u64,
}

impl Tries {
    pub(crate) fn new(patience: Patience, number: u64) -> Self {
        Self { patience, number, made: 0 }
    }

    /// Repeats `call` until it succeeds within its deadline. Its argument rises with each operation and each try, so it can choose
    /// the connection.
    pub async fn run<'a, T>(
        &mut self,
        call: impl Fn(u64) -> BoxFuture<'a, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let mut may_have_written = false;
        loop {
            let (deadline, turn) =
                (Instant::now() + self.patience.deadline, self.number + self.made);
            self.made += 1;
            let error = match timeout_at(deadline, call(turn)).await {
                // A busy runtime can find the answer before it looks at the timer.
                Ok(Ok(answer)) if Instant::now() <= deadline => return Ok(answer),
                Ok(Err(error)) => error,
                _ => CallError::timeout(),
            };
            may_have_written |= error.may_have_written;
            if self.made >= self.patience.tries {
                return Err(CallError { may_have_written, ..error });
            }
            sleep(Duration::from_millis(rand::random_range(PAUSE_MS))).await;
        }
    }
}
