//! Totals that are computed again when their rows may have changed.

use super::hints::Hints;
use super::quiet::Quiet;
use crate::client::Client;
use crate::{AggregateOptions, Aggregated, ClientError, ErrorKind};
use futures::future::{BoxFuture, select_all};
use isotherm_aggregate::AggregateResult;
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The pause after a total is at least this long …
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// … and at least this multiple of the time that the total took, which bounds the load of one that has no index.
const PAUSE_FACTOR: u32 = 9;
/// The pause between the results of a statement that reads no keys.
const KEYLESS_PAUSE: Duration = Duration::from_secs(10);

/// Decides when a total is computed again. For the client inside of a node; not a stable API.
#[doc(hidden)]
pub struct Refresh {
    client: Client,
    /// The hints about each span of the last total, its timestamp, and the end of its pause.
    last: Option<(Vec<Hints>, Timestamp, Instant)>,
    /// How long the last total took.
    took: Duration,
}

impl Refresh {
    /// For a total that was not computed yet.
    pub fn new(client: Client) -> Self {
        Self { client, last: None, took: Duration::ZERO }
    }

    /// Notes a total over `spans` at the new timestamp `at`, which has just ended. `took` is its duration.
    pub fn note(&mut self, spans: &[KeyRange], at: Timestamp, took: Duration) {
        let mut hints = self.last.take().map(|(hints, ..)| hints).unwrap_or_default();
        hints.retain(|kept| spans.contains(&kept.span));
        for span in spans {
            if !hints.iter().any(|kept| kept.span.covers(span)) {
                hints.push(Hints::new(self.client.connection.clone(), span.clone()));
            }
        }
        let now = Instant::now();
        hints.iter_mut().for_each(|one| one.set_clock(at, now.checked_sub(took).unwrap_or(now)));
        // One slow total says little: it may have waited for a write, or have filled a cache.
        let usual = took.min(std::mem::replace(&mut self.took, took));
        self.last = Some((hints, at, now + PAUSE_MIN.max(usual * PAUSE_FACTOR)));
    }

    /// Waits until the total may be different, but for ten seconds at most after its pause.
    pub fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some((hints, at, not_before)) = &mut self.last {
                sleep_until(*not_before).await;
                if hints.is_empty() {
                    return sleep(KEYLESS_PAUSE).await;
                }
                let quiet = Quiet::default();
                select_all(hints.iter_mut().map(|one| Box::pin(one.wait(&quiet, *at, None)))).await;
            }
        })
    }
}

/// An aggregate that follows its rows.
pub struct LiveAggregate {
    client: Client,
    options: AggregateOptions,
    refresh: Refresh,
    /// The last result, or the message about the rows that took its place.
    last: Option<Result<AggregateResult, String>>,
}

impl Client {
    /// Creates a live total. No request is sent before the first call of [`LiveAggregate::next`].
    pub fn watch_aggregate(&self, options: AggregateOptions) -> LiveAggregate {
        LiveAggregate {
            client: self.clone(),
            options,
            refresh: Refresh::new(self.clone()),
            last: None,
        }
    }
}

impl LiveAggregate {
    /// The current result at first, and then the next one that is different. Each is exact at its timestamp; those in between
    /// can be left out. After an error, or after the future was dropped, another call tries again. After one for
    /// [unusable rows](ClientError::unusable_rows_at), that call waits until the result or the error is different.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> BoxFuture<'_, Result<Aggregated, ClientError>> {
        Box::pin(async move {
            if self.options.at.is_some() {
                let message = "a live total is always as of now: leave out its timestamp";
                return Err(ClientError::new(ErrorKind::Invalid, message));
            }
            loop {
                self.refresh.wait().await;
                let began = Instant::now();
                let result = self.client.aggregate(self.options.clone()).await;
                let (at, outcome) = match &result {
                    Ok(done) => (done.at, Ok(&done.response)),
                    Err(error) if let Some(at) = error.unusable_rows_at() => {
                        (at, Err(&error.message))
                    }
                    Err(_) => {
                        // The caller may have shown the error in place of the last result.
                        (self.last, self.refresh.last) = (None, None);
                        return result;
                    }
                };
                self.refresh.note(std::slice::from_ref(&self.options.span), at, began.elapsed());
                if self.last.as_ref().map(Result::as_ref) != Some(outcome) {
                    self.last = Some(outcome.cloned().map_err(String::clone));
                    return result;
                }
            }
        })
    }
}
