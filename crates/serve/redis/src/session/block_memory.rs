//! The memory of queued commands and watched keys. Idle clients keep it, so no user may take all of it.

use crate::resp::Reply;
use isotherm_memory::{ByteBudget, BytesHeld};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// A user may hold this many times the bytes that stay free: three quarters of what the others have left.
const HELD_PER_FREE: usize = 3;

/// The memory of all blocks of a node.
pub(super) struct BlockMemory {
    all: ByteBudget,
    /// The bytes of each user that holds some.
    users: Mutex<HashMap<String, usize>>,
}

impl BlockMemory {
    /// Takes a share of `whole` in which a user who is alone gets `user_bytes`.
    pub fn new(whole: &ByteBudget, user_bytes: usize) -> Arc<Self> {
        let all = whole.share(user_bytes + user_bytes.div_ceil(HELD_PER_FREE));
        Arc::new(Self { all, users: Mutex::default() })
    }

    /// An empty reservation of `user`.
    pub fn reservation(self: &Arc<Self>, user: &str) -> Reservation {
        Reservation { memory: self.clone(), user: user.to_owned(), held: self.all.take(0) }
    }
}

/// The memory of one block, until it is dropped.
pub(super) struct Reservation {
    memory: Arc<BlockMemory>,
    user: String,
    held: BytesHeld,
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.held.bytes()
    }

    pub fn grow(&mut self, bytes: usize) -> Result<(), Reply> {
        let (all, mut users) = (&self.memory.all, self.memory.users.lock());
        let own = users.get(&self.user).copied().unwrap_or(0) + bytes;
        let free = all.bytes_max().saturating_sub(all.used() + bytes);
        if own > HELD_PER_FREE * free || !self.held.try_grow(bytes) {
            return Err(Reply::error(format!(
                "ERR too many open transactions on this node: try again later. Those of this user would have {own} \
                 bytes: end them, send smaller ones, or raise --request-memory-bytes"
            )));
        }
        users.insert(self.user.clone(), own);
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut users = self.memory.users.lock();
        let Some(own) = users.get_mut(&self.user) else { return };
        *own -= self.held.bytes();
        if *own == 0 {
            users.remove(&self.user);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_leaves_a_quarter_to_the_next_and_returns_all() {
        let whole = ByteBudget::new(1000);
        let memory = BlockMemory::new(&whole, 48);
        let blocks = ["a", "a", "b", "c"].map(|user| {
            let mut block = memory.reservation(user);
            while block.grow(1).is_ok() {}
            block
        });
        assert_eq!(blocks.each_ref().map(Reservation::bytes), [48, 0, 12, 3]);
        drop(blocks);
        assert!(whole.used() == 0 && memory.users.lock().is_empty());
    }
}
