//! Sends steps to all ranges that have some of their keys, and divides them again after a split.

use crate::ranges::{Ranges, Sent, StepError, error_of};
use crate::shared::Shared;
use crate::step_buffer::StepBuffer;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::txn::{AttemptId, Position, StepReply, TxnOp, TxnStep};
use isotherm_types::{Fault, Key, KeyRange};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest delay by [`Fault::SlowSteps`]: more than the time limit of an attempt.
const DELAY_MAX: Duration = Duration::from_secs(15);

/// A part of a step that belongs to one key.
pub trait Keyed: Send + Sync {
    fn routing_key(&self) -> &Key;
}

impl Keyed for Key {
    fn routing_key(&self) -> &Key {
        self
    }
}

impl Keyed for TxnOp {
    fn routing_key(&self) -> &Key {
        self.op.key()
    }
}

impl<T: Send + Sync> Keyed for (Key, T) {
    fn routing_key(&self) -> &Key {
        &self.0
    }
}

/// The distinct keys of `items`, ascending.
pub fn keys_of<T: Keyed>(items: &[T]) -> Vec<Key> {
    let mut keys: Vec<Key> = items.iter().map(|item| item.routing_key().clone()).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn time_until(until: Instant) -> Duration {
    until.saturating_duration_since(Instant::now())
}

fn is_one_in(count: u64) -> bool {
    count > 0 && fastrand::u64(..count) == 0
}

/// The sender of the steps of one transaction, or of the resolver.
pub struct Steps<R> {
    pub shared: Arc<Shared<R>>,
    /// `None` for the resolver, which sends each step by itself.
    buffer: Option<Arc<StepBuffer>>,
    /// Steps until [`Fault::CoordinatorStops`] strikes; negative afterwards.
    left: AtomicI64,
}

impl<R: Ranges> Steps<R> {
    pub fn of_resolver(shared: Arc<Shared<R>>) -> Self {
        Self { shared, buffer: None, left: AtomicI64::new(i64::MAX) }
    }

    /// The sender for a transaction whose number of operations is `ops`.
    pub fn of_transaction(shared: Arc<Shared<R>>, buffer: Arc<StepBuffer>, ops: usize) -> Self {
        let stops = is_one_in(shared.faults.get(Fault::CoordinatorStops));
        let left = if stops { fastrand::i64(1..2 * ops.clamp(1, 4) as i64) } else { i64::MAX };
        Self { shared, buffer: Some(buffer), left: AtomicI64::new(left) }
    }

    /// Whether the injected fault has ended the coordinator.
    pub fn has_stopped(&self) -> bool {
        self.left.load(Ordering::Relaxed) < 0
    }

    fn may_go_on(&self) -> bool {
        self.left.fetch_sub(1, Ordering::Relaxed) > 0
    }

    pub async fn locate(&self, key: &Key, until: Instant) -> Result<KeyRange, WireError> {
        self.shared.ranges.locate(key, time_until(until)).await
    }

    /// Sends a step whose keys are presumably in one range.
    pub async fn send(&self, step: TxnStep, until: Instant) -> Sent {
        let timeout = time_until(until);
        if !self.may_go_on() || timeout.is_zero() {
            let late = WireError::new(Code::Unavailable, "the transaction did not finish in time");
            return Sent { reply: Err(StepError::Failed(late)), is_in_doubt: false };
        }
        let is_slow = is_one_in(self.shared.faults.get(Fault::SlowSteps));
        let is_duplicated = is_slow && self.delay_or_duplicate(&step, timeout).await;
        let mut sent = match &self.buffer {
            Some(buffer) => buffer.send(step, timeout).await,
            // Boxed, because it would be a part of the future of every transaction.
            None => Box::pin(self.shared.ranges.send(&step, timeout)).await,
        };
        sent.is_in_doubt |= is_duplicated;
        sent
    }

    /// [`Fault::SlowSteps`]. Returns whether a duplicate will follow.
    async fn delay_or_duplicate(&self, step: &TxnStep, timeout: Duration) -> bool {
        let share = fastrand::f64();
        let delay = DELAY_MAX.mul_f64(share * share);
        if fastrand::bool() {
            sleep(delay).await;
            return false;
        }
        let (shared, step) = (self.shared.clone(), step.clone());
        tokio::spawn(async move {
            sleep(delay).await;
            shared.ranges.send(&step, timeout).await;
        });
        true
    }

    /// Divides `items` by range. The items of one key stay together and in order, also if routes change meanwhile.
    async fn group<T: Keyed>(
        &self,
        items: Vec<T>,
        until: Instant,
    ) -> Result<Vec<(KeyRange, Vec<T>)>, WireError> {
        let mut groups: Vec<(KeyRange, Vec<T>)> = Vec::new();
        for item in items {
            let known = groups.iter().position(|(span, _)| span.contains(item.routing_key()));
            if let Some(at) = known {
                groups[at].1.push(item);
            } else {
                let span = self.locate(item.routing_key(), until).await?;
                groups.push((span, vec![item]));
            }
        }
        Ok(groups)
    }

    /// Sends the `step` for the items of each range, all in parallel, and passes the responses to `each`. A failure of
    /// the routing is passed without items.
    pub async fn scatter<T: Keyed>(
        &self,
        items: Vec<T>,
        until: Instant,
        step: impl Fn(&[T]) -> TxnStep + Send + Sync,
        mut each: impl FnMut(Vec<T>, Sent) + Send,
    ) {
        let send = |span: KeyRange, items: Vec<T>, is_in_doubt: bool| {
            let step = step(&items);
            let is_prepare = matches!(step, TxnStep::Prepare { .. });
            async move {
                let mut sent = self.send(step, until).await;
                sent.is_in_doubt |= is_in_doubt;
                if is_prepare {
                    self.shared.failing.note(&span, &sent);
                }
                (items, sent)
            }
        };
        // Most steps have one range, and do without it.
        let mut sending: Option<FuturesUnordered<_>> = None;
        let mut unsent = Some((items, false));
        loop {
            let mut alone = None;
            if let Some((items, is_in_doubt)) = unsent.take() {
                match self.group(items, until).await {
                    Ok(mut groups) if groups.len() == 1 && sending.is_none() => {
                        let (span, items) = groups.remove(0);
                        alone = Some(send(span, items, is_in_doubt).await);
                    }
                    Ok(groups) => {
                        let sends =
                            groups.into_iter().map(|(span, items)| send(span, items, is_in_doubt));
                        sending.get_or_insert_with(FuturesUnordered::new).extend(sends);
                    }
                    Err(error) => {
                        each(
                            Vec::new(),
                            Sent { reply: Err(StepError::Failed(error)), is_in_doubt },
                        );
                    }
                }
            }
            let next = match &mut sending {
                Some(sending) => sending.next().await,
                None => alone,
            };
            let Some((items, sent)) = next else { return };
            if matches!(sent.reply, Err(StepError::Regroup)) {
                unsent = Some((items, sent.is_in_doubt));
            } else {
                each(items, sent);
            }
        }
    }

    /// Passes a decision to the intents on `keys`. Succeeds if all ranges have confirmed it.
    pub async fn resolve(
        &self,
        attempt: AttemptId,
        commit: Option<Position>,
        keys: Vec<Key>,
        until: Instant,
    ) -> Result<(), WireError> {
        if keys.is_empty() {
            return Ok(());
        }
        let mut confirmed = Ok(());
        self.scatter(
            keys,
            until,
            |keys| TxnStep::Resolve { attempt, commit, keys: keys_of(keys), results: Vec::new() },
            |_, sent| {
                if !matches!(sent.reply, Ok(StepReply::Resolved { .. })) {
                    confirmed = Err(error_of(sent.reply));
                }
            },
        )
        .await;
        confirmed
    }

    /// Resolves the remaining `keys` of a committed attempt, and only then has its record deleted: an undecided intent
    /// without a record would be aborted.
    pub async fn complete(
        &self,
        primary: &Key,
        attempt: AttemptId,
        at: Position,
        keys: Vec<Key>,
        until: Instant,
    ) -> Result<(), WireError> {
        if self.shared.faults.is_on(Fault::ForgetUnconfirmed) {
            self.shared.forget(primary, attempt);
        }
        self.resolve(attempt, Some(at), keys, until).await?;
        if self.may_go_on() {
            self.shared.forget(primary, attempt);
        }
        Ok(())
    }
}
