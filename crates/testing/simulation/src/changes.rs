//! Changes of the ranges while faults happen, one after the other. Some of them are interrupted.

use crate::disk::Crash;
use crate::event_limit::{EventLimit, in_random_order};
use crate::leaders::Leaders;
use crate::world::{Control, Event};
use anyhow::Context;
use fastrand::Rng;
use isotherm_client::{Client, RangeLocation};
use isotherm_jepsen::lives::Counts;
use isotherm_jepsen::nemesis::changes::{merge_one, move_one};
use isotherm_types::NodeId;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// Longest time to make one change. Faults interrupt it, and another change of the range may have to end first.
const CHANGE_MAX: Duration = Duration::from_secs(60);
/// Longest time that the log needs for most entries.
const SYNC: Duration = Duration::from_millis(5);
/// Longest duration of a fault that interrupts a change.
const INTERRUPTION_MAX_MS: u64 = 3_000;
/// Every life has each of these changes, in random order, and some of them again.
const KINDS: [&str; 4] = ["split", "merge", "move", "transfer"];
const MORE_MAX: usize = 2;

/// Changes the ranges of one life.
pub struct Changes {
    pub client: Client,
    pub rng: Rng,
    pub limit: EventLimit,
    pub control: Control,
    /// Longest delay of a message.
    pub delay_max: Duration,
    /// Longest duration of work that may wait for the disk.
    pub work_max: Duration,
}

impl Changes {
    /// Makes all changes. Returns their number by name, and an error if one cannot be made.
    pub async fn run(mut self) -> anyhow::Result<Counts> {
        let kinds = in_random_order(&KINDS, MORE_MAX, &mut self.rng);
        self.make_all(kinds).await
    }

    /// The same for `count` changes of any kinds.
    pub async fn run_some(mut self, count: usize) -> anyhow::Result<Counts> {
        let mut kinds = in_random_order(&KINDS, 0, &mut self.rng);
        kinds.truncate(count);
        self.make_all(kinds).await
    }

    async fn make_all(mut self, kinds: Vec<&'static str>) -> anyhow::Result<Counts> {
        let mut counts = Counts::new();
        for kind in kinds {
            sleep(Duration::from_millis(self.rng.u64(50..=800))).await;
            if !self.limit.take() {
                break;
            }
            // The keys of the workloads begin with any printable character.
            let key: String = (0..3).map(|_| char::from(self.rng.u8(b'!'..=b'~'))).collect();
            let interruption = self.interruption(kind, key.clone());
            let is_interrupted = self.rng.bool();
            let (changed, ()) = tokio::join!(self.change(kind, &key), async {
                if is_interrupted {
                    interruption.await;
                }
            });
            changed?;
            *counts.entry(kind.to_owned()).or_default() += 1;
        }
        Ok(counts)
    }

    /// Kills or pauses the node that leads the range of `key`, or transfers the leadership, a moment after the
    /// start of a change. The next leader may have to finish the change.
    fn interruption(&mut self, kind: &str, key: String) -> impl Future<Output = ()> + use<> {
        let after_max_ms = self.duration_of(kind).as_millis() as u64;
        let (client, control, mut rng) =
            (self.client.clone(), self.control.clone(), self.rng.fork());
        async move {
            let Ok(range) = Leaders::new(client.clone()).of_key(&key).await else { return };
            let (host, range) = (range.leader, range.location);
            sleep(Duration::from_millis(rng.u64(0..=after_max_ms))).await;
            let (begin, end) = match rng.u8(..4) {
                0 => (Event::Kill(host, Crash::Process), Event::Start(host)),
                1 => (Event::Pause(host), Event::Resume(host)),
                _ => {
                    if let Some(to) = other_node(&range, &mut rng) {
                        // Fails if the change has replaced the range.
                        let _ = client.admin().transfer_leader(range.descriptor.id, to).await;
                    }
                    return;
                }
            };
            control.send(begin);
            sleep(Duration::from_millis(rng.u64(50..=INTERRUPTION_MAX_MS))).await;
            control.send(end);
        }
    }

    /// About how long a change takes, from the numbers of its consecutive messages, writes and flushes.
    fn duration_of(&self, kind: &str) -> Duration {
        let (steps, flushes) = match kind {
            "merge" | "move" => (30, 4),
            "split" => (8, 2),
            _ => (8, 0),
        };
        (self.delay_max + SYNC) * steps + self.work_max * flushes
    }

    async fn change(&mut self, kind: &'static str, key: &str) -> anyhow::Result<()> {
        let mut last = anyhow::anyhow!("it took too long");
        let deadline = Instant::now() + CHANGE_MAX;
        for attempt in 0.. {
            if Instant::now() >= deadline {
                break;
            }
            // An earlier attempt may have split at the same key, although its response was lost.
            let key = format!("{key}{attempt}");
            match timeout(REQUEST_TIMEOUT, self.attempt(kind, &key)).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => last = error,
                Err(_) => {}
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(last.context(format!("a {kind} failed for {CHANGE_MAX:?}")))
    }

    /// Transfers the leadership of the range of `key`, and sometimes at once back.
    async fn transfer(&mut self, key: &str) -> anyhow::Result<()> {
        let range = Leaders::new(self.client.clone()).of_key(key).await?.location;
        let to = other_node(&range, &mut self.rng).context("there is no other replica")?;
        self.client.admin().transfer_leader(range.descriptor.id, to).await?;
        if let Some(back) = range.leader.filter(|_| self.rng.bool()) {
            // Fails if a fault has made another replica the leader.
            let _ = self.client.admin().transfer_leader(range.descriptor.id, back).await;
        }
        Ok(())
    }

    async fn attempt(&mut self, kind: &str, key: &str) -> anyhow::Result<()> {
        match kind {
            "move" => drop(move_one(&self.client, &mut self.rng).await?),
            "transfer" => self.transfer(key).await?,
            "merge" => {
                let duration = self.duration_of(kind);
                if let Err(error) = merge_one(&self.client, &mut self.rng, duration).await {
                    // Only ranges on the same nodes can be merged. The two parts of a range are.
                    self.client.admin().split(String::from(key)).await?;
                    return Err(error);
                }
            }
            _ => {
                self.client.admin().split(String::from(key)).await?;
            }
        }
        Ok(())
    }
}

/// A random node that has a replica of the range and does not lead it.
fn other_node(range: &RangeLocation, rng: &mut Rng) -> Option<NodeId> {
    let nodes = range.descriptor.replicas.iter().map(|replica| replica.node);
    rng.choice(nodes.filter(|node| Some(*node) != range.leader).collect::<Vec<_>>())
}
