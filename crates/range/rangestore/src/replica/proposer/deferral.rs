//! Lets the steps that only tidy up after a commit ride on the next entry of their range (ADR 0036).
//!
//! They keep their place in the queue, so a later write of their keys meets no intent. A read does, and ends the wait.

use super::{Proposal, Proposer};
use std::time::{Duration, Instant};

/// The longest wait for another write.
const WAIT_MAX: Duration = Duration::from_millis(50);
/// So many steps are worth an entry of their own.
const STEPS_MAX: usize = 64;

fn may_wait(proposal: &Proposal) -> bool {
    let Proposal::Write(group) = proposal else { return false };
    group.only_tidies_up() && Instant::now() + WAIT_MAX * 4 < group.deadline
}

impl Proposer {
    /// Buffers proposals until a client waits for one of them.
    pub(super) async fn defer(&mut self) {
        if !self.buffered.iter().all(may_wait) {
            return;
        }
        let replica = &self.replica;
        // A watch learns of a change when it is applied, and a follower has to redirect.
        if replica.is_watched() || replica.leadership().is_none() || replica.is_transferring() {
            return;
        }
        let mut over = std::pin::pin!(tokio::time::timeout(WAIT_MAX, replica.intents.met()));
        while replica.queued_writes() < STEPS_MAX && self.buffered.back().is_some_and(may_wait) {
            tokio::select! {
                biased;
                Some(proposal) = self.queue.recv() => self.buffered.push_back(proposal),
                _ = &mut over => return,
            }
        }
    }
}
