//! Routes and sends the steps of transactions. For the client inside of a node; not a stable API.
//!
//! Every step may be repeated. The coordinator only has to know whether a copy got no response.

use crate::call_error::CallError;
use crate::client::Client;
use crate::connection::Failed;
use crate::retry::{Attempts, Next};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{range_request, range_response};
use isotherm_proto::{Retry, WireError};
use isotherm_types::{KeyRange, NodeId, RangeId, Timestamp};
use std::time::{Duration, Instant};

/// How long a step that holds keys elsewhere pauses for a new route. It covers a split or a transfer of leadership.
const HOLDING_PAUSES_MAX: Duration = Duration::from_millis(100);

/// The encoded reply with the timestamp of its entry, or `None` if the keys are not in one range; and
/// whether the outcome of some copy is unknown.
type StepResponse = (Result<Option<(Bytes, Option<Timestamp>)>, WireError>, bool);

impl Client {
    /// The last known span of the range that has `key`.
    #[doc(hidden)]
    pub async fn span_of(&self, key: &[u8], timeout: Duration) -> Result<KeyRange, WireError> {
        let attempts = Attempts::new(&self.connection.step_budget, timeout);
        match self.connection.locate(&attempts, key).await {
            Ok(route) => Ok(route.descriptor.span.clone()),
            Err(error) => Err(WireError::new(Code::Unavailable, error.message)),
        }
    }

    /// The range that has `key`, if its route is cached.
    #[doc(hidden)]
    pub fn known_range_of(&self, key: &[u8]) -> Option<RangeId> {
        self.connection.router.cached(key).map(|route| route.descriptor.id)
    }

    /// The range that has both keys and its version, if its route is cached.
    #[doc(hidden)]
    pub fn known_range_between(&self, lowest: &[u8], highest: &[u8]) -> Option<(RangeId, u64)> {
        let route = self.connection.router.cached(lowest)?;
        let range = &route.descriptor;
        range.span.contains(highest).then_some((range.id, range.epoch.version))
    }

    /// Adds to the budget of retries, because a step has succeeded without this client.
    #[doc(hidden)]
    pub fn note_own_step(&self) {
        self.connection.step_budget.succeeded(false);
    }

    /// The last known leader of the range that has `key`.
    #[doc(hidden)]
    pub async fn last_leader_of(&self, key: &[u8], timeout: Duration) -> Option<NodeId> {
        let attempts = Attempts::new(&self.connection.step_budget, timeout);
        let leader = self.connection.locate(&attempts, key).await.ok()?.leader();
        (leader.get() != 0).then_some(leader)
    }

    /// Sends an encoded `step` to the range that has its `lowest` and its `highest` key, until it has a reply, is refused
    /// for good, or `timeout` has passed. If its attempt `holds_keys` in other ranges, it only follows the route, and does not
    /// wait for a range that is busy or unavailable.
    #[doc(hidden)]
    pub fn send_step<'a>(
        &'a self,
        lowest: &'a [u8],
        highest: &'a [u8],
        step: Bytes,
        holds_keys: bool,
        timeout: Duration,
    ) -> BoxFuture<'a, StepResponse> {
        Box::pin(async move {
            let connection = &*self.connection;
            connection.meta.refresh_members_soon();
            let mut attempts = Attempts::new(&connection.step_budget, timeout);
            let (began, mut is_in_doubt) = (Instant::now(), false);
            loop {
                let (error, next) = match connection.locate(&attempts, lowest).await {
                    Ok(route) if !route.descriptor.span.contains(highest) => {
                        return (Ok(None), is_in_doubt);
                    }
                    Ok(route) => {
                        let body = range_request::Body::Step(step.clone());
                        match connection.attempt_step(&route, &attempts, body).await {
                            Ok((range_response::Body::Step(reply), ts)) => {
                                return (Ok(Some((reply, ts))), is_in_doubt);
                            }
                            Ok(_) => {
                                let why = "a step has a response of the wrong kind";
                                (WireError::new(Code::Internal, why), Next::PAUSE)
                            }
                            Err(Failed::Definite { error, next }) => (without_routes(error), next),
                            Err(Failed::Unknown(error)) => {
                                (WireError::new(Code::Indeterminate, error.message), Next::PAUSE)
                            }
                        }
                    }
                    Err(error) => (WireError::new(Code::Unavailable, error.message), Next::PAUSE),
                };
                is_in_doubt |= matches!(
                    error.code(),
                    Code::Indeterminate | Code::Internal | Code::Unspecified
                );
                let is_final = matches!(error.retry(), Retry::AsNewWrite | Retry::Never);
                let tries_again = if is_final || (holds_keys && error.code() == Code::Busy) {
                    false
                } else if holds_keys {
                    let pause_max = HOLDING_PAUSES_MAX.saturating_sub(began.elapsed());
                    attempts.again_within(next, pause_max).await
                } else {
                    attempts.again(next).await
                };
                if !tries_again {
                    return (Err(error), is_in_doubt);
                }
            }
        })
    }
}

/// The caller of the transaction would take a redirect for one of its own range.
fn without_routes(error: CallError) -> WireError {
    match error {
        CallError::Returned(error) if error.retry() != Retry::Reroute => error,
        other => WireError::new(Code::Unavailable, other.message()),
    }
}
