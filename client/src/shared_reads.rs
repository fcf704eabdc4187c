//! Lets concurrent reads of the newest value of a key share requests.
//!
//! The first read of a key leaves at once. Those that arrive meanwhile gather, and leave as one request when a response
//! arrives, or after a short time at most.
//!
//! Invariant: a read joins only a request that is not sent yet. The request then lies within the call of each of its readers,
//! so its result is linearizable for all of them. A request that is under way may have missed a write that the reader knows of.

use crate::ClientError;
use foldhash::HashMap;
use isotherm_proto::internal::PointResult;
use isotherm_types::{Key, fault};
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{oneshot, watch};

/// Longest time for which reads gather.
const GATHER_MAX: Duration = Duration::from_millis(1);
/// Longest time for which reads of a hot key gather. If its leader is slow, that is probably from its load, and more requests
/// would make it slower.
const HOT_GATHER_MAX: Duration = Duration::from_millis(20);
/// A smaller value is sent again: naming its version would save little.
const KNOWN_BYTES_MIN: usize = 256;

/// The result of a shared request, once it has one.
pub(crate) type Outcome = Option<Result<PointResult, ClientError>>;

/// The keys with a request that is under way or gathers readers.
#[derive(Default)]
pub(crate) struct SharedReads(Mutex<HashMap<Key, Slot>>);

#[derive(Default)]
struct Slot {
    /// The number of its [`Request`]s.
    requests: usize,
    gathering: Option<Gathering>,
    /// The result of the last request, if its value is large.
    known: Option<PointResult>,
    /// Whether that result said that the key is hot.
    is_hot: bool,
}

struct Gathering {
    readers: Readers,
    outcome: watch::Receiver<Outcome>,
    /// Dropped to send the request.
    wait: Option<oneshot::Sender<()>>,
}

/// Who waits for a request.
#[derive(Clone, Copy)]
pub(crate) struct Readers {
    pub count: u32,
    /// The latest of their deadlines.
    pub deadline: Instant,
}

/// What a read has to do.
pub(crate) enum Role {
    /// It sends its own request at once.
    Alone(Request),
    /// It waits for the outcome of a shared request. The first reader of that has to start it, in a task.
    Shared(watch::Receiver<Outcome>, Option<Group>),
}

/// A request, from its first reader until its response.
pub(crate) struct Request {
    reads: Arc<SharedReads>,
    pub key: Key,
    is_gathering: bool,
    found: Option<PointResult>,
    is_hot: bool,
}

/// A shared request that is not sent yet.
pub(crate) struct Group {
    pub request: Request,
    pub outcome: watch::Sender<Outcome>,
    waited: oneshot::Receiver<()>,
    gather_max: Duration,
}

impl SharedReads {
    /// Adds `readers` of `key`.
    pub fn join(self: &Arc<Self>, key: Key, readers: Readers) -> Role {
        let request = |key, is_gathering| Request {
            reads: self.clone(),
            key,
            is_gathering,
            found: None,
            is_hot: false,
        };
        let mut slots = self.0.lock();
        let slot = match slots.entry(key.clone()) {
            Entry::Occupied(slot) => slot.into_mut(),
            Entry::Vacant(free) => {
                free.insert(Slot { requests: 1, ..Slot::default() });
                return Role::Alone(request(key, false));
            }
        };
        if let Some(Gathering { readers: all, outcome, .. }) = &mut slot.gathering {
            all.count = all.count.saturating_add(readers.count);
            all.deadline = all.deadline.max(readers.deadline);
            return Role::Shared(outcome.clone(), None);
        }
        let ((sender, outcome), (wait, waited)) = (watch::channel(None), oneshot::channel());
        let gather_max = if slot.is_hot { HOT_GATHER_MAX } else { GATHER_MAX };
        slot.requests += 1;
        slot.gathering = Some(Gathering { readers, outcome: outcome.clone(), wait: Some(wait) });
        Role::Shared(
            outcome,
            Some(Group { request: request(key, true), outcome: sender, waited, gather_max }),
        )
    }
}

impl Group {
    /// Waits until the request is due, and admits no further reader. Returns the readers, and a result whose value need not be
    /// sent again.
    pub async fn close(&mut self) -> (Readers, Option<PointResult>) {
        let _ = tokio::time::timeout(self.gather_max, &mut self.waited).await;
        let mut slots = self.request.reads.0.lock();
        let slot = slots.get_mut(&self.request.key).expect("a slot stays while it has requests");
        let readers = slot.gathering.as_ref().expect("only its own group ends it").readers;
        if !fault!(JoinSentRead) {
            (slot.gathering, self.request.is_gathering) = (None, false);
        }
        (readers, slot.known.clone())
    }
}

impl Request {
    /// Ends the request with its `result`.
    pub fn finish(mut self, result: &Result<PointResult, ClientError>) {
        self.is_hot = result.as_ref().is_ok_and(|row| row.demand > 0);
        self.found = result.as_ref().ok().filter(|row| row.value.len() >= KNOWN_BYTES_MIN).cloned();
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        let mut slots = self.reads.0.lock();
        let Entry::Occupied(mut entry) = slots.entry(std::mem::take(&mut self.key)) else { return };
        let slot = entry.get_mut();
        slot.requests -= 1;
        if slot.requests == 0 {
            entry.remove();
            return;
        }
        (slot.known, slot.is_hot) = (self.found.take(), self.is_hot);
        if self.is_gathering {
            slot.gathering = None;
        } else if let Some(gathering) = &mut slot.gathering {
            gathering.wait = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join(reads: &Arc<SharedReads>) -> Role {
        reads.join("k".into(), Readers { count: 1, deadline: Instant::now() })
    }

    #[tokio::test]
    async fn reads_gather_until_their_request_is_sent_and_leave_nothing_behind() {
        let reads = Arc::default();
        let (Role::Alone(first), Role::Shared(_, Some(mut group))) = (join(&reads), join(&reads))
        else {
            panic!("the first read leaves at once, and the second begins a group");
        };
        assert!(matches!(join(&reads), Role::Shared(_, None)));
        drop(first);
        assert_eq!(group.close().await.0.count, 2);
        // This group is dropped before it is sent, as when its runtime ends.
        assert!(matches!(join(&reads), Role::Shared(_, Some(_))));
        assert!(matches!(join(&reads), Role::Shared(_, Some(_))));
        drop(group);
        assert!(reads.0.lock().is_empty());
    }
}
