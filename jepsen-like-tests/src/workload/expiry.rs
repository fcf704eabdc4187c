//! Rows that expire, renewals that race with the deadlines, and reads of every kind, also exactly at deadlines.
//!
//! Each process writes its own keys. So a write with an unknown outcome is the last one of its key.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use fastrand::Rng;
use parking_lot::Mutex;

use super::client::WorkloadClient;
use super::keys::spread;
use crate::model::deadline;
use crate::target::Target;
use crate::transaction::Effect;

/// Number of keys of a process.
const KEYS: u64 = 3;
/// Number of recent puts that reads aim at.
const RECENT: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Expiry {
    steps: AtomicU64,
    /// Keys and deadlines of the last puts.
    recent: Mutex<VecDeque<(String, u64)>>,
    /// The highest timestamp of a put. Later ones may not have been issued.
    latest: AtomicU64,
}

impl Expiry {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let number = self.steps.fetch_add(1, Ordering::Relaxed);
        let own = spread("expiry", client.process() * KEYS + client.rng.u64(..KEYS));
        let (key, at) = self.aim(&mut client.rng).unwrap_or_else(|| (own.clone(), None));
        // The kinds take turns, so that a short run has all of them.
        match number % 8 {
            0 | 3 | 6 => self.put_and_renew(client, own, number).await,
            1 | 5 => client.entry(key, at).await,
            2 | 7 => client.snapshot(at).await,
            _ => {
                let ttl = (client.rng.u8(..4) > 0).then_some(ttl_ms(&mut client.rng));
                let effect = match client.rng.u8(..3) {
                    0 => Effect::Put(number.to_string(), ttl),
                    1 => Effect::Incr(1, ttl),
                    _ => Effect::Expire(ttl),
                };
                client.execute((own, effect)).await;
            }
        }
    }

    async fn put_and_renew<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        key: String,
        number: u64,
    ) {
        let ttl = ttl_ms(&mut client.rng);
        let put = (key.clone(), Effect::Put(number.to_string(), Some(ttl)));
        let Some(ts) = client.execute(put).await else { return };
        self.note_put(&key, ts, ttl);
        let renewal = (key.clone(), Effect::Expire(Some(ttl_ms(&mut client.rng))));
        let first = match client.rng.u8(..4) {
            0 => {
                client.execute(renewal).await;
                return;
            }
            1 => Effect::Get,
            _ => Effect::Check(Some(number.to_string())),
        };
        // The receipt is the first key, mostly in another range. Then the deadline can pass while the row has an intent.
        let receipt = client.receipt(&spread("renewal", client.process()), number);
        client.transact(vec![receipt, (key, first), renewal]).await;
    }

    fn note_put(&self, key: &str, ts: u64, ttl: u64) {
        self.latest.fetch_max(ts, Ordering::Relaxed);
        let mut recent = self.recent.lock();
        recent.push_front((key.to_owned(), deadline(ts, ttl)));
        recent.truncate(RECENT);
    }

    /// A recent key to read, and sometimes a timestamp: its deadline or the one before, if that has passed.
    fn aim(&self, rng: &mut Rng) -> Option<(String, Option<u64>)> {
        let (key, end) = self.recent.lock().get(rng.usize(..RECENT)).cloned()?;
        let is_past = rng.bool() && end <= self.latest.load(Ordering::Relaxed);
        Some((key, is_past.then_some(end - rng.u64(..2))))
    }
}

/// From 2 ms to 8 s, evenly over the orders of magnitude: whatever the latency is, some rows expire during their renewal.
fn ttl_ms(rng: &mut Rng) -> u64 {
    let least = 2_u64 << rng.u32(..12);
    rng.u64(least..2 * least)
}
