//! Registers of which some are hot, so that their reads share requests and go through relays.
//!
//! A *crowd* makes them hot: one more client, whose few requests each claim many readers. Beside it, every client has so
//! small a share of the demand that it uses a relay. Each client has one operation at a time in the history, so it shares
//! its requests with *companions*: reads that are not recorded.

use std::time::{Duration, Instant};

use futures::future::{BoxFuture, join, join_all, join3};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::client::WorkloadClient;
use super::pace::Pace;
use super::register::{KEYS, Register};
use crate::target::Target;

/// Number of the keys in use that are hot.
const HOT_KEYS: usize = 2;
/// Shorter than the rounds in which leaders measure the demand.
const CROWD_EVERY: Duration = Duration::from_millis(300);

#[derive(Debug, Default)]
pub(super) struct HotRegister(Register);

/// Reads `key` without a record, and returns whether that has succeeded.
fn companion<'a, T: Target>(target: &'a T, key: &'a str) -> BoxFuture<'a, bool> {
    Box::pin(async move { target.get(key).await.is_ok() })
}

impl HotRegister {
    /// On a hot key, a step is an operation and then a read. A shared request is sent before both, and may still be under
    /// way when the read begins.
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let slot = client.rng.usize(0..KEYS);
        let (key, last) = self.0.pick_at(slot);
        if slot >= HOT_KEYS {
            self.0.operate(client, &key, last).await;
            return;
        }
        self.0.use_up(&key, 1);
        let target = client.target.clone();
        let recorded = async {
            // After a failure the step ends, so that an unavailable key holds up its client for only one timeout.
            if companion(&target, &key).await && self.0.operate(client, &key, last).await {
                // The first read of a key leaves alone, and the others share a request.
                join3(companion(&target, &key), companion(&target, &key), client.read(&key)).await;
            }
        };
        join(recorded, companion(&target, &key)).await;
    }

    /// Keeps the keys hot until `stop`. Also their successors, because a key may be replaced before it would be marked.
    pub(super) async fn heat<T: Target>(
        &self,
        crowd: T,
        pace: Pace,
        started: Instant,
        stop: &CancellationToken,
    ) {
        while !stop.is_cancelled() {
            let mut keys: Vec<String> = Vec::new();
            for slot in 0..HOT_KEYS {
                keys.extend(self.0.key_and_successor(slot));
            }
            let mut reads = Vec::new();
            for key in &keys {
                reads.push(crowd.read_as_crowd(key));
            }
            stop.run_until_cancelled(join(join_all(reads), sleep(CROWD_EVERY))).await;
            pace.pause_if_idle(started, stop).await;
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        self.0.finish(client, deadline).await
    }
}
