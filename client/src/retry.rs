//! When the next attempt is made. `request/write.rs`, `request/leader.rs` and
//! `request/coordinator.rs` decide whether there is one, by the class of the error (`isotherm_proto::Retry`).

use crate::caller_deadline;
use crate::node_link::EarlyOutcomes;
use crate::retry_budget::RetryBudget;
use crate::tracer::{TracePart, Tracer};
use crate::{ClientError, ErrorKind};
use isotherm_types::Backoff;
use std::time::{Duration, Instant};
use tokio::time::timeout_at;

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// Most consecutive attempts without a pause, so that nodes that redirect to each other are not flooded.
const REDIRECTS_MAX: u32 = 3;
/// The reserve of an operation is its time limit divided by this, and at most `RESERVE_MAX`.
const RESERVE_PART: u32 = 10;
const RESERVE_MAX: Duration = Duration::from_millis(500);
/// A retry stops waiting for the budget when three quarters of the time limit are left, or this.
const LAST_RETRY_MAX: Duration = Duration::from_millis(1500);
/// The pause of an attempt that was held back, but at most a quarter of its time.
const THROTTLED_PAUSE: Duration = Duration::from_millis(100);

/// When to make the next attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Without a pause, because the error contained a new route.
    AtOnce,
    /// Without a pause, because a node named the leader. The first in a row needs no budget: a failover exhausts that just before
    /// the new leader can serve everything.
    AtLeader,
    /// After a pause of at least this length.
    AfterPause(Duration),
    /// After such a pause, and only when the budget has a retry, because the node is overloaded.
    WithBudget(Duration),
    /// When the budget has a retry, because the client itself has held the attempt back.
    Throttled,
}

impl Next {
    /// After the usual pause.
    pub const PAUSE: Next = Next::AfterPause(Duration::ZERO);

    /// The earlier of the two.
    pub fn sooner(self, other: Self) -> Self {
        match (self, other) {
            (
                Self::AfterPause(a) | Self::WithBudget(a),
                Self::AfterPause(b) | Self::WithBudget(b),
            ) => Self::AfterPause(a.min(b)),
            _ => Self::AtOnce,
        }
    }
}

/// The attempts of one operation.
pub(crate) struct Attempts<'a> {
    budget: &'a RetryBudget,
    began: Instant,
    pub deadline: Instant,
    /// No retry begins this close to the deadline. Its timeout would hide the cause of the earlier errors, and leave
    /// the outcome of a write unknown that was only refused.
    reserve: Duration,
    backoff: Backoff,
    /// Attempts without a pause since `pause_end` last passed.
    redirects: u32,
    /// The earliest end of the pauses that `delay` has returned since then.
    pause_end: Option<Instant>,
    /// Whether `Connection::ask_leader` has made an attempt that may have been executed, and whose response it did not return.
    pub has_lost_response: bool,
    /// Whether an attempt has waited for the budget because of overload.
    pub was_overloaded: bool,
    is_first: bool,
    /// Records where the time goes, if the caller asked for it.
    pub tracer: Option<&'a Tracer>,
    /// For the attempt of a part: takes the outcomes that do not wait for the last response.
    pub early: Option<EarlyOutcomes>,
}

impl<'a> Attempts<'a> {
    pub fn new(budget: &'a RetryBudget, timeout: Duration) -> Self {
        Self::with_limit(budget, Instant::now() + timeout, timeout)
    }

    /// Attempts until `deadline`, which other parts of the operation may share.
    pub fn until(budget: &'a RetryBudget, deadline: Instant) -> Self {
        Self::with_limit(budget, deadline, deadline.saturating_duration_since(Instant::now()))
    }

    fn with_limit(budget: &'a RetryBudget, deadline: Instant, limit: Duration) -> Self {
        let reserve = (limit / RESERVE_PART).min(RESERVE_MAX);
        Self {
            budget,
            began: deadline - limit,
            deadline,
            reserve,
            backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX),
            redirects: 0,
            pause_end: None,
            has_lost_response: false,
            was_overloaded: false,
            is_first: true,
            tracer: None,
            early: None,
        }
    }

    /// The same attempts, recorded by `tracer`.
    pub fn traced_by(self, tracer: Option<&'a Tracer>) -> Self {
        Self { tracer, ..self }
    }

    /// Attempts with the same times, for one of several operations that have shared their first attempt.
    pub fn for_member(&self) -> Self {
        Self::with_limit(self.budget, self.deadline, self.deadline - self.began)
    }

    /// The time since the first attempt.
    pub fn age(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.began)
    }

    /// Whether no retry was asked for yet.
    pub fn is_first(&self) -> bool {
        self.is_first
    }

    /// Adds to the budget, because an attempt has succeeded.
    pub fn note_success(&self) {
        self.budget.succeeded(self.was_overloaded);
    }

    /// Time until the deadline.
    pub fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Whether a retry may begin after `pause`. Asked again after the pause, which can last longer than planned.
    fn has_time_after(&self, pause: Duration) -> bool {
        let has_time = pause < self.left().saturating_sub(self.reserve);
        if !has_time {
            caller_deadline::note_out_of_time();
        }
        has_time
    }

    /// Runs `work` until the deadline. For work without side effects: a timeout is reported as `Unavailable`.
    pub async fn within<T>(
        &self,
        work: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, ClientError> {
        let late = || {
            let message = "no response within the time limit";
            Err(ClientError::new(ErrorKind::Unavailable, message))
        };
        tokio::time::timeout_at(self.deadline.into(), work).await.unwrap_or_else(|_| late())
    }

    /// Waits until the next attempt is due; `false` if there is no time for one.
    pub async fn again(&mut self, next: Next) -> bool {
        let at_least = match next {
            Next::WithBudget(at_least) => at_least,
            Next::Throttled => THROTTLED_PAUSE.min(self.left() / 4),
            _ => return self.again_within(next, Duration::MAX).await,
        };
        self.is_first = false;
        // Boxed, because it would be a part of the future of every operation.
        Box::pin(self.again_with_budget(at_least)).await
    }

    async fn again_with_budget(&mut self, at_least: Duration) -> bool {
        let pause = at_least + Backoff::jitter(self.backoff.next_pause(), 0.5, fastrand::f64());
        let time = self.left().saturating_sub(self.reserve);
        // The caller of a gateway then gets the refusal with its pause, and not an exceeded deadline.
        if pause >= time {
            return false;
        }
        self.was_overloaded = true;
        tokio::time::sleep(pause).await;
        // The oldest call gets the next retry. With little time left, it would only add to the load.
        let last_start = self.deadline - ((self.deadline - self.began) / 4 * 3).min(LAST_RETRY_MAX);
        let has_retry = timeout_at(last_start.into(), self.budget.acquire()).await.is_ok();
        if !has_retry {
            tokio::time::sleep(self.left().saturating_sub(self.reserve)).await;
        }
        self.mark(TracePart::Retries);
        self.has_time_after(Duration::ZERO) && has_retry
    }

    /// Like [`Self::again`], but also `false` if the attempt is not due within `pause_max`.
    pub async fn again_within(&mut self, next: Next, pause_max: Duration) -> bool {
        let delay = self.delay(next).filter(|delay| *delay <= pause_max);
        if let Some(delay) = delay.filter(|delay| !delay.is_zero()) {
            tokio::time::sleep(delay).await;
        }
        self.mark(TracePart::Retries);
        delay.is_some() && self.has_time_after(Duration::ZERO)
    }

    /// Adds the time since the last mark to `part`, if the operation is traced.
    pub fn mark(&self, part: TracePart) {
        if let Some(tracer) = self.tracer {
            tracer.mark(part);
        }
    }

    /// How long to wait before the next attempt; `None` if there is no time for one.
    pub fn delay(&mut self, next: Next) -> Option<Duration> {
        // A caller with several requests cuts the pause of one short when another is redirected. If such a pause counted,
        // two requests could take turns without ever waiting.
        let now = Instant::now();
        self.is_first = false;
        if self.pause_end.take_if(|end| *end <= now).is_some() {
            self.redirects = 0;
        }
        let at_least = match next {
            Next::AtLeader if self.redirects == 0 => {
                self.redirects = 1;
                return self.has_time_after(Duration::ZERO).then_some(Duration::ZERO);
            }
            Next::AtOnce | Next::AtLeader
                if self.redirects < REDIRECTS_MAX && self.budget.take() =>
            {
                self.redirects += 1;
                return self.has_time_after(Duration::ZERO).then_some(Duration::ZERO);
            }
            Next::AtOnce | Next::AtLeader | Next::Throttled => Duration::ZERO,
            Next::AfterPause(at_least) | Next::WithBudget(at_least) => at_least,
        };
        let pause = self.pause_length(at_least)?;
        let end = now + pause;
        self.pause_end = Some(self.pause_end.map_or(end, |before| before.min(end)));
        Some(pause)
    }

    /// Pauses before the next attempt, at least for `at_least`; `false` if there is no time for one.
    pub async fn pause(&mut self, at_least: Duration) -> bool {
        let Some(pause) = self.pause_length(at_least) else { return false };
        tokio::time::sleep(pause).await;
        self.has_time_after(Duration::ZERO)
    }

    fn pause_length(&mut self, at_least: Duration) -> Option<Duration> {
        let usual = self.backoff.next_pause();
        // An empty budget delays the retry, but not beyond the time that is left for one.
        let longest = PAUSE_MAX.min(self.left().saturating_sub(self.reserve) / 2).max(usual);
        let pause = if self.budget.take() { usual } else { longest };
        let pause = Backoff::jitter(pause, 0.5, fastrand::f64()).max(at_least);
        self.has_time_after(pause).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn repeated_redirects_are_followed_with_a_pause() {
        let budget = RetryBudget::new();
        let mut attempts = Attempts::new(&budget, Duration::from_secs(3600));
        for _ in 0..REDIRECTS_MAX {
            assert_eq!(attempts.again(Next::AtOnce).now_or_never(), Some(true));
        }
        let pause = attempts.delay(Next::AtOnce).unwrap_or_default();
        assert!(!pause.is_zero());
        tokio::time::sleep(pause).await;
        assert_eq!(attempts.again(Next::AtOnce).now_or_never(), Some(true), "after a pause");
    }

    #[test]
    fn pause_that_is_cut_short_allows_no_further_redirects() {
        for redirect in [Next::AtLeader, Next::AtOnce] {
            let budget = RetryBudget::new();
            let mut attempts = Attempts::new(&budget, Duration::from_secs(3600));
            for round in 0..=REDIRECTS_MAX {
                assert!(attempts.delay(Next::AfterPause(Duration::from_secs(600))).is_some());
                let is_at_once = attempts.delay(redirect) == Some(Duration::ZERO);
                assert_eq!(is_at_once, round < REDIRECTS_MAX, "{redirect:?} in round {round}");
            }
        }
    }

    #[test]
    fn named_leader_is_tried_at_once_even_without_budget() {
        let budget = RetryBudget::new();
        while budget.take() {}
        let mut attempts = Attempts::new(&budget, Duration::from_secs(3600));
        assert_eq!(attempts.delay(Next::AtLeader), Some(Duration::ZERO));
        assert!(attempts.delay(Next::AtLeader) > Some(Duration::ZERO), "nodes name each other");
    }

    #[tokio::test]
    async fn exhausted_budget_forces_a_pause() {
        let budget = RetryBudget::new();
        while budget.take() {}
        let mut attempts = Attempts::new(&budget, Duration::from_secs(3600));
        assert_eq!(attempts.again(Next::AtOnce).now_or_never(), None);
        for _ in 0..5 {
            budget.succeeded(false);
        }
        assert!(budget.take() && !budget.take(), "five successes add one retry");
    }

    #[tokio::test]
    async fn empty_budget_limits_retries_after_overload_and_ends_no_call_early() {
        let (budget, limit, began) =
            (RetryBudget::new(), Duration::from_millis(500), Instant::now());
        while budget.take() {}
        let call = async |_| {
            let again = Attempts::new(&budget, limit).again(Next::WithBudget(PAUSE_MIN)).await;
            assert!(again || began.elapsed() >= limit * 8 / 10);
            usize::from(again)
        };
        let retries = futures::future::join_all((0..200).map(call)).await;
        assert!(retries.iter().sum::<usize>() <= 20, "{retries:?}");
        let mut patient = Attempts::new(&budget, Duration::from_secs(3600));
        assert!(patient.again(Next::WithBudget(PAUSE_MIN)).await);
    }

    #[test]
    fn empty_budget_leaves_a_call_with_little_time_its_retry() {
        let budget = RetryBudget::new();
        while budget.take() {}
        let mut attempts = Attempts::new(&budget, Duration::from_millis(200));
        assert!(attempts.delay(Next::PAUSE).is_some());
    }

    #[tokio::test]
    async fn no_attempt_follows_a_pause_that_ended_late() {
        let budget = RetryBudget::new();
        let start = || Attempts::new(&budget, Duration::from_millis(300));
        let (mut write, mut admin, mut redirected) = (start(), start(), start());
        let stall = async { std::thread::sleep(Duration::from_millis(275)) };
        let due =
            futures::future::join3(write.again(Next::PAUSE), admin.pause(Duration::ZERO), stall);
        assert_eq!(due.await, (false, false, ()));
        assert_eq!(redirected.delay(Next::AtOnce), None);
        assert_eq!(write.delay(Next::AtLeader), None);
    }

    #[tokio::test]
    async fn no_attempt_is_made_after_the_deadline() {
        let budget = RetryBudget::new();
        let mut attempts = Attempts::new(&budget, Duration::from_millis(100));
        let busy = Next::AfterPause(Duration::from_secs(1));
        assert_eq!(attempts.again(busy).now_or_never(), Some(false));
    }

    #[test]
    fn retries_for_a_dead_range_are_no_first_attempts() {
        let budget = RetryBudget::new();
        let mut attempts = Attempts::new(&budget, Duration::from_secs(3600));
        assert!(attempts.is_first());
        assert!(attempts.delay(Next::PAUSE).is_some());
        assert!(!attempts.is_first());
    }
}
