//! Links that deliver packets late.
//!
//! The kernel passes the packets to the test through a queue (`NFQUEUE`) in the receiver's namespace, and
//! the test releases each of them after the delay. Not every kernel has `tc netem`, which does the same.

use crate::namespace::{in_namespace, inside};
use crate::network_command::{NetworkError, run};
use nfq::{Queue, Verdict};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Number of packets that one receiver can wait for; the kernel drops more.
const QUEUE_LEN: u32 = 1 << 16;
/// Interval between two looks at a queue: the precision of the delay.
const TICK: Duration = Duration::from_millis(1);

/// Number of the next queue. Each is used once: a process that another test starts meanwhile inherits the socket of a
/// queue, and then the queue exists for as long as that process.
static NEXT_QUEUE: AtomicU16 = AtomicU16::new(0);

/// Delays packets until it is dropped.
#[derive(Debug)]
pub struct SlowLinks {
    receivers: Vec<(String, Option<JoinHandle<()>>)>,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    stop: AtomicBool,
    delayed: AtomicU64,
}

impl SlowLinks {
    /// Delays the packets from the given senders in each namespace.
    pub(crate) fn start(
        senders: &BTreeMap<&str, Vec<Ipv4Addr>>,
        delay: Duration,
    ) -> Result<Self, NetworkError> {
        let mut links = Self { receivers: Vec::new(), shared: Arc::default() };
        for (namespace, senders) in senders {
            let unsupported = |e| NetworkError::Unsupported(format!("packet queue: {e}"));
            let number = NEXT_QUEUE.fetch_add(1, Ordering::Relaxed);
            let thread = links.receive(namespace, number, delay).map_err(unsupported)?;
            links.receivers.push(((*namespace).to_owned(), Some(thread)));
            for sender in senders {
                // Without a listener, the kernel delivers the packets at once (`--queue-bypass`).
                run(&format!(
                    "{} iptables -A INPUT -s {sender} -j NFQUEUE --queue-num {number} --queue-bypass",
                    inside(namespace)
                ))?;
            }
        }
        Ok(links)
    }

    /// Starts the thread that releases the packets of one namespace.
    fn receive(&self, namespace: &str, number: u16, delay: Duration) -> io::Result<JoinHandle<()>> {
        let mut queue = in_namespace(namespace, || open_queue(number))?;
        let shared = Arc::clone(&self.shared);
        thread::Builder::new()
            .name("slow-link".to_owned())
            .spawn(move || release_late(&mut queue, delay, &shared))
    }

    /// Number of packets that were delayed.
    pub fn delayed(&self) -> u64 {
        self.shared.delayed.load(Ordering::Relaxed)
    }
}

fn open_queue(number: u16) -> io::Result<Queue> {
    let mut queue = Queue::open()?;
    queue.bind(number)?;
    queue.set_queue_max_len(number, QUEUE_LEN)?;
    // Only headers are copied: the kernel keeps the packets.
    queue.set_copy_range(number, 64)?;
    queue.set_nonblocking(true);
    Ok(queue)
}

fn release_late(queue: &mut Queue, delay: Duration, shared: &Shared) {
    let mut waiting = VecDeque::new();
    let mut is_stopped = false;
    while !is_stopped {
        // Read before the queue, so that the last round releases everything that was delayed.
        is_stopped = shared.stop.load(Ordering::Relaxed);
        while let Ok(packet) = queue.recv() {
            waiting.push_back((Instant::now() + delay, packet));
            shared.delayed.fetch_add(1, Ordering::Relaxed);
        }
        let now = Instant::now();
        while waiting.front().is_some_and(|(due, _)| is_stopped || *due <= now) {
            let Some((_, mut packet)) = waiting.pop_front() else { break };
            packet.set_verdict(Verdict::Accept);
            // A packet that cannot be released is lost, which a slow network may do.
            let _ = queue.verdict(packet);
        }
        thread::sleep(TICK);
    }
}

impl Drop for SlowLinks {
    fn drop(&mut self) {
        for (namespace, _) in &self.receivers {
            // Fails only if the namespace does not exist any more.
            let _ = run(&format!("{} iptables -F INPUT", inside(namespace)));
        }
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.receivers.iter_mut().filter_map(|(_, thread)| thread.take()) {
            // A panic there has nothing to clean up.
            let _ = thread.join();
        }
    }
}
