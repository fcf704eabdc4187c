//! The deadline and the origin of the caller for whom the client inside of a node works.
//!
//! They belong to the task, so that a request needs no client of its own, and shared work in other tasks does not inherit them.

use isotherm_types::Origin;
use std::cell::Cell;
use std::time::{Duration, Instant};

#[derive(Default)]
struct Caller {
    origin: Origin,
    deadline: Option<Instant>,
    /// Whether the deadline has taken time from an operation.
    has_shortened: Cell<bool>,
    /// Whether an operation has run out of time since.
    is_out_of_time: Cell<bool>,
    has_met_overload: Cell<bool>,
    /// The end of the reservations that the caller has made.
    holds_until: Cell<Option<Instant>>,
}

tokio::task_local! {
    static CALLER: Caller;
}

/// Runs `work`, whose operations give up at `deadline` at the latest. It keeps the origin of this task, also if it is spawned.
/// For the gateway of a node; not a stable API.
#[doc(hidden)]
pub fn with_deadline<F: Future>(
    deadline: Option<Instant>,
    work: F,
) -> impl Future<Output = F::Output> {
    with_caller(origin(), deadline, work)
}

/// Runs `work` with the `deadline` of a caller. Its operations use the share of `origin` on an overloaded node.
#[doc(hidden)]
pub fn with_caller<F: Future>(
    origin: Origin,
    deadline: Option<Instant>,
    work: F,
) -> impl Future<Output = F::Output> {
    CALLER.scope(Caller { origin, deadline, ..Caller::default() }, work)
}

/// The caller for whom this task works, as far as it is known.
pub(crate) fn origin() -> Origin {
    CALLER.try_with(|caller| caller.origin.clone()).unwrap_or_default()
}

/// Runs `work` for the caller of this task. What it meets does not count for the other work of that caller.
pub(crate) fn apart<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let caller = CALLER.try_with(|caller| Caller {
        origin: caller.origin.clone(),
        deadline: caller.deadline,
        has_shortened: caller.has_shortened.clone(),
        holds_until: caller.holds_until.clone(),
        ..Caller::default()
    });
    CALLER.scope(caller.unwrap_or_default(), work)
}

/// Notes that the caller has reserved a key for the time `hold`.
pub(crate) fn note_reservation(hold: Duration) {
    let _ = CALLER.try_with(|caller| caller.holds_until.set(Some(Instant::now() + hold)));
}

/// Whether other writes may be waiting for this caller.
pub(crate) fn holds_keys() -> bool {
    let until = CALLER.try_with(|caller| caller.holds_until.get()).ok().flatten();
    until.is_some_and(|until| Instant::now() < until)
}

pub(crate) fn note_overload() {
    let _ = CALLER.try_with(|caller| caller.has_met_overload.set(true));
}

/// Whether an overloaded node has refused an attempt of this task. For the gateway of a node; not a stable API.
#[doc(hidden)]
pub fn has_met_overload() -> bool {
    CALLER.try_with(|caller| caller.has_met_overload.get()).unwrap_or(false)
}

/// As much of `timeout` as the caller has left.
pub(crate) fn shorten(timeout: Duration) -> Duration {
    let shorter = CALLER.try_with(|caller| {
        let left = caller.deadline?.saturating_duration_since(Instant::now());
        caller.has_shortened.set(caller.has_shortened.get() || left < timeout);
        Some(left.min(timeout))
    });
    shorter.ok().flatten().unwrap_or(timeout)
}

/// Notes that an operation has no time for another attempt, which can be well before the deadline.
pub(crate) fn note_out_of_time() {
    let _ = CALLER.try_with(|caller| caller.is_out_of_time.set(caller.has_shortened.get()));
}

/// Whether the limit of [`with_deadline`] has ended the work of this task. For the gateway of a node; not a stable API.
#[doc(hidden)]
pub fn is_deadline_exceeded() -> bool {
    let is_exceeded = |caller: &Caller| {
        caller.is_out_of_time.get() || caller.deadline.is_some_and(|at| at <= Instant::now())
    };
    CALLER.try_with(is_exceeded).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deadline_only_shortens_and_only_its_own_work() {
        let (now, usual) = (Instant::now(), Duration::from_secs(10));
        assert_eq!(with_deadline(Some(now), async { shorten(usual) }).await, Duration::ZERO);
        assert_eq!(with_deadline(Some(now + usual * 100), async { shorten(usual) }).await, usual);
        assert_eq!(shorten(usual), usual);
    }

    #[tokio::test]
    async fn only_the_task_with_a_reservation_holds_keys_and_only_while_that_lasts() {
        for (hold, expected) in [(Duration::from_secs(3600), true), (Duration::ZERO, false)] {
            let work = async {
                assert!(!holds_keys());
                note_reservation(hold);
                (holds_keys(), with_deadline(None, async { holds_keys() }).await)
            };
            assert_eq!(with_deadline(None, work).await, (expected, false));
        }
    }

    #[tokio::test]
    async fn deadline_is_exceeded_only_if_it_was_the_shorter_limit() {
        for (seconds, expected) in [(10, false), (1000, true)] {
            let work = async {
                shorten(Duration::from_secs(seconds));
                assert!(!is_deadline_exceeded());
                note_out_of_time();
                is_deadline_exceeded()
            };
            let deadline = Instant::now() + Duration::from_secs(100);
            assert_eq!(with_deadline(Some(deadline), work).await, expected);
        }
    }
}
