//! The memory budget of all requests and responses of the node.
//!
//! | user | limit | duration |
//! |---|---|---|
//! | a stream of a client that routes (`node/src/service/range_stream/mod.rs`) | half of the budget | a message until its last operation is done, a response until it is sent |
//! | unary calls ([`CallMemory`]) | half of the budget, all together | from the first byte of the request until the response exists |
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

/// The suggested pause before a retry when a request does not fit into the budget.
pub const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Approximate memory of a unary call, in addition to its message. A small transaction allocates about 10 KB.
const CALL_BYTES: usize = 12 << 10;

/// The memory budget of requests and responses.
#[derive(Debug, Clone)]
pub struct RequestMemory {
    whole: ByteBudget,
    unary: ByteBudget,
    /// Who holds the last quarter of `unary`.
    shares: Arc<Mutex<Shares>>,
}

impl RequestMemory {
    /// An unused budget of `bytes_max`.
    pub fn new(bytes_max: usize) -> Self {
        let whole = ByteBudget::with_gauges(
            bytes_max,
            [Pool::Requests.gauge(), metrics::gauge!(names::REQUEST_BYTES)],
        );
        metrics::gauge!(names::REQUEST_LIMIT_BYTES).set(bytes_max as f64);
        Self { unary: whole.share(bytes_max / 2), whole, shares: Arc::default() }
    }

    /// The share of one stream.
    pub fn stream(&self) -> ByteBudget {
        self.whole.share(self.whole.bytes_max() / 2)
    }

    /// Reserves the memory of a call whose first byte has arrived.
    pub fn call(&self, origin: &Origin) -> Result<CallMemory, GatewayError> {
        let held = self.unary.try_take(CALL_BYTES).ok_or_else(no_memory)?;
        let free = self.unary.bytes_max().saturating_sub(self.unary.used());
        if free >= self.unary.bytes_max() / 4 {
            return Ok(CallMemory { held, share: None });
        }
        if !self.shares.lock().try_take(origin, CALL_BYTES, free) {
            return Err(no_memory());
        }
        Ok(CallMemory { held, share: Some((self.shares.clone(), origin.clone())) })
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
