//! Reads and writes in every range during a lasting fault. A workload cannot show that all ranges serve: it may use few
//! of them, and its clients all end up waiting for the same one. The simulation uses this too.

use std::fmt;
use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use isotherm_client::{Client, ClientError};
use isotherm_types::{Key, KeyRange};
use serde::Serialize;
use tokio::time::{sleep, timeout_at};

/// Time from the start of a fault of one process, zone or link until every range serves again.
pub const SERVED_WITHIN: Duration = Duration::from_secs(10);
/// Longest probe that ends after that. It leaves room for one more change of the leader.
const LATER_MAX: Duration = Duration::from_secs(5);
/// A probe that takes longer counts as interrupted in [`served_after_ms`].
const PROMPT_MS: u64 = 1000;
/// Pause after a probe for each range, and its limits: hundreds of ranges must not saturate the cluster.
const PAUSE_PER_RANGE_MS: u64 = 30;
const PAUSE_MS: (u64, u64) = (500, 3000);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A longer start of a range is not extended, because it could be at the limit on keys.
const EXTENDED_BYTES_MAX: usize = 256;

/// A read and a write in one range, repeated until both succeeded or the fault ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Probe {
    /// Id and span of the range at the start of the fault.
    pub range: String,
    /// Start, in milliseconds since that of the fault.
    pub from_ms: u64,
    /// End, in the same way.
    pub until_ms: u64,
    /// Whether it succeeded before the fault ended.
    pub served: bool,
    /// The last error, if there was any.
    pub error: Option<String>,
}

impl Probe {
    /// Its duration in milliseconds.
    pub fn ms(&self) -> u64 {
        self.until_ms - self.from_ms
    }

    /// Whether the range served too late, or stopped again, even if `excused_ms` do not count.
    pub fn is_late(&self, excused_ms: u64) -> bool {
        let counted = |ms: u64| Duration::from_millis(ms.saturating_sub(excused_ms));
        counted(self.until_ms) > SERVED_WITHIN && counted(self.ms()) > LATER_MAX
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { range, from_ms, until_ms, served, error } = self;
        write!(
            f,
            "{range} was not read and written from {from_ms} to {until_ms} ms after the start"
        )?;
        if !*served {
            f.write_str(", when the probes ended")?;
        }
        error.as_ref().map_or(Ok(()), |error| write!(f, ": {error}"))
    }
}

/// The time after which every range had served, and no probe took over a second any more.
pub fn served_after_ms(probes: &[Probe]) -> u64 {
    let counted = probes.iter().filter(|probe| probe.from_ms == 0 || probe.ms() > PROMPT_MS);
    counted.map(|probe| probe.until_ms).max().unwrap_or(0)
}

/// A client with one key in each range.
pub struct Prober {
    client: Client,
    /// The name of each range, and the key.
    keys: Vec<(String, Key)>,
}

impl Prober {
    /// Uses every range once, so that the fault meets a client with routes and connections.
    pub async fn prepare(client: Client) -> anyhow::Result<Self> {
        let ranges = client.admin().ranges(&KeyRange::all()).await?;
        anyhow::ensure!(!ranges.is_empty(), "the cluster lists no range");
        let ranges = ranges.iter().map(|range| &range.descriptor);
        let keys = ranges.map(|r| (format!("{} {}", r.id, r.span), key_in(&r.span))).collect();
        let prober = Self { client, keys };
        try_join_all(prober.keys.iter().map(|(_, key)| prober.read_and_write(key))).await?;
        Ok(prober)
    }

    /// Probes all ranges, each at its own pace, under a fault that began at `start` and lasts for `duration`.
    pub async fn run(&self, start: Instant, duration: Duration) -> Vec<Probe> {
        let each = self.keys.iter().map(|(range, key)| self.follow(range, key, start, duration));
        join_all(each).await.concat()
    }

    async fn follow(
        &self,
        range: &str,
        key: &Key,
        start: Instant,
        duration: Duration,
    ) -> Vec<Probe> {
        let pause_ms = (PAUSE_PER_RANGE_MS * self.keys.len() as u64).clamp(PAUSE_MS.0, PAUSE_MS.1);
        let (end, mut from_ms, mut probes) = (start + duration, 0, Vec::new());
        while Instant::now() < end {
            let mut error = None;
            let repeated = async {
                while let Err(failed) = self.read_and_write(key).await {
                    error = Some(failed.to_string());
                    sleep(RETRY_PAUSE).await;
                }
            };
            let served = timeout_at(end.into(), repeated).await.is_ok();
            let until_ms = start.elapsed().as_millis() as u64;
            probes.push(Probe { range: range.to_owned(), from_ms, until_ms, served, error });
            let left = end.saturating_duration_since(Instant::now());
            sleep(Duration::from_millis(pause_ms).min(left)).await;
            from_ms = start.elapsed().as_millis() as u64;
        }
        probes
    }

    /// The write needs a timestamp and a quorum like any other. It expects the value that it sets, so no checker sees it.
    async fn read_and_write(&self, key: &Key) -> Result<(), ClientError> {
        Box::pin(self.client.get(key.clone())).await?;
        Box::pin(self.client.cas(key.clone(), Some("probe".into()), "probe")).await?;
        Ok(())
    }
}

/// Avoids the first key if it can: ranges are split at keys of the workload, which a transaction may hold.
fn key_in(span: &KeyRange) -> Key {
    let mut next = span.start().to_vec();
    next.push(0);
    let fits = next.len() <= EXTENDED_BYTES_MAX && span.contains(&next);
    if fits { Key::from(next) } else { span.start().clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probe(from_ms: u64, until_ms: u64) -> Probe {
        Probe { range: String::new(), from_ms, until_ms, served: true, error: None }
    }

    #[test]
    fn range_must_serve_within_the_bound_and_go_on() {
        assert!(!probe(0, 10_000).is_late(0));
        assert!(probe(0, 10_001).is_late(0));
        assert!(probe(2000, 11_000).is_late(0), "a success under the old lease gains no time");
        assert!(!probe(9000, 12_000).is_late(0));
        assert!(probe(10_500, 16_000).is_late(0));
    }

    #[test]
    fn all_serve_after_the_last_interruption() {
        assert_eq!(served_after_ms(&[probe(0, 40), probe(540, 560)]), 40);
        assert_eq!(served_after_ms(&[probe(0, 40), probe(540, 3000), probe(3500, 3520)]), 3000);
    }

    #[test]
    fn key_is_in_its_range() {
        for span in [KeyRange::all(), KeyRange::prefix(b"a"), KeyRange::point(b"a")] {
            let key = key_in(&span);
            assert!(!key.is_empty() && span.contains(&key), "{span}");
        }
    }
}
