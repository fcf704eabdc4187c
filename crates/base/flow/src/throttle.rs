//! Adaptive throttling: after a sign of overload, a sender may begin only a few more requests than succeed.
//!
//! A refusal costs a node a good part of a success, so a sender that does not wait for answers could keep it busy with refusals.

use crate::TokenBucket;
use std::time::{Duration, Instant};

/// Allows everything until it hears of overload. Then requests take tokens, which the caller returns for those that are served.
#[derive(Debug)]
pub struct Throttle {
    initial: TokenBucket,
    active: Option<Active>,
}

#[derive(Debug)]
struct Active {
    bucket: TokenBucket,
    refilled: Instant,
    until: Instant,
}

impl Throttle {
    /// The time for which it stays active after the last sign of overload. That has to outlast the growth of a node's queue, or
    /// floods would recur.
    pub const LASTS: Duration = Duration::from_secs(3);

    /// A throttle that begins each overload with the bucket `initial`.
    pub fn new(initial: TokenBucket) -> Self {
        Self { initial, active: None }
    }

    /// Activates it, or keeps it active.
    pub fn note_overload(&mut self, now: Instant) {
        let (bucket, until) = (self.initial, now + Self::LASTS);
        self.active.get_or_insert(Active { bucket, refilled: now, until }).until = until;
    }

    /// Whether requests need tokens.
    pub fn is_active(&self, now: Instant) -> bool {
        self.active.as_ref().is_some_and(|active| now < active.until)
    }

    /// Adds the `tokens` that the end of a request has earned.
    pub fn earn(&mut self, tokens: f64) {
        if let Some(active) = &mut self.active {
            active.bucket.add(tokens);
        }
    }

    /// Whether a request that costs `tokens` may begin.
    pub fn allows(&mut self, tokens: f64, now: Instant) -> bool {
        self.active.take_if(|active| active.until <= now);
        let Some(Active { bucket, refilled, .. }) = &mut self.active else { return true };
        bucket.advance(now - std::mem::replace(refilled, now), 0.0);
        bucket.try_take(tokens)
    }
}
