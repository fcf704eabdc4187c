//! The memory budget of all requests and responses of the node.
//!
//! | user | limit | duration |
//! |---|---|---|
//! | a stream of a client that routes (`node/src/service/range_stream/mod.rs`) | half of the budget | a message until its last operation is done, a response until it is sent |
//! | unary calls ([`CallMemory`]) | half of the budget, all together | from the first byte of the request until the response exists |
//! | those above 1 MiB among them | three quarters of that half | the same |
//! | one call above 64 KiB that finds no room | none: it *overdraws* the budget | until the rest of the call fits |
//! | unary calls that wait for that memory | an eighth of the budget | while they wait |
//!
//! Unary calls of the public API are executed through streams, on this node or on others. Their limit leaves
//! memory for those streams, so that unary calls cannot block each other. A call with the overdraft never waits for memory, so
//! those that hold memory while they wait for the overdraft cannot block each other either.

use crate::error::GatewayError;
use crate::metrics as names;
use isotherm_admission::Shares;
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_types::Origin;
use isotherm_types::limits::VALUE_BYTES_MAX;
use parking_lot::Mutex;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, timeout};

/// The suggested pause before a retry when a request does not fit into the budget.
pub const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Approximate memory of a unary call, in addition to its message. A small transaction allocates about 10 KB.
const CALL_BYTES: usize = 12 << 10;
/// Approximate memory of a call that waits: its stream, headers and task.
const WAITING_BYTES: usize = 3 << 10;
/// Calls up to this size never take the overdraft, because their number would keep it from the others.
const SMALL_BYTES: usize = 64 << 10;
/// Calls above this size leave a quarter of the memory of calls to the others.
const LARGE_BYTES: usize = VALUE_BYTES_MAX + SMALL_BYTES;
/// How long a call that is still arriving may keep the overdraft from others.
const UPLOAD_TIME: Duration = Duration::from_secs(5);
/// Most calls that wait for the overdraft. Their bodies are not read meanwhile, so each can keep a quarter of the window of its
/// connection, which the call with the overdraft may need.
const OVERDRAFT_WAITERS: usize = 2;

/// The memory budget of requests and responses.
#[derive(Debug, Clone)]
pub struct RequestMemory {
    whole: ByteBudget,
    unary: ByteBudget,
    /// Who holds the last quarter of `unary`.
    shares: Arc<Mutex<Shares>>,
    waiting: ByteBudget,
    queue: Arc<Queue>,
    overdraft: ByteBudget,
    overdraft_waiters: Arc<Semaphore>,
    /// The last call that has begun to run with the overdraft.
    overdrawn: Arc<Mutex<Weak<Mutex<CallMemory>>>>,
}

/// The calls that wait for memory. In the queue of `unary` they would also stop those who are below their share.
#[derive(Debug, Default)]
struct Queue {
    front: tokio::sync::Mutex<()>,
    released: Notify,
}

/// Wakes the first call of the queue when it is dropped.
#[derive(Debug)]
struct Release(Arc<Queue>);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.released.notify_one();
    }
}

impl RequestMemory {
    /// An unused budget of `bytes_max`.
    pub fn new(bytes_max: usize) -> Self {
        let gauges = [Pool::Requests.gauge(), metrics::gauge!(names::REQUEST_BYTES)];
        let whole = ByteBudget::with_gauges(bytes_max, gauges);
        metrics::gauge!(names::REQUEST_LIMIT_BYTES).set(bytes_max as f64);
        let (unary, waiting) = (whole.share(bytes_max / 2), whole.share(bytes_max / 8));
        Self {
            overdraft: whole.overdraft(),
            whole,
            unary,
            waiting,
            shares: Arc::default(),
            queue: Arc::default(),
            overdraft_waiters: Arc::new(Semaphore::new(OVERDRAFT_WAITERS)),
            overdrawn: Arc::default(),
        }
    }

    /// The share of one stream.
    pub fn stream(&self) -> ByteBudget {
        self.whole.share(self.whole.bytes_max() / 2)
    }

    /// Reserves the memory of a call whose first byte has arrived.
    pub fn call(&self, origin: &Origin) -> Result<CallMemory, GatewayError> {
        self.try_call(origin).ok_or_else(no_memory)
    }

    /// The same, but a lack of memory is no refusal yet.
    pub(crate) fn try_call(&self, origin: &Origin) -> Option<CallMemory> {
        let held = self.unary.try_take(CALL_BYTES)?;
        let free = self.unary.bytes_max().saturating_sub(self.unary.used());
        let is_scarce = free < self.unary.bytes_max() / 4;
        if is_scarce && !self.shares.lock().try_take(origin, CALL_BYTES, free) {
            return None;
        }
        let share = is_scarce.then(|| (self.shares.clone(), origin.clone()));
        Some(CallMemory {
            held,
            overdraft: None,
            share,
            _release: Some(Release(self.queue.clone())),
        })
    }

    /// Reserves the memory of a call that has to wait.
    pub(crate) fn waiting_call(&self) -> Result<CallMemory, GatewayError> {
        let held = self.waiting.try_take(WAITING_BYTES).ok_or_else(no_memory)?;
        Ok(CallMemory { held, overdraft: None, share: None, _release: None })
    }

    /// Adds `bytes` of the request of a waiting call. A budget lets a sole holder exceed its share, which would keep all others out.
    pub(crate) fn grow_waiting(
        &self,
        call: &mut CallMemory,
        bytes: usize,
    ) -> Result<(), GatewayError> {
        if call.held.bytes() + bytes > self.waiting.bytes_max() {
            return Err(no_memory());
        }
        call.grow(bytes)
    }

    /// Waits for the memory of a call, behind those that wait already and for at most `time`.
    pub(crate) async fn wait_for_call(
        &self,
        origin: &Origin,
        time: Duration,
    ) -> Result<CallMemory, GatewayError> {
        let queued = async {
            let _front = self.queue.front.lock().await;
            loop {
                match self.try_call(origin) {
                    Some(memory) => return memory,
                    // Streams free their part of the budget without a notice.
                    None => _ = timeout(BUSY_PAUSE, self.queue.released.notified()).await,
                }
            }
        };
        timeout(time, queued).await.or_else(|_| self.call(origin))
    }

    /// Adds `bytes` of the request of `call`, which has announced `to_come` more. Unless it is small, a call that finds no room waits
    /// for that or for the overdraft, behind those that wait already. The wait is taken from `patience`.
    pub(crate) async fn grow(
        &self,
        call: &mut CallMemory,
        bytes: usize,
        to_come: usize,
        patience: &mut Duration,
    ) -> Result<(), GatewayError> {
        if let Some(overdraft) = &mut call.overdraft {
            overdraft.grow(bytes);
            return Ok(());
        }
        if call.try_grow_request(bytes, to_come) {
            return Ok(());
        }
        if call.held.bytes() + bytes + to_come <= SMALL_BYTES {
            return Err(no_memory());
        }
        let _permit = self.overdraft_waiters.try_acquire().map_err(|_| no_memory())?;
        let began = Instant::now();
        let grown = timeout(*patience, Box::pin(self.overdraw(call, bytes, to_come))).await;
        *patience = patience.saturating_sub(began.elapsed());
        grown.map_err(|_| no_memory())
    }

    /// Moves the request of `call` to the overdraft and adds `bytes`, unless these find room first.
    async fn overdraw(&self, call: &mut CallMemory, bytes: usize, to_come: usize) {
        let mut granted = pin!(self.overdraft.acquire(call.held.bytes() - CALL_BYTES + bytes));
        loop {
            // The holder may be waiting for a range, and would not notice that its rest has room by now.
            let holder = self.overdrawn.lock().upgrade();
            if let Some(holder) = holder {
                holder.lock().release(0);
            }
            if let Ok(overdraft) = timeout(BUSY_PAUSE, &mut granted).await {
                call.overdraft = Some(overdraft);
                call.held.shrink_to(CALL_BYTES);
                return;
            }
            if call.try_grow_request(bytes, to_come) {
                return;
            }
        }
    }

    /// Returns the refusal of a call that has just taken the overdraft, once its request arrives too slowly for the calls that wait.
    pub(crate) async fn refuse_slow_upload(&self) -> GatewayError {
        sleep(UPLOAD_TIME).await;
        self.overdraft.wanted().await;
        let why = "the request has arrived too slowly while others waited for its memory: try again, or send less at a time";
        metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory").increment(1);
        GatewayError::busy(why)
    }

    /// The memory of a `call` that has arrived whole. From now on, waiting calls may move it out of the overdraft.
    pub(crate) fn begin(&self, call: CallMemory) -> Arc<Mutex<CallMemory>> {
        let is_overdrawn = call.is_overdrawn();
        let call = Arc::new(Mutex::new(call));
        if is_overdrawn {
            *self.overdrawn.lock() = Arc::downgrade(&call);
        }
        call
    }

    #[cfg(test)]
    pub(crate) fn used(&self) -> usize {
        self.whole.used() + self.overdraft.used()
    }
}

/// The memory of one call, until it is dropped.
#[derive(Debug)]
pub struct CallMemory {
    held: BytesHeld,
    overdraft: Option<BytesHeld>,
    share: Option<(Arc<Mutex<Shares>>, Origin)>,
    /// After `held`, so that the bytes are free when the next call looks.
    _release: Option<Release>,
}

impl Drop for CallMemory {
    fn drop(&mut self) {
        if let Some((shares, origin)) = &self.share {
            shares.lock().release(origin, CALL_BYTES);
        }
    }
}

impl CallMemory {
    fn grow(&mut self, bytes: usize) -> Result<(), GatewayError> {
        if self.held.try_grow(bytes) { Ok(()) } else { Err(no_memory()) }
    }

    pub(crate) fn is_overdrawn(&self) -> bool {
        self.overdraft.is_some()
    }

    /// Adds `bytes` of a request that has announced `to_come` more, if they have room.
    fn try_grow_request(&mut self, bytes: usize, to_come: usize) -> bool {
        let budget = self.held.budget();
        let is_large = self.held.bytes() + bytes + to_come > LARGE_BYTES;
        let leaves_room = !is_large || budget.used() + bytes <= budget.bytes_max() / 4 * 3;
        leaves_room && self.held.try_grow(bytes)
    }

    /// Adds `bytes` of responses if they fit. Unlike a request they have no limit of their own, so not even a lone call may exceed the budget.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        self.held.bytes() + bytes <= self.held.budget().bytes_max() && self.held.try_grow(bytes)
    }

    /// Releases `bytes`, and the overdraft if the rest can do without it.
    pub(crate) fn release(&mut self, bytes: usize) {
        let Some(mut overdraft) = self.overdraft.take() else {
            self.held.shrink_to(self.held.bytes().saturating_sub(bytes));
            return;
        };
        let rest = overdraft.bytes().saturating_sub(bytes);
        self.held.shrink_to(self.held.bytes().saturating_sub(bytes - (overdraft.bytes() - rest)));
        if rest > 0 && !self.try_grow_request(rest, 0) {
            overdraft.shrink_to(rest);
            self.overdraft = Some(overdraft);
        }
    }
}

fn no_memory() -> GatewayError {
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory").increment(1);
    let why = "the memory budget for requests on this node is exhausted: try again";
    GatewayError::busy(why)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::FutureExt;

    const MIB: usize = 1 << 20;
    const WAIT: Duration = Duration::from_secs(60);

    async fn call_of(memory: &RequestMemory, bytes: usize) -> Result<CallMemory, GatewayError> {
        let (mut call, mut patience) = (memory.call(&Origin::default())?, WAIT);
        memory.grow(&mut call, bytes, 0, &mut patience).await?;
        Ok(call)
    }

    #[tokio::test]
    async fn calls_larger_than_the_budget_take_turns_beside_small_ones() {
        let memory = RequestMemory::new(32 * MIB);
        let small = call_of(&memory, 100).await.unwrap();
        let mut first = call_of(&memory, 30 * MIB).await.unwrap();
        let [mut second, mut third] = [30, 20].map(|mib| Box::pin(call_of(&memory, mib * MIB)));
        assert!((&mut second).now_or_never().is_none() && (&mut third).now_or_never().is_none());
        assert!(call_of(&memory, 20 * MIB).now_or_never().unwrap().is_err(), "the queue is full");
        assert!(call_of(&memory, 100).await.is_ok());
        assert!(memory.stream().try_take(16 * MIB).is_some());

        first.release(10 * MIB);
        assert!((&mut second).now_or_never().is_none(), "the rest of the first has no room yet");
        first.release(19 * MIB);
        let second = second.await.unwrap();
        assert!((&mut third).now_or_never().is_none());
        drop(second);
        drop((third.await.unwrap(), small));
        assert_eq!(memory.used(), CALL_BYTES + MIB);
    }

    #[tokio::test]
    async fn running_call_gives_up_the_overdraft_once_it_has_room() {
        let memory = RequestMemory::new(32 * MIB);
        let other = call_of(&memory, 11 * MIB).await.unwrap();
        let stuck = memory.begin(call_of(&memory, 2 * MIB).await.unwrap());
        assert!(stuck.lock().is_overdrawn());
        drop(other);
        assert!(call_of(&memory, 30 * MIB).now_or_never().unwrap().is_ok());
    }

    #[tokio::test]
    async fn medium_calls_use_what_large_ones_leave() {
        let memory = RequestMemory::new(32 * MIB);
        let mut calls = vec![call_of(&memory, 12 * MIB - CALL_BYTES).await.unwrap()];
        calls.extend((0..3).map(|_| call_of(&memory, MIB).now_or_never().unwrap().unwrap()));
        assert!(!calls.iter().any(CallMemory::is_overdrawn));
    }

    #[tokio::test]
    async fn call_that_waits_for_the_overdraft_takes_room_that_others_free() {
        let memory = RequestMemory::new(32 * MIB);
        let _stuck = call_of(&memory, 30 * MIB).await.unwrap();
        let other = call_of(&memory, 11 * MIB).await.unwrap();
        let mut waiting = Box::pin(call_of(&memory, 2 * MIB));
        assert!((&mut waiting).now_or_never().is_none());
        drop(other);
        assert!(waiting.await.is_ok());
    }

    #[test]
    fn loud_connections_and_users_leave_memory_for_others() {
        let memory = RequestMemory::new(32 << 20);
        let call = |user: &str, connection| {
            memory.call(&Origin { user: Some(user.into()), connection }).ok()
        };
        let of_one: Vec<_> = (0..2000).filter_map(|_| call("loud", 1)).collect();
        let of_many: Vec<_> = (2..2000).filter_map(|connection| call("loud", connection)).collect();
        assert!(of_one.len() > 900 && !of_many.is_empty() && call("quiet", 2000).is_some());
        let count = of_one.len();
        drop((of_one, of_many));
        let again: Vec<_> = (0..2000).filter_map(|_| call("loud", 1)).collect();
        assert_eq!(again.len(), count);
    }
}
