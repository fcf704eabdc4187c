//! The memory budget of all requests and responses of the node.
//!
//! | user | limit | duration |
//! |---|---|---|
//! | a stream of a client that routes (`node/src/service/range_stream/mod.rs`) | half of the budget | a message until its last operation is done, a response until it is sent |
//! | unary calls ([`CallMemory`]) | half of the budget, all together | from the first byte of the request until the response exists |
//! | unary calls that wait for that memory | an eighth of the budget | while they wait |
//!
//! Unary calls of the public API are executed through streams, on this node or on others. Their limit leaves
//! memory for those streams, so that unary calls cannot block each other.

use crate::error::GatewayError;
use crate::metrics as names;
use isotherm_admission::Shares;
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_types::Origin;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// The suggested pause before a retry when a request does not fit into the budget.
pub const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Approximate memory of a unary call, in addition to its message. A small transaction allocates about 10 KB.
const CALL_BYTES: usize = 12 << 10;
/// The same for a call that waits: its stream, headers and task.
const WAITING_BYTES: usize = 3 << 10;

/// The memory budget of requests and responses.
#[derive(Debug, Clone)]
pub struct RequestMemory {
    whole: ByteBudget,
    unary: ByteBudget,
    /// Who holds the last quarter of `unary`.
    shares: Arc<Mutex<Shares>>,
    waiting: ByteBudget,
    queue: Arc<Queue>,
}

/// The calls that wait for memory. In the queue of `unary` they would also stop those who are below their share.
#[derive(Debug, Default)]
struct Queue {
    front: tokio::sync::Mutex<()>,
    released: Notify,
}

/// Wakes the first call of the queue when it is dropped.
struct Release(Arc<Queue>);

impl Drop for Release {
    fn drop(&mut self) {
        self.0.released.notify_one();
    }
}

impl RequestMemory {
    /// An unused budget of `bytes_max`.
    pub fn new(bytes_max: usize) -> Self {
        let whole = ByteBudget::with_gauges(
            bytes_max,
            [Pool::Requests.gauge(), metrics::gauge!(names::REQUEST_BYTES)],
        );
        metrics::gauge!(names::REQUEST_LIMIT_BYTES).set(bytes_max as f64);
        let (unary, waiting) = (whole.share(bytes_max / 2), whole.share(bytes_max / 8));
        Self { whole, unary, waiting, shares: Arc::default(), queue: Arc::default() }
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
        Some(CallMemory { held, share, _release: Some(Release(self.queue.clone())) })
    }

    /// Reserves the memory of a call that has to wait.
    pub(crate) fn waiting_call(&self) -> Result<CallMemory, GatewayError> {
        let held = self.waiting.try_take(WAITING_BYTES).ok_or_else(no_memory)?;
        Ok(CallMemory { held, share: None, _release: None })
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
        let turn = async {
            let _front = self.queue.front.lock().await;
            loop {
                match self.try_call(origin) {
                    Some(memory) => return memory,
                    // Streams free their part of the budget without a notice.
                    None => _ = timeout(BUSY_PAUSE, self.queue.released.notified()).await,
                }
            }
        };
        timeout(time, turn).await.or_else(|_| self.call(origin))
    }

    #[cfg(test)]
    pub(crate) fn used(&self) -> usize {
        self.whole.used()
    }
}

/// The memory of one call, until it is dropped.
pub struct CallMemory {
    held: BytesHeld,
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
    /// Adds `bytes` of the request.
    pub fn grow(&mut self, bytes: usize) -> Result<(), GatewayError> {
        if self.held.try_grow(bytes) { Ok(()) } else { Err(no_memory()) }
    }

    /// Adds `bytes` of responses if they fit. Unlike a request they have no limit of their own, so not even a lone call may exceed the budget.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        self.held.bytes() + bytes <= self.held.budget().bytes_max() && self.held.try_grow(bytes)
    }
}

fn no_memory() -> GatewayError {
    metrics::counter!(names::REQUESTS_REFUSED, "reason" => "memory").increment(1);
    let why = "the memory budget for requests on this node is exhausted: try again";
    GatewayError::busy(why)
}

#[cfg(test)]
mod tests {
    use super::*;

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
