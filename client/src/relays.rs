//! Chooses the node through which this client reads a hot key.
//!
//! The leader marks a hot key in its responses. Each client then asks a *relay* of its random choice, which shares one request
//! to the leader among all that it gets. So every node takes a part of the connections of the readers.

use isotherm_types::{Key, NodeId};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long a mark lasts, and how long a client keeps its choice.
const MARK_LASTS: Duration = Duration::from_secs(5);
/// Shortest time over which the own reads of a key are counted.
const COUNTED_FOR: Duration = Duration::from_millis(250);
/// A client with a larger share of the demand asks the leader. With that few clients a relay has little to share, and its hop
/// would only slow them down.
const OWN_SHARE_MAX: f64 = 1.0 / 16.0;
/// Bounds of the time after which a client gives up on its relay.
const PATIENCE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
/// For this long it then asks the leader.
const PAUSE: Duration = Duration::from_secs(1);
const KEYS_MAX: usize = 1024;

/// The hot keys that this client reads.
#[derive(Default)]
pub(crate) struct Relays(Mutex<HashMap<Key, Mark>>);

struct Mark {
    until: Instant,
    /// The own readers since `counted_since`.
    readers: u64,
    counted_since: Instant,
    relay: Option<NodeId>,
    /// The time of the next choice.
    choose_at: Instant,
    /// The latency of the last read.
    latency: Duration,
    /// How long the reads since then have waited for the relay before they were dropped.
    waited: Duration,
}

/// A response that says that its key is hot.
pub(crate) struct HotRead {
    /// The reads per second of all clients.
    pub demand: u32,
    /// The readers of this client that have shared the request.
    pub readers: u32,
    pub latency: Duration,
}

impl Relays {
    /// The relay for `key`, and how long to wait for it.
    pub fn relay_of(&self, key: &Key, now: Instant) -> Option<(NodeId, Duration)> {
        let marks = self.0.lock();
        let mark = marks.get(key).filter(|mark| now < mark.until)?;
        // While all nodes are slow, returning to the leader would make it worse.
        Some((
            mark.relay?,
            (4 * mark.latency).clamp(PATIENCE.0, PATIENCE.1).saturating_sub(mark.waited),
        ))
    }

    /// Renews the mark of `key`. `choose` returns a random node.
    pub fn note_hot(
        &self,
        key: &Key,
        read: HotRead,
        now: Instant,
        choose: impl FnOnce() -> Option<NodeId>,
    ) {
        let mut marks = self.0.lock();
        let (until, latency) = (now + MARK_LASTS, read.latency);
        let Some(mark) = marks.get_mut(key) else {
            marks.retain(|_, mark| now < mark.until);
            if marks.len() < KEYS_MAX {
                let mark = Mark {
                    until,
                    readers: 0,
                    counted_since: now,
                    relay: None,
                    choose_at: now,
                    latency,
                    waited: Duration::ZERO,
                };
                marks.insert(Key::copy_from_slice(key), mark);
            }
            return;
        };
        (mark.until, mark.latency, mark.waited) = (until, latency, Duration::ZERO);
        mark.readers += u64::from(read.readers);
        let elapsed = now.saturating_duration_since(mark.counted_since);
        if elapsed < COUNTED_FOR {
            return;
        }
        let own = mark.readers as f64 / elapsed.as_secs_f64();
        (mark.readers, mark.counted_since) = (0, now);
        if own > f64::from(read.demand) * OWN_SHARE_MAX {
            if mark.relay.take().is_some() {
                mark.choose_at = now;
            }
        } else if now >= mark.choose_at {
            (mark.relay, mark.choose_at) = (choose(), until);
        }
    }

    /// Records that a read was dropped after it had `waited` for the relay. The next one has only the rest of the patience.
    pub fn note_abandoned(&self, key: &Key, waited: Duration) {
        if let Some(mark) = self.0.lock().get_mut(key) {
            mark.waited += waited;
        }
    }

    /// Records that the relay of `key` has failed, or was too slow.
    pub fn note_failure(&self, key: &Key, now: Instant) {
        if let Some(mark) = self.0.lock().get_mut(key) {
            (mark.relay, mark.choose_at) = (None, now + PAUSE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(100);

    /// Reads the key every `STEP`, and returns how many of `count` reads went to a relay.
    fn read(relays: &Relays, now: &mut Instant, count: usize, readers: u32, demand: u32) -> usize {
        let key = Key::from("k");
        let relayed = |_: &usize| {
            *now += STEP;
            let relay = relays.relay_of(&key, *now);
            let read = HotRead { demand, readers, latency: Duration::ZERO };
            relays.note_hot(&key, read, *now, || Some(NodeId(2)));
            relay.is_some()
        };
        (0..count).filter(relayed).count()
    }

    #[test]
    fn only_a_client_with_a_small_share_of_the_demand_uses_a_relay() {
        let (relays, now) = (Relays::default(), &mut Instant::now());
        assert_eq!(read(&relays, now, 100, 100, 10_000), 0);
        assert_eq!(read(&relays, now, 100, 1, 10_000), 97);
        assert!(relays.relay_of(&"k".into(), *now + MARK_LASTS).is_none());
    }

    #[test]
    fn client_returns_to_the_leader_for_a_second_after_a_failure() {
        let (relays, now) = (Relays::default(), &mut Instant::now());
        read(&relays, now, 10, 1, 10_000);
        relays.note_failure(&"k".into(), *now);
        assert_eq!(read(&relays, now, 10, 1, 10_000), 0);
        assert_eq!(read(&relays, now, 10, 1, 10_000), 8);
    }
}
