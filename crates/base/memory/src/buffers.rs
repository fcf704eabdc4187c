//! The budget for the input and the unsent replies of all connections of a port.
//!
//! A connection asks before each bounded step whether it may grow, and records its size afterwards.

use crate::{ByteBudget, BytesHeld};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A connection with less may always read, so that large commands of other clients do not keep out small ones.
const SMALL_BYTES: usize = 8 << 10;
/// Connections that may complete a request while memory is scarce. Without them, incomplete requests could fill the
/// budget and wait for each other.
const OVERDRAFTS: usize = 2;

/// The memory of all connections.
#[derive(Clone)]
pub struct BufferBudget {
    bytes: ByteBudget,
    overdrafts: Arc<Semaphore>,
}

impl BufferBudget {
    /// The connections share `bytes`.
    pub fn new(bytes: &ByteBudget) -> Self {
        Self { bytes: bytes.clone(), overdrafts: Arc::new(Semaphore::new(OVERDRAFTS)) }
    }

    /// The empty account of a new connection.
    pub fn account(&self) -> BufferAccount {
        BufferAccount { held: self.bytes.take(0), budget: self.clone(), overdraft: None }
    }
}

/// The memory of one connection.
pub struct BufferAccount {
    budget: BufferBudget,
    held: BytesHeld,
    overdraft: Option<OwnedSemaphorePermit>,
}

impl BufferAccount {
    /// Records that the connection has `bytes` now.
    pub fn set(&mut self, bytes: usize) {
        match bytes.checked_sub(self.held.bytes()) {
            Some(0) => {}
            Some(more) => self.held.grow(more),
            None => self.held.shrink_to(bytes),
        }
    }

    /// Whether half of the budget is used. The other half is for replies, whose size is not known in advance.
    pub fn is_scarce(&self) -> bool {
        self.budget.bytes.used() > self.budget.bytes.bytes_max() / 2
    }

    /// Whether there is no room to keep replies of `bytes`, which are recorded already.
    pub fn cannot_keep(&self, bytes: usize) -> bool {
        let all = &self.budget.bytes;
        bytes > SMALL_BYTES && all.used() > all.bytes_max().max(self.held.bytes())
    }

    /// Whether the connection may read although memory is scarce.
    pub fn is_exempt(&self) -> bool {
        self.held.bytes() < SMALL_BYTES || self.overdraft.is_some()
    }

    /// Tries to become exempt until `end_overdraft`.
    pub fn try_overdraft(&mut self) {
        if !self.is_exempt() {
            self.overdraft = self.budget.overdrafts.clone().try_acquire_owned().ok();
        }
    }

    /// Lets another connection have its exemption.
    pub fn end_overdraft(&mut self) {
        self.overdraft = None;
    }
}
