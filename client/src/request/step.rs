//! Routes and sends the steps of transactions. For the client inside of a node; not a stable API.
//!
//! Every step may be repeated. The coordinator only has to know whether a copy got no response.

use super::part_attempt::{Answer, no_outcome};
use crate::call_error::CallError;
use crate::client::Client;
use crate::connection::Failed;
use crate::retry::{Attempts, Next};
use crate::route::Route;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::{PartOutcome, StepPart, range_request, range_response};
use isotherm_proto::{Retry, WireError};
use isotherm_types::{Key, KeyRange, NodeId, RangeId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a step that holds keys elsewhere pauses for a new route. It covers a split or a transfer of leadership.
const HOLDING_PAUSES_MAX: Duration = Duration::from_millis(100);

/// The encoded reply with the timestamp of its entry, or `None` if the keys are not in one range; and
/// whether the outcome of some copy is unknown.
pub type StepResponse = (Result<Option<(Bytes, Option<Timestamp>)>, WireError>, bool);

/// An encoded step, with what its way depends on.
pub struct RoutedStep {
    /// The lowest of its keys.
    pub lowest: Key,
    /// The highest of its keys.
    pub highest: Key,
    /// The step.
    pub encoded: Bytes,
    /// Whether its attempt holds keys in other ranges. It then only follows the route, and does not wait for a range that is busy or
    /// unavailable.
    pub holds_keys: bool,
}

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

    /// Sends `step` to the range that has its keys, until it has a reply, is refused for good, or `timeout` has passed.
    #[doc(hidden)]
    pub fn send_step(&self, step: RoutedStep, timeout: Duration) -> BoxFuture<'_, StepResponse> {
        self.connection.meta.refresh_members_soon();
        let attempts = Attempts::new(&self.connection.step_budget, timeout);
        Box::pin(self.repeat_step(step, None, attempts))
    }

    /// Sends each of `steps` as [`Self::send_step`] does, and passes the response to `replied` with the `T` of the step. They must
    /// be small and return no values. Their first attempt is one request, if they are all in one range.
    #[doc(hidden)]
    pub fn send_steps<'a, T: Send + Sync + 'a>(
        &'a self,
        steps: Vec<(RoutedStep, T)>,
        timeout: Duration,
        replied: &'a (dyn Fn(T, StepResponse) + Sync),
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let connection = &*self.connection;
            connection.meta.refresh_members_soon();
            let attempts = Attempts::new(&connection.step_budget, timeout);
            let answered = |(step, owner): (RoutedStep, T), answer: Answer| {
                let failed = match answer {
                    Ok(PartOutcome { kind: Some(Kind::Step(reply)), step_ts, .. }) => {
                        let ts = (step_ts != 0).then_some(Timestamp(step_ts));
                        replied(owner, (Ok(Some((reply, ts))), false));
                        return None;
                    }
                    Ok(_) => Some(no_outcome()),
                    Err(failed) => failed,
                };
                let alone = self.repeat_step(step, failed, attempts.for_member());
                Some(async move { replied(owner, alone.await) }.boxed())
            };
            let route = steps.first().and_then(|(step, _)| connection.router.cached(&step.lowest));
            let is_inside = |route: &Arc<Route>| {
                let span = &route.descriptor.span;
                steps
                    .iter()
                    .all(|(step, _)| span.contains(&step.lowest) && span.contains(&step.highest))
            };
            let route = route.filter(|route| steps.len() > 1 && is_inside(route));
            let Some(route) = route else {
                let alone: Vec<_> =
                    steps.into_iter().filter_map(|one| answered(one, Err(None))).collect();
                join_all(alone).await;
                return;
            };
            let part =
                StepPart { steps: steps.iter().map(|(step, _)| step.encoded.clone()).collect() };
            let request = range_request::Body::StepPart(part);
            connection.attempt_part(&route, attempts.for_member(), request, steps, answered).await;
        })
    }

    /// Makes the attempts of `step`. One whose attempt in a part has `failed` goes on from there.
    async fn repeat_step(
        &self,
        step: RoutedStep,
        mut failed: Option<Failed>,
        mut attempts: Attempts<'_>,
    ) -> StepResponse {
        let (connection, mut is_in_doubt) = (&*self.connection, false);
        loop {
            let (error, next) = if let Some(failed) = failed.take() {
                error_of(failed)
            } else {
                match connection.locate(&attempts, &step.lowest).await {
                    Ok(route) if !route.descriptor.span.contains(&step.highest) => {
                        return (Ok(None), is_in_doubt);
                    }
                    Ok(route) => {
                        let body = range_request::Body::Step(step.encoded.clone());
                        match connection.attempt_step(&route, &attempts, body).await {
                            Ok((range_response::Body::Step(reply), ts)) => {
                                return (Ok(Some((reply, ts))), is_in_doubt);
                            }
                            Ok(_) => {
                                let why = "a step has a response of the wrong kind";
                                (WireError::new(Code::Internal, why), Next::PAUSE)
                            }
                            Err(failed) => error_of(failed),
                        }
                    }
                    Err(error) => (WireError::new(Code::Unavailable, error.message), Next::PAUSE),
                }
            };
            is_in_doubt |=
                matches!(error.code(), Code::Indeterminate | Code::Internal | Code::Unspecified);
            let is_final = matches!(error.retry(), Retry::AsNewWrite | Retry::Never);
            let tries_again = if is_final || (step.holds_keys && error.code() == Code::Busy) {
                false
            } else if step.holds_keys {
                let pause_max = HOLDING_PAUSES_MAX.saturating_sub(attempts.age(Instant::now()));
                attempts.again_within(next, pause_max).await
            } else {
                attempts.again(next).await
            };
            if !tries_again {
                return (Err(error), is_in_doubt);
            }
        }
    }
}

/// The error of an attempt of a step, and when to make the next one.
fn error_of(failed: Failed) -> (WireError, Next) {
    match failed {
        Failed::Definite { error, next } => (without_routes(error), next),
        Failed::Unknown(error) => (WireError::new(Code::Indeterminate, error.message), Next::PAUSE),
    }
}

/// The caller of the transaction would take a redirect for one of its own range.
fn without_routes(error: CallError) -> WireError {
    match error {
        CallError::Returned(error) if error.retry() != Retry::Reroute => error,
        other => WireError::new(Code::Unavailable, other.message()),
    }
}
